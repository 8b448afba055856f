//! What the `rollout` commands read.

use clap::Parser as _;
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
