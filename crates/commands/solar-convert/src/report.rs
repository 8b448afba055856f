//! Says what becomes of the applications, and what is different after the move.

use std::collections::{BTreeMap, BTreeSet};

use crate::application::{Application, Fate, Kind, Verdict};
use crate::checkout::relative;
use crate::defaults::Defaults;
use crate::layout::{self, Entries, Section, Shortening};
use crate::output::{ASIDE, File, STEPS};
use crate::releases::Releases;
use crate::{Options, family, snapshot};

/// The file with the report in full.
const FILE: &str = ".report.txt";
/// The most lines of a report with its steps. Each application that is set aside or accepted may add one.
const LIMIT: usize = 100;
/// The most lines that the steps may take of these.
const STEPS_LIMIT: usize = 40;

/// Returns the report, which leaves room for `steps`, and the file that has it without cuts.
pub(crate) fn write(
    all: &[Application<'_>],
    releases: &Releases,
    defaults: &Defaults,
    steps: &str,
    options: &Options,
) -> (String, File) {
    let with = |fate: Fate| all.iter().filter(move |it| it.fate == fate);
    let moving: Vec<_> = with(Fate::Moves).collect();
    let show = |name: &str| relative(&options.directory, &options.output.join(name));
    let section = |title: &str, weight, entries| Section {
        title: title.to_owned(),
        entries,
        weight,
        shortening: Shortening::Cut,
    };
    let obstacles =
        collect(with(Fate::SetAside).flat_map(|it| it.obstacles.iter().map(|why| (why, &it.name))));
    let notes = moving.iter().flat_map(|it| it.notes.iter().chain(&it.doubts).map(|what| (what, &it.name)));
    // An accepted application is rendered for the first time, so the user may not know all its obstacles yet.
    let (accepted, notes): (Vec<_>, Vec<_>) = notes.partition(|it| it.0.starts_with(family::ACCEPTED));
    let (restarts, uncompared) = (restarts(&moving), uncompared(&moving));
    let no_restarts = match (restarts.is_empty(), uncompared.is_empty()) {
        (false, _) => "",
        (true, true) => "Restarts: none.\n\n",
        (true, false) => "Restarts: none among the applications that were compared.\n\n",
    };
    let sections = [
        section("Left out", 1, left_out(all)),
        section("Found in the parents that are left out, for information only", 1, remarks(all)),
        Section {
            shortening: Shortening::LinePerItem,
            ..section(&format!("Set aside in {}", show(ASIDE)), 3, obstacles)
        },
        Section {
            shortening: Shortening::LinePerItem,
            ..section("Moved with --accept", 3, collect(accepted))
        },
        section("Different after the move", 6, collect(notes)),
        section(
            "The Releases are a snapshot. Edits of these no longer reach the applications that move",
            8,
            snapshot::entries(all, options),
        ),
        section("Releases without a canary", 3, releases.without_canary.clone()),
        section(&format!("{} also applies", defaults.file), 3, defaults.entries(&moving, options)),
        section(
            "Without defaults",
            3,
            collect(defaults.beside.iter().map(|it| {
                ("Their stages and freezes do not reach this output. Copy one into it, and convert again", it)
            })),
        ),
        section("Not converted", 2, surroundings(all)),
        section("Not compared, so they may differ, restart, or have hooks of Argo CD", 3, uncompared),
        section("Restarts", 3, restarts),
    ];
    let count = |fate: Fate| with(fate).map(|it| &it.name).collect::<BTreeSet<_>>().len();
    let end = format!(
        "{no_restarts}Applications: {} converted, {} set aside, {} left out. Releases: {}. Targets: {}.\n",
        count(Fate::Moves),
        count(Fate::SetAside),
        count(Fate::Retires) + count(Fate::Creates) + count(Fate::IsFlux),
        releases.names.values().flatten().count(),
        moving.iter().map(|it| &it.target).collect::<BTreeSet<_>>().len()
    );
    let steps = layout::wrapped(steps, STEPS_LIMIT, &show(STEPS));
    let room = LIMIT.saturating_sub(end.lines().count() + steps.lines().count());
    let whole = File::text(FILE.into(), &(layout::whole(&sections) + &end));
    (layout::fitted(&sections, room, &show(FILE)) + &end + &steps, whole)
}

/// Groups the items by their texts.
fn collect(pairs: impl IntoIterator<Item = (impl Into<String>, impl Into<String>)>) -> Entries {
    let mut entries = Entries::new();
    for (text, item) in pairs {
        entries.entry(text.into()).or_default().insert(item.into());
    }
    entries
}

fn left_out(all: &[Application<'_>]) -> Entries {
    collect(all.iter().filter_map(|it| {
        let why = match it.fate {
            Fate::Retires => "They only create applications that move, and are deleted with them",
            Fate::Creates => "They only create applications or sources, and stay",
            Fate::IsFlux => "They are Flux itself or its root, and stay",
            Fate::IsOurs => {
                let why = "They are Releases already. These files do not select the clusters that they have moved on";
                return Some((why, it.object.release()?.to_owned()));
            }
            Fate::Moves | Fate::SetAside => return None,
        };
        Some((why, it.object.title()))
    }))
}

fn remarks(all: &[Application<'_>]) -> Entries {
    let is_left_out = |it: &&Application<'_>| {
        matches!(it.fate, Fate::Retires | Fate::Creates) || it.fate == Fate::IsFlux && !it.children.is_empty()
    };
    collect(all.iter().filter(is_left_out).flat_map(|parent| {
        // The child that holds it back is among the applications that are set aside.
        let obstacles = parent.obstacles.iter().filter(|it| !it.ends_with(family::CHILD_STAYS));
        obstacles.chain(&parent.notes).map(|it| (fact(it), parent.object.title()))
    }))
}

fn restarts(moving: &[&Application<'_>]) -> Entries {
    let workloads = collect(moving.iter().flat_map(|it| it.verdict.restarts().map(|what| (&it.name, what))));
    let known = workloads.into_iter().map(|(name, workloads)| {
        (
            "The Pods of these workloads restart once",
            format!("{name} ({})", Vec::from_iter(workloads).join(", ")),
        )
    });
    let accepted = moving.iter().filter(|it| matches!(it.verdict, Verdict::Differs(_) | Verdict::Invalid(_)));
    collect(known.chain(
        accepted.map(|it| ("They were accepted with other objects, so Pods may restart", it.name.clone())),
    ))
}

fn uncompared(moving: &[&Application<'_>]) -> Entries {
    collect(moving.iter().filter_map(|it| match &it.verdict {
        Verdict::NotCompared(why) => Some((why.as_str(), &it.name)),
        Verdict::Unrendered => Some(("Nothing was rendered", &it.name)),
        _ => None,
    }))
}

/// Returns a finding without what to do about it, which only an application with a Release needs.
fn fact(finding: &str) -> String {
    let first = finding.split(". ").next().unwrap_or_default();
    match first.rsplit_once(": ") {
        Some((field, _)) => format!("{field} has no equal here"),
        None => first.to_owned(),
    }
}

/// Returns the image automation and the notifications.
fn surroundings(all: &[Application<'_>]) -> Entries {
    const IMAGES: &str = "Image automation does not edit Releases. See `solar-controller docs pipelines#new-images-and-charts-with-renovate`";
    const CHAT: &str =
        "Notifications do not cover Releases. See `solar-controller docs operate#messages-in-a-chat`";
    let homes: BTreeMap<_, _> = all.iter().map(|it| (&it.home.name, it.home)).collect();
    let mut found = Entries::new();
    let others =
        homes.values().flat_map(|it| it.objects()).filter(|it| Kind::of(&it.group, &it.kind).is_none());
    for object in others.chain(all.iter().filter(|it| it.fate == Fate::Moves).map(|it| it.object)) {
        for (text, kind, prefix) in [
            (IMAGES, "ImageUpdateAutomation", "argocd-image-updater.argoproj.io/"),
            (CHAT, "Alert", "notifications.argoproj.io/"),
        ] {
            if object.kind == kind || object.has_key(prefix) {
                found.entry(text.to_owned()).or_default().insert(object.title());
            }
        }
    }
    found
}
