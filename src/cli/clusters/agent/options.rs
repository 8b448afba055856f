//! The flags with which `bootstrap` and `connect` fit the agent to its cluster.

use clap::Args;
use k8s_openapi::api::core::v1::Toleration;

const EFFECTS: [&str; 3] = ["NoSchedule", "PreferNoSchedule", "NoExecute"];

/// Where the agent runs, and what else it may read.
#[derive(Clone, Debug, Default, PartialEq, Args)]
pub struct AgentOptions {
    /// A taint that the agent tolerates, written as for `kubectl taint`; can be repeated. An omitted value or effect matches any
    #[arg(long = "agent-toleration", value_parser = toleration, value_name = "KEY[=VALUE][:EFFECT]")]
    pub tolerations: Vec<Toleration>,
    /// A label that the agent's node must have; can be repeated
    #[arg(long = "agent-node-selector", value_parser = node_label, value_name = "KEY=VALUE")]
    pub node_selector: Vec<(String, String)>,
    /// Additional resource types that the agent may read to evaluate a Release's `helm.healthCheckExprs`, such as
    /// clusters.postgresql.cnpg.io; separated by commas
    #[arg(long = "agent-may-read", value_parser = resource, value_delimiter = ',', value_name = "PLURAL.GROUP")]
    pub may_read: Vec<(String, String)>,
}

fn is_key(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|it| it.is_ascii_alphanumeric() || "-_./".contains(it))
}

pub(in crate::cli) fn toleration(text: &str) -> Result<Toleration, String> {
    let (taint, effect) = text.split_once(':').map_or((text, None), |(taint, effect)| (taint, Some(effect)));
    let (key, value) = taint.split_once('=').map_or((taint, None), |(key, value)| (key, Some(value)));
    if !(is_key(key) || taint == "*") || effect.is_some_and(|it| !EFFECTS.contains(&it)) {
        return Err(format!(
            "write it like dedicated=infra:NoSchedule. The effects are {}",
            EFFECTS.join(", ")
        ));
    }
    Ok(Toleration {
        key: (key != "*").then(|| key.to_owned()),
        operator: Some(if value.is_some() { "Equal" } else { "Exists" }.to_owned()),
        value: value.map(str::to_owned),
        effect: effect.map(str::to_owned),
        toleration_seconds: None,
    })
}

fn node_label(text: &str) -> Result<(String, String), String> {
    let (key, value) =
        text.split_once('=').filter(|(key, _)| is_key(key)).ok_or("write it like pool=infra")?;
    Ok((key.to_owned(), value.to_owned()))
}

/// Returns the plural and the API group.
pub(in crate::cli) fn resource(text: &str) -> Result<(String, String), String> {
    let (plural, group) = text.split_once('.').unwrap_or((text, ""));
    if plural.is_empty()
        || !text.chars().all(|it| it.is_ascii_lowercase() || it.is_ascii_digit() || "-.".contains(it))
    {
        return Err("write it like clusters.postgresql.cnpg.io, as `kubectl get crds` shows it".to_owned());
    }
    if text == "secrets" {
        return Err("the agent never reads the Secrets of workloads".to_owned());
    }
    Ok((plural.to_owned(), group.to_owned()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_toleration_is_written_like_a_taint() {
        for (text, expected) in [
            (
                "a/b=c:NoSchedule",
                json!({ "key": "a/b", "operator": "Equal", "value": "c", "effect": "NoSchedule" }),
            ),
            ("a:NoExecute", json!({ "key": "a", "operator": "Exists", "effect": "NoExecute" })),
            ("a", json!({ "key": "a", "operator": "Exists" })),
            ("*", json!({ "operator": "Exists" })),
            ("a:noschedule", json!(null)),
            ("=b", json!(null)),
        ] {
            assert_eq!(json!(toleration(text).ok()), expected, "{text}");
        }
    }

    #[test]
    fn only_named_resources_other_than_secrets_are_granted() {
        for (text, expected) in [
            ("engines.shop.example", Some(("engines", "shop.example"))),
            ("services", Some(("services", ""))),
            ("Engine", None),
            ("*", None),
            ("secrets", None),
        ] {
            let found = resource(text).ok();
            assert_eq!(found.as_ref().map(|(plural, group)| (&**plural, &**group)), expected, "{text}");
        }
    }
}
