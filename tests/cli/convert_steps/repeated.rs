//! The whole scripts: their checks, interruptions, and `--undo`. A stand-in for `apply` only creates the Releases.

use std::fs;

use serde_json::{Value, json};
use test_bed::Cluster;

use super::{Site, application, labels, object};

/// Counts the writes that are stored, and fails after the write with the number `$LAST`.
const KUBECTL: &str = r#"#!/bin/sh
PATH=${PATH#*:}
kubectl "$@" || exit
case " $* " in *" --dry-run"* | *" --local "*) ;; *" patch "* | *" annotate "* | *" label "* | *" delete "* | *" create "*)
  echo "$*" >>writes
  [ "$(wc -l <writes)" != "$LAST" ]
esac
"#;

const PROGRAM: &str = r#"#!/bin/sh
case " $* " in
*" --dry-run "*) [ ! -e broken ] ;;
" wait "*" -o json "*) [ ! -e silent ] || echo '{"objects": [{"counts": {"notConfirmed": 1}}]}' ;;
" apply "*) kubectl label --local -f fleet/releases -f fleet/registries.yaml solar.opendefense.cloud/set=fleet -o json >applied.json &&
  kubectl apply -f applied.json ;;
esac
"#;

/// The Kustomization `root` creates the ApplicationSet `all`, which owns the Application `web`.
fn site() -> Option<Site> {
    let definitions = ["application-crd.yaml", "applicationset-crd.yaml", "kustomize-controller-crds"];
    let site = Site::on(Cluster::builder().with_controllers().start()?, &definitions)?;
    let crds = concat!(env!("CARGO_MANIFEST_DIR"), "/crds");
    site.succeed(&format!(
        "mkdir bin && kubectl create namespace fleet && kubectl apply --server-side -f '{crds}'"
    ));
    for (name, text) in [("kubectl", KUBECTL), ("solar-controller", PROGRAM)] {
        fs::write(site.folder.path().join("bin").join(name), text).unwrap();
    }
    let spec =
        json!({ "interval": "1m", "prune": true, "sourceRef": { "kind": "GitRepository", "name": "git" } });
    site.create(&object("kustomize.toolkit.fluxcd.io/v1", "Kustomization", "root", spec));
    let spec = json!({
        "generators": [], "template": { "metadata": {}, "spec": application("any")["spec"] },
        "syncPolicy": { "preserveResourcesOnDeletion": true },
    });
    let mut set = object("argoproj.io/v1alpha1", "ApplicationSet", "all", spec);
    set["metadata"]["labels"] = labels("kustomize");
    site.create(&set);
    let uid = site.succeed("chmod +x bin/* && kubectl get applicationsets all -o jsonpath={.metadata.uid}");
    let mut web = application("web");
    web["metadata"]["ownerReferences"] = json!([{ "apiVersion": "argoproj.io/v1alpha1", "kind": "ApplicationSet", "name": "all", "uid": uid }]);
    site.create(&web);
    // The garbage collector only orphans the Applications that it has seen. It has seen them once it deletes this one.
    web["metadata"]["name"] = "stray".into();
    web["metadata"]["finalizers"] = json!([]);
    web["metadata"]["ownerReferences"][0]["uid"] = "00000000-0000-0000-0000-000000000000".into();
    site.create(&web);
    site.succeed("kubectl wait applications/stray --for=delete --timeout=3m");
    let (code, report) = site.convert();
    assert!(code == Some(0) && report.contains("$ bash fleet/.before-edit.sh\n"), "{report}");
    Some(site)
}

impl Site {
    /// Runs a script from another folder, and interrupts it after its write with the number `last`. Returns its complaint
    /// if it fails, and the number of its writes.
    fn script(&self, line: &str, last: usize) -> (Option<String>, usize) {
        let output =
            self.shell(&format!(": >writes && cd bin && LAST={last} PATH=$PWD:$PATH bash ../fleet/{line}"));
        let writes = fs::read_to_string(self.folder.path().join("writes")).unwrap().lines().count();
        ((!output.status.success()).then(|| String::from_utf8(output.stderr).unwrap()), writes)
    }

    #[track_caller]
    fn assert_refuses(&self, line: &str, why: &str) {
        let (said, writes) = self.script(line, 0);
        assert!(writes == 0 && said.as_ref().is_some_and(|it| it.contains(why)), "{writes} writes: {said:?}");
    }

    /// Interrupts a script after its first write, then after its second, and so on, until it finishes.
    fn stumble_through(&self, line: &str) {
        for last in 1.. {
            let (Some(said), writes) = self.script(line, last) else { return assert!(last > 1) };
            assert_eq!(writes, last, "{said}");
        }
    }

    fn create_target(&self) {
        let create = "kubectl create -f fleet/.targets.yaml && kubectl delete registries charts -n fleet && \
                      kubectl label targets --all -n fleet cluster-";
        self.succeed(&format!("kubectl wait --for=condition=Established crd --all && {create}"));
    }

    /// Returns the specs, the finalizers and the annotations of the old objects.
    fn old_objects(&self) -> Vec<Value> {
        let list = self.succeed("kubectl get kustomizations,applicationsets,applications -o json");
        let list: Value = serde_json::from_str(&list).unwrap();
        let parts =
            |it: &Value| json!([it["spec"], it["metadata"]["finalizers"], it["metadata"]["annotations"]]);
        list["items"].as_array().unwrap().iter().map(parts).collect()
    }
}

#[test]
fn nothing_is_written_unless_all_checks_pass_and_each_script_goes_on_after_an_interruption() {
    let Some(site) = site() else { return };
    let (before, after, root) = (".before-edit.sh", ".after-edit.sh", site.old_objects().remove(0));
    site.assert_refuses(before, "cannot get the label");
    site.create_target();
    site.assert_refuses(".before-edit.sh --dry-run", "Unknown argument --dry-run");
    site.assert_refuses(after, "Let fleet/.before-edit.sh finish first");
    site.succeed("touch broken");
    site.assert_refuses(before, "Checking that the Releases build");
    site.succeed("rm broken && kubectl create -f fleet/releases && kubectl label -f fleet/releases solar.opendefense.cloud/set=fleet");
    site.assert_refuses(before, "Release/all\nThese Releases exist already");
    site.succeed("kubectl delete -f fleet/releases");

    site.stumble_through(before);
    assert_eq!(site.script(before, 0).0, None);
    site.assert_refuses(".before-edit.sh --undo", "The Releases are applied already");
    assert_eq!(
        site.succeed("kubectl get applications,applicationsets -o name"),
        "application.argoproj.io/web\n"
    );

    site.patch(
        "kustomizations root --subresource status",
        &json!({ "status": { "inventory": { "entries": [] } } }),
    );
    site.set_condition("kustomizations root", ["Ready", "True", "ReconciliationSucceeded"]);
    site.succeed("touch silent");
    site.assert_refuses(after, "Not all clusters have reported");
    site.succeed("rm silent");
    site.stumble_through(after);
    assert_eq!(site.old_objects(), [root]);

    // A repetition leaves a later suspension alone.
    site.patch("kustomizations root", &json!({ "spec": { "suspend": true } }));
    assert_eq!(site.script(after, 0).0, None);
    assert_eq!(site.old_objects()[0][0]["suspend"], true);
}

#[test]
fn a_change_during_an_interruption_stops_the_script_and_undo_starts_all_again() {
    let Some(site) = site() else { return };
    site.create_target();
    let old = site.old_objects();
    // The label, the parent, and two writes for the set.
    assert_eq!(site.script(".before-edit.sh", 4).1, 4);
    site.patch("applications web", &json!({ "status": { "sync": { "status": "OutOfSync" } } }));
    site.assert_refuses(".before-edit.sh", "applications/web in default has changed");
    site.patch("applications web", &json!({ "status": null }));
    assert_eq!(site.script(".before-edit.sh", 4).1, 4);
    assert!(site.succeed("kubectl get applications web -o yaml").contains("skip-reconcile"));
    assert_eq!(site.script(".before-edit.sh --undo", 0).0, None);
    assert_eq!(site.old_objects(), old);
    // No controller runs here that would adopt the Application again, so its Release gets another name.
    site.succeed("rm -r fleet/releases");
    let (code, said) = site.convert();
    assert_eq!(code, Some(0), "{said}");
}

#[test]
fn a_set_that_is_leaving_keeps_the_finalizer_that_saves_its_applications() {
    // No garbage collector runs here, so the set stays.
    let Some(site) = Site::with_set(&["web"]) else { return };
    let [stop] =
        site.parts([("before", r#"cluster() { kubectl "${@/--timeout=5m/--wait=false}"; }; stop_all"#)]);
    let finalizers = "kubectl get applicationsets root -o jsonpath={.metadata.finalizers}";
    assert!(site.succeed(&format!("{stop} && {stop} && {finalizers}")).ends_with(r#"["orphan"]"#));
}
