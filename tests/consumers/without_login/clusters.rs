//! What runs on a target cluster: Flux, and a process for each Pod of the agent.

use std::collections::BTreeMap;
use std::net::TcpStream;
use std::path::PathBuf;
use std::sync::mpsc::Receiver;

use k8s_openapi::api::core::v1::Pod;
use kube::api::ListParams;
use kube::{Api, ResourceExt as _};
use test_bed::{ADMIN, Behaviour, Process, free_port};
use test_support::program::get;

use crate::consumers::tutorial::stage::{Edge, FLUX_NAMESPACE, Stage, goes_on};

/// Its container crashes at each start.
pub const BAD_IMAGE: &str = "solar-controller:bad";
pub const OLD_IMAGE: &str = "solar-controller:old";
pub const NEW_IMAGE: &str = "solar-controller:new";

/// The programs of source-controller, helm-controller and kustomize-controller.
pub type Flux = [PathBuf; 3];

fn start_flux(stage: &Stage, edge: &Edge, [source, helm, kustomize]: &Flux) -> [Process; 3] {
    let [source, helm] = stage.flux(edge, &[source.clone(), helm.clone()]);
    let folder = edge.cluster.folder();
    let kustomize = Process::new(kustomize, &folder.join("kustomize-controller.log"))
        .env("KUBECONFIG", edge.cluster.kubeconfig(ADMIN))
        .env("RUNTIME_NAMESPACE", FLUX_NAMESPACE)
        .env("HOME", folder)
        .args(["metrics", "health"].map(|it| format!("--{it}-addr=127.0.0.1:{}", free_port())));
    let helm = helm.args(["--concurrent=20", "--feature-gates=CancelHealthCheckOnNewRevision=true"]);
    let processes = [source, helm, kustomize].map(|it| it.args(["--requeue-dependency=1s"]));
    processes.iter().for_each(Process::start);
    processes
}

/// Runs `edge` until the sender of `stopped` is dropped. A Pod of the agent only becomes ready when its probe succeeds.
pub fn play(stage: &Stage, edge: &Edge, flux: &Flux, stopped: &Receiver<()>) {
    let (flux, kubelet) = (start_flux(stage, edge, flux), edge.cluster.kubelet());
    kubelet.set(BAD_IMAGE, Behaviour::Crashing);
    for image in [OLD_IMAGE, NEW_IMAGE] {
        kubelet.set(image, Behaviour::Slow);
    }
    let client = stage.runtime.block_on(async { edge.cluster.client() });
    let api = Api::<Pod>::namespaced(client.clone(), FLUX_NAMESPACE);
    let mut agents = BTreeMap::new();
    while goes_on(stopped) {
        let pods = stage.runtime.block_on(api.list(&ListParams::default())).unwrap().items;
        agents.retain(|name, _| pods.iter().any(|it| it.name_any() == *name));
        for pod in pods {
            let (name, container) = (pod.name_any(), pod.spec.unwrap().containers.remove(0));
            let image = container.image.unwrap();
            if image == BAD_IMAGE {
                continue;
            }
            let (_, address) = agents.entry(name.clone()).or_insert_with(|| {
                let (address, log) =
                    (format!("127.0.0.1:{}", free_port()), stage.folder.join(format!("{name}.log")));
                let agent = stage.agent(edge, &client, &container.args.unwrap(), &log);
                let agent = agent.env(&container.env.unwrap()[0].name, &address);
                agent.start_until(|| TcpStream::connect(&address).is_ok());
                (agent, address)
            });
            let path = container.readiness_probe.unwrap().http_get.unwrap().path.unwrap();
            if get(address, &path).0 == 200 {
                kubelet.set(&image, Behaviour::Ready);
            }
        }
        for process in flux.iter().chain(agents.values().map(|(process, _)| process)) {
            assert!(process.is_running(), "{}", process.log());
        }
    }
}
