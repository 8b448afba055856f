//! Completion of the command line: scripts for shells, and answers to kubectl.

use std::ffi::OsString;

use clap::builder::PossibleValuesParser;
use clap::{Args, CommandFactory as _, ValueEnum};
use clap_complete::aot;

use super::{Cli, PROGRAM, say};
use crate::manual::PAGES;

/// The file name under which kubectl calls a program to complete `kubectl solar`.
pub(super) const FOR_KUBECTL: &str = "kubectl_complete-solar";

/// Arguments of `completions`.
#[derive(Debug, Args)]
pub struct CompletionsArgs {
    /// The shell that will read the script
    #[arg(value_name = "SHELL")]
    pub shell: Shell,
}

/// A shell.
#[derive(Clone, Copy, Debug, ValueEnum)]
#[allow(missing_docs)]
pub enum Shell {
    Bash,
    Zsh,
    Fish,
}

/// Prints the script for a shell.
pub fn run(args: &CompletionsArgs) {
    let shell = match args.shell {
        Shell::Bash => aot::Shell::Bash,
        Shell::Zsh => aot::Shell::Zsh,
        Shell::Fish => aot::Shell::Fish,
    };
    // The parser accepts more than these names, such as sections.
    let pages = PossibleValuesParser::new(PAGES.iter().map(|page| page.name));
    let mut command =
        Cli::command().mut_subcommand("docs", |docs| docs.mut_arg("page", |it| it.value_parser(pages)));
    let mut script = Vec::new();
    aot::generate(shell, &mut command, PROGRAM, &mut script);
    say(&String::from_utf8_lossy(&script));
}

/// Returns the candidates for the last of `words`, in the format that kubectl reads: one per line with its description,
/// and then a directive. The directive 4 keeps the shell from offering files.
pub(super) fn for_kubectl(words: impl Iterator<Item = OsString>) -> String {
    let mut line: Vec<OsString> = [PROGRAM.into()].into_iter().chain(words).collect();
    if line.len() == 1 {
        line.push(OsString::new());
    }
    let (last, folder) = (line.len() - 1, std::env::current_dir().ok());
    let found = clap_complete::engine::complete(&mut Cli::command(), line, last, folder.as_deref());
    let mut answer = String::new();
    for candidate in found.unwrap_or_default() {
        answer.push_str(&candidate.get_value().to_string_lossy());
        if let Some(help) = candidate.get_help().map(ToString::to_string) {
            answer.extend(["\t", help.lines().next().unwrap_or_default()]);
        }
        answer.push('\n');
    }
    answer + ":4\n"
}
