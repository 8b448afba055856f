//! Whether the alerts can fire: the Prometheus operator only loads the objects that a server selects.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use solar_core::naming::object::ObjectName;
use solar_core::naming::selector;
use solar_explain::advice::Advice;
use solar_explain::escape::word;

use crate::objects::{DoctorFinding, manual};

const PAGE: &str = "operate#alerts";

pub(super) type Labels = BTreeMap<String, String>;

/// The objects of the Prometheus operator that concern the controller.
pub(super) struct Monitoring {
    /// The PrometheusRules with its alerts.
    pub rules: Part,
    /// The ServiceMonitors for its metrics.
    pub monitors: Part,
}

/// Objects of one kind, and the servers that may load them.
pub(super) struct Part {
    pub kind: &'static str,
    /// The Helm value with their labels.
    pub value: &'static str,
    pub objects: Vec<Loadable>,
    pub servers: Vec<Server>,
    /// Why objects or servers may be missing.
    pub gap: Option<String>,
}

/// A PrometheusRule or a ServiceMonitor.
pub(super) struct Loadable {
    pub name: ObjectName,
    pub labels: Labels,
    /// The labels of its namespace, or why they are unknown.
    pub namespace_labels: Result<Labels, String>,
}

/// What a Prometheus, a PrometheusAgent or a ThanosRuler selects of one kind.
pub(super) struct Server {
    pub namespace: String,
    /// `None` selects nothing.
    pub objects: Option<LabelSelector>,
    /// `None` selects its own namespace.
    pub namespaces: Option<LabelSelector>,
}

impl Server {
    fn searches(&self, object: &Loadable) -> Result<bool, String> {
        Ok(match &self.namespaces {
            None => *self.namespace == *object.name.namespace,
            Some(all) if selector::is_empty(all) => true,
            Some(some) => selector::matches(some, &object.namespace_labels.clone()?) == Ok(true),
        })
    }

    fn loads(&self, object: &Loadable) -> Result<bool, String> {
        let matches =
            self.objects.as_ref().is_some_and(|it| selector::matches(it, &object.labels) == Ok(true));
        Ok(matches && self.searches(object)?)
    }
}

impl Part {
    /// Returns the first object if no server loads any. Fails if that is unknown.
    fn unloaded(&self) -> Result<Option<&Loadable>, String> {
        let answers: Vec<_> = self
            .objects
            .iter()
            .flat_map(|object| self.servers.iter().map(move |it| it.loads(object)))
            .collect();
        if answers.contains(&Ok(true)) {
            return Ok(None);
        }
        match self.gap.clone().or_else(|| answers.into_iter().find_map(Result::err)) {
            Some(why) => Err(why),
            None if self.servers.is_empty() => {
                Err(format!("the cluster has no Prometheus object that could select a {}", self.kind))
            }
            None if self.objects.is_empty() => Err(format!("the controller has no {}", self.kind)),
            None => Ok(self.objects.first()),
        }
    }

    /// Returns the labels with which a server would load `object`, as `KEY=VALUE`.
    fn lacking(&self, object: &Loadable) -> Option<Vec<String>> {
        self.servers.iter().filter(|it| it.searches(object) == Ok(true)).find_map(|server| {
            let wanted = server.objects.as_ref()?;
            let (added, mut labels) = (wanted.match_labels.as_ref()?, object.labels.clone());
            labels.extend(added.clone());
            (selector::matches(wanted, &labels) == Ok(true))
                .then(|| added.iter().map(|(key, value)| word(&format!("{key}={value}"))).collect())
        })
    }
}

/// Returns a finding, none, or why that is unknown.
pub(super) fn check(Monitoring { rules, monitors }: &Monitoring) -> Result<Option<DoctorFinding>, String> {
    if rules.objects.is_empty() {
        let fix = "Install the alerts. If Prometheus reads them from a file, pass --skip alerts.";
        let message = "no PrometheusRule has the alerts of the controller, so failures raise no alert";
        return Ok(Some(DoctorFinding::general(message, manual(fix, PAGE))));
    }
    let results = [rules, monitors].map(|part| part.unloaded().map(|it| it.map(|object| (part, object))));
    let unloaded: Vec<_> = results.iter().flatten().flatten().copied().collect();
    let Some(&(part, first)) = unloaded.first() else {
        return results.into_iter().find_map(Result::err).map_or(Ok(None), Err);
    };
    let kinds = unloaded.iter().map(|(part, _)| part.kind).collect::<Vec<_>>().join(" or the ");
    let values = unloaded.iter().map(|(part, _)| part.value).collect::<Vec<_>>().join(" and ");
    let advice = match part.lacking(first) {
        Some(labels) => Advice::new(
            format!(
                "Add the labels that Prometheus selects. With Helm, set them in {values}. For the first object:"
            ),
            format!(
                "kubectl label {} {} -n {} --overwrite {}",
                part.kind.to_lowercase(),
                word(&first.name.name),
                word(&first.name.namespace),
                labels.join(" ")
            ),
            PAGE,
        ),
        None => manual(
            &format!(
                "Let Prometheus select these objects and their namespace. With Helm, their labels are in {values}."
            ),
            PAGE,
        ),
    };
    Ok(Some(DoctorFinding {
        message: format!("no Prometheus selects the {kinds} of the controller, so its alerts do not work"),
        objects: unloaded.iter().map(|(part, it)| format!("{} {}", part.kind, it.name)).collect(),
        advice,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns an object in `solar` with the label `release=a`, and servers in `namespace` with these selectors.
    fn part(namespace: &str, selectors: &[(Option<&str>, Option<&str>)]) -> Part {
        let labels = |key: &str| Labels::from([(key.to_owned(), "a".to_owned())]);
        let parse = |text: Option<&str>| text.map(|it| selector::parse(it).unwrap());
        let server = |&(objects, namespaces): &(Option<&str>, Option<&str>)| Server {
            namespace: namespace.to_owned(),
            objects: parse(objects),
            namespaces: parse(namespaces),
        };
        let name = ObjectName::new("solar", "alerts");
        Part {
            kind: "PrometheusRule",
            value: "labels",
            objects: vec![Loadable { name, labels: labels("release"), namespace_labels: Ok(labels("team")) }],
            servers: selectors.iter().map(server).collect(),
            gap: None,
        }
    }

    fn is_loaded(part: &Part) -> Option<bool> {
        part.unloaded().ok().map(|it| it.is_none())
    }

    #[test]
    fn a_server_must_select_both_the_object_and_its_namespace() {
        for (namespace, selectors, expected) in [
            ("other", &[(Some(""), Some(""))][..], Some(true)),
            ("other", &[(Some("release=a"), Some("team=a"))], Some(true)),
            ("other", &[(Some("release=b"), Some(""))], Some(false)),
            ("other", &[(Some(""), Some("team=b"))], Some(false)),
            ("other", &[(None, Some(""))], Some(false)),
            ("other", &[(Some(""), None)], Some(false)),
            ("solar", &[(Some(""), None)], Some(true)),
            ("solar", &[(None, None), (Some("release"), None)], Some(true)),
            ("solar", &[], None),
        ] {
            assert_eq!(is_loaded(&part(namespace, selectors)), expected, "{namespace} {selectors:?}");
        }
    }

    #[test]
    fn what_cannot_be_read_is_unknown_if_it_matters() {
        for (objects, namespaces, has_gap, expected) in [
            ("", "", true, Some(true)),
            ("release=b", "", true, None),
            ("", "team=a", false, None),
            ("release=b", "team=a", false, Some(false)),
        ] {
            let mut found = part("other", &[(Some(objects), Some(namespaces))]);
            found.objects[0].namespace_labels = Err("forbidden".to_owned());
            found.gap = has_gap.then(|| "forbidden".to_owned());
            assert_eq!(is_loaded(&found), expected, "{objects} {namespaces} {has_gap}");
        }
    }
}
