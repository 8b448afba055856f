//! The controller for packages in `dev`, with a function runner that errs.

use std::fs;
use std::path::Path;

use kube::api::{Patch, PatchParams, PostParams};
use serde_json::json;
use solar_api::{PackageRevision, PackageRevisionResources};
use test_bed::function_server::{Health, Server};
use test_bed::wait_until;
use tokio::runtime::Runtime;

use super::{Dev, program, text};

/// Runs `package` for the example of `dev`. Returns the last line that it prints, and whether it succeeded.
fn package(folder: &Path, arguments: &[&str]) -> (bool, String) {
    let mut command = program();
    command.arg("package").args(arguments).args(["-n", "fleet", "--kubeconfig", "data/kubeconfig"]);
    let output = command.current_dir(folder).output().unwrap();
    let said = if output.status.success() { &output.stdout } else { &output.stderr };
    (output.status.success(), text(said).lines().last().unwrap_or_default().to_owned())
}

/// Starts `dev` with this function runner and its timeout, and pulls the example.
fn start(folder: &Path, server: &Server, timeout: &str) -> Dev {
    let more = ["--function-runner-address", &server.address, "--function-runner-timeout", timeout];
    let dev = Dev::start(&folder.join("data"), &more);
    assert!(package(folder, &["pull", "web-v1", "web"]).0);
    dev
}

fn kptfile(name: &str, image: &str) -> String {
    format!(
        "apiVersion: kpt.dev/v1\nkind: Kptfile\nmetadata:\n  name: {name}\npipeline:\n  mutators:\n  - image: {image}\n"
    )
}

/// Pushes the example with `image` as its only function, and waits up to `timeout` for the result.
fn push(folder: &Path, image: &str, timeout: &str) -> (bool, String) {
    fs::write(folder.join("web/Kptfile"), kptfile("web", image)).unwrap();
    package(folder, &["push", "web", "web-v1", "--wait", "--timeout", timeout])
}

fn runtime() -> Runtime {
    tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap()
}

#[test]
fn each_problem_of_a_function_runner_is_a_condition_that_names_it() {
    let runtime = runtime();
    let server = runtime.block_on(Server::start(Health::Serving));
    let folder = tempfile::tempdir().unwrap();
    let dev = start(folder.path(), &server, "2m");
    for (image, expected) in [
        ("example.com/status-5:v1", "the function runner does not know this image"),
        ("example.com/status-13:v1", "the words of the runner"),
        ("example.com/garbage:v1", "failed to decode"),
        ("example.com/grow-7:v1", "the function returned more than 6 MiB"),
    ] {
        let (succeeded, said) = push(folder.path(), image, "2m");
        let start =
            format!("error: PackageRevision `web-v1` is not rendered: {image} failed in package `web`: ");
        assert!(!succeeded && said.starts_with(&start) && said.contains(expected), "{image}: {said}");
    }
    assert!(push(folder.path(), "example.com/echo:v1", "2m").0);
    assert!(dev.interrupt());
}

#[test]
fn a_function_that_hangs_is_retried_and_named_in_a_condition() {
    let runtime = runtime();
    let server = runtime.block_on(Server::start(Health::Serving));
    let folder = tempfile::tempdir().unwrap();
    let dev = start(folder.path(), &server, "1s");
    let assert_no_result = || {
        let (_, said) = push(folder.path(), "example.com/hang:v1", "1s");
        assert!(said.contains("is not rendered after 1 s"), "{said}");
    };
    assert_no_result();
    let mut said = String::new();
    let named = wait_until("the PackageRevision names the cause", || {
        said = runtime.block_on(ready(&folder.path().join("data/kubeconfig")));
        said.starts_with("False TransientRetry example.com/hang:v1 is not available: ")
            && said.ends_with("no answer within 1 s")
    });
    assert_eq!(named, Ok(()), "{said}");
    // It is tried again, so the files still have no result.
    assert_no_result();
    // If this call times out on a busy machine, it is tried again, too.
    assert!(push(folder.path(), "example.com/echo:v1", "2m").0);
    assert!(dev.interrupt());
}

#[test]
fn twenty_small_packages_of_one_namespace_are_at_the_function_runner_at_once() {
    let runtime = runtime();
    let server = runtime.block_on(Server::start(Health::Serving));
    let folder = tempfile::tempdir().unwrap();
    let dev = start(folder.path(), &server, "4m");
    let client = runtime.block_on(client(&folder.path().join("data/kubeconfig")));
    let revisions = kube::Api::<PackageRevision>::namespaced(client.clone(), "fleet");
    let contents = kube::Api::<PackageRevisionResources>::namespaced(client, "fleet");
    let names: Vec<_> = (0..20).map(|number| format!("small-{number}")).collect();
    for name in &names {
        let spec = json!({ "packageName": name, "repository": "small", "workspaceName": "v1", "source": { "init": {} } });
        let revision = PackageRevision::new(name, serde_json::from_value(spec).unwrap());
        runtime.block_on(revisions.create(&PostParams::default(), &revision)).unwrap();
    }
    for name in &names {
        let is_ready = || {
            let status = runtime.block_on(revisions.get(name)).unwrap().status.unwrap_or_default();
            status.conditions.iter().any(|it| it.type_ == "Ready" && it.status == "True")
        };
        assert_eq!(wait_until("the first files are rendered", is_ready), Ok(()), "{name}");
    }
    for name in &names {
        let change = Patch::Merge(
            json!({ "spec": { "resources": { "Kptfile": kptfile(name, "example.com/hang:v1") } } }),
        );
        runtime.block_on(contents.patch(name, &PatchParams::default(), &change)).unwrap();
    }
    let all = wait_until("all functions run", || server.calls.borrow().running >= names.len());
    assert_eq!(all, Ok(()), "{:?}", *server.calls.borrow());
    assert!(dev.interrupt());
}

async fn client(kubeconfig: &Path) -> kube::Client {
    let config = kube::config::Kubeconfig::read_from(kubeconfig).unwrap();
    let config = kube::Config::from_custom_kubeconfig(config, &Default::default()).await.unwrap();
    kube::Client::try_from(config).unwrap()
}

/// Returns the condition `Ready` of the example.
async fn ready(kubeconfig: &Path) -> String {
    let api: kube::Api<PackageRevision> = kube::Api::namespaced(client(kubeconfig).await, "fleet");
    let status = api.get("web-v1").await.unwrap().status.unwrap();
    let ready = status.conditions.into_iter().find(|condition| condition.type_ == "Ready").unwrap();
    format!("{} {} {}", ready.status, ready.reason, ready.message)
}
