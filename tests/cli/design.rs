//! The commands on the pages `design` and `dev`, typed into a shell beside a running `dev`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use solar_controller::manual;
use tempfile::TempDir;
use test_bed::wait_until;

use super::{Dev, text};

/// The last line of an output that a page has shortened.
const LEFT_OUT: &str = "...";

/// A command, and the lines that a page shows below it.
struct Step {
    command: String,
    shown: Vec<String>,
}

/// Returns the commands of a page or a section, in order.
fn steps(address: &str) -> Vec<Step> {
    let page = manual::read(address).unwrap().replace("\\\n", "");
    let mut steps: Vec<Step> = Vec::new();
    let blocks = page.split("```").filter_map(|block| block.strip_prefix("console\n"));
    for line in blocks.flat_map(str::lines) {
        match line.strip_prefix("$ ") {
            Some(command) => steps.push(Step { command: command.to_owned(), shown: Vec::new() }),
            None => steps.last_mut().unwrap().shown.push(line.to_owned()),
        }
    }
    steps
}

impl Step {
    /// Returns whether the page describes this output.
    fn describes(&self, output: &str) -> bool {
        let has_counts = [" debug ", "/metrics "].iter().any(|it| self.command.contains(it));
        let mut printed = output.lines().map(|line| plain(line, has_counts));
        let shown = self.shown.iter().take_while(|line| *line != LEFT_OUT);
        shown.map(|line| plain(line, has_counts)).all(|line| printed.next() == Some(line))
            && (self.shown.last().is_some_and(|line| line == LEFT_OUT) || printed.next().is_none())
    }
}

/// Replaces what differs in each run: column widths, ages, hashes, and with `has_counts` all numbers but the limit in "3 of 20".
fn plain(line: &str, has_counts: bool) -> Vec<&str> {
    let mut words: Vec<&str> = Vec::new();
    for word in line.split([' ', '-', '"']).filter(|word| !word.is_empty()) {
        let is_hash = word.len() == 8 && word.chars().all(|it| it.is_ascii_hexdigit());
        let is_age = word.ends_with(['s', 'm']) && word.starts_with(|it: char| it.is_ascii_digit());
        let is_count = has_counts && word.parse::<u32>().is_ok() && words.last() != Some(&"of");
        words.push(if is_hash || is_age || is_count { "ANY" } else { word });
    }
    words
}

/// A second terminal, in which the printed `export` has run.
struct Terminal {
    dev: Dev,
    folder: TempDir,
    /// The folders of the programs.
    path: Vec<PathBuf>,
    registry: String,
}

impl Terminal {
    fn open(tools: &[&str]) -> Option<Self> {
        let tools = tools.iter().map(|name| test_bed::tool(name)).collect::<Option<Vec<_>>>()?;
        let programs = [env!("CARGO_BIN_EXE_solar-controller").into()].into_iter().chain(tools);
        let mut path: Vec<_> = programs.map(|it: PathBuf| it.parent().map(Path::to_owned).unwrap()).collect();
        path.extend(std::env::split_paths(&std::env::var_os("PATH").unwrap_or_default()));
        let folder = tempfile::tempdir().unwrap();
        let registry = format!("127.0.0.1:{}", test_bed::free_port());
        let dev = Dev::start_at(&folder.path().join("dev"), &registry, &[]);
        let export = dev.printed.iter().find(|line| line.starts_with("  export ")).unwrap();
        fs::write(folder.path().join("variables"), export).unwrap();
        Some(Self { dev, folder, path, registry })
    }

    /// Runs a command, and keeps the variables that it sets. Returns its output, or everything about its failure.
    fn run(&self, command: &str) -> Result<String, String> {
        let metrics = self.dev.printed.iter().find_map(|line| line.strip_prefix("Metrics on ")).unwrap();
        let command = command.replace("127.0.0.1:5000", &self.registry);
        let command = command.replace("http://127.0.0.1:PORT/metrics", metrics);
        let script = format!(". ./variables; set -ao pipefail; {command} && export -p > variables");
        let mut shell = Command::new("bash");
        shell.args(["-c", &script]).current_dir(self.folder.path()).stdin(Stdio::null()).env_clear();
        shell.env("PATH", std::env::join_paths(&self.path).unwrap()).env("HOME", self.folder.path());
        let ran = shell.output().unwrap();
        if ran.status.success() { Ok(text(&ran.stdout)) } else { Err(format!("{ran:?}")) }
    }

    /// Runs each command. One with an output on the page only reads, and is repeated until the controller has caught up.
    fn follow(&self, steps: &[Step]) {
        for step in steps {
            let command = step.command.trim_end_matches(" --watch");
            let mut output = Ok(String::new());
            let waited = wait_until("the output is as the page shows", || {
                output = self.run(command);
                step.shown.is_empty() || output.as_ref().is_ok_and(|it| step.describes(it))
            });
            assert!(waited.is_ok() && output.is_ok(), "{command}: {output:?}");
        }
    }
}

#[test]
fn an_output_may_only_differ_in_what_changes_with_each_run() {
    for (command, shown, output, expected) in [
        ("kubectl get", "a-0a1b2c3d  True 9s", "a-ffffffff True   2m10s", true),
        ("kubectl get", "a True", "a False", false),
        ("kubectl get", "a 1", "a 2", false),
        ("kubectl get", "a", "a\nb", false),
        ("kubectl get", "a\nb", "a", false),
        ("kubectl get", "a\n...", "a\nb", true),
        ("solar-controller debug | grep", "0 of 20 tokens", "7 of 20 tokens", true),
        ("solar-controller debug | grep", "0 of 20 tokens", "0 of 30 tokens", false),
    ] {
        let step = Step { command: command.to_owned(), shown: shown.lines().map(str::to_owned).collect() };
        assert_eq!(step.describes(output), expected, "{shown:?} and {output:?}");
    }
}

#[test]
fn the_commands_of_the_design_page_show_what_it_says() {
    let Some(terminal) = Terminal::open(&["kubectl", "curl", "jq"]) else { return };
    let steps = steps("design");
    assert!(steps.len() > 25, "only {} commands were found", steps.len());
    terminal.follow(&steps);
    assert!(terminal.dev.interrupt());
}

#[test]
fn the_page_of_dev_looks_around_and_delivers_a_new_chart() {
    let Some(terminal) = Terminal::open(&["kubectl", "curl", "helm"]) else { return };
    terminal.follow(&steps("dev#look-around"));
    let address = "dev#deliver-a-chart-of-your-own";
    let section = manual::read(address).unwrap().replace("127.0.0.1:5000", &terminal.registry);
    let release = section.split("```").find_map(|block| block.strip_prefix("yaml\n")).unwrap();
    fs::write(terminal.folder.path().join("hello.yaml"), release).unwrap();
    terminal.follow(&steps(address));
    let installed =
        "kubectl wait release/hello -n fleet --for=jsonpath={.status.targets.installed}=4 --timeout=2m";
    terminal.run(installed).unwrap();
}
