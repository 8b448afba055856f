//! `solar-controller docs`: prints the manual.

use clap::Args;
use clap_complete::engine::{ArgValueCandidates, CompletionCandidate};
use solar_terminal::program::program_name;
use solar_terminal::say;

use crate::manual::{self, PAGES};

/// Arguments of `docs`.
#[derive(Debug, Args)]
pub struct DocsArgs {
    /// A page such as concepts, a section such as troubleshoot#targets-fail, or words such as HeldBack or token bucket. They
    /// find a page or a kind, else a heading or an alert, else a reason or another entry of a table. Without this argument, the pages are listed
    #[arg(value_name = "PAGE", add = ArgValueCandidates::new(names))]
    pub words: Vec<String>,
}

fn names() -> Vec<CompletionCandidate> {
    PAGES.iter().map(|page| CompletionCandidate::new(page.name)).collect()
}

/// Prints a page, a section or the list of pages.
///
/// # Errors
/// Suggests addresses that exist.
pub fn run(args: &DocsArgs) -> Result<(), String> {
    match &args.words[..] {
        words @ [_, ..] => say(&manual::look_up(&words.join(" "))?),
        [] => say(&format!(
            "{}\nRead one with: {} docs PAGE\nA heading, a kind, a reason or an alert also finds its section.\n",
            manual::contents(),
            program_name()
        )),
    }
    Ok(())
}
