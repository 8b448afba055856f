//! What `connect` still sets in an agent that a Release delivers. The chart mentions none of these fields.

use serde_json::{Map, Value, json};

use crate::cli::clusters::agent::options::AgentOptions;

/// Returns the merge patch that gives the Pods of the `running` Deployment these `annotations`, and exactly the placement in `options`.
pub(super) fn settings(running: &Value, annotations: &Value, options: &AgentOptions) -> Value {
    let earlier = running["spec"]["template"]["spec"]["nodeSelector"].as_object().into_iter().flatten();
    let removed = earlier.map(|(key, _)| (key.clone(), Value::Null));
    let wanted = options.node_selector.iter().map(|(key, value)| (key.clone(), json!(value)));
    let labels: Map<_, _> = removed.chain(wanted).collect();
    let pod = json!({
        "tolerations": Some(&options.tolerations).filter(|it| !it.is_empty()),
        "nodeSelector": Some(labels).filter(|_| !options.node_selector.is_empty()),
    });
    json!({ "spec": { "template": { "metadata": { "annotations": annotations }, "spec": pod } } })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_selector_replaces_the_earlier_one() {
        let running =
            json!({ "spec": { "template": { "spec": { "nodeSelector": { "pool": "a", "zone": "b" } } } } });
        for (node_selector, expected) in [
            (vec![], json!({ "tolerations": null, "nodeSelector": null })),
            (
                vec![("pool".to_owned(), "c".to_owned())],
                json!({ "tolerations": null, "nodeSelector": { "pool": "c", "zone": null } }),
            ),
        ] {
            let options = AgentOptions { node_selector, ..AgentOptions::default() };
            assert_eq!(settings(&running, &json!({}), &options)["spec"]["template"]["spec"], expected);
        }
    }
}
