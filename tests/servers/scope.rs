//! `run` with only some namespaces or some controllers.

use std::collections::BTreeSet;

use test_support::test_cluster::{ServerKind, TestCluster, name};

use crate::servers::pipeline::until_settled;

fn texts(of: impl IntoIterator<Item = String>) -> BTreeSet<String> {
    of.into_iter().collect()
}

pub fn only_the_namespaces_in_watch_namespace_are_watched(kind: ServerKind) {
    let Some(cluster) = TestCluster::new(kind, "scope") else { return };
    cluster.install_examples();
    let [fleet, platform] = ["fleet", "platform"].map(|namespace| cluster.namespace(namespace));
    let mut program = cluster.run("narrow", &["--watch-namespace", &fleet]);
    cluster.until(
        "the Target reports that the Registry's namespace is not watched",
        Some(&program.log),
        || {
            let condition = cluster.condition("targets/edge-1", "RegistryResolved");
            condition.is_some_and(|[_, reason, _]| reason == "NotWatched")
        },
    );
    program.signal(test_bed::Signal::TERM);
    assert_eq!(cluster.exit_code(&mut program), Some(0));

    let both = format!("{platform},{fleet}");
    let mut program = cluster.run("wide", &["--watch-namespace", &both, "--watch-namespace", &fleet]);
    until_settled(&cluster, &program.log);
    cluster.until("the process is ready", Some(&program.log), || program.health("/readyz").0 == 200);
    // The real API server logs a watch when it ends.
    program.signal(test_bed::Signal::TERM);
    assert_eq!(cluster.exit_code(&mut program), Some(0));
    for (who, expected) in [("narrow", texts([fleet.clone()])), ("wide", texts([fleet, platform]))] {
        let watched =
            || cluster.requests(who).into_iter().filter(|it| it.verb == "watch").map(|it| it.namespace);
        cluster.until("the watches are logged", None, || watched().count() > 0);
        cluster.until("all watches are logged", None, || texts(watched()) == expected);
    }
}

pub fn only_the_selected_controllers_run_and_only_their_kinds_are_watched(kind: ServerKind) {
    let Some(cluster) = TestCluster::new(kind, "part") else { return };
    cluster.install_examples();
    let program = cluster.run("run", &["--controllers", "Release,ReleaseBinding"]);
    cluster.until("the process is ready", Some(&program.log), || program.health("/readyz").0 == 200);
    cluster.until("Releases are reconciled", Some(&program.log), || {
        let releases = cluster.list("releases");
        !releases.is_empty()
            && releases.iter().all(|release| {
                let path = format!("releases/{}", name(release));
                cluster.condition(&path, "ComponentVersionResolved").is_some()
            })
    });
    for target in cluster.list("targets") {
        assert_eq!(target["status"]["observedGeneration"], -1, "{target}");
        assert!(target["metadata"]["finalizers"].is_null(), "{target}");
    }
    let listed = cluster.requests("run").into_iter().filter(|it| it.verb == "list").map(|it| it.resource);
    let needed =
        ["componentversions", "referencegrants", "releasebindings", "releases", "rolloutchecks", "targets"];
    assert_eq!(texts(listed), texts(needed.map(ToOwned::to_owned)));
}
