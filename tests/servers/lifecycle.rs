//! A controller process from start to end: what it does, what it reports, and what it leaves.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use solar_controller::telemetry::metrics::FAMILIES;
use test_support::program::{self, Program};
use test_support::test_cluster::{ServerKind, TestCluster};

use crate::servers::availability::until_available;
use crate::servers::idle::is_idle;
use crate::servers::metrics::Scraped;
use crate::servers::permissions;
use crate::servers::pipeline::{delete_everything, until_settled};
use crate::servers::webhook::hang_updates_of;

fn number(count: usize) -> f64 {
    u32::try_from(count).unwrap().into()
}

fn scrape(program: &Program) -> Scraped {
    let (code, text) = program::get(&program.metrics, "/metrics");
    assert_eq!(code, 200);
    Scraped::read(&text)
}

/// Whether there were reconciles and all actors are idle or passivated.
fn all_idle(program: &Program) -> bool {
    let scraped = scrape(program);
    let actors = scraped.sum("solar_actors", &[]);
    scraped.sum("solar_reconciles_total", &[]) > 0.0
        && actors.to_bits() == scraped.sum("solar_actors", &[("state", "idle")]).to_bits()
}

pub fn run_renders_reports_metrics_shuts_down_and_continues_after_a_restart(kind: ServerKind) {
    let Some(cluster) = TestCluster::new(kind, "life") else { return };
    // No check is due a second time during this test.
    let seldom = ["--componentversion-availability-interval", "24h"];
    let mut program = cluster.run("run", &seldom);
    cluster.install_examples();
    cluster.install_descriptor();
    let binding = json!({
        "apiVersion": "solar.opendefense.cloud/v1alpha1",
        "kind": "RegistryBinding",
        "metadata": { "name": "charts" },
        "spec": {
            "targetRef": { "name": "lab", "namespace": cluster.namespace("fleet") },
            "registryRef": { "name": "charts" },
        },
    });
    cluster.ensure(&cluster.solar("platform", "registrybindings"), &binding);
    until_settled(&cluster, &program.log);
    until_available(&cluster, &program.log, "described-1.0.0");
    cluster.until("the process is ready", Some(&program.log), || {
        program.health("/readyz") == (200, "ok\n".to_owned())
    });
    assert_eq!(program.probe("/healthz"), (200, "ok\n".to_owned()));
    assert_eq!(program.probe("/livez").0, 200);
    assert_eq!(program.probe("/metrics").0, 404);
    let log = program.log.text();
    let line = program.log.started_line().unwrap();
    assert_eq!(line["version"], env!("CARGO_PKG_VERSION"));
    assert_eq!(line["controllers"], "all");
    assert!(!log.contains("this must be the only controller"), "{log}");

    assert_metrics(&cluster, &program);

    program.signal(test_bed::Signal::TERM);
    assert_eq!(cluster.exit_code(&mut program), Some(0));
    let events = format!("/apis/events.k8s.io/v1/namespaces/{}/events", cluster.namespace("fleet"));
    let events = cluster.get(&events).unwrap()["items"].as_array().cloned().unwrap();
    let reasons: BTreeSet<_> = events.iter().map(|event| event["reason"].to_string()).collect();
    assert!(reasons.contains("\"BootstrapReady\""), "{reasons:?}");

    // The second process finds the results of the first: nothing is pushed again, and everything can be
    // deleted.
    let pushes = cluster.registry_writes();
    let mut program = cluster.run("run", &seldom);
    cluster.until("the process is ready", Some(&program.log), || program.health("/readyz").0 == 200);
    cluster.until("all actors are idle", Some(&program.log), || all_idle(&program));
    assert_eq!(cluster.registry_writes(), pushes);
    cluster.delete(&cluster.solar("platform", "registrybindings/charts"), "Background");
    delete_everything(&cluster, &program.log);
    // The controller does not manage descriptors.
    let left: Vec<_> = cluster.store.all_tags().into_keys().map(|(_, tag)| tag).collect();
    assert_eq!(left, ["1.0.0"]);
    program.signal(test_bed::Signal::INT);
    assert_eq!(cluster.exit_code(&mut program), Some(0));
    permissions::assert_minimal(&cluster, "run");
}

/// Every metric family is in the table, and the values match what happened.
fn assert_metrics(cluster: &TestCluster, program: &Program) {
    cluster.until("the process is idle", Some(&program.log), || {
        all_idle(program) && is_idle(cluster, program, 0)
    });
    let scraped = scrape(program);
    let table: BTreeMap<_, _> = FAMILIES.iter().map(|family| (family.name, family)).collect();
    for (name, kind) in &scraped.types {
        let family = table.get(name.as_str()).unwrap_or_else(|| panic!("{name} is not in the table"));
        assert_eq!(kind, family.measure.as_str(), "{name}");
        let labels: BTreeSet<String> = family.labels.iter().map(ToString::to_string).collect();
        assert_eq!(scraped.labels(name), labels, "{name}");
    }
    for name in [
        "solar_actors",
        "solar_api_requests_total",
        "solar_availability_check_lag_seconds",
        "solar_availability_checks_in_flight",
        "solar_availability_checks_total",
        "solar_availability_queue",
        "solar_availability_tokens",
        "solar_barrier_fallbacks_total",
        "solar_build_info",
        "solar_gate_queue",
        "solar_gate_slots_in_use",
        "solar_oci_requests_total",
        "solar_push_duration_seconds",
        "solar_reconcile_duration_seconds",
        "solar_reconciles_total",
        "solar_render_duration_seconds",
        "solar_render_queue",
        "solar_render_slots_in_use",
        "solar_renders_total",
        "solar_wakes_total",
    ] {
        assert!(scraped.types.contains_key(name), "{name} is missing");
    }

    let is = |name: &str, labels: &[(&str, &str)], wanted: usize| {
        let sum = scraped.sum(name, labels);
        assert!((sum - number(wanted)).abs() < 0.5, "{name} {labels:?}: {sum} instead of {wanted}");
    };
    is("solar_build_info", &[("version", env!("CARGO_PKG_VERSION"))], 1);
    // The three other versions have no digest, so they are not checked.
    is("solar_availability_checks_total", &[("result", "available")], 1);
    is("solar_availability_checks_total", &[], 1);
    is("solar_availability_check_lag_seconds_count", &[], 1);
    cluster.until("the token bucket is full again", Some(&program.log), || {
        (scrape(program).sum("solar_availability_tokens", &[]) - 20.0).abs() < 0.5
    });
    for (kind, plural) in [
        ("Target", "targets"),
        ("RenderTask", "rendertasks"),
        ("RenderArtifact", "renderartifacts"),
        ("ComponentVersion", "componentversions"),
        ("Release", "releases"),
        ("ReleaseBinding", "releasebindings"),
    ] {
        // Some actors have been passivated. That of a replaced task may outlive its object for a moment.
        cluster.until(&format!("no {kind} has an actor after its deletion"), Some(&program.log), || {
            scrape(program).sum("solar_actors", &[("kind", kind)]) <= number(cluster.count(plural)) + 0.5
        });
        assert!(
            scraped.sum("solar_reconciles_total", &[("kind", kind), ("result", "success")]) >= 1.0,
            "{kind}"
        );
    }
    let passes = scraped.sum("solar_reconciles_total", &[]);
    let timed = scraped.sum("solar_reconcile_duration_seconds_count", &[]);
    assert!(passes > 0.0 && (passes - timed).abs() < 0.5, "{passes} {timed}");
    // A job that waits for another push of the same tag renders again when it continues, but each chart is
    // pushed once.
    let rendered = scraped.sum("solar_renders_total", &[("result", "success")]);
    assert!(rendered + 0.5 > number(cluster.count("rendertasks")), "{rendered}");
    is("solar_render_slots_in_use", &[], 0);
    // The server's request log is the reference. It is written a moment after the answer.
    for (verb, kind, plural) in [
        ("create", "RenderArtifact", "renderartifacts"),
        ("create", "RenderTask", "rendertasks"),
        ("list", "Target", "targets"),
        ("get", "Secret", "secrets"),
        ("patch", "Release", "releases"),
    ] {
        // Scraped each time, because a late reconcile may send another request.
        let counted = || scrape(program).sum("solar_api_requests_total", &[("verb", verb), ("kind", kind)]);
        assert!(counted() > 0.5, "{verb} {plural}");
        cluster.until("the server has logged as many requests", Some(&program.log), || {
            let asked = cluster.requests("run");
            let sent = asked.iter().filter(|asked| asked.verb == verb && asked.resource == plural);
            (number(sent.count()) - counted()).abs() < 0.5
        });
    }
    let codes = scraped.values("solar_api_requests_total", "code");
    assert!(codes.contains("200") && codes.contains("201"), "{codes:?}");
    assert!(
        scraped.sum("solar_api_requests_total", &[("verb", "watch"), ("kind", "Target"), ("code", "200")])
            >= 1.0
    );
    // A late binding replaces a Target's first bootstrap chart.
    let pushes = scraped.sum("solar_oci_requests_total", &[("operation", "push_manifest"), ("code", "201")]);
    let created = scraped.sum("solar_api_requests_total", &[("verb", "create"), ("kind", "RenderArtifact")]);
    assert!((number(cluster.count("renderartifacts"))..=created).contains(&pushes), "{pushes} of {created}");
}

/// The embedded API server would erase the field as soon as the CRD changes.
#[test]
fn an_outdated_crd_erases_nothing_and_stops_deliveries_until_it_is_replaced() {
    let Some(cluster) = TestCluster::without_crds(ServerKind::Real, "outdated") else { return };
    cluster.install_crds();
    cluster.install_examples();
    let release = cluster.fleet("releases/web-next");
    let rollout = json!({ "stages": [{ "name": "all" }] });
    cluster.patch(&release, &json!({ "spec": { "rollout": rollout } }));
    let crd = solar_api::crds().into_iter().find(|crd| crd.spec.names.kind == "Release").unwrap();
    let current = json!({ "spec": crd.spec });
    let older = serde_json::from_str(&current.to_string().replace("\"rollout\":", "\"other\":")).unwrap();
    let serve = |crd: &Value| {
        cluster.patch(
            "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/releases.solar.opendefense.cloud",
            crd,
        );
        cluster.until("the CRD is served", None, || {
            let document =
                cluster.get("/openapi/v3/apis/solar.opendefense.cloud/v1alpha1").unwrap_or_default();
            solar_fleet::outdated_in_openapi(&document).is_empty() == (*crd == current)
        });
    };
    let has_rollout = || cluster.get(&release).is_some_and(|it| it["spec"]["rollout"].is_object());

    serve(&older);
    let program = cluster.run("run", &[]);
    let until = |what: &str, level: &dyn Fn() -> bool| cluster.until(what, Some(&program.log), level);
    until("only Releases are not listed", &|| {
        program.health("/readyz") == (503, "Release is not listed yet\n".into())
    });
    until("the field is named", &|| program.log.text().contains("is outdated, and lacks spec.rollout"));
    assert!(cluster.tags().is_empty());
    let mut status = test_support::program::program();
    status.args(["rollout", "status", "web-next", "-n", &cluster.namespace("fleet"), "--kubeconfig"]);
    let said = String::from_utf8(status.arg(cluster.path("kubeconfig")).output().unwrap().stderr).unwrap();
    assert!(said.contains("CRD releases.solar.opendefense.cloud: it is outdated"), "{said}");
    serve(&current);
    until("the Targets are ready", &|| cluster.all_ready() && has_rollout());

    // The same while it runs. No write of the Release may be on its way when the CRD is replaced. Its Targets have no
    // agents, so the rollout stops. After that, the controller does not write the Release again.
    until("the rollout has stopped for both Targets", &|| {
        cluster.get(&release).is_some_and(|it| it["status"]["rollout"]["stages"][0]["silent"] == 2)
    });
    serve(&older);
    // The Release loses a Target, so its status would be written.
    cluster.delete(&cluster.fleet("releasebindings/staging-web-next"), "Background");
    let is_held = |request: &str| {
        program.log.text().lines().any(|line| line.contains(request) && line.contains("is outdated"))
    };
    until("the write of the Release is held", &|| is_held("patch Release "));
    cluster.patch(&cluster.fleet("targets/edge-1"), &json!({ "spec": { "userdata": { "site": "oslo" } } }));
    until("the delivery is held", &|| is_held("create RenderTask "));
    serve(&current);
    until("the Targets are ready again", &|| cluster.all_ready() && has_rollout());
}

pub fn a_missing_crd_is_reported_and_blocks_only_the_kinds_that_need_it(kind: ServerKind) {
    let Some(cluster) = TestCluster::without_crds(kind, "missing") else { return };
    let missing = |kind: &str| ["Component", "RegistryBinding"].contains(&kind);
    cluster.install_crds_of(|kind| !missing(kind));
    cluster.install_examples_of(|kind| !missing(kind));
    let mut program = cluster.run("run", &[]);
    cluster.until("Releases are reconciled", Some(&program.log), || {
        let condition = cluster.condition("releases/web-next", "ComponentVersionResolved");
        condition.is_some_and(|[status, ..]| status == "True")
    });
    // Each namespace is listed separately.
    let says = |text: &str| {
        let (code, said) = program.probe("/readyz");
        code == 503 && said == text
    };
    let waits = "Component is not listed yet\nRegistryBinding is not listed yet\n";
    cluster.until("/readyz names both kinds", Some(&program.log), || says(waits));
    assert_eq!(program.probe("/healthz").0, 200);
    let told = || program.log.text().matches("install the definitions of crds/").count();
    cluster.until("every watch has reported its missing definition", Some(&program.log), || told() == 4);
    for target in cluster.list("targets") {
        assert_eq!(target["status"]["observedGeneration"], -1, "{target}");
        assert!(target["metadata"]["finalizers"].is_null(), "{target}");
    }

    cluster.install_crds_of(|kind| kind == "RegistryBinding");
    until_settled(&cluster, &program.log);
    assert!(says("Component is not listed yet\n"));
    cluster.install_crds_of(|kind| kind == "Component");
    cluster.until("the process is ready", Some(&program.log), || program.health("/readyz").0 == 200);
    assert_eq!(told(), 4, "logged once for each kind and namespace: {}", program.log.text());
    program.signal(test_bed::Signal::TERM);
    assert_eq!(cluster.exit_code(&mut program), Some(0));
}

pub fn the_first_signal_waits_for_running_reconciles_and_the_second_exits_at_once(kind: ServerKind) {
    let Some(cluster) = TestCluster::new(kind, "signals") else { return };
    cluster.install_examples();
    // Reconciles of Releases wait for the answer to their first write.
    hang_updates_of(&cluster, "releases");
    let mut program = cluster.run("run", &["--shutdown-grace", "10m"]);
    cluster.until("the reconciles of all Releases wait", Some(&program.log), || {
        let scraped = scrape(&program);
        let running = scraped.sum("solar_actors", &[("kind", "Release"), ("state", "running")]);
        let passes = scraped.sum("solar_gate_slots_in_use", &[]);
        running + 0.5 > number(cluster.count("releases")) && passes >= running
    });
    program.signal(test_bed::Signal::TERM);
    cluster.until("the process is not ready any more", Some(&program.log), || {
        program.health("/readyz") == (503, "stopping\n".to_owned())
    });
    assert_eq!(program.probe("/healthz").0, 200);
    assert!(program.ended().is_none());
    program.signal(test_bed::Signal::INT);
    assert_eq!(cluster.exit_code(&mut program), Some(130));
}
