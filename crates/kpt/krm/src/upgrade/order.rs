//! The order of a merged list. It matters for init containers, variables and functions.

use super::lists;
use crate::yaml::Node;

/// Gives `merged` the order of `updated` if upstream has moved or inserted items. An item that only the local version has stays
/// behind all that were before it, because it may refer to them. Returns whether that has replaced a local order.
pub(super) fn follow_upstream(merged: &mut Node, original: &Node, updated: &Node, keys: &[&str]) -> bool {
    let places = |items: &Node, list: &Node| -> Vec<Option<usize>> {
        let place = |item: &Node| {
            let identity = lists::identity(item, keys);
            lists::position(list, keys, &identity.iter().map(String::as_str).collect::<Vec<_>>())
        };
        items.content.iter().map(place).collect()
    };
    let has_only_appended = places(updated, original).iter().map(|it| it.unwrap_or(usize::MAX)).is_sorted();
    let wanted = places(merged, updated);
    if has_only_appended || wanted.iter().flatten().is_sorted() {
        return false;
    }
    let has_local_order = !places(merged, original).iter().flatten().is_sorted();
    let ranks = wanted.into_iter().scan(None, |highest, place| {
        *highest = place.max(*highest);
        Some(place.or(*highest))
    });
    let mut ranked: Vec<_> = ranks.zip(std::mem::take(&mut merged.content)).collect();
    ranked.sort_by_key(|(rank, _)| *rank);
    merged.content = ranked.into_iter().map(|(_, item)| item).collect();
    has_local_order
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn upstream_decides_the_order_if_it_has_done_more_than_append() {
        let list =
            |names: &str| Node::sequence(names.chars().map(|it| Node::plain(&*it.to_string())).collect());
        for (original, updated, merged, expected, is_conflict) in [
            ("b", "ab", "ba", "ab", false),
            ("ab", "ba", "ab", "ba", false),
            ("ab", "ba", "abx", "bax", false),
            ("ac", "abc", "xaycb", "xaybc", false),
            ("ab", "abc", "bac", "bac", false),
            ("ab", "cab", "bac", "cab", true),
            ("abc", "dabc", "acd", "dac", false),
        ] {
            let mut merged = list(merged);
            let has_replaced = follow_upstream(&mut merged, &list(original), &list(updated), &[""]);
            let names: String = merged.content.iter().map(|it| &*it.value).collect();
            assert_eq!((&*names, has_replaced), (expected, is_conflict), "{original} {updated}");
        }
    }
}
