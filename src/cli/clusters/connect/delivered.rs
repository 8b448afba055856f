//! What `connect` still sets in an agent that a Release delivers. The chart mentions none of these fields.

use serde_json::{Map, Value, json};

use crate::cli::clusters::agent::options::AgentOptions;

/// Returns the merge patch that gives the Pods of the `running` Deployment these `annotations`, and the placement that `options` names.
pub(super) fn settings(running: &Value, annotations: &Value, options: &AgentOptions) -> Value {
    let mut pod = Map::new();
    if !options.tolerations.is_empty() {
        pod.insert("tolerations".to_owned(), json!(options.tolerations));
    }
    if !options.node_selector.is_empty() {
        let earlier = running["spec"]["template"]["spec"]["nodeSelector"].as_object().into_iter().flatten();
        let removed = earlier.map(|(key, _)| (key.clone(), Value::Null));
        let wanted = options.node_selector.iter().map(|(key, value)| (key.clone(), json!(value)));
        pod.insert("nodeSelector".to_owned(), Value::Object(removed.chain(wanted).collect()));
    }
    json!({ "spec": { "template": { "metadata": { "annotations": annotations }, "spec": pod } } })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_selector_replaces_the_earlier_one_and_no_flag_keeps_it() {
        let running =
            json!({ "spec": { "template": { "spec": { "nodeSelector": { "pool": "a", "zone": "b" } } } } });
        for (node_selector, expected) in [
            (vec![], json!({})),
            (
                vec![("pool".to_owned(), "c".to_owned())],
                json!({ "nodeSelector": { "pool": "c", "zone": null } }),
            ),
        ] {
            let options = AgentOptions { node_selector, ..AgentOptions::default() };
            assert_eq!(settings(&running, &json!({}), &options)["spec"]["template"]["spec"], expected);
        }
    }
}
