//! A Release stays asleep when its Targets repeat their deliveries. It must miss nothing by that.

use std::time::Duration;

use object_actors::ReconcileReason;
use solar_core::naming::object::ObjectName;
use solar_core::release::RELEASE;
use solar_core::store::actor::ActorKey;
use test_support::Simulation;
use test_support::scene::pass;

const KINDS: [&str; 4] = ["Release", "ReleaseRevision", "ComponentVersion", "RolloutCheck"];

/// Wakes all Releases of a quiet fleet, and checks that their fresh decisions change nothing.
pub async fn check(sim: &Simulation) -> Result<(), String> {
    let objects = || KINDS.into_iter().flat_map(|kind| sim.server.objects(kind)).collect::<Vec<_>>();
    let before = objects();
    for release in sim.server.objects("Release") {
        let [namespace, name] = ["namespace", "name"].map(|it| release["metadata"][it].as_str().unwrap());
        sim.running
            .app
            .actors
            .wake(&ActorKey::new(RELEASE, ObjectName::new(namespace, name)), ReconcileReason::Timer);
    }
    pass(Duration::from_millis(100)).await;
    let after = objects();
    let Some(old) = before.iter().find(|it| !after.contains(it)) else { return Ok(()) };
    let new = after.iter().find(|it| it["metadata"]["uid"] == old["metadata"]["uid"]);
    Err(format!(
        "a Release has slept through a change\nbefore: {old}\nafter: {}",
        new.cloned().unwrap_or_default()
    ))
}
