//! After a push, `wait` and `rollout check` judge the version that they are given, and otherwise name the one that they judge.

use std::time::Duration;

use clap::Parser as _;
use serde_json::json;
use solar_controller::cli::steer::rollout;
use solar_controller::cli::{Cli, Command};
use solar_core::naming::object::ObjectName;
use solar_pipeline::record::Set;
use solar_pipeline::wait::{self, Format, Which};
use test_support::{Simulation, on_paused_time};

use super::applications::user;
use super::versions::{following, publish, publish_bad};

/// Follows `web` for `minutes`, and checks the exit code and a part of the output.
async fn wait(sim: &Simulation, version: Option<&str>, minutes: u64, code: u8, said: &str) {
    let (names, set) =
        (vec![ObjectName::new("fleet", "web")], Set { namespace: "fleet".into(), name: "fleet".into() });
    let which = match version {
        Some(version) => Which::Version(names, version.parse().unwrap()),
        None => Which::Releases(names),
    };
    let (client, clock) = (sim.server.client_for("wait", "fleet"), || sim.server.now());
    let report =
        Box::pin(wait::follow(&client, &set, which, Duration::from_mins(minutes), &clock, &mut |_| ()))
            .await
            .unwrap();
    let text = report.render(Format::Text) + &report.render(Format::Json);
    assert!(report.exit_code() == code && text.contains(said), "{version:?}: {}\n{text}", report.exit_code());
}

#[test]
fn wait_only_succeeds_for_the_pushed_version_once_the_clusters_run_it() {
    on_paused_time(|| async {
        let sim = following(json!({})).await;
        user(&sim).chart("1.1.0", "").await;
        wait(&sim, None, 1, 0, "version 1.0.0 of the chart. To wait for a newer one").await;
        wait(&sim, Some("1.1.0"), 1, 3, "has version 1.0.0, not 1.1.0").await;
        wait(&sim, Some("1.1.0"), 20, 0, "2 current)\n  This result is for version 1.1.0").await;
        wait(&sim, Some("1.0.0"), 1, 1, "already has version 1.1.0").await;
        wait(&sim, Some("2.0.0"), 1, 1, "excludes version 2.0.0").await;

        publish_bad(&sim, "1.2.0").await;
        wait(&sim, Some("1.2.0"), 1, 1, "ithdrawn").await;
        user(&sim).chart("1.3.0", "").await;
        wait(&sim, Some("1.3.0"), 20, 0, r#""chartVersion": "1.3.0""#).await;
    });
}

/// Runs `rollout check` with a command that does not exist, and returns its exit code and its output.
async fn check(sim: &Simulation, flags: &str) -> (u8, String) {
    let line = format!("solar-controller rollout check fleet/web smoke --timeout 1m {flags} -- ./not-run");
    let Command::Rollout(command) = Cli::parse_from(line.split_whitespace()).command else { unreachable!() };
    let mut said = String::new();
    let done =
        rollout::execute_with(&command, &sim.client, &sim.running.app.clock, |it| said.push_str(it)).await;
    done.map_or_else(|why| (1, why), |code| (code, said))
}

#[test]
fn a_check_is_not_spared_by_the_version_before() {
    on_paused_time(|| async {
        let sim = following(json!({ "checks": ["smoke"] })).await;
        user(&sim).chart("1.1.0", "").await;
        let expect = async |flags, code, part: &str| {
            let found = check(&sim, flags).await;
            assert!(found.0 == code && found.1.contains(part), "{flags}: {found:?}");
        };
        expect("", 0, "nothing was tested. This result is for version 1.0.0").await;
        expect("--chart-version 1.1.0", 3, "has version 1.0.0, not 1.1.0").await;
        expect("--chart-version 2.0.0", 1, "excludes version 2.0.0").await;
        publish(&sim, "1.2.0").await;
        expect("--chart-version 1.1.0", 3, "already has version 1.2.0").await;
        expect("--chart-version 1.2.0", 1, "cannot start").await;
    });
}
