//! Completion of the command line: scripts for shells, and answers to kubectl.

use std::ffi::OsString;

use clap::{Args, CommandFactory as _, ValueEnum};
use clap_complete::env::{self, CompleteEnv, EnvCompleter};
use solar_terminal::Terminal;
use solar_terminal::program::{PROGRAM, is_called};

use crate::cli::Cli;

/// The file name under which kubectl calls a program to complete `kubectl solar`.
const FOR_KUBECTL: &str = "kubectl_complete-solar";
/// The variable with which the scripts ask for completions.
const VARIABLE: &str = "SOLAR_COMPLETE";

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

/// Prints the script for a shell. The script asks the program for the candidates.
///
/// # Errors
/// If the script cannot be written.
pub fn run(args: &CompletionsArgs) -> Result<(), String> {
    let shell: &dyn EnvCompleter = match args.shell {
        Shell::Bash => &env::Bash,
        Shell::Zsh => &env::Zsh,
        Shell::Fish => &env::Fish,
    };
    let mut script = Vec::new();
    shell
        .write_registration(VARIABLE, PROGRAM, PROGRAM, PROGRAM, &mut script)
        .map_err(|error| error.to_string())?;
    Terminal::print(&String::from_utf8_lossy(&script));
    Ok(())
}

/// Answers and exits if a shell or kubectl asks for completions.
pub(in crate::cli) fn answer() {
    if is_called(FOR_KUBECTL) {
        Terminal::print(&for_kubectl(std::env::args_os().skip(1)));
        std::process::exit(0);
    }
    CompleteEnv::with_factory(Cli::command).var(VARIABLE).complete();
}

/// Returns the candidates for the last of `words`, in the format that kubectl reads: one per line with its description,
/// and then a directive. The directive 4 keeps the shell from offering files.
fn for_kubectl(words: impl Iterator<Item = OsString>) -> String {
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
