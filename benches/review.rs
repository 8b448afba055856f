//! The time and the memory of `plan` without a cluster, for a change to one of 50 Releases. The argument is the number of
//! Targets, 1,000 by default. The last rows repeat the first with the stages in a defaults.yaml. It needs `make tools`. If `BASELINE` names another build of the program, the two take turns.
//! Prints figures and asserts nothing about them.
#![allow(clippy::disallowed_methods, clippy::print_stdout, reason = "a measurement on the machine's clock")]

use std::ffi::{OsStr, OsString};
use std::os::unix::fs::PermissionsExt as _;
use std::process::Stdio;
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
    repository.replace("apps/app-0/map.yaml", "text: a", "text: b");

    let (bin, log) = (repository.outside.path().join("bin"), repository.outside.path().join("calls"));
    repository.write(
        "../bin/helm",
        format!("#!/bin/sh\necho >>{}\nexec {} \"$@\"\n", log.display(), helm.display()),
    );
    std::fs::set_permissions(bin.join("helm"), std::fs::Permissions::from_mode(0o755)).unwrap();
    let path = format!("{}:{}", bin.display(), repository.output("printenv", &["PATH"]).trim());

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
    repository.write("apps/app-0/new.yaml", config_map("new", "text: a"));
    row("plan --render, a new object", &["--render"], all);
    let role = "apiVersion: rbac.authorization.k8s.io/v1\nkind: ClusterRole\nmetadata: {name: new}\n";
    repository.write("apps/app-0/new.yaml", role);
    row("the same without a namespace", &["--render"], all);

    std::fs::remove_file(repository.root.join("apps/app-0/new.yaml")).unwrap();
    write_releases(&repository, true);
    repository.commit("Move the stages to the defaults");
    repository.replace("apps/app-0/map.yaml", "text: a", "text: b");
    row("plan with defaults", &[], own);
    row("plan --render with defaults", &["--render"], own);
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
