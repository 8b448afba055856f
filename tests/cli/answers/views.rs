//! Reads the Release `web` in each view, and compares that with the answer.

use serde_json::Value;

use super::place::Place;

/// The words for the state of a workload.
const WORDS: [&str; 6] = ["current", "updating", "behind", "failed", "silent", "not confirmed"];

/// What the views say about a Release.
#[derive(Clone, Copy)]
pub struct Answer {
    /// The type and the reason of the condition that the situation is about.
    pub condition: Option<(&'static str, &'static str)>,
    /// Why its change has not arrived. It is empty if the change has arrived.
    pub reason: &'static str,
    /// The states of its workloads. It is empty if there are none.
    pub workloads: &'static str,
    /// The columns `STATE` and `CURRENT` of kubectl.
    pub columns: &'static str,
    /// Whether it has the condition `Stalled`.
    pub is_stalled: bool,
    /// The label `state` of `solar_release_state`.
    pub metric: &'static str,
    /// The alerts about Releases and rollouts.
    pub alerts: &'static [&'static str],
    pub mood: Mood,
    /// The exit code of `status --check`.
    pub status: i32,
    /// The exit code of `rollout status`, if the Release has stages or checks.
    pub rollout_status: Option<i32>,
    pub check: Check,
    /// The exit code of `wait`.
    pub wait: i32,
}

/// How `trace`, the page and the debug pages mark a Release.
#[derive(Clone, Copy, PartialEq)]
pub enum Mood {
    Fine,
    Waits,
    /// It only waits, but `trace` goes on to an object that is broken.
    WaitsForBroken,
    Broken,
}

/// What `rollout check` does with its test.
#[derive(Clone, Copy, PartialEq)]
pub enum Check {
    NotNeeded,
    Waits,
    Due,
    Stops,
}

/// Returns what the view shows if that differs from the answer.
type View = fn(&Place<'_>, &Answer) -> Result<(), String>;

pub const ALL: [(&str, View); 12] = [
    ("conditions", conditions),
    ("kubectl get", columns),
    ("metric", metric),
    ("alerts", alerts),
    ("status", status),
    ("status NAME", status_of_release),
    ("trace", trace),
    ("rollout status", rollout_status),
    ("rollout check", rollout_check),
    ("wait", wait),
    ("page", page),
    ("debug", debug),
];

fn agrees(is_right: bool, shown: impl ToString) -> Result<(), String> {
    if is_right { Ok(()) } else { Err(shown.to_string()) }
}

/// Returns `text` with single spaces.
fn squeezed(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Returns all counts of workloads in `text`, as in `1 current, 2 behind`.
fn counts_in(text: &str) -> String {
    let text = squeezed(text);
    let count_at = |(at, _)| {
        let (number, rest) = text[at..].split_once(' ')?;
        let word = WORDS.iter().find(|it| rest.starts_with(**it))?;
        number.parse::<u32>().ok().map(|number| format!("{number} {word}"))
    };
    let starts = text.match_indices(|it: char| it.is_ascii_digit());
    starts
        .filter(|(at, _)| *at == 0 || text[..*at].ends_with(' '))
        .filter_map(count_at)
        .collect::<Vec<_>>()
        .join(", ")
}

/// Returns the counts in the first line that has `part`.
fn counts_beside(part: &str, text: &str) -> String {
    let (_, rest) = text.split_once(part).unwrap_or_default();
    counts_in(rest.lines().next().unwrap_or_default())
}

fn parsed(json: &str) -> Result<Value, String> {
    serde_json::from_str(json).map_err(|_| json.to_owned())
}

fn conditions(place: &Place<'_>, answer: &Answer) -> Result<(), String> {
    let found = parsed(&place.kubectl("get release web -o jsonpath={.status.conditions}"))?;
    let of = |type_: &str| found.as_array().unwrap().iter().find(|it| it["type"] == type_);
    let (type_, reason) = answer.condition.unwrap();
    let is_stalled = of("Stalled").is_some_and(|it| it["status"] == "True");
    agrees(of(type_).is_some_and(|it| it["reason"] == reason) && is_stalled == answer.is_stalled, &found)
}

fn columns(place: &Place<'_>, answer: &Answer) -> Result<(), String> {
    let row = squeezed(&place.kubectl("get release web --no-headers"));
    let start = squeezed(&format!("web {} {} web-", answer.columns, answer.reason));
    agrees(row.starts_with(&start), &row)
}

/// Returns the series about the Release.
fn series(place: &Place<'_>, metrics: &str) -> Vec<String> {
    let labels = format!(r#"{{release_namespace="{}",release="web","#, place.name);
    metrics.lines().filter(|it| it.contains(&labels) && !it.ends_with(" 0")).map(str::to_owned).collect()
}

fn metric(place: &Place<'_>, answer: &Answer) -> Result<(), String> {
    let mut states = series(place, &place.scene.metrics());
    states.retain(|it| it.starts_with("solar_release_state{"));
    let end = format!(r#"state="{}"}} 1"#, answer.metric);
    agrees(matches!(&states[..], [only] if only.ends_with(&end)), states.join("\n"))
}

fn alerts(place: &Place<'_>, answer: &Answer) -> Result<(), String> {
    let metrics = place.scene.metrics();
    let mut own = series(place, &metrics);
    // This series covers the whole fleet, so only the reason of this situation is kept.
    if let Some(("RolledOut", reason)) = answer.condition {
        let name = format!(r#"solar_rollouts{{reason="{reason}"}} "#);
        own.extend(metrics.lines().filter(|it| it.starts_with(&name)).map(str::to_owned));
    }
    let query = r#"max by (alertname) (ALERTS{alertstate="firing", alertname=~"Solar(Release|Rollout).*"})"#;
    let expected: Vec<_> = answer.alerts.iter().map(|it| format!(r#"{{alertname="{it}"}}"#)).collect();
    place.scene.alerts(&own.join("\n"), query, &expected)
}

fn status(place: &Place<'_>, answer: &Answer) -> Result<(), String> {
    let name = place.name;
    let (code, printed) = place.scene.run(&format!("status --check -n {name}"));
    let line = printed.lines().find(|it| it.starts_with(&format!("{name}/web "))).unwrap_or_default();
    let workloads = if answer.workloads.is_empty() { "none" } else { answer.workloads };
    let has_line = squeezed(line).ends_with(&squeezed(&format!("{workloads} {}", answer.reason)));
    let offers_diff = printed.contains(&format!("rollout diff {name}/web\n"));
    let needs_review =
        answer.metric == "WaitsForPerson" && answer.condition.is_some_and(|(type_, _)| type_ == "RolledOut");
    agrees(
        code == Some(answer.status)
            && has_line
            && counts_in(line) == answer.workloads
            && offers_diff == needs_review,
        format!("{code:?} {printed}"),
    )
}

fn status_of_release(place: &Place<'_>, answer: &Answer) -> Result<(), String> {
    let (_, printed) = place.scene.run(&format!("status {}/web", place.name));
    let rows = || printed.lines().filter(|it| it.starts_with(&format!("{}/", place.fleet())));
    let states: Vec<_> =
        rows().filter_map(|it| it.split_whitespace().nth(1)).map(str::to_lowercase).collect();
    let has_rows = WORDS.iter().all(|word| match states.iter().filter(|it| it.starts_with(word)).count() {
        0 => !answer.workloads.contains(word),
        count => answer.workloads.contains(&format!("{count} {word}")),
    });
    let reason = printed.lines().nth(1).and_then(|it| it.split(':').next());
    agrees(
        counts_beside("/web", &printed) == answer.workloads && reason == Some(answer.reason) && has_rows,
        &printed,
    )
}

fn trace(place: &Place<'_>, answer: &Answer) -> Result<(), String> {
    let (_, printed) = place.scene.run(&format!("trace {}/web", place.name));
    let own = printed.split("─").next().unwrap_or_default();
    let has_words = own.contains(answer.reason) && counts_beside(" Targets: ", own) == answer.workloads;
    agrees(has_words && !own.contains("Installing"), &printed)?;
    let cause = parsed(&place.scene.run(&format!("trace {}/web -o json", place.name)).1)?["cause"].take();
    let expected = match answer.mood {
        Mood::Fine => None,
        Mood::Waits => Some("waiting"),
        Mood::WaitsForBroken | Mood::Broken => Some("failed"),
    };
    agrees(cause["condition"]["state"].as_str() == expected, &cause)
}

fn rollout_status(place: &Place<'_>, answer: &Answer) -> Result<(), String> {
    let (code, printed) = place.scene.run(&format!("rollout status {}/web --watch=false", place.name));
    let Some(expected) = answer.rollout_status else {
        return agrees(printed.contains("has no spec.rollout"), &printed);
    };
    let start = format!("{}: ", answer.condition.unwrap().1);
    let has_reason = printed.lines().filter(|it| it.starts_with(&start)).count() == 1;
    agrees(
        code == Some(expected) && has_reason && counts_beside("Targets: ", &printed) == answer.workloads,
        format!("{code:?} {printed}"),
    )
}

/// The test exits like a program that cannot start, so nothing is recorded.
fn rollout_check(place: &Place<'_>, answer: &Answer) -> Result<(), String> {
    let (flags, expected) = match answer.check {
        // The command takes a check of its own namespace for a typo if nothing asks for it.
        Check::NotNeeded => ("--timeout 5s --check-namespace platform", 0),
        Check::Waits => ("--timeout 1s", 3),
        Check::Due | Check::Stops => ("--timeout 5s", 1),
    };
    let line = format!("rollout check {}/web smoke {flags} -- sh -c 'exit 127'", place.name);
    let (code, printed) = place.scene.run(&line);
    let is_right = code == Some(expected)
        && printed.contains("Testing revision") == (answer.check == Check::Due)
        && printed.contains("Waiting: ") == (answer.check == Check::Waits)
        && !printed.contains("has no check");
    agrees(is_right, format!("{code:?} {printed}"))
}

fn wait(place: &Place<'_>, answer: &Answer) -> Result<(), String> {
    let (code, printed) = place.scene.run(&format!("wait {}/web --timeout 0", place.name));
    let is_open = answer.condition == Some(("RolledOut", answer.reason));
    let has_reason = !is_open || printed.contains(&format!("  {}: ", answer.reason));
    agrees(code == Some(answer.wait) && has_reason, format!("{code:?} {printed}"))
}

/// Returns the text of `html` from `start` to `end`, with a space for each tag.
fn text_between(html: &str, start: &str, end: &str) -> String {
    let (_, rest) = html.split_once(start).unwrap_or_default();
    let parts = rest.split(end).next().unwrap_or_default().split('<');
    squeezed(&parts.map(|it| it.split_once('>').map_or(it, |(_, text)| text)).collect::<Vec<_>>().join(" "))
}

fn page(place: &Place<'_>, answer: &Answer) -> Result<(), String> {
    let name = place.name;
    let list = place.scene.page(&format!("/releases?name={name}/web"));
    let row = text_between(&list, &format!(r#"href="/releases/{name}/web""#), "</tr>");
    let workloads = if answer.workloads.is_empty() { "none" } else { &answer.workloads.replace(',', "") };
    let end = squeezed(&format!("{workloads} {}", answer.reason));
    agrees(counts_in(&row) == answer.workloads && row.ends_with(&end), &row)?;
    let page = place.scene.page(&format!("/releases/{name}/web"));
    let is_broken = ["failed", "silent"].iter().any(|it| page.contains(&format!(r#"<header class="{it}""#)));
    agrees(is_broken == (answer.mood == Mood::Broken), page.split("<main").last().unwrap_or_default())
}

fn debug(place: &Place<'_>, answer: &Answer) -> Result<(), String> {
    let (name, address) = (place.name, place.scene.debug_address());
    let story = parsed(&place.scene.run(&format!("debug release/{name}/web --address {address} -o json")).1)?;
    let mut conditions = story["conditions"].as_array().into_iter().flatten();
    let installed = conditions.find(|it| it["type"] == "Installed").and_then(|it| it["message"].as_str());
    let counts = counts_in(installed.unwrap_or_default().split(". ").next().unwrap_or_default());
    let waits = &story["waits"];
    let has_reason = waits["links"][0]["state"].as_str().is_some_and(|it| it.ends_with(answer.reason));
    let is_right =
        counts == answer.workloads && has_reason && waits["isBroken"] == (answer.mood == Mood::Broken);
    agrees(is_right, format!("{counts} {waits}"))
}
