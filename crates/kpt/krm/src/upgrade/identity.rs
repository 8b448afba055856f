//! Identifies a resource in all versions of a package, even after it was renamed.

use std::collections::BTreeSet;

use super::is_merged;
use crate::Package;
use crate::package::{KPTFILE, join};
use crate::resource::{self, text};
use crate::yaml::{self, Comment, Node, Style};

/// Starts the comment after `metadata` that contains the namespace and name in the upstream package.
const COMMENT: &str = "kpt-merge:";
/// kpt repeats the identity in this annotation.
const ANNOTATION: &str = "internal.kpt.dev/upstream-identifier";

/// The group, kind, namespace, name and file of a resource. A merge comment overrides the namespace and name.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct Identity([String; 5]);

impl Identity {
    pub fn of(resource: &Node) -> Self {
        let upstream = metadata_comment(resource)
            .trim_start_matches('#')
            .trim()
            .strip_prefix(COMMENT)
            .and_then(|names| names.trim().split_once('/'));
        let text = |keys: &[&str]| text(resource, keys);
        let (namespace, name) =
            upstream.unwrap_or_else(|| (text(&["metadata", "namespace"]), text(&["metadata", "name"])));
        let group = text(&["apiVersion"]).split_once('/').map_or("", |(group, _)| group);
        Self([group, text(&["kind"]), namespace, name, resource::path(resource)].map(str::to_owned))
    }
}

fn metadata_comment(resource: &Node) -> &str {
    resource.position("metadata").map_or("", |at| &*resource.content[at].line_comment)
}

/// How the resources of a package record their identity.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Markers {
    /// `metadata: # kpt-merge: namespace/name`.
    Comment,
    /// The comment and an annotation, as after `kpt pkg get`.
    CommentAndAnnotation,
}

impl Markers {
    /// Returns the markers that a package uses, if any.
    pub fn of(package: &Package) -> Option<Self> {
        let files = resource_files(package);
        let contains =
            |word| files.iter().filter_map(|path| package.text(path)).any(|text| text.contains(word));
        contains(COMMENT)
            .then(|| if contains(ANNOTATION) { Self::CommentAndAnnotation } else { Self::Comment })
    }

    /// Adds the markers to all resources that lack them. Files that are not valid YAML are not changed.
    pub fn add_to(self, package: &mut Package) {
        for path in resource_files(package) {
            let Some(mut documents) = package.text(&path).and_then(|text| yaml::parse(text).ok()) else {
                continue;
            };
            let mut is_changed = false;
            for document in &mut documents {
                is_changed |= self.add_to_resource(&mut document.root);
            }
            if is_changed {
                package.put(path, yaml::print(&documents));
            }
        }
    }

    /// Returns whether the resource was changed.
    fn add_to_resource(self, resource: &mut Node) -> bool {
        let Some(at) = resource.position("metadata") else { return false };
        // A resource in flow style, such as JSON, has no place for the comment.
        if resource.style == Style::Flow || text(resource, &["metadata", "name"]).is_empty() {
            return false;
        }
        let Identity([group, kind, namespace, name, _]) = Identity::of(resource);
        let mut is_changed = !metadata_comment(resource).contains(COMMENT);
        if is_changed {
            // After `metadata: {...}`, the comment would belong to the mapping instead of the key.
            resource.content[at + 1].style = Style::Plain;
            resource.content[at + 1].line_comment.clear();
            resource.content[at].line_comment = Comment::from(format!("# {COMMENT} {namespace}/{name}"));
        }
        if self == Self::CommentAndAnnotation {
            let namespace = if namespace.is_empty() { "default" } else { &namespace };
            let value = format!("{group}|{kind}|{namespace}|{name}");
            if resource::annotation(resource, ANNOTATION) != Some(&value) {
                resource::set_annotation(resource, ANNOTATION, &value);
                is_changed = true;
            }
        }
        is_changed
    }
}

/// Returns the files whose resources are merged, including those of subpackages. `.krmignore` applies.
fn resource_files(package: &Package) -> Vec<String> {
    // The reader gets placeholders, so that it accepts every file.
    let mut outline = Package::new();
    for (path, content) in package.files() {
        if path.ends_with(".krmignore") {
            outline.put(path.to_owned(), content);
        } else if is_merged(path) && !path.ends_with(KPTFILE) {
            outline.put(path.to_owned(), "kind: Placeholder");
        }
    }
    let mut folders: BTreeSet<&str> = package.package_folders();
    folders.insert("");
    let files = |folder: &&str| {
        let resources = resource::read(&outline, folder, &folders).unwrap_or_default();
        resources.iter().map(|document| join(folder, resource::path(&document.root))).collect::<Vec<_>>()
    };
    folders.iter().flat_map(files).collect()
}
