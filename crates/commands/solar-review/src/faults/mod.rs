//! Finds what Flux or the API server would refuse in the objects of a workload.
//!
//! A false error is worse than a missed one, so each rule holds for all supported versions of Kubernetes. No message quotes a
//! value that could be the data of a Secret.

mod kinds;
mod names;
mod rules;
mod types;
mod verdict;
mod yaml;

use std::collections::BTreeSet;

use serde_json::Value;

pub(crate) use self::kinds::{Apis, built_in};
pub use self::verdict::Faults;
pub(crate) use self::verdict::{Circumstances, applies_on_server, judge};
pub(crate) use self::yaml::read_as_flux;
use crate::objects::Key;
use crate::render::FROM_CLUSTER;

/// When a fault makes an installation fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    Always,
    /// Something is missing, and the cluster might supply it.
    IfStillMissing,
    /// Only a server-side apply refuses it.
    OnServer,
    /// Flux refuses it while it adds its labels. Older versions leave hooks alone, and a patch may remove the cause.
    ByFlux,
    /// It lies in the annotations of an object, which kustomize rewrites if Flux has any patch.
    IfUnpatched,
    /// The API version is wrong, but the chart may choose another one on a cluster.
    UnlessProbed,
    /// It depends on the cluster.
    Perhaps,
}

/// What is wrong with one field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Fault {
    kind: String,
    title: String,
    /// The events of its object, if that is a hook.
    hook: Option<String>,
    path: String,
    /// The rest of a sentence that begins with the path.
    problem: String,
    refusal: Refusal,
}

/// A field of an object, at which faults are noted.
struct Place<'a> {
    object: &'a Value,
    path: String,
    found: &'a mut Vec<Fault>,
}

impl<'a> Place<'a> {
    fn top(object: &'a Value, found: &'a mut Vec<Fault>) -> Self {
        Self { object, path: String::new(), found }
    }

    fn field(&mut self, name: &str) -> Place<'_> {
        let path = if self.path.is_empty() { name.to_owned() } else { format!("{}.{name}", self.path) };
        Place { object: self.object, path, found: self.found }
    }

    fn item(&mut self, index: usize) -> Place<'_> {
        Place { object: self.object, path: format!("{}[{index}]", self.path), found: self.found }
    }

    fn is_annotation(&self) -> bool {
        self.path.starts_with("metadata.annotations.")
    }

    fn note(&mut self, refusal: Refusal, problem: &str) {
        let key = Key::of(self.object);
        self.found.push(Fault {
            title: key.title(),
            kind: key.kind,
            hook: hook_of(self.object).map(str::to_owned),
            path: self.path.clone(),
            problem: problem.to_owned(),
            refusal,
        });
    }

    fn refuse(&mut self, problem: &str) {
        self.note(Refusal::Always, problem);
    }

    fn miss(&mut self) {
        self.note(Refusal::IfStillMissing, "is missing");
    }
}

fn hook_of(object: &Value) -> Option<&str> {
    object["metadata"]["annotations"]["helm.sh/hook"].as_str()
}

/// Returns whether the field at `path`, or what exists of that path, has a value of `valuesFrom`.
fn is_from_cluster(value: &Value, path: &str) -> bool {
    let after =
        |name: String| path.strip_prefix(&name).filter(|it| it.is_empty() || it.starts_with(['.', '[']));
    let inner = match value {
        Value::Object(fields) => fields.iter().find_map(|(key, it)| Some((it, after(key.clone())?))),
        Value::Array(items) => {
            items.iter().zip(0..).find_map(|(it, at)| Some((it, after(format!("[{at}]"))?)))
        }
        _ => None,
    };
    match inner {
        Some((inner, rest)) if !path.contains(FROM_CLUSTER) => {
            is_from_cluster(inner, rest.trim_start_matches('.'))
        }
        _ => value.to_string().contains(FROM_CLUSTER),
    }
}

/// Returns the faults of the `templated` objects after their patches, and of the `definitions` from the folder `crds`.
/// `namespace` is that of objects that name none.
pub(crate) fn find(
    templated: &[Value],
    definitions: &[Value],
    namespace: &str,
    apis: &Apis<'_>,
) -> Vec<Fault> {
    let (mut found, mut seen) = (Vec::new(), BTreeSet::new());
    // Helm prints hooks last, so of an object and a hook with one name, the hook gets the fault.
    for object in templated {
        let mut key = Key::of(object);
        key.namespace = String::from(key.namespace_or(namespace));
        let is_named = !key.name.is_empty() && !key.name.contains(FROM_CLUSTER);
        if is_named && !seen.insert((key, object["apiVersion"].as_str())) {
            let refusal = if hook_of(object).is_some() { Refusal::ByFlux } else { Refusal::Always };
            Place::top(object, &mut found).field("it").note(refusal, "is rendered twice");
        }
    }
    for object in templated.iter().chain(definitions) {
        let known = found.len();
        kinds::check(apis, Place::top(object, &mut found));
        for fault in found[known..].iter_mut().filter(|it| is_from_cluster(object, &it.path)) {
            fault.refusal = Refusal::Perhaps;
        }
    }
    found
}
