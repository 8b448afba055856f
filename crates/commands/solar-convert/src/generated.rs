//! Finds the names that kustomize has generated and written into the spec of an application.
//!
//! Such a name changes with each edit of its data, and the old object is then deleted. A Release would keep the name of today.

use crate::application::Application;
use crate::family::ancestors;

/// Sets aside each application whose spec names a ConfigMap or a Secret that one of its ancestors generates.
pub(crate) fn check(all: &mut [Application<'_>]) {
    for at in 0..all.len() {
        let above = ancestors(all, at);
        let spec = if above.is_empty() { String::new() } else { all[at].object.spec.to_string() };
        let words = spec.split(|it: char| !it.is_ascii_alphanumeric() && !"-.".contains(it));
        let mut names = words.filter(|it| has_hash(it));
        if let Some(name) = names.find(|name| above.iter().any(|it| generates(&all[*it], name))) {
            all[at].set_aside(format!(
                "Its spec has the name {name}, which kustomize changes with each edit of that object. A Release would keep this name. \
                 Set `disableNameSuffixHash` for that generator first"
            ));
        }
    }
}

/// Returns whether `name` ends as the names do that kustomize generates.
pub(crate) fn has_hash(name: &str) -> bool {
    let is_hash = |hash: &str| hash.len() == 10 && hash.chars().all(|it| "2456789bcdfghkmt".contains(it));
    name.rsplit_once('-').is_some_and(|it| is_hash(it.1))
}

/// The files of `parent` lack the generators of remote bases, and its inventory may be unknown. So both count.
fn generates(parent: &Application<'_>, name: &str) -> bool {
    parent.entries.iter().any(|it| it.name == name && ["ConfigMap", "Secret"].contains(&&*it.kind))
        || parent.scan.iter().flat_map(|it| &it.generators).any(|it| name.contains(it))
}
