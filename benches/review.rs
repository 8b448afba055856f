//! The time and the memory of `plan` without a cluster, for a change to one of 50 Releases. The argument is the number of
//! Targets, 1,000 by default. The last rows repeat the first with the stages in a defaults.yaml. It needs `make tools`. If `BASELINE` names another build of the program, the two take turns.
//! Then it compares `plan --render` with Helm alone, for a Release with a hostname for each Target.
//! Prints figures and asserts nothing about them.
#![allow(clippy::disallowed_methods, clippy::print_stdout, reason = "a measurement on the machine's clock")]

use std::ffi::{OsStr, OsString};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use test_support::repository::{Repository, config_map, object, release};

const RELEASES: usize = 50;
const ROUNDS: usize = 5;

fn main() {
    let count: usize = std::env::args().find_map(|argument| argument.parse().ok()).unwrap_or(1_000);
    let (Some(repository), Some(helm)) = (Repository::new(), test_bed::tool("helm")) else {
        return println!("review: skipped, because Helm or kustomize is missing. Run `make tools`");
    };
    write_targets(&repository, count);
    write_releases(&repository, false);
    repository.commit("Begin");
    repository.replace("apps/app-1/map.yaml", "text: a", "text: b");

    let log = repository.outside.path().join("calls");
    let path = with_wrapper(&repository, &helm, &format!("echo >>{}", log.display()));

    println!("{count} Targets with {RELEASES} Releases each, of which one changes; medians of {ROUNDS} runs");
    let baseline = std::env::var_os("BASELINE").map(|program| ("baseline", program));
    let builds: Vec<_> = baseline.into_iter().chain([("this build", "solar-controller".into())]).collect();
    // The baseline may not know defaults.
    let (all, own) = (&builds[..], &builds[builds.len() - 1..]);
    let row = |title: &str, flags: &[&str], builds: &[(&str, OsString)]| {
        let mut runs = vec![Vec::new(); builds.len()];
        for _ in 0..ROUNDS {
            for ((_, program), runs) in builds.iter().zip(&mut runs) {
                std::fs::write(&log, "").unwrap();
                let (took, peak) = measure(&repository, program, &path, flags);
                runs.push((took, peak, std::fs::read(&log).unwrap().len()));
            }
        }
        for ((build, _), mut runs) in builds.iter().zip(runs) {
            runs.sort_unstable();
            let (took, peak, calls) = runs[ROUNDS / 2];
            let (took, peak) = (took.as_secs_f64(), peak >> 10);
            println!("{title:<30}{build:<11}{took:>6.2} s{peak:>5} MiB{calls:>4} calls of Helm");
        }
    };
    row("plan", &[], all);
    row("plan --render", &["--render"], all);
    repository.write("apps/app-1/new.yaml", config_map("new", "text: a"));
    row("plan --render, a new object", &["--render"], all);
    let role = "apiVersion: rbac.authorization.k8s.io/v1\nkind: ClusterRole\nmetadata: {name: new}\n";
    repository.write("apps/app-1/new.yaml", role);
    row("the same without a namespace", &["--render"], all);

    std::fs::remove_file(repository.root.join("apps/app-1/new.yaml")).unwrap();
    write_releases(&repository, true);
    repository.commit("Move the stages to the defaults");
    repository.replace("apps/app-1/map.yaml", "text: a", "text: b");
    row("plan with defaults", &[], own);
    row("plan --render with defaults", &["--render"], own);

    repository.commit("Change one Release");
    repository.replace("apps/app-0/map.yaml", "text: a", "text: b");
    beside_helm("an edit of a folder", &repository, &helm);
    repository.commit("Change a Release with hostnames");
    repository.output("helm", &["create", "apps/shop"]);
    repository.write("apps/shop/templates/map.yaml", config_map("shop", "host: '{{ .Values.host }}'"));
    let spec = json!({
        "chart": { "url": "file://../apps/shop" },
        "targetSelector": {},
        "targetNamespace": "shop",
        "valuesFromTarget": [{ "from": "userdata.site", "to": "host" }],
    });
    repository.write("fleet/shop.yaml", release("shop", spec));
    beside_helm("a new Helm chart", &repository, &helm);
}

/// Returns a PATH on which each call of Helm first runs `script`.
fn with_wrapper(repository: &Repository, helm: &Path, script: &str) -> String {
    let bin = repository.outside.path().join("bin");
    repository.write("../bin/helm", format!("#!/bin/sh\n{script}\nexec {} \"$@\"\n", helm.display()));
    std::fs::set_permissions(bin.join("helm"), std::fs::Permissions::from_mode(0o755)).unwrap();
    format!("{}:{}", bin.display(), repository.output("printenv", &["PATH"]).trim())
}

/// Records the calls of Helm that `plan --render` makes. Then prints the time of the plan, and of those calls on all cores.
fn beside_helm(title: &str, repository: &Repository, helm: &Path) {
    let (record, program) = (tempfile::tempdir().unwrap(), OsStr::new("solar-controller"));
    let script = format!(
        r#"[ "$1" = template ] && copy=$(mktemp -d {}/XXXXXXXX) && cp ./*.* "$copy" && printf '%s\n' "$@" >"$copy/arguments""#,
        record.path().display()
    );
    measure(repository, program, &with_wrapper(repository, helm, &script), &["--render"]);
    let (planned, peak) =
        measure(repository, program, repository.output("printenv", &["PATH"]).trim(), &["--render"]);

    let calls: Vec<_> = record.path().read_dir().unwrap().map(|it| it.unwrap().path()).collect();
    let (count, calls, began) = (calls.len(), Mutex::new(calls), Instant::now());
    let next = || calls.lock().unwrap().pop();
    std::thread::scope(|scope| {
        for _ in 0..=std::thread::available_parallelism().unwrap().get() {
            scope.spawn(|| {
                while let Some(folder) = next() {
                    let arguments = std::fs::read_to_string(folder.join("arguments")).unwrap();
                    let mut command = Command::new(helm);
                    command.args(arguments.lines()).current_dir(&folder).env_clear().env("HOME", &folder);
                    assert!(
                        command.output().unwrap().status.success(),
                        "Helm has failed in {}",
                        folder.display()
                    );
                }
            });
        }
    });
    let (planned, alone, peak) = (planned.as_secs_f64(), began.elapsed().as_secs_f64(), peak >> 10);
    println!(
        "{title}, with a hostname for each Target: {planned:.1} s and {peak} MiB, {:.2} times the {alone:.1} s of its {count} calls \
         of Helm",
        planned / alone
    );
}

fn write_targets(repository: &Repository, count: usize) {
    let registry = json!({ "hostname": "registry.example", "solarSecretRef": { "name": "push" } });
    repository.write("fleet/registry.yaml", object("Registry", "charts", registry));
    for number in 0..count {
        let spec = json!({ "renderRegistryRef": { "name": "charts" }, "userdata": { "site": format!("site-{number}") } });
        let mut target: Value =
            serde_json::from_str(&object("Target", &format!("edge-{number}"), spec)).unwrap();
        target["metadata"]["labels"] = json!({ "ring": if number % 100 == 0 { "canary" } else { "prod" } });
        repository.write(&format!("fleet/targets/{number}.yaml"), serde_saphyr::to_string(&target).unwrap());
    }
}

/// Half of the Releases take a value from each Target. All have an override and stages.
fn write_releases(repository: &Repository, has_defaults: bool) {
    let canary = json!({ "matchLabels": { "ring": "canary" } });
    let rollout = json!({ "stages": [{ "name": "canary", "targetSelector": canary }] });
    if has_defaults {
        repository.defaults("fleet", &json!({ "rollout": rollout }));
    }
    for number in 0..RELEASES {
        let name = format!("app-{number}");
        repository.write(&format!("apps/{name}/map.yaml"), config_map(&name, "text: a, site: '${SITE}'"));
        let mut spec = json!({
            "chart": { "url": format!("file://../apps/{name}") },
            "targetSelector": {},
            "targetNamespace": name,
            "overrides": [{ "targetSelector": canary, "values": { "variables": { "SITE": "canary" } } }],
            "values": { "variables": { "SITE": "any" } },
        });
        if !has_defaults {
            spec["rollout"] = rollout.clone();
        }
        if number % 2 == 0 {
            spec["valuesFromTarget"] = json!([{ "from": "userdata.site", "to": "variables.SITE" }]);
        }
        repository.write(&format!("fleet/{name}.yaml"), release(&name, spec));
    }
}

/// Returns the time of one run, and its peak memory in KiB.
fn measure(repository: &Repository, program: &OsStr, path: &str, flags: &[&str]) -> (Duration, u64) {
    let mut command = repository.command(program.to_str().unwrap());
    command.args(["plan", "--from-git", "HEAD", "-R", "-f", "fleet"]).args(flags).env("PATH", path);
    let (began, mut peak) = (Instant::now(), 0);
    let mut child = command.stdout(Stdio::null()).spawn().unwrap();
    loop {
        let status = std::fs::read_to_string(format!("/proc/{}/status", child.id())).unwrap_or_default();
        let found = status
            .lines()
            .find_map(|line| line.strip_prefix("VmHWM:")?.trim().strip_suffix(" kB")?.parse().ok());
        peak = found.unwrap_or(peak);
        if let Some(status) = child.try_wait().unwrap() {
            assert_eq!(status.code(), Some(1), "the plan has failed, or has found no change");
            return (began.elapsed(), peak);
        }
        std::thread::sleep(Duration::from_millis(5));
    }
}
