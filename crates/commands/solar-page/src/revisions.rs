//! The revisions of a Release, and what they change.

use std::num::NonZeroUsize;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use jiff::Timestamp;
use kube::Client;
use lru::LruCache;
use maud::{Markup, html};
use solar_api::RolloutStatus;
use solar_core::naming::object::ObjectName;
use solar_core::reporting::condition::fit_text;
use solar_core::reporting::wording::counted;
use solar_core::rollout::{self, id_in};
use solar_core::store::table::IndexKey;
use solar_explain::phase::Phase;
use solar_explain::{Snapshot, commits, escape};
use solar_fleet::Source;
use solar_rollout::commits::Commits;
use solar_rollout::diff::{self, Difference, Settings};
use solar_rollout::{Order, Role, compared, stored};

use super::action;
use super::filter::Filter;
use super::parts::{self, badge, text};
use super::readers::Grade;

/// The most revisions whose contents are kept.
const KEPT: NonZeroUsize = NonZeroUsize::new(16).unwrap();
/// The most rows of a table.
const ROWS: usize = 200;
/// The longest value on a page, in bytes.
const MAX_VALUE: usize = 2_000;

/// Reads the contents of revisions, which the snapshot lacks. They never change.
pub(super) struct Contents {
    client: Client,
    /// By uid.
    kept: Mutex<LruCache<Box<str>, Arc<Settings>>>,
}

impl Contents {
    pub fn new(client: Client) -> Self {
        Self { client, kept: Mutex::new(LruCache::new(KEPT)) }
    }

    /// The difference of two revisions that `source` has, by default as in `rollout diff`.
    pub async fn changes(
        &self,
        source: &Source,
        name: &ObjectName,
        from: Option<&str>,
        to: Option<&str>,
        grade: Grade,
    ) -> Markup {
        let rollout = source.snapshot().cache.releases.get(name).and_then(|it| it.rollout.clone());
        let Some([from, to]) = rollout.as_ref().and_then(|it| compared(it.state.as_ref()?, from, to)) else {
            return html! {};
        };
        let contents = [self.get(source, name, from).await, self.get(source, name, to).await];
        let cause = source
            .snapshot()
            .cache
            .revisions
            .get(&rollout::name(name, to))
            .and_then(|it| it.change_cause.clone());
        let commits = rollout.as_ref().map_or_else(Commits::default, |own| {
            let snapshot = source.snapshot();
            let all: Vec<_> =
                snapshot.cache.revisions.by(&IndexKey::Release(name.clone())).map(|it| &**it).collect();
            Commits::of(&all, own, [from, to])
        });
        let lines = commits.lines();
        html! {
            h2 #changes { "What changes" }
            p { "From " code { (text(from)) } " to " code { (text(to)) } @if let Some(cause) = cause { ": " (text(&cause)) } }
            @if !lines.is_empty() { p { (commits.heading()) } ul { @for line in &lines { li { (line) } } } }
            @match &contents {
                [Ok(old), Ok(new)] => (differences(diff::differences(Some(old), new), grade)),
                [Err(why), _] | [_, Err(why)] => p.note.failed { (text(why)) },
            }
        }
    }

    async fn get(&self, source: &Source, release: &ObjectName, id: &str) -> Result<Arc<Settings>, String> {
        let uid =
            source.snapshot().cache.revisions.get(&rollout::name(release, id)).map(|it| it.meta.uid.clone());
        let uid = uid.ok_or_else(|| {
            format!("Revision {id} does not exist, or you may not list ReleaseRevisions here.")
        })?;
        if let Some(settings) = self.kept().get(&uid) {
            return Ok(settings.clone());
        }
        let settings =
            Arc::new(diff::of_revision(&release.namespace, &stored(&self.client, release, id).await?));
        self.kept().put(uid, settings.clone());
        Ok(settings)
    }

    fn kept(&self) -> MutexGuard<'_, LruCache<Box<str>, Arc<Settings>>> {
        self.kept.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn differences(mut all: Vec<Difference>, grade: Grade) -> Markup {
    let chart = diff::fold_chart(&mut all);
    let values: Vec<_> = all.iter().filter(|it| it.is_sensitive()).collect();
    let mut overview: Vec<_> = all.iter().collect();
    overview.sort_by_key(|it| it.is_sensitive());
    html! {
        @if let Some(chart) = &chart { p { (text(chart)) " " code { "rollout diff --render" } " shows how." } }
        @if !all.is_empty() { (table(&overview, |it| !it.is_sensitive())) } @else if chart.is_none() { p.soft { "Nothing changes." } }
        @if !values.is_empty() && grade != Grade::SeesNoValues {
            details.values { summary { "Show " (counted(values.len(), "changed value")) } (table(&values, |_| true)) }
        }
    }
}

fn table(rows: &[&Difference], shows: fn(&Difference) -> bool) -> Markup {
    let value = |value: &str| {
        html! { (escape::line(&fit_text(value, MAX_VALUE))) @if value.len() > MAX_VALUE { small { "Shortened. " code { "rollout diff" } " prints all of it." } } }
    };
    html! {
        div.table { table.diff {
            thead { tr { th { "Setting" } th { "Before" } th { "After" } } }
            tbody { @for it in rows.iter().take(ROWS) {
                tr {
                    th scope="row" { (text(&it.path)) }
                    @if shows(it) {
                        td { @if let Some(old) = &it.before { del { (value(old)) } } }
                        td { @if let Some(new) = &it.after { ins { (value(new)) } } }
                    } @else {
                        @for side in [&it.before, &it.after] { td.soft { @if side.is_some() { "hidden value" } } }
                    }
                }
            } }
        } }
        @if rows.len() > ROWS { p.note.silent { "And " (counted(rows.len() - ROWS, "other change")) ". " code { "rollout diff" } " prints all." } }
    }
}

/// The role of a revision. None is green, because only a report shows that a revision works.
pub(super) fn role(state: &RolloutStatus, id: &str) -> Markup {
    let role = Role::of(state, id);
    let phase = match role {
        Role::Withdrawn => Phase::Failed,
        Role::New => Phase::Updating,
        Role::Stable | Role::Previous | Role::Earlier => Phase::Idle,
    };
    badge(phase, &format!("{role:?}"))
}

pub(super) fn list(
    snapshot: &Snapshot,
    release: &ObjectName,
    state: &RolloutStatus,
    grade: Grade,
    now: Timestamp,
) -> Markup {
    let mut revisions: Vec<_> = snapshot.cache.revisions.by(&IndexKey::Release(release.clone())).collect();
    revisions.sort_by_key(|it| std::cmp::Reverse(it.created));
    html! {
        h2 { "Revisions" }
        div.table { table.wide {
            thead { tr { th { "Revision" } th { "Role" } th { "ComponentVersion" } th { "Made" } th colspan="3" { "Cause" } } }
            tbody { @for it in revisions.iter().take(ROWS) {
                @let id = id_in(&it.meta.name.name);
                tr {
                    th scope="row" { code { (id) } } td { (role(state, id)) } td { (text(&it.version.meta.name.to_string())) }
                    td { (parts::time(Timestamp::from_second(it.created).unwrap_or(now), now)) }
                    td {
                        @if it.source.is_some() { (text(&commits::describe(it))) @if it.change_cause.is_some() { "; " } }
                        (text(it.change_cause.as_deref().unwrap_or_default()))
                    }
                    td { @if id != state.revision { a href={ (Filter::default().link("from", id)) "#changes" } { "Changes since" } } }
                    td { @if id != state.revision && grade == Grade::Acts {
                        (action::button(release, &state.revision, &Order::Undo { to: Some(id.to_owned()), now: false }))
                    } }
                }
            } }
        } }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hidden_value_stands_in_the_columns_that_have_one() {
        let (hidden, empty) = (r#"<td class="soft">hidden value</td>"#, r#"<td class="soft"></td>"#);
        for (before, after, expected) in [
            (None, Some("s3cret"), [empty, hidden]),
            (Some("s3cret"), None, [hidden, empty]),
            (Some("s3cret"), Some("other"), [hidden, hidden]),
        ] {
            let [before, after] = [before, after].map(|it| it.map(str::to_owned));
            let difference = Difference { path: "values.key".to_owned(), before, after };
            let html = table(&[&difference], |_| false).into_string();
            assert!(html.contains(&expected.concat()) && !html.contains("s3cret"), "{html}");
        }
    }
}
