//! What `status`, the page and the alert rules make of a fleet that really breaks, in `dev`.

use serde_json::{Value, json};
use solar_explain::triage::Severity;
use test_bed::tool;

use super::scene::{Scene, live, namespace, release, target, until};

/// With this delay, a removal is about to happen for the whole test.
const FLAGS: &[&str] = &["--removal-delay", "1h"];

impl Scene {
    fn status(&self, flags: &[&str]) -> String {
        self.run(&format!("status {}", flags.join(" "))).1
    }

    /// Waits until `edge` runs its Releases in `namespace`, and no rollout is open.
    fn until_installed(&self, namespace: &str) {
        until(
            namespace,
            || self.status(&["-n", namespace, "-o json"]),
            |it| it.contains(r#""installed": 1"#),
        );
        self.succeeds(
            "kubectl",
            &format!("wait releases --all -n {namespace} --for=condition=Ready --timeout=2m"),
        );
    }

    /// Waits until `status` prints exactly one finding for each of `expected`, which is a part of its first line.
    fn until_found(&self, namespace: &str, expected: &[&str]) -> String {
        let has_them = |printed: &str| {
            let is_finding =
                |line: &&str| ["Cause: ", "Waiting: ", "Warning: "].iter().any(|it| line.starts_with(it));
            let found: Vec<_> = printed.lines().filter(is_finding).collect();
            found.len() == expected.len()
                && found.iter().zip(expected).all(|(line, part)| line.contains(part))
        };
        until(&format!("{namespace} has {expected:?}"), || self.status(&["-n", namespace]), has_them)
    }
}

fn has_in_order(text: &str, parts: &[String]) -> bool {
    parts.iter().try_fold(text, |rest, part| Some(rest.split_once(part)?.1)).is_some()
}

/// Returns the Release that is named after `severity`. It has a finding of that severity once it `is_broken`.
fn release_with(severity: Severity, namespace: &str, is_broken: bool) -> Value {
    let mut spec = json!({ "targetSelector": live() });
    match severity {
        Severity::Waiting => {
            spec["rollout"] = json!({ "stages": [{ "name": "all", "approval": "Manual" }] });
            spec["values"] = json!({ "changed": is_broken });
        }
        Severity::Warning => spec = json!({}),
        // Without a limit, a selector would ask for a confirmation.
        Severity::Loss if !is_broken => spec["maxUninstalls"] = "100%".into(),
        _ if !is_broken => {}
        Severity::Outage => spec["values"] = json!({ "simulatedFailure": "out of memory" }),
        Severity::Loss => spec = json!({ "maxUninstalls": "100%" }),
        Severity::Stuck => spec["componentVersionRef"] = json!({ "name": "wbe-1" }),
    }
    release(namespace, severity.as_str(), spec)
}

/// Returns the name and the label `severity` of the alert for a Release. No alert is more urgent than that of a worse finding.
fn alert(severity: Severity) -> (&'static str, &'static str) {
    match severity {
        Severity::Outage => ("SolarReleaseFails", "warning"),
        Severity::Loss => ("SolarReleaseLeaves", "warning"),
        Severity::Stuck => ("SolarReleaseHeld", "warning"),
        Severity::Waiting => ("SolarReleaseWaitsForPerson", "info"),
        Severity::Warning => ("SolarReleaseMissesTargets", "info"),
    }
}

#[test]
fn each_pair_of_severities_shows_in_status_on_the_page_and_in_the_alerts() {
    let Some(scene) = tool("promtool").and_then(|_| Scene::start(FLAGS)) else { return };
    let pairs = Severity::ALL.into_iter().flat_map(|worse| Severity::ALL.map(|other| [worse, other]));
    let pairs: Vec<_> = pairs
        .filter(|[worse, other]| worse < other)
        .map(|it| (it.map(Severity::as_str).join("-"), it))
        .collect();
    let releases = |is_broken| -> Vec<_> {
        pairs.iter().flat_map(|(name, pair)| pair.map(|it| release_with(it, name, is_broken))).collect()
    };
    scene.apply(
        &pairs.iter().flat_map(|(name, _)| namespace(name)).chain(releases(false)).collect::<Vec<_>>(),
    );
    for (name, _) in &pairs {
        scene.until_installed(name);
    }
    scene.apply(&releases(true));

    let (mut series, mut alerts) = (Vec::new(), Vec::new());
    for (name, pair) in &pairs {
        let own = |severity: Severity| format!("{name}/{}", severity.as_str());
        let [worse, other] = pair.map(own);
        let printed = scene.until_found(name, &[&worse, &other]);
        let parts = pair.map(|it| [format!("\n{}\n", it.heading().to_uppercase()), own(it)]);
        assert!(has_in_order(&printed, parts.as_flattened()), "{printed}");

        let parts = pair.map(|it| [format!("<h2>{}</h2>", it.heading()), own(it)]);
        let read = || scene.page(&format!("/?namespace={name}"));
        let has_them = |page: &str| {
            page.split_once("<h2>Rollouts</h2>")
                .is_some_and(|(findings, _)| has_in_order(findings, parts.as_flattened()))
        };
        until(&format!("the page has {parts:?}"), read, has_them);

        for severity in pair {
            let ((alert, urgency), word) = (alert(*severity), severity.as_str());
            let labels = format!(r#"release_namespace="{name}",release="{word}""#);
            series.push(format!(r#"solar_release_findings{{{labels},severity="{word}"}} 1"#));
            alerts.push(format!(r#"{{alertname="{alert}",severity="{urgency}",{labels}}}"#));
        }
    }
    let read = || scene.metrics();
    let metrics =
        until("the metrics have all findings", read, |text| series.iter().all(|it| text.contains(it)));
    let firing = r#"sum without (alertstate) (ALERTS{alertstate="firing", release!=""} or ALERTS{alertstate="firing", severity="critical"})"#;
    scene.alerts(&metrics, firing, &alerts).unwrap();
}

#[test]
fn a_target_with_a_misspelt_label_has_a_warning_until_its_remedy_is_pasted() {
    let Some(scene) = Scene::start(FLAGS) else { return };
    let web = release("typo", "web", json!({ "targetSelector": live() }));
    scene.apply(&[namespace("typo"), vec![web, target("typo", "new", json!({ "evn": "live" }))]].concat());
    let printed = scene.until_found(
        "typo",
        &["Target typo/new: It gets no Release, because no selector matches its labels (evn=live, "],
    );
    let command = printed.lines().find_map(|it| it.strip_prefix("  kubectl ")).unwrap();
    assert_eq!(shlex::split(command).unwrap().join(" "), "label target new -n typo --overwrite env=live");
    scene.succeeds("kubectl", command);
    until(
        "both run the Release",
        || scene.status(&["-n", "typo"]),
        |it| it.contains("2 current") && !it.contains("Warning"),
    );
}

#[test]
fn one_cause_has_one_finding() {
    let Some(scene) = Scene::start(FLAGS) else { return };
    let web = |namespace, is_changed: bool| {
        let stages = json!([{ "name": "canary", "targetSelector": { "matchLabels": { "ring": "canary" } }, "minTargets": 1 }]);
        let spec = json!({ "targetSelector": live(), "rollout": { "stages": stages }, "values": { "changed": is_changed } });
        release(namespace, "web", spec)
    };
    let canary = target("secret", "edge", json!({ "env": "live", "ring": "canary" }));
    let both = ["db", "web"].map(|name| release("label", name, json!({ "targetSelector": live() })));
    let other = target("label", "other", json!({ "env": "live" }));
    scene.apply(&[namespace("label"), both.into(), vec![other]].concat());
    until("both Targets run", || scene.status(&["-n", "label"]), |it| it.matches("2 current").count() == 2);
    scene.succeeds("kubectl", "label target edge -n label --overwrite env=life");
    scene.until_found("label", &["The removal also takes 1 other Release: label/web"]);

    scene.apply(
        &[namespace("stage"), namespace("secret"), vec![canary, web("stage", false), web("secret", false)]]
            .concat(),
    );
    scene.until_installed("stage");
    scene.until_installed("secret");

    scene.until_found("stage", &["stage canary of Release stage/web matches no Target"]);
    scene.apply(&[web("stage", true)]);
    scene.until_found("stage", &["has stopped in stage canary, which has 0 Targets"]);

    scene.succeeds("kubectl", "delete secret charts-push -n platform");
    scene.apply(&[web("secret", true)]);
    scene.succeeds(
        "kubectl",
        "wait release/web -n secret --for=jsonpath={.status.rollout.stall.reason}=Stopped --timeout=2m",
    );
    scene.until_found("secret", &["This also stalls the rollout of Release secret/web"]);
}
