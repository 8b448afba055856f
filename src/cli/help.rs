//! The help: commands in groups by who uses them, flags under headings, a short form for `-h`, and the version.

use std::fmt::Write as _;

use clap::{Arg, Command};

/// Each heading with its commands. A command that this build lacks is left out. clap has no headings for commands.
const GROUPS: [(&str, &[&str]); 5] = [
    ("For trying it out", &["dev"]),
    ("For everyone", &["status", "trace", "activity", "ui", "docs", "completions"]),
    (
        "For application teams",
        &["build", "plan", "apply", "wait", "rollout", "confirm-removal", "accept-content", "package"],
    ),
    (
        "For operators of target clusters",
        &[
            "connect",
            "convert",
            "suspend",
            "resume",
            "bootstrap",
            "agent-account",
            "agent-release",
            "agent",
            "report",
            "export",
            "import",
        ],
    ),
    (
        "For operators of the controller",
        &["init", "run", "doctor", "crds", "debug", "recover", "accept-restore", "render"],
    ),
];

const ELECTION: &str = "Leader election";

/// The headings for the flags of `run` and `dev`. Each has the flags that `-h` shows, and those that only `--help` shows.
const HEADINGS: [(&str, &[&str], &[&str]); 8] = [
    (
        "Cluster and scope",
        &["kubeconfig", "context", "controllers", "watch-namespace", "discovery"],
        &["inherit-labels"],
    ),
    (
        ELECTION,
        &["leader-elect"],
        &[
            "leader-election-name",
            "leader-election-namespace",
            "lease-duration",
            "lease-renew-deadline",
            "lease-retry-period",
        ],
    ),
    (
        "Resources and time limits",
        &["input-memory"],
        &[
            "max-concurrent-reconciles",
            "max-concurrent-renders",
            "render-timeout",
            "render-requeue-delay",
            "shutdown-grace",
            "actor-threads",
        ],
    ),
    (
        "Access to registries",
        &["registry-ca-file"],
        &[
            "registry-binding-strict",
            "artifact-check-interval",
            "registry-check-interval",
            "componentversion-availability-interval",
            "componentversion-availability-grace",
        ],
    ),
    (
        "Removal of workloads and charts",
        &["removal-delay", "max-uninstalls"],
        &["stale-grace", "keep-bootstraps", "unbound-grace", "takeover-wait"],
    ),
    (
        "Git and functions for kpt packages",
        &[],
        &[
            "git-allowed-hosts",
            "git-ca-file",
            "function-runner-address",
            "function-runner-timeout",
            "function-runner-ca-file",
        ],
    ),
    (
        "Addresses to listen on",
        &[],
        &["health-bind-address", "metrics-bind-address", "debug-bind-address", "webhook-bind-address"],
    ),
    (
        "Metrics and logs",
        &["log-format"],
        &[
            "metrics-per-release",
            "metrics-announcements",
            "metrics-secure",
            "metrics-cert-file",
            "metrics-key-file",
        ],
    ),
];

/// A usual call of each command, which ends its help. A command with subcommands shows the first example that is listed for them.
const EXAMPLES: &[&str] = &[
    "status --check -n fleet",
    "trace release/fleet/web",
    "activity -n fleet",
    "ui --context production",
    "docs undo",
    "completions bash",
    "build -R -f fleet/ --push oci://registry.example.com/apps --output rendered/",
    "plan --from-git origin/main -R -f fleet/ --render",
    "apply -R -f fleet/ -n fleet --push oci://registry.example.com/apps --prune",
    "wait -n fleet --timeout 1h",
    "rollout status fleet/web",
    "rollout list -n fleet",
    "rollout history fleet/web",
    "rollout diff fleet/web --render",
    "rollout approve fleet/web --revision r3f9a01c2e",
    "rollout check fleet/web smoke-test --revision r3f9a01c2e --pass",
    "rollout check fleet/web smoke-test -- ./smoke-test.sh",
    "rollout pause fleet/web",
    "rollout resume fleet/web",
    "rollout skip fleet/web edge-7",
    "rollout undo fleet/web",
    "rollout expedite fleet/web --revision r3f9a01c2e --reason \"CVE in the login\"",
    "confirm-removal fleet/db",
    "accept-content fleet/podinfo 6.7.1",
    "render task.yaml -o chart",
    "package render shop",
    "package upgrade --original web-v1 --upstream web-v2 --local shop --output shop-v2",
    "package get https://git.example.com/team/blueprints.git/web@v1 shop",
    "package init shop",
    "package function set-namespace < resource-list.yaml",
    "package pull fleet/web-v1 web",
    "package push web fleet/web-v1 --wait",
    "connect fleet/edge-1 --cluster-context edge-1 --label ring=canary --output fleet/targets",
    "convert --context test --context prod --repository https://git.example.com/platform=. --output fleet/",
    "init --registry registry.example.com/fleet --pull-config ~/pull.json --image registry.example.com/solar-controller:0.1.0",
    "recover --dry-run",
    "bootstrap fleet/edge-1",
    "agent-account fleet/edge-1",
    "agent-release --agent-image IMAGE --output-dir fleet/agent",
    "agent fleet/edge-1 --management-kubeconfig edge-1.kubeconfig",
    "report fleet/edge-1 --context edge-1 --wait",
    "export fleet/edge-1 --strict -o june.tar --since may.tar",
    "import june.tar --to registry.site.example/solar",
    "run --context test",
    "doctor",
    "crds --output-dir crds",
    "debug",
    "accept-restore --all --dry-run",
    "suspend fleet/edge-1 --reason 'disk replacement'",
    "resume -n fleet -l ring=prod",
    "dev",
];

/// Puts a flag of `run` under its heading.
pub(super) fn for_run(flag: Arg) -> Arg {
    let name = flag.get_long().unwrap_or_default();
    let found = HEADINGS.iter().find(|(_, usual, rare)| usual.contains(&name) || rare.contains(&name));
    let Some((heading, _, rare)) = found else { return flag };
    let is_rare = rare.contains(&name);
    flag.help_heading(*heading).hide_short_help(is_rare)
}

/// Puts a flag of `dev` under its heading. Those for leader election have no effect there, and are hidden.
#[cfg(feature = "dev")]
pub(super) fn for_dev(flag: Arg) -> Arg {
    let flag = for_run(flag);
    if flag.get_help_heading() == Some(ELECTION) { flag.hide(true) } else { flag }
}

/// Returns a help text up to its first full stop or semicolon.
fn summary(help: &str) -> &str {
    let end = [". ", "; "].into_iter().filter_map(|stop| help.find(stop)).min();
    &help[..end.unwrap_or(help.len())]
}

/// Lets `-h` show a summary of each flag of `command` and its subcommands. `--help` shows the whole text.
fn with_summaries(command: Command) -> Command {
    command.mut_subcommands(with_summaries).mut_args(|flag| {
        let help = flag.get_help().map(ToString::to_string).unwrap_or_default();
        let short = summary(&help).to_owned();
        if short == help || flag.get_long_help().is_some() {
            flag.help(short)
        } else {
            flag.help(short).long_help(help)
        }
    })
}

/// Returns the text for `--version`. The commit is shortened like those in the changelog.
pub(super) fn version(number: &str, commit: Option<&str>) -> String {
    match commit {
        None | Some("") => number.to_owned(),
        Some(commit) => format!("{number} ({commit:.8})"),
    }
}

/// Adds an example to the help of `command` and its subcommands. `parents` are the commands above it, each followed by a space.
fn with_examples(command: Command, parents: &str) -> Command {
    let path = format!("{parents}{} ", command.get_name());
    let command = command.mut_subcommands(|it| with_examples(it, &path));
    match EXAMPLES.iter().find(|it| format!("{it} ").starts_with(&path)) {
        Some(example) => command.after_help(format!("Example:\n  solar-controller {example}")),
        None => command,
    }
}

/// Returns `program` with a help that lists its commands in groups, and with an example in the help of each.
pub(super) fn grouped(program: Command) -> Command {
    let program = program.mut_subcommands(|command| with_examples(with_summaries(command), ""));
    let (header, literal) = (*program.get_styles().get_header(), *program.get_styles().get_literal());
    let width = program.get_subcommands().map(|command| command.get_name().len()).max().unwrap_or_default();
    let mut groups = String::new();
    // Writing to a String does not fail.
    for (heading, names) in GROUPS {
        let commands: Vec<_> = names.iter().filter_map(|name| program.find_subcommand(*name)).collect();
        if !commands.is_empty() {
            let _ = writeln!(groups, "\n{header}{heading}:{header:#}");
        }
        for command in commands {
            let name = command.get_name();
            let about = command.get_about().map(ToString::to_string).unwrap_or_default();
            let _ = writeln!(groups, "  {literal}{name:width$}{literal:#}  {about}");
        }
    }
    program.help_template(format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n{groups}\n{header}Options:{header:#}\n{{options}}\n\n\
         `help COMMAND` shows all flags of a command, and `COMMAND -h` a summary. `docs` prints the manual."
    ))
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::{GROUPS, HEADINGS, grouped, summary, version};
    use crate::cli::Cli;

    #[test]
    fn every_visible_command_is_in_exactly_one_group() {
        let program = Cli::command();
        let visible = program.get_subcommands().filter(|command| !command.is_hide_set());
        let mut visible: Vec<_> = visible.map(clap::Command::get_name).collect();
        let mut listed: Vec<&str> = GROUPS.iter().flat_map(|(_, names)| names.iter().copied()).collect();
        if !cfg!(feature = "dev") {
            visible.push("dev");
        }
        visible.sort_unstable();
        listed.sort_unstable();
        assert_eq!(listed, visible);
    }

    /// Checks the example of each command below `parent`, which the words in `path` call.
    fn assert_examples(parent: &clap::Command, path: &[String]) {
        for command in parent.get_subcommands().filter(|it| !it.is_hide_set()) {
            let path = [path, &[command.get_name().to_owned()]].concat();
            let help = command.clone().render_long_help().to_string();
            let (_, example) =
                help.split_once("Example:\n").unwrap_or_else(|| panic!("{path:?} has no example"));
            let words = shlex::split(example).unwrap();
            assert!(words.starts_with(&path), "{path:?}: {example}");
            let parsed = Cli::command().try_get_matches_from(words.iter().take_while(|word| *word != "<"));
            assert!(parsed.is_ok(), "{example}: {parsed:?}");
            assert_examples(command, &path);
        }
    }

    #[test]
    fn every_command_has_a_valid_example_in_its_help() {
        assert_examples(&grouped(Cli::command()), &["solar-controller".to_owned()]);
    }

    #[test]
    fn every_flag_of_run_is_under_exactly_one_heading() {
        let program = Cli::command();
        let flags = program.find_subcommand("run").unwrap().get_arguments();
        let mut flags: Vec<_> = flags.filter_map(clap::Arg::get_long).collect();
        let mut listed: Vec<_> =
            HEADINGS.iter().flat_map(|(_, usual, rare)| [*usual, *rare].concat()).collect();
        flags.sort_unstable();
        listed.sort_unstable();
        assert_eq!(listed, flags);
    }

    #[test]
    fn a_summary_ends_at_the_first_full_stop_or_semicolon() {
        for (help, expected) in [
            ("Such as 1.33.2", "Such as 1.33.2"),
            ("A file. It is read; once", "A file"),
            ("A name; all by default. Or none", "A name"),
        ] {
            assert_eq!(summary(help), expected);
        }
    }

    #[test]
    fn the_version_names_the_commit_if_the_build_knows_it() {
        for (commit, expected) in
            [(None, "0.1.0"), (Some(""), "0.1.0"), (Some("0123456789abcdef"), "0.1.0 (01234567)")]
        {
            assert_eq!(version("0.1.0", commit), expected);
        }
    }

    #[test]
    fn the_help_has_the_groups_and_the_options() {
        let help = grouped(Cli::command()).render_help().to_string();
        for part in ["Usage: solar-controller", "\nFor everyone:\n  status           Show the", "--version"] {
            assert!(help.contains(part), "{part}: {help}");
        }
        assert!(!help.contains("Commands:") && !help.contains("\n  reference"), "{help}");
    }
}
