//! Follows docs/handbook/first-cluster.md: saves each of its files, runs each of its commands, and compares the output.
//!
//! Only the two hosts on the page are replaced. The page has no commands for the following, which [`Stage`] provides:
//!
//! - creating the three clusters, and their contexts
//! - installing Flux, for which the model stands in if helm-controller is missing
//! - a registry with the users `USER` and `READER`, and the Helm repository of podinfo
//! - installing the programs, and publishing the images: the controller and the agent run as processes
//! - an empty git repository as the working directory

mod model;
pub(super) mod stage;

use std::path::PathBuf;
use std::sync::mpsc;
use std::thread;

use rustix::process::Signal;
use test_bed::{Guarded, wait_until};

use self::stage::Stage;

/// The programs that the page uses.
const PROGRAMS: [&str; 3] = ["kubectl", "helm", "solar-controller"];
/// Stands for any number of lines.
const LEFT_OUT: &str = "...";
/// Ends the output of a command that the reader has to interrupt.
const CTRL_C: &str = "^C";

/// What the reader of a page saves and types.
#[derive(Debug, Default, PartialEq)]
struct Page {
    /// The name and the content of each file that is saved before the next step.
    files: Vec<(String, String)>,
    steps: Vec<Step>,
}

#[derive(Debug, PartialEq)]
struct Step {
    /// The files that the reader saves first.
    files: Vec<(String, String)>,
    command: String,
    /// The lines that the page shows below it.
    output: Vec<String>,
}

impl Page {
    /// Refuses a kind of code block that the test could not follow.
    fn read(text: &str) -> Result<Self, String> {
        let mut page = Self::default();
        let mut last_code = "";
        for (number, part) in text.split("```").enumerate() {
            if number % 2 == 0 {
                last_code = part.rsplit('`').nth(1).unwrap_or_default();
                page.read_prose(part);
            } else if let Some(block) = part.strip_prefix("console\n") {
                page.read_console(block);
            } else if let Some(block) = part.strip_prefix("yaml\n# ") {
                let (name, content) = block.split_once('\n').unwrap();
                page.files.push((name.to_owned(), content.to_owned()));
            } else if let Some(block) = part.strip_prefix("json\n") {
                page.files.push((last_code.to_owned(), block.to_owned()));
            } else {
                return Err(format!(
                    "a block must be `console`, `json` after its file name, or `yaml` with its file name in a comment: {part}"
                ));
            }
        }
        Ok(page)
    }

    fn add(&mut self, command: &str, output: Vec<String>) {
        self.steps.push(Step { files: std::mem::take(&mut self.files), command: command.to_owned(), output });
    }

    /// Finds the commands that follow the word "run" in a sentence.
    fn read_prose(&mut self, text: &str) {
        let parts: Vec<_> = text.split('`').collect();
        for [before, code] in parts.as_chunks::<2>().0 {
            let is_command = code.split_once(' ').is_some_and(|(program, _)| PROGRAMS.contains(&program));
            if is_command && before.trim_end().to_lowercase().ends_with("run") {
                self.add(code, vec![LEFT_OUT.to_owned()]);
            }
        }
    }

    fn read_console(&mut self, block: &str) {
        assert!(block.starts_with("$ "), "a console block must begin with a command: {block}");
        for line in block.replace("\\\n", "").lines() {
            match line.strip_prefix("$ ") {
                Some(command) => self.add(command, Vec::new()),
                None => self.steps.last_mut().unwrap().output.push(line.to_owned()),
            }
        }
    }
}

/// Replaces revision ids, times, ages and column widths, which differ in each run.
fn plain(line: &str) -> String {
    let word = |word: &str| {
        let is_revision = word
            .trim_end_matches(['`', ','])
            .strip_prefix('r')
            .is_some_and(|it| it.len() == 9 && u64::from_str_radix(it, 16).is_ok());
        let is_time = word.trim_end_matches([',', '.']).parse::<jiff::Timestamp>().is_ok();
        let is_age = word.strip_suffix('s').is_some_and(|it| it.parse::<u32>().is_ok());
        match (is_revision, is_time || is_age) {
            (true, _) => "REVISION".to_owned(),
            (_, true) => "TIME".to_owned(),
            _ => word.to_owned(),
        }
    };
    line.split_whitespace().map(word).collect::<Vec<_>>().join(" ")
}

/// Returns whether the lines `shown` on the page describe the `printed` ones.
fn describes(shown: &[String], printed: &[&str]) -> bool {
    match (shown, printed) {
        ([], _) => printed.is_empty(),
        ([first, rest @ ..], _) if first == LEFT_OUT => {
            (0..=printed.len()).any(|skipped| describes(rest, &printed[skipped..]))
        }
        ([first, rest @ ..], [line, later @ ..]) => plain(first) == plain(line) && describes(rest, later),
        (_, []) => false,
    }
}

/// A command that has been started.
pub(super) struct Running {
    pub child: Guarded,
    /// The file with its standard output and standard error.
    output: PathBuf,
}

impl Running {
    pub fn printed(&self) -> String {
        std::fs::read_to_string(&self.output).unwrap()
    }

    fn has_printed(&self, shown: &[String]) -> bool {
        describes(shown, &self.printed().lines().collect::<Vec<_>>())
    }

    /// Waits for its end, or interrupts it where the page does. Fails if it does not behave as `step` shows.
    fn finish(&mut self, step: &Step, is_broken: impl Fn() -> bool) -> Result<(), String> {
        if let Some((_, shown)) = step.output.split_last().filter(|(last, _)| *last == CTRL_C) {
            let what = "it has printed what the page shows";
            wait_until(what, || self.has_printed(shown) || self.child.ended().is_some() || is_broken())?;
            if self.child.ended().is_some() {
                return Err("it has ended without Ctrl-C".to_owned());
            }
            // A test that was started in the background passes on that SIGINT is ignored.
            self.child.signal(Signal::TERM);
            self.child.wait();
            return self.compare(shown);
        }
        wait_until("it has ended", || self.child.ended().is_some() || is_broken())?;
        match self.child.ended() {
            None => Err("a target cluster has stopped".to_owned()),
            Some(status) if !status.success() => Err(status.to_string()),
            // The page leaves out the output of Helm and git.
            Some(_)
                if step.output.is_empty()
                    && step.command.split(' ').any(|it| it == "helm" || it == "git") =>
            {
                Ok(())
            }
            Some(_) => self.compare(&step.output),
        }
    }

    fn compare(&self, shown: &[String]) -> Result<(), String> {
        if self.has_printed(shown) { Ok(()) } else { Err(format!("the page shows\n{}", shown.join("\n"))) }
    }
}

#[test]
fn every_command_of_the_tutorial_prints_what_the_page_shows() {
    let file = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/handbook/first-cluster.md");
    let page = Page::read(&std::fs::read_to_string(file).unwrap()).unwrap();
    assert!(page.steps.len() >= 15, "only {} commands were found", page.steps.len());
    let Some(stage) = Stage::start() else { return };
    assert!(page.files.is_empty(), "no command follows {:?}", page.files);
    stage.save(".gitconfig", "[user]\nname = test\nemail = test@example.com\n");
    stage.succeeds("git init repository", "git.log");
    thread::scope(|scope| {
        let stage = &stage;
        // A cluster stops when its sender is dropped.
        let clusters = stage.edges.each_ref().map(|edge| {
            let (stop, stopped) = mpsc::channel();
            (stop, scope.spawn(move || stage.play(edge, &stopped)))
        });
        let mut controller = None;
        for (number, step) in page.steps.iter().enumerate() {
            eprintln!("$ {}", step.command);
            for (name, content) in &step.files {
                stage.save(
                    &name.strip_prefix("~/").map_or_else(|| format!("repository/{name}"), str::to_owned),
                    content,
                );
            }
            let mut running =
                stage.spawn(&format!("cd repository && {}", step.command), &format!("step-{number}.log"));
            if let Err(problem) = running.finish(step, || clusters.iter().any(|(_, it)| it.is_finished())) {
                let mut status = stage.spawn("solar-controller status", "status.log");
                status.child.wait();
                let log = controller.as_ref().map(Running::printed).unwrap_or_default();
                let (command, printed, status) = (&step.command, running.printed(), status.printed());
                panic!(
                    "`{command}`: {problem}\n\nIt printed:\n{printed}\nstatus:\n{status}\nThe controller:\n{log}"
                );
            }
            if step.command.starts_with("solar-controller init ") {
                controller = Some(stage.spawn("solar-controller run --leader-elect=false", "controller.log"));
            }
        }
    });
}

#[test]
fn commands_are_found_in_blocks_and_in_sentences() {
    let text = "Add it to `helm push`, or run `helm version`. In `h.json`:\n```json\n{}\n```\n```console\n$ a \\\n b\nc\n...\n$ d\n```\n```yaml\n# e.yaml\nf: g\n```";
    let step = |command: &str, output: &[&str]| Step {
        files: Vec::new(),
        command: command.to_owned(),
        output: output.iter().map(ToString::to_string).collect(),
    };
    let mut steps = vec![step("helm version", &["..."]), step("a  b", &["c", "..."]), step("d", &[])];
    steps[1].files.push(("h.json".to_owned(), "{}\n".to_owned()));
    assert_eq!(
        Page::read(text).unwrap(),
        Page { files: vec![("e.yaml".to_owned(), "f: g\n".to_owned())], steps }
    );
}

#[test]
fn a_block_that_would_not_be_run_is_refused() {
    // Not `should_panic`: any panic keeps the logs of all tests in this program, as if one had failed.
    let refusal = Page::read("```sh\nkubectl get pods\n```").unwrap_err();
    assert!(refusal.starts_with("a block must be `console`"), "{refusal}");
}

#[test]
fn output_may_only_differ_in_ids_times_and_the_lines_that_are_left_out() {
    for (shown, printed, expected) in [
        ("a r8c6465f96 2026-01-01T12:01:30Z, 30s", "a  r3f9a01c2e 2027-02-02T00:00:00Z, 4s", true),
        ("a\n...\nd", "a\nb\nc\nd", true),
        ("...\na", "a", true),
        ("...\na", "a\nb", false),
        ("a", "warning\na", false),
        ("web 2/2", "web 1/2", false),
        ("a", "", false),
    ] {
        let lines: Vec<_> = shown.lines().map(str::to_owned).collect();
        assert_eq!(describes(&lines, &printed.lines().collect::<Vec<_>>()), expected, "{shown} | {printed}");
    }
}
