//! Names the applications, so that the same one has one name on all clusters.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use sha2::{Digest as _, Sha256};

use crate::Options;
use crate::application::{Application, Kind};
use crate::json::text;

/// The longest name of a Helm release.
const MAX_NAME: usize = 53;

/// Returns the SHA-256 of `text` in hexadecimal.
pub(crate) fn digest(text: &str) -> String {
    Sha256::digest(text).iter().fold(String::new(), |mut all, byte| {
        let _ = write!(all, "{byte:02x}");
        all
    })
}

/// Returns `text` as a DNS label of at most `length` characters, which is also safe as the name of a file.
pub fn slug(text: &str, length: usize) -> String {
    let lower = text.strip_prefix("https://").unwrap_or(text).to_lowercase();
    let words: Vec<_> =
        lower.split(|it: char| !it.is_ascii_alphanumeric()).filter(|it| !it.is_empty()).collect();
    match words.join("-") {
        name if name.is_empty() => digest(text)[..8].to_owned(),
        name if name.len() > length => {
            format!("{}-{}", name[..length - 9].trim_end_matches('-'), &digest(text)[..8])
        }
        name => name,
    }
}

/// Returns the first of `wishes` that is not `taken`, or else the first with a number, and takes it.
pub(crate) fn take(taken: &mut BTreeSet<String>, wishes: &[String]) -> String {
    let numbered = (2..=taken.len() + 2).map(|it| format!("{}-{it}", wishes[0]));
    let free =
        wishes.iter().cloned().chain(numbered).map(|it| slug(&it, MAX_NAME)).find(|it| !taken.contains(it));
    let name = free.unwrap_or_default();
    taken.insert(name.clone());
    name
}

/// Refuses two clusters with one Target by accident, and a canary that is no Target.
pub(crate) fn check_targets(all: &[Application<'_>], options: &Options) -> Result<(), String> {
    let mut clusters = BTreeMap::new();
    for it in all.iter().filter(|it| !options.targets.contains_key(&it.destination)) {
        if let Some(other) =
            clusters.insert(&it.target, &it.destination).filter(|other| **other != it.destination)
        {
            return Err(format!(
                "{other} and {} would both be the Target {}: name them with --target",
                it.destination, it.target
            ));
        }
    }
    match options.canary.as_ref().filter(|canary| !all.iter().any(|it| it.target == **canary)) {
        Some(canary) => {
            Err(format!("--canary names {canary}, but no application runs on a Target with that name"))
        }
        None => Ok(()),
    }
}

/// Returns the name of an object without that of its cluster, as in `shop-prod` or `prod-shop`.
fn stem<'a>(application: &Application<'a>) -> &'a str {
    let (object, target) = (application.object, &*application.target);
    let before = object.name.strip_suffix(target).and_then(|it| it.strip_suffix(['-', '.']));
    before.or_else(|| object.name.strip_prefix(target)?.strip_prefix(['-', '.'])).unwrap_or(&object.name)
}

/// Sets each `name`, and the name of the Helm release where there is none yet.
pub(crate) fn assign(all: &mut [Application<'_>]) {
    // The names of Helm releases, including the releases of earlier moves.
    let mut used: BTreeSet<_> = all
        .iter()
        .flat_map(|it| [&it.spec["helm"], &it.object.spec])
        .map(|it| text(&it["releaseName"]).to_owned())
        .collect();
    // The namespace only tells applications apart if one Target has their name in several namespaces.
    let (mut namespaces, mut ambiguous) = (BTreeMap::new(), BTreeSet::new());
    for it in all.iter() {
        let (key, own) = ((it.kind, stem(it)), &it.object.namespace);
        if *namespaces.entry((key, &it.target)).or_insert(own) != own {
            ambiguous.insert(key);
        }
    }
    let mut by_stem = BTreeMap::<_, Vec<usize>>::new();
    for (at, it) in all.iter().enumerate() {
        let namespace = ambiguous.contains(&(it.kind, stem(it))).then_some(&it.object.namespace);
        by_stem.entry((it.kind, stem(it), namespace)).or_default().push(at);
    }
    // The last part tells apart twins on one Target, which several installations of Argo CD can have.
    let mut groups = BTreeMap::<_, Vec<usize>>::new();
    for ((kind, stem, namespace), members) in by_stem {
        let names: BTreeSet<_> = members.iter().map(|it| &all[*it].object.name).collect();
        let targets: BTreeSet<_> = members.iter().map(|it| &all[*it].target).collect();
        let mut seen = BTreeMap::<_, usize>::new();
        for at in members.iter().copied() {
            let object = all[at].object;
            let name = if names.len() > 1 && targets.len() == members.len() { stem } else { &object.name };
            let twin = seen.entry((name, &all[at].target)).or_default();
            groups.entry((kind, name, namespace, *twin)).or_default().push(at);
            *twin += 1;
        }
    }
    let releases: BTreeSet<_> =
        all.iter().map(|it| text(&it.spec["helm"]["releaseName"]).to_owned()).collect();
    // A Release that has moved in earlier would be replaced by another application with its name.
    let mut taken: BTreeSet<_> = all.iter().filter_map(|it| it.object.release()).map(str::to_owned).collect();
    for ((kind, name, ..), members) in groups {
        let namespace = &all[members[0]].object.namespace;
        let is_new = members.iter().any(|it| all[*it].spec["helm"]["releaseName"].is_null());
        let mut wishes = vec![name.to_owned(), format!("{namespace}-{name}")];
        if kind == Kind::Kustomization || is_new {
            wishes.insert(1, format!("{name}-manifests"));
            // A new Helm release must not upgrade an existing release.
            wishes.retain(|it| !releases.contains(&slug(it, MAX_NAME)));
            wishes.push(format!("{name}-{}", &digest(name)[..8]));
        }
        let name = take(&mut taken, &wishes);
        // No object shows a release of plain Helm, which often has the name of the manifests beside it.
        let wish = format!("{}-manifests", name.trim_end_matches("-manifests"));
        let release = is_new.then(|| take(&mut used, &[wish]));
        for at in members {
            if all[at].spec["helm"]["releaseName"].is_null() {
                all[at].helm("releaseName", release.as_deref());
            }
            all[at].name.clone_from(&name);
        }
    }
}
