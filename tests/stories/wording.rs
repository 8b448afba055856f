//! Someone who only wrote Releases, Targets and a Registry does not read of the objects that the controller creates for them.

use std::collections::BTreeSet;
use std::time::Duration;

use clap::{Parser as _, ValueEnum as _};
use kube_embedded::Server;
use oci_embedded::Fault;
use serde_json::{Value, json};
use solar_controller::cli::deliver::plan;
use solar_controller::cli::inspect::status;
use solar_controller::cli::{Cli, Command};
use solar_doctor::checks::Check;
use solar_pipeline::wait::Format;
use test_support::fleet::{MOMENT, broken, replicas, stages};
use test_support::on_paused_time;
use test_support::scene::pass;

use crate::quick::wait::Pipeline;
use crate::stories::mistakes::{DELAY, confirm, restart};

fn assert_plain(text: &str) {
    let lower = text.to_lowercase();
    for word in ["profile", "releasebinding", "rendertask", "renderartifact"] {
        assert!(!lower.contains(word), "{word}: {text}");
    }
}

/// Returns the messages in the statuses and the events of Releases and Targets. `activity` prints these events.
fn messages(server: &Server) -> Vec<String> {
    let kinds = ["Release", "Target"];
    let mut items = Vec::new();
    for object in kinds.into_iter().flat_map(|kind| server.objects(kind)) {
        let lists = ["conditions", "held"].map(|it| object["status"][it].as_array().cloned());
        items.extend(lists.into_iter().flatten().flatten());
    }
    items.extend(
        server.objects("Event").filter(|it| kinds.iter().any(|kind| it["involvedObject"]["kind"] == *kind)),
    );
    items.iter().filter_map(|it| Some(it["message"].as_str()?.to_owned())).collect()
}

async fn print(git: &Pipeline, arguments: &[&str]) -> String {
    let (client, clock) = (&git.sim.client, &git.sim.running.app.clock);
    let text = match Cli::parse_from([&["solar-controller"], arguments].concat()).command {
        Command::Status(args) => Box::pin(status::show(&args, client, "", clock)).await.unwrap(),
        Command::Plan(args) => Box::pin(plan::show(&args, client, clock)).await.unwrap().text,
        other => panic!("{other:?}"),
    };
    assert_plain(&text);
    text
}

/// Plans and applies the files, and reads the commands. Returns the output of `status`, which must contain `expected`.
async fn deliver(git: &Pipeline, expected: &str) -> String {
    let file = tempfile::Builder::new().suffix(".yaml").tempfile().unwrap();
    let items: Vec<_> = git.files.values().collect();
    std::fs::write(&file, json!({ "apiVersion": "v1", "kind": "List", "items": items }).to_string()).unwrap();
    print(git, &["plan", "-n", "fleet", "-f", file.path().to_str().unwrap()]).await;

    let run = Box::pin(git.apply()).await;
    assert_plain(&git.follow(&run, MOMENT).await.unwrap().render(Format::Text));
    pass(MOMENT).await;

    let facts =
        Box::pin(solar_doctor::read::facts(&git.sim.client, "", None, git.sim.server.now())).await.unwrap();
    for check in Check::value_variants() {
        assert_plain(&format!("{:?}", check.run(&facts)));
    }
    for name in ["release/fleet/web", "target/fleet/r-1"] {
        print(git, &["status", name]).await;
    }
    let printed = print(git, &["status"]).await;
    assert!(printed.contains(expected), "{expected}: {printed}");
    printed
}

async fn ordinary_events(git: &mut Pipeline) {
    git.sim.store.set_faults(|_| Fault::Latency(Duration::from_millis(300)));
    deliver(git.release("api").spec("api", stages(json!({}), json!({}))), "fleet/api").await;

    git.sim.store.set_faults(|it| {
        if it.repository.contains("bootstrap") { Fault::status(400, "") } else { Fault::None }
    });
    deliver(git.spec("web", replicas(2)), "STUCK CHANGES").await;
    git.sim.store.set_faults(|_| Fault::None);
    pass(Duration::from_mins(6)).await;

    let printed = deliver(git.spec("web", broken(3)), "has stopped in stage canary").await;
    assert_eq!(printed.matches("out of memory").count(), 1, "{printed}");
    deliver(git.spec("web", replicas(4)), "fleet/web").await;

    deliver(git.release("twin").spec("twin", json!({ "uniqueName": "web" })), "already has the unique name")
        .await;
    git.files.remove("twin");
    git.files.remove("api");
    deliver(git, "ABOUT TO LOSE SOMETHING").await;
    pass(DELAY).await;

    let canary = json!({ "targetSelector": { "matchLabels": { "ring": "c" } } });
    let printed = deliver(git.spec("web", canary), "\nWAITING CHANGES\nCause: Release fleet/web").await;
    assert!(!printed.contains("LOSE") && printed.contains("confirm-removal fleet/web"), "{printed}");
    assert_plain(&confirm(&git.sim, &["fleet/web"]).await.unwrap().join("\n"));
    deliver(git.spec("web", replicas(5)), "It gets no Release").await;
}

#[test]
fn no_message_names_an_object_that_the_user_did_not_write() {
    on_paused_time(|| async {
        let mut web = stages(json!({}), json!({}));
        web["maxUninstalls"] = Value::from(0);
        let mut git = Pipeline::new(&["c-1", "r-1"], web).await;
        restart(&mut git.sim, "controller", "second");
        let (server, mut seen) = (git.sim.server.clone(), BTreeSet::new());
        let watch = async {
            loop {
                seen.extend(messages(&server));
                pass(Duration::from_millis(250)).await;
            }
        };
        tokio::select! {
            biased;
            () = Box::pin(ordinary_events(&mut git)) => {}
            () = watch => {}
        }
        for part in [
            "Waits for release charts",
            "is being rendered",
            "The removal delay has begun",
            "No Release applies",
        ] {
            assert!(seen.iter().any(|it| it.contains(part)), "{part}: {seen:#?}");
        }
        seen.iter().map(String::as_str).for_each(assert_plain);
    });
}
