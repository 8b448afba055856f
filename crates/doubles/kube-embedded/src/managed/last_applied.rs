//! Lets kubectl switch between client-side and server-side apply, as kube-apiserver does.

use serde_json::Value;

use super::{compare::compare, set::FieldSet, shape::Shape};

/// The only manager that these rules apply to.
pub(super) const MANAGER: &str = "kubectl";

const ANNOTATION: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// Returns the fields that still have the value of the last client-side apply. Changing them is no conflict.
pub(super) fn untouched(shape: Shape<'_>, live: &Value) -> FieldSet {
    let text = live["metadata"]["annotations"][ANNOTATION].as_str().unwrap_or_default();
    let Ok(last) = serde_json::from_str::<Value>(text) else { return FieldSet::default() };
    let mut fields = shape.fields(&last);
    let since = compare(shape, Some(&last), Some(live));
    fields.subtract(&since.changed);
    fields.subtract(&since.removed);
    fields
}

/// Updates the annotation of client-side apply, if the object has it.
pub(super) fn refresh(object: &mut Value, applied: &Value) {
    let annotations = object.pointer_mut("/metadata/annotations");
    let Some(annotation) = annotations.and_then(|all| all.get_mut(ANNOTATION)) else { return };
    let mut applied = applied.clone();
    if let Some(Value::Object(annotations)) = applied.pointer_mut("/metadata/annotations") {
        annotations.remove(ANNOTATION);
    }
    applied.sort_all_objects();
    *annotation = format!("{applied}\n").into();
}
