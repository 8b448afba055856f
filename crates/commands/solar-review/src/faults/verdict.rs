//! Decides which faults are errors: those that are certain, and that the change introduces.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use solar_api::{CrdPolicy, WorkloadSettings};

use super::{Fault, Refusal};

/// What is wrong with the objects of a workload, as sentences.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Faults {
    /// What would fail because of the change.
    pub errors: BTreeSet<String>,
    /// What may fail, or was wrong before.
    pub warnings: BTreeSet<String>,
    /// The warnings that would be errors, if the values and the APIs of the cluster were known.
    #[serde(skip)]
    pub doubts: BTreeSet<String>,
}

impl Faults {
    pub(crate) fn is_empty(&self) -> bool {
        self.errors.is_empty() && self.warnings.is_empty()
    }
}

/// How the objects reach the cluster.
pub(crate) struct Circumstances<'a> {
    /// The settings before, if it is an upgrade.
    pub old: Option<&'a WorkloadSettings>,
    pub new: &'a WorkloadSettings,
    /// Whether the chart reads objects of the cluster.
    pub has_lookup: bool,
}

/// Returns whether Flux applies the `new` settings on the server. By default, an upgrade keeps the method of the `old` ones.
pub(crate) fn applies_on_server(old: Option<&WorkloadSettings>, new: &WorkloadSettings) -> bool {
    let helm = &new.helm;
    !helm.take_ownership
        && helm.crds != Some(CrdPolicy::Create)
        && helm.server_side_apply.unwrap_or_else(|| old.is_none_or(|old| applies_on_server(None, old)))
}

impl Circumstances<'_> {
    fn is_applied(&self, fault: &Fault) -> bool {
        let event = if self.old.is_some() { "upgrade" } else { "install" };
        fault.hook.as_ref().is_none_or(|it| it.contains(event) || it.contains("test"))
    }

    /// Most entries of `valuesFrom` only have a password, and most charts only ask for some of their APIs.
    fn is_probable(&self, fault: &Fault) -> bool {
        let is_refused = matches!(fault.refusal, Refusal::Always | Refusal::UnlessProbed);
        is_refused && self.is_applied(fault)
    }

    fn is_certain(&self, fault: &Fault) -> bool {
        let WorkloadSettings { helm, values_from, .. } = self.new;
        let is_as_rendered = fault.hook.is_none() && helm.patches.is_empty();
        let kept = helm.keep.as_deref().unwrap_or_default();
        let is_refused = match fault.refusal {
            Refusal::Always => true,
            // The patch for a kind that `keep` names merges most repeated entries.
            Refusal::OnServer => !kept.contains(&fault.kind),
            Refusal::IfStillMissing => !self.has_lookup && values_from.is_empty() && !helm.take_ownership,
            Refusal::ByFlux => is_as_rendered,
            Refusal::IfUnpatched => is_as_rendered && kept.is_empty(),
            Refusal::UnlessProbed | Refusal::Perhaps => false,
        };
        // Without a path, `valuesFrom` can replace any value.
        is_refused && self.is_applied(fault) && values_from.iter().all(|it| it.target_path.is_some())
    }
}

impl Fault {
    /// Returns what stays the same if its object is renamed, or its entry moves within a list.
    fn identity(&self) -> (&str, String, &str) {
        (&self.kind, self.path.split(['[', ']']).step_by(2).collect(), &self.problem)
    }

    fn sentence(&self) -> String {
        let advice = match self.refusal {
            Refusal::OnServer => ", which a server-side apply refuses (spec.helm.serverSideApply)",
            _ => "",
        };
        format!("{}: {} {}{advice}", self.title, self.path, self.problem)
    }
}

/// Sorts the `new` faults of a workload, which had the `old` ones before the change.
pub(crate) fn judge(old: &[Fault], new: &[Fault], circumstances: &Circumstances<'_>) -> Faults {
    let was_on_server = applies_on_server(None, circumstances.old.unwrap_or(circumstances.new));
    let is_on_server = applies_on_server(circumstances.old, circumstances.new);
    let mut known: BTreeMap<_, usize> = BTreeMap::new();
    for fault in old.iter().filter(|it| was_on_server || it.refusal != Refusal::OnServer) {
        *known.entry(fault.identity()).or_default() += 1;
    }
    let mut new: Vec<_> = new.iter().filter(|it| is_on_server || it.refusal != Refusal::OnServer).collect();
    // Of several similar faults, the unchanged ones are the old ones.
    let unchanged: BTreeSet<_> = old.iter().map(Fault::sentence).collect();
    new.sort_by_cached_key(|it| !unchanged.contains(&it.sentence()));
    let mut faults = Faults::default();
    for fault in new {
        if let Some(count @ 1..) = known.get_mut(&fault.identity()) {
            *count -= 1;
            faults.warnings.insert(format!("{}. The earlier state has this fault, too", fault.sentence()));
        } else if circumstances.is_certain(fault) {
            faults.errors.insert(fault.sentence());
        } else {
            faults.warnings.insert(fault.sentence());
            faults.doubts.extend(circumstances.is_probable(fault).then(|| fault.sentence()));
        }
    }
    faults
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::Refusal::{Always, ByFlux, IfStillMissing, IfUnpatched, OnServer, Perhaps};
    use super::*;

    fn fault(title: &str, path: &str, refusal: Refusal) -> Fault {
        let [kind, title, path, problem] = ["Pod", title, path, "is wrong"].map(str::to_owned);
        Fault { kind, title, hook: None, path, problem, refusal }
    }

    fn upgrade(settings: [&Value; 2], old: &[Fault], new: &[Fault]) -> Faults {
        let [before, after]: [WorkloadSettings; 2] =
            settings.map(|it| serde_json::from_value(it.clone()).unwrap());
        judge(old, new, &Circumstances { old: Some(&before), new: &after, has_lookup: false })
    }

    #[test]
    fn a_new_fault_is_an_error_if_nothing_on_the_cluster_can_prevent_it() {
        let (error, doubt, warning, nothing) = ((1, 0, 0), (0, 1, 1), (0, 1, 0), (0, 0, 0));
        let from =
            |path: Value| json!({ "valuesFrom": [{ "kind": "Secret", "name": "a", "targetPath": path }] });
        for (refusal, hook, settings, expected) in [
            (Always, None, json!({}), error),
            (Perhaps, None, json!({}), warning),
            (Always, Some("pre-upgrade"), json!({}), error),
            (Always, Some("pre-install,pre-delete"), json!({}), warning),
            (ByFlux, Some("pre-upgrade"), json!({}), warning),
            (ByFlux, None, json!({ "helm": { "keep": ["Secret"] } }), error),
            (IfUnpatched, None, json!({ "helm": { "keep": ["Secret"] } }), warning),
            (Always, None, from(Value::Null), doubt),
            (Refusal::UnlessProbed, None, json!({}), doubt),
            (Always, None, from(json!("a")), error),
            (IfStillMissing, None, from(json!("a")), warning),
            (OnServer, None, json!({}), error),
            (OnServer, None, json!({ "helm": { "keep": ["Secret"] } }), error),
            (OnServer, None, json!({ "helm": { "keep": ["*"] } }), error),
            (OnServer, None, json!({ "helm": { "keep": ["Pod"] } }), warning),
            (OnServer, None, json!({ "helm": { "serverSideApply": false } }), nothing),
            (OnServer, None, json!({ "helm": { "takeOwnership": true } }), nothing),
            (OnServer, None, json!({ "helm": { "crds": "Create" } }), nothing),
        ] {
            let new = Fault { hook: hook.map(str::to_owned), ..fault("a", "spec", refusal) };
            let Faults { errors, warnings, doubts } = upgrade([&settings; 2], &[], &[new]);
            assert_eq!(
                (errors.len(), warnings.len(), doubts.len()),
                expected,
                "{refusal:?} {hook:?} {settings}"
            );
        }
    }

    #[test]
    fn an_old_fault_is_recognized_in_another_place_but_excuses_no_second_one() {
        let (old, moved) = ([fault("b", "env[0].value", Always)], fault("a", "env[1].value", Always));
        let errors = |new: &[Fault]| Vec::from_iter(upgrade([&json!({}); 2], &old, new).errors);
        assert_eq!(errors(&[moved.clone(), old[0].clone()]), ["a: env[1].value is wrong"]);
        assert!(errors(&[moved]).is_empty());
    }

    #[test]
    fn only_an_explicit_change_to_server_side_apply_introduces_a_repeated_entry() {
        let (faults, mode) =
            ([fault("a", "env", OnServer)], |it: Value| json!({ "helm": { "serverSideApply": it } }));
        for (new, expected) in [(Value::Null, 0), (json!(true), 1)] {
            assert_eq!(upgrade([&mode(json!(false)), &mode(new)], &faults, &faults).errors.len(), expected);
        }
    }
}
