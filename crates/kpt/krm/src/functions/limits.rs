//! Limits the memory and time of functions, because packages may come from untrusted sources.

use allowance::Allowance;
use regex::{Regex, RegexBuilder};

use super::ResourceList;
use crate::memory::COPIES;
use crate::yaml::Node;

/// The maximum number of bytes that a function may write into values.
pub(crate) const MAX_BYTES: usize = 64 << 20;

/// The maximum size of a compiled regular expression in bytes. The time for a search grows with it.
pub(crate) const MAX_PATTERN_SIZE: usize = 512 << 10;
/// The maximum size of a regular expression that counts as fast.
pub(crate) const FAST_PATTERN_SIZE: usize = 8 << 10;

/// The maximum number of groups. A search needs memory for each group in each state.
const MAX_GROUPS: usize = 50;

/// Counts the bytes that a function writes. Without a limit, values that contain each other would grow exponentially.
pub(super) struct WriteBudget {
    written: usize,
    allowance: Allowance,
}

impl WriteBudget {
    pub fn of(list: &ResourceList) -> Self {
        Self { written: 0, allowance: list.allowance.clone() }
    }

    /// Adds `bytes`, and fails if the limit is exceeded.
    pub fn spend(&mut self, bytes: usize) -> Result<(), String> {
        self.written = self.written.saturating_add(bytes);
        if self.written > MAX_BYTES {
            return Err("the function writes more than 64 MiB".into());
        }
        Ok(self.allowance.check(self.written * COPIES)?)
    }

    /// Replaces `from` by `to` in `text`.
    pub fn replace(&mut self, text: &mut String, from: &str, to: &str) -> Result<(), String> {
        let count = text.matches(from).count();
        if count > 0 {
            self.spend(count.saturating_mul(to.len()))?;
            *text = text.replace(from, to);
        }
        Ok(())
    }
}

/// Returns the approximate size of a node in bytes.
pub(super) fn size(node: &Node) -> usize {
    size_of::<Node>() + node.value.len() + node.content.iter().map(size).sum::<usize>()
}

/// Checks the limit for a function that writes its configuration into each resource.
pub(super) fn check_copies(list: &ResourceList) -> Result<(), String> {
    fn text(node: &Node) -> usize {
        node.value.len() + node.content.iter().map(text).sum::<usize>()
    }
    let copied = |measure: fn(&Node) -> usize| {
        list.config.as_ref().map_or(0, measure).saturating_mul(list.items.len())
    };
    WriteBudget::of(list).spend(copied(text))?;
    Ok(list.allowance.check(copied(size).saturating_mul(COPIES))?)
}

/// Compiles a regular expression with the syntax of Go, where classes such as `\w` are ASCII only.
pub(crate) fn pattern(text: &str) -> Result<Regex, String> {
    pattern_with_limit(MAX_PATTERN_SIZE, text)
}

/// Like [`pattern`], with a different size limit.
pub(crate) fn pattern_with_limit(size: usize, text: &str) -> Result<Regex, String> {
    let mut ascii = String::with_capacity(text.len());
    let mut characters = text.chars();
    while let Some(character) = characters.next() {
        match (character, if character == '\\' { characters.next() } else { None }) {
            (_, Some('d')) => ascii.push_str("[0-9]"),
            (_, Some('D')) => ascii.push_str("[^0-9]"),
            (_, Some('s')) => ascii.push_str(r"[\t\n\f\r ]"),
            (_, Some('S')) => ascii.push_str(r"[^\t\n\f\r ]"),
            (_, Some('w')) => ascii.push_str("[0-9A-Za-z_]"),
            (_, Some('W')) => ascii.push_str("[^0-9A-Za-z_]"),
            (character, escaped) => ascii.extend([Some(character), escaped].into_iter().flatten()),
        }
    }
    (RegexBuilder::new(&ascii).size_limit(size).dfa_size_limit(size).build().ok())
        .filter(|pattern| pattern.captures_len() <= MAX_GROUPS)
        .ok_or_else(|| format!("error parsing regexp: `{text}`"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn regular_expressions_match_as_in_go() {
        for (text, matching, other) in [
            (r"^\w+$", "a_1", "ä"),
            (r"^\W$", "ä", "a"),
            (r"^[\w.-]{1,63}$", "web-1.0", "web 1"),
            (r"^\\d$", r"\d", "5"),
            (r"^\d\s\D\S$", "1 ab", "1\u{a0}ab"),
            (r"^(.{1,255})$", "ä", ""),
        ] {
            let pattern = pattern(text).unwrap();
            assert!(pattern.is_match(matching) && !pattern.is_match(other), "{text}");
        }
        assert!(pattern("(").is_err() && pattern("((a{1,100}){1,100}){1,100}").is_err());
    }
}
