//! The list of pages.

use super::Page;

macro_rules! page {
    ($group:ident, $folder:literal / $name:literal) => {
        page!($group, $name, concat!("docs/", $folder, "/", $name, ".md"))
    };
    ($group:ident, $name:literal, $path:expr) => {
        Page { name: $name, path: $path, text: include_str!(concat!("../../", $path)), group: $group }
    };
}

pub(super) const HANDBOOK: &str = "Handbook";
const TOPICS: &str = "Optional topics";
const BACKGROUND: &str = "Background";
const KINDS: &str = "Kinds";
const REFERENCE: &str = "Reference";
const DEVELOPMENT: &str = "Development";

/// The pages in the order of reading. A name has no folder, because it is one segment of an address, as in `/docs/NAME`.
pub const PAGES: &[Page] = &[
    page!(HANDBOOK, "handbook" / "concepts"),
    page!(HANDBOOK, "handbook" / "install"),
    page!(HANDBOOK, "handbook" / "first-cluster"),
    page!(HANDBOOK, "handbook" / "production"),
    page!(HANDBOOK, "handbook" / "week"),
    page!(HANDBOOK, "handbook" / "applications"),
    page!(HANDBOOK, "handbook" / "values"),
    page!(HANDBOOK, "handbook" / "folders"),
    page!(HANDBOOK, "handbook" / "secrets"),
    page!(HANDBOOK, "handbook" / "review"),
    // A reader without the repository cannot follow the link to the workflow, with which this page ends.
    Page {
        text: concat!(
            include_str!("../../docs/handbook/pipelines.md"),
            "\n```yaml\n",
            include_str!("../../examples/repository/.gitlab-ci.yml"),
            "```\n"
        ),
        ..page!(HANDBOOK, "handbook" / "pipelines")
    },
    page!(HANDBOOK, "handbook" / "rollouts"),
    page!(HANDBOOK, "handbook" / "undo"),
    page!(HANDBOOK, "handbook" / "keep-mistakes-small"),
    page!(HANDBOOK, "handbook" / "clusters"),
    page!(HANDBOOK, "handbook" / "health"),
    page!(HANDBOOK, "handbook" / "signing"),
    page!(HANDBOOK, "handbook" / "operate"),
    page!(HANDBOOK, "handbook" / "restore"),
    // The alerts link to this file, so it must not move.
    page!(HANDBOOK, "troubleshoot", "docs/troubleshoot.md"),
    page!(TOPICS, "topics" / "teams"),
    page!(TOPICS, "topics" / "checks"),
    page!(TOPICS, "topics" / "moving-in"),
    page!(TOPICS, "topics" / "moving-out"),
    page!(TOPICS, "topics" / "sites"),
    page!(TOPICS, "topics" / "site-images"),
    page!(TOPICS, "topics" / "packages"),
    page!(TOPICS, "topics" / "functions"),
    page!(TOPICS, "topics" / "discovery"),
    page!(BACKGROUND, "background" / "why"),
    page!(BACKGROUND, "background" / "dev"),
    page!(BACKGROUND, "background" / "design"),
    page!(KINDS, "reference" / "kinds-and-conditions"),
    page!(KINDS, "reference" / "target"),
    page!(KINDS, "reference" / "release"),
    page!(KINDS, "reference" / "registry"),
    page!(KINDS, "reference" / "bindings"),
    page!(KINDS, "reference" / "profile"),
    page!(KINDS, "reference" / "componentversion"),
    page!(KINDS, "reference" / "grants"),
    page!(KINDS, "reference" / "rolloutcheck"),
    page!(KINDS, "reference" / "targetreport"),
    page!(KINDS, "reference" / "releaserevision"),
    page!(KINDS, "reference" / "rendertask"),
    page!(KINDS, "reference" / "renderartifact"),
    page!(KINDS, "reference" / "packagerevision"),
    page!(KINDS, "reference" / "shared-types"),
    page!(KINDS, "reference" / "annotations"),
    page!(REFERENCE, "reference" / "init"),
    page!(REFERENCE, "reference" / "build"),
    page!(REFERENCE, "reference" / "helm-settings"),
    page!(REFERENCE, "reference" / "target-clusters"),
    page!(REFERENCE, "reference" / "registries"),
    page!(REFERENCE, "reference" / "controller"),
    page!(REFERENCE, "reference" / "share-the-page"),
    page!(REFERENCE, "reference" / "backups"),
    page!(REFERENCE, "reference" / "equivalent-fields"),
    page!(REFERENCE, "reference" / "from-solar-porch-kpt"),
    page!(REFERENCE, "reference" / "flags"),
    page!(REFERENCE, "reference" / "outputs"),
    page!(REFERENCE, "chart", "deploy/helm/solar-controller/README.md"),
    page!(REFERENCE, "reference" / "metrics"),
    page!(REFERENCE, "reference" / "size-limits"),
    page!(REFERENCE, "reference" / "performance"),
    page!(REFERENCE, "reference" / "versions"),
    page!(REFERENCE, "reference" / "glossary"),
    page!(REFERENCE, "changelog", "CHANGELOG.md"),
    page!(DEVELOPMENT, "development" / "architecture"),
];

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn the_manual_can_be_read() {
        let words = |page: &Page| page.text.split_whitespace().count();
        let handbook: Vec<_> = PAGES.iter().filter(|page| page.group == HANDBOOK).map(words).collect();
        assert!(handbook.len() <= 20 && handbook.iter().sum::<usize>() <= 25_000, "{handbook:?}");
        // The index and the design decisions, which the program does not carry, take the rest of 90,000.
        let all: usize = PAGES.iter().filter(|page| page.path.starts_with("docs/")).map(words).sum();
        assert!(all <= 87_000, "{all} words: move rare rules into messages and comments");
    }

    #[test]
    fn the_program_carries_every_page_in_docs_under_the_name_of_its_file() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR"));
        let mut paths = vec![root.join("docs")];
        while let Some(path) = paths.pop() {
            if path.is_dir() && !path.ends_with("adr") {
                paths.extend(path.read_dir().unwrap().map(|entry| entry.unwrap().path()));
            } else if path.extension().is_some_and(|it| it == "md") && !path.ends_with("docs/README.md") {
                let page = Page::find(&path.file_stem().unwrap().to_string_lossy());
                assert_eq!(page.map(|page| root.join(page.path)), Some(path));
            }
        }
    }
}
