//! Two connected clusters get a new database password, a new pull password and a new agent by commits alone.
//!
//! After `connect`, the test only reads the target clusters.

mod clusters;

use std::cell::Cell;
use std::fs;
use std::sync::mpsc;
use std::thread;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use test_bed::wait_until;
use test_support::repository::{object, release};
use test_support::sops::Key;

use self::clusters::{BAD_IMAGE, NEW_IMAGE, OLD_IMAGE};
use super::tutorial::stage::Stage;

const CANARY: &str = "edge-1";
const OTHER: &str = "edge-2";
const DATABASE_PASSWORDS: [&str; 2] = ["db-Hn4cT8pRw2Ys", "db-Vb6xJ3qLm9Ke"];
const PULL_PASSWORD: &str = "pull-Zq7vK2mXw9Lr";
const WRONG_PASSWORD: &str = "pull-Gt5nD8sBy4Wc";
/// The user `READER2` of the registry, with [`PULL_PASSWORD`].
const NEW_READER: &str = "READER2:$2y$05$abcdefghijklmnopqrstuufQkjS80FDkGqasQsmFKjGwep.kHqW92\n";

/// The platform team. Its repository is the folder `git`, and the output of each of its commands stays in a log.
struct Team<'a> {
    stage: &'a Stage,
    key: &'a Key,
    commands: Cell<u32>,
}

impl Team<'_> {
    /// Returns the exit code and the output.
    fn attempt(&self, line: &str) -> (Option<i32>, String) {
        let number = self.commands.replace(self.commands.get() + 1);
        let mut running = self.stage.spawn(line, &format!("command-{number}.log"));
        (running.child.wait().code(), running.printed())
    }

    fn run(&self, line: &str) -> String {
        let (code, printed) = self.attempt(line);
        assert_eq!(code, Some(0), "{line}: {printed}\n{}", self.status());
        printed
    }

    fn status(&self) -> String {
        self.attempt("solar-controller status").1
    }

    fn get(&self, context: &str, what: &str) -> Value {
        let namespace = if context == "management" { "fleet" } else { "flux-system" };
        let line = format!("kubectl get --context {context} -n {namespace} {what} -o json");
        serde_json::from_str(&self.run(&line)).unwrap()
    }

    fn until(&self, what: &str, reached: impl FnMut() -> bool) {
        wait_until(what, reached).unwrap_or_else(|late| panic!("{late}\n{}", self.status()));
    }

    fn edit(&self, file: &str, old: &str, new: &str) {
        let text = fs::read_to_string(self.stage.folder.join("git").join(file)).unwrap();
        assert!(text.contains(old), "{file} lacks {old}");
        self.stage.save(&format!("git/{file}"), &text.replace(old, new));
    }

    fn encrypt(&self, file: &str, name: &str, type_: &str, (key, value): (&str, &str)) {
        let secret = json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": { "name": name }, "type": type_, "data": { key: STANDARD.encode(value) },
        });
        self.stage
            .save(&format!("git/{file}"), &self.key.encrypt(&serde_saphyr::to_string(&secret).unwrap()));
    }

    fn add_pull_secret(&self, name: &str, password: &str) {
        let login = json!({ "auths": { self.stage.registry.host(): { "username": "READER2", "password": password } } });
        let (file, entry) = (format!("pull/secrets/{name}.yaml"), (".dockerconfigjson", &*login.to_string()));
        self.encrypt(&file, name, "kubernetes.io/dockerconfigjson", entry);
    }

    /// Commits, and runs the pipeline, which must end with the exit code `expected`. Returns its output.
    fn commit(&self, subject: &str, expected: i32) -> String {
        eprintln!("commit: {subject}");
        let git = "git -c user.name=test -c user.email=test@example.com";
        self.run(&format!("cd git && git add --all && {git} commit --quiet --message '{subject}'"));
        let files = "-R -f . -n fleet";
        let (code, plan) = self.attempt(&format!("cd git && solar-controller plan {files} --render"));
        assert!(matches!(code, Some(0 | 1)), "{subject}: {plan}");
        self.run(&format!(
            "cd git && solar-controller apply {files} --push oci://registry.example.com/apps --prune"
        ));
        // One command may only take two minutes, which is too little on a busy machine. With 3, it still waits.
        let mut waits =
            (0..5).map(|_| self.attempt("cd git && solar-controller wait -n fleet --timeout 90s"));
        let (code, printed) = waits.find(|(code, _)| *code != Some(3)).unwrap_or_default();
        assert_eq!(code, Some(expected), "{subject}: {printed}\n{}", self.status());
        printed
    }

    fn until_withdrawn(&self, release: &str) {
        let reason = r#"jsonpath={.status.conditions[?(@.type=="RolledOut")].reason}=Withdrawn"#;
        self.run(&format!("kubectl wait release/{release} -n fleet --for='{reason}' --timeout=100s"));
    }

    /// Returns the name and the image of each Pod of the agent.
    fn agents(&self, cluster: &str) -> Vec<(Value, Value)> {
        let pods = self.get(cluster, "pods");
        let pods = pods["items"].as_array().unwrap().iter();
        pods.map(|it| (it["metadata"]["name"].clone(), it["spec"]["containers"][0]["image"].clone()))
            .collect()
    }

    fn pull_secret(&self, cluster: &str) -> Value {
        self.get(cluster, "ocirepository/bootstrap")["spec"]["secretRef"]["name"].take()
    }

    fn connect(&self, cluster: &str, flags: &str) -> String {
        self.run(&format!(
            "solar-controller connect fleet/{cluster} --cluster-context {cluster} --agent-image {OLD_IMAGE} --interval 2s {flags}"
        ))
    }

    /// The only visit to the clusters.
    fn set_up(&self) {
        self.run("kubectl create namespace fleet && git init --quiet git && mkdir git/db");
        for (name, user) in [("charts-push", "USER"), ("charts-pull", "READER")] {
            self.run(&format!(
                "kubectl create secret docker-registry {name} -n fleet --docker-server=registry.example.com \
                 --docker-username={user} --docker-password=PASSWORD"
            ));
        }
        let login =
            json!({ "auths": { "registry.example.com": { "auth": STANDARD.encode("USER:PASSWORD") } } });
        self.run("mkdir .docker");
        self.stage.save(".docker/config.json", &login.to_string());
        let registry = json!({
            "hostname": "registry.example.com", "solarSecretRef": { "name": "charts-push" }, "targetPullSecretName": "charts-pull",
        });
        self.stage.save("git/registry.yaml", &object("Registry", "charts", registry));
        let binding = json!({ "registryRef": { "name": "charts" }, "targetSelector": {} });
        self.stage.save("git/binding.yaml", &object("RegistryBinding", "charts", binding));
        self.run("kubectl apply -f git/registry.yaml -f git/binding.yaml");
        self.stage.save("identity.agekey", &self.key.identity);
        for (cluster, flags) in
            [(CANARY, "--label ring=canary --agent-toleration edge"), (OTHER, "--read-only")]
        {
            self.run(&format!(
                "kubectl create secret generic sops-keys --context {cluster} -n flux-system --from-file identity.agekey"
            ));
            self.connect(cluster, &format!("--pull-secret charts-pull {flags}"));
        }
    }

    fn set_database_password(&self, password: &str) {
        self.encrypt("db/secret.yaml", "db", "Opaque", ("password", password));
    }

    fn assert_database_password(&self, password: &str) {
        for edge in &self.stage.edges {
            // Not through a command, whose log would have the password.
            let path = "/api/v1/namespaces/db/secrets/db";
            let secret = self.stage.runtime.block_on(async {
                test_support::fixtures::send(&edge.cluster.client(), http::Method::GET, path, &Value::Null)
                    .await
            });
            assert_eq!(secret["data"]["password"], STANDARD.encode(password), "{}", edge.name);
        }
    }

    fn write_agent(&self, image: &str) {
        self.run(&format!("solar-controller agent-release --agent-image {image} --output-dir git/agent"));
    }

    fn deliver_the_database_and_adopt_the_agents(&self) {
        let stages = json!([{ "name": "canary", "targetSelector": { "matchLabels": { "ring": "canary" } }, "soak": "1s" }]);
        let database = json!({
            "defaults": "Safe", "chart": { "url": "file://db" }, "targetSelector": {}, "targetNamespace": "db",
            "decryption": { "secretRef": { "name": "sops-keys" } }, "rollout": { "stages": stages },
        });
        self.stage.save("git/db.yaml", &release("db", database));
        self.set_database_password(DATABASE_PASSWORDS[0]);
        self.write_agent(OLD_IMAGE);
        self.edit("agent/release.yaml", "soak: 10m", "soak: 1s");
        self.edit("agent/release.yaml", "undoAfter: 5m", "undoAfter: 1s");
        let before = [CANARY, OTHER].map(|it| self.agents(it));
        self.commit("Deliver the database and the agent", 0);
        self.assert_database_password(DATABASE_PASSWORDS[0]);
        assert_eq!([CANARY, OTHER].map(|it| self.agents(it)), before, "an adoption restarts no agent");
    }

    fn try_a_bad_agent(&self) {
        let before = [CANARY, OTHER].map(|it| self.agents(it));
        self.write_agent(BAD_IMAGE);
        self.edit("agent/release.yaml", "  helm:\n", "  helm:\n    timeout: 30s\n");
        let said = self.commit("Upgrade to a bad agent", 1);
        assert!(
            said.contains(CANARY) && said.contains("exit code 1"),
            "the old agent names the cause: {said}"
        );
        self.until_withdrawn("solar-agent");
        self.until("only the old agents are left", || [CANARY, OTHER].map(|it| self.agents(it)) == before);
        assert_eq!(
            self.get(OTHER, "replicasets")["items"].as_array().unwrap().len(),
            1,
            "it has passed the canary"
        );
        self.edit("agent/release.yaml", "    timeout: 30s\n", "");
        self.write_agent(OLD_IMAGE);
    }

    fn change_the_pull_password(&self) {
        let users = self.stage.registry.folder().join("users");
        fs::write(&users, fs::read_to_string(&users).unwrap() + NEW_READER).unwrap();
        self.run(concat!("cp -R ", env!("CARGO_MANIFEST_DIR"), "/examples/pull-password git/pull"));
        for (old, new) in [("soak: 5m", "soak: 1s"), ("timeout: 2m", "timeout: 15s")] {
            self.edit("pull/releases.yaml", old, new);
        }
        self.add_pull_secret("charts-pull-2", WRONG_PASSWORD);
        let said = self.commit("Check a wrong pull password", 1);
        assert!(said.contains("pull-switch") && said.contains(CANARY), "{said}");
        assert!(
            !self.get(OTHER, "ocirepositories").to_string().contains("check-"),
            "it has passed the canary"
        );

        self.add_pull_secret("charts-pull-3", PULL_PASSWORD);
        self.edit("pull/secrets/kustomization.yaml", "charts-pull-2", "charts-pull-3");
        self.edit("pull/releases.yaml", "charts-pull-2", "charts-pull-3");
        self.edit("pull/releases.yaml", "timeout: 15s", "timeout: 2m");
        self.commit("Check the right pull password", 0);
        assert_eq!([CANARY, OTHER].map(|it| self.pull_secret(it)), ["charts-pull"; 2]);
        self.run(&format!("kubectl get secret charts-pull-2 --context {CANARY} -n flux-system"));

        self.edit("pull/releases.yaml", "use: charts-pull", "use: charts-pull-3");
        self.edit("registry.yaml", "charts-pull", "charts-pull-3");
        self.commit("Switch to the new pull password", 0);
        self.edit("pull/releases.yaml", "[charts-pull, ", "[");
        self.commit("Forget the old pull password", 0);
        for cluster in [CANARY, OTHER] {
            for source in self.get(cluster, "ocirepositories")["items"].as_array().unwrap() {
                assert_eq!(
                    source["spec"]["secretRef"]["name"], "charts-pull-3",
                    "{}",
                    source["metadata"]["name"]
                );
            }
        }
        let others = fs::read_to_string(&users).unwrap().replace("READER:", "REVOKED:");
        fs::write(&users, others).unwrap();
    }

    fn change_the_database_password_and_the_agent(&self) {
        self.set_database_password(DATABASE_PASSWORDS[1]);
        self.write_agent(NEW_IMAGE);
        self.commit("Change the password of the database, and upgrade the agent", 0);
        self.assert_database_password(DATABASE_PASSWORDS[1]);
        for cluster in [CANARY, OTHER] {
            self.until(
                "only the new agent is left",
                || matches!(&self.agents(cluster)[..], [(_, image)] if image == NEW_IMAGE),
            );
            let report = self.get("management", &format!("targetreport/{cluster}"));
            assert!(report["spec"]["agentVersion"].is_string());
            assert!(!report["status"].to_string().contains("SeveralClusters"));
        }
        let pod = |cluster| self.get(cluster, "deployment/solar-agent")["spec"]["template"]["spec"].take();
        assert_eq!(pod(CANARY)["tolerations"][0]["key"], "edge");
        assert_eq!([CANARY, OTHER].map(|it| pod(it).to_string().contains("--read-only")), [false, true]);
    }

    fn remove_the_release_of_the_agent(&self) {
        let before = [CANARY, OTHER].map(|it| self.agents(it));
        let said = self.connect(CANARY, "");
        assert!(
            said.contains("A Release delivers the agent") && !said.contains("Deployment solar-agent"),
            "{said}"
        );
        self.run("cd git && rm -r agent && git -c user.name=test -c user.email=test@example.com commit --all --message Remove");
        self.run("cd git && solar-controller apply -R -f . -n fleet --push oci://registry.example.com/apps --prune");
        self.until("the Release is gone from the clusters", || {
            self.attempt("solar-controller confirm-removal fleet/solar-agent");
            [CANARY, OTHER].iter().all(|it| !self.get(it, "helmreleases").to_string().contains("solar-agent"))
        });
        assert_eq!([CANARY, OTHER].map(|it| self.agents(it)), before);
    }

    /// Returns the files below `places` that have a password, as text or within base64.
    fn search(&self, places: &str) -> String {
        let passwords = DATABASE_PASSWORDS.into_iter().chain([PULL_PASSWORD, WRONG_PASSWORD]);
        let forms = passwords.flat_map(|it| {
            let encoded = (0..3).map(move |start| STANDARD.encode(&it[start..start + 12]));
            encoded.chain([it.to_owned()])
        });
        let (code, found) =
            self.attempt(&format!("grep -rlF -e {} {places}", forms.collect::<Vec<_>>().join(" -e ")));
        assert!(matches!(code, Some(0 | 1)), "{found}");
        found
    }

    fn find_no_password(&self) {
        for command in
            ["status", "activity -n fleet", "doctor", "trace release/fleet/db", "rollout history fleet/db"]
        {
            self.attempt(&format!("solar-controller {command}"));
        }
        self.run("solar-controller rollout diff fleet/db --render; kubectl get solar,events -A -o yaml");
        let registry = self.stage.registry.folder().display();
        self.run(&format!(
            "find {registry}/data -name data -type f -exec gzip -cdf {{}} + > charts.unpacked"
        ));
        self.run("grep -qF 'ENC[AES256_GCM' charts.unpacked");
        // The files of etcd have every version of every object.
        let management = self.stage.management.folder().display();
        assert_eq!(self.search(&format!("charts.unpacked {management} *.log git")), "");
        let canary = self.stage.edges[0].cluster.folder().display();
        assert_ne!(self.search(&format!("{canary}/etcd")), "", "the search finds nothing at all");
    }
}

#[test]
fn two_clusters_get_new_passwords_and_a_new_agent_by_commits_alone() {
    let Some(helm) = test_bed::tool("helm-controller") else { return };
    let programs = ["source-controller", "kustomize-controller", "kustomize"];
    let [Some(source), Some(kustomize), Some(builder)] = programs.map(test_bed::tool) else { return };
    let Some(key) = Key::new() else { return };
    let Some(stage) = Stage::start() else { return };
    std::os::unix::fs::symlink(builder, stage.folder.join("bin/kustomize")).unwrap();
    let flux = [source, helm, kustomize];
    thread::scope(|scope| {
        let (stage, flux) = (&stage, &flux);
        // A cluster stops when its sender is dropped.
        let _running = stage.edges.each_ref().map(|edge| {
            let (stop, stopped) = mpsc::channel();
            scope.spawn(move || clusters::play(stage, edge, flux, &stopped));
            stop
        });
        let team = Team { stage, key: &key, commands: Cell::new(0) };
        team.run("solar-controller crds | kubectl apply --server-side -f - && kubectl wait crd --all --for condition=Established");
        let _controller =
            stage.spawn("solar-controller run --leader-elect=false --removal-delay 1s", "controller.log");
        team.set_up();
        team.deliver_the_database_and_adopt_the_agents();
        team.try_a_bad_agent();
        team.change_the_pull_password();
        team.change_the_database_password_and_the_agent();
        team.remove_the_release_of_the_agent();
        team.find_no_password();
    });
}
