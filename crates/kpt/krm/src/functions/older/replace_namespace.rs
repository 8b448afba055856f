//! `set-namespace` v0.3.4 to v0.4.1, which replace namespaces regardless of a resource's upstream package.

use std::collections::{BTreeSet, HashSet};

use super::kustomize::{Config, rebuild};
use crate::functions::fields::{WrongType, describe, set_string, string};
use crate::functions::set_namespace::{DEPENDS_ON, dependency, namespaced};
use crate::functions::{FunctionLog, ResourceList, about_config, failed, is_local, quoted, terminated};
use crate::resource::{annotation, text};
use crate::results::{ResultItem, Severity};
use crate::yaml::Node;

/// The namespaces that are replaced.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::functions) enum OldNamespaces {
    /// Only one: `namespaceMatcher`, the name of the only Namespace, or the only namespace in use.
    One,
    /// All of them. Resources of namespaced Kubernetes types get a namespace if they have none.
    All,
}

/// Returns the new namespace and `namespaceMatcher`.
fn read_config(config: Option<&Node>) -> Result<(String, String), String> {
    let (config, keys): (_, &[&str]) = match Config::read(config, &["SetNamespace"])? {
        Config::Map(config)
            if text(config, &["data", "namespace"]).is_empty()
                && text(config, &["metadata", "name"]) == "kptfile.kpt.dev" =>
        {
            (config, &["data", "name"])
        }
        Config::Map(config) => (config, &["data", "namespace"]),
        Config::Own(config) => (config, &["namespace"]),
    };
    match text(config, keys) {
        "" => Err(format!("`{}` should not be empty", keys.join("."))),
        // As in the catalog, a `SetNamespace` also needs the matcher below `data`.
        namespace => Ok((namespace.into(), text(config, &["data", "namespaceMatcher"]).into())),
    }
}

fn type_of(resource: &Node) -> (&str, &str) {
    (text(resource, &["apiVersion"]), text(resource, &["kind"]))
}

/// Replaces each namespace in a resource by the result of `change`. Missing fields count as empty, and are created.
fn visit(
    resource: &mut Node,
    which: OldNamespaces,
    change: &mut dyn FnMut(&str) -> String,
) -> Result<(), WrongType> {
    let mut field = |node: &mut Node, path: &[&str]| {
        let new = change(string(node, path)?.unwrap_or_default());
        set_string(node, path, &new)
    };
    let has_namespace = |node: &Node, path: &[&str]| matches!(string(node, path), Ok(Some(_)));
    match type_of(resource) {
        ("v1", "Namespace") => field(resource, &["metadata", "name"])?,
        ("apiextensions.k8s.io/v1", "CustomResourceDefinition") => {
            field(resource, &["spec", "conversion", "webhook", "clientConfig", "service", "namespace"])?;
        }
        ("apiregistration.k8s.io/v1", "APIService") => field(resource, &["spec", "service", "namespace"])?,
        (_, "RoleBinding" | "ClusterRoleBinding") => {
            for subject in resource.get_mut("subjects").map(Node::items_mut).unwrap_or_default() {
                rebuild(subject).map_err(|_| WrongType)?;
                if has_namespace(subject, &["namespace"]) {
                    field(subject, &["namespace"])?;
                }
            }
        }
        _ => {}
    }
    let own = ["metadata", "namespace"];
    let is_namespaced = match which {
        OldNamespaces::One => has_namespace(resource, &own),
        OldNamespaces::All => namespaced(resource),
    };
    if is_namespaced { field(resource, &own) } else { Ok(()) }
}

/// Returns the namespace that [`OldNamespaces::One`] replaces.
fn only_namespace(resources: &mut [&mut Node], matcher: String) -> Result<String, String> {
    let mut used = BTreeSet::new();
    let mut declared = Vec::new();
    for resource in resources {
        if type_of(resource) == ("v1", "Namespace") {
            declared.push(text(resource, &["metadata", "name"]).to_owned());
        }
        // The replacement reports fields of the wrong type.
        let _ = visit(resource, OldNamespaces::One, &mut |namespace| {
            used.insert(namespace.to_owned());
            namespace.to_owned()
        });
    }
    used.remove("");
    let used: Vec<String> = used.into_iter().collect();
    match (&*declared, &*used) {
        ([], _) if !matcher.is_empty() => Ok(matcher),
        _ if !matcher.is_empty() => Err("`namespaceMatcher` cannot be used together with a Namespace".into()),
        ([only], _) | ([], [only]) => Ok(only.clone()),
        ([], []) => Err("no resource has a namespace to replace".into()),
        ([], _) => Err(format!("the resources are in several namespaces: {}", used.join(", "))),
        _ => Err(format!("there is more than one Namespace: {}", declared.join(", "))),
    }
}

/// Updates the `depends-on` annotations that refer to one of `resources` in an `old` namespace.
fn follow_dependencies(resources: &mut [&mut Node], old: &BTreeSet<String>, namespace: &str) {
    let known: HashSet<[String; 3]> = (resources.iter())
        .map(|resource| {
            // As in the catalog, the core group counts as `v1`, so references to its resources are not updated.
            let (api_version, kind) = type_of(resource);
            let group = api_version.split('/').next().unwrap_or_default();
            [group, kind, text(resource, &["metadata", "name"])].map(str::to_owned)
        })
        .collect();
    for resource in resources {
        if let Some([group, from, kind, name]) = annotation(resource, DEPENDS_ON).and_then(dependency)
            && old.contains(from)
            && known.contains(&[group, kind, name].map(str::to_owned))
        {
            let new = format!("{group}/namespaces/{namespace}/{kind}/{name}");
            // The annotation exists, so its parents are mappings.
            let _ = set_string(resource, &["metadata", "annotations", DEPENDS_ON], &new);
        }
    }
}

fn find_duplicate(items: &[Node]) -> Option<&Node> {
    let mut seen = HashSet::new();
    items.iter().find(|item| {
        !seen.insert((type_of(item), ["namespace", "name"].map(|key| text(item, &["metadata", key]))))
    })
}

pub(in crate::functions) fn run(list: &mut ResourceList, which: OldNamespaces) -> FunctionLog {
    // As in the catalog, most errors are reported, but are not failures.
    let report = |list: &mut ResourceList, result| {
        list.results.push(result);
        Ok(String::new())
    };
    let (namespace, matcher) = match (read_config(list.config.as_ref()), which) {
        (Ok(config), _) => config,
        (Err(message), OldNamespaces::One) => {
            let result = about_config(Severity::Error, message, list.config.as_ref());
            return report(list, result);
        }
        (Err(message), OldNamespaces::All) => {
            list.results.push(ResultItem::new(Severity::Error, message));
            return failed();
        }
    };
    let mut resources: Vec<&mut Node> = list.items.iter_mut().filter(|item| !is_local(item)).collect();
    let only =
        match (which == OldNamespaces::One).then(|| only_namespace(&mut resources, matcher)).transpose() {
            Ok(only) => only,
            Err(message) => return report(list, ResultItem::new(Severity::Error, message)),
        };
    let (mut count, mut old) = (0, BTreeSet::from_iter(only.clone()));
    let mut with_namespace = Vec::new();
    for resource in resources {
        let mut has_namespace = false;
        let visited = visit(resource, which, &mut |current| {
            has_namespace = true;
            if current == namespace || only.as_ref().is_some_and(|only| only != current) {
                return current.to_owned();
            }
            count += 1;
            old.insert(current.to_owned());
            namespace.clone()
        });
        if visited.is_err() {
            let message = format!("{} has a namespace that is not a string", describe(resource));
            return terminated(list, &message);
        }
        with_namespace.extend(has_namespace.then_some(resource));
    }
    follow_dependencies(&mut with_namespace, &old, &namespace);

    let old = old.iter().map(|old| quoted(old)).collect::<Vec<_>>().join(",");
    let new = quoted(&namespace);
    let info = |message| ResultItem::new(Severity::Info, message);
    let result = match (which, find_duplicate(&list.items), count) {
        (OldNamespaces::One, ..) => info(format!("namespace {old} updated to {new}, {count} values changed")),
        (_, Some(duplicate), _) => {
            ResultItem::new(Severity::Error, format!("duplicate {}", describe(duplicate)))
        }
        (_, None, 0) => info(format!("all namespaces are already {new}. no value changed")),
        (_, None, _) => info(format!("namespace {old} updated to {new}, {count} value(s) changed")),
    };
    report(list, result)
}
