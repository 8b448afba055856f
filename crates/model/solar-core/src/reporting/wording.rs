//! Numbers and lists in sentences.

use std::fmt::Display;

/// Returns a number with its noun, such as `1,200 Targets`.
pub fn counted(count: usize, noun: &str) -> String {
    format!("{} {noun}{}", grouped(count), if count == 1 { "" } else { "s" })
}

/// Returns a number with separators, such as 10,000.
pub fn grouped(number: usize) -> String {
    let digits = number.to_string();
    let mut text = String::new();
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// Returns the first `most` of `names`, and the number of the others, such as `a, b and 3 more`.
pub fn listed(names: impl IntoIterator<Item = impl Display>, most: usize) -> String {
    let mut names = names.into_iter();
    let named: Vec<_> = names.by_ref().take(most).collect();
    and_more(&named, named.len() + names.count())
}

/// Like [`listed`], if only the `named` of `total` are known.
pub fn and_more(named: &[impl Display], total: usize) -> String {
    list(named, total, |more| more.to_string())
}

/// Like [`listed`], with a [`grouped`] number.
pub fn listed_grouped(names: &[impl Display], most: usize) -> String {
    list(&names[..names.len().min(most)], names.len(), grouped)
}

fn list(named: &[impl Display], total: usize, number: fn(usize) -> String) -> String {
    let text = named.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
    match total.saturating_sub(named.len()) {
        0 => text,
        more => format!("{text} and {} more", number(more)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_grouped_by_thousands() {
        assert_eq!([7, 1_000, 12_345, 1_234_567].map(grouped), ["7", "1,000", "12,345", "1,234,567"]);
    }
}
