//! Two clusters move in from the real Flux, through `connect`, `convert` and its two scripts.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::sync::mpsc;
use std::thread;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Value, json};
use test_bed::git::GitServer;
use test_bed::{ADMIN, Process, free_port, wait_until};
use test_support::repository::object;
use test_support::sops::Key;

use super::tutorial::stage::{FLUX_NAMESPACE, Stage};

const CLUSTERS: [&str; 2] = ["edge-1", "edge-2"];
const PASSWORD: &str = "db-Kq3vN8wTz5Rc";
const CHARTS: &str = "oci://registry.example.com/apps";

/// A team with a repository that Flux reads.
struct Team<'a> {
    stage: &'a Stage,
    git: &'a GitServer,
    checkout: PathBuf,
    commands: Cell<u32>,
}

fn flux(kind: &str, namespace: &str, name: &str, mut spec: Value) -> String {
    let version = match kind {
        "HelmRelease" => "helm.toolkit.fluxcd.io/v2",
        "Kustomization" => "kustomize.toolkit.fluxcd.io/v1",
        _ => "source.toolkit.fluxcd.io/v1",
    };
    spec["interval"] = json!(if kind == "GitRepository" { "2s" } else { "1m" });
    let metadata = json!({ "name": name, "namespace": namespace });
    format!("---\n{}\n", json!({ "apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec }))
}

fn kustomization(name: &str, path: &str, mut spec: Value) -> String {
    spec["path"] = json!(path);
    spec["prune"] = json!(true);
    spec["sourceRef"] = json!({ "kind": "GitRepository", "name": "platform" });
    flux("Kustomization", FLUX_NAMESPACE, name, spec)
}

impl Team<'_> {
    /// Runs `line` in the checkout. Returns whether it has succeeded, and its output.
    fn attempt(&self, line: &str) -> (bool, String) {
        let number = self.commands.replace(self.commands.get() + 1);
        let line = format!("cd {} && {line}", self.checkout.display());
        let mut running = self.stage.spawn(&line, &format!("command-{number}.log"));
        (running.child.wait().success(), running.printed())
    }

    fn run(&self, line: &str) -> String {
        let (has_succeeded, printed) = self.attempt(line);
        assert!(has_succeeded, "{line}: {printed}\n{}", self.attempt("solar-controller status").1);
        printed
    }

    fn write(&self, file: &str, content: &str) {
        let path = self.checkout.join(file);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        self.stage.save(path.to_str().unwrap(), content);
    }

    fn commit(&self) {
        self.git.git(&["add", "--all"]);
        self.git.commit(&[]);
    }

    fn get(&self, cluster: &str, what: &str) -> Vec<Value> {
        let list: Value =
            serde_json::from_str(&self.run(&format!("kubectl get {what} --context {cluster} -o json")))
                .unwrap();
        list["items"].as_array().unwrap().clone()
    }

    fn connect(&self, key: &Key) {
        let login = json!({ "auths": { "registry.example.com": { "auth": BASE64_STANDARD.encode("USER:PASSWORD") } } });
        self.run("mkdir ~/.docker && kubectl create namespace fleet");
        self.stage.save(".docker/config.json", &login.to_string());
        for (name, user) in [("charts-push", "USER"), ("charts-pull", "READER")] {
            self.run(&format!(
                "kubectl create secret docker-registry {name} -n fleet --docker-server=registry.example.com \
                 --docker-username={user} --docker-password=PASSWORD"
            ));
        }
        let registry = json!({
            "hostname": "registry.example.com", "solarSecretRef": { "name": "charts-push" }, "targetPullSecretName": "charts-pull",
        });
        self.stage.save("registry.yaml", &object("Registry", "charts", registry));
        let binding = json!({ "registryRef": { "name": "charts" }, "targetSelector": {} });
        self.stage.save("binding.yaml", &object("RegistryBinding", "charts", binding));
        self.stage.save("identity.agekey", &key.identity);
        self.run("kubectl apply -f ~/registry.yaml -f ~/binding.yaml");
        for cluster in CLUSTERS {
            let create = format!("kubectl create secret generic --context {cluster} -n {FLUX_NAMESPACE}");
            self.run(&format!(
                "{create} sops-keys --from-file ~/identity.agekey && {create} git --from-file ca.crt={} && \
                 solar-controller connect fleet/{cluster} --cluster-context {cluster} --agent-image agent:test \
                 --interval 2s --pull-secret charts-pull",
                self.git.ca_file().display()
            ));
        }
    }

    /// The parent `root` creates the HelmRelease `cache`, and the Kustomizations `shop` with overlays and a Secret, and `web`
    /// with a Namespace and a HelmRelease.
    fn install_with_flux(&self, key: &Key) {
        self.run(&format!(
            "cd ~ && helm create cache && helm package cache && \
             helm push cache-0.1.0.tgz {CHARTS} --registry-config .docker/config.json"
        ));
        let namespace = |name: &str| format!("apiVersion: v1\nkind: Namespace\nmetadata:\n  name: {name}\n");
        let pod = json!({ "metadata": { "labels": { "app": "shop" } }, "spec": { "containers": [{ "name": "shop", "image": "shop:${TAG:=1}" }] } });
        let deployment = json!({
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": { "name": "shop", "namespace": "replaced" },
            "spec": { "selector": { "matchLabels": { "app": "shop" } }, "template": pod },
        });
        let secret = format!(
            "apiVersion: v1\nkind: Secret\nmetadata:\n  name: db\nstringData:\n  password: {PASSWORD}\n"
        );
        self.write("shop/base/deployment.yaml", &deployment.to_string());
        self.write("shop/base/namespace.yaml", &namespace("shop"));
        self.write("shop/base/db.yaml", &key.encrypt(&secret));
        self.write("shop/base/kustomization.yaml", "resources: [namespace.yaml, deployment.yaml, db.yaml]\n");
        let chart = json!({ "spec": { "chart": "podinfo", "version": "6.7.x", "sourceRef": { "kind": "HelmRepository", "name": "podinfo" } } });
        let repository = flux(
            "HelmRepository",
            "web",
            "podinfo",
            json!({ "url": "https://stefanprodan.github.io/podinfo" }),
        );
        self.write("web/namespace.yaml", &namespace("web"));
        self.write(
            "web/podinfo.yaml",
            &(repository + &flux("HelmRelease", "web", "podinfo", json!({ "chart": chart }))),
        );
        for (number, cluster) in (1..).zip(CLUSTERS) {
            self.write(
                &format!("shop/{cluster}/kustomization.yaml"),
                &format!("resources: [../base]\nreplicas: [{{name: shop, count: {number}}}]\n"),
            );
            let shop = json!({
                "targetNamespace": "shop", "postBuild": { "substitute": { "TAG": cluster } },
                "decryption": { "provider": "sops", "secretRef": { "name": "sops-keys" } },
            });
            let cache = json!({
                "chartRef": { "kind": "OCIRepository", "name": "cache" }, "targetNamespace": "cache", "values": { "replicaCount": number },
            });
            let source = json!({ "url": format!("{CHARTS}/cache"), "ref": { "tag": "0.1.0" }, "secretRef": { "name": "charts-pull" } });
            let old = [
                kustomization("shop", &format!("./shop/{cluster}"), shop),
                kustomization("web", "./web", json!({})),
                flux("OCIRepository", FLUX_NAMESPACE, "cache", source),
                flux("HelmRelease", FLUX_NAMESPACE, "cache", cache),
            ];
            self.write(&format!("clusters/{cluster}/old.yaml"), &old.concat());
            self.write(&format!("clusters/{cluster}/namespace.yaml"), &namespace("cache"));
            let source =
                json!({ "url": self.git.url(), "ref": { "branch": "main" }, "secretRef": { "name": "git" } });
            let root = flux("GitRepository", FLUX_NAMESPACE, "platform", source)
                + &kustomization("root", &format!("./clusters/{cluster}"), json!({}));
            self.write(&format!("clusters/{cluster}/root.yaml"), &root);
        }
        self.commit();
        for cluster in CLUSTERS {
            self.run(&format!(
                "kubectl apply --server-side --context {cluster} -f clusters/{cluster}/root.yaml"
            ));
        }
        for cluster in CLUSTERS {
            let is_ready = |it: &&Value| {
                it["status"]["conditions"]
                    .as_array()
                    .is_some_and(|all| all.iter().any(|it| it["type"] == "Ready" && it["status"] == "True"))
            };
            let installers = || {
                self.get(cluster, "kustomizations,helmreleases -A --field-selector metadata.name!=bootstrap")
            };
            let ready =
                wait_until("Flux has installed all", || installers().iter().filter(is_ready).count() == 5);
            ready.unwrap_or_else(|late| {
                panic!(
                    "{late}\n{}",
                    self.run(&format!("kubectl get kustomizations,helmreleases -A --context {cluster}"))
                )
            });
        }
    }

    /// Returns the UID and the content of each object of the applications. The Pods of `web` may restart.
    fn objects(&self, cluster: &str) -> BTreeMap<String, Value> {
        let mut found = BTreeMap::new();
        for object in self.get(cluster, "namespaces,deployments,services,serviceaccounts,secrets,pods -A") {
            let (kind, metadata) = (object["kind"].as_str().unwrap(), &object["metadata"]);
            let name = metadata["name"].as_str().unwrap();
            let namespace = metadata["namespace"].as_str().unwrap_or(name);
            if ["shop", "web", "cache"].contains(&namespace)
                && !name.starts_with("sh.helm.")
                && (kind, namespace) != ("Pod", "web")
            {
                let spec = if (kind, namespace) == ("Deployment", "web") {
                    &object["spec"]["template"]["spec"]
                } else {
                    &object["spec"]
                };
                found.insert(
                    format!("{kind} {namespace}/{name}"),
                    json!([metadata["uid"], metadata["deletionTimestamp"], spec, object["data"]]),
                );
            }
        }
        found
    }

    /// The first edit in git forgets the applications, and a second one removes them.
    fn take_the_steps(&self, report: &str, convert: &str) {
        let commands: Vec<_> = report.lines().filter_map(|it| it.strip_prefix("  $ ")).collect();
        let [before, after] = commands[..] else { panic!("{report}") };
        self.assert_refused(after, "Not all Releases run");
        eprintln!("{}", self.run(&format!("{before} --timeout 5m")));
        self.run(&format!("{before} --timeout 5m"));
        self.assert_refused(after, "Commit and push the edit first");
        self.run("rm clusters/*/namespace.yaml");
        self.commit();
        self.run("sed 's/await 5 /await 0 /' fleet/.after-edit.sh > fleet/.impatient.sh");
        self.assert_refused("bash fleet/.impatient.sh", "flux-system_cache_");
        self.assert_refused(convert, "finish the steps in .steps.txt");
        self.run("rm fleet/.impatient.sh clusters/*/old.yaml web/podinfo.yaml");
        self.commit();
        eprintln!("{}", self.run(after));
        self.run(after);
    }

    fn assert_refused(&self, line: &str, why: &str) {
        let (has_succeeded, printed) = self.attempt(line);
        assert!(!has_succeeded && printed.contains(why), "{printed}");
    }
}

#[test]
fn two_clusters_move_in_by_the_two_scripts_and_lose_no_object() {
    let [Some(_), Some(kustomize), Some(builder)] =
        ["helm-controller", "kustomize-controller", "kustomize"].map(test_bed::tool)
    else {
        return;
    };
    let Some((key, git)) = Key::new().zip(GitServer::start()) else { return };
    let Some(stage) = Stage::start() else { return };
    std::os::unix::fs::symlink(builder, stage.folder.join("bin/kustomize")).unwrap();
    thread::scope(|scope| {
        let stage = &stage;
        // A cluster stops when its sender is dropped.
        let _running = stage.edges.each_ref().map(|edge| {
            let (stop, stopped) = mpsc::channel();
            scope.spawn(move || stage.play(edge, &stopped));
            let controller =
                Process::new(&kustomize, &edge.cluster.folder().join("kustomize-controller.log"))
                    .env("KUBECONFIG", edge.cluster.kubeconfig(ADMIN))
                    .env("RUNTIME_NAMESPACE", FLUX_NAMESPACE)
                    .args(["metrics", "health"].map(|it| format!("--{it}-addr=127.0.0.1:{}", free_port())));
            controller.start();
            (stop, controller)
        });
        let checkout = git.git(&["rev-parse", "--show-toplevel"]).trim().into();
        let team = Team { stage, git: &git, checkout, commands: Cell::new(0) };
        team.run("solar-controller crds | kubectl apply --server-side -f - && kubectl wait crd --all --for condition=Established");
        let _controller = stage.spawn("solar-controller run --leader-elect=false", "controller.log");
        team.connect(&key);
        team.install_with_flux(&key);
        let before = CLUSTERS.map(|it| team.objects(it));
        for (objects, pods) in before.iter().zip([2, 4]) {
            assert_eq!(objects.keys().filter(|it| it.starts_with("Pod ")).count(), pods);
            assert_eq!(objects["Secret shop/db"][3]["password"], BASE64_STANDARD.encode(PASSWORD));
        }

        let flags = format!("--repository {}=. --push {CHARTS} --output fleet --all-clusters", git.url());
        let convert = format!("solar-controller convert --context edge-1 --context edge-2 {flags}");
        let report = team.run(&convert);
        eprintln!("{report}");
        assert!(report.contains("restart once:\n      podinfo (Deployment podinfo)\n"));
        assert!(
            report.contains("Applications: 4 converted, 0 set aside, 1 left out. Releases: 8. Targets: 2.")
        );
        assert!(!report.contains(PASSWORD) && !team.attempt(&format!("grep -r {PASSWORD} fleet")).0);
        let steps = team.run("cat fleet/.steps.txt");
        let edit = "remove HelmRelease web/podinfo, HelmRepository web/podinfo (edge-1, edge-2). Look in web/podinfo.yaml";
        assert!(steps.contains(edit), "{steps}");
        team.take_the_steps(&report, &convert);
        team.assert_refused(&convert, "has moved in already");

        for (cluster, before) in CLUSTERS.into_iter().zip(before) {
            let root = format!("kustomization/root -n {FLUX_NAMESPACE} --context {cluster}");
            let applied = "--for=jsonpath={.status.lastAppliedRevision}=main@sha1:$(git rev-parse HEAD)";
            team.run(&format!("kubectl wait {root} {applied} --timeout=2m"));
            assert_eq!(team.objects(cluster), before, "{cluster}");
            let installers = team.get(cluster, "kustomizations,helmreleases -A");
            let old = ["shop", "web", "cache", "podinfo"];
            let is_old = |it: &&Value| {
                old.iter().any(|name| it["metadata"]["name"] == *name)
                    && it["metadata"]["labels"]["solar.opendefense.cloud/release"].is_null()
            };
            assert_eq!(installers.iter().find(is_old), None);
            assert_eq!(team.get(cluster, "helmcharts -n web"), [] as [Value; 0]);
        }
        team.run(&format!("solar-controller apply -R -f fleet -n fleet --push {CHARTS} --wait --timeout 2m"));
    });
}
