//! What is printed, and what only the file of the report has.

use serde_json::json;

use super::flux::{WEB, cluster, helm_release, kustomization};
use super::{CONFIG_MAP, Outcome};

#[test]
fn all_that_needs_attention_is_printed_and_the_file_also_has_the_rest() {
    let names: Vec<_> = (0..200).map(|it| format!("odd-{it}")).collect();
    let mut objects: Vec<_> = names.iter().map(|it| helm_release(it, json!({ it: true }))).collect();
    objects.extend([kustomization("root", json!({}), &[WEB]), helm_release("web", json!({}))]);
    let outcome = Outcome::of(&[("prod", cluster(&objects))], &[("root/a.yaml", CONFIG_MAP)]);
    let (attention, steps) =
        outcome.printed.split_once("The whole report is in fleet/.report.txt.\n").unwrap();
    assert!(names.iter().all(|it| attention.contains(&format!("spec.{it} is unknown"))), "{attention}");
    assert!(attention.ends_with("1 converted, 200 set aside, 1 left out. Releases: 1. Targets: 1.\n"));
    assert!(steps.contains("$ bash fleet/.before-edit.sh\n"), "{steps}");
    let background = outcome.files[".report.txt"].strip_suffix(attention).unwrap();
    assert!(background.contains("Left out:\n") && background.contains("flux-system/root"), "{background}");
}
