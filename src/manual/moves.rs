//! Where the pages and sections of earlier manuals are now. Advice, scripts and bookmarks still use their addresses.

use std::collections::BTreeSet;

use super::{Page, Place, split};

/// Returns each old page and anchor with the new page and anchor.
fn rows() -> impl Iterator<Item = ((&'static str, &'static str), (&'static str, &'static str))> {
    let lines = include_str!("moves.txt").lines().filter(|line| !line.starts_with('#'));
    lines.filter_map(|line| line.split_once(' ')).map(|(old, new)| (split(old), split(new)))
}

/// Returns the place that has this address, or had it in an earlier manual.
pub(super) fn resolve(name: &str, anchor: &str) -> Option<Place> {
    Place::at(name, anchor).or_else(|| {
        let (_, (name, anchor)) = rows().find(|(old, _)| *old == (name, anchor))?;
        Place::at(name, anchor)
    })
}

/// Returns all anchors that [`resolve`] accepts with this name.
pub(super) fn anchors(name: &str) -> BTreeSet<String> {
    let headings = Page::named(name).map(Page::headings).unwrap_or_default();
    let old = rows().filter(|((old_name, anchor), _)| *old_name == name && !anchor.is_empty());
    headings.iter().map(super::Heading::anchor).chain(old.map(|((_, anchor), _)| anchor.to_owned())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manual::{html, read};

    #[test]
    fn every_row_leads_from_an_unused_address_to_a_current_one() {
        for (old, new) in rows() {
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
