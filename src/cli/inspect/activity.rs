//! `solar-controller activity`: the recent changes of the fleet, from its revisions and events.

use std::time::Duration;

use clap::Args;
use jiff::Timestamp;
use solar_core::reporting::wording::counted;
use solar_explain::escape;
use solar_fleet::activity::{Activity, Entry};
use solar_terminal::{Cell, Color, Output, Terminal, age, duration, table};

use crate::adapters::clock::Clock;
use crate::cli::args::connection::{self, ConnectArgs};

/// Flags of `activity`.
#[derive(Debug, Args)]
pub struct ActivityArgs {
    /// How far to look back, such as 30m or 2h
    #[arg(long, default_value = "2h", value_parser = duration, value_name = "DURATION")]
    pub since: Duration,
    /// Only the objects of this namespace; all by default
    #[arg(short, long, value_name = "NAME")]
    pub namespace: Option<String>,
    /// Format of the output
    #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT")]
    pub output: Output,
    /// Which cluster.
    #[command(flatten)]
    pub connect: ConnectArgs,
}

/// Prints the recent changes.
///
/// # Errors
/// If neither revisions nor events can be read.
pub fn run(args: &ActivityArgs) -> Result<(), String> {
    let namespace = args.namespace.as_deref().filter(|name| !name.is_empty());
    namespace.map(connection::namespace_name).transpose().map_err(|why| format!("--namespace: {why}"))?;
    let (connection, now) = (args.connect.open()?, Clock::machine().wall());
    let since = now.checked_sub(args.since).unwrap_or(Timestamp::MIN);
    let read = connection.runtime.block_on(Activity::read(&connection.client, namespace, since));
    let activity =
        read.map_err(|why| format!("cannot read the activity in the cluster {}: {why}", connection.url))?;
    Terminal::print(&match args.output {
        Output::Text => text(&activity, Terminal::of_stdout(), now),
        // All values are text.
        Output::Json => escape::lines(&serde_json::to_string_pretty(&activity).unwrap_or_default()),
    });
    Ok(())
}

fn text(activity: &Activity, terminal: Terminal, now: Timestamp) -> String {
    let mut rows = vec![["AGE", "OBJECT", "WHAT", "MESSAGE"].map(Cell::from)];
    for Entry { time, kind, objects, reason, message, is_warning, .. } in &activity.entries {
        let object = match objects.first() {
            Some(only) if objects.len() == 1 => format!("{kind} {only}"),
            _ => counted(objects.len(), kind),
        };
        let reason = if *is_warning { Cell::colored(&**reason, Color::Bad) } else { Cell::from(&**reason) };
        rows.push([age(*time, now).into(), object.into(), reason, (&**message).into()]);
    }
    let entries = if rows.len() > 1 {
        table(&rows, terminal)
    } else {
        "Nothing is recorded for this time.\n".to_owned()
    };
    let reach = activity.events_since.map_or_else(
        || "There are no events".to_owned(),
        |oldest| format!("Events reach back {}", age(oldest, now)),
    );
    let gaps = activity.not_checked.iter().map(|it| format!("\nNot checked: {}", escape::line(it)));
    let end = format!(
        "\n{reach}: Kubernetes keeps them for an hour by default. Only Releases with stages have revisions."
    );
    [entries, end].into_iter().chain(gaps).collect()
}
