//! Writes the steps that hand the applications over: a script, an edit in git, and another script.
//!
//! No parent may prune an application, and an old object is only deleted once no parent would create it again.
//! So a late, incomplete or excessive edit in git uninstalls no application on the given clusters, and loses no data.

use std::collections::BTreeSet;

use solar_core::naming::hash::sha256_hex;
use solar_core::reporting::escape::word;

use crate::application::{Application, Content, Fate, Kind};
use crate::edit::{self, item};
use crate::family::ancestors;
use crate::leftover::Source;
use crate::order::Waiter;
use crate::output::{AFTER, BEFORE, File, STEPS, one_line};
use crate::releases::Setting;
use crate::script::{self, Settings};
use crate::{Options, after, argo, before, guards};

const EDIT: &str = "Edit git for the named clusters only, and push. Any other cluster uninstalls what it loses. \
    Take each file that you delete out of the kustomizations and overlays that list it. \
    Keep all other objects, and each folder that a parent, a Release or an overlay names, if need be with a .gitkeep:\n";

/// The part that each application has in the steps.
pub(crate) struct Move<'a> {
    pub all: &'a [Application<'a>],
    /// The applications whose old objects are deleted.
    pub going: BTreeSet<usize>,
    /// The parents of the `sources`, and the ancestors of those and of all that go.
    pub above: BTreeSet<usize>,
    /// The ancestors that stay, from the top.
    pub staying: Vec<usize>,
    pub sources: &'a [Source<'a>],
    pub waiters: &'a [Waiter],
}

/// Returns whether `parent` applies a commit without being asked.
pub(crate) fn runs_by_itself(parent: &Application<'_>) -> bool {
    match parent.kind {
        Kind::HelmRelease | Kind::Kustomization => parent.object.spec["suspend"] != true,
        Kind::Application => argo::automated(&parent.object.spec).is_some(),
        Kind::ApplicationSet => false,
    }
}

/// Returns the end of the report, and the files of the steps. Both are empty if nothing moves. `releases` are the new names.
pub(crate) fn write(
    all: &[Application<'_>],
    waiters: &[Waiter],
    sources: &[Source<'_>],
    releases: &[String],
    Setting { options, defaults, .. }: &Setting<'_>,
) -> (String, Vec<File>) {
    let going: BTreeSet<_> = (0..all.len()).filter(|it| all[*it].fate.goes()).collect();
    if going.is_empty() {
        return (String::new(), Vec::new());
    }
    let file = one_line(&options.show(STEPS));
    let missing: String =
        guards::missing(all, sources, options).iter().chain(&defaults.freeze()).map(|it| item(it)).collect();
    let (short, whole, scripts) = if missing.is_empty() {
        let mut above: BTreeSet<_> = sources.iter().filter_map(|it| it.parent).collect();
        above.extend(going.union(&above).flat_map(|it| ancestors(all, *it)).collect::<Vec<_>>());
        let mut staying: Vec<_> = above.difference(&going).copied().collect();
        staying.sort_by_cached_key(|it| ancestors(all, *it).len());
        let moved = Move { all, going, above, staying, sources, waiters };
        let edits =
            [format!("Edit git as {file} says, and push.\n"), [EDIT, &edit::list(&moved, options)].concat()];
        let [short, whole] = edits.map(|it| steps(&it, all, options));
        (short, whole, scripts(&moved, releases, options))
    } else {
        let text = format!(
            "There are no steps yet, so do not apply the Releases. Settle this, and run `convert` again:\n{missing}"
        );
        let refusal = script::refusal(&format!("There are no steps yet. {file} says why."));
        (text.clone(), text, [refusal.clone(), refusal])
    };
    let report = format!("\nNothing has changed on any cluster.\n{short}");
    let files = [(STEPS, &whole), (BEFORE, &scripts[0]), (AFTER, &scripts[1])];
    (report, files.map(|(name, text)| File::text(name.into(), text)).into())
}

fn steps(edit: &str, all: &[Application<'_>], options: &Options) -> String {
    let [before, after] = [BEFORE, AFTER].map(|name| {
        let path = options.show(name);
        word(&if path.starts_with('-') { format!("./{path}") } else { path })
    });
    let is_built =
        |it: &Application<'_>| it.fate == Fate::Moves && !matches!(it.content, Some(Content::Published(_)));
    let push =
        if options.push.is_none() && all.iter().any(is_built) { " --push oci://REGISTRY/PATH" } else { "" };
    format!(
        "1. With the management cluster as the current context, stop the old tool and let the Releases take over. Push nothing before that:\n  \
         $ bash {before}{push}\n\
         2. {edit}\
         3. Resume the parents, and delete the old objects. Their workloads keep running:\n  \
         $ bash {after}\n"
    )
}

fn scripts(moved: &Move<'_>, releases: &[String], options: &Options) -> [String; 2] {
    let unchanged = guards::nothing_has_changed(moved.all, moved.going.union(&moved.above).copied());
    let output = options.show(&options.output);
    let run = sha256_hex([output, releases.join(" "), unchanged.join("\n")].join("\n").as_bytes());
    // One flag names the file for all clusters.
    let kubeconfig = moved.all.iter().find_map(|it| it.home.kubeconfig.as_ref());
    let kubeconfig = kubeconfig.map(|it| it.to_string_lossy().into_owned()).unwrap_or_default();
    let settings = Settings { options, run: &run[..16], releases, kubeconfig };
    [before::write(moved, &settings, unchanged), after::write(moved, &settings)]
}
