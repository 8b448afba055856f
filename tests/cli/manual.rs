//! The manual inside the program, its examples, and completion.

use std::process::Command;

use clap::error::ErrorKind;
use clap::{CommandFactory as _, Parser as _};
use kube::api::{ApiResource, GroupVersionKind};
use kube_embedded::Server;
use serde_json::{Value, json};
use solar_controller::cli::Cli;
use solar_controller::manual::{self, PAGES};

use crate::cli::{run, text};

/// The code blocks in one language, each with the name of its page.
fn blocks(language: &str) -> Vec<(&'static str, String)> {
    let pages = PAGES.iter().map(|page| (page.name, page.text));
    let mut blocks = Vec::new();
    for (name, text) in pages.chain([("README", include_str!("../../README.md"))]) {
        for block in text.split("```").skip(1).step_by(2).filter_map(|block| block.strip_prefix(language)) {
            // The closing fence has the indentation of the block.
            let indent = format!("\n{}", block.rsplit('\n').next().unwrap());
            blocks.push((name, block.replace(&indent, "\n")));
        }
    }
    blocks
}

#[tokio::test]
async fn the_api_server_accepts_every_example_without_dropping_a_field() {
    let server = Server::builder().build();
    for crd in solar_api::crds().into_iter().chain(solar_api::package_crds()) {
        server.apply_crd(crd).unwrap();
    }
    let mut applied = 0;
    for (page, block) in blocks("yaml") {
        let documents: Vec<Value> =
            serde_saphyr::from_multiple(&block).unwrap_or_else(|it| panic!("{page}: {it}"));
        for example in documents {
            let Some((group, version)) = example["apiVersion"].as_str().and_then(|it| it.split_once('/'))
            else {
                continue;
            };
            if !["solar.opendefense.cloud", "porch.kpt.dev"].contains(&group) {
                continue;
            }
            // No cluster gets the defaults, so they are checked as the spec of a Release.
            if example["kind"] == solar_build::defaults::KIND {
                let release = json!({ "metadata": { "name": "any" }, "spec": example["spec"] });
                solar_build::check::name_and_fields("Release", &release, "any").unwrap();
                continue;
            }
            let [kind, namespace, name] = ["/kind", "/metadata/namespace", "/metadata/name"].map(|field| {
                example.pointer(field).and_then(Value::as_str).unwrap_or_else(|| panic!("{page}: {field}"))
            });
            // The API server only gets what `build` makes of it.
            if example["spec"]["chart"]["url"].as_str().is_some_and(|url| url.starts_with("file://")) {
                let mut example = example.clone();
                example["spec"]["chart"]["url"] = "oci://registry.example/chart".into();
                solar_build::check::name_and_fields(kind, &example, namespace).unwrap();
                continue;
            }
            let wanted =
                json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": namespace } });
            server.install(wanted).unwrap();
            let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, kind));
            let (root, plural) = (&resource.api_version, resource.plural.replace("resourceses", "resources"));
            let uri =
                format!("/apis/{root}/namespaces/{namespace}/{plural}?dryRun=All&fieldValidation=Strict");
            let request = http::Request::post(uri).header("content-type", "application/json");
            let request = request.body(example.to_string().into_bytes()).unwrap();
            let answer = server.client("default").request::<Value>(request).await;
            assert!(answer.is_ok(), "{page}: {kind} {name}: {answer:?}");
            applied += 1;
        }
    }
    assert!(applied >= 12, "only {applied} examples were found");
}

#[test]
fn every_command_in_the_manual_has_valid_arguments() {
    let mut parsed = 0;
    for (page, block) in blocks("console") {
        for line in block.replace("\\\n", " ").lines() {
            let Some(command) = line.strip_prefix("$ solar-controller ") else { continue };
            let words = shlex::split(command).unwrap_or_else(|| panic!("{page}: {line}"));
            let words: Vec<_> =
                words.into_iter().take_while(|word| !word.starts_with(['|', '<', '>', '&'])).collect();
            if let [docs, address] = &words[..]
                && docs == "docs"
            {
                assert!(manual::read(address).is_ok(), "{page}: {line}");
            }
            if let Err(error) = Cli::try_parse_from(["solar-controller".to_owned()].into_iter().chain(words))
            {
                let is_answer = matches!(error.kind(), ErrorKind::DisplayHelp | ErrorKind::DisplayVersion);
                assert!(is_answer, "{page}: {line}: {error}");
            }
            parsed += 1;
        }
    }
    assert!(parsed >= 20, "only {parsed} commands were found");
}

#[test]
fn docs_prints_the_pages_a_page_or_a_section() {
    let list = text(&run(&["docs"]).stdout);
    assert!(
        list.starts_with("Handbook:\n  concepts ") && list.contains("\nOptional topics:\n  teams "),
        "{list}"
    );
    let page = text(&run(&["docs", "target"]).stdout);
    assert!(
        page.starts_with("# Target\n") && page.contains("| `spec.renderRegistryRef` | [reference]"),
        "{page}"
    );
    assert!(!page.contains("<!--"), "{page}");
    let section = text(&run(&["docs", "troubleshoot#targets-fail"]).stdout);
    assert!(section.starts_with("## Targets fail\n") && !section.contains("\n## "), "{section}");
    for (address, named) in [("tragets", "Try target"), ("troubleshoot#targetsfail", "targets-fail")] {
        let refused = run(&["docs", address]);
        assert_eq!(refused.status.code(), Some(1));
        assert!(text(&refused.stderr).contains(named), "{refused:?}");
    }
}

#[test]
fn docs_finds_the_section_about_a_word() {
    for (word, address) in [
        ("undo", "undo"),
        ("restore", "restore"),
        ("rollout", "rollouts"),
        ("referencegrant", "grants"),
        ("secrets", "secrets"),
        ("freeze", "week#freeze"),
        ("hotfix", "week#hotfix"),
        ("rollback", "week#rollback"),
        ("availability", "design#the-componentversion-controller-availability"),
        ("token bucket", "design#the-registry-actor-and-its-token-bucket"),
        ("render-art", "design#naming-rules"),
        ("HeldBack", "target#releasesrendered"),
        ("SolarReleaseHeld", "troubleshoot#a-release-does-not-reach-a-cluster"),
    ] {
        let words: Vec<_> = ["docs"].into_iter().chain(word.split(' ')).collect();
        let found = text(&run(&words).stdout);
        assert!(found.starts_with(&manual::read(address).unwrap()), "{word}: {found}");
    }
    assert_eq!(manual::look_up("docs/README.md"), Ok(manual::contents()));
}

#[test]
fn the_short_help_is_a_summary_and_the_long_help_has_all_flags_under_headings() {
    for command in Cli::command().get_subcommands() {
        let inner = command.get_subcommands().map(|it| vec![command.get_name(), it.get_name(), "-h"]);
        for words in inner.chain([vec![command.get_name(), "-h"]]) {
            let help = text(&run(&words).stdout);
            assert!(help.contains("Usage:") && help.split_whitespace().count() < 400, "{help}");
        }
    }
    let help = text(&run(&["run", "--help"]).stdout);
    for part in ["\nLeader election:\n", "--lease-duration", "Each namespace needs one connection"] {
        assert!(help.contains(part), "{part}: {help}");
    }
}

#[test]
fn the_help_groups_the_commands_and_each_command_has_its_own() {
    for words in [["--help"], ["-h"], ["help"]] {
        let help = text(&run(&words).stdout);
        assert!(help.contains("\nFor everyone:\n  status "), "{help}");
    }
    let help = text(&run(&["help", "status"]).stdout);
    assert!(help.contains("--check") && !help.contains("For everyone"), "{help}");
}

#[test]
fn bash_completes_commands_and_flags() {
    let script = text(&run(&["completions", "bash"]).stdout);
    let ask = r#"function=$(complete -p solar-controller | sed 's/.*-F \([^ ]*\).*/\1/')
        COMP_WORDS=(solar-controller "$@"); COMP_CWORD=$#; COMP_TYPE=9
        $function solar-controller "${COMP_WORDS[$#]}" "${COMP_WORDS[$#-1]}"; echo "${COMPREPLY[@]}""#;
    let folder = std::path::Path::new(env!("CARGO_BIN_EXE_solar-controller")).parent().unwrap();
    let script = format!("PATH='{}':$PATH\n{script}", folder.display());
    for (words, expected) in [
        (&["tr"][..], "trace\n"),
        (&["status", "--kubec"], "--kubeconfig\n"),
        (&["docs", "trou"], "troubleshoot\n"),
    ] {
        let output = Command::new("bash").args(["-c", &format!("{script}\n{ask}"), "-"]).args(words).output();
        assert_eq!(text(&output.unwrap().stdout), expected);
    }
    assert!(text(&run(&["completions", "zsh"]).stdout).starts_with("#compdef solar-controller"));
    assert!(text(&run(&["completions", "fish"]).stdout).contains("--command solar-controller"));
}

#[test]
fn kubectl_completes_the_plugin() {
    let Some(kubectl) = test_bed::tool("kubectl") else { return };
    let folder = tempfile::tempdir().unwrap();
    for name in ["kubectl-solar", "kubectl_complete-solar"] {
        std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_solar-controller"), folder.path().join(name)).unwrap();
    }
    for (words, expected) in
        [(&["tr"][..], "trace"), (&["docs", "trou"], "troubleshoot"), (&["completions", "z"], "zsh")]
    {
        let mut command = Command::new(&kubectl);
        command
            .args(["__completeNoDesc", "solar"])
            .args(words)
            .env("PATH", folder.path())
            .env("HOME", folder.path());
        assert_eq!(text(&command.output().unwrap().stdout), format!("{expected}\n:4\n"));
    }
}
