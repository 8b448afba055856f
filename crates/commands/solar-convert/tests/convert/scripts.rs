//! The two scripts as programs. Their work on a real API server is in `tests/cli/convert_steps.rs` of the root crate.

use std::fs;
use std::process::{Command, Output};

use serde_json::{Value, json};
use solar_core::access::host::normalise;

use super::argo::application;
use super::flux::{WEB, cluster, helm_release, kustomization};
use super::{CONFIG_MAP, Outcome, object, options};

const SCRIPTS: [&str; 2] = [".before-edit.sh", ".after-edit.sh"];
const FILES: [(&str, &str); 2] = [("root/a.yaml", CONFIG_MAP), ("shop/a.yaml", CONFIG_MAP)];
const HOSTILE: [&str; 7] =
    ["a'$(touch hit)`touch hit`\"", "done", "~/a *", "a\\", "‘a’", "a=1-2", "a;touch hit #"];

/// Runs `lines` in place of the `main` of a script, with `kubectl` as a function that has this body.
fn run(outcome: &Outcome, script: &str, kubectl: &str, lines: &str) -> Output {
    let folder = tempfile::tempdir().unwrap();
    let functions = outcome.files[script].strip_suffix("main \"$@\"\n").unwrap();
    fs::write(folder.path().join("script"), format!("{functions}kubectl() {{ {kubectl}; }}\n{lines}\n"))
        .unwrap();
    let output = Command::new("bash").arg("script").current_dir(&folder).output().unwrap();
    assert!(!folder.path().join("hit").exists());
    output
}

/// Has each kind of parent, and `name` wherever a name can be.
fn with_name(name: &str) -> Outcome {
    let child = format!("a{name}");
    let ids =
        [format!("{child}_helm.toolkit.fluxcd.io_HelmRelease"), format!("{child}__PersistentVolumeClaim")];
    let checks = json!({ "unknown": true, "healthChecks": [{ "kind": "HelmRelease", "name": child }] });
    let root = kustomization("root", checks, &[&ids[0], &ids[1], "all_argoproj.io_ApplicationSet"]);
    let mut web = helm_release(&child, json!({}));
    web["status"] = json!({ "lastAttemptedRevision": name, "helmChart": format!("{name}/{child}") });
    let mut shop = application("shop", json!({}), json!({}));
    shop["metadata"]["ownerReferences"] = json!([{ "kind": "ApplicationSet", "name": "all" }]);
    let set =
        object("ApplicationSet", "all", json!({ "syncPolicy": { "preserveResourcesOnDeletion": true } }));
    let mut options = options();
    (options.push, options.output) = (Some(name.to_owned()), options.directory.join(name));
    Outcome::with(&options, &[(name, cluster(&[root, web, set, shop]))], &FILES)
}

#[test]
fn both_scripts_pass_shellcheck_whatever_the_names_are() {
    if Command::new("shellcheck").arg("--version").output().is_err() {
        assert!(std::env::var_os("CI").is_none(), "CI installs shellcheck");
        return eprintln!("skipped: shellcheck is missing");
    }
    let alone = [("prod", cluster(&[helm_release("web", json!({}))]))];
    let mut unconfirmed = options();
    unconfirmed.all_clusters = false;
    let family =
        [("prod", cluster(&[kustomization("root", json!({}), &[WEB]), helm_release("web", json!({}))]))];
    let outcomes = [Outcome::of(&alone, &[]), Outcome::with(&unconfirmed, &family, &FILES)];
    let folder = tempfile::tempdir().unwrap();
    for outcome in outcomes.into_iter().chain([&*HOSTILE.concat(), "done", "~/a\\"].map(with_name)) {
        for script in SCRIPTS {
            fs::write(folder.path().join(script), &outcome.files[script]).unwrap();
        }
        let output = Command::new("shellcheck")
            .args(SCRIPTS)
            .current_dir(&folder)
            .env("LC_ALL", "C.UTF-8")
            .output()
            .unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stdout));
    }
}

#[test]
fn foreign_text_reaches_kubectl_as_one_word() {
    for name in HOSTILE {
        let outcome = with_name(name);
        let kubectl = r#"printf '<%s>' "$@" >&2"#;
        for (script, function, expected) in [
            (SCRIPTS[0], "stop_all", format!("<persistentvolumeclaims><a{name}>")),
            (SCRIPTS[1], "delete_all", format!("<-n><{}><helmcharts", name.split('/').next().unwrap())),
        ] {
            let output = run(&outcome, script, kubectl, function);
            let said = String::from_utf8(output.stderr).unwrap();
            assert!(output.status.success() && said.starts_with(&format!("<--context><{name}>")), "{said}");
            assert!(said.contains(&expected), "{expected}: {said}");
        }
    }
}

#[test]
fn the_script_and_the_controller_give_a_host_the_same_form() {
    let outcome = with_name("prod");
    let hosts = [
        "registry.example.com",
        "oci://Registry.example.com:443/",
        "http://a.example:80",
        "HTTPS://a.example:5000//",
        "a.example:8080",
        "docker.io",
        "index.docker.io/v1/",
        "https://index.docker.io/v2",
        "registry-1.docker.io:443",
        "index.docker.io.example",
        "[::1]:443",
        "localhost:5000",
    ];
    let output =
        run(&outcome, SCRIPTS[0], "false", &format!("printf '%s\\n' '{}' | normalise", hosts.join("' '")));
    assert_eq!(String::from_utf8(output.stdout).unwrap().lines().collect::<Vec<_>>(), hosts.map(normalise));
}

#[test]
fn a_version_of_flux_that_cannot_run_the_releases_is_refused() {
    let rules = json!([{ "apiVersion": "a/v1", "kind": "A", "current": "true" }]);
    let with = |object: Value| Outcome::of(&[("prod", cluster(&[object]))], &FILES);
    let plain = with(helm_release("web", json!({})));
    let checking = with(helm_release("web", json!({ "healthCheckExprs": rules })));
    let decryption = json!({ "decryption": { "provider": "sops", "secretRef": { "name": "keys" } } });
    let decrypting = with(kustomization("shop", decryption, &["a__ConfigMap"]));
    for (outcome, version, field, complaint) in [
        (&plain, "", "", ""),
        (&plain, "v2.6.4", "", ""),
        (&plain, "v2.7.5", "", ""),
        (&plain, "v2.7.10", "", ""),
        (&plain, "v2.5.1", "", "Flux 2.6 or newer"),
        (&plain, "v2.7.4", "", "2.7.5 or newer"),
        (&plain, "v2.8.2+vendor.1", "array", "2.9.3 or newer"),
        (&checking, "v2.8.3", "array", ""),
        (&checking, "v2.7.5", "", "need Flux 2.8, which prod lacks: web"),
        (&decrypting, "", "", "need Flux 2.8, which prod lacks: shop"),
    ] {
        let kubectl = format!("case $* in *deployments*) echo {version} ;; *) echo {field} ;; esac");
        let output = run(outcome, SCRIPTS[0], &kubectl, "check_flux");
        let said = String::from_utf8(output.stderr).unwrap();
        assert!(
            output.status.success() == complaint.is_empty() && said.contains(complaint),
            "{version}: {said}"
        );
    }
}

#[test]
fn only_the_helm_chart_that_flux_has_made_is_deleted() {
    let mut web = helm_release("web", json!({}));
    web["status"] = json!({ "helmChart": "flux-system/flux-system-web" });
    let mut db =
        object("HelmRelease", "db", json!({ "chartRef": { "kind": "OCIRepository", "name": "db" } }));
    db["status"] = json!({ "helmChart": "flux-system/own" });
    let source = object(
        "OCIRepository",
        "db",
        json!({ "url": "oci://registry.example.com/db", "ref": { "tag": "1.0.0" } }),
    );
    let outcome = Outcome::of(&[("prod", cluster(&[web, db, source]))], &[]);
    let calls = outcome.calls("delete_all");
    assert!(calls[0].ends_with(" db web"), "{calls:?}");
    assert_eq!(calls[1..], ["on prod delete_chart flux-system flux-system-web"]);
}

#[test]
fn the_steps_of_a_large_fleet_fit_on_a_screen_and_their_file_has_the_whole_edit() {
    let names: Vec<_> = (0..40).map(|it| format!("site-{it}")).collect();
    let site = |name: &str| {
        let teams: Vec<_> = (0..20).map(|it| format!("team-{it}")).collect();
        let ids: Vec<_> = teams.iter().map(|it| format!("{it}_helm.toolkit.fluxcd.io_HelmRelease")).collect();
        let root = kustomization(
            "root",
            json!({ "path": name }),
            &ids.iter().map(String::as_str).collect::<Vec<_>>(),
        );
        let releases =
            teams.iter().map(String::as_str).chain(["alone"]).map(|it| helm_release(it, json!({})));
        cluster(&releases.chain([root]).collect::<Vec<_>>())
    };
    let outcome = Outcome::of(&names.iter().map(|it| (&**it, site(it))).collect::<Vec<_>>(), &[]);
    let steps = outcome.printed.split_once("Nothing has changed").unwrap().1;
    assert!(steps.lines().count() == 6 && steps.contains("2. Edit git as fleet/.steps.txt says"), "{steps}");
    outcome.assert_says(&[
        "$ bash fleet/.before-edit.sh\n",
        "root in site-39, remove HelmRelease flux-system/team-0, HelmRelease flux-system/team-1, ",
        "pipeline that applies it, remove HelmRelease flux-system/alone, HelmRepository flux-system/charts (site-0, ",
        "$ bash fleet/.after-edit.sh\n",
    ]);
    assert_eq!(outcome.files[".steps.txt"].matches("/team-").count(), 40 * 20);
}

#[test]
fn the_edit_names_the_folder_of_a_parent_as_seen_from_the_working_directory() {
    let mut options = options();
    options.repositories[0].folder = "/repo/vendor/apps".into();
    let objects = [kustomization("root", json!({}), &[WEB]), helm_release("web", json!({}))];
    Outcome::with(&options, &[("prod", cluster(&objects))], &[]).assert_says(&[
        ".gitkeep:\n  - From Kustomization flux-system/root in vendor/apps/root, remove HelmRelease",
    ]);
}
