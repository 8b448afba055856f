//! `solar-controller doctor`: what stands between an installation and production.

use std::fmt::Write as _;
use std::process::ExitCode;

use clap::{Args, ValueEnum as _};
use serde::Serialize;
use solar_core::reporting::wording::counted;
use solar_doctor::checks::{Check, CheckStatus};
use solar_doctor::objects::DoctorFinding;
use solar_doctor::{agents, read};
use solar_explain::escape;
use solar_terminal::program::as_typed;
use solar_terminal::{Color, Output, Terminal};

use crate::adapters::clock::Clock;
use crate::cli::args::connection::{self, ConnectArgs};

/// Flags of `doctor`.
#[derive(Debug, Args)]
pub struct DoctorArgs {
    /// Only the objects of this namespace; all by default
    #[arg(short, long, value_name = "NAME")]
    pub namespace: Option<String>,
    /// Leave out these checks, separated by commas; `docs production` explains each one
    #[arg(long, value_enum, value_delimiter = ',', value_name = "CHECK")]
    skip: Vec<Check>,
    /// Format of the output
    #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT")]
    pub output: Output,
    /// Which cluster.
    #[command(flatten)]
    pub connect: ConnectArgs,
}

/// The result of all checks.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct Report {
    findings: Vec<Named<DoctorFinding>>,
    not_checked: Vec<Named<Unknown>>,
    passed: Vec<Check>,
    agent_versions: Vec<agents::Version>,
}

#[derive(Debug, Serialize)]
struct Named<T> {
    check: Check,
    #[serde(flatten)]
    result: T,
}

#[derive(Debug, Serialize)]
struct Unknown {
    why: String,
}

/// Prints the findings, and returns the exit code.
///
/// # Errors
/// Says why the cluster cannot be read.
pub fn run(args: &DoctorArgs) -> Result<ExitCode, String> {
    let namespace = args.namespace.as_deref().filter(|name| !name.is_empty());
    namespace.map(connection::namespace_name).transpose().map_err(|why| format!("--namespace: {why}"))?;
    let connection = args.connect.open()?;
    let read = read::facts(&connection.client, &connection.url, namespace, Clock::machine().wall());
    let facts = connection.runtime.block_on(read)?;
    let mut report = Report::default();
    for &check in Check::value_variants().iter().filter(|it| !args.skip.contains(it)) {
        match check.run(&facts) {
            CheckStatus::Passed => report.passed.push(check),
            CheckStatus::Found(result) => report.findings.push(Named { check, result }),
            CheckStatus::Unknown(why) => report.not_checked.push(Named { check, result: Unknown { why } }),
        }
    }
    if !args.skip.contains(&Check::Agents) {
        report.agent_versions = agents::versions(&facts.snapshot);
    }
    Terminal::print(&match args.output {
        Output::Text => text(&report, Terminal::of_stdout()),
        // All values are text.
        Output::Json => escape::lines(&serde_json::to_string_pretty(&report).unwrap_or_default()),
    });
    Ok(if report.findings.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn text(report: &Report, terminal: Terminal) -> String {
    let name =
        |check: Check| check.to_possible_value().map(|it| it.get_name().to_owned()).unwrap_or_default();
    let mut text = String::new();
    // Writing to a String does not fail.
    for Named { check, result } in &report.findings {
        let DoctorFinding { message, objects, advice } = result;
        let _ = writeln!(
            text,
            "{} {}",
            terminal.paint(Color::Bad, &format!("{}:", name(*check))),
            escape::line(message)
        );
        if !objects.is_empty() {
            let _ = writeln!(text, "  {}", escape::line(&result.named()));
        }
        let _ = writeln!(text, "  {}\n  {}\n", escape::line(&advice.fix), as_typed(&advice.command));
    }
    for version in &report.agent_versions {
        let _ = writeln!(text, "{}", escape::line(&version.line()));
    }
    for Named { check, result } in &report.not_checked {
        let _ = writeln!(text, "Not checked: {} ({})", name(*check), escape::line(&result.why));
    }
    let (found, passed) = (counted(report.findings.len(), "finding"), counted(report.passed.len(), "check"));
    text + &format!("{found}, {passed} passed")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_checklist_for_production_has_every_check_in_the_same_order() {
        let page = crate::manual::read("production").unwrap();
        let table = page.lines().skip_while(|line| !line.starts_with("| name in `doctor`")).skip(2);
        let listed: Vec<_> = table.map_while(|row| row.split('`').nth(1)).collect();
        assert_eq!(serde_json::json!(listed), serde_json::json!(Check::value_variants()));
    }
}
