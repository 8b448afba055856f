//! Reads the output of Helm as Flux does, which passes every chart through kustomize.

use std::collections::BTreeSet;

use kyaml::{Node, Style};

use super::{Fault, Place, Refusal};
use crate::program::parse;

/// Returns whether Helm and kubectl take `word` for a boolean, and Flux for a string.
pub(super) fn is_old_boolean(word: &str) -> bool {
    ["y", "n", "yes", "no", "on", "off"].iter().any(|it| it.eq_ignore_ascii_case(word))
}

/// Returns `output` with quotes around words such as `yes`, and the keys that it has twice.
///
/// With `prints_all`, it prints each document again as Flux does, which also changes some folded text.
pub(crate) fn read_as_flux(output: &[u8], prints_all: bool) -> (Vec<u8>, Vec<Fault>) {
    let (mut parts, mut found) = (Vec::new(), Vec::new());
    // One at a time, because the limits of the parser count for its whole input.
    for part in String::from_utf8_lossy(output).split("\n---\n") {
        let mut documents = kyaml::parse(&format!("{part}\n")).unwrap_or_default();
        if let [only] = &documents[..]
            && has_repeated_key(&only.root)
            && let Ok([object]) = parse(part.as_bytes()).as_deref()
        {
            note_repeated_keys(&only.root, Place::top(object, &mut found));
        }
        let quoted: usize = documents.iter_mut().map(|it| quote_words(&mut it.root)).sum();
        let is_printed = quoted > 0 || prints_all && !documents.is_empty();
        parts.push(if is_printed { kyaml::print(&documents) } else { part.to_owned() });
    }
    (parts.join("\n---\n").into_bytes(), found)
}

/// Returns how many words it has quoted.
fn quote_words(node: &mut Node) -> usize {
    if node.is_scalar() && node.style == Style::Plain && !node.explicit_tag && is_old_boolean(&node.value) {
        node.style = Style::DoubleQuoted;
        return 1;
    }
    node.content.iter_mut().map(quote_words).sum()
}

fn repeated_keys(node: &Node) -> impl Iterator<Item = &str> {
    let mut seen = BTreeSet::new();
    node.pairs().filter_map(|(key, _)| key.text()).filter(move |key| !seen.insert(*key))
}

fn has_repeated_key(node: &Node) -> bool {
    repeated_keys(node).next().is_some() || node.content.iter().any(has_repeated_key)
}

fn note_repeated_keys(node: &Node, mut place: Place<'_>) {
    for key in repeated_keys(node) {
        let mut place = place.field(key);
        let refusal = if place.is_annotation() { Refusal::IfUnpatched } else { Refusal::ByFlux };
        place.note(refusal, "is set twice, which Flux refuses");
    }
    // Anything deeper may be a password that looks like YAML.
    if place.path.ends_with("stringData") || place.path.rsplit('.').next() == Some("data") {
        return;
    }
    for (key, value) in node.pairs() {
        note_repeated_keys(value, place.field(&key.value));
    }
    for (index, item) in node.items().iter().enumerate() {
        note_repeated_keys(item, place.item(index));
    }
}
