//! Writes the audit log.

use solar_core::audit::Line;
use solar_core::reporting::condition::fit_text;
use solar_core::reporting::escape;

use super::app::App;
use crate::adapters::traces::AUDIT;

/// The most bytes of a value. Two names with their slash fit.
const MAX_VALUE: usize = 512;

/// Logs `lines`. Each has all keys. The log itself uses the key `target`, so the Target is in `cluster`.
pub fn log<'a>(app: &App, lines: impl IntoIterator<Item = &'a Line>) {
    let text = |value: &str| escape::line(&fit_text(value, MAX_VALUE));
    for line in lines {
        tracing::info!(
            target: AUDIT,
            audit = format!("{:?}", line.subject),
            time = format!("{:.0}", line.time.unwrap_or_else(|| app.clock.wall())),
            cluster = text(&line.cluster),
            release = text(&line.release),
            workload = text(&line.workload),
            revision = text(&line.revision),
            commit = text(&line.commit),
            version = text(&line.version),
            digest = text(&line.digest),
            stage = text(&line.stage),
            check = text(&line.check),
            state = text(&line.state),
            by = text(&line.by),
            "audit"
        );
    }
}
