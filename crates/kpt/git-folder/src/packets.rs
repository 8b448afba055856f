//! Git's pkt-line framing.

use gix_packetline::decode::{Stream, streaming};

use crate::blocking::Cancellation;
use crate::error::{Error, ErrorKind, malformed, printable};

/// Ends a message, or a section in protocol version 0.
pub(crate) const FLUSH: &str = "0000";
/// Separates the capabilities of a command from its arguments.
pub(crate) const DELIMITER: &str = "0001";

const PACK_BAND: u8 = 1;
const ERROR_BAND: u8 = 3;

/// Frames a line of text.
pub(crate) fn line(text: &str) -> String {
    format!("{:04x}{text}\n", text.len() + 5)
}

/// The body of a response.
pub(crate) struct Reply {
    body: Vec<u8>,
    /// Whether the server has got a login. Its error texts may then repeat it, in any encoding.
    has_login: bool,
}

impl Reply {
    pub(crate) fn new(body: Vec<u8>, has_login: bool) -> Self {
        Self { body, has_login }
    }

    /// Calls `visit` with each line that is valid UTF-8, without its line break.
    pub(crate) fn lines(
        &self,
        cancellation: &Cancellation,
        mut visit: impl FnMut(&str),
    ) -> Result<(), Error> {
        self.packets(cancellation, |data| {
            if let Ok(text) = std::str::from_utf8(data) {
                visit(text.trim_end_matches('\n'));
            }
        })
    }

    /// Returns the pack that the side band carries.
    pub(crate) fn into_pack(self, cancellation: &Cancellation) -> Result<Vec<u8>, Error> {
        let mut pack = Vec::with_capacity(self.body.len());
        self.packets(cancellation, |data| {
            pack.extend_from_slice(data.strip_prefix(&[PACK_BAND]).unwrap_or_default());
        })?;
        Ok(pack)
    }

    fn packets(&self, cancellation: &Cancellation, mut visit: impl FnMut(&[u8])) -> Result<(), Error> {
        let (mut rest, mut is_complete) = (self.body.as_slice(), false);
        while !rest.is_empty() {
            cancellation.check()?;
            let Ok(Stream::Complete { line, bytes_consumed }) = streaming(rest) else {
                return Err(malformed("a malformed response"));
            };
            rest = &rest[bytes_consumed..];
            is_complete = line.as_slice().is_none();
            let Some(data) = line.as_slice() else { continue };
            if let Some(text) = data.strip_prefix(b"ERR ").or_else(|| data.strip_prefix(&[ERROR_BAND])) {
                return Err(self.refusal(&String::from_utf8_lossy(text)));
            }
            visit(data);
        }
        // A truncated list of refs could otherwise select a ref of lower precedence.
        if is_complete { Ok(()) } else { Err(malformed("an incomplete response")) }
    }

    fn refusal(&self, text: &str) -> Error {
        let quoted = if self.has_login {
            ", in words that are left out because they may repeat the login".to_owned()
        } else {
            format!(": `{}`", printable(text))
        };
        // The words of git and of JGit for an object that they do not have.
        if text.contains("not our ref") || (text.contains("want ") && text.contains("not valid")) {
            return ErrorKind::NotFound.because(format!(
                "The git server does not have the commit{quoted}. Correct the ref, or use a branch or a tag."
            ));
        }
        ErrorKind::Unavailable.because(format!(
            "The git server reports an error{quoted}. Try again, or check the repository with `git clone`."
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::blocking;

    async fn error_of(body: String, has_login: bool) -> Error {
        let reply = Reply::new(body.into(), has_login);
        blocking::run(move |cancellation| reply.into_pack(cancellation)).await.unwrap_err()
    }

    #[tokio::test]
    async fn error_texts_are_shortened_and_lose_control_characters() {
        let message = error_of(line(&format!("ERR no\n\x1b[0m {}", "x".repeat(999))), false).await.message;
        assert!(message.contains("no  [0m xxx") && message.len() < 400, "{message}");
    }

    #[tokio::test]
    async fn a_server_that_has_got_a_login_is_understood_but_never_quoted() {
        for (text, kind) in [
            ("ERR Basic bWU6czNjcmV0", ErrorKind::Unavailable),
            ("\x03not our ref 7333637265", ErrorKind::NotFound),
        ] {
            let error = error_of(line(text), true).await;
            assert!(error.kind == kind && !error.message.contains(&text[text.len() - 8..]), "{error}");
        }
    }

    #[tokio::test]
    async fn truncated_responses_are_errors() {
        for body in [String::new(), line("packfile"), "00ffshort".into(), "<html>".into()] {
            assert_eq!(error_of(body, false).await.kind, ErrorKind::Unavailable);
        }
    }
}
