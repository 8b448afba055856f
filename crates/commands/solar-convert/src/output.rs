//! The files of the output, and the rule for writing them.

use std::path::PathBuf;

use serde_json::{Value, json};
use solar_build::output::stream;
use solar_build::{Object, parallel};
use solar_core::naming::hash::sha256_hex;

use crate::Options;

/// `apply` reads no hidden file or folder.
pub(crate) const ASIDE: &str = ".set-aside";
pub(crate) const TARGETS: &str = ".targets.yaml";
pub(crate) const STEPS: &str = ".steps.txt";
pub(crate) const BEFORE: &str = ".before-edit.sh";
pub(crate) const AFTER: &str = ".after-edit.sh";
/// The start of a file. The checksum of its other lines follows.
const MARK: &str = "# Written by `solar-controller convert`, which never overwrites your edits. Checksum: ";

/// A file of the output.
#[derive(Debug, PartialEq, Eq)]
pub struct File {
    /// Its path below the output folder. No part of it comes unchanged from an object.
    pub path: PathBuf,
    /// Its text.
    pub content: String,
}

/// What to do about a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Write {
    /// It is missing, or is an earlier result without edits.
    Needed,
    /// It is this result, perhaps with edits.
    Needless,
    /// Writing it would lose the user's text.
    Refused,
}

impl File {
    pub(crate) fn new(path: PathBuf, comments: &[String], documents: &[Value]) -> Self {
        let texts =
            parallel::map(documents, |it| stream(&[Object { value: it.clone(), ..Object::default() }]));
        let lines = comments.iter().flat_map(|it| ["# ".to_owned(), one_line(it), "\n".to_owned()]);
        Self::text(path, &lines.chain(texts).collect::<String>())
    }

    pub(crate) fn text(path: PathBuf, body: &str) -> Self {
        Self { path, content: format!("{MARK}{}\n{body}", checksum(body)) }
    }

    /// Decides about the file, whose place has the text `existing`.
    pub fn write(&self, existing: Option<&str>) -> Write {
        let Some(existing) = existing else { return Write::Needed };
        let (first, body) = existing.split_once('\n').unwrap_or_default();
        if self.content.lines().next() == Some(first) {
            Write::Needless
        } else if first.strip_prefix(MARK) == Some(&checksum(body)) {
            Write::Needed
        } else {
            Write::Refused
        }
    }
}

/// Returns whether `text` began as a file of the output.
pub fn is_own(text: &str) -> bool {
    text.starts_with(MARK)
}

fn checksum(body: &str) -> String {
    sha256_hex(body.as_bytes())[..16].to_owned()
}

/// Replaces all that could end a line in YAML or in a terminal.
pub(crate) fn one_line(text: &str) -> String {
    text.replace(|it: char| it.is_control() || it != ' ' && it.is_whitespace(), "?")
}

pub(crate) fn manifest(kind: &str, name: &str, options: &Options, spec: Value) -> Value {
    let metadata = json!({ "name": name, "namespace": options.namespace });
    json!({ "apiVersion": "solar.opendefense.cloud/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_missing_file_or_an_unedited_result_is_written() {
        let [old, new] = [1, 2].map(|it| File::new("a.yaml".into(), &[], &[json!({ "a": it })]));
        for (existing, expected) in [
            (None, Write::Needed),
            (Some(old.content.clone()), Write::Needed),
            (Some(new.content.clone()), Write::Needless),
            (Some(format!("{}b: 1\n", new.content)), Write::Needless),
            (Some(format!("{}b: 1\n", old.content)), Write::Refused),
            (Some("a: 2\n".to_owned()), Write::Refused),
            (Some(String::new()), Write::Refused),
        ] {
            assert_eq!(new.write(existing.as_deref()), expected, "{existing:?}");
        }
    }
}
