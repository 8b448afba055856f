//! Says what becomes of the applications, and what is different after the move.

use std::collections::{BTreeMap, BTreeSet};

use crate::application::{Application, Fate, Kind, Verdict};
use crate::leftover::Source;
use crate::output::{ASIDE, File, one_line};
use crate::releases::{Merging, Releases, Setting};
use crate::{Cluster, family, snapshot};

/// The file with the report in full.
const FILE: &str = ".report.txt";
const RESTART: &str = "The Pods of these workloads restart once";
const MAY_RESTART: &str = "They were accepted with other objects, so Pods may restart";
const SEPARATE: &str = "Each cluster has its own Release. To merge them, pass --canary, or add stages to the defaults, and convert again";

/// Texts, each with the items that it is about.
pub(crate) type Entries = BTreeMap<String, BTreeSet<String>>;

/// Returns what to print, which ends with `steps`, and the file that also has what needs no attention.
pub(crate) fn write(
    clusters: &[&Cluster],
    all: &[Application<'_>],
    sources: &[Source<'_>],
    releases: &Releases,
    steps: &str,
    Setting { options, defaults, merging, .. }: &Setting<'_>,
) -> (String, File) {
    let with = |fate: Fate| all.iter().filter(move |it| it.fate == fate);
    let moving: Vec<_> = with(Fate::Moves).collect();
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
    let background = [
        section("Left out", &left_out(all)),
        section("Found in the parents that are left out, for information only", &remarks(all)),
    ];
    let unreached = "Their stages and freezes do not reach this output. Copy one into it, and convert again";
    let separate = releases.names.iter().filter(|it| *merging == Merging::Never && it.1.len() > 1);
    let attention = [
        section(&format!("Set aside in {}", options.show(ASIDE)), &obstacles),
        section("Moved with --accept", &collect(accepted)),
        section("Different after the move", &collect(notes)),
        section(
            "The Releases are a snapshot. Edits of these no longer reach the applications that move",
            &snapshot::entries(all, sources, options),
        ),
        section("Releases for several clusters", &releases.shared),
        section("Releases without stages", &collect(separate.map(|it| (SEPARATE, it.0)))),
        section("Releases without a canary", &releases.without_canary),
        section(
            &format!("{} also applies", defaults.file),
            &defaults.entries(&moving, !releases.shared.is_empty(), options),
        ),
        section("Without defaults", &collect(defaults.beside.iter().map(|it| (unreached, it)))),
        section("Not converted", &surroundings(clusters, &moving)),
        section("Not compared, so they may differ, restart, or have hooks of Argo CD", &uncompared),
        section("Restarts", &restarts),
    ];
    let count = |fate: Fate| with(fate).map(|it| &it.name).collect::<BTreeSet<_>>().len();
    let text = format!(
        "{}{no_restarts}Applications: {} converted, {} set aside, {} left out. Releases: {}. Targets: {}.\n",
        attention.concat(),
        count(Fate::Moves),
        count(Fate::SetAside),
        count(Fate::Retires) + count(Fate::Creates) + count(Fate::IsFlux),
        releases.names.values().flatten().count(),
        moving.iter().map(|it| &it.target).collect::<BTreeSet<_>>().len()
    );
    let whole = File::text(FILE.into(), &(background.concat() + &text));
    (format!("{text}The whole report is in {}.\n{steps}", one_line(&options.show(FILE))), whole)
}

/// Returns the lines of a section, or nothing if it has no `entries`.
fn section(title: &str, entries: &Entries) -> String {
    let mut lines = vec![one_line(title) + ":"];
    for (text, items) in entries {
        let items: Vec<_> = items.iter().map(|it| one_line(it)).collect();
        lines.push(format!("  - {}:\n      {}", one_line(text), items.join(", ")));
    }
    if entries.is_empty() { String::new() } else { lines.join("\n") + "\n\n" }
}

/// Groups the items by their texts.
pub(crate) fn collect(pairs: impl IntoIterator<Item = (impl Into<String>, impl Into<String>)>) -> Entries {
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
        parent.obstacles.iter().chain(&parent.notes).map(|it| (it, parent.object.title()))
    }))
}

fn restarts(moving: &[&Application<'_>]) -> Entries {
    collect(moving.iter().filter_map(|it| match &it.verdict {
        Verdict::Restarts(workloads) => {
            let workloads: Vec<_> = workloads.iter().map(String::as_str).collect();
            Some((RESTART, format!("{} ({})", it.name, workloads.join(", "))))
        }
        Verdict::Differs(_) | Verdict::Invalid(_) => Some((MAY_RESTART, it.name.clone())),
        _ => None,
    }))
}

fn uncompared(moving: &[&Application<'_>]) -> Entries {
    collect(moving.iter().filter_map(|it| match &it.verdict {
        Verdict::NotCompared(why) => Some((why.as_str(), &it.name)),
        Verdict::Unrendered => Some(("Nothing was rendered", &it.name)),
        _ => None,
    }))
}

/// Returns the image automation and the notifications.
fn surroundings(clusters: &[&Cluster], moving: &[&Application<'_>]) -> Entries {
    const IMAGES: &str = "Image automation does not edit Releases. See `solar-controller docs pipelines#new-images-and-charts-with-renovate`";
    const CHAT: &str =
        "Notifications do not cover Releases. See `solar-controller docs operate#messages-in-a-chat`";
    const SIGNS: &[(&str, &str, &str)] = &[
        (IMAGES, "ImageUpdateAutomation", "argocd-image-updater.argoproj.io/"),
        (CHAT, "Alert", "notifications.argoproj.io/"),
    ];
    let others =
        clusters.iter().flat_map(|it| it.objects()).filter(|it| Kind::of(&it.group, &it.kind).is_none());
    collect(others.chain(moving.iter().map(|it| it.object)).flat_map(|object| {
        let found =
            SIGNS.iter().filter(move |(_, kind, prefix)| object.kind == *kind || object.has_key(prefix));
        found.map(move |it| (it.0, object.title()))
    }))
}
