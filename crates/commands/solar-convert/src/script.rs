//! Puts a script together: its settings, the fixed functions in `shell/`, and the calls for this fleet.
//!
//! Foreign text only appears as a quoted word in a setting or a call.

use solar_core::reporting::escape::{line, word};

use crate::checkout::relative;
use crate::input::Cluster;
use crate::{Options, slug};

/// Any word may look like a mistake: a keyword, or a quoted `$`, `~`, `\` or quote.
const HEAD: &str = "# shellcheck shell=bash disable=SC1003,SC1010,SC1112,SC2016,SC2088,SC2089,SC2090\n";
const STRICT: &str = "[ -n \"$BASH_VERSION\" ] || exec bash \"$0\" \"$@\"\nset +o posix -e -o pipefail\n";
const COMMON: &str = include_str!("shell/common.sh");

/// What both scripts know about a move.
pub(crate) struct Settings<'a> {
    pub options: &'a Options,
    /// Tells the objects that these scripts have stopped from those of another run.
    pub run: &'a str,
    pub releases: &'a [String],
    /// The file with the contexts of the clusters, or empty.
    pub kubeconfig: String,
}

/// Quotes even a plain word, which could look like a command or a sum in an assignment.
fn quoted(text: &str) -> String {
    format!("'{}'", line(text).replace('\'', r"'\''"))
}

/// Returns the line that sets a variable.
pub(crate) fn variable(name: &str, value: &str) -> String {
    format!("{name}={}\n", quoted(value))
}

/// Returns the line that sets an array.
pub(crate) fn array(name: &str, items: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    let items: Vec<_> = items.into_iter().map(|it| quoted(it.as_ref())).collect();
    format!("{name}=({})\n", items.join(" "))
}

/// Returns the call of a `function` for `cluster`.
pub(crate) fn call(
    cluster: &Cluster,
    function: &str,
    arguments: impl IntoIterator<Item = impl AsRef<str>>,
) -> String {
    let start = format!("on {} {function}", word(&cluster.name));
    arguments.into_iter().fold(start, |text, it| text + " " + &word(it.as_ref()))
}

/// Returns a script that explains itself in `purpose`. `own` has its further settings, and `fixed` has its `main`, which
/// calls the `functions`.
pub(crate) fn write(
    purpose: &str,
    settings: &Settings<'_>,
    own: &str,
    fixed: &str,
    functions: &[(&str, Vec<String>)],
) -> String {
    let Settings { options, releases, kubeconfig, .. } = settings;
    let output = options.show(&options.output);
    let mut text = [
        HEAD,
        purpose,
        "# It makes its checks first, stops at the first error, and can be repeated. `main` has the order, and the calls for your clusters follow it.\n",
        STRICT,
        "\n",
        &variable("directory", &relative(&options.output, &options.directory)),
        &variable("output", &output),
        &variable("namespace", &options.namespace),
        // With a shared set, `apply --prune` of one output would delete the Releases of another.
        &variable("set", &slug(&output, 40)),
        &variable("kubeconfig", kubeconfig),
        &variable("run", settings.run),
        &array("releases", *releases),
        own,
    ]
    .concat();
    for part in [COMMON, fixed] {
        // The first line only serves the check of the part alone.
        text += part.split_once('\n').unwrap_or_default().1;
    }
    for (name, lines) in functions {
        let body = if lines.is_empty() { ":".to_owned() } else { lines.join("\n  ") };
        text.extend(["\n", name, "() {\n  ", &body, "\n}\n"]);
    }
    text + "\nmain \"$@\"\n"
}

/// Returns a script that only prints `message`, and fails. It replaces the script of an earlier run.
pub(crate) fn refusal(message: &str) -> String {
    format!("{HEAD}echo {} >&2\nexit 1\n", word(message))
}
