//! The name in `package-context.yaml`, from which functions learn the name of their package.

use crate::Package;
use crate::functions::value::string;
use crate::resource::text;
use crate::yaml::{self, Document, Node};

const FILE: &str = "package-context.yaml";
/// The name in a new package.
pub(super) const PLACEHOLDER: &str = "example";

/// Returns the name that a package should have in its context: the last segment of its full name.
pub(super) fn short_name(package_name: &str) -> &str {
    package_name.rsplit('/').find(|segment| !segment.is_empty()).unwrap_or(package_name)
}

/// Returns the name in the context of the root package.
pub(super) fn name(package: &Package) -> Option<String> {
    let (documents, at) = read(package)?;
    documents[at].root.at(&["data", "name"]).and_then(Node::text).map(str::to_owned)
}

/// Sets the name in the context of the root package, if there is a context. Comments are kept.
pub(super) fn set_name(package: &mut Package, name: &str) {
    let Some((mut documents, at)) = read(package) else { return };
    let data = documents[at].root.mapping_at("data");
    if !data.is_mapping() {
        return;
    }
    let mut value = string(name);
    match data.get_mut("name") {
        Some(old) if old.text() == Some(name) => return,
        Some(old) => {
            value.line_comment = std::mem::take(&mut old.line_comment);
            value.anchor = old.anchor.take();
            *old = value;
        }
        None => data.set("name", value),
    }
    package.put(FILE.to_owned(), yaml::print(&documents));
}

/// Returns the documents of the file, and the position of the context among them.
fn read(package: &Package) -> Option<(Vec<Document>, usize)> {
    let documents = yaml::parse(package.text(FILE)?).ok()?;
    let at = documents.iter().position(|Document { root, .. }| {
        text(root, &["kind"]) == "ConfigMap" && text(root, &["metadata", "name"]) == "kptfile.kpt.dev"
    })?;
    Some((documents, at))
}
