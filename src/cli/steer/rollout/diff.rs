//! `rollout diff`: what changes from one revision to another.

use std::time::Duration;

use jiff::Timestamp;
use serde_json::json;
use solar_explain::escape;
use solar_plan::render;
use solar_rollout::diff::{self, Difference, differences};
use solar_rollout::{Subject, compared, stored};
use solar_terminal::{Output, Terminal, warning};

use super::as_json;
use crate::cli::deliver::plan::RenderArgs;

/// Returns the output, and why objects could not be rendered.
pub(super) async fn text(
    subject: &Subject<'_>,
    [from, to]: [Option<&str>; 2],
    (args, timeout): (&RenderArgs, Duration),
    output: Output,
    now: Timestamp,
) -> Result<(String, Vec<String>), String> {
    let name = &subject.name;
    let (from, to) = (subject.revision_in(from).await?, subject.revision_in(to).await?);
    let [from, to] = compared(subject.state()?, from.as_deref(), to.as_deref()).ok_or_else(|| {
        format!("Release {name} has no earlier revision; `rollout history` lists the revisions")
    })?;
    let (old, new) = (stored(subject.client, name, from).await?, stored(subject.client, name, to).await?);
    let [before, after] = [&old, &new].map(|it| diff::of_revision(&name.namespace, it));
    let mut diff = differences(Some(&before), &after);
    let (mut review, mut errors) = (None, Vec::new());
    if let Some(rendering) = &args.options(timeout) {
        let (found, doubt) =
            render::of_revisions(rendering, subject.client, (name, &subject.release), [&old, &new], now)
                .await?;
        doubt.into_iter().chain(found.idle_canaries()).chain(found.doubts()).for_each(|it| warning(&it));
        if found.may_have_secrets(&name.to_string()) {
            diff.iter_mut().for_each(Difference::hide);
        }
        errors = found.errors().iter().map(|it| escape::line(it)).collect();
        review = Some(found);
    }
    let commits = subject.commits([from, to]).await;
    if output == Output::Json {
        let mut fields = json!({ "release": name.to_string(), "from": from, "to": to, "commits": commits.entries, "diff": diff });
        if let Some(review) = review {
            fields["rendered"] = json!(review.groups);
        }
        return Ok((as_json(&fields), errors));
    }
    let end = match (diff.is_empty(), old.target_edits == new.target_edits) {
        (true, true) => ": nothing changes",
        (true, false) if review.is_some() => ": only the labels or the userdata of Targets change",
        (true, false) => ": only the labels or the userdata of Targets change. Add --render to see how",
        (false, _) => "",
    };
    let terminal = Terminal::of_stdout();
    let mut lines = vec![escape::line(&format!("Release {name} from revision {from} to {to}{end}"))];
    lines.extend(commits.text());
    let hint = if review.is_some() { "" } else { " Add --render to see how." };
    lines.extend(diff::fold_chart(&mut diff).map(|it| escape::line(&format!("{it}{hint}"))));
    lines.extend(diff.iter().flat_map(|it| it.lines("", terminal)));
    if let Some(review) = review {
        lines.push(String::new());
        lines.extend(render::lines(&review, terminal));
        lines.extend(render::danger_lines(&review.dangers(), terminal));
    }
    Ok((lines.join("\n"), errors))
}
