//! The time of `build` for many folders, beside the same calls of Helm and kustomize in parallel. The argument is the number
//! of folders, 100 by default. It needs `make tools`. Prints figures and asserts nothing about them.
#![allow(clippy::disallowed_methods, clippy::print_stdout, reason = "a measurement on the machine's clock")]

use std::time::Instant;

use serde_json::json;
use test_bed::{Generation, Registry};
use test_support::repository::{Repository, config_map, release};

const ROUNDS: usize = 5;

fn main() {
    let count: usize = std::env::args().find_map(|argument| argument.parse().ok()).unwrap_or(100);
    let (Some(repository), Some(registry)) =
        (Repository::new(), Registry::builder(Generation::Three).start())
    else {
        return println!(
            "build: skipped, because Helm, kustomize or the registry is missing. Run `make tools`"
        );
    };
    let mut calls = Vec::new();
    for number in 0..count {
        let name = format!("app-{number}");
        calls.push(if number % 2 == 0 { chart(&repository, &name) } else { overlay(&repository, &name) });
    }
    repository.write("../calls", calls.join("\n"));
    repository.commit("Begin");

    let cores = std::thread::available_parallelism().map_or(2, usize::from);
    let time = |line: &str| {
        let began = Instant::now();
        let said = repository.output("sh", &["-c", &format!("{line} 2>&1 >/dev/null")]);
        (began.elapsed().as_secs_f64(), said)
    };
    let mut rows = [const { (Vec::new(), String::new()) }; 3];
    for round in 0..ROUNDS {
        let build =
            format!("solar-controller build -f fleet --plain-http --push oci://{}/{round}", registry.host());
        let lines = [format!("xargs -P {} -L 1 env <../calls", 2 * cores), build.clone(), build];
        for ((times, said), line) in rows.iter_mut().zip(lines) {
            let (seconds, text) = time(&line);
            times.push(seconds);
            *said = text;
        }
    }
    println!("{count} folders, half of them charts and half overlays; medians of {ROUNDS} runs");
    let mut base = None;
    for (title, (mut times, said)) in
        ["Helm and kustomize", "build, first run", "build, second run"].into_iter().zip(rows)
    {
        times.sort_by(f64::total_cmp);
        let median = times[ROUNDS / 2];
        println!(
            "{title:<20}{median:>7.2} s{:>7.2} times  {}",
            median / *base.get_or_insert(median),
            said.trim()
        );
    }
}

fn name_folder(repository: &Repository, name: &str, folder: &str) {
    let spec = json!({ "chart": { "url": format!("file://../{folder}") }, "targetSelector": {} });
    repository.write(&format!("fleet/{name}.yaml"), release(name, spec));
}

/// Writes the chart of `helm create`, and returns the call that packages it.
fn chart(repository: &Repository, name: &str) -> String {
    repository.output("helm", &["create", name]);
    name_folder(repository, name, name);
    format!("helm package {name} --destination ../packages")
}

/// Writes an overlay for ten objects, and returns the call that builds it.
fn overlay(repository: &Repository, name: &str) -> String {
    let files: Vec<_> = (0..10).map(|number| format!("{number}.yaml")).collect();
    for (number, file) in files.iter().enumerate() {
        repository.write(
            &format!("{name}/base/{file}"),
            config_map(&format!("map-{number}"), &format!("owner: {name}")),
        );
    }
    repository.write(&format!("{name}/base/kustomization.yaml"), json!({ "resources": files }).to_string());
    repository.write(&format!("{name}/prod/kustomization.yaml"), "resources: [../base]\nnamePrefix: prod-");
    name_folder(repository, name, &format!("{name}/prod"));
    format!("kustomize build {name}/prod")
}
