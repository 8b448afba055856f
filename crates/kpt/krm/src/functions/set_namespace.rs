//! Sets the namespace of all resources.

use std::collections::{BTreeSet, HashSet};

use super::fields::{WrongType, describe, set_string, string};
use super::scope::{is_cluster_scoped, is_namespaced};
use super::{
    FunctionLog, ResourceList, about_config, group_version, is_local, is_type, list_text, terminated,
};
use crate::resource::{annotation, set_annotation, text};
use crate::results::{ResultItem, Severity};
use crate::yaml::Node;

/// The identity of a resource in its upstream package: `group|kind|namespace|name`.
const ORIGIN: &str = "internal.kpt.dev/upstream-identifier";
/// The annotation of resources that must be applied after another one.
pub(super) const DEPENDS_ON: &str = "config.kubernetes.io/depends-on";
const DEFAULT_NAMESPACE: &str = "default";
/// Stands for the namespace of cluster-scoped resources.
const NO_NAMESPACE: &str = "~C";

struct Config {
    namespace: String,
    /// If set, only resources in this namespace are changed.
    matcher: Option<String>,
}

fn read_config(config: Option<&Node>) -> Result<Config, String> {
    const EXPECTED: &str = "`ConfigMap.v1` or `SetNamespace.v1alpha1.fn.kpt.dev`";
    let Some(config) = config.filter(|config| !config.content.is_empty()) else {
        return Err(format!("FunctionConfig is missing. Expect {EXPECTED}"));
    };
    let at = |keys: &[&str]| text(config, keys).to_owned();
    let (namespace, matcher) = if is_type(config, "", "v1", "ConfigMap") {
        let of_package = text(config, &["metadata", "name"]) == "kptfile.kpt.dev";
        let mut namespace = at(&["data", "namespace"]);
        if namespace.is_empty() && of_package {
            namespace = at(&["data", "name"]);
        }
        if namespace.is_empty() {
            return Err("`data.namespace` should not be empty".into());
        }
        (namespace, at(&["data", "namespaceMatcher"]))
    } else if is_type(config, "fn.kpt.dev", "v1alpha1", "SetNamespace") {
        let namespace = at(&["namespace"]);
        if namespace.is_empty() {
            return Err("`namespace` should not be empty".into());
        }
        (namespace, at(&["namespaceMatcher"]))
    } else {
        let [kind, api_version] = [text(config, &["kind"]), text(config, &["apiVersion"])];
        return Err(format!(
            "unknown functionConfig Kind={kind} ApiVersion={api_version}, expect {EXPECTED}"
        ));
    };
    Ok(Config { namespace, matcher: Some(matcher).filter(|matcher| !matcher.is_empty()) })
}

/// Returns whether a resource has a namespace, or is of a Kubernetes type that needs one.
pub(super) fn namespaced(resource: &Node) -> bool {
    is_namespaced(resource)
        || (!is_cluster_scoped(resource)
            && matches!(string(resource, &["metadata", "namespace"]), Ok(Some(_))))
}

fn current_namespace(resource: &Node) -> &str {
    match string(resource, &["metadata", "namespace"]) {
        Ok(Some(namespace)) => namespace,
        _ if namespaced(resource) => DEFAULT_NAMESPACE,
        _ => NO_NAMESPACE,
    }
}

/// Returns the namespace and name of a resource in its upstream package.
fn origin(resource: &Node) -> [&str; 2] {
    let mut parts = annotation(resource, ORIGIN).unwrap_or_default().split('|').skip(2);
    match (parts.next(), parts.next()) {
        (Some(namespace), Some(name)) => [namespace, name],
        _ => [current_namespace(resource), text(resource, &["metadata", "name"])],
    }
}

/// Changes namespaces and counts the changes.
struct Change<'c> {
    config: &'c Config,
    count: usize,
    old: BTreeSet<String>,
    results: Vec<ResultItem>,
}

impl Change<'_> {
    /// Returns the new value for `current`. `resource` is `None` for nested fields.
    fn apply(&mut self, origin: &str, current: &str, resource: Option<&str>) -> String {
        if origin == NO_NAMESPACE {
            return current.to_owned();
        }
        let current = if current.is_empty() { DEFAULT_NAMESPACE } else { current };
        if current == self.config.namespace {
            return current.to_owned();
        }
        if let Some(matcher) = &self.config.matcher {
            if matcher == origin {
                let message = format!("[{}] has matching origin {origin}", resource.unwrap_or_default());
                self.results.push(ResultItem::new(Severity::Info, message));
            }
            if matcher != current && matcher != origin {
                return current.to_owned();
            }
        }
        self.old.insert(current.to_owned());
        self.count += 1;
        self.config.namespace.clone()
    }

    fn field(&mut self, resource: &mut Node, path: &[&str]) -> Result<(), WrongType> {
        let current = string(resource, path)?.unwrap_or_default();
        let new = self.apply("", current, None);
        set_string(resource, path, &new)
    }
}

/// Changes the namespaces in cluster-scoped resources.
fn change_cluster_scoped(resource: &mut Node, change: &mut Change<'_>) -> Result<(), WrongType> {
    let kind = text(resource, &["kind"]);
    if is_type(resource, "", "v1", "Namespace") {
        let name = text(resource, &["metadata", "name"]);
        let new = change.apply(origin(resource)[1], name, Some(&describe(resource)));
        set_string(resource, &["metadata", "name"], &new)
    } else if is_type(resource, "apiextensions.k8s.io", "v1", "CustomResourceDefinition") {
        // Like the function of the catalog, this creates missing fields.
        let path = ["spec", "conversion", "webhook", "clientConfig", "service", "namespace"];
        change.field(resource, &path)
    } else if is_type(resource, "apiregistration.k8s.io", "v1", "APIService") {
        change.field(resource, &["spec", "service", "namespace"])
    } else if kind == "ClusterRoleBinding" || kind == "RoleBinding" {
        for subject in resource.get_mut("subjects").map(Node::items_mut).unwrap_or_default() {
            if let Ok(Some(_)) = string(subject, &["namespace"]) {
                change.field(subject, &["namespace"])?;
            }
        }
        Ok(())
    } else {
        Ok(())
    }
}

/// Returns group, namespace, kind and name of `group/namespaces/namespace/kind/name` or `group/kind/name`.
pub(super) fn dependency(text: &str) -> Option<[&str; 4]> {
    let is_plain = |part: &&str| part.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c));
    let parts: Vec<&str> = text.split('/').collect();
    match *parts {
        _ if !parts.iter().all(is_plain) => None,
        [group, "namespaces", namespace, kind, name] => Some([group, namespace, kind, name]),
        [group, kind, name] => Some([group, NO_NAMESPACE, kind, name]),
        _ => None,
    }
}

pub(super) fn run(list: &mut ResourceList) -> FunctionLog {
    let config = match read_config(list.config.as_ref()) {
        Ok(config) => config,
        Err(message) => {
            // As in the catalog, an invalid configuration is reported, but is not a failure.
            list.results.push(about_config(Severity::Error, message, list.config.as_ref()));
            return Ok(String::new());
        }
    };
    let mut resources: Vec<&mut Node> = list.items.iter_mut().filter(|item| !is_local(item)).collect();
    let known: HashSet<[String; 4]> = (resources.iter())
        .filter(|resource| current_namespace(resource) != NO_NAMESPACE)
        .map(|resource| {
            let (group, _) = group_version(text(resource, &["apiVersion"]));
            let [kind, name] = [text(resource, &["kind"]), text(resource, &["metadata", "name"])];
            [group, current_namespace(resource), kind, name].map(str::to_owned)
        })
        .collect();
    if config.matcher.is_none() {
        let origins: BTreeSet<String> = (resources.iter())
            .filter(|resource| annotation(resource, ORIGIN).is_some_and(|id| !id.is_empty()))
            .filter(|resource| namespaced(resource))
            .map(|resource| origin(resource)[0].to_owned())
            .collect();
        if origins.len() > 1 {
            let message = format!(
                "unable to use origin `namespace` to match. expect a single upstream namespace, found {}. \
                 please switch to use `namespaceMatcher`to specify the namespace value you want to change",
                list_text(&origins)
            );
            list.results.push(ResultItem::new(Severity::Error, message));
            return Ok(String::new());
        }
    }

    let mut change = Change { config: &config, count: 0, old: BTreeSet::new(), results: Vec::new() };
    let mut failure = None;
    for resource in resources.iter_mut().filter(|resource| !namespaced(resource)) {
        if change_cluster_scoped(resource, &mut change).is_err() {
            failure = Some(format!("{} has a `namespace` that is no text", describe(resource)));
        }
    }
    for resource in resources.iter_mut().filter(|resource| namespaced(resource)) {
        let namespace = text(resource, &["metadata", "namespace"]);
        let new = change.apply(origin(resource)[0], namespace, Some(&describe(resource)));
        if set_string(resource, &["metadata", "namespace"], &new).is_err() {
            failure = Some(format!("{} has no `metadata`", describe(resource)));
        }
    }
    if let Some(message) = failure {
        return terminated(list, &message);
    }
    let Change { count, old, results, .. } = change;
    let mut results = results;
    let namespace = &config.namespace;
    results.push(ResultItem::new(
        Severity::Info,
        if count == 0 {
            format!("all matching namespaces are already \"{namespace}\". no value changed")
        } else {
            format!("namespace {} updated to \"{namespace}\", {count} value(s) changed", list_text(&old))
        },
    ));

    let (mut count, mut old) = (0, BTreeSet::new());
    for resource in resources {
        let Some(dependency) = annotation(resource, DEPENDS_ON).and_then(dependency) else { continue };
        let [group, from, kind, name] = dependency;
        let selected = config.matcher.as_ref().is_none_or(|matcher| matcher == from);
        if from != namespace && selected && known.contains(&dependency.map(str::to_owned)) {
            old.insert(from.to_owned());
            count += 1;
            let new = format!("{group}/namespaces/{namespace}/{kind}/{name}");
            set_annotation(resource, DEPENDS_ON, &new);
        }
    }
    results.push(ResultItem::new(
        Severity::Info,
        if count == 0 {
            "all `depends-on` annotations are up-to-date. no `namespace` changed".to_owned()
        } else {
            let old = list_text(&old);
            format!(
                "`depends-on` annotation namespace {old} updated to \"{namespace}\", {count} value(s) changed"
            )
        },
    ));
    list.results.extend(results);
    Ok(String::new())
}
