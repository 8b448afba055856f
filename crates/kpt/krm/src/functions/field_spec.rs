//! Selects fields by resource type and path, like kustomize.

use super::group_version;
use crate::resource::text;
use crate::yaml::Node;

/// Selects a field of some resources.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct FieldSpec {
    /// The API group of the resources. An empty string matches all groups.
    pub group: String,
    /// The API version of the resources.
    pub version: String,
    /// The kind of the resources.
    pub kind: String,
    /// The path, separated by `/`. Lists have no element of their own: all items are visited.
    pub path: String,
    /// Whether to create missing fields.
    pub create: bool,
}

impl FieldSpec {
    /// Creates a spec for a kind.
    pub fn new(kind: &str, path: &str) -> Self {
        Self { kind: kind.into(), path: path.into(), ..Self::default() }
    }

    /// Reads the specs in the configuration of a function.
    pub fn read_all(node: Option<&Node>) -> Vec<Self> {
        (node.map(Node::items).unwrap_or_default().iter())
            .map(|spec| Self {
                group: text(spec, &["group"]).into(),
                version: text(spec, &["version"]).into(),
                kind: text(spec, &["kind"]).into(),
                path: text(spec, &["path"]).into(),
                create: spec.get("create").and_then(Node::as_bool).unwrap_or_default(),
            })
            .collect()
    }

    /// Reads the specs at `key` in the configuration of a function, or at `fieldSpecs`, its old name.
    pub fn read_additional(config: &Node, key: &str) -> Result<Vec<Self>, String> {
        match (config.get(key), config.get("fieldSpecs")) {
            (Some(_), Some(_)) => {
                Err(format!("`fieldSpecs` has been deprecated, please rename it to `{key}`"))
            }
            (new, old) => Ok(Self::read_all(new.or(old))),
        }
    }

    /// Returns whether the spec applies to a resource.
    pub fn selects(&self, resource: &Node) -> bool {
        let (group, version) = group_version(text(resource, &["apiVersion"]));
        [(&*self.group, group), (&*self.version, version), (&*self.kind, text(resource, &["kind"]))]
            .into_iter()
            .all(|(wanted, own)| wanted.is_empty() || wanted == own)
    }

    /// Calls `set` for each field at the path.
    pub fn visit(
        &self,
        resource: &mut Node,
        set: &mut dyn FnMut(&mut Node) -> Result<(), String>,
    ) -> Result<(), String> {
        if !self.selects(resource) {
            return Ok(());
        }
        let path = split_path(&self.path, '/');
        visit(resource, &path, self.create, set).map_err(|reason| {
            format!("considering field '{}' of object {}: {reason}", self.path, id(resource))
        })
    }
}

/// Returns the identity of a resource in the format of kustomize.
pub(super) fn id(resource: &Node) -> String {
    let (group, version) = group_version(text(resource, &["apiVersion"]));
    let [name, namespace] = ["name", "namespace"].map(|key| text(resource, &["metadata", key]));
    format_id([text(resource, &["kind"]), version, group, name, namespace])
}

/// Formats kind, version, group, name and namespace like kustomize.
pub(super) fn format_id(parts: [&str; 5]) -> String {
    let [kind, version, group, name, namespace] = parts;
    let or = |part: &str, missing: &str| if part.is_empty() { missing.to_owned() } else { part.to_owned() };
    format!(
        "{}.{}.{}/{}.{}",
        or(kind, "[noKind]"),
        or(version, "[noVer]"),
        or(group, "[noGrp]"),
        or(name, "[noName]"),
        or(namespace, "[noNs]"),
    )
}

/// Splits a path. A delimiter after `\` is part of a name.
pub(super) fn split_path(path: &str, delimiter: char) -> Vec<String> {
    let mut parts: Vec<String> = Vec::new();
    let mut rest = path.split(delimiter).peekable();
    if path.starts_with(delimiter) {
        rest.next();
    }
    for part in rest {
        match parts.last_mut().filter(|last| last.ends_with('\\')) {
            Some(last) => {
                last.pop();
                last.push(delimiter);
                last.push_str(part);
            }
            None => parts.push(part.into()),
        }
    }
    parts
}

fn visit(
    node: &mut Node,
    path: &[String],
    create: bool,
    set: &mut dyn FnMut(&mut Node) -> Result<(), String>,
) -> Result<(), String> {
    let Some((name, rest)) = path.split_first() else { return set(node) };
    if node.is_null() {
        return Ok(());
    }
    if node.is_sequence() {
        return node.items_mut().iter_mut().try_for_each(|item| visit(item, path, create, set));
    }
    if !node.is_mapping() {
        return Err("expected sequence or mapping node".into());
    }
    let (name, is_list) = name.strip_suffix("[]").map_or((&**name, false), |name| (name, true));
    if name.is_empty() {
        return Err("cannot set or create an empty field name".into());
    }
    match node.get_mut(name) {
        Some(value) => {
            if value.is_null() && create && !is_list {
                *value = Node::mapping();
            }
            visit(value, rest, create, set)
        }
        None if create && !is_list => {
            node.set(name, Node::mapping());
            node.get_mut(name).map_or(Ok(()), |value| visit(value, rest, create, set))
        }
        None => Ok(()),
    }
}
