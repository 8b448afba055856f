//! What commands read.

use clap::Parser as _;
use solar_controller::cli::inspect::status;
use solar_controller::cli::steer::rollout;
use solar_controller::cli::{Cli, Command};
use test_support::on_paused_time;

use super::versions::following;

#[test]
fn a_status_that_ends_at_once_reads_the_bindings_and_each_report_once() {
    on_paused_time(|| async {
        let sim = following(serde_json::json!({})).await;
        let line = ["solar-controller", "rollout", "status", "fleet/web", "--watch=false"];
        let Command::Rollout(command) = Cli::parse_from(line).command else { unreachable!() };
        let client = sim.server.client_for("person", "fleet");
        rollout::execute(&command, &client, &sim.running.app.clock).await.unwrap();
        let requests = sim.server.requests();
        let count = |resource: &str| {
            requests.iter().filter(|it| &*it.actor == "person" && &*it.resource == resource).count()
        };
        assert_eq!(["releasebindings", "targetreports"].map(count), [1, super::applications::TARGETS.len()]);
    });
}

#[test]
fn the_status_of_a_target_agrees_with_that_of_its_release_although_it_reads_less() {
    on_paused_time(|| async {
        let sim = following(serde_json::json!({})).await;
        let target = super::applications::TARGETS[0];
        let workloads = async |actor: &str, name: &str| {
            let line = ["solar-controller", "status", name, "-o", "json"];
            let Command::Status(args) = Cli::parse_from(line).command else { unreachable!() };
            let client = sim.server.client_for(actor, "fleet");
            let printed = status::show(&args, &client, "", &sim.running.app.clock).await.unwrap();
            serde_json::from_str::<serde_json::Value>(&printed).unwrap()["workloads"].take()
        };
        let (own, all) = (workloads("person", target).await, workloads("other", "release/web").await);
        assert_eq!(own[0]["state"], "Current", "{own}");
        assert!(all.as_array().unwrap().contains(&own[0]), "{own} {all}");
    });
}
