//! What the status says about Releases that differ from their workloads after a restore or a rebuild.

use solar_api::{BootstrapRelease, TargetStatus};

use crate::delivery::hold_reason::HoldReason;
use crate::render_task::InstalledRelease;
use crate::targets::bootstrap::chart::Parts;
use crate::targets::past::Past;

/// What a Release would install.
struct Content<'a> {
    version: &'a str,
    version_hash: &'a str,
    settings_hash: &'a str,
}

/// Sets `running` and `wanted` for each Release that is held with the reason `Restored`.
pub(crate) fn set(past: &Past, parts: Parts<'_>, status: &mut TargetStatus) {
    for held in status.held.iter_mut().filter(|it| HoldReason::of(it) == HoldReason::Restored) {
        let mut charts = parts.release_charts.charts.iter();
        let Some(chart) = charts.find(|it| it.bound.release.meta.name.to_string() == held.release) else {
            continue;
        };
        let bound = &chart.bound;
        let chosen = bound.revision.as_ref().and_then(|it| it.chosen.as_deref());
        let content = Content {
            version: chosen.unwrap_or(&bound.version.tag),
            version_hash: &bound.version.version_hash,
            settings_hash: &chart.settings_hash(),
        };
        let entry = past.undropped().find(|it| *it.name == *bound.unique_name()).map(InstalledRelease::entry);
        let (running, wanted) = describe(entry.as_ref(), &content);
        (held.running, held.wanted) = (Some(running), Some(wanted));
    }
}

/// Returns a few words about `entry`, and about the `content` that would replace it. The two texts always differ.
fn describe(entry: Option<&BootstrapRelease>, content: &Content<'_>) -> (String, String) {
    let wanted = format!("version {}, settings {}", content.version, content.settings_hash);
    let Some(entry) = entry else { return ("nothing".to_owned(), wanted) };
    let is_same = entry.version_hash.as_deref().map(|it| it == content.version_hash);
    let version = match (entry.chart.as_deref().and_then(|it| it.split_once(':')), is_same) {
        (Some((_, version)), Some(false)) if version == content.version => {
            format!("another build of version {version}")
        }
        (Some((_, version)), _) => format!("version {version}"),
        (None, Some(true)) => format!("version {}", content.version),
        (None, Some(false)) => "another version".to_owned(),
        (None, None) => "an unknown version".to_owned(),
    };
    let running = format!("{version}, settings {}", entry.settings_hash.as_deref().unwrap_or("unknown"));
    if running == wanted {
        return (format!("{running}, with other userdata, pull Secrets or limits"), wanted);
    }
    (running, wanted)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_words_for_a_workload_show_how_it_differs() {
        let content = Content { version: "1.1.0", version_hash: "v", settings_hash: "s" };
        assert_eq!(describe(None, &content), ("nothing".into(), "version 1.1.0, settings s".into()));
        for (chart, version_hash, settings_hash, expected) in [
            (Some("web:1.0.0"), Some("w"), Some("s"), "version 1.0.0, settings s"),
            (Some("web:1.1.0"), Some("v"), Some("t"), "version 1.1.0, settings t"),
            (Some("web:1.1.0"), Some("w"), Some("s"), "another build of version 1.1.0, settings s"),
            (None, Some("w"), Some("s"), "another version, settings s"),
            (
                None,
                Some("v"),
                Some("s"),
                "version 1.1.0, settings s, with other userdata, pull Secrets or limits",
            ),
            (None, None, None, "an unknown version, settings unknown"),
        ] {
            let [chart, version_hash, settings_hash] =
                [chart, version_hash, settings_hash].map(|it| it.map(str::to_owned));
            let entry =
                BootstrapRelease { chart, version_hash, settings_hash, ..BootstrapRelease::default() };
            assert_eq!(describe(Some(&entry), &content).0, expected);
        }
    }
}
