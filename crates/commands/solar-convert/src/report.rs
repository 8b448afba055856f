//! Prints the counts, and all that is different after the move.

use std::collections::{BTreeMap, BTreeSet};

use solar_build::defaults;

use crate::application::{Application, Content, Fate};
use crate::checkout::relative;
use crate::output::{ASIDE, one_line};
use crate::{Disk, Options};

/// Texts, each with the names that it is about.
type Section<'a> = BTreeMap<&'a str, BTreeSet<String>>;

pub(crate) fn write(all: &[Application<'_>], releases: usize, options: &Options, disk: &dyn Disk) -> String {
    let with = |fate: Fate| all.iter().filter(move |it| it.fate == fate);
    let (mut left_out, mut obstacles, mut notes, mut restarts) =
        (Section::new(), Section::new(), Section::new(), Section::new());
    for (fate, why) in [
        (Fate::Retires, "They only create applications that move, and are deleted with them"),
        (Fate::Creates, "They only create applications or sources, and stay"),
        (Fate::IsFlux, "They are Flux itself or its root, and stay"),
    ] {
        left_out.entry(why).or_default().extend(with(fate).map(|it| it.object.title()));
    }
    let adopted = with(Fate::IsOurs).filter_map(|it| it.object.release());
    left_out.insert(
        "They are Releases already. These files do not select the clusters that they have moved on",
        adopted.map(str::to_owned).collect(),
    );
    for application in with(Fate::SetAside) {
        for why in &application.obstacles {
            obstacles.entry(why).or_default().insert(application.name.clone());
        }
    }
    for application in with(Fate::Moves) {
        for what in application.notes.iter().chain(&application.doubts) {
            notes.entry(what).or_default().insert(application.name.clone());
        }
    }
    let mut remarks = Section::new();
    let is_left_out = |it: &&Application<'_>| {
        matches!(it.fate, Fate::Retires | Fate::Creates) || it.fate == Fate::IsFlux && !it.children.is_empty()
    };
    let findings: Vec<_> = all
        .iter()
        .filter(is_left_out)
        .flat_map(|parent| parent.obstacles.iter().chain(&parent.notes).map(move |it| (fact(it), parent)))
        .collect();
    for (what, parent) in &findings {
        remarks.entry(what).or_default().insert(parent.object.title());
    }
    let has_chart =
        |it: &&Application<'_>| matches!(it.content, Some(Content::Published(_) | Content::Chart(_)));
    restarts.insert(
        "Helm renders their chart again, which `convert` does not. Pods may restart once, for example if they have a random value, \
         the time, `.Release.Revision` or the digest of the chart",
        with(Fate::Moves).filter(has_chart).map(|it| it.name.clone()).collect(),
    );
    restarts.insert(
        "The version of their chart gets a suffix. Pods that have this version in a label or a checksum restart once",
        with(Fate::Moves).filter(|it| it.may_restart).map(|it| it.name.clone()).collect(),
    );
    let count = |fate: Fate| with(fate).map(|it| &it.name).collect::<BTreeSet<_>>().len();
    let targets: BTreeSet<_> = with(Fate::Moves).map(|it| &it.target).collect();
    let mut text = String::new();
    for (title, section) in [
        ("Left out".to_owned(), &left_out),
        ("Found in the parents that are left out, for information only".to_owned(), &remarks),
        (format!("Set aside in {}", relative(&options.directory, &options.output.join(ASIDE))), &obstacles),
        ("Different after the move".to_owned(), &notes),
        ("Not converted".to_owned(), &surroundings(all)),
    ] {
        text += &print(&title, section);
    }
    text += &match print("Restarts", &restarts) {
        none if none.is_empty() => {
            "Restarts: no chart moves. Manifests only restart Pods if they differ from what runs.\n\n"
                .to_owned()
        }
        some => some,
    };
    text.extend(defaults_above(options, disk));
    let left_out = count(Fate::Retires) + count(Fate::Creates) + count(Fate::IsFlux);
    text + &format!(
        "Applications: {} converted, {} set aside, {left_out} left out. Releases: {releases}. Targets: {}.\n",
        count(Fate::Moves),
        count(Fate::SetAside),
        targets.len()
    )
}

/// Returns a note if a file of defaults applies to the output.
fn defaults_above(options: &Options, disk: &dyn Disk) -> Option<String> {
    let mut files = options.output.ancestors().map(|it| it.join(defaults::FILE));
    let file = files.find(|it| disk.text(it).is_some_and(|text| text.contains(defaults::KIND)))?;
    let stages = if options.canary.is_some() { " The stage of --canary replaces its stages." } else { "" };
    Some(format!(
        "Defaults: {} also applies to these Releases, which this report does not cover. If it has restartOnConfig, Pods of \
         manifests that use a ConfigMap or a Secret of their folder restart once.{stages}\n\n",
        one_line(&relative(&options.directory, &file))
    ))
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
fn surroundings(all: &[Application<'_>]) -> Section<'static> {
    const IMAGES: &str = "Image automation does not edit Releases. See `solar-controller docs pipelines#new-images-and-charts-with-renovate`";
    const CHAT: &str =
        "Notifications do not cover Releases. See `solar-controller docs monitoring#messages-in-a-chat`";
    let homes: BTreeMap<_, _> = all.iter().map(|it| (&it.home.name, it.home)).collect();
    let mut found = Section::new();
    for object in homes.values().flat_map(|it| it.objects()) {
        for (text, kind, prefix) in [
            (IMAGES, "ImageUpdateAutomation", "argocd-image-updater.argoproj.io/"),
            (CHAT, "Alert", "notifications.argoproj.io/"),
        ] {
            if object.kind == kind || object.has_key(prefix) {
                found.entry(text).or_default().insert(object.title());
            }
        }
    }
    found
}

fn print(title: &str, section: &Section<'_>) -> String {
    let mut lines = Vec::new();
    for (text, names) in section.iter().filter(|it| !it.1.is_empty()) {
        let names: Vec<_> = names.iter().map(String::as_str).collect();
        lines.push(format!("  - {}:\n      {}\n", one_line(text), one_line(&names.join(", "))));
    }
    if lines.is_empty() { String::new() } else { format!("{}:\n{}\n", one_line(title), lines.concat()) }
}
