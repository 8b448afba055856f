//! Lists the inputs of the old tools whose edits no longer reach a cluster. The Releases only have their result of today.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::Options;
use crate::application::{Application, Content, Fate, Kind};
use crate::family::ancestors;
use crate::json::{is_set, items, text};
use crate::leftover::{Action, Source, used};
use crate::report::{Entries, collect};

/// A kind of input that stops counting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Input {
    Generator,
    GeneratorFile,
    ParentFile,
    ParentSetting,
    OptionalFile,
    /// A source with the version of a chart, which stays in git.
    Source,
    /// A branch or a range of tags that has a folder of its own.
    Branch,
    /// A branch of the checkout that has the output.
    OwnBranch,
    /// A tag or a commit of the checkout that has the output.
    Pin,
}

impl Input {
    /// Returns its name, and what to edit instead.
    fn advice(self) -> &'static str {
        match self {
            Self::Generator => {
                "Generators, also for a new cluster or label. Edit `targetSelector` and `overrides` of the Releases instead"
            }
            Self::GeneratorFile => {
                "Files and folders of generators. Edit the Releases instead, or add a Release"
            }
            Self::ParentFile => {
                "Files of parents. Edit `values`, `overrides` and `chart` of the Releases instead"
            }
            Self::ParentSetting => {
                "Variables, values and patches that parents pass on. Edit `values` and `overrides` of the Releases instead"
            }
            Self::OptionalFile => {
                "Optional files that do not exist yet. List a new file in `valuesFiles` of its Release, and a new component in its overlay"
            }
            Self::Source => "Sources of charts that stay for others. Edit `chart` of the Releases, too",
            Self::Branch => {
                "New commits of followed branches. Update their folders and commit that instead. Your pipeline must fetch submodules"
            }
            Self::OwnBranch => {
                "New commits of these branches. Merge into the branch that your pipeline applies instead"
            }
            Self::Pin => {
                "Pins to these tags or commits. The Releases deliver each commit that your pipeline applies. Promote with stages instead, or give a pin its own folder with `--repository URL#TAG=FOLDER`"
            }
        }
    }
}

/// Returns whether `revision` is a commit, a digest or one version. The old tool follows anything else.
pub(crate) fn is_fixed(revision: &str) -> bool {
    let is_commit = revision.len() >= 7 && revision.bytes().all(|it| it.is_ascii_hexdigit());
    let numbers = revision.trim_start_matches('v').split(['-', '+']).next().unwrap_or_default().split('.');
    let is_version = numbers.map(|it| it.parse::<u64>().is_ok()).eq([true; 3]) && !revision.contains(' ');
    is_commit || is_version || revision.starts_with("sha256:")
}

/// Returns the type and the settings of each generator in the spec of an ApplicationSet, also inside `matrix` and `merge`.
pub(crate) fn generators(spec: &Value) -> Vec<(&str, &Value)> {
    let fields = items(&spec["generators"]).iter().filter_map(Value::as_object).flatten();
    fields
        .flat_map(|(kind, settings)| match &**kind {
            "matrix" | "merge" => generators(settings),
            "selector" => Vec::new(),
            kind => vec![(kind, settings)],
        })
        .collect()
}

/// Returns the inputs of the applications that move, each kind with what to edit instead.
pub(crate) fn entries(all: &[Application<'_>], sources: &[Source<'_>], options: &Options) -> Entries {
    let removed = sources.iter().filter(|it| it.action == Action::Remove);
    let removed: BTreeSet<_> = removed.map(|it| (&it.home.name, it.object.key())).collect();
    let (mut found, mut parents) = (BTreeSet::new(), BTreeSet::new());
    for (at, application) in all.iter().enumerate().filter(|it| it.1.fate == Fate::Moves) {
        found.extend(application.inputs.iter().map(|(input, what)| match input {
            Input::OptionalFile => (*input, format!("{what} ({})", application.name)),
            _ => (*input, what.clone()),
        }));
        // Only the sources that `chartRef` names have a version.
        if let Some(key @ [kind, namespace, name]) =
            used(application.home, application.object).first().copied()
            && is_set(&application.object.spec["chartRef"])
            && !removed.contains(&(&application.home.name, key))
        {
            found.insert((Input::Source, format!("{kind} {namespace}/{name}")));
        }
        parents.extend(ancestors(all, at));
    }
    for at in parents {
        found.extend(of_parent(&all[at], options));
    }
    collect(found.into_iter().map(|(input, what)| (input.advice(), what)))
}

fn of_parent(parent: &Application<'_>, options: &Options) -> Vec<(Input, String)> {
    let (object, spec) = (parent.object, &parent.object.spec);
    let mut found = Vec::new();
    if parent.kind == Kind::ApplicationSet {
        let all = generators(spec);
        let kinds: BTreeSet<_> = all.iter().map(|it| it.0).chain(["template"]).collect();
        found.push((Input::Generator, format!("{} ({})", object.title(), Vec::from_iter(kinds).join(", "))));
        let paths = all.iter().flat_map(|it| items(&it.1["files"]).iter().chain(items(&it.1["directories"])));
        found.extend(
            paths
                .filter(|it| it["exclude"] != true)
                .map(|it| (Input::GeneratorFile, text(&it["path"]).to_owned())),
        );
    }
    let files = parent.values_files.iter().map(|it| options.show(it));
    let optional = parent.inputs.iter().filter(|it| it.0 == Input::OptionalFile).map(|it| it.1.clone());
    // A template may read any file of its chart. A folder of manifests still counts for as long as its parent stays.
    let folder = match &parent.content {
        Some(Content::Chart(it)) => Some(it),
        _ => parent.folder.as_ref().filter(|_| parent.fate == Fate::Retires),
    };
    let folder = folder.map(|it| format!("all in {}/", options.show(it)));
    found.extend(files.chain(optional).chain(folder).map(|it| (Input::ParentFile, it)));
    for it in items(&spec["postBuild"]["substituteFrom"]).iter().chain(items(&spec["valuesFrom"])) {
        found.push((
            Input::ParentSetting,
            format!("{} {}/{}", text(&it["kind"]), object.namespace, text(&it["name"])),
        ));
    }
    let kustomizes = crate::argo::sources(spec).iter().any(|it| is_set(&it["kustomize"]));
    let is_unread = parent.content.is_none() && parent.kind != Kind::ApplicationSet;
    if is_set(&parent.values) || is_set(&spec["patches"]) || kustomizes || is_unread {
        found.push((Input::ParentSetting, object.title()));
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_commit_a_digest_or_one_version_is_fixed() {
        for revision in ["0a1b2c3", "v1.2.3", "1.2.3-rc.1", "sha256:ab"] {
            assert!(is_fixed(revision), "{revision}");
        }
        for revision in ["", "staging", "beef", "1.2", "1.2.x", ">=1.2.3", "1.2.3-0 - 2.0.0", "release-1.2.3"]
        {
            assert!(!is_fixed(revision), "{revision}");
        }
    }
}
