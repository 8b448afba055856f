//! The labels that created objects inherit.

use solar_core::naming::labels::{inherited, is_key};

use crate::support::labels;

#[test]
fn only_the_named_labels_are_inherited() {
    let own = labels(&[("team", "web"), ("empty", ""), ("ring", "canary")]);
    for (keys, expected) in [
        (&[][..], None),
        (&["absent"], None),
        (&["team", "absent", "empty"], Some(labels(&[("team", "web"), ("empty", "")]))),
    ] {
        let keys: Vec<String> = keys.iter().map(ToString::to_string).collect();
        assert_eq!(inherited(&keys, &own), expected, "{keys:?}");
    }
}

#[test]
fn a_key_is_a_name_with_an_optional_domain() {
    for key in ["team", "Cost_Center.1", "app.kubernetes.io/part-of", &"a".repeat(63)] {
        assert!(is_key(key), "{key}");
    }
    for key in ["", "team=web", " team", "team-", "/team", "a/", "a/b/c", "Example.com/team", &"a".repeat(64)]
    {
        assert!(!is_key(key), "{key}");
    }
}
