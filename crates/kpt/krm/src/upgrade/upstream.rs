//! Says in a package where it comes from, so that it can be upgraded later.

use super::context;
use super::identity::Markers;
use super::kptfile::{self, put};
use crate::Package;
use crate::error::Invalid;
use crate::package::KPTFILE;
use crate::resource;
use crate::yaml::{self, Node};

/// The version of a package that another one is a copy of.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Upstream {
    /// The address of its repository.
    pub repo: String,
    /// Its folder there.
    pub directory: String,
    /// Its branch or tag.
    pub reference: String,
    /// What identifies the content.
    pub commit: String,
}

impl Upstream {
    fn to_node(&self, with_commit: bool) -> Node {
        let mut node = Node::mapping();
        node.set("type", Node::string("git"));
        let git = node.mapping_at("git");
        git.set("repo", Node::string(&*self.repo));
        git.set("directory", Node::string(&*self.directory));
        git.set("ref", Node::string(&*self.reference));
        if with_commit {
            git.set("commit", Node::string(&*self.commit));
        }
        node
    }
}

/// Makes a package a copy of `upstream` with the name `name`.
///
/// Its Kptfile says where it comes from. Each resource gets a comment with its present name, by which
/// [`upgrade`](crate::upgrade) finds it when it was renamed. Files that are not valid YAML stay as they are.
///
/// `package-context.yaml` gets the last segment of `name`. If the package already is a copy with this name, as after an
/// upgrade, only the placeholder `example` is replaced.
pub fn set_upstream(package: &mut Package, name: &str, upstream: &Upstream) -> Result<(), Invalid> {
    let text = package.text(KPTFILE).ok_or_else(|| format!("{KPTFILE}: there is no such file"))?;
    let mut document = kptfile::read(Some(text)).map_err(|error| format!("{KPTFILE}: {error}"))?;
    let was_named = document.root.get("upstream").is_some()
        && resource::text(&document.root, &["metadata", "name"]) == name
        && context::name(package).is_some_and(|name| name != context::PLACEHOLDER);
    if !was_named {
        context::set_name(package, context::short_name(name));
    }
    document.root.mapping_at("metadata").set("name", Node::string(name));
    put(&mut document.root, "upstream", Some(upstream.to_node(false)));
    put(&mut document.root, "upstreamLock", Some(upstream.to_node(true)));
    package.put(KPTFILE.to_owned(), yaml::print([&document]));
    Markers::Comment.add_to(package);
    Ok(())
}
