//! The difference between the objects of a workload before and after a change.

use std::collections::BTreeSet;
use std::hash::Hash;
use std::time::Duration;

use serde::Serialize;
use serde_json::Value;
use similar::{ChangeTag, TextDiff};
use solar_render::folder::CHECKSUM_ANNOTATION;

use crate::objects::{Key, Object, Objects, RANDOM, Role};
use crate::{claims, danger, generated};

/// How many unchanged lines stand around a change.
const CONTEXT: usize = 2;
/// After this time, the lines of one object are compared more coarsely.
const MAX_SEARCH: Duration = Duration::from_secs(5);

/// What happens to an object, in the order in which it is shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Effect {
    /// It is deleted.
    Delete,
    /// The workload no longer has it, but Helm leaves it on the cluster.
    Leave,
    /// It is changed.
    Change,
    /// It is created.
    Create,
}

/// Changed lines of an object, with those around them.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Hunk {
    /// The fields within which the first changed line lies.
    pub within: String,
    /// The lines of YAML. Each begins with `-`, `+` or a space.
    pub lines: Vec<String>,
}

/// What happens to one object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[allow(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub struct ObjectChange {
    /// What happens.
    pub action: Effect,
    /// Its API group.
    pub group: String,
    /// Its kind.
    pub kind: String,
    /// Its namespace, unless that is the workload's.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// The generated ConfigMap or Secret with another hash that it replaces.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replaces: Option<String>,
    /// Whether it is a hook of Helm.
    #[serde(rename = "hook")]
    pub is_hook: bool,
    /// Why this is dangerous.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub danger: Option<String>,
    /// Its changed lines.
    pub diff: Vec<Hunk>,
    #[serde(skip)]
    pub(crate) role: Role,
    /// Whether the earlier state has left it on the cluster without an owner.
    #[serde(skip)]
    pub(crate) is_left_over: bool,
    /// Whether it is a Secret that Flux decrypts afterwards.
    #[serde(skip)]
    pub(crate) is_encrypted: bool,
    /// Whether an earlier group shows the same new object.
    #[serde(skip)]
    pub(crate) is_repeated: bool,
}

impl ObjectChange {
    /// Returns its kind and its name.
    pub fn title(&self) -> String {
        title(&self.kind, &self.namespace, &self.name)
    }

    /// Returns whether the workload becomes its owner.
    pub(crate) fn is_new_claim(&self) -> bool {
        (self.action == Effect::Create || self.replaces.is_some()) && claims::has_owner(self.role, &self.name)
    }

    /// Returns whether only the usual label with the version of its chart changes.
    pub(crate) fn is_only_relabelled(&self) -> bool {
        let is_label = |hunk: &Hunk| {
            let mut changed = hunk.lines.iter().filter_map(|line| line.strip_prefix(['-', '+']));
            hunk.within.ends_with("metadata.labels")
                && changed.all(|line| {
                    ["helm.sh/chart:", "chart:"].iter().any(|key| line.trim_start().starts_with(key))
                })
        };
        self.action == Effect::Change && self.danger.is_none() && self.diff.iter().all(is_label)
    }

    /// Returns what is equal for two changes of the same lines, whatever stands around them.
    pub(crate) fn likeness(&self) -> impl Eq + Hash {
        let changed = self
            .diff
            .iter()
            .flat_map(|hunk| hunk.lines.iter().filter(|line| !line.starts_with(' ')).chain([&hunk.within]));
        (self.action, &self.group, self.title(), &self.danger, changed.collect::<Vec<_>>())
    }
}

pub(crate) fn title(kind: &str, namespace: &str, name: &str) -> String {
    if namespace.is_empty() { format!("{kind} {name}") } else { format!("{kind} {namespace}/{name}") }
}

/// Returns what changes from `old` to `new`, the dangers first. Without `new`, the workload is uninstalled.
pub(crate) fn between(
    old: Option<&Objects>,
    new: Option<&Objects>,
    replaces_crds: bool,
) -> Vec<ObjectChange> {
    let keys: BTreeSet<&Key> = [old, new].into_iter().flatten().flat_map(Objects::keys).collect();
    let predecessors = old.zip(new).map(|(old, new)| generated::predecessors(old, new)).unwrap_or_default();
    let replaced: BTreeSet<&Key> = predecessors.values().copied().collect();
    let change = |key: &Key| {
        let predecessor = predecessors.get(key).copied();
        let [before, after] =
            [(old, predecessor.unwrap_or(key)), (new, key)].map(|(objects, key)| objects?.get(key));
        let action = effect(before, after, replaces_crds)
            .filter(|it| *it != Effect::Delete || !replaced.contains(key))?;
        let role = after.or(before)?.role;
        let is_hook = role == Role::Hook;
        let danger = match (action, before, after) {
            (Effect::Delete, ..) => danger::of_deletion(key),
            _ if is_hook || predecessor.is_some() => None,
            // Helm creates another object, and deletes this one.
            (Effect::Change, ..) if key.name.contains(RANDOM) => danger::of_deletion(key),
            (Effect::Change, Some(before), Some(after)) => {
                danger::of_change(key, &before.value, &after.value)
            }
            _ => None,
        };
        let is_shown = new.is_some() && action != Effect::Leave;
        let diff = if is_shown { hunks(key, before, after) } else { Vec::new() };
        let Key { group, kind, namespace, name, .. } = key.clone();
        let is_left_over = before.is_some_and(stays_without_owner);
        Some(ObjectChange {
            action,
            group,
            kind,
            namespace,
            name,
            replaces: predecessor.map(|it| it.name.clone()),
            is_hook,
            danger,
            diff,
            role,
            is_left_over,
            is_repeated: false,
            is_encrypted: key.is_secret() && after.is_some_and(|it| it.value["sops"].is_object()),
        })
    };
    let mut changes: Vec<_> = keys.into_iter().filter_map(change).collect();
    changes.sort_by_key(|it| (it.danger.is_none(), it.action));
    changes
}

fn stays_without_owner(object: &Object) -> bool {
    let policy = object.value["metadata"]["annotations"]["helm.sh/hook-delete-policy"].as_str();
    object.role == Role::Definition
        || object.role == Role::Hook && !policy.is_some_and(|it| it.contains("hook-succeeded"))
}

fn effect(before: Option<&Object>, after: Option<&Object>, replaces_crds: bool) -> Option<Effect> {
    match (before, after) {
        (None, None) => None,
        (None, Some(_)) => Some(Effect::Create),
        (Some(before), None) if before.role == Role::Ordinary => Some(Effect::Delete),
        (Some(_), None) => Some(Effect::Leave),
        // Helm only looks at the objects of its release, and neither a hook nor a file in `crds` is one of them.
        (Some(before), Some(after))
            if before.role == Role::Ordinary && matches!(after.role, Role::Definition | Role::Hook) =>
        {
            Some(Effect::Delete)
        }
        (Some(before), Some(after))
            if stays_without_owner(before) && matches!(after.role, Role::Ordinary | Role::Kept) =>
        {
            Some(Effect::Create)
        }
        (Some(_), Some(after)) if after.role == Role::Definition && !replaces_crds => None,
        (Some(before), Some(after)) => (before.value != after.value).then_some(Effect::Change),
    }
}

/// Returns the text for `value`: only whether it differs from its `counterpart`.
fn hidden(value: &Value, counterpart: Option<&Value>, if_changed: &str) -> Value {
    match counterpart {
        _ if value == RANDOM => Value::from(RANDOM),
        Some(counterpart) if counterpart != value => if_changed.into(),
        _ => "<hidden>".into(),
    }
}

/// Hides the field at `pointer`, if `object` has it.
fn hide_field(object: &mut Value, pointer: &str, other: Option<&Value>, if_changed: &str) {
    if let Some(value) = object.pointer_mut(pointer) {
        *value = hidden(value, other.and_then(|it| it.pointer(pointer)), if_changed);
    }
}

/// Replaces the data of a Secret, so that it only shows which keys differ from those of `other`.
fn hide(secret: &mut Value, other: Option<&Value>, if_changed: &str) {
    let hidden = |value: &Value, counterpart: Option<&Value>| hidden(value, counterpart, if_changed);
    for field in ["data", "stringData"] {
        let counterpart = other.and_then(|it| it.get(field));
        match secret.get_mut(field) {
            Some(Value::Object(entries)) => {
                for (key, value) in entries {
                    *value = hidden(value, counterpart.and_then(|it| it.get(key)));
                }
            }
            Some(value) => *value = hidden(value, counterpart),
            None => {}
        }
    }
    // A manifest that was copied from a cluster repeats its data there.
    let copy = "/metadata/annotations/kubectl.kubernetes.io~1last-applied-configuration";
    hide_field(secret, copy, other, if_changed);
}

fn hunks(key: &Key, before: Option<&Object>, after: Option<&Object>) -> Vec<Hunk> {
    // A reader could test guessed passwords against the checksum, and it would set Targets with the same change apart.
    let checksum = format!("/spec/template/metadata/annotations/{}", CHECKSUM_ANNOTATION.replace('/', "~1"));
    let text = |object: Option<&Object>, other: Option<&Object>, if_changed: &str| {
        let Some(mut value) = object.map(|it| it.value.clone()) else { return String::new() };
        if key.is_secret() {
            hide(&mut value, other.map(|it| &it.value), if_changed);
        }
        hide_field(&mut value, &checksum, other.map(|it| &it.value), if_changed);
        // A folded line would change as a whole when a word is added.
        let options = serde_saphyr::ser_options! { folded_wrap_chars: 1 << 30, min_fold_chars: 1 << 30 };
        serde_saphyr::to_string_with_options(&value, options).unwrap_or_else(|_| format!("{value:#}\n"))
    };
    let (old, new) = (text(before, after, "<hidden, old>"), text(after, before, "<hidden, new>"));
    let diff = TextDiff::configure().timeout(MAX_SEARCH).diff_lines(&old, &new);
    let hunk = |operations: Vec<similar::DiffOp>| {
        let changes: Vec<_> = operations.iter().flat_map(|it| diff.iter_changes(it)).collect();
        let first = changes.iter().find(|it| it.tag() != ChangeTag::Equal);
        let within = first.and_then(|it| match it.old_index() {
            Some(line) => Some(parents(&old, line)),
            None => it.new_index().map(|line| parents(&new, line)),
        });
        let lines = changes.iter().map(|it| format!("{}{}", it.tag(), it.value().trim_end_matches('\n')));
        Hunk { within: within.unwrap_or_default(), lines: lines.collect() }
    };
    diff.grouped_ops(CONTEXT).into_iter().map(hunk).collect()
}

/// Returns the keys within which a `line` of `yaml` lies, joined by dots.
fn parents(yaml: &str, line: usize) -> String {
    let mut open: Vec<(usize, &str)> = Vec::new();
    for (number, text) in yaml.lines().take(line + 1).enumerate().filter(|(_, text)| !text.trim().is_empty())
    {
        let content = text.trim_start_matches([' ', '-']);
        let depth = text.len() - content.len();
        open.retain(|(outer, _)| *outer < depth);
        let key = content.trim_end_matches([' ', '|', '-', '+']).strip_suffix(':');
        open.extend(key.filter(|_| number < line).map(|key| (depth, key)));
    }
    open.into_iter().map(|(_, key)| key).collect::<Vec<_>>().join(".")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::Effect::{Change, Create, Delete, Leave};
    use super::Role::{Definition, Hook, Kept, Ordinary};
    use super::*;
    use crate::objects::collect;

    #[test]
    fn the_effect_is_that_of_helm() {
        for (before, after, replaces_crds, expected) in [
            (None, Some((Ordinary, 1)), true, Some(Create)),
            (Some((Ordinary, 1)), Some((Ordinary, 1)), true, None),
            (Some((Ordinary, 1)), Some((Ordinary, 2)), true, Some(Change)),
            (Some((Ordinary, 1)), None, true, Some(Delete)),
            (Some((Kept, 1)), None, true, Some(Leave)),
            (Some((Hook, 1)), None, true, Some(Leave)),
            (Some((Definition, 1)), None, true, Some(Leave)),
            (Some((Definition, 1)), Some((Definition, 2)), true, Some(Change)),
            (Some((Definition, 1)), Some((Definition, 2)), false, None),
            (None, Some((Definition, 1)), false, Some(Create)),
            (Some((Ordinary, 1)), Some((Definition, 1)), true, Some(Delete)),
            (Some((Kept, 1)), Some((Definition, 1)), true, None),
        ] {
            let [old, new] =
                [before, after].map(|it| it.map(|(role, value)| Object { role, value: json!(value) }));
            assert_eq!(effect(old.as_ref(), new.as_ref(), replaces_crds), expected, "{before:?} {after:?}");
        }
    }

    fn changes(kind: &str, old: Value, new: Value) -> Vec<ObjectChange> {
        let [old, new] = [old, new].map(|mut it| {
            (it["apiVersion"], it["kind"], it["metadata"]) =
                (json!("v1"), json!(kind), json!({ "name": "a" }));
            collect(Vec::new(), vec![it], "own")
        });
        between(Some(&old), Some(&new), true)
    }

    #[test]
    fn a_secret_shows_which_keys_change_and_none_of_its_data() {
        let old = json!({ "data": { "same": "s3cret", "other": "s3cret1", "gone": "s3cret" }, "stringData": "s3cret" });
        let new = json!({ "data": { "same": "s3cret", "other": "s3cret2" }, "stringData": "s3cret" });
        let shown = changes("Secret", old, new).remove(0).diff.remove(0).lines;
        let changed: Vec<_> =
            shown.iter().filter(|it| !it.starts_with(' ')).map(|it| it.replace('"', "")).collect();
        assert_eq!(changed, ["-  gone: <hidden>", "-  other: <hidden, old>", "+  other: <hidden, new>"]);
        assert!(!shown.concat().contains("s3cret"), "{shown:?}");
    }

    #[test]
    fn a_file_in_an_object_is_compared_by_its_lines() {
        let long = "word ".repeat(40);
        let file = |port: u16| json!({ "data": { "long": long.trim(), "nginx.conf": format!("a\nb\nc\nlisten {port}\n") } });
        let hunk = changes("ConfigMap", file(80), file(81)).remove(0).diff.remove(0);
        assert_eq!(hunk.within, "data.nginx.conf");
        assert_eq!(hunk.lines[..4], ["     b", "     c", "-    listen 80", "+    listen 81"]);
    }

    #[test]
    fn the_same_change_among_other_lines_is_alike() {
        let of = |host: &str, new: u8| {
            let object = |count: u8| json!({ "data": { "count": count, "host": host } });
            changes("ConfigMap", object(1), object(new)).remove(0)
        };
        let [first, elsewhere, other] = [of("a", 2), of("b", 2), of("a", 3)];
        assert!(first.likeness() == elsewhere.likeness());
        assert!(first.likeness() != other.likeness());
    }
}
