//! What a revision changes for each Target.

use std::sync::Arc;

use super::super::change::Step;
use super::super::reach::{Effect, Reach};
use super::super::reading::Readings;
use super::*;
use crate::targets::CachedTarget;

/// Returns a revision from words: `KEY=VALUE`, `RING:KEY=VALUE` for an override, `KEY<SOURCE` for a value from the Target,
/// `@TAG` for the chart, `NAME#NUMBER` for a variant that `build` has listed, and `slow` for a setting.
pub(super) fn revision(words: &str) -> Arc<CachedRevision> {
    let mut spec = json!({
        "releaseRef": { "name": "web" }, "componentVersionRef": { "name": "web" }, "componentRef": { "name": "web" },
        "resources": { "chart": { "repository": "r.example/web", "tag": "1" } },
        "entrypoint": { "resourceName": "chart", "type": "helm" }, "values": {}, "overrides": [],
    });
    let set = |values: &mut Value, word: &str| {
        let (path, value) = word.split_once('=').unwrap();
        *path.split('.').fold(values, |it, key| &mut it[key]) = value.into();
    };
    let mut variants = json!({});
    for word in words.split_whitespace() {
        match word {
            _ if let Some((name, folder)) = word.split_once('#') => {
                variants[name] = folder.parse::<u8>().unwrap().into();
            }
            "slow" => spec["helm"] = json!({ "timeout": "1h" }),
            _ if let Some(tag) = word.strip_prefix('@') => spec["resources"]["chart"]["tag"] = tag.into(),
            _ if let Some((to, from)) = word.split_once('<') => {
                spec["valuesFromTarget"] = json!([{ "to": to, "from": from }]);
            }
            _ if let Some((ring, word)) = word.split_once(':') => {
                let mut layer = json!({ "targetSelector": { "matchLabels": { "ring": ring } } });
                set(&mut layer["values"], word);
                spec["overrides"].as_array_mut().unwrap().push(layer);
            }
            _ => set(&mut spec["values"], word),
        }
    }
    let spec = serde_json::from_value(spec).unwrap();
    let mut revision = solar_api::ReleaseRevision::new(&format!("web-{}", id_of_spec("n", &spec)), spec);
    revision.metadata.namespace = Some("n".into());
    revision.metadata.annotations =
        Some([(solar_api::names::SOURCE_VARIANTS_ANNOTATION.to_owned(), variants.to_string())].into());
    Arc::new(CachedRevision::from(&revision))
}

/// Returns a Target whose name is its ring and a digit.
fn target(name: &str) -> CachedTarget {
    let metadata = json!({ "namespace": "n", "name": name, "labels": { "ring": name[..name.len() - 1] } });
    let target = json!({ "metadata": metadata, "spec": { "renderRegistryRef": { "name": "charts" } } });
    CachedTarget::from(&serde_json::from_value::<solar_api::Target>(target).unwrap())
}

#[test]
fn a_target_is_unchanged_if_it_has_what_both_revisions_give_it() {
    // The stable and the open revision, the revision of the canary, and whether a grant demands a check from it.
    for (stable, open, has, is_checked, expected) in [
        ("a=1", "a=1 eu:a=2", Some("a=1"), false, "Unchanged"),
        ("a=1 canary:a=5", "a=2 canary:a=5", Some("a=5"), false, "Unchanged"),
        ("a=1", "a=1 eu:a=2", Some("a=1 eu:a=3"), false, "Unchanged"),
        ("a=1", "a=2 eu:a=3", Some("a=2"), false, "Changed"),
        ("", "eu:a=2 @2", Some(""), false, "Changed"),
        ("", "eu:a=2 slow", Some(""), false, "Changed"),
        ("", "eu:a=2 b<name", Some(""), false, "Changed"),
        ("", "eu:a=2", None, false, "Watched"),
        ("", "eu:a=2", Some("canary:a=9"), false, "Watched"),
        ("", "eu:a=2", Some("eu:a=2"), false, "Watched"),
        ("a=1", "a=1 eu:a=1", Some("a=1"), false, "Watched"),
        ("", "eu:a=2 mars:a=2", Some(""), false, "Watched"),
        ("mars:a=2", "eu:a=2", Some(""), false, "Watched"),
        ("mars:a=2", "eu:a=2 mars:a=2", Some(""), false, "Unchanged"),
        ("", "eu:a=2", Some(""), true, "Watched"),
    ] {
        let mut reach = Reach::new(Step::new(Some(revision(stable)), revision(open)));
        let mut stages = roster("w w", at(0)).stages;
        if let Effect::Changed(change) = reach.insert(&Readings::without_entry(&target("eu1")), 1, None) {
            stages[1].note_change(&ObjectName::new("n", "b"), change, Fitness::Healthy);
        }
        stages[0].require(
            &ObjectName::new("n", "a"),
            is_checked.then(|| ObjectName::new("n", "audit")).into_iter(),
        );
        reach.settle(&stages);
        let found = format!(
            "{:?}",
            reach.insert(&Readings::without_entry(&target("canary1")), 0, has.map(revision).as_deref())
        );
        assert!(found.starts_with(expected), "{stable} to {open}, with {has:?}: {found}");
    }
}

#[test]
fn a_value_or_a_variant_that_no_earlier_target_gets_goes_to_one_target_first() {
    let targets = ["canary1", "eu1", "eu2", "us1", "us2", "solo1"].map(target);
    for (stable, open, expected) in [
        ("a=1", "a=2 @2", ""),
        ("a=1 eu:b=1", "a=2 eu:b=1 @2", ""),
        ("a=1", "a=1 canary:a=2", ""),
        ("a=1", "a=1 eu:a=2", "eu1"),
        ("a=1", "a=1 eu:a=2 us:a=2", "eu1"),
        ("a=1", "a=1 eu:a=2 us:a=3", "eu1 us1"),
        ("a=1 canary:a=2", "a=2", "eu1"),
        ("a=1 canary:a=2", "a=3", ""),
        ("a=1 canary:a=1", "a=2 canary:a=1 @2", "eu1"),
        ("m.a=1 us:m.b=1", "m.a=2", "us1"),
        ("m.a=1 us:m.b=1", "m.a=2 us:m.b=1", ""),
        ("a=1", "a=2 solo:b=1", ""),
        ("variant=x", "variant=x @2", ""),
        ("variant=x us:variant=y", "variant=x us:variant=y @2", "us1"),
        ("canary:variant=x", "canary:variant=x @2", "eu1"),
        ("canary:variant=x", "canary:variant=x a=1", ""),
        ("canary:variant=default", "canary:variant=default @2", ""),
        ("us:variant=y", "us:variant=y @2", "us1"),
        ("variant<labels.ring", "variant<labels.ring @2", "eu1 us1"),
        ("variant<labels.ring", "variant<labels.ring a=1", ""),
        ("variant<name", "variant<name @2", ""),
        ("variant<name", "variant<name @2 canary1#0 default#1", "eu1"),
        ("variant<name", "variant<name a=1 canary1#0 default#1", ""),
        ("variant<name", "variant<name @2 solo1#0 default#1", ""),
        ("variant<name", "variant<name @2 us1#0 us2#0 default#1", "us1"),
        ("variant<userdata.size", "variant<userdata.size @2", "eu1"),
        ("host<labels.ring", "host<labels.ring @2", ""),
    ] {
        let stages = plain(json!({}), json!({}));
        let found = forecast(&stages, Some(revision(stable)), revision(open), &targets.each_ref());
        let names: Vec<_> = found.iter().flat_map(|it| &it.1).map(|it| &*it.name).collect();
        assert_eq!(names.join(" "), expected, "{stable} to {open}");
    }
}
