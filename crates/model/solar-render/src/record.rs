//! The record of a bootstrap chart, as annotations of Chart.yaml and of the OCI manifest.
//!
//! Flux copies the annotations of a manifest into the status of its OCIRepository. So an agent finds its login there, even if Helm
//! cannot install the chart. A controller learns the writer of a chart without pulling it.

use std::collections::BTreeMap;

use serde::Deserialize;
use solar_api::ChartRecord;
use solar_api::names::{LOGIN_ANNOTATION, RECORD_ANNOTATION};

use crate::error::RenderError;

/// The annotations that are written into a chart.
pub(crate) type Annotations = BTreeMap<&'static str, String>;

/// Returns the annotations for `record`.
pub(crate) fn annotations(record: &ChartRecord) -> Result<Annotations, RenderError> {
    let invalid = |why: &str| RenderError(format!("spec.bootstrap.input.record {why}"));
    if !is_valid(record) {
        return Err(invalid(
            "has a text that is empty or too long, or that has other characters than visible ASCII",
        ));
    }
    let mut rest = record.clone();
    let login = rest.login.take().map(|login| (LOGIN_ANNOTATION, login));
    let json = serde_json::to_string(&rest).map_err(|error| invalid(&format!("is invalid: {error}")))?;
    Ok((!rest.is_empty()).then_some((RECORD_ANNOTATION, json)).into_iter().chain(login).collect())
}

/// Returns the record in `annotations`, or `None` if it is damaged.
pub(crate) fn read(mut annotations: BTreeMap<String, String>) -> Option<ChartRecord> {
    let rest = serde_json::from_str(annotations.get(RECORD_ANNOTATION).map_or("{}", String::as_str)).ok()?;
    Some(ChartRecord { login: annotations.remove(LOGIN_ANNOTATION), ..rest }).filter(is_valid)
}

/// Returns the record in the OCI manifest of a bootstrap chart, or `None` if it is damaged. It is empty before template version 8.
pub fn record_of_manifest(manifest: &[u8]) -> Option<ChartRecord> {
    #[derive(Deserialize)]
    struct Manifest {
        #[serde(default)]
        annotations: BTreeMap<String, String>,
    }
    read(serde_json::from_slice::<Manifest>(manifest).ok()?.annotations)
}

/// Returns whether the next RenderTask can repeat `record`.
fn is_valid(record: &ChartRecord) -> bool {
    let is_id = |id: &String| id.len() <= ChartRecord::MAX_ID && ChartRecord::is_key(id);
    record.writer.iter().chain(&record.replaced).all(is_id)
        && record.agent_key.as_deref().is_none_or(ChartRecord::is_key)
        && record.login.as_deref().is_none_or(ChartRecord::is_login)
}
