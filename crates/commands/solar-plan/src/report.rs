//! Joins the changes, the objects and the warnings of a plan, in the format that was asked for.

use clap::ValueEnum as _;
use serde_json::json;
use solar_core::reporting::wording::counted;
use solar_explain::escape;
use solar_review::{Review, text};
use solar_terminal::markdown::{self, Block};
use solar_terminal::{Color, Terminal};

use super::changes::{Action, Change, Groups};
use super::{FailOn, Format, Plan, Request, print, render};

/// The note for each plan against a cluster.
pub const NO_DELETIONS: &str =
    "against a cluster, `plan` does not see deleted files. Compare with a commit to see them: --from-git";

/// All that a plan has found.
#[derive(Default)]
pub(super) struct Report {
    pub groups: Groups,
    /// The objects, with `--render`.
    pub review: Option<Review>,
    pub warnings: Vec<String>,
    /// The dangers that concern no rendered object.
    pub dangers: Vec<String>,
    /// What `doctor` would say about the changed objects, and which Targets go first. It affects no exit code.
    pub notes: Vec<String>,
    /// Why workloads may change in a way that the plan does not show.
    pub doubts: Vec<String>,
    /// The findings that only a warning or a doubt points to.
    pub likely: Vec<FailOn>,
}

/// Returns the comment for a plan that could not be made.
pub fn failure_as_markdown(message: &str) -> String {
    let lines: Vec<_> = format!("error: {message}").lines().map(str::to_owned).collect();
    markdown::comment("Plan: failed, so nothing is known about this change", [&lines, &[]], &[])
}

/// Says why the exit code is 1.
pub fn failed_on(findings: &[FailOn]) -> String {
    let names: Vec<_> =
        findings.iter().filter_map(|it| Some(it.to_possible_value()?.get_name().to_owned())).collect();
    format!("This plan fails because of --fail-on {}.", names.join(","))
}

/// Returns the finding that a change is, beyond being a change.
fn finding_of(change: &Change) -> Option<FailOn> {
    match change.action {
        Action::Uninstall => Some(FailOn::Uninstall),
        Action::Blocked if !change.is_suspended => Some(FailOn::Hold),
        Action::Upgrade if change.bypasses_stages => Some(FailOn::Bypass),
        Action::Upgrade | Action::Install | Action::Keep | Action::Blocked | Action::Unblocked => None,
    }
}

impl Report {
    pub fn finish(mut self, request: &Request<'_>) -> Plan {
        let (mut errors, mut dangers, mut canaries) = (Vec::new(), Vec::new(), Vec::new());
        if let Some(review) = &self.review {
            (errors, dangers, canaries) = (review.errors(), review.dangers(), review.idle_canaries());
            self.doubts.extend(review.doubts().iter().map(|it| escape::line(it)));
            self.groups = beside_objects(std::mem::take(&mut self.groups), review);
        }
        dangers.extend(self.dangers.iter().cloned());
        let has_changes = !(self.groups.is_empty() && self.doubts.is_empty() && self.dangers.is_empty());
        let is_found = |finding: &&FailOn| match finding {
            FailOn::Change => has_changes,
            FailOn::Uninstall | FailOn::Hold | FailOn::Bypass => {
                self.likely.contains(finding)
                    || self.groups.keys().any(|it| finding_of(it) == Some(**finding))
            }
            FailOn::Doubt => !self.doubts.is_empty(),
            FailOn::Danger => {
                !self.dangers.is_empty() || self.review.as_ref().is_some_and(Review::may_be_dangerous)
            }
            FailOn::Canary => self.review.as_ref().is_some_and(Review::may_have_idle_canary),
            FailOn::Error => false,
        };
        let failed_on: Vec<_> = request.fail_on.iter().filter(is_found).copied().collect();
        let faults: Vec<_> =
            self.review.iter().flat_map(Review::warnings).map(|it| escape::line(&it)).collect();
        let warnings = [&self.warnings[..], &canaries, &self.doubts, &faults].concat();
        let notes = self.notes.iter().map(|it| escape::line(it)).collect();
        let plan = Plan { text: String::new(), has_changes, failed_on, warnings, notes, errors };
        let text = match request.output {
            Format::Text => self.text(&dangers),
            Format::Json => self.json(&plan, request),
            Format::Markdown => self.markdown(&plan, &dangers, request),
        };
        Plan { text, ..plan }
    }

    fn summary(&self) -> String {
        match (self.groups.is_empty(), self.doubts.is_empty()) {
            (true, true) if !self.dangers.is_empty() => "No workload would change now.".to_owned(),
            (true, true) => "No workload would change.".to_owned(),
            (true, false) => "Workloads may change: see the warnings.".to_owned(),
            (false, _) => print::summary(&self.groups),
        }
    }

    fn deletions(&self) -> Vec<String> {
        self.review.iter().flat_map(Review::deletions).map(|it| escape::line(&it)).collect()
    }

    fn text(&self, dangers: &[String]) -> String {
        let terminal = Terminal::of_stdout();
        let mut lines = print::lines(&self.groups, true, terminal);
        lines.extend(self.review.iter().flat_map(|it| render::lines(it, terminal)));
        lines.extend(self.deletions().iter().map(|it| terminal.paint(Color::Bad, it)));
        lines.extend(render::danger_lines(dangers, terminal));
        lines.push(self.summary());
        lines.join("\n")
    }

    fn json(&self, plan: &Plan, request: &Request<'_>) -> String {
        let mut fields = print::json(&self.groups, &self.doubts);
        if let Some(review) = &self.review {
            (fields["rendered"], fields["errors"]) = (json!(review.groups), json!(plan.errors));
        }
        if !self.dangers.is_empty() {
            fields["dangers"] = json!(self.dangers);
        }
        if self.review.is_some() || request.is_offline() {
            fields["warnings"] = json!(plan.warnings);
        }
        escape::lines(&format!("{fields:#}"))
    }

    fn markdown(&self, plan: &Plan, dangers: &[String], request: &Request<'_>) -> String {
        let deletions = self.deletions();
        let counts = [
            (plan.errors.len(), "error"),
            (dangers.len(), "dangerous change"),
            (deletions.len(), "deleted object"),
        ];
        let counts =
            counts.into_iter().filter(|(count, _)| *count > 0).map(|(count, noun)| counted(count, noun));
        let summary = self.summary().trim_end_matches('.').to_owned();
        let heading = format!("Plan: {}", counts.chain([summary]).collect::<Vec<_>>().join("; "));

        let mut attention: Vec<_> =
            (!plan.failed_on.is_empty()).then(|| failed_on(&plan.failed_on)).into_iter().collect();
        attention.extend(plan.errors.iter().map(|it| format!("error: {it}")));
        attention.extend(render::danger_lines(dangers, Terminal::default()));
        attention.extend(deletions);
        attention.extend(plan.warnings.iter().map(|it| format!("warning: {it}")));
        attention.extend(plan.notes.iter().map(|it| format!("note: {it}")));
        attention.extend((!request.is_offline()).then(|| format!("note: {NO_DELETIONS}")));

        let [mut short, long] = [false, true].map(|it| print::lines(&self.groups, it, Terminal::default()));
        let settings = (long != short).then(|| Block { title: "Settings".to_owned(), lines: long });
        short.retain(|line| !line.is_empty());
        let objects = self.review.iter().flat_map(|it| &it.groups).map(|group| Block {
            title: text::heading(group).text,
            lines: text::details(group).into_iter().map(|it| it.text).collect(),
        });
        let folded: Vec<_> = settings.into_iter().chain(objects).collect();
        let index = self.review.as_ref().map(|it| text::index(&it.groups)).unwrap_or_default();
        markdown::with_index(&heading, [&attention, &short], &folded, &index)
    }
}

/// Returns the `groups` as they are shown beside the objects of a `review`. The values and patches of a Release that may have a
/// Secret are hidden, because they may be its data.
fn beside_objects(groups: Groups, review: &Review) -> Groups {
    let mut joined = Groups::new();
    for (mut change, targets) in groups {
        // The objects show what this hash stands for.
        change.diff.retain(|it| it.path != "resources");
        if review.may_have_secrets(&change.release) {
            change.diff.iter_mut().for_each(solar_rollout::diff::Difference::hide);
        }
        joined.entry(change).or_default().extend(targets);
    }
    for targets in joined.values_mut() {
        targets.sort();
    }
    joined
}
