//! Tells from two stamps how much of a manifest git has changed, and so which patches give way.

use std::collections::{BTreeMap, BTreeSet};

use solar_build::defaults::OWN_FIELDS;

use crate::orders;
use crate::stamp::{CHART_SETTINGS, METADATA, Stamp};

/// What git has changed in a manifest.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Edit {
    /// Nothing. All patches stay, because an unrelated commit must not take a hotfix back.
    None,
    /// Only these settings of a Release, such as `spec.helm.timeout`. The patches of other fields stay, because one edit of the
    /// defaults reaches all Releases.
    Settings(BTreeSet<String>),
    /// More than that. Git wins in all its fields, because a patch must not block later commits.
    Content,
}

impl Edit {
    pub fn between(old: Option<&Stamp>, new: &Stamp) -> Self {
        let Some(old) = old else { return Self::Content };
        if old.manifest == new.manifest {
            return Self::None;
        }
        if new.key.own_kind() != Some("Release") {
            return Self::Content;
        }
        let mut fields = differing(&old.spec, &new.spec);
        let mut settings = if old.settings.is_empty() {
            // The stamp of an earlier version only knows the fields directly in the spec.
            fields.iter().map(|it| format!("spec.{it}")).chain([METADATA.to_owned()]).collect()
        } else {
            differing(&old.settings, &new.settings)
        };
        // A setting such as `restartOnConfig` gives an unchanged folder a new chart.
        let is_built = [old, new].iter().all(|it| it.settings.contains_key(CHART_SETTINGS));
        if is_built && settings.remove(CHART_SETTINGS) && fields.remove("chart") {
            settings.insert("spec.chart".to_owned());
        }
        let has_own_field = fields.iter().any(|it| OWN_FIELDS.contains(&it.as_str()));
        if has_own_field { Self::Content } else { Self::Settings(settings) }
    }
}

/// Returns whether an edit of these `settings` writes the field at `path`. Orders have [a merge of their own](orders::merge).
pub(super) fn writes(settings: &BTreeSet<String>, path: &[String]) -> bool {
    let is_within = |inner: &str, outer: &str| {
        inner.strip_prefix(outer).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    };
    let field = path.join(".");
    orders::is_order(path) || settings.iter().any(|it| is_within(it, &field) || is_within(&field, it))
}

fn differing(old: &BTreeMap<String, String>, new: &BTreeMap<String, String>) -> BTreeSet<String> {
    old.keys().chain(new.keys()).filter(|it| old.get(*it) != new.get(*it)).cloned().collect()
}
