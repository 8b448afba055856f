//! The numbers of published revisions, and the label of the latest one.

use std::collections::BTreeMap;

use solar_api::names::{HIGHEST_REVISION_ANNOTATION, LATEST_REVISION_LABEL};
use solar_api::{Lifecycle, PackageRevision};

use super::cached::package_key;
use super::next::{published_number, restored_number};
use super::{ContentMeta, PackageStep, View, next, pinned};

/// The properties of a revision that matter for the other revisions of its package.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sibling {
    /// `metadata.name`.
    pub name: String,
    /// `spec.lifecycle`.
    pub lifecycle: Lifecycle,
    /// The revision number, if it is published.
    pub revision: Option<i64>,
    /// The highest number of the package when the annotation was written. 0 if there is none.
    pub highest: i64,
    /// The number that it asks for, while it has none.
    pub pinned: Option<i64>,
    /// The number that git implies for it without asking for it, while it has none.
    pub expected: Option<i64>,
    /// Whether it has the label of the latest revision.
    pub is_latest: bool,
    /// Whether it is being deleted.
    pub is_terminating: bool,
    /// Whether it waits for its revision number.
    pub is_waiting: bool,
}

impl Sibling {
    /// Creates the entry for a revision with its content. The number is written to the content first.
    pub fn new(revision: &PackageRevision, content: Option<&ContentMeta>) -> Self {
        let labels = revision.metadata.labels.as_ref();
        let recorded = revision.status.as_ref().and_then(|status| status.revision);
        let number = published_number(revision, content).or(recorded);
        let number = number.or_else(|| restored_number(revision, content));
        Self {
            name: revision.metadata.name.clone().unwrap_or_default(),
            lifecycle: revision.spec.lifecycle,
            revision: number,
            pinned: pinned::number(revision)
                .or_else(|| pinned::to_pin(revision))
                .filter(|_| number.is_none()),
            expected: if number.is_none() { pinned::expected(revision) } else { None },
            highest: annotated_number(revision).unwrap_or_default(),
            is_latest: labels.is_some_and(|labels| labels.contains_key(LATEST_REVISION_LABEL)),
            is_terminating: revision.metadata.deletion_timestamp.is_some(),
            // Most revisions have their number already.
            is_waiting: number.is_none()
                && next(&View { revision, content, is_rendering: false, conflict: None })
                    == PackageStep::Publish,
        }
    }
}

/// Returns the number in the annotation, unless it was copied from a revision of another package.
fn annotated_number(revision: &PackageRevision) -> Option<i64> {
    let text = revision.metadata.annotations.as_ref()?.get(HIGHEST_REVISION_ANNOTATION)?;
    let number = text.strip_prefix(&package_key(&revision.spec))?.strip_prefix("/v")?;
    number.parse::<u32>().ok().map(i64::from)
}

/// Returns the highest number that the package is known to have had, or 0.
pub fn highest(siblings: &[Sibling]) -> i64 {
    let numbers = siblings.iter().map(|sibling| sibling.revision.unwrap_or_default().max(sibling.highest));
    numbers.max().unwrap_or_default()
}

/// The revision numbers of one package that were assigned and may not be visible yet. Always use the same instance for
/// a package, so that no two revisions get the same number.
#[derive(Clone, Debug, Default)]
pub struct Numbers {
    given: BTreeMap<String, i64>,
    /// The [expected](Sibling::expected) numbers that were next in turn. A Release may already name such a number, so no other
    /// draft gets it while the expecting one is delayed or being corrected.
    reserved: BTreeMap<String, i64>,
}

impl Numbers {
    /// Returns the number for the revision `name`: one more than the highest number of the package, including deleted
    /// revisions. It stays the same until another revision has a higher one. A revision that [asks for a number](super::pinned) gets
    /// that one.
    ///
    /// `None` means to try again later. Shortly after a start, until `is_settled`, a number that the previous process
    /// assigned to another revision may still appear.
    pub fn give(&mut self, siblings: &[Sibling], name: &str, is_settled: bool) -> Option<i64> {
        self.reserve(siblings);
        if let Some(number) = siblings.iter().find(|it| it.name == name).and_then(|it| it.pinned) {
            let is_taken = siblings.iter().any(|it| it.revision == Some(number))
                || self.given.iter().any(|(other, given)| other != name && *given == number);
            return (!is_taken).then(|| *self.given.entry(name.to_owned()).insert_entry(number).get());
        }
        let highest = highest(siblings);
        if let Some(number) = self.given.get(name).filter(|number| **number > highest) {
            return Some(*number);
        }
        let may_have_number = |sibling: &Sibling| {
            sibling.name != name
                && sibling.lifecycle == Lifecycle::Published
                && !self.given.contains_key(&sibling.name)
        };
        if !is_settled && siblings.iter().filter(|sibling| is_unnumbered(sibling)).any(may_have_number) {
            return None;
        }
        let reserved = self.reserved.get(name).copied().filter(|it| self.is_free(siblings, name, *it));
        let number = reserved.unwrap_or_else(|| {
            let pinned = siblings.iter().filter_map(|it| it.pinned);
            pinned.fold(self.last(siblings), i64::max) + 1
        });
        self.given.insert(name.to_owned(), number);
        Some(number)
    }

    /// Notes that the revision `name` has `number`, although the watch does not show that yet.
    pub fn note(&mut self, name: &str, number: i64) {
        self.given.insert(name.to_owned(), number);
    }

    /// Returns the highest number that is published, given or reserved.
    fn last(&self, siblings: &[Sibling]) -> i64 {
        self.given.values().chain(self.reserved.values()).copied().fold(highest(siblings), i64::max)
    }

    /// Returns whether no other revision than `name` has `number` or asks for it.
    fn is_free(&self, siblings: &[Sibling], name: &str, number: i64) -> bool {
        !siblings.iter().any(|it| it.name != name && it.revision.or(it.pinned) == Some(number))
            && !self.given.iter().any(|(other, given)| other != name && *given == number)
    }

    /// Reserves each next number for the draft that expects it.
    pub fn reserve(&mut self, siblings: &[Sibling]) {
        self.forget_visible(siblings);
        for number in self.last(siblings) + 1.. {
            let expects = |it: &&Sibling| is_unnumbered(it) && it.expected == Some(number);
            let Some(sibling) = siblings.iter().find(expects) else { return };
            self.reserved.insert(sibling.name.clone(), number);
        }
    }

    /// Forgets the numbers that are visible in `siblings`. Returns whether none are left.
    pub fn forget_visible(&mut self, siblings: &[Sibling]) -> bool {
        for numbers in [&mut self.given, &mut self.reserved] {
            numbers.retain(|name, _| siblings.iter().any(|it| is_unnumbered(it) && it.name == *name));
        }
        self.given.is_empty() && self.reserved.is_empty()
    }
}

fn is_unnumbered(sibling: &Sibling) -> bool {
    sibling.revision.is_none() && !sibling.is_terminating
}

/// A change of the label `porch.kpt.dev/latest-revision`. The same write sets the annotation with the [`highest`] number.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LabelStep {
    /// Remove the label from this revision.
    Remove(String),
    /// Add the label to this revision.
    Add(String),
    /// Only write the annotation of this revision, which has no label.
    Annotate(String),
}

/// Returns the next change needed so that only the revision with the highest number has the label, and the one before it
/// has the highest number in its annotation. That number is not used again, even if its revision is deleted.
///
/// The label is removed from one revision before it is added to another. `siblings` must show the previous change, so
/// that two revisions never have the label at once.
pub fn label_step(siblings: &[Sibling]) -> Option<LabelStep> {
    let published = siblings.iter().filter(|sibling| sibling.revision.is_some() && !sibling.is_terminating);
    let latest = last(published.clone());
    let is_other = |sibling: &&Sibling| Some(&sibling.name) != latest.map(|latest| &latest.name);
    if let Some(wrong) = siblings.iter().filter(is_other).find(|sibling| sibling.is_latest) {
        return Some(LabelStep::Remove(wrong.name.clone()));
    }
    if let Some(latest) = latest.filter(|latest| !latest.is_latest) {
        return Some(LabelStep::Add(latest.name.clone()));
    }
    let previous = last(published.filter(is_other))?;
    (previous.highest < highest(siblings)).then(|| LabelStep::Annotate(previous.name.clone()))
}

fn last<'s>(siblings: impl Iterator<Item = &'s Sibling>) -> Option<&'s Sibling> {
    siblings.max_by_key(|sibling| (sibling.revision, &sibling.name))
}
