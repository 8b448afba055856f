//! The controller for packages in `dev`, with a function runner that errs.

use std::fs;
use std::path::Path;

use test_bed::function_server::{Health, Server};

use super::{Dev, program, text};

/// Runs `package` for the example of `dev`. Returns the last line that it prints, and whether it succeeded.
fn package(folder: &Path, arguments: &[&str]) -> (bool, String) {
    let mut command = program();
    command.arg("package").args(arguments).args(["-n", "fleet", "--kubeconfig", "data/kubeconfig"]);
    let output = command.current_dir(folder).output().unwrap();
    let said = if output.status.success() { &output.stdout } else { &output.stderr };
    (output.status.success(), text(said).lines().last().unwrap_or_default().to_owned())
}

#[test]
fn each_problem_of_a_function_runner_is_a_condition_that_names_it() {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let server = runtime.block_on(Server::start(Health::Serving));
    let folder = tempfile::tempdir().unwrap();
    let more = ["--function-runner-address", &server.address, "--function-runner-timeout", "1s"];
    let dev = Dev::start(&folder.path().join("data"), &more);
    assert!(package(folder.path(), &["pull", "web-v1", "web"]).0);

    let push = |image: &str, timeout: &str| {
        let kptfile = format!(
            "apiVersion: kpt.dev/v1\nkind: Kptfile\nmetadata:\n  name: web\npipeline:\n  mutators:\n  - image: {image}\n"
        );
        fs::write(folder.path().join("web/Kptfile"), kptfile).unwrap();
        package(folder.path(), &["push", "web", "web-v1", "--wait", "--timeout", timeout])
    };
    for (image, expected) in [
        ("example.com/status-5:v1", "the function runner does not know this image"),
        ("example.com/status-13:v1", "the words of the runner"),
        ("example.com/garbage:v1", "failed to decode"),
        ("example.com/grow-7:v1", "the function returned more than 6 MiB"),
    ] {
        let (succeeded, said) = push(image, "1m");
        let start =
            format!("error: PackageRevision `web-v1` is not rendered: {image} failed in package `web`: ");
        assert!(!succeeded && said.starts_with(&start) && said.contains(expected), "{image}: {said}");
    }

    // It is tried again, so the files have no result yet. The PackageRevision names the cause.
    assert!(push("example.com/hang:v1", "5s").1.contains("is not rendered after 5 s"));
    let ready = runtime.block_on(ready(&folder.path().join("data/kubeconfig")));
    assert!(ready.starts_with("False TransientRetry example.com/hang:v1 is not available: "), "{ready}");
    assert!(ready.ends_with("no answer within 1 s"), "{ready}");
    assert!(push("example.com/echo:v1", "1m").0);
    assert!(dev.interrupt());
}

/// Returns the condition `Ready` of the example.
async fn ready(kubeconfig: &Path) -> String {
    let config = kube::config::Kubeconfig::read_from(kubeconfig).unwrap();
    let config = kube::Config::from_custom_kubeconfig(config, &Default::default()).await.unwrap();
    let client = kube::Client::try_from(config).unwrap();
    let api: kube::Api<solar_api::PackageRevision> = kube::Api::namespaced(client, "fleet");
    let status = api.get("web-v1").await.unwrap().status.unwrap();
    let ready = status.conditions.into_iter().find(|condition| condition.type_ == "Ready").unwrap();
    format!("{} {} {}", ready.status, ready.reason, ready.message)
}
