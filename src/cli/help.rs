//! The top-level help, which groups the commands by who uses them. clap has no headings for commands.

use std::fmt::Write as _;

use clap::Command;

/// Each heading with its commands. A command that this build lacks is left out.
const GROUPS: [(&str, &[&str]); 5] = [
    ("For everyone", &["status", "trace", "activity", "ui", "docs", "completions"]),
    (
        "For application teams",
        &["build", "plan", "rollout", "confirm-removal", "accept-content", "render", "package"],
    ),
    (
        "For operators of target clusters",
        &["connect", "bootstrap", "agent-account", "agent", "report", "export", "import"],
    ),
    ("For operators of the controller", &["run", "doctor", "crds", "debug", "accept-restore"]),
    ("For trying it out", &["dev"]),
];

/// A usual call of each command, which ends its help. A command with subcommands shows the first example that is listed for them.
const EXAMPLES: &[&str] = &[
    "status --check -n fleet",
    "trace release/fleet/web",
    "activity -n fleet",
    "ui --context production",
    "docs rollouts#undo",
    "completions bash",
    "build -R -f fleet/ --push oci://registry.example.com/apps --output rendered/",
    "plan --from-git origin/main -R -f fleet/ --targets targets.yaml --render",
    "rollout status fleet/web",
    "rollout list -n fleet",
    "rollout history fleet/web",
    "rollout diff fleet/web --render",
    "rollout approve fleet/web --revision r3f9a01c2e",
    "rollout check fleet/web smoke-test --revision r3f9a01c2e --pass",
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
    "connect fleet/edge-1 --cluster-context edge-1 --agent-image IMAGE",
    "bootstrap fleet/edge-1",
    "agent-account fleet/edge-1",
    "agent fleet/edge-1 --management-kubeconfig edge-1.kubeconfig",
    "report fleet/edge-1 --context edge-1 --wait",
    "export fleet/edge-1 --strict -o june.tar --since may.tar",
    "import june.tar --to registry.site.example/solar",
    "run --context test",
    "doctor",
    "crds --output-dir crds",
    "debug",
    "accept-restore --all --dry-run",
    "dev",
];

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
    let program = program.mut_subcommands(|command| with_examples(command, ""));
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
         `help COMMAND` shows the flags of a command."
    ))
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::{GROUPS, grouped};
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
    fn the_help_has_the_groups_and_the_options() {
        let help = grouped(Cli::command()).render_help().to_string();
        for part in ["Usage: solar-controller", "\nFor everyone:\n  status           Show how", "--version"] {
            assert!(help.contains(part), "{part}: {help}");
        }
        assert!(!help.contains("Commands:") && !help.contains("\n  reference"), "{help}");
    }
}
