//! Finds the Targets that would run [neither the old nor the new state](solar_pipeline::interim) until their stage.

use std::collections::BTreeMap;

use solar_explain::escape;
use solar_pipeline::interim::{Facts, Findings};

use crate::FailOn;
use crate::report::Report;
use crate::world::{Installations, TargetOutcome, World};

fn facts(outcome: &TargetOutcome) -> Facts<'_> {
    Facts { target: &outcome.target, userdata: &outcome.userdata }
}

/// Adds its dangers and warnings to `report`.
pub(super) fn describe(world: &World, before: &Installations, after: &Installations, report: &mut Report) {
    let mut targets = BTreeMap::<_, Vec<_>>::new();
    for new in after.targets.values().filter(|it| !it.is_replaced) {
        let old = before.earlier(&new.target);
        for release in new.wanted.iter().map(|it| &it.release) {
            let old = old.filter(|it| it.bound.contains(release));
            targets.entry(release).or_default().push((old.map(facts), facts(new)));
        }
    }
    let mut found = Findings::default();
    for (name, targets) in targets {
        if let Some(stored) = before.releases.get(name) {
            let step = (name, &**stored, &*after.releases[name]);
            found.examine((world.cache(), world.stored_revisions()), step, targets.into_iter());
        }
    }
    for (name, stored) in before.releases.iter().filter(|(name, _)| !after.releases.contains_key(*name)) {
        let pairs = after.targets.values().filter(|it| !it.is_replaced).filter_map(|new| {
            let old = before.earlier(&new.target).filter(|it| it.bound.contains(name))?;
            Some((facts(old), facts(new)))
        });
        found.examine_deletion((name, stored), pairs);
    }
    let danger = |it: &String| escape::line(&format!("{it}. Otherwise `apply` needs --allow-mixed-state"));
    report.dangers.extend(found.dangers.iter().map(danger));
    report.likely.extend((!found.bypasses.is_empty()).then_some(FailOn::Bypass));
    report.warnings.extend(found.bypasses.iter().chain(&found.warnings).map(|it| escape::line(it)));
}
