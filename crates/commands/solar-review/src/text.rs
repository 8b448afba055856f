//! A review as lines for people.

use std::collections::BTreeSet;

use solar_core::reporting::wording::{counted, grouped, listed_grouped};
use solar_explain::escape;

use crate::{Effect, Group, ObjectChange};

/// The most Targets that are named for a group.
const MAX_NAMED: usize = 5;
/// A line of the index takes no further name once it has this many bytes.
const FULL_LINE: usize = 250;

/// What a line is, which decides its colour.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tone {
    /// Something is removed, is dangerous, or has failed.
    Bad,
    /// Something is added.
    Good,
    /// Something changes.
    Changed,
    /// It is less important.
    Dim,
    /// Anything else.
    Plain,
}

/// A line whose foreign text is escaped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    /// What it is.
    pub tone: Tone,
    /// Its text.
    pub text: String,
}

fn line(tone: Tone, text: &str) -> Line {
    Line { tone, text: escape::line(text) }
}

pub(crate) fn verb(effect: Effect) -> &'static str {
    match effect {
        Effect::Delete => "deleted",
        Effect::Leave => "left behind",
        Effect::Change => "changed",
        Effect::Create => "created",
    }
}

/// Returns the first of `targets`, and the number of the others.
pub fn named(targets: &[String]) -> String {
    listed_grouped(targets, MAX_NAMED)
}

/// Returns one line with the workload, the number of its Targets, and the numbers of its objects.
pub fn heading(group: &Group) -> Line {
    let is_dangerous = group.objects.iter().flatten().any(|it| it.danger.is_some());
    let (tone, what) = match &group.objects {
        None => (Tone::Bad, "NOT RENDERED".to_owned()),
        Some(objects) if objects.is_empty() && !group.random.is_empty() => {
            (Tone::Plain, "no object changes, apart from random fields".to_owned())
        }
        Some(objects) if objects.is_empty() => (Tone::Plain, "no object changes".to_owned()),
        Some(objects) => {
            let count = |effect| {
                let count = objects.iter().filter(|it| it.action == effect).count();
                (count > 0).then(|| format!("{} {}", grouped(count), verb(effect)))
            };
            let counts =
                [Effect::Delete, Effect::Leave, Effect::Change, Effect::Create].into_iter().filter_map(count);
            let is_invalid = !group.faults.errors.is_empty();
            let counts = counts.chain(is_invalid.then(|| "INVALID".to_owned()));
            let counts = counts.chain(is_dangerous.then(|| "DANGEROUS".to_owned()));
            (
                if is_dangerous || is_invalid { Tone::Bad } else { Tone::Changed },
                counts.collect::<Vec<_>>().join(", "),
            )
        }
    };
    let Group { workload, release, targets, .. } = group;
    let on = if let [only] = &targets[..] { only.clone() } else { counted(targets.len(), "Target") };
    line(tone, &format!("Objects of {workload} (Release {release}) on {on}: {what}"))
}

/// Returns the lines below the [`heading`], in the form of a unified diff.
pub fn details(group: &Group) -> Vec<Line> {
    let mut notes = Vec::from_iter((group.targets.len() > 1).then(|| named(&group.targets)));
    let stages = group
        .stages
        .iter()
        .map(|it| format!("{} in stage {}, {}", grouped(it.targets), it.stage.number, it.stage.name));
    notes.push(stages.collect::<Vec<_>>().join("; "));
    notes.push(match (&group.chart_before, &group.chart_after) {
        (Some(before), Some(after)) if before != after => format!("chart {before} becomes {after}"),
        (_, Some(chart)) | (Some(chart), None) => format!("chart {chart}"),
        (None, None) => String::new(),
    });
    notes.extend(group.unseen.iter().map(|what| format!("not seen: {what}")));
    let notes = notes.iter().filter(|it| !it.is_empty());
    let mut lines: Vec<_> = notes.map(|it| line(Tone::Dim, &format!("  {it}"))).collect();
    let problems = group.error.iter().chain(&group.doubt).chain(&group.faults.errors);
    lines.extend(problems.map(|why| line(Tone::Bad, &format!("! {why}"))));
    lines.extend(group.faults.warnings.iter().map(|why| line(Tone::Changed, &format!("? {why}"))));
    let (relabelled, others): (Vec<_>, Vec<_>) =
        group.objects.iter().flatten().partition(|it| it.is_only_relabelled());
    lines.extend(others.into_iter().flat_map(of_object));
    for object in relabelled {
        let has_pods = object.diff.iter().any(|it| it.within.contains("template."));
        let (what, end) = (object.title(), if has_pods { ", and so do its Pods" } else { "" });
        lines.push(line(Tone::Changed, &format!("=== {what} only gets the label of the new chart{end}")));
    }
    lines.extend(group.random.iter().map(|field| line(Tone::Dim, &format!("  filled at random: {field}"))));
    lines
}

/// Returns the names of all objects that change, in as few bytes as possible. Deletions come first.
pub fn index(groups: &[Group]) -> Vec<String> {
    let objects = groups.iter().flat_map(|group| group.objects.iter().flatten().map(move |it| (group, it)));
    let names = objects.map(|(group, it)| ((it.action, &group.release, &it.kind, &it.namespace), &*it.name));
    let names = solar_build::grouped(names.collect::<BTreeSet<_>>());
    let (mut lines, mut section) = (Vec::new(), None);
    for ((action, release, kind, namespace), names) in names {
        if section.replace((action, release)) != Some((action, release)) {
            lines.push(format!("Release {release}, {}:", verb(action)));
        }
        let mut text =
            if namespace.is_empty() { format!("  {kind}:") } else { format!("  {kind} in {namespace}:") };
        for name in names {
            if text.len() >= FULL_LINE {
                lines.push(std::mem::replace(&mut text, "   ".to_owned()));
            }
            text.extend([" ", name]);
        }
        lines.push(text);
    }
    lines
}

fn of_object(object: &ObjectChange) -> Vec<Line> {
    let hook = match (object.is_hook, object.action) {
        (true, Effect::Delete) => " becomes a hook, so it leaves the Helm release and",
        (true, _) => ", a hook,",
        (false, _) => "",
    };
    let what = object
        .replaces
        .as_ref()
        .map_or_else(|| format!("is {}", verb(object.action)), |name| format!("replaces {name}"));
    let end = if object.is_repeated { ", as above" } else { "" };
    let mut lines = vec![line(Tone::Changed, &format!("=== {}{hook} {what}{end}", object.title()))];
    lines.extend(object.danger.iter().map(|why| line(Tone::Bad, &format!("!!! DANGER: {why}"))));
    for hunk in object.diff.iter().filter(|_| !object.is_repeated) {
        if object.action == Effect::Change {
            lines.push(line(Tone::Dim, format!("@@ {}", hunk.within).trim_end()));
        }
        for text in &hunk.lines {
            let tone = match text.chars().next() {
                Some('-') => Tone::Bad,
                Some('+') => Tone::Good,
                _ => Tone::Plain,
            };
            lines.push(line(tone, text));
        }
    }
    lines
}
