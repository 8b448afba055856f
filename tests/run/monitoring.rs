//! The alerts and the dashboard in deploy/monitoring/.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};
use solar_api::conditions::ready::HARMLESS;
use solar_controller::telemetry::metrics::{FAMILIES, Measure};
use solar_core::delivery::reasons::RolloutReason;

/// Labels that Prometheus adds, and the label of histogram buckets.
const ADDED: [&str; 3] = ["namespace", "job", "le"];
const RUNBOOK: &str = "http://127.0.0.1:8082/debug/docs/troubleshoot.md#";

fn file(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(path)
}

fn read(path: &str) -> String {
    std::fs::read_to_string(file(path)).unwrap()
}

fn yaml(path: &str) -> Value {
    serde_saphyr::from_str(&read(path)).unwrap()
}

fn list(value: &Value) -> &[Value] {
    value.as_array().unwrap()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

fn alerts() -> Vec<Value> {
    let rule = yaml("deploy/monitoring/prometheus-rule.yaml");
    list(&rule["spec"]["groups"]).iter().flat_map(|group| list(&group["rules"]).to_vec()).collect()
}

/// A query of the dashboard, and the legend of its series.
struct Query {
    expression: String,
    legend: String,
}

/// The queries of all panels, with values for the variables.
fn queries() -> Vec<Query> {
    let dashboard: Value = serde_json::from_str(&read("deploy/monitoring/dashboard.json")).unwrap();
    let panels = list(&dashboard["panels"]).iter().filter(|panel| panel["type"] != "row");
    let targets = panels.flat_map(|panel| list(&panel["targets"]));
    let queries = targets.map(|target| {
        let expression = text(&target["expr"]).replace("$__rate_interval", "5m");
        let expression = expression.replace("$namespace", ".*").replace("$job", ".*");
        Query { expression, legend: text(&target["legendFormat"]).to_owned() }
    });
    queries.collect()
}

/// Runs promtool in a folder with these files.
fn promtool(arguments: &[&str], files: &[(&str, String)]) -> Option<Result<(), String>> {
    let promtool = test_bed::tool("promtool")?;
    let folder = tempfile::tempdir().unwrap();
    for (name, text) in files {
        std::fs::write(folder.path().join(name), text).unwrap();
    }
    let output = Command::new(promtool).args(arguments).current_dir(&folder).output().unwrap();
    let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    Some(if output.status.success() { Ok(()) } else { Err(printed) })
}

/// JSON is valid YAML, too.
fn rules(rules: Vec<Value>) -> String {
    json!({ "groups": [{ "name": "tested", "rules": rules }] }).to_string()
}

#[test]
fn the_alerts_pass_their_unit_tests() {
    let files = |alerts| {
        [("alerts.yaml", rules(alerts)), ("alerts.test.yaml", read("deploy/monitoring/alerts.test.yaml"))]
    };
    let test = |alerts| promtool(&["test", "rules", "alerts.test.yaml"], &files(alerts));
    let Some(result) = test(alerts()) else { return };
    assert_eq!(result, Ok(()));
    let impatient = alerts().into_iter().map(|mut alert| {
        alert["for"] = json!("0m");
        alert
    });
    let failed = test(impatient.collect()).unwrap().unwrap_err();
    assert!(failed.contains("FAILED"), "{failed}");
}

#[test]
fn every_alert_has_a_unit_test_in_which_it_fires() {
    let tests = yaml("deploy/monitoring/alerts.test.yaml");
    let cases = list(&tests["tests"]).iter().filter_map(|test| test["alert_rule_test"].as_array()).flatten();
    let fires = cases.filter(|case| case["exp_alerts"].as_array().is_some_and(|alerts| !alerts.is_empty()));
    let tested: BTreeSet<String> = fires.map(|case| text(&case["alertname"]).to_owned()).collect();
    let defined: BTreeSet<String> = alerts().iter().map(|alert| text(&alert["alert"]).to_owned()).collect();
    assert_eq!(tested, defined);
}

/// The first line of each section of a page, by anchor.
fn first_lines(page: &str) -> BTreeMap<String, (String, String)> {
    let sections = page.split("\n## ").skip(1);
    let sections = sections.map(|section| {
        let mut lines = section.lines().filter(|line| !line.is_empty());
        let anchor = lines.next().unwrap().to_lowercase().replace(' ', "-");
        let mut line = || lines.next().unwrap_or_default().to_owned();
        (anchor, (line(), line()))
    });
    sections.collect()
}

#[test]
fn every_alert_leads_to_a_section_that_begins_with_a_command() {
    let sections = first_lines(&read("docs/troubleshoot.md"));
    for alert in alerts() {
        let name = text(&alert["alert"]);
        assert!(["critical", "warning", "info"].contains(&text(&alert["labels"]["severity"])), "{name}");
        let annotations = &alert["annotations"];
        assert!(annotations["summary"].is_string() && annotations["description"].is_string(), "{name}");
        let anchor = text(&annotations["runbook_url"]).strip_prefix(RUNBOOK).expect(name);
        assert_eq!(annotations["runbook"], format!("solar-controller docs troubleshoot#{anchor}"), "{name}");
        let (fence, command) = sections.get(anchor).unwrap_or_else(|| panic!("{name}: no section {anchor}"));
        assert_eq!(fence, "```console", "{name}: {anchor}");
        assert!(command.starts_with("$ "), "{name}: {command}");
    }
}

fn is_word(character: char) -> bool {
    character.is_ascii_alphanumeric() || character == '_'
}

/// The label names in `name="value", other=~"value"`.
fn matched_labels(matchers: &str) -> Vec<&str> {
    let outside_quotes = matchers.split('"').step_by(2);
    let names = outside_quotes.flat_map(|part| part.split(|character| !is_word(character)));
    names.filter(|name| !name.is_empty()).collect()
}

/// The metrics of an expression, each with the labels in its braces.
fn selectors(expression: &str) -> Vec<(&str, Vec<&str>)> {
    let starts = expression.match_indices("solar_").map(|(at, _)| &expression[at..]);
    let selectors = starts.map(|rest| {
        let (name, rest) = rest.split_at(rest.find(|character| !is_word(character)).unwrap_or(rest.len()));
        let matchers = rest.strip_prefix('{').and_then(|rest| rest.split_once('}'));
        (name, matchers.map(|(matchers, _)| matched_labels(matchers)).unwrap_or_default())
    });
    selectors.collect()
}

/// The labels in `by (...)`.
fn grouping_labels(expression: &str) -> BTreeSet<&str> {
    let groups = expression.split("by (").skip(1).filter_map(|rest| rest.split(')').next());
    groups.flat_map(|group| group.split(',').map(str::trim)).collect()
}

/// The labels of a metric. Panics if it does not exist.
fn labels_of(metric: &str) -> BTreeSet<&'static str> {
    let is_named = |family: &&solar_controller::telemetry::metrics::Family| match family.measure {
        Measure::Seconds(_) => {
            metric.strip_prefix(family.name).is_some_and(|rest| matches!(rest, "_bucket" | "_sum" | "_count"))
        }
        Measure::Counter | Measure::Gauge => family.name == metric,
    };
    let family = FAMILIES.iter().find(is_named).unwrap_or_else(|| panic!("there is no metric {metric}"));
    family.labels.iter().copied().chain(ADDED).collect()
}

fn assert_known(expression: &str) {
    let selectors = selectors(expression);
    assert!(!selectors.is_empty(), "{expression}");
    let mut known = BTreeSet::new();
    for (metric, matched) in selectors {
        let labels = labels_of(metric);
        for label in matched {
            assert!(labels.contains(label), "{metric} has no label {label}");
        }
        known.extend(labels);
    }
    let unknown: Vec<_> = grouping_labels(expression).difference(&known).copied().collect();
    assert!(unknown.is_empty(), "unknown labels {unknown:?}: {expression}");
}

#[test]
fn alerts_and_dashboard_use_only_metrics_and_labels_that_exist() {
    for alert in alerts() {
        assert_known(text(&alert["expr"]));
    }
    for Query { expression, legend } in queries() {
        assert_known(&expression);
        for label in legend.split("{{").skip(1).filter_map(|rest| rest.split("}}").next()) {
            assert!(
                grouping_labels(&expression).contains(label),
                "no series has the label {label}: {expression}"
            );
        }
    }
}

#[test]
fn names_and_labels_are_found_in_an_expression() {
    let expression = r#"sum by (le, kind) (rate(solar_a_bucket{x="}no", y=~"a|b"}[5m])) / solar_b"#;
    assert_eq!(
        selectors(r#"solar_a{x="1,z", y=~"a|b"} / solar_b"#),
        [("solar_a", vec!["x", "y"]), ("solar_b", vec![])]
    );
    assert_eq!(grouping_labels(expression), BTreeSet::from(["kind", "le"]));
}

#[test]
fn the_dashboard_has_valid_expressions() {
    let recorded = |(number, query): (usize, &Query)| json!({ "record": format!("panel_{number}"), "expr": query.expression });
    let queries = queries();
    assert!(queries.len() > 20);
    let check = |rules| promtool(&["check", "rules", "panels.yaml"], &[("panels.yaml", rules)]);
    let Some(result) = check(rules(queries.iter().enumerate().map(recorded).collect())) else { return };
    assert_eq!(result, Ok(()));
    let broken = json!({ "record": "panel", "expr": "sum by (kind (solar_actors)" });
    assert!(check(rules(vec![broken])).unwrap().is_err());
}

#[test]
fn the_dashboard_shows_no_actors_of_processes_on_standby() {
    let queries = queries();
    let query = queries.iter().find(|query| query.expression.contains("solar_actors{")).unwrap();
    let series = |metric: &str, process: &str, more: &str, values: &str| json!({ "series": format!(r#"{metric}{{namespace="a", job="b", instance="{process}"{more}}}"#), "values": values });
    let queued = r#", kind="Target", state="queued""#;
    let test = json!({ "tests": [{
        "interval": "1m",
        "input_series": [
            series("solar_leader", "leader", "", "1x5"),
            series("solar_leader", "standby", "", "0x5"),
            series("solar_actors", "leader", queued, "2x5"),
            series("solar_actors", "standby", queued, "900x5"),
        ],
        "promql_expr_test": [{
            "expr": query.expression,
            "eval_time": "5m",
            "exp_samples": [{ "labels": r#"{kind="Target", state="queued"}"#, "value": 2 }],
        }],
    }] });
    let result = promtool(&["test", "rules", "test.yaml"], &[("test.yaml", test.to_string())]);
    assert_eq!(result.unwrap_or(Ok(())), Ok(()));
}

#[test]
fn every_panel_has_a_description_a_unit_and_its_own_place() {
    let dashboard: Value = serde_json::from_str(&read("deploy/monitoring/dashboard.json")).unwrap();
    let mut places = BTreeSet::new();
    for panel in list(&dashboard["panels"]) {
        let title = text(&panel["title"]);
        let [x, y, width, height] = ["x", "y", "w", "h"].map(|side| panel["gridPos"][side].as_u64().unwrap());
        assert!(x + width <= 24, "{title}");
        for place in (x..x + width).flat_map(|x| (y..y + height).map(move |y| (x, y))) {
            assert!(places.insert(place), "{title} covers another panel");
        }
        if panel["type"] != "row" {
            assert!(panel["description"].as_str().is_some_and(|text| text.ends_with('.')), "{title}");
            assert!(panel["fieldConfig"]["defaults"]["unit"].is_string(), "{title}");
        }
    }
}

#[test]
fn a_failing_target_is_one_whose_reason_is_not_harmless() {
    let harmless: BTreeSet<&str> = HARMLESS.iter().copied().collect();
    let expressions = alerts().into_iter().map(|alert| text(&alert["expr"]).to_owned());
    let expressions = expressions.chain(queries().into_iter().map(|query| query.expression));
    let mut checked = 0;
    for expression in expressions {
        for reasons in expression.split("reason!~\"").skip(1).filter_map(|rest| rest.split('"').next()) {
            assert_eq!(reasons.split('|').collect::<BTreeSet<_>>(), harmless, "{expression}");
            checked += 1;
        }
    }
    assert!(checked >= 3, "only {checked} expressions select failing Targets");
}

#[test]
fn the_alert_for_stalled_rollouts_has_the_reasons_that_are_stuck() {
    let stuck = RolloutReason::ALL.iter().filter(|it| it.meaning().need.is_stuck());
    let alert = alerts().into_iter().find(|it| it["alert"] == "SolarRolloutStalled").unwrap();
    let reasons = text(&alert["expr"]).split('"').nth(1).unwrap().split('|');
    assert_eq!(reasons.collect::<BTreeSet<_>>(), stuck.map(|it| it.as_str()).collect());
}
