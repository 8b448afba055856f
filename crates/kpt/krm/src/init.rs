//! Creates the files of a new package.

use crate::Package;
use crate::functions::value::string;
use crate::package::KPTFILE;
use crate::resource;
use crate::yaml::{self, Document, Node, Style};

/// The description of a new package. Empty strings are omitted.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PackageInfo {
    /// Its name.
    pub name: String,
    /// What the package installs.
    pub description: String,
    /// Words to find it by.
    pub keywords: Vec<String>,
    /// The URL of its web site.
    pub site: String,
}

/// Adds missing standard files: a Kptfile, a `README.md`, and a `package-context.yaml` that provides the name of the
/// package to functions such as `set-namespace`.
///
/// Returns the paths of the new files.
pub fn init(package: &mut Package, info: &PackageInfo) -> Vec<&'static str> {
    let PackageInfo { name, description, keywords, site } = info;
    let local = |api_version: &str, kind: &str, name: &str| {
        let mut resource = resource::new(api_version, kind, name);
        let annotations = resource.mapping_at("metadata").mapping_at("annotations");
        annotations.set("config.kubernetes.io/local-config", string("true"));
        resource
    };
    let mut kptfile = local("kpt.dev/v1", "Kptfile", name);
    let fields = kptfile.mapping_at("info");
    for (key, value) in [("site", site), ("description", description)] {
        if !value.is_empty() {
            fields.set(key, string(value));
        }
    }
    if !keywords.is_empty() {
        fields.set("keywords", Node::sequence(keywords.iter().map(|keyword| string(keyword)).collect()));
    }
    if fields.content.is_empty() {
        fields.style = Style::Flow;
    }
    let mut context = local("v1", "ConfigMap", "kptfile.kpt.dev");
    // As in kpt, the name is a placeholder that users replace.
    context.mapping_at("data").set("name", string("example"));
    let print = |root: Node| yaml::print([&Document::from(root)]);
    let description =
        if description.is_empty() { "Describe what this package installs." } else { description };
    let readme = format!(
        "# {name}\n\n{description}\n\n## Usage\n\nDescribe the values that users can set.\n\n\
         `solar-controller package render .` runs the functions that the `Kptfile` lists.\n"
    );
    let files = [(KPTFILE, print(kptfile)), ("README.md", readme), ("package-context.yaml", print(context))];
    let missing: Vec<_> = files.into_iter().filter(|(path, _)| !package.contains(path)).collect();
    (missing.into_iter())
        .map(|(path, content)| {
            package.put(path.into(), content);
            path
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_files_are_added_and_existing_ones_are_kept() {
        let mut package = Package::new();
        package.insert("README.md", "Mine").unwrap();
        let info = PackageInfo {
            name: "yes".into(),
            description: "a: b".into(),
            keywords: vec!["web".into()],
            site: String::new(),
        };
        assert_eq!(init(&mut package, &info), ["Kptfile", "package-context.yaml"]);
        assert_eq!(package.text("README.md"), Some("Mine"));
        let expected = "\
apiVersion: kpt.dev/v1
kind: Kptfile
metadata:
  name: \"yes\"
  annotations:
    config.kubernetes.io/local-config: \"true\"
info:
  description: 'a: b'
  keywords:
  - web
";
        assert_eq!(package.text(KPTFILE), Some(expected));
        assert!(init(&mut package, &info).is_empty());
    }
}
