//! The layout of a page, independent of its format. `text.rs` and `html.rs` print it.

use solar_explain::advice::{Advice, DOCS};
use solar_explain::escape;

use crate::manual;

/// How a value is emphasised.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Mark {
    /// Not at all.
    #[default]
    Plain,
    /// Something works.
    Good,
    /// Something needs attention.
    Bad,
    /// A command to copy.
    Code,
}

/// A short text, possibly with a link.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Value {
    /// The text, without control characters.
    pub text: String,
    /// The page that the text leads to.
    pub href: Option<String>,
    /// Its emphasis.
    pub mark: Mark,
}

impl Value {
    /// Creates a value that links to `href`.
    pub fn link(text: impl Into<String>, href: impl Into<String>) -> Self {
        Self { href: Some(href.into()), ..Self::from(text.into()) }
    }

    /// Shows a command that prints a part of the manual, as a link to that part.
    pub fn manual(command: &str) -> Self {
        Self::link(command, format!("{}/{}", manual::html::PATH, command.trim_start_matches(DOCS)))
    }

    /// Returns the same value with another emphasis.
    pub fn marked(self, mark: Mark) -> Self {
        Self { mark, ..self }
    }
}

impl From<String> for Value {
    fn from(text: String) -> Self {
        Self { text: escape::line(&text), href: None, mark: Mark::Plain }
    }
}

impl From<&str> for Value {
    fn from(text: &str) -> Self {
        text.to_owned().into()
    }
}

impl From<Option<String>> for Value {
    fn from(text: Option<String>) -> Self {
        text.unwrap_or_default().into()
    }
}

/// Returns `advice` as labelled lines.
pub fn advice_lines(advice: &Advice) -> [(&'static str, Value); 3] {
    [
        ("do", advice.fix.as_str().into()),
        ("run", Value::from(advice.command.as_str()).marked(Mark::Code)),
        ("read", Value::manual(&advice.docs)),
    ]
}

/// A part of a page.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Block {
    /// The heading of the next blocks.
    Heading(&'static str),
    /// A sentence.
    Text(Value),
    /// A problem: its title, and labelled lines.
    Card(Value, Vec<(&'static str, Value)>),
    /// Names and values.
    Facts(Vec<(String, Value)>),
    /// A table. The last column may be long.
    Table(&'static [&'static str], Vec<Vec<Value>>),
}

/// A page.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Document {
    /// The first line.
    pub headline: Value,
    /// The line below it.
    pub subtitle: String,
    /// The rest.
    pub blocks: Vec<Block>,
}

impl Document {
    /// Adds a heading with names and values.
    pub fn facts<N: Into<String>, V: Into<Value>>(
        &mut self,
        heading: &'static str,
        facts: impl IntoIterator<Item = (N, V)>,
    ) {
        let facts = facts.into_iter().map(|(name, value)| (name.into(), value.into()));
        self.blocks.extend([Block::Heading(heading), Block::Facts(facts.collect())]);
    }

    /// Adds a heading with a table, unless the table is empty.
    pub fn table(
        &mut self,
        heading: &'static str,
        columns: &'static [&'static str],
        rows: impl IntoIterator<Item = Vec<Value>>,
    ) {
        let rows: Vec<_> = rows.into_iter().collect();
        if !rows.is_empty() {
            self.blocks.extend([Block::Heading(heading), Block::Table(columns, rows)]);
        }
    }
}
