//! Finds the charts and the images of one workload.

use oci_registry::Digest;
use serde_json::Value;
use solar_api::JsonObject;
use solar_api::names::{IMAGES_ANNOTATION, SKIP_IMAGES_ANNOTATION};
use solar_core::access::host;
use solar_core::naming::identity::{self, FLUX_NAMESPACE, Identity};
use solar_render::WorkloadContent;
use solar_review::helm::{Installation, OLDEST_KUBERNETES, Rendered};
use solar_review::patches;

use super::delivery::Workload;
use super::find::Search;
use super::images::{self, Mentions, Need};
use super::wanted::{Role, Wanted};

/// What a workload needs.
#[derive(Default)]
pub(super) struct Needs {
    /// With the digests of their manifests.
    pub charts: Vec<(Wanted, Digest)>,
    pub images: Vec<(Wanted, Need)>,
}

impl Search<'_> {
    /// Reads the charts of `workload`, and renders it with the values that it takes `from_target`.
    pub async fn needs(
        &self,
        workload: &Workload,
        from_target: Option<&JsonObject>,
    ) -> Result<Needs, String> {
        let (owner, mut needs) = (workload.owner(), Needs::default());
        let (digest, package) = self.own_chart(&workload.release_chart).await?;
        needs.charts.push((workload.release_chart.clone(), digest));
        // It only stays in the chart until the cluster has removed it, and needs nothing new for that.
        if workload.resources.is_empty() && workload.entry.removal.is_some() {
            return Ok(needs);
        }
        let content = solar_render::read_workload(&package)
            .ok_or_else(|| format!("{} is no release chart of this program", workload.release_chart))?;
        for resource in workload.resources.iter().filter(|it| it.role != Role::WorkloadChart) {
            match resource.role {
                Role::Image => needs.images.push((resource.clone(), Need::Stated)),
                _ => needs.charts.push((resource.clone(), self.source.require(resource).await?)),
            }
        }
        let chart = workload
            .resources
            .iter()
            .find(|it| it.role == Role::WorkloadChart)
            .cloned()
            .unwrap_or_else(|| {
                self.doubts.raise(&format!(
                "{owner} has no RenderTask, so the file lacks any images that only its ComponentVersion names"
            ));
                Wanted::chart(Role::WorkloadChart, owner, &content.repository, &content.tag, content.insecure)
            });
        let digest = self.source.require(&chart).await?;
        let package = self.source.package(&chart, &digest).await?.unwrap_or_default();

        let mut add = |text: &str, need: Need, place: &str| match Wanted::image(owner, text) {
            Ok(mut image) => {
                image.plain_http |=
                    chart.plain_http && image.address.host == host::normalise(&chart.address.host);
                needs.images.push((image, need));
            }
            Err(why) => self.doubts.raise(&format!("an image of {owner} in {place} is left out: {why}")),
        };
        let listed = component_model::annotated_images(&package).unwrap_or_else(|why| {
            self.doubts.raise(&format!("cannot tell the images of {chart}: {why}"));
            Vec::new()
        });
        for text in &listed {
            add(text, Need::Stated, "the annotation of its chart");
        }
        let skipped: Vec<&str> = words(workload.skipped.as_deref()).collect();
        match self.rendered(workload, &content, &package, from_target).await {
            Ok(mentions) => {
                let mentions = mentions.iter().filter(|(text, _)| !skipped.contains(&text.as_str()));
                for (text, (need, place)) in mentions {
                    match need {
                        Need::Incomplete => self.ask_for_name(workload, text, place),
                        _ => add(text, *need, place),
                    }
                }
            }
            Err(why) => self.doubts.raise(&format!(
                "{owner} cannot be rendered here, so the file only has its listed images: {why}"
            )),
        }
        words(workload.added.as_deref()).for_each(|text| add(text, Need::Used, "its annotation"));
        if !content.settings.values_from.is_empty() {
            self.ask_for_images(workload, "has valuesFrom, so the site");
        }
        needs.images.retain(|(image, _)| !skipped.iter().any(|pattern| covers(pattern, image)));
        needs.charts.push((chart, digest));
        Ok(needs)
    }

    async fn rendered(
        &self,
        workload: &Workload,
        content: &WorkloadContent,
        package: &[u8],
        from_target: Option<&JsonObject>,
    ) -> Result<Mentions, String> {
        let (helm, namespace) = (&content.settings.helm, content.target_namespace.as_str());
        let recorded = workload.entry.identity.as_deref().and_then(Identity::parse);
        let identity = Identity {
            name: recorded.map_or(&workload.unique_name, |it| it.name),
            release_chart: "",
            workload: Some(identity::Workload::new(&content.component, namespace, "", helm)),
        };
        let from_target = from_target.map(|values| serde_json::json!(values).to_string());
        let installation = Installation {
            package,
            release_name: &identity.release_name(),
            namespace: if namespace.is_empty() { FLUX_NAMESPACE } else { namespace },
            values: content.values.iter().chain(&from_target).map(String::as_str).collect(),
            runs_tests: helm.test != Some(false),
            decrypts: content.settings.decryption.is_some(),
        };
        let Rendered { objects, upgrade_failure, on_older_cluster, older_failure } =
            self.helm.render(&installation).await?;
        let owner = workload.owner();
        if let Some(why) = upgrade_failure {
            self.ask_for_images(
                workload,
                &format!("cannot be rendered as an upgrade ({why}), so an upgrade"),
            );
        }
        if let Some(why) = older_failure {
            self.doubts.raise(&format!(
                "{owner} cannot be rendered for Kubernetes {OLDEST_KUBERNETES} ({why}): name the site's version with --kube-version"
            ));
        }
        let images = |objects: Vec<Value>| {
            let patched =
                (!helm.patches.is_empty()).then(|| patches::estimate(&objects, &helm.patches)).transpose();
            let patched = patched.unwrap_or_else(|why| {
                self.doubts.raise(&format!("the images of {owner} are those without patches: {why}"));
                None
            });
            images::of_objects(&patched.unwrap_or(objects))
        };
        let found = images(objects);
        if images(on_older_cluster).keys().any(|image| !found.contains_key(image)) {
            self.doubts.raise(&format!(
                "the images of {owner} depend on the site's Kubernetes: name it with --kube-version"
            ));
        }
        Ok(found)
    }

    /// Raises a doubt about `part` of a name, unless the Release lists an image with it.
    fn ask_for_name(&self, workload: &Workload, part: &str, place: &str) {
        let has_part =
            |image: &str| image.split([':', '@']).any(|it| it == part || it.ends_with(&format!("/{part}")));
        if !words(workload.added.as_deref()).any(has_part) && Wanted::image("", part).is_ok() {
            self.doubts.raise(&format!(
                "{} may need an image {part}, which is left out: {place} has only this part of its name. Add the whole name to the \
                 annotation {IMAGES_ANNOTATION}, or this part to {SKIP_IMAGES_ANNOTATION}",
                workload.owner()
            ));
        }
    }

    /// Raises a doubt that only a person can settle, unless the Release lists its further images.
    fn ask_for_images(&self, workload: &Workload, why: &str) {
        if workload.added.is_none() {
            self.doubts.raise(&format!(
                "{} {why} may need other images. Name these in its annotation {IMAGES_ANNOTATION}, which may be empty",
                workload.owner()
            ));
        }
    }
}

pub(super) fn words(annotation: Option<&str>) -> impl Iterator<Item = &str> {
    annotation
        .unwrap_or_default()
        .split(|it: char| it == ',' || it.is_whitespace())
        .filter(|it| !it.is_empty())
}

/// Returns whether `pattern` names `image`. Without a tag or a digest, it names all versions.
pub(super) fn covers(pattern: &str, image: &Wanted) -> bool {
    Wanted::image("", pattern).is_ok_and(|named| {
        let (named, image) = (&named.address, &image.address);
        if images::has_version(pattern) {
            named == image
        } else {
            (&named.host, &named.repository) == (&image.host, &image.repository)
        }
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_patch_replaces_an_image_if_it_certainly_applies_and_adds_one_if_it_may() {
        let replace = "- {op: replace, path: /spec/containers/0/image, value: new}";
        let named = |rest: &str| format!("kind: Pod\nmetadata: {{name: web}}\n{rest}");
        let table: [(String, _, Result<&[_], _>); 10] = [
            (replace.into(), json!({ "kind": "Pod" }), Ok(&["new"])),
            (replace.into(), json!({ "kind": "Job" }), Ok(&["old"])),
            (replace.into(), json!({ "name": "w.*" }), Ok(&["new", "old"])),
            (replace.into(), json!({ "labelSelector": "a=b" }), Ok(&["new", "old"])),
            (named("spec: {containers: [{name: main, image: new}]}"), Value::Null, Ok(&["new"])),
            (named("spec: {containers: [{name: side, image: new}]}"), Value::Null, Ok(&["new", "old"])),
            (named("spec: {containers: [{name: main, tty: true}]}"), Value::Null, Ok(&["old"])),
            (named("spec: {containers: [{name: main, $patch: delete}]}"), Value::Null, Ok(&[])),
            (named("$patch: delete"), Value::Null, Ok(&[])),
            ("- {op: remove, path: /nothing}".into(), json!({ "kind": "Pod" }), Err("spec.helm.patches[0]")),
        ];
        let pod = json!({
            "apiVersion": "v1", "kind": "Pod", "metadata": { "name": "web" },
            "spec": { "containers": [{ "name": "main", "image": "old" }] },
        });
        for (patch, target, expected) in table {
            let patches = [serde_json::from_value(json!({ "patch": patch, "target": target })).unwrap()];
            match (patches::estimate(std::slice::from_ref(&pod), &patches), expected) {
                (Ok(objects), Ok(expected)) => {
                    assert_eq!(
                        images::of_objects(&objects).into_keys().collect::<Vec<_>>(),
                        expected,
                        "{patch} {target}"
                    );
                }
                (Err(why), Err(part)) => assert!(why.contains(part), "{why}"),
                (found, _) => panic!("{patch}: {found:?}"),
            }
        }
    }
}
