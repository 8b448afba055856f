//! Decides what a PackageRevision needs next: its first content, a rendering, a revision number, or nothing.
//!
//! The files are in the PackageRevisionResources with the same name, called the content here. Users may edit them at
//! any time, so the newest content always wins:
//!
//! 1. An edit of the content becomes a render request ([`RequestedContent`]).
//! 2. A rendering reads the content, and writes its result only if the content has not changed since.
//! 3. The result has a [`RenderedContent`] annotation. It identifies the write after a lost response or a crash, so
//!    that the write is not mistaken for an edit.
//!
//! [`next`] decides, [`status`] reports the result, and [`revisions`] numbers the published revisions.

mod cached;
mod content;
pub mod helm;
pub mod manifest;
mod next;
pub mod pinned;
pub mod queue;
pub mod revisions;
pub mod source;
pub mod status;
mod triggers;
pub mod workspace;

pub(crate) use cached::package_name;
pub use cached::{CachedPackageContent, CachedPackageRevision, PACKAGE, PACKAGE_REVISION};
pub use content::{
    ContentMeta, NUMBERED_BEFORE, Owners, RenderedContent, RequestedContent, adoption, content_hash,
    content_patch, content_patch_beside_porch, content_size, files_patch, fit_conflicts, is_numbered_before,
    new_content, restored_annotation,
};
pub use next::{PackageStep, Started, View, is_rendered_already, next, next_beside_porch};
