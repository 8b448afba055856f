//! The name under which the program was started.

use std::path::Path;

/// Name of the program.
pub const PROGRAM: &str = "solar-controller";
/// File name with which the program is a plugin of kubectl.
const PLUGIN: &str = "kubectl-solar";

/// Returns how a user calls this program: `kubectl solar` if it runs as a plugin.
pub fn program_name() -> &'static str {
    if is_called(PLUGIN) { "kubectl solar" } else { PROGRAM }
}

/// Returns a command of the advice with the name under which this program was started.
pub fn as_typed(command: &str) -> String {
    command
        .strip_prefix("solar-controller ")
        .map_or_else(|| command.to_owned(), |rest| format!("{} {rest}", program_name()))
}

/// Returns whether this process was started under the file name `name`.
pub fn is_called(name: &str) -> bool {
    let path = std::env::args_os().next().unwrap_or_default();
    Path::new(&path).file_stem().is_some_and(|stem| stem == name)
}
