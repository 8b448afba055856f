//! Gives each application its unique name, which cannot be changed once it has moved in.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use solar_core::naming::hash::hash8;

use crate::Options;
use crate::application::Application;
use crate::earlier::Earlier;
use crate::identity::{self, By, Group, Mark};
use crate::json::{text, text_or};

/// The longest name of a Helm release.
const MAX_NAME: usize = 53;

/// Returns `text` as a DNS label of at most `length` characters, which is also safe as the name of a file.
pub fn slug(text: &str, length: usize) -> String {
    let lower = text.strip_prefix("https://").unwrap_or(text).to_lowercase();
    let words: Vec<_> =
        lower.split(|it: char| !it.is_ascii_alphanumeric()).filter(|it| !it.is_empty()).collect();
    match words.join("-") {
        name if name.is_empty() => hash8(text),
        name if name.len() > length => {
            format!("{}-{}", name[..length - 9].trim_end_matches('-'), hash8(text))
        }
        name => name,
    }
}

/// Returns the first of `wishes` that is not `taken`, or else the first with a number, and takes it.
pub(crate) fn take(taken: &mut BTreeSet<String>, wishes: &[String]) -> String {
    let name = first_free(wishes, |it| taken.contains(it));
    taken.insert(name.clone());
    name
}

fn first_free(wishes: &[String], is_taken: impl Fn(&str) -> bool) -> String {
    let numbered = (2..usize::MAX).map(|it| format!("{}-{it}", wishes[0]));
    let mut all = wishes.iter().cloned().chain(numbered).map(|it| slug(&it, MAX_NAME));
    all.find(|it| !is_taken(it)).unwrap_or_default()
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

/// Returns the name of an object without that of its Target, as `shop` for `shop-prod`.
pub(crate) fn without_target(application: &Application<'_>) -> String {
    let (name, target) = (&application.object.name, &application.target);
    let [padded, target] = [name, target].map(|it| format!("-{}-", it.replace('.', "-")));
    let rest = padded.replacen(&target, "-", 1);
    Some(rest.trim_matches('-')).filter(|it| !it.is_empty()).unwrap_or(name).to_owned()
}

/// Returns the name that suits all members of `group`. It has no part in finding them.
fn wish(all: &[Application<'_>], group: &Group) -> String {
    let members = || group.members.iter().map(|it| &all[*it]);
    let first = &all[group.members[0]];
    let set = identity::set_of(first);
    if let Some(set) = set.filter(|_| group.deciding.iter().any(|it| it.by == By::Set)) {
        return set.to_owned();
    }
    if set.is_none() && members().all(|it| it.object.name == first.object.name) {
        return first.object.name.clone();
    }
    let release = &first.spec["helm"]["releaseName"];
    if identity::names_its_release(first)
        && release.is_string()
        && members().all(|it| it.spec["helm"]["releaseName"] == *release)
    {
        return text(release).to_owned();
    }
    let names: Vec<_> = members().map(without_target).collect();
    let is_shared = |word: &&str| names.iter().all(|name| name.split('-').any(|it| it == *word));
    let shared = names[0].split('-').filter(is_shared).collect::<Vec<_>>().join("-");
    if shared.is_empty() { names[0].clone() } else { shared }
}

/// Returns the Helm release for the manifests `name`. No object shows a release of plain Helm, which often has that name itself.
fn manifests_release(name: &str) -> String {
    slug(&format!("{}-manifests", name.trim_end_matches("-manifests")), MAX_NAME)
}

/// Returns the unique names that `group` has on the clusters on which it has moved in.
fn adopted_names<'a>(
    all: &[Application<'_>],
    group: &Group,
    wish: &str,
    earlier: &'a Earlier,
) -> Vec<&'a String> {
    let members = || group.members.iter().map(|it| &all[*it]);
    let releases: BTreeSet<_> = members()
        .map(|it| {
            let own = it.spec["helm"]["releaseName"].as_str();
            let release = own.map_or_else(|| manifests_release(wish), str::to_owned);
            Mark::helm_release(text(&it.spec["targetNamespace"]), &release)
        })
        .collect();
    let names = group.deciding.iter().chain(&releases).flat_map(|it| earlier.with(it));
    names.filter(|name| !members().any(|it| earlier.would_displace(name, it))).collect()
}

/// Sets each `name`, and the name of the Helm release where there is none yet.
pub(crate) fn assign(all: &mut [Application<'_>], groups: &[Group], earlier: &Earlier) {
    let release = |spec: &Value| text(&spec["releaseName"]).to_owned();
    let releases: BTreeSet<_> = all.iter().map(|it| release(&it.spec["helm"])).collect();
    // The Helm releases by Target, including those of earlier moves.
    let mut used = BTreeMap::<_, BTreeSet<_>>::new();
    for it in all.iter() {
        used.entry(it.target.clone()).or_default().extend([&it.spec["helm"], &it.object.spec].map(release));
    }
    let mut wishes: Vec<_> = groups.iter().map(|group| (group, wish(all, group), None)).collect();
    wishes.sort_by_cached_key(|(group, wish, _)| {
        let first = &all[group.members[0]];
        (first.kind, wish.clone(), text(&first.spec["targetNamespace"]).to_owned())
    });
    let mut claimed = BTreeSet::new();
    for (group, wish, adopted) in &mut wishes {
        *adopted = adopted_names(all, group, wish, earlier).into_iter().find(|it| claimed.insert(*it));
    }
    // A Release that has moved in earlier would be replaced by another application with its name.
    let mut taken = earlier.names.clone();
    for (Group { members, .. }, wish, adopted) in wishes {
        let first = &all[members[0]];
        let namespace = text_or(&first.spec["targetNamespace"], &first.object.namespace);
        let is_new = members.iter().any(|it| all[*it].spec["helm"]["releaseName"].is_null());
        let mut wishes = vec![wish.clone(), format!("{namespace}-{wish}")];
        if is_new {
            wishes.insert(1, format!("{wish}-manifests"));
            // A new Helm release must not upgrade an existing release.
            wishes.retain(|it| !releases.contains(&slug(it, MAX_NAME)));
            wishes.push(format!("{wish}-{}", hash8(&wish)));
        }
        let name = adopted.cloned().unwrap_or_else(|| take(&mut taken, &wishes));
        let new_release = is_new.then(|| {
            let is_used = |name: &str| members.iter().any(|it| used[&all[*it].target].contains(name));
            first_free(&[manifests_release(&name)], is_used)
        });
        for at in members.iter().copied() {
            if all[at].spec["helm"]["releaseName"].is_null() {
                all[at].helm("releaseName", new_release.as_deref());
                used.entry(all[at].target.clone()).or_default().extend(new_release.clone());
            }
            all[at].name.clone_from(&name);
        }
    }
}
