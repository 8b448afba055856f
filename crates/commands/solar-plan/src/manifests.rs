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
    /// The chart of its folder.
    pub chart: Option<solar_build::Chart>,
}

impl Manifest {
    /// Returns the name in the reference `field` of its spec.
    pub fn referred(&self, field: &str) -> Option<ObjectName> {
        let reference = &self.object["spec"][field];
        let text = |key: &str| reference[key].as_str().filter(|it| !it.is_empty());
        Some(ObjectName::new(text("namespace").unwrap_or(&self.name.namespace), text("name")?))
    }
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
    for Object { file, value, chart, .. } in objects {
        let found = manifest(&file, value, namespace).map_err(|why| format!("{file}: {why}"))?;
        manifests.extend(found.map(|it| Manifest { chart, ..it }));
    }
    Ok(manifests)
}

fn manifest(file: &str, mut object: Value, namespace: &str) -> Result<Option<Manifest>, String> {
    drop_nulls(&mut object);
    let own = check::own_kind(&object)?;
    let Some(kind) = check::EDITABLE.into_iter().find(|known| Some(*known) == own) else { return Ok(None) };
    let name = check::name_and_fields(kind, &object, namespace)?;
    Ok(Some(Manifest { file: file.to_owned(), kind, name, object, chart: None }))
}
