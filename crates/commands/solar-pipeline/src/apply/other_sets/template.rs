//! Recognizes the templates and scripts that make objects. Only the stamp proves that, but some accounts cannot read it.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde_json::Value;
use solar_api::GROUP;
use solar_core::naming::object::ObjectName;

use super::{OtherSets, is_prose};

/// The commands that probably rewrite the files of a folder. Most others only check them.
const REWRITERS: [&str; 12] =
    ["awk", "envsubst", "find", "for", "glob", "gomplate", "perl", "python", "python3", "sed", "yq", "ytt"];

/// Returns whether `manifest` has a placeholder in its name, or in what decides the Targets' values. Workloads have variables of
/// their own, so the values of a Release do not count.
fn has_placeholder(manifest: &Value) -> bool {
    let (metadata, spec) = (&manifest["metadata"], &manifest["spec"]);
    let overrides = spec["overrides"].as_array().into_iter().flatten().map(|it| &it["targetSelector"]);
    let mut fields = overrides.chain([&metadata["labels"], &spec["userdata"], &spec["targetSelector"]]);
    metadata["name"].as_str().is_some_and(|name| !ObjectName::new("any", name).is_possible())
        || fields.any(|it| {
            it.to_string()
                .split('$')
                .skip(1)
                .any(|it| it.starts_with(|it: char| it == '{' || it.is_ascii_uppercase()))
        })
}

/// Returns the `kinds` that a file with this `text` describes without being a finished manifest.
pub(super) fn kinds(text: &str, kinds: &[&'static str]) -> Vec<&'static str> {
    // Many scripts are valid YAML: one long string.
    if let Some(objects) = solar_input::objects(text).ok().filter(|it| it.iter().all(Value::is_object)) {
        let makes = |kind: &&str| objects.iter().any(|it| it["kind"] == *kind && has_placeholder(it));
        return kinds.iter().copied().filter(makes).collect();
    }
    let words: Vec<_> = text.split(|it: char| !it.is_alphanumeric()).filter(|it| !it.is_empty()).collect();
    kinds.iter().copied().filter(|kind| words.windows(2).any(|it| it == ["kind", kind])).collect()
}

/// Returns whether a `path` in a script may mean the manifest `file`. The script may run in any folder. If its command
/// `rewrites` files, a folder around the manifest counts, too.
fn may_mean(path: &str, file: &Path, rewrites: bool) -> bool {
    let is_literal = |it: &&str| !matches!(*it, "" | "." | "..") && !it.contains(['$', '{', '*']);
    let parts = path.split('/').skip_while(|it| !is_literal(it));
    let (known, rest): (PathBuf, _) =
        (parts.clone().take_while(is_literal).collect(), parts.skip_while(is_literal).last());
    // A bare word is too common to name a folder.
    let may_be_folder = rewrites
        && path.contains('/')
        && rest.and_then(|it| Path::new(it).extension()).is_none_or(|it| Some(it) == file.extension());
    known != Path::new("")
        && (file.ends_with(&known) || may_be_folder && file.ancestors().any(|it| it.ends_with(&known)))
}

/// Returns whether a command in `text` names one of the `manifests`, other than to hand it to this program or to kubectl.
fn names(text: &str, manifests: &BTreeSet<PathBuf>) -> bool {
    let reads = |line: &str| {
        let words: Vec<_> = line
            .split(|it: char| it.is_whitespace() || "\"'`=<>|;:,()[]".contains(it))
            .filter(|it| !it.is_empty())
            .collect();
        let words = words.strip_prefix(&["-"]).unwrap_or(&words);
        // Comments and path filters are no commands.
        let [first, _, ..] = words else { return false };
        if first.starts_with('#') || ["paths", "paths-ignore", "changes"].contains(first) {
            return false;
        }
        // `python -m` starts another program, such as a linter.
        let rewrites = words.iter().enumerate().any(|(at, it)| {
            words.get(at + 1) != Some(&"-m")
                && it.rsplit(['.', '/']).next().is_some_and(|it| REWRITERS.contains(&it))
        });
        let applier = words.iter().position(|it| it.ends_with("solar-controller") || it.ends_with("kubectl"));
        let is_applied = |at: usize| {
            applier.is_some_and(|it| it < at) && ["-f", "--filename", "--targets"].contains(&words[at - 1])
        };
        let paths = (0..words.len()).filter(|at| !is_applied(*at)).map(|at| words[at]);
        paths
            .filter(|it| it.contains(['.', '/']))
            .any(|path| manifests.iter().any(|it| may_mean(path, it, rewrites)))
    };
    text.replace("\\\r\n", " ").replace("\\\n", " ").lines().any(reads)
}

impl OtherSets<'_> {
    /// Returns a script that names one of the `manifests`. The script may rewrite that manifest, even if it has no placeholder.
    pub(super) async fn script(&self, manifests: &BTreeSet<PathBuf>) -> Result<Option<PathBuf>, String> {
        let words: BTreeSet<_> = manifests.iter().flatten().filter_map(|it| it.to_str()).collect();
        let words = Vec::from_iter(words);
        let is_ours = |it: &Value| it["apiVersion"].as_str().is_some_and(|it| it.starts_with(GROUP));
        for file in self.checkout.files_with(&words, self.checkout.whole_tree().await?).await? {
            let is_list = solar_build::kustomized_folder(&file).is_some() || file.ends_with("CODEOWNERS");
            if is_list || is_prose(&file) || self.is_own(&file.to_string_lossy()) {
                continue;
            }
            let text = self.checkout.text(&file).await?.unwrap_or_default();
            if names(&text, manifests) && !solar_input::objects(&text).is_ok_and(|it| it.iter().any(is_ours))
            {
                return Ok(Some(file));
            }
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_or_a_placeholder_makes_a_template() {
        for (text, expected) in [
            ("apiVersion: a/v1\nkind: Target\nmetadata: {name: shop.eu}", false),
            ("apiVersion: a/v1\nkind: Target\nmetadata: {name: __NAME__}", true),
            ("apiVersion: a/v1\nkind: Target\nmetadata: {name: shop, labels: {env: '${env}'}}", true),
            ("apiVersion: a/v1\nkind: Target\nmetadata: {name: shop, labels: {env: $ENV}}", true),
            ("apiVersion: a/v1\nkind: Release\nmetadata: {name: '${NAME}'}", false),
            ("{{ range . }}\nkind: Target\n{{ end }}", true),
            ("for site in sites:\n    print(dict(kind='Target'))\nexit()", true),
            ("print(dict(kind='Target'))", true),
            ("{{ range . }}\nkind: Release # for each Target\n{{ end }}", false),
        ] {
            assert_eq!(kinds(text, &["Target"]) == ["Target"], expected, "{text}");
        }
    }

    #[test]
    fn a_script_may_rewrite_the_manifests_that_it_names() {
        for (text, expected) in [
            ("sed s/site/$1/ clusters/site.yaml | solar-controller apply -f -", true),
            ("cd clusters; yq .a=1 <./site.yaml", true),
            ("open(\"$ROOT/clusters/site.yaml\")", true),
            ("for file in ../clusters/*.yaml; do", true),
            ("yq -i .a=1 clusters/${SITE}.yaml", true),
            ("for file in clusters/*; do", true),
            ("glob('infra/**/*.yaml')", true),
            ("perl -pi -e s/a/b/ clusters/*.yaml", true),
            ("python3 render.py clusters/", true),
            ("ytt -f clusters/ | kubectl apply -f -", true),
            ("solar-controller apply -f <(envsubst < clusters/site.yaml)", true),
            ("./solar-controller plan -f fleet \\\n  --targets=clusters/site.yaml", false),
            ("kubectl apply -f clusters/site.yaml", false),
            ("paths: ['clusters/**']\nchanges:\n  - clusters/*.yaml", false),
            ("sed p clusters/*.txt clusters/notes/a.yaml; echo clusters", false),
            ("python3 -m yamllint clusters/", false),
            ("script: yamllint clusters/ clusters/*.yaml", false),
            ("helm template -f values/site.yaml -f website.yaml *.yaml", false),
            ("# See clusters/site.yaml", false),
        ] {
            assert_eq!(names(text, &["infra/clusters/site.yaml".into()].into()), expected, "{text}");
        }
    }
}
