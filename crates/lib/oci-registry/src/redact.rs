//! Prepares error messages of registries for conditions, events and logs.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::Credentials;

// The maximum length of a message, in characters.
const MAX_LENGTH: usize = 240;
/// Longer words are tokens, unless they are digests.
const MAX_WORD_LENGTH: usize = 100;
const REDACTED: &str = "[hidden]";
/// Names of secrets, in front of `=` or `:`.
const SECRET_KEYS: [&str; 8] =
    ["token", "password", "passwd", "secret", "signature", "credential", "apikey", "authorization"];

/// Returns `text` as one short line without secrets, or `None` if nothing is left.
pub(super) fn redact(text: &str, credentials: &Credentials) -> Option<String> {
    let own_secrets = secrets(credentials);
    let mut secret_follows = false;
    let words = text.split(|c: char| c.is_whitespace() || c.is_control()).filter(|word| !word.is_empty());
    let words = words.map(|word| {
        let hidden = secret_follows || is_secret(word, &own_secrets);
        secret_follows = precedes_secret(word);
        if hidden { REDACTED } else { redact_url(word) }
    });
    let line = words.collect::<Vec<_>>().join(" ");
    let short: String = line.chars().take(MAX_LENGTH).collect();
    if short.len() < line.len() { Some(format!("{short}...")) } else { (!line.is_empty()).then_some(line) }
}

/// Returns the strings that must never be shown.
fn secrets(credentials: &Credentials) -> Vec<String> {
    match credentials {
        Credentials::Anonymous => Vec::new(),
        Credentials::Basic { username, password } => {
            vec![password.clone(), STANDARD.encode(format!("{username}:{password}"))]
        }
        Credentials::IdentityToken { token } => vec![token.clone()],
    }
}

fn is_secret(word: &str, own_secrets: &[String]) -> bool {
    let lower = word.to_ascii_lowercase();
    let is_long = word.len() > MAX_WORD_LENGTH && !word.contains("://") && !word.contains("sha256:");
    let names_one = SECRET_KEYS.iter().any(|key| {
        let value = lower.split_once(key).map(|(_, rest)| rest.trim_start_matches(['"', '\'']));
        value.is_some_and(|value| value.len() > 1 && value.starts_with(['=', ':']))
    });
    let is_own = own_secrets.iter().any(|secret| !secret.is_empty() && word.contains(secret.as_str()));
    is_long || names_one || is_own || lower.starts_with("eyj")
}

/// Returns whether the next word is a secret, as in `Bearer ...` and `password: ...`.
fn precedes_secret(word: &str) -> bool {
    let word =
        word.trim_matches(|c: char| !c.is_ascii_alphanumeric() && c != ':' && c != '=').to_ascii_lowercase();
    let key = word.strip_suffix([':', '=']);
    matches!(word.as_str(), "bearer" | "basic")
        || key.is_some_and(|key| SECRET_KEYS.iter().any(|secret| key.ends_with(secret)))
}

/// Removes the query of a URL, and hides URLs with credentials.
fn redact_url(word: &str) -> &str {
    let Some((_, rest)) = word.split_once("://") else { return word };
    if rest.split('/').next().is_some_and(|authority| authority.contains('@')) {
        return REDACTED;
    }
    word.split(['?', '#']).next().unwrap_or(REDACTED)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_shortened_to_one_line_without_secrets() {
        let user = Credentials::Basic { username: "robot$ci".into(), password: "open-sesame".into() };
        let table = [
            (
                "adding 1.2 MiB of storage resource will exceed the configured upper limit of 10.0 MiB.",
                "adding 1.2 MiB of storage resource will exceed the configured upper limit of 10.0 MiB.",
            ),
            ("project team-a\n\tnot\u{0}found\r\n", "project team-a not found"),
            ("no user robot$ci with open-sesame", "no user robot$ci with [hidden]"),
            ("see https://r.example/login?code=1#x", "see https://r.example/login"),
            ("see https://me:pass@r.example/", "see [hidden]"),
            ("bad token=abcdef or \"password\":\"x\"", "bad [hidden] or [hidden]"),
            ("Authorization: Basic cm9ib3Q6", "Authorization: [hidden] [hidden]"),
            ("got Bearer abc, password: hunter2", "got Bearer [hidden] password: [hidden]"),
            ("jwt eyJhbGciOi", "jwt [hidden]"),
            ("header cm9ib3QkY2k6b3Blbi1zZXNhbWU= refused", "header [hidden] refused"),
            (
                "unknown manifest sha256:e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855",
                "unknown manifest sha256:e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855",
            ),
            (
                "unauthorized to access repository: a/b, action: push",
                "unauthorized to access repository: a/b, action: push",
            ),
        ];
        for (text, expected) in table {
            assert_eq!(redact(text, &user).as_deref(), Some(expected), "{text:?}");
        }
        assert_eq!(redact(" \n", &user), None);
        assert_eq!(redact(&"x".repeat(200), &user).as_deref(), Some(REDACTED));
        let long = redact(&"words ".repeat(100), &user).expect("a text");
        assert_eq!((long.chars().count(), long.ends_with("...")), (MAX_LENGTH + 3, true));
    }
}
