//! The OIDC tokens in a kubeconfig file, which this program shares with kubectl.

use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use kube::config::{AuthProviderConfig, Kubeconfig};

const ID: &str = "id-token";
const REFRESH: &str = "refresh-token";

/// The tokens of the auth provider `oidc`. They have no `Debug`, so that they cannot be logged.
#[derive(Clone, Default, PartialEq, Eq)]
pub(super) struct Tokens {
    pub id: Option<String>,
    pub refresh: Option<String>,
}

impl Tokens {
    pub(super) fn of(provider: &AuthProviderConfig) -> Self {
        let get = |key| provider.config.get(key).filter(|token| !token.is_empty()).cloned();
        Self { id: get(ID), refresh: get(REFRESH) }
    }
}

/// A user in kubeconfig files. The first file that has the user counts.
#[derive(Clone, Debug, Default)]
pub(super) struct UserEntry {
    pub files: Vec<PathBuf>,
    pub name: String,
}

impl UserEntry {
    /// Returns the file with the user, its text, and the user's tokens.
    fn read(&self) -> Option<(&Path, String, Tokens)> {
        self.files.iter().find_map(|file| {
            let text = fs::read_to_string(file).ok()?;
            let tokens = self.tokens_in(&text)?;
            Some((file.as_path(), text, tokens))
        })
    }

    fn tokens_in(&self, text: &str) -> Option<Tokens> {
        let user =
            Kubeconfig::from_yaml(text).ok()?.auth_infos.into_iter().find(|user| user.name == self.name)?;
        Some(Tokens::of(&user.auth_info?.auth_provider?))
    }
}

/// The tokens of a user as they are saved.
pub(super) struct SavedTokens {
    user: UserEntry,
    /// The tokens that the file had at the last read or write.
    seen: Tokens,
}

impl SavedTokens {
    pub(super) fn new(user: UserEntry, provider: &AuthProviderConfig) -> Self {
        Self { user, seen: Tokens::of(provider) }
    }

    /// Returns the saved tokens if another program has changed them.
    pub(super) fn changed(&mut self) -> Option<Tokens> {
        let (.., saved) = self.user.read().filter(|(.., saved)| *saved != self.seen)?;
        self.seen = saved.clone();
        Some(saved)
    }

    /// Replaces the tokens that the file has. Its other text and its permissions stay.
    pub(super) fn save(&mut self, tokens: &Tokens) -> io::Result<()> {
        let missing = || io::Error::other("no file has the user any more");
        let named = self.user.read().ok_or_else(missing)?.0;
        let file = fs::canonicalize(named)?;
        if fs::metadata(&file)?.permissions().readonly() {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        // kubectl does not write while this file exists. It does not follow links for its name.
        let lock = named.with_added_extension("lock");
        OpenOptions::new().write(true).create_new(true).open(&lock)?;
        let saved = self.user.read().ok_or_else(missing).and_then(|(_, text, old)| {
            let text = replaced(
                &replaced(&text, ID, old.id.as_deref(), tokens.id.as_deref()),
                REFRESH,
                old.refresh.as_deref(),
                tokens.refresh.as_deref(),
            );
            let saved = self.user.tokens_in(&text).filter(|saved| saved.refresh == tokens.refresh);
            self.seen =
                saved.ok_or_else(|| io::Error::other("the refresh-token is not written on one line"))?;
            write(&file, &text).inspect_err(|_| self.seen = old)
        });
        saved.and(fs::remove_file(lock))
    }
}

/// Replaces `file` atomically.
fn write(file: &Path, text: &str) -> io::Result<()> {
    let mut new = tempfile::NamedTempFile::new_in(file.parent().unwrap_or(file))?;
    new.write_all(text.as_bytes())?;
    new.as_file().set_permissions(fs::metadata(file)?.permissions())?;
    new.as_file().sync_all()?;
    new.persist(file).map(drop).map_err(|error| error.error)
}

/// Returns YAML or JSON `text` in which `key` has the value `new` wherever it had `old`.
fn replaced(text: &str, key: &str, old: Option<&str>, new: Option<&str>) -> String {
    let (Some(old), Some(new)) = (old, new) else { return text.to_owned() };
    let is_quote = |c| matches!(c, '"' | '\'');
    let (mut result, mut copied) = (String::new(), 0);
    for (start, _) in text.match_indices(old) {
        let (before, after) = (&text[..start], &text[start + old.len()..]);
        let is_of_key =
            before.trim_end_matches(|c: char| is_quote(c) || c == ':' || c.is_whitespace()).ends_with(key);
        let is_whole =
            after.chars().next().is_none_or(|c| is_quote(c) || c.is_whitespace() || matches!(c, ',' | '}'));
        if is_of_key && is_whole {
            let quote = usize::from(before.ends_with(is_quote) && after.starts_with(is_quote));
            result.push_str(&text[copied..start - quote]);
            // A JSON string is valid in YAML, too.
            result.push_str(&serde_json::Value::from(new).to_string());
            copied = start + old.len() + quote;
        }
    }
    result + &text[copied..]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_value_of_the_key_is_replaced() {
        for (text, expected) in [
            ("id-token: old # mine\n", "id-token: \"new\" # mine\n"),
            ("{id-token: 'old', name: old}", "{id-token: \"new\", name: old}"),
            (r#"{"id-token":"old"}"#, r#"{"id-token":"new"}"#),
            ("id-token: older\n", "id-token: older\n"),
        ] {
            assert_eq!(replaced(text, ID, Some("old"), Some("new")), expected);
        }
    }
}
