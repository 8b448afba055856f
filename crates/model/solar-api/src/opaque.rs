//! The two lists whose entries the API server stores without looking at them, and the checks that take its place.
//!
//! Each change of a Release writes both lists for every Target. With a schema, the API server would spend half of its time on
//! the entries that have not changed. The types still state the limits, so editors get them, too.

use std::sync::LazyLock;

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    JSONSchemaProps, JSONSchemaPropsOrArray,
};
use kube::CustomResourceExt as _;
use serde::de::Error as _;
use serde::{Deserialize as _, Deserializer};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use crate::{BootstrapInput, ChartState, ReportedChart, TargetReport, forms, unbuilt};

/// Takes the schema of the entries out of `root`, the schema of `kind`.
pub(crate) fn hide_entries(kind: &str, root: &mut JSONSchemaProps) {
    let path: &[&str] = match kind {
        "RenderTask" => &["spec", "bootstrap", "input", "releases"],
        "TargetReport" => &["spec", "releases"],
        _ => return,
    };
    let Some(list) = unbuilt::field(root, path) else { return };
    let hidden = match &mut list.items {
        Some(JSONSchemaPropsOrArray::Schema(entry)) => &mut **entry,
        _ => list,
    };
    (hidden.properties, hidden.additional_properties, hidden.required) = (None, None, None);
    hidden.x_kubernetes_preserve_unknown_fields = Some(true);
}

impl BootstrapInput {
    /// Returns the value for `releasesHash`. Stored tasks have it, so it must never change for the same entries.
    pub fn hash_of_releases(&self) -> String {
        let hash = Sha256::digest(serde_json::to_vec(&self.releases).unwrap_or_default());
        format!("{:032x}", hash.first_chunk().map_or(0, |half| u128::from_be_bytes(*half)))
    }

    /// Returns a sentence about the first entry that exceeds a limit.
    pub fn invalid_release(&self) -> Option<String> {
        let schema = forms::spec_schema("RenderTask")?;
        let schema = ["bootstrap", "input", "releases"].into_iter().try_fold(schema, forms::field)?;
        Some(format!("spec.bootstrap.input.releases{}", forms::fault(&json!(self.releases), schema)?))
    }
}

/// Reads the input of a bootstrap chart, unless its entries were edited. A Target takes them for what its cluster runs.
pub(crate) fn unedited<'de, D: Deserializer<'de>>(from: D) -> Result<BootstrapInput, D::Error> {
    let input = BootstrapInput::deserialize(from)?;
    if input.releases_hash.as_ref().is_some_and(|hash| *hash != input.hash_of_releases()) {
        return Err(D::Error::custom("its releases were edited, and no longer match releasesHash"));
    }
    Ok(input)
}

/// Reads the entries of a report one by one, so that an invalid one hides no other.
pub(crate) fn reported_charts<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<ReportedChart>, D::Error> {
    let read = |(at, entry): (usize, &Value)| {
        reported_chart(entry).unwrap_or_else(|fault| {
            let name = entry["name"].as_str().unwrap_or_default();
            let name: String = name.chars().take(ReportedChart::MAX_NAME).collect();
            let fault = Some(format!("spec.releases[{at}]{fault}"));
            ReportedChart { name, state: ChartState::Failed, fault, ..ReportedChart::default() }
        })
    };
    Ok(Vec::<Value>::deserialize(from)?.iter().enumerate().map(read).collect())
}

/// Reads one entry, or returns the path of its fault with a predicate. That never quotes the entry.
fn reported_chart(entry: &Value) -> Result<ReportedChart, String> {
    // Commands only need this CRD, and deriving all of them takes longer than most commands.
    static SCHEMA: LazyLock<Option<JSONSchemaProps>> = LazyLock::new(|| {
        let mut root = TargetReport::crd().spec.versions.pop()?.schema?.open_api_v3_schema?;
        unbuilt::field(&mut root, &["spec", "releases", "*"]).cloned()
    });
    SCHEMA.as_ref().and_then(|schema| forms::fault(entry, schema)).map_or(Ok(()), Err)?;
    ReportedChart::deserialize(entry).or_else(|_| {
        serde_path_to_error::deserialize(entry).map_err(|error| match error.path().iter().next() {
            Some(_) => format!(".{} is invalid", error.path()),
            None => " needs a name and a state".to_owned(),
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{BootstrapConfig, TargetReportSpec};

    #[test]
    fn an_invalid_entry_of_a_report_is_named_has_no_digest_and_hides_no_other() {
        let good =
            json!({ "name": "web", "state": "Installed", "digest": format!("sha256:{}", "a".repeat(64)) });
        let restarts = json!({ "container": "a", "reason": "b", "times": [1, 2, 3, 4] });
        for (field, value, expected) in [
            ("future", json!({ "a": 1 }), None),
            ("message", json!("ü".repeat(1_024)), None),
            ("message", json!("a".repeat(1_025)), Some(".message must have at most 1024 characters")),
            ("name", json!("a".repeat(254)), Some(".name must have at most 253 characters")),
            ("digest", json!("sha256:abc"), Some(".digest must be sha256: and 64 lower-case hex digits")),
            ("state", json!("Secret"), Some(".state is invalid")),
            ("since", json!("noon"), Some(".since is invalid")),
            ("hasDrifted", json!("yes"), Some(".hasDrifted is invalid")),
            ("scaledToZero", json!(1_i64 << 40), Some(".scaledToZero is invalid")),
            ("health", json!({}), Some(".health is invalid")),
            (
                "health",
                json!({ "state": "Healthy", "restarts": restarts }),
                Some(".health.restarts.times must have at most 3 entries"),
            ),
        ] {
            let mut entry = good.clone();
            entry[field] = value;
            let report: TargetReportSpec =
                serde_json::from_value(json!({ "releases": [good, entry] })).unwrap();
            let [first, second] = &report.releases[..] else { panic!("{report:?}") };
            assert_eq!(json!(first), good);
            assert_eq!(second.fault, expected.map(|it| format!("spec.releases[1]{it}")), "{field}");
            assert_eq!(second.digest.is_none(), expected.is_some(), "{field}");
            assert!(second.name.len() <= ReportedChart::MAX_NAME);
        }
        let report: TargetReportSpec = serde_json::from_str(r#"{ "releases": [{}] }"#).unwrap();
        assert_eq!(report.releases[0].fault.as_deref(), Some("spec.releases[0] needs a name and a state"));
    }

    fn config(releases: &str, hash: &str) -> Result<BootstrapConfig, String> {
        let chart = r#"{ "name": "a", "version": "1" }"#;
        let text = format!(
            r#"{{ "chart": {chart}, "input": {{ "releases": {releases}, "releasesHash": {hash} }} }}"#
        );
        serde_json::from_str(&text).map_err(|error| error.to_string())
    }

    #[test]
    fn the_hash_of_a_task_notices_each_edit_of_its_entries_and_nothing_else() {
        let releases = r#"{ "web": { "repository": "r", "tag": "1", "digest": "d",
            "targetValues": { "release": "a/b", "rules": [], "lists": { "x": [1], "y": [0.1] } } } }"#;
        let hash = r#""a41a41201b267332186b817cb6b7e1c3""#;
        assert_eq!(json!(config(releases, "null").unwrap().input.hash_of_releases()).to_string(), hash);
        for (old, new, is_read) in [
            (r#""x": [1], "y": [0.1]"#, r#""y": [0.1], "x": [1]"#, true),
            (r#""tag""#, r#""insecure": false, "tag""#, true),
            ("web", "wob", false),
            (r#""d""#, r#""e""#, false),
            (r#""tag""#, r#""keep": true, "tag""#, false),
        ] {
            let read = config(&releases.replace(old, new), hash);
            assert_eq!(read.is_ok(), is_read, "{new}: {read:?}");
        }
    }

    #[test]
    fn an_entry_of_a_task_that_exceeds_a_limit_is_named() {
        for (length, expected) in [
            (256, None),
            (257, Some("spec.bootstrap.input.releases.web.tag must have at most 256 characters")),
        ] {
            let releases = json!({ "web": { "repository": "r", "tag": "1".repeat(length), "digest": "d" } });
            let input = config(&releases.to_string(), "null").unwrap().input;
            assert_eq!(input.invalid_release().as_deref(), expected);
        }
    }
}
