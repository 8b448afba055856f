//! The Pods of a story, and workloads that were installed without the controller.

use std::collections::{BTreeMap, BTreeSet};

use flux_model::{HelmName, Workload};
use http::Method;
use serde_json::{Value, json};
use test_bed::{ADMIN, Behaviour};
use test_support::fixtures::{HOST, collection};

use super::{Story, is_ready, text};

/// Returns the image of a workload's Deployment, if it has one.
pub(super) fn image(workload: &Workload) -> Option<String> {
    Some(format!("{}:{}", workload.values["image"].as_str()?, workload.reference.tag.as_ref()?))
}

impl Story {
    /// Sets what the Pods with `image` do, on the cluster and in the model. All stories share the kubelet, so each needs
    /// images of its own.
    pub fn play(&mut self, image: &str, behaviour: Behaviour) {
        self.servers.cluster.kubelet().set(image, behaviour);
        self.remote.images.insert(image.to_owned(), behaviour);
    }

    /// Returns the Pods in the namespace of the workloads.
    pub fn pods(&self) -> Vec<Value> {
        self.items(&collection("Pod", &self.apps()))
    }

    /// Returns the UIDs of each workload's Pods with its current image, by its UID in the model and that image.
    pub(super) fn pod_uids(&self) -> BTreeMap<(u64, String), BTreeSet<String>> {
        let pods = self.pods();
        let of_workload = |(name, workload): (&HelmName, &Workload)| {
            let image = image(workload)?;
            let own = pods.iter().filter(|pod| pod["metadata"]["labels"]["release"] == name.release_name);
            let current = own.filter(|pod| pod["spec"]["containers"][0]["image"] == image);
            let uids = current.map(|pod| text(&pod["metadata"]["uid"])).collect();
            Some(((workload.uid, image), uids))
        };
        self.model.helm_releases().filter_map(of_workload).collect()
    }

    /// Installs the chart `app` with `helm install`, in the namespace of the workloads.
    pub fn install_with_helm(&mut self, name: &str, values: &Value) {
        self.add_to_model(name, values);
        if !self.has_flux() {
            return;
        }
        let (helm, file) = (&self.servers.helm, format!("{}-{name}.json", self.namespace));
        std::fs::write(helm.folder.join(&file), values.to_string()).unwrap();
        let kubeconfig = format!("--kubeconfig={}", self.servers.cluster.kubeconfig(ADMIN).display());
        let flags = ["--create-namespace", "--wait", "-n", &self.apps(), "-f", &file, &kubeconfig];
        helm.run(&[&["install", name, "app-1.0.0.tgz"], &flags[..]].concat());
    }

    /// Installs the chart `app` with a HelmRelease, and then suspends and deletes that, as the manual says.
    pub fn install_with_helm_release(&mut self, name: &str, values: &Value) {
        self.add_to_model(name, values);
        if !self.has_flux() {
            return;
        }
        let create = |version: &str, kind: &str, spec: Value| {
            let object =
                json!({ "apiVersion": version, "kind": kind, "metadata": { "name": name }, "spec": spec });
            self.send(Method::POST, &collection(kind, self.namespace), &object);
        };
        let url = format!("oci://{HOST}/apps/app");
        let source = json!({ "interval": "1h", "url": url, "insecure": true, "ref": { "tag": "1.0.0" } });
        create("source.toolkit.fluxcd.io/v1", "OCIRepository", source);
        let spec = json!({
            "interval": "1h",
            "chartRef": { "kind": "OCIRepository", "name": name },
            "releaseName": name,
            "targetNamespace": self.apps(),
            "storageNamespace": self.apps(),
            "install": { "createNamespace": true },
            "values": values,
        });
        create("helm.toolkit.fluxcd.io/v2", "HelmRelease", spec);
        self.until(&format!("the HelmRelease {name} is ready"), || is_ready(&self.get("HelmRelease", name)));
        self.edit("HelmRelease", name, json!({ "suspend": true }));
        self.delete("HelmRelease", name);
        self.delete("OCIRepository", name);
    }

    fn add_to_model(&mut self, name: &str, values: &Value) {
        let mut workload =
            Workload { namespace: self.apps(), values: values.clone().into(), ..Workload::default() };
        workload.reference.tag = Some("1.0.0".to_owned());
        let name = HelmName { storage_namespace: self.apps(), release_name: name.to_owned() };
        self.model.install_plain(name, workload);
    }
}
