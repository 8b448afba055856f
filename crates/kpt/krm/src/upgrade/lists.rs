//! Lists whose items are merged individually, because they have keys.

use crate::yaml::Node;

/// Longer lists are merged as a whole, because the time is quadratic in their length.
const LONGEST: usize = 1000;

/// Lists in built-in types: the parent field, the name of the list, and the keys of its items.
const KEYS: &[(&str, &str, &[&str])] = &[
    ("", "configMapGenerator", &["name"]),
    ("", "secretGenerator", &["name"]),
    ("", "secrets", &["name"]),
    ("", "webhooks", &["name"]),
    ("containers", "env", &["name"]),
    ("containers", "ports", &["containerPort", "protocol"]),
    ("containers", "volumeDevices", &["devicePath"]),
    ("containers", "volumeMounts", &["mountPath"]),
    ("metadata", "finalizers", &[""]),
    ("metadata", "ownerReferences", &["uid"]),
    ("spec", "containers", &["name"]),
    ("spec", "drivers", &["name"]),
    ("spec", "ephemeralContainers", &["name"]),
    ("spec", "hostAliases", &["ip"]),
    ("spec", "imagePullSecrets", &["name"]),
    ("spec", "initContainers", &["name"]),
    ("spec", "podCIDRs", &[""]),
    ("spec", "ports", &["port", "protocol"]),
    ("spec", "topologySpreadConstraints", &["topologyKey", "whenUnsatisfiable"]),
    ("spec", "volumes", &["name"]),
    ("status", "addresses", &["type"]),
    ("status", "conditions", &["type"]),
    ("status", "podIPs", &["ip"]),
];

/// The API groups of built-in types.
const BUILT_IN_GROUPS: [&str; 23] = [
    "",
    "admissionregistration.k8s.io",
    "apiextensions.k8s.io",
    "apiregistration.k8s.io",
    "apps",
    "authentication.k8s.io",
    "authorization.k8s.io",
    "autoscaling",
    "batch",
    "certificates.k8s.io",
    "coordination.k8s.io",
    "discovery.k8s.io",
    "events.k8s.io",
    "extensions",
    "flowcontrol.apiserver.k8s.io",
    "internal.apiserver.k8s.io",
    "kustomize.config.k8s.io",
    "networking.k8s.io",
    "node.k8s.io",
    "policy",
    "rbac.authorization.k8s.io",
    "scheduling.k8s.io",
    "storage.k8s.io",
];

/// How lists are merged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Lists {
    /// By the keys that the API server uses for built-in types.
    BuiltIn,
    /// By `name`, if all items have one.
    ByName,
    /// As a whole.
    Whole,
}

impl Lists {
    /// Returns how the lists of a resource are merged.
    pub fn of(resource: &Node) -> Self {
        let version = resource.get("apiVersion").and_then(Node::text).unwrap_or_default();
        let group = version.split_once('/').map_or("", |(group, _)| group);
        if BUILT_IN_GROUPS.contains(&group) { Self::BuiltIn } else { Self::Whole }
    }

    /// Returns the keys of the list at `path`, or `None` if it is merged as a whole.
    pub fn keys(self, path: &[String], versions: &[&Node]) -> Result<Option<Vec<&'static str>>, String> {
        if versions.iter().any(|list| list.content.len() > LONGEST) {
            return Ok(None);
        }
        match self {
            Self::Whole => Ok(None),
            Self::ByName => {
                let mut by_name = false;
                for list in versions.iter().filter(|list| !list.content.is_empty()) {
                    let named = list.content.iter().all(|item| item.get("name").is_some());
                    if by_name && !named {
                        let field = path.join(".");
                        return Err(format!("the items of `{field}` have a `name` in one version only"));
                    }
                    by_name = named;
                }
                Ok(by_name.then(|| vec!["name"]))
            }
            Self::BuiltIn => {
                let mut fields = path.iter().rev().filter(|part| !part.starts_with('['));
                let list = fields.next().map_or("", |name| name);
                let holder = match fields.next().map_or("", |name| name) {
                    "initContainers" | "ephemeralContainers" => "containers",
                    holder => holder,
                };
                let found = KEYS.iter().find(|(in_field, name, _)| (*in_field, *name) == (holder, list));
                Ok(found.map(|(_, _, keys)| keys.to_vec()))
            }
        }
    }
}

/// Returns the values of `keys`, which identify an item. The key `""` stands for the item itself.
pub(super) fn identity(item: &Node, keys: &[&str]) -> Vec<String> {
    let value = |key: &&str| match *key {
        "" => item.value.clone(),
        key => item
            .get(key)
            .filter(|value| !value.is_null())
            .map(|value| value.value.clone())
            .unwrap_or_default(),
    };
    keys.iter().map(value).collect()
}

/// Returns whether two items have the same identity, as a variable that is set twice. A merge by key would mix them up.
pub(super) fn repeats_item(list: &Node, keys: &[&str]) -> bool {
    let mut seen = std::collections::BTreeSet::new();
    let identities = list.content.iter().filter(|it| it.is_mapping()).map(|it| identity(it, keys));
    identities.filter(|it| !it.concat().is_empty()).any(|it| !seen.insert(it))
}

/// Fills in missing key values from other versions of the same item.
pub(super) fn complete(identities: &mut [Vec<String>]) {
    for left in 0..identities.len() {
        for right in 0..identities.len() {
            let pairs = || identities[left].iter().zip(&identities[right]);
            let fit = pairs().all(|(one, other)| one == other || one.is_empty() || other.is_empty());
            if fit && pairs().any(|(one, other)| one == other) {
                let both: Vec<String> = pairs()
                    .map(|(one, other)| if one.is_empty() { other.clone() } else { one.clone() })
                    .collect();
                identities[left].clone_from(&both);
                identities[right] = both;
            }
        }
    }
}

/// Returns the position of the first item with these key values. Empty values are ignored, unless all are empty.
pub(super) fn position(list: &Node, keys: &[&str], values: &[&str]) -> Option<usize> {
    let compare_all = values.iter().all(|value| value.is_empty());
    list.items().iter().position(|item| {
        keys.iter().zip(values).filter(|(_, value)| compare_all || !value.is_empty()).all(|(key, value)| {
            match *key {
                "" => item.value == *value,
                key => item.get(key).is_some_and(|field| field.value == *value),
            }
        })
    })
}

/// Replaces the items with these key values, or appends the item. Without an item, removes them.
pub(super) fn set(list: &mut Node, item: Option<Node>, keys: &[&str], values: &[&str]) {
    let fits = |old: &Node| {
        keys.iter().zip(values).all(|(key, value)| match *key {
            "" => old.value == *value,
            key => old.get(key).is_some_and(|field| value.is_empty() || field.value == *value),
        })
    };
    let mut replaced = false;
    for old in std::mem::take(&mut list.content) {
        if old.is_null() || old.is_mapping() && old.content.is_empty() {
            continue;
        }
        if !fits(&old) {
            list.content.push(old);
        } else if let Some(item) = &item {
            replaced = true;
            list.content.push(item.clone());
        }
    }
    if !replaced {
        list.content.extend(item);
    }
}
