//! The result, as text, Markdown or JSON.

use std::collections::BTreeMap;
use std::fmt::Display;

use serde_json::json;
use solar_core::reporting::wording::counted;
use solar_explain::escape;

use super::history::Subject;
use super::item::Item;

/// The most Targets that a line names, and the most objects in the progress.
pub(super) const MAX_NAMED: usize = 10;
/// The most objects and notes in a text. JSON has all.
const MAX_ITEMS: usize = 100;

/// The end of a message about a failure that is older than the commit.
pub(super) const OLDER: &str = ". That began before this commit";

/// The format of a result.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum Format {
    /// For people
    #[default]
    Text,
    /// For the summary of a job
    Markdown,
    /// For scripts
    Json,
}

impl Format {
    /// Returns what standard output gets for an error of the command.
    pub fn error(self, message: &str) -> Option<String> {
        match self {
            Self::Text => None,
            Self::Markdown => {
                Some(solar_terminal::markdown::comment("Error", [&[escape::line(message)], &[]], &[]))
            }
            Self::Json => Some(format!("{:#}", json!({ "result": "error", "message": message }))),
        }
    }
}

/// How far something has come, and why not further.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum WaitState {
    #[default]
    Done,
    Waiting(String),
    /// It has failed if that lasts. A status or a watch may be behind.
    Failing(String),
    Failed(String),
}

impl WaitState {
    /// Returns the worse one, or `self` if they are alike.
    pub fn and(self, other: Self) -> Self {
        if other.rank() > self.rank() { other } else { self }
    }

    fn rank(&self) -> u8 {
        match self {
            Self::Done => 0,
            Self::Waiting(_) => 1,
            Self::Failing(_) => 2,
            Self::Failed(_) => 3,
        }
    }

    pub fn is_failure(&self) -> bool {
        matches!(self, Self::Failing(_) | Self::Failed(_))
    }

    pub fn message(&self) -> Option<&str> {
        match self {
            Self::Done => None,
            Self::Waiting(why) | Self::Failing(why) | Self::Failed(why) => Some(why),
        }
    }

    /// Returns the exit code, and the words for scripts and for people.
    pub fn outcome(&self) -> (u8, &'static str, &'static str) {
        match self {
            Self::Done => (0, "succeeded", "Succeeded"),
            Self::Waiting(_) => (3, "waiting", "Not yet"),
            Self::Failing(_) | Self::Failed(_) => (1, "failed", "Failed"),
        }
    }
}

/// What has become of a commit.
#[derive(Debug)]
pub struct Report {
    pub(super) title: String,
    pub(super) commit: Option<String>,
    /// The part of the result that concerns no single object.
    pub(super) own: WaitState,
    /// The followed Releases, and the other objects that are not done.
    pub(super) items: BTreeMap<String, Item>,
    pub(super) notes: Vec<String>,
}

impl Report {
    pub(super) fn new(subject: &Subject) -> Self {
        let (title, commit) = (subject.title.clone(), subject.commit.clone());
        Self {
            title,
            commit,
            own: subject.verdict.clone(),
            items: BTreeMap::new(),
            notes: subject.notes.clone(),
        }
    }

    pub(super) fn note_verdict(&mut self, object: &impl Display, verdict: WaitState) {
        if verdict != WaitState::Done {
            let item = self.items.entry(object.to_string()).or_default();
            item.verdict = std::mem::take(&mut item.verdict).and(verdict);
        }
    }

    pub(super) fn verdict(&self) -> WaitState {
        self.items.values().map(|it| it.verdict.clone()).fold(self.own.clone(), WaitState::and)
    }

    /// Turns each result that rests on a status, which may be behind, into a wait.
    pub(super) fn in_doubt(mut self) -> Self {
        for item in self.items.values_mut() {
            item.verdict = match std::mem::take(&mut item.verdict) {
                WaitState::Failing(why) => WaitState::Waiting(why),
                verdict => verdict,
            };
        }
        self
    }

    /// Returns 0 for a success, 1 for a failure, and 3 for neither.
    pub fn exit_code(&self) -> u8 {
        self.verdict().outcome().0
    }

    /// Returns the result in a `format`, with foreign text escaped.
    pub fn render(&self, format: Format) -> String {
        let heading = self.verdict().outcome().2;
        match format {
            Format::Text => format!("{heading}: {}", self.lines().join("\n")),
            Format::Markdown => solar_terminal::markdown::comment(heading, [&self.lines(), &[]], &[]),
            Format::Json => format!("{:#}", self.json()),
        }
    }

    /// Returns a line for each of the first objects that are not done.
    pub fn progress(&self) -> Vec<String> {
        let open = self.items.iter().filter(|(_, it)| it.verdict != WaitState::Done).take(MAX_NAMED);
        let lines = open.map(|(object, it)| {
            format!("{}. {}", it.lines(object)[0], it.verdict.message().unwrap_or_default())
        });
        self.own.message().map(str::to_owned).into_iter().chain(lines).map(|it| escape::line(&it)).collect()
    }

    fn lines(&self) -> Vec<String> {
        let mut lines = Vec::from_iter((!self.title.is_empty()).then(|| self.title.clone()));
        lines.extend(
            self.own
                .message()
                .or(self.items.is_empty().then_some("No workload is affected"))
                .map(str::to_owned),
        );
        let mut items: Vec<_> = self.items.iter().collect();
        items.sort_by_key(|(_, it)| std::cmp::Reverse(it.verdict.rank()));
        lines.extend(items.iter().take(MAX_ITEMS).flat_map(|(object, it)| it.lines(object)));
        lines.extend(self.notes.iter().take(MAX_ITEMS).map(|it| format!("note: {it}")));
        let cut = items.len().saturating_sub(MAX_ITEMS) + self.notes.len().saturating_sub(MAX_ITEMS);
        lines.extend((cut > 0).then(|| format!("`-o json` shows {}", counted(cut, "further item"))));
        lines.iter().map(|it| escape::line(it)).collect()
    }

    fn json(&self) -> serde_json::Value {
        let (verdict, objects) =
            (self.verdict(), self.items.iter().map(|(object, it)| it.json(object)).collect::<Vec<_>>());
        json!({
            "result": verdict.outcome().1,
            "message": verdict.message(),
            "commit": self.commit,
            "objects": objects,
            "notes": self.notes,
        })
    }
}
