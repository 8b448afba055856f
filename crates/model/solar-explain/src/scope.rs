//! What one reader may see.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The kinds that a reader may list, and where. By default that is nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Scope {
    /// The kinds that are allowed in all namespaces.
    pub everywhere: BTreeSet<&'static str>,
    /// Other kinds, with the namespaces in which they are allowed.
    pub namespaces: BTreeMap<&'static str, BTreeSet<Arc<str>>>,
}

impl Scope {
    /// Returns whether `kind` is allowed in `namespace`, or with `None` in any namespace.
    pub fn allows(&self, kind: &str, namespace: Option<&str>) -> bool {
        self.everywhere.contains(kind)
            || self.namespaces.get(kind).is_some_and(|all| namespace.is_none_or(|it| all.contains(it)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kind_is_allowed_everywhere_or_in_its_namespaces() {
        let scope =
            Scope { everywhere: ["Component"].into(), namespaces: [("Target", ["a".into()].into())].into() };
        for (kind, namespace, expected) in [
            ("Component", Some("b"), true),
            ("Target", Some("a"), true),
            ("Target", None, true),
            ("Target", Some("b"), false),
            ("Release", Some("a"), false),
            ("Release", None, false),
        ] {
            assert_eq!(scope.allows(kind, namespace), expected, "{kind} in {namespace:?}");
        }
    }
}
