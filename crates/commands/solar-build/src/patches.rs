//! Applies `spec.helm.patches` before the variables are replaced, as a Kustomization of Flux does.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::json;

use crate::context::Context;
use crate::objects::{Found, title};
use crate::{Unbuilt, helm, kustomize};

/// Returns the objects that were `found` in `folder` after `patches`, which is a list in JSON.
pub(crate) fn apply(
    context: &Context<'_>,
    folder: &Path,
    found: &Found,
    patches: &str,
) -> Result<Found, Unbuilt> {
    let work = helm::temporary()?;
    let resource = if kustomize::file_in(folder).is_some() {
        // As an overlay, a patch finds a generated object by its name without the hash. kustomize refuses an absolute path.
        let depth = work.path().canonicalize().map_err(|error| error.to_string())?.iter().count() - 1;
        format!("{}{}", "../".repeat(depth), folder.to_string_lossy().trim_start_matches('/'))
    } else {
        let items: Vec<_> = found.iter().map(|(_, object)| object).collect();
        let list = json!({ "apiVersion": "v1", "kind": "List", "items": items });
        helm::write(&work.path().join("objects.json"), list.to_string().as_bytes())?;
        "objects.json".to_owned()
    };
    let kustomization = format!("resources: {}\npatches: {patches}\n", json!([resource]));
    let shown = &*context.root.show(folder);
    helm::write(&work.path().join(kustomize::FILES[0]), kustomization.as_bytes())?;
    let files: BTreeMap<_, _> = found.iter().map(|(file, object)| (title(object), file.as_str())).collect();
    let objects = kustomize::run(context, work.path())?.into_iter();
    Ok(objects.map(|it| (files.get(&title(&it)).copied().unwrap_or(shown).to_owned(), it)).collect())
}
