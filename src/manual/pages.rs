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

const START: &str = "Start";
const DELIVER: &str = "Deliver applications";
const CHANGE: &str = "Change a fleet safely";
const CLUSTERS: &str = "Clusters";
const OPERATE: &str = "Operate";
const KINDS: &str = "Reference: kinds";
const RULES: &str = "Reference: rules and rare cases";
const PROGRAM: &str = "Reference: the program";
const ANNEX: &str = "Annex";
const DEVELOPMENT: &str = "Development";

/// The pages in the order of reading. A name has no folder, because the web page reads `/docs/A/B` as the section B of A.
pub const PAGES: &[Page] = &[
    page!(START, "start" / "concepts"),
    page!(START, "start" / "why"),
    page!(START, "start" / "dev"),
    page!(START, "start" / "design"),
    page!(START, "start" / "install"),
    page!(START, "start" / "init"),
    page!(START, "start" / "first-cluster"),
    page!(START, "start" / "production"),
    page!(DELIVER, "guides" / "applications"),
    page!(DELIVER, "guides" / "helm-repositories"),
    page!(DELIVER, "guides" / "values"),
    page!(DELIVER, "guides" / "workloads"),
    page!(DELIVER, "guides" / "hooks"),
    page!(DELIVER, "guides" / "ownership"),
    page!(DELIVER, "guides" / "folders"),
    page!(DELIVER, "guides" / "defaults"),
    page!(DELIVER, "guides" / "overlays"),
    page!(DELIVER, "guides" / "secrets"),
    page!(DELIVER, "guides" / "environments"),
    page!(DELIVER, "guides" / "moving-in"),
    page!(DELIVER, "guides" / "moving-out"),
    page!(CHANGE, "guides" / "review"),
    page!(CHANGE, "guides" / "pipelines"),
    page!(CHANGE, "guides" / "rollouts"),
    page!(CHANGE, "guides" / "stages"),
    page!(CHANGE, "guides" / "checks"),
    page!(CHANGE, "guides" / "undo"),
    page!(CHANGE, "guides" / "keep-mistakes-small"),
    page!(CHANGE, "guides" / "teams"),
    page!(CHANGE, "guides" / "ui"),
    page!(CLUSTERS, "clusters" / "reports"),
    page!(CLUSTERS, "clusters" / "tokens"),
    page!(CLUSTERS, "clusters" / "health"),
    page!(CLUSTERS, "clusters" / "target-clusters"),
    page!(CLUSTERS, "clusters" / "guard"),
    page!(CLUSTERS, "clusters" / "everyday-tasks"),
    page!(CLUSTERS, "clusters" / "signing"),
    page!(CLUSTERS, "clusters" / "sites"),
    page!(CLUSTERS, "clusters" / "site-images"),
    page!(CLUSTERS, "clusters" / "site-space"),
    // The alerts link to this file, so it must not move.
    page!(OPERATE, "troubleshoot", "docs/troubleshoot.md"),
    page!(OPERATE, "operate" / "status"),
    page!(OPERATE, "operate" / "operate"),
    page!(OPERATE, "operate" / "monitoring"),
    page!(OPERATE, "operate" / "registries"),
    page!(OPERATE, "operate" / "share-the-page"),
    page!(OPERATE, "operate" / "restore"),
    page!(OPERATE, "operate" / "upgrades"),
    page!(OPERATE, "changelog", "CHANGELOG.md"),
    page!(OPERATE, "operate" / "rendering"),
    page!(OPERATE, "operate" / "debug"),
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
    page!(RULES, "reference" / "version-rules"),
    page!(RULES, "reference" / "workload-rules"),
    page!(RULES, "reference" / "build-rules"),
    page!(RULES, "reference" / "plan-rules"),
    page!(RULES, "reference" / "apply-rules"),
    page!(RULES, "reference" / "wait-rules"),
    page!(RULES, "reference" / "rollout-rules"),
    page!(RULES, "reference" / "removal-rules"),
    page!(RULES, "reference" / "restore-rules"),
    page!(RULES, "reference" / "health-rules"),
    page!(RULES, "reference" / "site-rules"),
    page!(RULES, "reference" / "ui-states"),
    page!(RULES, "reference" / "equivalent-fields"),
    page!(PROGRAM, "reference" / "flags"),
    page!(PROGRAM, "chart", "deploy/helm/solar-controller/README.md"),
    page!(PROGRAM, "reference" / "metrics"),
    page!(PROGRAM, "reference" / "size-limits"),
    page!(PROGRAM, "reference" / "performance"),
    page!(PROGRAM, "reference" / "versions"),
    page!(PROGRAM, "reference" / "glossary"),
    page!(ANNEX, "annex" / "discovery"),
    page!(ANNEX, "annex" / "packages"),
    page!(ANNEX, "annex" / "packages-in-a-cluster"),
    page!(ANNEX, "annex" / "packages-in-git"),
    page!(ANNEX, "annex" / "functions"),
    page!(ANNEX, "annex" / "from-solar-porch-kpt"),
    page!(DEVELOPMENT, "development" / "architecture"),
];

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn the_program_carries_every_page_in_docs_under_the_name_of_its_file() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR"));
        let mut paths = vec![root.join("docs")];
        while let Some(path) = paths.pop() {
            if path.is_dir() && !path.ends_with("adr") {
                paths.extend(path.read_dir().unwrap().map(|entry| entry.unwrap().path()));
            } else if path.extension().is_some_and(|it| it == "md") && !path.ends_with("docs/README.md") {
                let page = Page::named(&path.file_stem().unwrap().to_string_lossy());
                assert_eq!(page.map(|page| root.join(page.path)), Some(path));
            }
        }
    }
}
