//! Picks the manifests that matter for a plan.

use serde_json::Value;
use solar_build::{Object, check};
use solar_core::naming::object::ObjectName;
use solar_input::drop_nulls;
use solar_terminal::warn;

/// An object of a kind that matters for charts.
#[derive(Clone)]
pub(super) struct Manifest {
    pub file: String,
    pub kind: &'static str,
    pub name: ObjectName,
    pub object: Value,
}

/// Checks `objects`, and skips those of other kinds. `namespace` is that of objects that name none.
pub(super) fn of(objects: Vec<Object>, namespace: &str) -> Result<Vec<Manifest>, String> {
    let (all, manifests) = (objects.len(), pick(objects, namespace)?);
    if all > manifests.len() {
        let skipped = all - manifests.len();
        warn(&format!("note: {skipped} of {all} objects are of other kinds, and are skipped"));
    }
    Ok(manifests)
}

/// Like [`of`], without a note.
pub(super) fn pick(objects: Vec<Object>, namespace: &str) -> Result<Vec<Manifest>, String> {
    let mut manifests = Vec::new();
    for Object { file, value, .. } in objects {
        manifests.extend(manifest(&file, value, namespace).map_err(|why| format!("{file}: {why}"))?);
    }
    Ok(manifests)
}

fn manifest(file: &str, mut object: Value, namespace: &str) -> Result<Option<Manifest>, String> {
    drop_nulls(&mut object);
    let own = check::own_kind(&object)?;
    let Some(kind) = check::EDITABLE.into_iter().find(|known| Some(*known) == own) else { return Ok(None) };
    let name = check::name_and_fields(kind, &object, namespace)?;
    Ok(Some(Manifest { file: file.to_owned(), kind, name, object }))
}
