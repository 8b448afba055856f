//! The rules of the API server that no type expresses, for the mistakes that people make often.

use std::collections::BTreeSet;

use serde_json::Value;

use super::names::Form;
use super::{Place, Refusal};
use crate::claims;
use crate::danger::amount;
use crate::objects::Key;
use crate::objects::items;

const PROTOCOLS: &[&str] = &["TCP", "UDP", "SCTP"];

/// What a field must be.
#[derive(Clone, Copy)]
enum Rule {
    Required,
    /// If it is a text that is not empty.
    Is(Form),
    Port,
    /// Another word may be valid on a newer cluster, but another case is not.
    SpeltAs(&'static [&'static str]),
    /// The entries of a list differ in this key, or in their protocols.
    Unique(&'static str, Refusal),
    Labels,
    Files,
}

/// Returns the rules for the fields of a type of k8s-openapi.
fn of_type(name: &str) -> &'static [(&'static str, Rule)] {
    use Refusal::{Always, OnServer};
    use Rule::{Files, Is, Labels, Port, Required, SpeltAs, Unique};
    match name {
        "ConfigMap" | "Secret" => &[("data", Files), ("binaryData", Files), ("stringData", Files)],
        "Container" => &[
            ("name", Required),
            ("name", Is(Form::DnsLabel)),
            ("image", Required),
            ("imagePullPolicy", SpeltAs(&["Always", "IfNotPresent", "Never"])),
            ("env", Unique("name", OnServer)),
            ("ports", Unique("containerPort", OnServer)),
            ("volumeMounts", Unique("mountPath", OnServer)),
        ],
        "ContainerPort" => {
            &[("name", Is(Form::PortName)), ("containerPort", Port), ("protocol", SpeltAs(PROTOCOLS))]
        }
        "DaemonSetSpec" | "DeploymentSpec" | "StatefulSetSpec" => &[("selector", Required)],
        "HTTPGetAction" | "TCPSocketAction" => &[("port", Is(Form::PortName))],
        "HTTPIngressPath" => &[("pathType", Required), ("pathType", SpeltAs(&["Exact", "Prefix"]))],
        "PodSpec" => &[
            ("containers", Required),
            ("containers", Unique("name", Always)),
            ("initContainers", Unique("name", Always)),
            ("volumes", Unique("name", OnServer)),
            ("imagePullSecrets", Unique("name", OnServer)),
            ("hostAliases", Unique("ip", OnServer)),
            ("nodeSelector", Labels),
        ],
        "ServiceAccount" => &[("secrets", Unique("name", OnServer))],
        "ServicePort" => &[
            ("name", Is(Form::DnsLabel)),
            ("port", Port),
            ("targetPort", Is(Form::PortName)),
            ("protocol", SpeltAs(PROTOCOLS)),
        ],
        "ServiceSpec" => &[
            ("type", SpeltAs(&["ClusterIP", "ExternalName", "LoadBalancer", "NodePort"])),
            ("ports", Unique("port", OnServer)),
            ("selector", Labels),
        ],
        "Volume" => &[("name", Is(Form::DnsLabel))],
        _ => &[],
    }
}

fn entries(map: &Value) -> impl Iterator<Item = (&String, &Value)> {
    map.as_object().into_iter().flatten()
}

fn is_missing(value: &Value) -> bool {
    value.is_null() || value == ""
}

fn check_text(form: Form, text: &str, place: &mut Place<'_>) {
    if text.is_empty() || form.allows(text) {
        return;
    }
    let hint = if text.contains('+') { ". On a cluster, .Chart.Version has a `+`: replace it" } else { "" };
    // A name such as `shop-` has lost a value.
    let lacks_part = form.allows(text.trim_matches(['-', '.']));
    place.note(if lacks_part { Refusal::IfStillMissing } else { Refusal::Always }, &(form.demand() + hint));
}

impl Rule {
    fn check(self, value: &Value, mut place: Place<'_>) {
        let text = value.as_str().unwrap_or_default();
        match self {
            Self::Required if is_missing(value) => place.miss(),
            Self::Port if value.is_null() || value == 0 => place.miss(),
            Self::Port if value.as_i64().is_some_and(|it| u16::try_from(it).is_err()) => {
                place.refuse("must be between 1 and 65535");
            }
            Self::Required | Self::Port => {}
            Self::Is(form) => check_text(form, text, &mut place),
            Self::SpeltAs(words) => {
                if let Some(word) = words.iter().find(|it| **it != text && it.eq_ignore_ascii_case(text)) {
                    place.refuse(&format!("must be {word}"));
                }
            }
            Self::Unique(key, refusal) => {
                let mut seen = BTreeSet::new();
                for item in items(value).filter(|it| !is_missing(&it[key])) {
                    let name = item[key].as_str().map_or_else(|| item[key].to_string(), str::to_owned);
                    if !seen.insert((name.clone(), item["protocol"].as_str().unwrap_or("TCP"))) {
                        place.note(refusal, &format!("has {name} twice"));
                    }
                }
            }
            Self::Labels => {
                for (key, value) in entries(value) {
                    check_text(Form::LabelKey, key, &mut place.field(key));
                    Self::Is(Form::LabelValue).check(value, place.field(key));
                }
            }
            Self::Files => {
                entries(value).for_each(|(key, _)| check_text(Form::FileName, key, &mut place.field(key)));
            }
        }
    }
}

/// Checks a `value` whose type in k8s-openapi is `type_name`.
pub(super) fn check(type_name: &str, value: &Value, place: &mut Place<'_>) {
    for (field, rule) in of_type(type_name) {
        rule.check(&value[field], place.field(field));
    }
    match type_name {
        "PodTemplateSpec" => check_labels_and_annotations(&value["metadata"], &mut place.field("metadata")),
        "PodSpec" => check_mounts(value, place),
        "DaemonSetSpec" | "DeploymentSpec" | "StatefulSetSpec" => {
            let labels = &value["template"]["metadata"]["labels"];
            if entries(&value["selector"]["matchLabels"])
                .any(|(key, it)| !is_missing(it) && labels[key] != *it)
            {
                place.field("selector").refuse("does not match the labels of the template");
            }
        }
        "JobSpec" if value["template"]["spec"].is_object() => {
            let policy = &value["template"]["spec"]["restartPolicy"];
            if is_missing(policy) || policy == "Always" {
                place.field("template.spec.restartPolicy").refuse("must be Never or OnFailure");
            }
        }
        "CronJobSpec" => {
            let schedule = value["schedule"].as_str().unwrap_or_default().trim();
            if !schedule.is_empty()
                && !schedule.contains(['@', '='])
                && schedule.split_whitespace().count() != 5
            {
                place.field("schedule").refuse("must have five fields");
            }
        }
        "EnvVar" if !is_missing(&value["value"]) && value["valueFrom"].is_object() => {
            place.refuse("has both value and valueFrom");
        }
        "DeploymentStrategy" if value["type"] == "Recreate" && value["rollingUpdate"].is_object() => {
            place.field("rollingUpdate").refuse("must not be set for the type Recreate");
        }
        "PodDisruptionBudgetSpec"
            if !value["minAvailable"].is_null() && !value["maxUnavailable"].is_null() =>
        {
            place.refuse("has both minAvailable and maxUnavailable");
        }
        "ResourceRequirements" => {
            for (name, request) in entries(&value["requests"]) {
                // The margin covers the rounding of floats.
                if amount(request)
                    .zip(amount(&value["limits"][name]))
                    .is_some_and(|(it, most)| it > most * 1.000_001)
                {
                    place.field("requests").field(name).refuse("is above its limit");
                }
            }
        }
        "ServiceSpec" if items(&value["ports"]).count() > 1 => {
            for (index, port) in items(&value["ports"]).enumerate() {
                Rule::Required.check(&port["name"], place.field("ports").item(index).field("name"));
            }
        }
        _ => {}
    }
}

fn check_mounts(pod: &Value, place: &mut Place<'_>) {
    let claims = items(&place.object["spec"]["volumeClaimTemplates"]).map(|it| &it["metadata"]);
    let volumes: Vec<_> = items(&pod["volumes"]).chain(claims).map(|it| &it["name"]).collect();
    // A webhook may add the volume to a Pod, and older API servers do not check the template of a StatefulSet.
    let is_open = place.object["kind"] == "Pod" || place.object["kind"] == "StatefulSet";
    let refusal = if is_open { Refusal::Perhaps } else { Refusal::IfStillMissing };
    for list in ["containers", "initContainers"] {
        for (index, container) in items(&pod[list]).enumerate() {
            for (at, mount) in items(&container["volumeMounts"]).enumerate() {
                if !volumes.contains(&&mount["name"]) {
                    place
                        .field(list)
                        .item(index)
                        .field("volumeMounts")
                        .item(at)
                        .note(refusal, "names no volume of the Pod");
                }
            }
        }
    }
}

fn check_labels_and_annotations(metadata: &Value, place: &mut Place<'_>) {
    Rule::Labels.check(&metadata["labels"], place.field("labels"));
    for (key, _) in entries(&metadata["annotations"]) {
        check_text(Form::LabelKey, &key.to_ascii_lowercase(), &mut place.field("annotations").field(key));
    }
}

/// Checks the metadata of a whole object, of any kind.
pub(super) fn check_metadata(is_built_in: bool, mut place: Place<'_>) {
    let (Key { group, kind, .. }, metadata) = (Key::of(place.object), &place.object["metadata"]);
    let form = match (&*group, &*kind) {
        ("", "Namespace" | "Service") => Form::DnsLabel,
        ("batch", "CronJob") => Form::Subdomain(52),
        // Its name becomes a label of its Pods.
        ("batch", "Job") if place.object["spec"]["manualSelector"] != true => Form::Subdomain(63),
        ("networking.k8s.io", "Ingress" | "NetworkPolicy") => Form::Subdomain(253),
        ("", "Event") | ("policy", _) => Form::Segment,
        // These have rules of their own, such as for `system:reader`.
        _ if group.ends_with(".k8s.io") || group.ends_with(".openshift.io") => Form::Segment,
        _ => Form::Subdomain(253),
    };
    if metadata["generateName"].is_null() {
        Rule::Required.check(&metadata["name"], place.field("name"));
    }
    Rule::Is(form).check(&metadata["name"], place.field("name"));
    if is_built_in && !claims::is_without_namespace(&group, &kind) {
        Rule::Is(Form::DnsLabel).check(&metadata["namespace"], place.field("namespace"));
    }
    check_labels_and_annotations(metadata, &mut place);
    for (field, is_set) in [
        ("uid", !is_missing(&metadata["uid"])),
        ("managedFields", items(&metadata["managedFields"]).next().is_some()),
    ] {
        if is_set {
            place.field(field).note(Refusal::OnServer, "is copied from a cluster");
        }
    }
}
