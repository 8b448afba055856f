//! Where the pages and sections of earlier manuals are now. Advice, scripts and bookmarks still use their addresses.

use std::collections::BTreeSet;

use super::{Page, Place, split};

/// The anchor that stands for every anchor without a row of its own.
const OTHERS: &str = "*";

/// Returns each old page and anchor with the new page and anchor.
fn rows() -> impl Iterator<Item = ((&'static str, &'static str), (&'static str, &'static str))> {
    let lines = include_str!("moves.txt").lines().filter(|line| !line.starts_with('#'));
    lines.filter_map(|line| line.split_once(' ')).map(|(old, new)| (split(old), split(new)))
}

fn moved(name: &str, anchor: &str) -> Option<(&'static str, &'static str)> {
    rows().find(|(old, _)| *old == (name, anchor)).map(|(_, new)| new)
}

/// Returns the place that has this address, or had it in an earlier manual.
pub(super) fn resolve(name: &str, anchor: &str) -> Option<Place> {
    Place::at(name, anchor).or_else(|| match moved(name, anchor) {
        Some((name, anchor)) => Place::at(name, anchor),
        None => resolve(moved(name, OTHERS)?.0, anchor),
    })
}

/// Returns all anchors that [`resolve`] accepts with this name.
pub(super) fn anchors(name: &str) -> BTreeSet<String> {
    let headings = Page::named(name).map(Page::headings).unwrap_or_default();
    let mut found: BTreeSet<_> = headings.iter().map(super::Heading::anchor).collect();
    for ((_, anchor), (new_name, _)) in rows().filter(|((old_name, _), _)| *old_name == name) {
        if anchor == OTHERS {
            found.extend(anchors(new_name));
        } else if !anchor.is_empty() {
            found.insert(anchor.to_owned());
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manual::{html, read};

    #[test]
    fn every_row_leads_from_an_unused_address_to_a_current_one() {
        for (old, new) in rows().filter(|((_, anchor), _)| *anchor != OTHERS) {
            assert!(Place::at(old.0, old.1).is_none(), "{old:?} is in use");
            assert!(Place::at(new.0, new.1).is_some(), "{old:?} leads to {new:?}, which does not exist");
        }
    }

    #[test]
    fn every_address_of_a_release_still_works_in_a_terminal_and_in_a_browser() {
        for line in include_str!("released.txt").lines().filter(|line| !line.starts_with('#')) {
            let (name, anchors) = line.split_once(' ').unwrap();
            for spelled in [name.to_uppercase(), format!("../{name}.md"), format!("docs/{name}.md")] {
                assert!(read(&spelled).is_ok(), "{spelled}: add it to moves.txt");
            }
            let html = html::page_as(Page::find(name).unwrap(), name);
            for anchor in anchors.split(' ') {
                assert!(read(&format!("{name}#{anchor}")).is_ok(), "{name}#{anchor}: add it to moves.txt");
                assert_eq!(html.matches(&format!(" id=\"{anchor}\"")).count(), 1, "{name}#{anchor}");
            }
        }
    }
}
