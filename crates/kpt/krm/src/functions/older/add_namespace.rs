//! `set-namespace` v0.1 and v0.2, which give a namespace to every resource that may have one.

use std::collections::HashSet;

use super::kustomize::{Config, field, report, transform};
use crate::functions::field_spec::FieldSpec;
use crate::functions::scope::is_cluster_scoped;
use crate::functions::{FunctionLog, ResourceList, value};
use crate::resource::text;
use crate::yaml::Node;

const OWN_NAMESPACE: &str = "metadata/namespace";

/// The subjects of role bindings that get the namespace.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::functions) enum Accounts {
    /// Subjects with the name `default`.
    Default,
    /// Also the ServiceAccounts among the resources.
    InPackage,
}

fn is_binding(kind: &str) -> bool {
    matches!(kind, "RoleBinding" | "ClusterRoleBinding")
}

/// Returns the namespace, and the fields that get it besides `metadata.namespace` and subjects.
fn read_config(config: Option<&Node>) -> Result<(&str, Vec<FieldSpec>), String> {
    let (namespace, mut fields) = match Config::read(config, &["SetNamespace", "SetNamespaceConfig"])? {
        Config::Map(config) => (text(config, &["data", "namespace"]), Vec::new()),
        Config::Own(config) => {
            (text(config, &["namespace"]), FieldSpec::read_additional(config, "additionalNamespaceFields")?)
        }
    };
    if namespace.is_empty() {
        return Err("input namespace cannot be empty".into());
    }
    fields.retain(|field| {
        field.path != OWN_NAMESPACE && !(is_binding(&field.kind) && field.path == "subjects")
    });
    let webhook = "spec/conversion/webhook/clientConfig/service/namespace";
    fields.extend([
        field("", "Namespace", "metadata/name", true),
        field("apiregistration.k8s.io", "APIService", "spec/service/namespace", true),
        field("apiextensions.k8s.io", "CustomResourceDefinition", webhook, false),
    ]);
    Ok((namespace, fields))
}

fn add(list: &mut ResourceList, accounts: Accounts) -> Result<(), String> {
    let (namespace, fields) = read_config(list.config.as_ref())
        .map_err(|error| format!("failed to configure function: {error}"))?;
    let names: HashSet<String> = (list.items.iter())
        .filter(|item| accounts == Accounts::InPackage && text(item, &["kind"]) == "ServiceAccount")
        .map(|item| text(item, &["metadata", "name"]).to_owned())
        .collect();
    let own = field("", "", OWN_NAMESPACE, true);
    let mut set = |node: &mut Node| {
        if !node.content.is_empty() {
            return Err("wrong node kind: expected ScalarNode".into());
        }
        *node = value::string(namespace);
        Ok(())
    };
    transform(&mut list.items, |resource| {
        if !is_cluster_scoped(resource) {
            own.visit(resource, &mut set)?;
        }
        if is_binding(text(resource, &["kind"])) {
            for subject in resource.get_mut("subjects").map(Node::items_mut).unwrap_or_default() {
                let name = text(subject, &["name"]);
                if name == "default" || (text(subject, &["kind"]) == "ServiceAccount" && names.contains(name))
                {
                    subject.set("namespace", value::string(namespace));
                }
            }
        }
        fields.iter().try_for_each(|field| field.visit(resource, &mut set))
    })
    .map_err(|error| format!("failed to run function: {error}"))
}

pub(in crate::functions) fn run(list: &mut ResourceList, accounts: Accounts) -> FunctionLog {
    let outcome = add(list, accounts);
    report(list, outcome)
}
