//! All views give one answer about a Release, in each situation. The situations share one `dev`, and each has a namespace.

mod past;
mod place;
mod situations;
mod views;

use solar_core::delivery::reasons::{DeliverableReason, RolloutReason};
use test_bed::{tool, wait_until};

use self::place::Place;
use super::scene::Scene;

#[test]
fn all_views_agree_on_each_reason_and_on_the_situations_of_a_first_week() {
    let Some(scene) = tool("promtool").and_then(|_| Scene::start(&[])) else { return };
    let of_rollouts = RolloutReason::ALL.iter().copied().map(situations::of_rollout);
    let of_holds = DeliverableReason::ALL.iter().copied().map(situations::of_hold);
    // The crash comes first, because its Pods take the longest to count as failed.
    let all: Vec<_> = situations::others().into_iter().chain(of_rollouts).chain(of_holds).collect();
    let places: Vec<_> = all.iter().map(|it| Place { scene: &scene, name: it.name, kind: it.kind }).collect();

    scene.apply(&places.iter().flat_map(Place::objects).collect::<Vec<_>>());
    for (situation, place) in all.iter().zip(&places) {
        place.until_current();
        (situation.cause)(place);
    }

    // The page and the metrics follow the objects with a delay, so each view may take a while to agree.
    let mut open: Vec<_> =
        all.iter().zip(&places).flat_map(|pair| views::ALL.map(|view| (pair, view))).rev().collect();
    let mut differences = Vec::new();
    // Only a round without progress counts against the deadline.
    while !open.is_empty() {
        let before = open.len();
        let waited = wait_until("another view agrees", || {
            differences.clear();
            open.retain(|((situation, place), (name, view))| {
                let Err(found) = view(place, &situation.answer) else { return false };
                differences.push(format!("{}, {name}: {found}", situation.name));
                true
            });
            open.len() < before
        });
        assert!(waited.is_ok(), "{}", differences.join("\n\n"));
    }
}
