//! `set-labels` v0.1, which also labels local configuration, affinity terms and additional fields.

use super::kustomize::{Config, field, report, transform};
use crate::functions::field_spec::FieldSpec;
use crate::functions::{FunctionLog, ResourceList, data, value};
use crate::resource::string_map;

/// Returns the standard fields for labels.
fn default_fields() -> Vec<FieldSpec> {
    let (selector, template) = ("spec/selector/matchLabels", "spec/template/metadata/labels");
    let core = |kind, path| FieldSpec { version: "v1".into(), ..field("", kind, path, true) };
    let mut fields = vec![
        field("", "", "metadata/labels", true),
        core("Service", "spec/selector"),
        core("ReplicationController", "spec/selector"),
        core("ReplicationController", template),
        field("apps", "StatefulSet", "spec/volumeClaimTemplates[]/metadata/labels", true),
        field("batch", "Job", selector, false),
        field("batch", "Job", template, true),
        field("batch", "CronJob", "spec/jobTemplate/spec/selector/matchLabels", false),
        field("batch", "CronJob", "spec/jobTemplate/metadata/labels", true),
        field("batch", "CronJob", "spec/jobTemplate/spec/template/metadata/labels", true),
        field("policy", "PodDisruptionBudget", selector, false),
    ];
    for (group, kind) in [("", "Deployment"), ("", "ReplicaSet"), ("", "DaemonSet"), ("apps", "StatefulSet")]
    {
        fields.extend([selector, template].map(|path| field(group, kind, path, true)));
    }
    let mut terms = vec!["topologySpreadConstraints".to_owned()];
    for affinity in ["podAffinity", "podAntiAffinity"] {
        terms.push(format!(
            "affinity/{affinity}/preferredDuringSchedulingIgnoredDuringExecution/podAffinityTerm"
        ));
        terms.push(format!("affinity/{affinity}/requiredDuringSchedulingIgnoredDuringExecution"));
    }
    for term in terms {
        let path = format!("spec/template/spec/{term}/labelSelector/matchLabels");
        fields.extend(["Deployment", "StatefulSet"].map(|kind| field("apps", kind, &path, false)));
    }
    for place in ["spec", "spec/ingress/from", "spec/egress/to"] {
        let path = format!("{place}/podSelector/matchLabels");
        fields.push(field("networking.k8s.io", "NetworkPolicy", &path, false));
    }
    fields
}

fn set(list: &mut ResourceList) -> Result<(), String> {
    let (labels, mut fields) = match Config::read(list.config.as_ref(), &["SetLabels", "SetLabelConfig"])? {
        Config::Map(config) => (data(Some(config)), Vec::new()),
        Config::Own(config) => {
            (string_map(config.get("labels")), FieldSpec::read_additional(config, "additionalLabelFields")?)
        }
    };
    if labels.is_empty() {
        return Err("failed to configure function: input label list cannot be empty".into());
    }
    fields.extend(default_fields());
    transform(&mut list.items, |resource| {
        fields.iter().try_for_each(|field| {
            field.visit(resource, &mut |node| {
                if node.is_mapping() {
                    for (key, label) in &labels {
                        node.set(key, value::string(label));
                    }
                } else if !node.is_null() {
                    return Err("wrong node kind: expected MappingNode".into());
                }
                Ok(())
            })
        })
    })
}

pub(in crate::functions) fn run(list: &mut ResourceList) -> FunctionLog {
    let outcome = set(list);
    report(list, outcome)
}
