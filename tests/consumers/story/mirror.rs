//! Switches the cluster of a story to another registry.

use flux_model::Mirror;
use oci_registry::{Blob, Endpoint, MANIFEST_MEDIA_TYPE, Reference};
use serde_json::{Value, json};
use test_bed::Registry;
use test_support::fixtures::HOST;

use super::{Remote, Story, is_ready, text};

impl Remote {
    /// Copies the chart at `url` to `copy`, which is in the registry `site`.
    async fn copy(&self, url: &str, tag: &str, site: &Endpoint, copy: &str) {
        let Self { client, endpoint, .. } = self;
        let repository = url.strip_prefix(&format!("oci://{HOST}/")).unwrap();
        let original = client.manifest(endpoint, repository, &Reference::tag(tag)).await.unwrap().unwrap();
        let manifest: Value = serde_json::from_slice(&original.bytes).unwrap();
        let blob = async |descriptor: &Value| {
            let digest = text(&descriptor["digest"]).parse().unwrap();
            let bytes = client.blob(endpoint, repository, &digest, 1 << 20).await.unwrap().unwrap();
            Blob::new(bytes, "application/octet-stream")
        };
        let blobs = [&blob(&manifest["config"]).await, &blob(&manifest["layers"][0]).await];
        let manifest = Blob::new(original.bytes, MANIFEST_MEDIA_TYPE);
        let repository = copy.strip_prefix(&format!("oci://{}/", site.host)).unwrap();
        client.push_manifest(site, repository, &Reference::tag(tag), &manifest, &blobs).await.unwrap();
    }
}

impl Story {
    /// Copies the charts of the releases to the addresses that the model gives for a mirror in `site`, and sets the value
    /// `mirror`. Waits until Flux has pulled them from there.
    pub fn switch_to_mirror(&self, site: &Registry) {
        let url = format!("oci://{}/solar", site.host());
        let (mirror, site) =
            (Mirror { url: &url, charts: &self.remote }, Endpoint::anonymous(site.host(), true));
        let sources =
            || self.list("OCIRepository").into_iter().filter(|it| it["metadata"]["name"] != "bootstrap");
        let mut copies = Vec::new();
        for source in sources() {
            let (url, tag) = (text(&source["spec"]["url"]), text(&source["spec"]["ref"]["tag"]));
            let copy = mirror.address(&url);
            self.remote.runtime.block_on(self.remote.copy(&url, &tag, &site, &copy));
            copies.push(Some(copy));
        }
        self.edit(
            "HelmRelease",
            "bootstrap",
            json!({ "values": { "mirror": { "url": url, "insecure": true } } }),
        );
        self.until(&format!("Flux pulls from {copies:?}"), || {
            sources().map(|it| is_ready(&it).then(|| text(&it["spec"]["url"]))).eq(copies.iter().cloned())
        });
    }
}
