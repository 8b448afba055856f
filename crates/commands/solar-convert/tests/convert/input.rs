//! Incomplete files, and hostile names.

use serde_json::json;
use solar_convert::Cluster;

use super::Outcome;
use super::flux::{helm_release, sources};

#[test]
fn a_saved_list_is_refused_wherever_it_is_cut_off() {
    let whole = "apiVersion: v1\nitems:\n- apiVersion: helm.toolkit.fluxcd.io/v2beta1\n  kind: HelmRelease\n  metadata:\n    name: web\n  \
                 spec:\n    values:\n      password: \"hunter2\"\nkind: List\n";
    assert_eq!(Cluster::new("prod").add_file(whole), Ok(()));
    for end in 0..whole.len() - 1 {
        let error = Cluster::new("prod").add_file(&whole[..end]).unwrap_err();
        assert!(!error.contains("hunter"), "{error}");
    }
}

#[test]
fn a_list_needs_no_final_newline_if_something_follows_its_items() {
    let item = helm_release("web", json!({}));
    let block = "- apiVersion: v1\n  kind: ConfigMap\n  metadata:\n    name: a";
    for (content, is_read) in [
        (format!("items:\n- {item}\nkind: List"), true),
        (format!("items:\r\n{block}\r\nkind: List\r\nmetadata:\r\n  resourceVersion: \"\""), true),
        (format!("{} ", json!({ "kind": "List", "items": [item] })), true),
        (format!("kind: List\nitems:\n{block}"), false),
        (format!("kind: List\n\"items\":\n# a\n{block}"), false),
        (format!("items:\n{block}\nkind: List\n---\napiVersion: v1\nkind: Pod\nmetadata:\n  name: a"), false),
        (format!("items:\n{block}\nkind: List\n---"), false),
    ] {
        assert_eq!(Cluster::new("prod").add_file(&content).is_ok(), is_read, "{content}");
    }
}

#[test]
fn the_empty_list_that_kubectl_prints_without_a_permission_is_refused() {
    for list in [
        "apiVersion: v1\nitems: []\nkind: List\nmetadata:\n  resourceVersion: \"\"\n",
        r#"{"apiVersion": "v1", "items": [], "kind": "List"}"#,
    ] {
        let error = Cluster::new("prod").add_file(list).unwrap_err();
        assert!(
            error.contains("lacks a permission") && error.contains("really has no applications"),
            "{error}"
        );
    }
}

#[test]
fn a_stream_of_saved_objects_is_refused_if_it_is_cut_off_before_the_last_status() {
    let start = "apiVersion: helm.toolkit.fluxcd.io/v2\nkind: HelmRelease\nmetadata:\n  name: web\n  uid: a\n\
                 spec:\n  values:\n    a: 1\n    b: |\n      text\nstatus:\n";
    let last = format!("{start}  observedGeneration: 1\n");
    let first = last.replace("web", "other");
    let add = |rest: &str| Cluster::new("prod").add_file(&format!("{first}---\n{rest}"));
    assert_eq!(add(&last), Ok(()));
    for (end, _) in start.match_indices('\n') {
        assert!(add(&start[..=end]).is_err(), "{}", &start[..=end]);
    }
    let manifest = start.replace("  uid: a\n", "").replace("status:\n", "");
    assert_eq!(add(&manifest), Ok(()));
    assert!(add(&manifest.replace("      text\n", "")).unwrap_err().contains("its last key has no value"));
}

#[test]
fn an_object_twice_or_with_a_name_that_could_be_a_flag_or_a_line_is_refused() {
    for name in ["web", "--all", "a\n  $ b"] {
        let mut cluster = Cluster::new("prod");
        cluster.add(helm_release("web", json!({}))).unwrap();
        assert!(cluster.add(helm_release(name, json!({}))).is_err(), "{name}");
    }
}

#[test]
fn a_hostile_name_stays_in_the_output_and_stays_one_word() {
    let objects = [sources(), vec![helm_release("../../it's $(here)", json!({}))]].concat();
    let outcome = Outcome::of(&[("a;b", objects)], &[]);
    assert_eq!(
        outcome.files.keys().collect::<Vec<_>>(),
        [
            ".after-edit.sh",
            ".before-edit.sh",
            ".names.yaml",
            ".report.txt",
            ".steps.txt",
            ".targets.yaml",
            "registries.yaml",
            "releases/it-s-here.yaml"
        ]
    );
    outcome.assert_calls(
        "delete_all",
        &["on 'a;b' delete ", r"helmreleases.helm.toolkit.fluxcd.io '../../it'\''s $(here)'"],
    );
}
