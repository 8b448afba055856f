//! Sets labels of resources, selectors and pod templates.

use std::collections::BTreeMap;

use super::fields::{set_string, string};
use super::{FunctionLog, ResourceList, data, failed, group_version, is_local, is_type};
use crate::resource::{string_map, text};
use crate::results::{ResultItem, Severity};
use crate::yaml::Node;

/// A label that cannot be set, because a field on its path has another type.
struct Mismatch {
    path: String,
}

struct Labels {
    labels: BTreeMap<String, String>,
    /// The number of labels, whether they were changed or not.
    count: usize,
}

impl Labels {
    /// Sets the labels in the mapping at `path`. Missing labels are added only if `create` is set.
    fn set(&mut self, node: &mut Node, above: &str, path: &[&str], create: bool) -> Result<(), Mismatch> {
        for (key, value) in &self.labels {
            let path: Vec<&str> = path.iter().copied().chain([&**key]).collect();
            let mismatch = |_| Mismatch { path: format!("{above}.{}", path.join(".")) };
            let changes = match string(node, &path).map_err(mismatch)? {
                Some(old) => old != value,
                None => create,
            };
            if changes {
                set_string(node, &path, value).map_err(mismatch)?;
            }
            self.count += 1;
        }
        Ok(())
    }

    fn set_metadata(&mut self, node: &mut Node, above: &str) -> Result<(), Mismatch> {
        self.set(node, above, &["metadata", "labels"], true)
    }

    fn set_pod(&mut self, pod: &mut Node, above: &str) -> Result<(), Mismatch> {
        self.set_metadata(pod, above)?;
        let Some(spec) = pod.get_mut("spec") else { return Ok(()) };
        let constraints = spec.get_mut("topologySpreadConstraints").map(Node::items_mut).unwrap_or_default();
        for constraint in constraints {
            let above = format!("{above}.spec.topologySpreadConstraints");
            self.set(constraint, &above, &["labelSelector", "matchLabels"], false)?;
        }
        // The function of the catalog should also set the terms of `affinity`, but never finds them.
        Ok(())
    }

    fn set_resource(&mut self, resource: &mut Node) -> Result<(), Mismatch> {
        let is_any = |types: &[(&str, &str, &str)]| {
            types.iter().any(|(group, version, kind)| is_type(resource, group, version, kind))
        };
        let has_plain_selector = is_any(&[("", "v1", "Service"), ("", "v1", "ReplicationController")]);
        let has_selector = is_any(&[
            ("", "", "Deployment"),
            ("", "", "ReplicaSet"),
            ("", "", "DaemonSet"),
            ("apps", "", "StatefulSet"),
        ]);
        let may_have_selector = is_any(&[("batch", "", "Job"), ("policy", "", "PodDisruptionBudget")]);
        let has_pod = has_selector || is_any(&[("", "v1", "ReplicationController"), ("batch", "", "Job")]);
        let is_cron_job = is_any(&[("batch", "", "CronJob")]);
        let is_stateful = is_any(&[("apps", "", "StatefulSet")]);
        let is_policy = is_any(&[("networking.k8s.io", "", "NetworkPolicy")]);

        self.set_metadata(resource, "")?;
        if has_plain_selector {
            self.set(resource, "", &["spec", "selector"], true)?;
        }
        if has_selector || may_have_selector {
            self.set(resource, "", &["spec", "selector", "matchLabels"], has_selector)?;
        }
        if is_policy {
            self.set(resource, "", &["spec", "podSelector", "matchLabels"], false)?;
        }
        let Some(spec) = resource.get_mut("spec") else { return Ok(()) };
        if has_pod
            && let Some(template) = spec.get_mut("template")
            && self.set_pod(template, ".spec.template").is_err()
        {
            // As in the catalog, an error in a pod template is ignored, but ends the work on this resource.
            return Ok(());
        }
        if is_cron_job && let Some(job) = spec.get_mut("jobTemplate") {
            self.set_metadata(job, ".spec.jobTemplate")?;
            if let Some(spec) = job.get_mut("spec") {
                self.set(spec, ".spec.jobTemplate.spec", &["selector", "matchLabels"], false)?;
                if let Some(template) = spec.get_mut("template") {
                    self.set_pod(template, ".spec.jobTemplate.spec.template")?;
                }
            }
        }
        if is_stateful {
            for volume in spec.get_mut("volumeClaimTemplates").map(Node::items_mut).unwrap_or_default() {
                let above = ".spec.volumeClaimTemplates";
                self.set_metadata(volume, above)?;
                self.set(volume, above, &["selector", "matchLabels"], false)?;
            }
        }
        if is_policy {
            for (direction, peers) in [("ingress", "from"), ("egress", "to")] {
                for rule in spec.get_mut(direction).map(Node::items_mut).unwrap_or_default() {
                    for peer in rule.get_mut(peers).map(Node::items_mut).unwrap_or_default() {
                        self.set(peer, ".spec", &["podSelector", "matchLabels"], false)?;
                    }
                }
            }
        }
        Ok(())
    }
}

/// Returns the name of a JSON type in Go.
fn json_type(node: &Node) -> &'static str {
    match &*node.tag {
        _ if node.is_sequence() => "array",
        _ if node.is_mapping() => "object",
        "!!bool" => "bool",
        "!!int" | "!!float" => "number",
        _ => "string",
    }
}

fn read_labels(config: &Node) -> Result<BTreeMap<String, String>, String> {
    let [api_version, kind] = [text(config, &["apiVersion"]), text(config, &["kind"])];
    let (group, _) = group_version(api_version);
    match (group, kind) {
        ("", "ConfigMap") => Ok(data(Some(config))),
        ("fn.kpt.dev", "SetLabels") => {
            let Some(labels) = config.get("labels").filter(|labels| !labels.is_null()) else {
                return Ok(BTreeMap::new());
            };
            let wrong = |node: &Node, expected: &str| {
                let found = json_type(node);
                Err(format!(
                    "unable to convert object to *setlabels.SetLabels with error: json: cannot unmarshal {found} \
                     into Go struct field SetLabels.labels of type {expected}"
                ))
            };
            if !labels.is_mapping() {
                return wrong(labels, "map[string]string");
            }
            match labels.pairs().find(|(_, value)| !value.is_string() && !value.is_null()) {
                Some((_, value)) => wrong(value, "string"),
                None => Ok(string_map(Some(labels))),
            }
        }
        _ => {
            let found = if group.is_empty() { kind.to_owned() } else { format!("{kind}.{group}") };
            Err(format!("unknown FunctionConfig `{found}`, expect `SetLabels.fn.kpt.dev` or `ConfigMap.v1`"))
        }
    }
}

fn is_placeholder(config: &Node) -> bool {
    let is_empty = config.get("data").is_none_or(|data| data.content.is_empty());
    text(config, &["metadata", "name"]) == "function-input"
        && text(config, &["kind"]) == "ConfigMap"
        && is_empty
}

pub(super) fn run(list: &mut ResourceList) -> FunctionLog {
    let info = |message: String| ResultItem::new(Severity::Info, message);
    let config = list.config.as_ref().filter(|config| !config.content.is_empty() && !is_placeholder(config));
    let labels = match config.map(read_labels) {
        None => {
            list.results.push(info("`FunctionConfig` is not given".into()));
            None
        }
        Some(Ok(labels)) => Some(labels),
        Some(Err(message)) => {
            list.results.push(ResultItem::new(Severity::Error, message));
            return failed();
        }
    };
    if list.items.iter().all(is_local) {
        list.results.push(info("no input resources".into()));
        return Ok(String::new());
    }
    let Some(labels) = labels else { return failed() };
    if labels.is_empty() {
        let message = "no `labels` arguments are given in FunctionConfig";
        list.results.push(ResultItem::new(Severity::Warning, message));
        return Ok(String::new());
    }
    let mut labels = Labels { labels, count: 0 };
    let mut is_ok = true;
    for resource in list.items.iter_mut().filter(|item| !is_local(item)) {
        if let Err(Mismatch { path }) = labels.set_resource(resource) {
            is_ok = false;
            let [api_version, kind] = [text(resource, &["apiVersion"]), text(resource, &["kind"])];
            let message = format!(
                "Resource(apiVersion={api_version}, kind={kind}) has unmatched field type \"string\" in fieldpath {path}"
            );
            list.results.push(ResultItem::new(Severity::Error, message));
        }
    }
    list.results.push(info(format!("set {} labels in total", labels.count)));
    if is_ok { Ok(String::new()) } else { failed() }
}
