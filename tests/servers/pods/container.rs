//! Runs the container of a Pod with bubblewrap, as a kubelet would.
//!
//! It has the image's files and settings, and the Pod's arguments, environment, volumes, token, user and read-only root.
//! It shares the network of this machine, so it listens on free ports. Resource limits and seccomp do not apply.

use std::path::{Path, PathBuf};
use std::process::Command;

use base64::Engine as _;
use serde_json::Value;
use test_bed::Guarded;
use test_support::program;
use test_support::test_cluster::TestCluster;

use super::{kubectl, output, text};

const ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// An image that was pulled from a registry.
pub struct Image {
    name: String,
    /// Its unpacked files.
    pub root: PathBuf,
    config: Value,
}

impl Image {
    /// Pulls and unpacks the image `name`.
    pub fn pull(crane: &Path, name: &str, root: PathBuf) -> Self {
        let archive = root.with_extension("tar");
        output(Command::new(crane).args(["export", name]).arg(&archive));
        std::fs::create_dir(&root).unwrap();
        output(Command::new("tar").arg("-xf").arg(&archive).arg("-C").arg(&root));
        std::fs::remove_file(archive).unwrap();
        let config: Value =
            serde_json::from_str(&output(Command::new(crane).args(["config", name]))).unwrap();
        Self { name: name.to_owned(), root, config: config["config"].clone() }
    }
}

/// The only container of a Pod. It is killed when this value is dropped.
pub struct Container {
    /// The name of its Pod.
    pub pod: String,
    spec: Value,
    sandbox: Guarded,
    folder: PathBuf,
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

impl Container {
    /// Starts the container of `pod`. Panics if the Pod needs something that is not played.
    pub fn start(cluster: &TestCluster, bwrap: &Path, image: &Image, pod: &Value) -> Self {
        let (name, spec) = (text(&pod["metadata"]["name"]), &pod["spec"]["containers"][0]);
        assert_eq!((items(&pod["spec"]["containers"]).count(), text(&spec["image"])), (1, &*image.name));
        assert_eq!(spec["securityContext"]["readOnlyRootFilesystem"], true);
        let folder = cluster.path(name);
        let mut command = Command::new(bwrap);
        command.args(["--unshare-user", "--unshare-pid", "--unshare-ipc", "--unshare-uts", "--as-pid-1"]);
        command.args(["--die-with-parent", "--cap-drop", "ALL", "--info-fd", "1", "--hostname", name]);
        let (user, group) = text(&image.config["User"]).split_once(':').unwrap();
        for (flag, field, default) in [("--uid", "runAsUser", user), ("--gid", "runAsGroup", group)] {
            let id = pod["spec"]["securityContext"][field].as_u64().unwrap_or(default.parse().unwrap());
            assert_ne!(id, 0, "{name} would run as root");
            command.args([flag, &id.to_string()]);
        }
        // The root is writable until all mount points exist.
        command.arg("--bind").arg(&image.root).args(["/", "--proc", "/proc", "--dev", "/dev"]);
        for (number, (path, files)) in volumes(cluster, pod).into_iter().enumerate() {
            let volume = folder.join(format!("volume-{number}"));
            std::fs::create_dir_all(&volume).unwrap();
            for (file, content) in files {
                std::fs::write(volume.join(file), content).unwrap();
            }
            command.arg("--ro-bind").arg(volume).arg(path);
        }
        command.args(["--remount-ro", "/", "--chdir", "/", "--"]);
        assert!(spec["command"].is_null(), "commands are not played");
        let arguments = if spec["args"].is_null() { &image.config["Cmd"] } else { &spec["args"] };
        command.args(items(&image.config["Entrypoint"]).chain(items(arguments)).map(text));
        command.env_clear().envs(environment(cluster, image, pod));
        let file = |name: &str| std::fs::File::create(folder.join(name)).unwrap();
        let sandbox = Guarded::spawn(command.stdout(file("info")).stderr(file("log")));
        Self { pod: name.to_owned(), spec: spec.clone(), sandbox, folder }
    }

    /// Returns everything that it has logged.
    pub fn log(&self) -> String {
        std::fs::read_to_string(self.folder.join("log")).unwrap()
    }

    /// Panics with its log if it has ended.
    pub fn assert_running(&mut self) {
        assert_eq!(self.sandbox.ended(), None, "{}: {}", self.pod, self.log());
    }

    /// Returns whether a probe of the controller succeeds, such as `readinessProbe`.
    pub fn passes(&mut self, probe: &str) -> bool {
        self.assert_running();
        let request = &self.spec[probe]["httpGet"];
        let log = self.log();
        let mut lines = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
        // That line has each address under the name of its port.
        let start = lines.find(|line| line["message"] == "solar-controller starts");
        start.is_some_and(|line| {
            program::get(text(&line[text(&request["port"])]), text(&request["path"])).0 == 200
        })
    }

    /// Sends SIGTERM to its first process, and returns the exit code.
    pub fn terminate(&mut self) -> Option<i32> {
        let info: Value = serde_json::from_slice(&std::fs::read(self.folder.join("info")).unwrap()).unwrap();
        test_bed::signal(info["child-pid"].to_string().parse().unwrap(), test_bed::Signal::TERM);
        self.sandbox.wait().code()
    }
}

fn environment(cluster: &TestCluster, image: &Image, pod: &Value) -> Vec<(String, String)> {
    let url = cluster.api_server().processes.url();
    let (host, port) = url.trim_start_matches("https://").split_once(':').unwrap();
    let of_node = [
        ("HOSTNAME", text(&pod["metadata"]["name"])),
        ("KUBERNETES_SERVICE_HOST", host),
        ("KUBERNETES_SERVICE_PORT", port),
        ("SOLAR_HEALTH_BIND_ADDRESS", "127.0.0.1:0"),
        ("SOLAR_METRICS_BIND_ADDRESS", "127.0.0.1:0"),
        ("SOLAR_DEBUG_BIND_ADDRESS", "127.0.0.1:0"),
        ("SOLAR_AGENT_HEALTH_BIND_ADDRESS", "127.0.0.1:0"),
    ];
    let of_image = items(&image.config["Env"]).map(|entry| text(entry).split_once('=').unwrap());
    let of_pod = items(&pod["spec"]["containers"][0]["env"]).map(|entry| {
        let field = entry["valueFrom"]["fieldRef"]["fieldPath"].as_str();
        let value = field.and_then(|path| pod.pointer(&format!("/{}", path.replace('.', "/"))));
        (text(&entry["name"]), text(value.unwrap_or(&entry["value"])))
    });
    of_image.chain(of_pod).chain(of_node).map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

/// The names and contents of files.
type Files = Vec<(String, Vec<u8>)>;

/// Returns the files of each mount path, including the projected token.
fn volumes(cluster: &TestCluster, pod: &Value) -> Vec<(String, Files)> {
    let [namespace, name] = ["namespace", "name"].map(|field| text(&pod["metadata"][field]));
    let account = text(&pod["spec"]["serviceAccountName"]);
    let token =
        format!("create token {account} -n {namespace} --bound-object-kind Pod --bound-object-name {name}");
    let admin: Value = serde_json::from_slice(&std::fs::read(cluster.path("kubeconfig")).unwrap()).unwrap();
    let projected = vec![
        ("token".to_owned(), kubectl(cluster, &token).trim().into()),
        ("namespace".to_owned(), namespace.into()),
        (
            "ca.crt".to_owned(),
            std::fs::read(text(&admin["clusters"][0]["cluster"]["certificate-authority"])).unwrap(),
        ),
    ];
    let mounted = items(&pod["spec"]["containers"][0]["volumeMounts"]).map(|mount| {
        let volume = items(&pod["spec"]["volumes"]).find(|volume| volume["name"] == mount["name"]).unwrap();
        let secret = volume["secret"]["secretName"].as_str().expect("only volumes of Secrets are played");
        let secret = cluster.get(&format!("/api/v1/namespaces/{namespace}/secrets/{secret}")).unwrap();
        let decoded = |data| base64::engine::general_purpose::STANDARD.decode(text(data)).unwrap();
        let files =
            secret["data"].as_object().unwrap().iter().map(|(key, data)| (key.clone(), decoded(data)));
        (text(&mount["mountPath"]).to_owned(), files.collect())
    });
    mounted.chain([(ACCOUNT.to_owned(), projected)]).collect()
}
