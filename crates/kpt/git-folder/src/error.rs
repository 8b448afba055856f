//! Errors, and the text that may appear in them.

use std::fmt;

/// The longest foreign text in a message, in characters.
const MAX_TEXT: usize = 200;

/// Why a folder could not be downloaded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    /// The category of the cause.
    pub kind: ErrorKind,
    /// The cause and its remedy, on one line. It contains no credentials and no query strings.
    pub message: String,
}

/// The category of an [`Error`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorKind {
    /// The source, the options or the content of the folder cannot be used.
    Invalid,
    /// The URL or a redirect leads to a host that is not allowed.
    HostNotAllowed,
    /// The server requires a login, or rejects it.
    Unauthorized,
    /// The repository, the ref or the directory does not exist.
    NotFound,
    /// A limit on size or count is exceeded.
    TooLarge,
    /// The server is unreachable, too slow or faulty. A retry may succeed.
    Unavailable,
}

impl ErrorKind {
    pub(crate) fn because(self, message: impl Into<String>) -> Error {
        Error { kind: self, message: message.into() }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Error {}

/// Returns the error for a response that violates a format of git.
pub(crate) fn malformed(what: &str) -> Error {
    ErrorKind::Unavailable
        .because(format!("The git server sent {what}. Try again, or check the repository with `git clone`."))
}

/// Shortens foreign text, and replaces control characters, line separators and bidirectional overrides.
pub(crate) fn printable(text: &str) -> String {
    let is_hidden =
        |it: char| it.is_control() || matches!(it, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    let mut characters = text.trim().chars().map(|it| if is_hidden(it) { ' ' } else { it });
    let mut short: String = characters.by_ref().take(MAX_TEXT).collect();
    if characters.next().is_some() {
        short.push_str("...");
    }
    short
}

/// Formats a number of bytes in the largest unit that divides it.
pub(crate) fn amount(bytes: usize) -> String {
    match bytes.trailing_zeros() {
        20.. => format!("{} MiB", bytes >> 20),
        10.. => format!("{} KiB", bytes >> 10),
        _ => format!("{bytes} bytes"),
    }
}
