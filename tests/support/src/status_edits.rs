//! Status changes made by another client.

use serde_json::{Value, json};

/// Pairs of a kind and the status that another client writes to one of its objects.
pub fn edits() -> Vec<(&'static str, Value)> {
    let now = "2026-01-01T00:00:00Z";
    let odd = |type_: &str, status: &str, reason: &str| {
        json!([{
            "type": type_,
            "status": status,
            "reason": reason,
            "message": "Grüße",
            "lastTransitionTime": now,
            "observedGeneration": 4_000_000,
        }])
    };
    vec![
        ("Target", json!({ "bootstrapVersion": -7 })),
        ("Target", json!({ "bootstrapVersion": 0, "chartURL": null, "conditions": null })),
        ("Target", json!({ "bootstrapVersion": 41 })),
        ("Target", json!({ "bootstrapVersion": i64::MAX })),
        ("Target", json!({ "chartURL": "not an address", "observedGeneration": -1 })),
        ("Target", json!({ "conditions": odd("Ready", "False", "Nonsense") })),
        ("Target", json!({ "conditions": odd("BootstrapReady", "Unknown", "Nonsense") })),
        ("Release", json!({ "effectiveUniqueName": "other" })),
        ("Release", json!({ "conditions": odd("ComponentVersionResolved", "False", "Nonsense") })),
        ("ReleaseBinding", json!({ "conditions": odd("TargetResolved", "False", "Nonsense") })),
        ("RenderTask", json!({ "digest": "nonsense" })),
        ("RenderTask", json!({ "digest": format!("sha256:{}", "a".repeat(64)) })),
        ("RenderTask", json!({ "digest": "", "chartURL": "not an address" })),
        ("RenderTask", json!({ "attempts": -3, "observedRenderRequest": "x" })),
        ("RenderTask", json!({ "conditions": odd("JobFailed", "True", "Nonsense") })),
        ("RenderTask", json!({ "conditions": null, "digest": null, "chartURL": null })),
        ("RenderArtifact", json!({ "digest": "nonsense" })),
        ("RenderArtifact", json!({ "digest": format!("sha256:{}", "a".repeat(64)) })),
        ("RenderArtifact", json!({ "digest": "", "chartURL": "" })),
        ("RenderArtifact", json!({ "digest": null, "chartURL": null, "conditions": null })),
        ("RenderArtifact", json!({ "conditions": odd("OCICleanup", "False", "DeleteFailed") })),
        ("RegistryBinding", json!({ "conditions": odd("RegistryResolved", "False", "Nonsense") })),
        ("RegistryBinding", json!({ "conditions": null })),
        ("Profile", json!({ "matchedTargets": -1, "conditions": null })),
        ("Profile", json!({ "conditions": odd("Ready", "False", "Nonsense") })),
    ]
}

/// The part of a status that the controller must restore. Leaves out times, order and the version of the
/// bootstrap chart.
pub fn without_volatile_fields(object: &Value) -> Value {
    let mut status = object["status"].clone();
    let mut none = Vec::new();
    let conditions = status["conditions"].as_array_mut().unwrap_or(&mut none);
    // Only a slow render gets this condition.
    conditions.retain(|condition| condition["type"] != "JobScheduled");
    conditions.sort_by_key(|condition| condition["type"].to_string());
    for condition in conditions {
        condition.as_object_mut().unwrap().remove("lastTransitionTime");
        if condition["type"] == "BootstrapReady" {
            // The message names the version.
            condition.as_object_mut().unwrap().remove("message");
        }
    }
    if let Some(status) = status.as_object_mut() {
        // Once a task has its chart, the controller ignores these fields.
        let loose: &[&str] = match object["kind"].as_str() {
            Some("Target") => &["bootstrapVersion", "chartURL"],
            Some("RenderTask") => &["attempts", "observedRenderRequest"],
            _ => &[],
        };
        for field in loose {
            status.remove(*field);
        }
    }
    status
}
