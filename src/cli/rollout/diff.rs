//! `rollout diff`: what changes from one revision to another.

use std::time::Duration;

use jiff::Timestamp;
use serde_json::json;
use solar_api::RolloutStatus;
use solar_explain::escape;

use super::{Subject, as_json, stored};
use crate::cli::diff::{self, Difference, differences};
use crate::cli::plan::{RenderArgs, render};
use crate::cli::transfer::warning;
use crate::terminal::{Output, Terminal};

/// Returns the old and the new revision of a diff, or `None` if there is no old one.
pub(in crate::cli) fn compared<'a>(
    state: &'a RolloutStatus,
    from: Option<&'a str>,
    to: Option<&'a str>,
) -> Option<[&'a str; 2]> {
    let to = to.unwrap_or(&state.revision);
    let before = if to == state.stable { state.previous.as_deref() } else { Some(&*state.stable) };
    Some([from.or(before.filter(|id| !id.is_empty()))?, to])
}

impl Subject<'_> {
    /// Returns the output, and why objects could not be rendered.
    pub(super) async fn diff(
        &self,
        [from, to]: [Option<&str>; 2],
        rendering: (&RenderArgs, Duration),
        output: Output,
        now: Timestamp,
    ) -> Result<(String, Vec<String>), String> {
        let name = &self.name;
        let [from, to] = compared(self.state()?, from, to).ok_or_else(|| {
            format!("Release {name} has no earlier revision; `rollout history` lists the revisions")
        })?;
        let (old, new) = (stored(self.client, name, from).await?, stored(self.client, name, to).await?);
        let [before, after] = [&old, &new].map(|it| diff::of_revision(&name.namespace, it));
        let mut diff = differences(Some(&before), &after);
        let (mut review, mut errors) = (None, Vec::new());
        if rendering.0.render {
            let (found, doubt) =
                render::of_revisions(rendering, self.client, (name, &self.release), [&old, &new], now)
                    .await?;
            doubt.into_iter().chain(found.idle_canaries()).chain(found.doubts()).for_each(|it| warning(&it));
            if found.may_have_secrets(&name.to_string()) {
                diff.iter_mut().for_each(Difference::hide);
            }
            errors = found.errors().iter().map(|it| escape::line(it)).collect();
            review = Some(found);
        }
        if output == Output::Json {
            let mut fields = json!({ "release": name.to_string(), "from": from, "to": to, "diff": diff });
            if let Some(review) = review {
                fields["rendered"] = json!(review.groups);
            }
            return Ok((as_json(&fields), errors));
        }
        let (terminal, end) = (Terminal::of_stdout(), if diff.is_empty() { ": nothing changes" } else { "" });
        let mut lines = vec![escape::line(&format!("Release {name} from revision {from} to {to}{end}"))];
        lines.extend(diff.iter().flat_map(|it| it.lines("", terminal)));
        if let Some(review) = review {
            lines.push(String::new());
            lines.extend(render::lines(&review, terminal));
            lines.extend(render::danger_lines(&review.dangers(), terminal));
        }
        Ok((lines.join("\n"), errors))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_diff_shows_the_open_change_or_else_the_last_one() {
        for (revision, previous, from, to, expected) in [
            ("new", Some("old"), None, None, Some(["stable", "new"])),
            ("stable", Some("old"), None, None, Some(["old", "stable"])),
            ("stable", None, None, None, None),
            ("new", None, Some("a"), None, Some(["a", "new"])),
            ("stable", None, Some("a"), Some("b"), Some(["a", "b"])),
        ] {
            let state =
                json!({ "phase": "Staged", "revision": revision, "stable": "stable", "previous": previous });
            assert_eq!(compared(&serde_json::from_value(state).unwrap(), from, to), expected);
        }
    }
}
