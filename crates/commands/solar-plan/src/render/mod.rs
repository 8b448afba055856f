//! `--render`: fetches the charts of the workloads that change, and has their objects compared.

mod charts;
mod meter;
pub mod moving_in;
mod residents;
mod revisions;

use std::collections::BTreeMap;

use solar_core::naming::object::ObjectName;
use solar_core::rollout::{self, Stages};
use solar_explain::escape;
use solar_review::helm::Helm;
use solar_review::text::{self, Line, Tone};
use solar_review::{Job, Options, Review, Side, Stage};
use solar_terminal::interruption::interruptible;
use solar_terminal::{Color, Terminal};

pub(super) use self::charts::{Access, Built};
pub use self::meter::Meter;
use self::residents::Residents;
pub use self::revisions::of_revisions;
use super::Rendering;
use super::changes::{Action, Groups};
use super::workloads::Workload;
use super::world::{Installations, TargetOutcome};

/// Returns a job for each workload in `groups` whose objects may change.
pub(super) fn jobs(groups: &Groups, before: &Installations, after: &Installations) -> Vec<Job> {
    let (mut jobs, mut residents) = (Vec::new(), Residents::of(groups, before));
    let (mut earlier, mut first_stages) = (BTreeMap::new(), BTreeMap::new());
    for (change, targets) in groups {
        let (has_old, has_new) = match change.action {
            Action::Install => (false, true),
            Action::Upgrade => (true, true),
            Action::Uninstall => (true, false),
            Action::Keep | Action::Blocked | Action::Unblocked => continue,
        };
        let release = rollout::target_name(&change.release, "");
        let find = |workloads: Vec<&Workload>| {
            let own = workloads.iter().find(|it| it.release == release);
            own.or_else(|| workloads.iter().find(|it| it.unique_name == change.workload)).map(|it| it.side())
        };
        let stage = change.stage_number.zip(change.stage.clone()).map(|(number, name)| {
            let first = first_stages.entry(&change.release).or_insert_with(|| {
                let spec = after.releases.get(&release)?.spec.rollout.as_ref()?;
                first_stage(&Stages::parse(spec).ok()?, &release, after)
            });
            Stage { number, name, is_first: first.is_none_or(|first| number <= first + 1) }
        });
        for target in targets {
            let new = &after.targets[&rollout::target_name(target, "")];
            let side = find(new.wanted.iter().collect()).filter(|_| has_new);
            let runs_elsewhere = side.as_ref().filter(|_| !has_old).is_some_and(|side| {
                let sides = earlier.entry(&change.release).or_insert_with(|| sides_of(&release, before));
                sides.iter().any(|it| it.own == side.own && it.setup == side.setup)
            });
            jobs.push(Job {
                release: change.release.clone(),
                workload: change.workload.clone(),
                target: target.clone(),
                stage: stage.clone(),
                old: before.earlier(&new.target).filter(|_| has_old).and_then(|it| find(it.running())),
                new: side,
                runs_elsewhere,
                residents: residents.on(new),
            });
        }
    }
    jobs
}

/// Returns the position of the first of the `stages` that has a Target of `release`.
fn first_stage(stages: &Stages, release: &ObjectName, outcome: &Installations) -> Option<usize> {
    let own = outcome.targets.values().filter(|it| it.wanted.iter().any(|it| it.release == *release));
    own.map(|it| stages.of(&it.target.labels)).min()
}

/// Returns how the Targets run `release`.
fn sides_of(release: &ObjectName, outcome: &Installations) -> Vec<Side> {
    let all = outcome.targets.values().flat_map(TargetOutcome::running);
    all.filter(|it| it.release == *release).map(Workload::side).collect()
}

fn helm<'a>(rendering: &Rendering<'a>) -> Helm<'a> {
    Helm { kube_version: rendering.kube_version, timeout: rendering.timeout, timeout_flag: "--timeout" }
}

/// Fetches the charts of `jobs`, and compares their objects.
pub(super) fn review(rendering: &Rendering<'_>, jobs: &[Job], access: &Access<'_>) -> Result<Review, String> {
    let reviewed = interruptible(|cancel| {
        let registries = (rendering.open_registries)().map_err(|why| vec![why])?;
        let meter = Meter::new("Rendering");
        let options = Options {
            helm: helm(rendering),
            api_versions: rendering.api_versions,
            sample: rendering.sample,
            progress: &|done, all| meter.count(done, all),
        };
        let reviewed = solar_review::review(
            jobs,
            async |addresses| charts::fetch(&registries, access, rendering.plain_http, addresses).await,
            &options,
        );
        let reviewed = registries.runtime.block_on(cancel.run_until_cancelled(reviewed));
        reviewed.unwrap_or_else(|| Err("interrupted".to_owned())).map_err(|why| vec![why])
    });
    reviewed.map_err(|errors| errors.concat())
}

/// Returns the groups of `review` for a terminal, with an empty line after each.
pub fn lines(review: &Review, terminal: Terminal) -> Vec<String> {
    let paint = |Line { tone, text }| match tone {
        Tone::Bad => terminal.paint(Color::Bad, &text),
        Tone::Good => terminal.paint(Color::Good, &text),
        Tone::Changed => terminal.paint(Color::Waiting, &text),
        Tone::Dim => terminal.paint(Color::Dim, &text),
        Tone::Plain => text,
    };
    let of_group = |group| {
        [text::heading(group)].into_iter().chain(text::details(group)).map(paint).chain([String::new()])
    };
    review.groups.iter().flat_map(of_group).collect()
}

/// Repeats the `dangers`, which could get lost among many objects.
pub fn danger_lines(dangers: &[String], terminal: Terminal) -> impl Iterator<Item = String> {
    dangers.iter().map(move |it| terminal.paint(Color::Bad, &escape::line(&format!("!!! DANGER: {it}"))))
}
