//! The scripts of `convert`, run with kubectl against kube-apiserver. The tests write the statuses of the old tools.

use std::fs;
use std::process::{Command, Output};

use serde_json::{Value, json};
use tempfile::TempDir;
use test_bed::{ADMIN, Cluster};
use test_support::program::program;

mod repeated;

const STOP: (&str, &str) = ("before", "check_unchanged; try stop_all; stop_all");
const RESUME: (&str, &str) = ("after", "check_edit; resume_all");
const DELETE: (&str, &str) = ("after", "check_dropped; delete_all");

/// A cluster with the CRDs of the old tools, and a shell for it.
struct Site {
    cluster: Cluster,
    folder: TempDir,
    path: String,
}

impl Site {
    fn start(definitions: &[&str]) -> Option<Self> {
        Self::on(Cluster::builder().start()?, definitions)
    }

    fn on(cluster: Cluster, definitions: &[&str]) -> Option<Self> {
        let tools = [test_bed::tool("kubectl")?, test_bed::tool("helm")?];
        let [kubectl, helm] = tools.each_ref().map(|it| it.parent().unwrap().display());
        let path = format!("{kubectl}:{helm}:{}", std::env::var("PATH").unwrap());
        let site = Self { cluster, folder: tempfile::tempdir().unwrap(), path };
        for name in definitions {
            let file = test_bed::optional_tool(name).expect("`make tools` provides it");
            site.succeed(&format!("kubectl create -f '{}'", file.display()));
        }
        // kubectl fails at once if a CRD has no conditions yet.
        let is_served = || site.shell("kubectl wait --for=condition=Established crd --all").status.success();
        test_bed::wait_until("the CRDs are established", is_served).unwrap();
        Some(site)
    }

    /// Starts a site on which the ApplicationSet `root` has generated these `applications`.
    fn with_set(applications: &[&str]) -> Option<Self> {
        let site = Self::start(&["application-crd.yaml", "applicationset-crd.yaml"])?;
        let spec = json!({
            "generators": [], "template": { "metadata": {}, "spec": application("any")["spec"] },
            "syncPolicy": { "preserveResourcesOnDeletion": true },
        });
        site.create(&object("argoproj.io/v1alpha1", "ApplicationSet", "root", spec));
        for name in applications {
            site.generate(name);
        }
        Some(site)
    }

    fn generate(&self, name: &str) {
        let mut child = application(name);
        child["metadata"]["finalizers"] = json!([]);
        child["metadata"]["ownerReferences"] = json!([{ "apiVersion": "argoproj.io/v1alpha1", "kind": "ApplicationSet", "name": "root", "uid": "1" }]);
        self.create(&child);
    }

    fn shell(&self, line: &str) -> Output {
        let mut command = Command::new("sh");
        command.current_dir(&self.folder).env("HOME", self.folder.path()).env("PATH", &self.path);
        command.env("KUBECONFIG", self.cluster.kubeconfig(ADMIN));
        command.args(["-c", line]).output().unwrap()
    }

    #[track_caller]
    fn succeed(&self, line: &str) -> String {
        let output = self.shell(line);
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    /// Asserts that `check` fails because the objects have changed, and not because kubectl has failed.
    #[track_caller]
    fn assert_has_changed(&self, check: &str) {
        let output = self.shell(check);
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(
            output.status.code() == Some(1) && said.contains("has changed since `convert` read it"),
            "{said}"
        );
    }

    /// Asserts that `line` fails in its wait for a parent, which still lists the `remaining` children.
    #[track_caller]
    fn assert_waits(&self, line: &str, remaining: &str) {
        let output = self.shell(line);
        let said = String::from_utf8_lossy(&output.stderr);
        let printed = said.split_once(" default/root still creates").filter(|_| !output.status.success());
        let printed = printed.unwrap_or_else(|| panic!("{line}: {said}")).0;
        assert_eq!(printed.rsplit_once('\n').unwrap_or_default().0, remaining);
    }

    fn create(&self, object: &Value) {
        fs::write(self.folder.path().join("object.json"), object.to_string()).unwrap();
        self.succeed("kubectl create -f object.json");
    }

    fn patch(&self, what: &str, content: &Value) {
        self.succeed(&format!("kubectl patch {what} --type merge -p '{content}'"));
    }

    fn set_condition(&self, what: &str, [type_, status, reason]: [&str; 3]) {
        let condition = json!({
            "type": type_, "status": status, "reason": reason, "message": "", "lastTransitionTime": "2025-01-01T00:00:00Z",
        });
        self.patch(
            &format!("{what} --subresource status"),
            &json!({ "status": { "conditions": [condition] } }),
        );
    }

    fn convert(&self) -> (Option<i32>, String) {
        let (context, file) =
            (self.succeed("kubectl config current-context"), self.cluster.kubeconfig(ADMIN));
        let line = format!(
            "convert -o fleet --all-clusters --kubeconfig {} --context {}",
            file.display(),
            context.trim()
        );
        // Without Helm, no chart is fetched.
        let output =
            program().current_dir(&self.folder).env("PATH", "").args(line.split(' ')).output().unwrap();
        (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
    }

    /// Runs `convert`, and returns a command for each of `parts`. It runs these lines in place of the `main` of that script,
    /// and makes one attempt in each wait.
    fn parts<const N: usize>(&self, parts: [(&str, &str); N]) -> [String; N] {
        let (code, report) = self.convert();
        assert_eq!(code, Some(0), "{report}");
        parts.map(|(script, lines)| {
            let text =
                fs::read_to_string(self.folder.path().join(format!("fleet/.{script}-edit.sh"))).unwrap();
            let text = text.replace("$(($1 * 12))", "1").replace("\nmain \"$@\"\n", &format!("\n{lines}\n"));
            let file = tempfile::NamedTempFile::new_in(&self.folder).unwrap().keep().unwrap().1;
            fs::write(&file, text).unwrap();
            format!("bash '{}'", file.display())
        })
    }

    fn unchanged(&self) -> String {
        let [check] = self.parts([("before", "check_unchanged")]);
        check
    }

    /// Stops all and resumes the parents. Returns the command for the rest.
    fn up_to_deletion(&self) -> String {
        let [stop, resume, delete] = self.parts([STOP, RESUME, DELETE]);
        self.succeed(&format!("{stop} && {resume}"));
        delete
    }
}

fn object(version: &str, kind: &str, name: &str, spec: Value) -> Value {
    json!({ "apiVersion": version, "kind": kind, "metadata": { "name": name, "namespace": "default" }, "spec": spec })
}

fn application(name: &str) -> Value {
    let spec = json!({
        "source": { "repoURL": "registry.example.com/charts", "chart": name, "targetRevision": "1.0.0" },
        "project": "default", "destination": { "name": "in-cluster" }, "syncPolicy": { "automated": { "prune": true } },
    });
    let mut application = object("argoproj.io/v1alpha1", "Application", name, spec);
    application["metadata"]["finalizers"] = json!(["example.com/cascade"]);
    application
}

#[test]
fn an_application_must_have_dropped_its_child_in_a_successful_comparison() {
    let Some(site) = Site::start(&["application-crd.yaml"]) else { return };
    let mut web = application("web");
    web["metadata"]["annotations"] =
        json!({ "argocd.argoproj.io/tracking-id": "root:argoproj.io/Application:default/web" });
    web["status"]["operationState"] =
        json!({ "operation": {}, "phase": "Succeeded", "startedAt": "2025-01-01T00:00:00Z" });
    site.create(&application("root"));
    site.create(&web);
    site.succeed("kubectl create namespace shop");
    let same_parent = &site.unchanged();
    let [stop, resume, delete] = &site.parts([("before", "stop_all"), RESUME, DELETE]);
    site.assert_waits(delete, "");
    let compare = |state: &str, is_dropped: bool| {
        let child = json!({
            "group": "argoproj.io", "kind": "Application", "namespace": "default", "name": "web", "requiresPruning": is_dropped,
        });
        let resources = json!([child, { "kind": "Namespace", "name": "shop" }]);
        site.patch(
            "applications root",
            &json!({ "status": { "sync": { "status": state }, "resources": resources } }),
        );
    };
    site.succeed(same_parent);
    compare("Synced", false);
    site.assert_has_changed(same_parent);

    let unchanged = &site.unchanged();
    site.succeed(unchanged);
    let ignored = json!([{ "kind": "*", "jsonPointers": ["/data", "/spec"] }, { "kind": "Secret" }]);
    for (part, field, value) in
        [("status", "sync", json!({ "status": "OutOfSync" })), ("spec", "ignoreDifferences", ignored)]
    {
        site.patch("applications web", &json!({ part: { field: value } }));
        assert!(!site.shell(unchanged).status.success(), "{field}");
        site.succeed(&site.unchanged());
        site.patch("applications web", &json!({ part: { field: null } }));
    }
    site.patch(
        "applications web",
        &json!({ "spec": { "syncPolicy": { "automated": { "selfHeal": true } } } }),
    );
    assert!(!site.shell(unchanged).status.success());
    let unchanged = &site.unchanged();
    site.succeed(unchanged);
    site.patch(
        "applications web",
        &json!({ "status": { "operationState": { "startedAt": "2025-01-02T00:00:00Z" } } }),
    );
    assert!(!site.shell(unchanged).status.success());
    site.succeed(stop);
    let (code, said) = site.convert();
    assert!(code == Some(1) && said.contains("finish the steps in .steps.txt"), "{said}");
    assert!(site.succeed("kubectl get namespace shop -o yaml").contains("Prune=false"));
    for (state, is_dropped, remaining) in
        [("Synced", false, "default_web_argoproj.io_Application"), ("Unknown", true, "")]
    {
        compare(state, is_dropped);
        site.assert_waits(resume, remaining);
        site.assert_waits(delete, remaining);
    }
    compare("OutOfSync", true);
    site.succeed(&format!("{resume} && {delete} && {delete}"));
    let left: Value = serde_json::from_str(&site.succeed("kubectl get applications -o json")).unwrap();
    let [root] = &left["items"].as_array().unwrap()[..] else { panic!("{left}") };
    assert_eq!(root["spec"], application("root")["spec"]);
    assert_eq!(root["metadata"]["annotations"], Value::Null);
}

#[test]
fn a_set_that_is_applied_again_must_have_generated_its_applications_without_the_moved_ones() {
    let Some(site) = Site::with_set(&["db", "web", "stays"]) else { return };
    site.patch("applications stays", &json!({ "spec": { "source": { "plugin": { "name": "own" } } } }));
    let [delete] = site.parts([DELETE]);
    site.patch("applications db", &json!({ "metadata": { "ownerReferences": null } }));
    site.set_condition("applicationsets root", ["ResourcesUpToDate", "True", "ApplicationSetUpToDate"]);
    site.assert_waits(&delete, "application/web");

    // The set deletes an Application that it has adopted, once the edit is complete.
    site.succeed("kubectl delete applications web");
    site.patch("applicationsets root --subresource status", &json!({ "status": null }));
    site.assert_waits(&delete, "");
    site.set_condition("applicationsets root", ["ResourcesUpToDate", "False", "ErrorOccurred"]);
    site.assert_waits(&delete, "");
    site.set_condition("applicationsets root", ["ResourcesUpToDate", "True", "ApplicationSetUpToDate"]);
    site.succeed(&delete);
    assert_eq!(site.succeed("kubectl get applications -o name"), "application.argoproj.io/stays\n");
}

/// Returns the labels that Flux gives to the objects of the parent `root`.
fn labels(group: &str) -> Value {
    json!({ format!("{group}.toolkit.fluxcd.io/name"): "root", format!("{group}.toolkit.fluxcd.io/namespace"): "default" })
}

#[test]
fn a_kustomization_must_have_applied_all_its_objects() {
    let Some(site) = Site::start(&["application-crd.yaml", "kustomize-controller-crds"]) else { return };
    let spec =
        json!({ "interval": "1m", "prune": true, "sourceRef": { "kind": "GitRepository", "name": "git" } });
    site.create(&object("kustomize.toolkit.fluxcd.io/v1", "Kustomization", "root", spec));
    let mut web = application("web");
    web["metadata"]["labels"] = labels("kustomize");
    site.create(&web);
    let delete = site.up_to_deletion();
    let child = "default_web_argoproj.io_Application";
    for (inventory, [status, reason], remaining) in [
        (json!(null), ["True", "ReconciliationSucceeded"], ""),
        (json!({ "entries": [{ "id": child, "v": "v1" }] }), ["True", "ReconciliationSucceeded"], child),
        (json!({ "entries": [] }), ["False", "ReconciliationFailed"], ""),
    ] {
        site.patch(
            "kustomizations root --subresource status",
            &json!({ "status": { "inventory": inventory } }),
        );
        site.set_condition("kustomizations root", ["Ready", status, reason]);
        site.assert_waits(&delete, remaining);
    }
    site.set_condition("kustomizations root", ["Ready", "False", "HealthCheckFailed"]);
    site.succeed(&delete);
    assert_eq!(site.succeed("kubectl get applications -o name"), "");
}

#[test]
fn a_parent_must_be_as_it_was_read_and_must_no_longer_wait_for_what_is_deleted() {
    let Some(site) = Site::start(&["application-crd.yaml", "kustomize-controller-crds"]) else { return };
    let spec = json!({
        "interval": "1m", "prune": true, "sourceRef": { "kind": "GitRepository", "name": "git" },
        "healthChecks": [{ "kind": "Application", "name": "web" }],
    });
    let root = object("kustomize.toolkit.fluxcd.io/v1", "Kustomization", "root", spec);
    site.create(&root);
    let mut web = application("web");
    web["metadata"]["labels"] = labels("kustomize");
    site.create(&web);
    let set_status =
        |status| site.patch("kustomizations root --subresource status", &json!({ "status": status }));
    let unchanged = site.unchanged();
    site.succeed(&unchanged);
    set_status(json!({ "lastAttemptedRevision": "main@sha1:c0ffee" }));
    assert!(!site.shell(&unchanged).status.success(), "a commit that is not healthy yet");
    site.succeed("kubectl delete kustomizations root");
    site.create(&root);
    site.assert_has_changed(&unchanged);

    let delete = site.up_to_deletion();
    set_status(json!({ "inventory": { "entries": [] } }));
    site.set_condition("kustomizations root", ["Ready", "True", "ReconciliationSucceeded"]);
    let output = site.shell(&delete);
    assert!(
        !output.status.success() && output.stderr.starts_with(b"Application default/web\n"),
        "{output:?}"
    );
    site.patch("kustomizations root", &json!({ "spec": { "healthChecks": null } }));
    site.succeed(&delete);
    assert_eq!(site.succeed("kubectl get applications -o name"), "");
}

#[test]
fn a_helm_release_without_an_inventory_must_have_dropped_its_child_from_its_manifest() {
    let Some(site) = Site::start(&["application-crd.yaml", "helm-controller-crds"]) else { return };
    let spec = json!({ "interval": "1m", "chartRef": { "kind": "OCIRepository", "name": "apps" } });
    site.create(&object("helm.toolkit.fluxcd.io/v2", "HelmRelease", "root", spec));
    site.set_condition("helmreleases root", ["Ready", "True", "InstallSucceeded"]);
    let mut web = application("web");
    web["metadata"]["labels"] = labels("helm");
    let space = json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": "shop", "labels": labels("helm") } });
    site.succeed(&format!(
        "helm create apps && rm -r apps/templates/* && echo '{web}' > apps/templates/web.yaml && \
         echo '{space}' > apps/templates/space.yaml && helm install root apps"
    ));
    let delete = site.up_to_deletion();
    site.assert_waits(&delete, "application.argoproj.io/web");
    site.succeed("rm apps/templates/* && helm upgrade root apps && kubectl get applications web");
    site.succeed(&delete);
    assert_eq!(site.succeed("kubectl get applications -o name"), "");
    assert_eq!(site.succeed("kubectl get namespace shop -o jsonpath={.status.phase}"), "Active");
}

#[test]
fn a_set_that_is_deleted_must_have_no_new_application() {
    let Some(site) = Site::with_set(&["db", "web"]) else { return };
    let unchanged = site.unchanged();
    site.succeed(&format!("unset KUBECONFIG; {unchanged}"));
    site.generate("new");
    site.assert_has_changed(&unchanged);
}

#[test]
fn no_registry_is_replaced_and_no_host_gets_a_second_one() {
    let Some(site) = Site::start(&["application-crd.yaml"]) else { return };
    let crds = concat!(env!("CARGO_MANIFEST_DIR"), "/crds");
    site.succeed(&format!("kubectl create namespace fleet && kubectl apply --server-side -f '{crds}'"));
    site.create(&application("web"));
    let [check] = &site.parts([("before", "registries_are_free fleet/registries.yaml")]);
    test_bed::wait_until("the check passes", || site.shell(check).status.success()).unwrap();
    for (name, host, listed) in [
        ("other", "other.example.com", ""),
        ("own", "oci://Registry.example.com:443/", "registry.example.com"),
        ("registry-example-com", "third.example.com", "Registry/registry-example-com"),
    ] {
        let mut registry =
            object("solar.opendefense.cloud/v1alpha1", "Registry", name, json!({ "hostname": host }));
        registry["metadata"]["namespace"] = json!("fleet");
        site.create(&registry);
        let output = site.shell(check);
        assert_eq!(String::from_utf8_lossy(&output.stderr).lines().next().unwrap_or_default(), listed);
        assert_eq!(output.status.success(), listed.is_empty(), "{output:?}");
    }
}
