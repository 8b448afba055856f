//! Packages from a real git server, with `package get` and in a cluster.

use std::fs;
use std::time::Duration;

use k8s_openapi::api::core::v1::{Event, Secret};
use kube::Api;
use serde_json::{Value, json};
use solar_api::{PackageRevision, PackageRevisionResources};
use test_bed::git::GitServer;

use super::{Dev, program, text};

const MAP: &str = "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: web\n";
const PASSWORD: &str = "the-right-password";

/// A server with the folder `web` at the tag `v1`, and that commit.
fn server() -> Option<(GitServer, String)> {
    let git = GitServer::start()?;
    git.link("web/link", "/etc/passwd");
    let commit = git.commit(&[("web/map.yaml", MAP), ("other/a.txt", "a")]);
    git.tag("v1");
    Some((git, commit))
}

#[test]
fn get_writes_one_folder_and_records_its_upstream() {
    let Some((git, commit)) = server() else { return };
    git.require_login("user", PASSWORD);
    let folder = tempfile::tempdir().unwrap();
    let get = |place: &str, password: &str| {
        let mut command = program();
        command
            .args(["package", "get", &format!("{}/{place}", git.url()), "--git-ca-file"])
            .arg(git.ca_file());
        let ran = command
            .envs([("SOLAR_GIT_USERNAME", "user"), ("SOLAR_GIT_PASSWORD", password)])
            .current_dir(folder.path())
            .output()
            .unwrap();
        let said = text(&ran.stderr) + &text(&ran.stdout);
        assert!(!said.contains(password), "{said}");
        (ran.status.success(), said)
    };
    for (place, password, cause) in [
        ("web@v1", "a-wrong-password", "rejects the login"),
        ("wbe@v1", PASSWORD, "wbe"),
        ("web@v9", PASSWORD, "v9"),
    ] {
        let (succeeded, said) = get(place, password);
        assert!(!succeeded && said.contains(cause), "{said}");
    }
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);
    let (succeeded, said) = get("web@v1", PASSWORD);
    assert!(succeeded && said.contains("link is a link") && said.contains("wrote 2 files"), "{said}");
    let kptfile = fs::read_to_string(folder.path().join("web/Kptfile")).unwrap();
    assert!(
        ["upstream:", "upstreamLock:", "ref: v1", &commit].iter().all(|it| kptfile.contains(it)),
        "{kptfile}"
    );
    assert!(!get("web@v1", PASSWORD).0, "an existing package is never overwritten");
}

struct Cluster(kube::Client);

impl Cluster {
    fn api<K: kube::Resource<Scope = k8s_openapi::NamespaceResourceScope, DynamicType = ()>>(
        &self,
    ) -> Api<K> {
        Api::namespaced(self.0.clone(), "fleet")
    }

    /// Creates a clone of `git`, and waits until the reason and message of its `Ready` contain `expected`. Returns its commit.
    async fn clone(&self, name: &str, git: Value, expected: &str) -> Value {
        let spec = json!({ "repository": "git", "packageName": name, "workspaceName": "a", "source": { "cloneFrom": { "type": "git", "git": git } } });
        let revision: PackageRevision =
            serde_json::from_value(json!({ "metadata": { "name": name }, "spec": spec })).unwrap();
        self.api().create(&Default::default(), &revision).await.unwrap();
        let has_result = |it: Option<&PackageRevision>| {
            let conditions = it.and_then(|it| it.status.as_ref()).into_iter().flat_map(|it| &it.conditions);
            conditions.into_iter().any(|it| it.type_ == "Ready" && it.reason != "Pending")
        };
        let waiting = kube::runtime::wait::await_condition(self.api::<PackageRevision>(), name, has_result);
        let mut status = json!(
            tokio::time::timeout(Duration::from_mins(2), waiting).await.unwrap().unwrap().unwrap().status
        );
        let said = status.to_string();
        assert!(said.contains(expected) && !said.contains("-password"), "{name}: {said}");
        status["upstreamLock"]["git"]["commit"].take()
    }
}

#[test]
fn the_controller_clones_only_from_allowed_hosts_and_sends_only_labelled_secrets() {
    let Some(((git, first), other)) = server().zip(GitServer::start()) else { return };
    let folder = tempfile::tempdir().unwrap();
    let dev = Dev::start(
        folder.path(),
        &["--git-allowed-hosts", &git.host(), "--git-ca-file", &git.ca_file().display().to_string()],
    );
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
        let config = kube::config::Kubeconfig::read_from(folder.path().join("kubeconfig")).unwrap();
        let cluster = Cluster(
            kube::Config::from_custom_kubeconfig(config, &Default::default())
                .await
                .unwrap()
                .try_into()
                .unwrap(),
        );
        let at = |url: String, directory: &str| json!({ "repo": url, "ref": "v1", "directory": directory });
        let ready = r#""reason":"Ready""#;
        assert_eq!(cluster.clone("first", at(git.url(), "web"), ready).await, first);
        let second = git.commit(&[("web/map.yaml", &format!("{MAP}data: {{}}\n"))]);
        git.tag("v1");
        assert_eq!(cluster.clone("moved", at(git.url(), "web"), ready).await, second);
        let files = cluster.api::<PackageRevisionResources>().get("first").await.unwrap().spec.resources;
        assert_eq!(files.keys().collect::<Vec<_>>(), ["Kptfile", "map.yaml"]);
        assert!(!files["map.yaml"].contains("data: {}") && files["Kptfile"].contains(&first), "{files:?}");

        cluster.clone("missing", at(git.url(), "wbe"), "wbe").await;
        cluster.clone("plain", at(git.url().replace("https", "http"), "web"), "HTTPS").await;
        cluster.clone("foreign", at(other.url(), "web"), "--git-allowed-hosts").await;
        git.require_login("user", PASSWORD);
        for (name, label, password, expected) in [
            ("unlabelled", "false", PASSWORD, "git-credentials=true"),
            ("wrong", "true", "a-wrong-password", "rejects the login"),
            ("right", "true", PASSWORD, ready),
        ] {
            let data = [("username", "user"), ("password", password)]
                .map(|(key, text)| (key.to_owned(), k8s_openapi::ByteString(text.into())));
            let metadata = serde_json::from_value(
                json!({ "name": name, "labels": { "solar.opendefense.cloud/git-credentials": label } }),
            )
            .unwrap();
            cluster
                .api()
                .create(
                    &Default::default(),
                    &Secret { metadata, data: Some(data.into()), ..Secret::default() },
                )
                .await
                .unwrap();
            let mut source = at(git.url(), "web");
            source["secretRef"] = json!({ "name": name });
            cluster.clone(name, source, expected).await;
            assert_eq!(git.requests().iter().any(Option::is_some), name != "unlabelled");
        }
        git.redirect_to(&other.url());
        cluster.clone("redirected", at(git.url(), "web"), "--git-allowed-hosts").await;
        assert_eq!(other.requests(), []);
        let events = json!(cluster.api::<Event>().list(&Default::default()).await.unwrap().items).to_string();
        assert!(!events.contains("-password"), "{events}");
    });
    assert!(dev.interrupt());
}

#[test]
fn a_subpackage_is_downloaded_from_its_upstream_if_that_is_allowed_and_gets_no_other_hosts_login() {
    let Some(((git, _), other)) = server().zip(GitServer::start()) else { return };
    let kptfile = "apiVersion: kpt.dev/v1\nkind: Kptfile\nmetadata:\n  name: a\n";
    let declared = |url: String, directory: &str| {
        format!(
            "{kptfile}upstream:\n  type: git\n  git: {{repo: '{url}', directory: {directory}, ref: main}}\n  updateStrategy: fast-forward\n"
        )
    };
    let commit = other.commit(&[
        ("db/Kptfile", &format!("{kptfile}info: {{description: theirs}}\n")),
        ("db/map.yaml", MAP),
        ("db/inner/Kptfile", &declared(git.url(), "/web")),
    ]);
    git.commit(&[
        ("shop/data/Kptfile", &declared(other.url(), "/db")),
        ("loop/again/Kptfile", &declared(git.url(), "/loop")),
    ]);
    git.require_login("user", PASSWORD);
    fs::write(git.ca_file(), [git.ca_file(), other.ca_file()].map(|path| fs::read(path).unwrap()).concat())
        .unwrap();
    let folder = tempfile::tempdir().unwrap();
    let get = |place: &str, hosts: &str| {
        let mut command = program();
        command.args([
            "package",
            "get",
            &format!("{}/{place}@main", git.url()),
            "--git-allowed-hosts",
            hosts,
            "--git-ca-file",
        ]);
        let command = command
            .arg(git.ca_file())
            .envs([("SOLAR_GIT_USERNAME", "user"), ("SOLAR_GIT_PASSWORD", PASSWORD)]);
        text(&command.current_dir(folder.path()).output().unwrap().stderr)
    };
    let said = get("shop", &git.host());
    assert!(
        said.contains("Subpackage data:") && said.contains("not allowed") && other.requests().is_empty(),
        "{said}"
    );
    assert!(get("loop", &git.host()).contains("cycle"));
    let said = get("shop", &format!("{},{}", git.host(), other.host()));
    assert!(
        said.contains("data/inner/link is a link") && other.requests().iter().all(Option::is_none),
        "{said}"
    );
    let read = |path: &str| fs::read_to_string(folder.path().join("shop/data").join(path)).unwrap();
    let kptfile = read("Kptfile");
    assert!(
        ["name: data", "theirs", "fast-forward", &commit].iter().all(|it| kptfile.contains(it)),
        "{kptfile}"
    );
    assert!(read("map.yaml").contains("ConfigMap") && read("inner/map.yaml").contains("ConfigMap"));
}
