//! Differences between settings, for `plan`, `rollout diff` and `ui`.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use serde_json::{Value, json};
use solar_api::{JsonObject, ReleaseRevisionSpec};
use solar_core::naming::hash::canonical_json;
use solar_core::naming::object::ObjectName;
use solar_explain::escape;
use solar_terminal::{Color, Terminal};

/// Settings as JSON, by path.
pub type Settings = BTreeMap<String, String>;

/// A changed setting. `before` and `after` are JSON, or a source such as `<userdata.domain>`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Difference {
    /// Where the setting is, such as `values.db.port`.
    pub path: String,
    /// `None` if it is added.
    pub before: Option<String>,
    /// `None` if it is removed.
    pub after: Option<String>,
}

impl Difference {
    /// Returns whether it may contain sensitive text. A field that is not known to be harmless may.
    pub fn is_sensitive(&self) -> bool {
        let field = self.path.split(['.', '[']).next().unwrap_or_default();
        match field {
            "chart" | "component" | "componentVersion" | "decryption" | "defaults" | "deletionPolicy"
            | "dependsOn" | "entrypoint" | "release" | "targetNamespace" | "valuesFrom"
            | "valuesFromTarget" => false,
            "helm" => self.path.starts_with("helm.patches"),
            "resources" => self.path.ends_with(".helm.valuesTemplate"),
            _ => true,
        }
    }

    /// Replaces what may be sensitive.
    pub fn hide(&mut self) {
        if self.is_sensitive() {
            [&mut self.before, &mut self.after]
                .into_iter()
                .flatten()
                .for_each(|it| "<hidden>".clone_into(it));
        }
    }

    /// Returns a line for the old setting, and one for the new.
    pub fn lines(&self, indent: &str, terminal: Terminal) -> impl Iterator<Item = String> {
        let sides = [(&self.before, '-', Color::Bad), (&self.after, '+', Color::Good)];
        sides.into_iter().filter_map(move |(value, sign, color)| {
            Some(
                terminal.paint(
                    color,
                    &escape::line(&format!("{indent}{sign} {}: {}", self.path, value.as_ref()?)),
                ),
            )
        })
    }
}

/// Returns the settings that differ, in the order of their paths.
pub fn differences(old: Option<&Settings>, new: &Settings) -> Vec<Difference> {
    let paths: BTreeSet<_> = old.into_iter().flat_map(Settings::keys).chain(new.keys()).collect();
    let difference = |path: &String| {
        let (before, after) = (old.and_then(|old| old.get(path)), new.get(path));
        (before != after).then(|| Difference {
            path: path.clone(),
            before: before.cloned(),
            after: after.cloned(),
        })
    };
    paths.into_iter().filter_map(difference).collect()
}

/// Removes the names and hashes that follow from a new version of `spec.chart`, and returns a sentence that stands for them.
pub fn fold_chart(all: &mut Vec<Difference>) -> Option<String> {
    let base = |json: &Option<String>| {
        let version: String = serde_json::from_str(json.as_ref()?).ok()?;
        version.split("+content.").next().map(str::to_owned)
    };
    let version = all.iter().find(|it| it.path == "chart.version")?;
    let (old, new) = base(&version.before).zip(base(&version.after))?;
    all.retain(|it| {
        it.path != "chart.version" && !it.path.starts_with("component") && !it.path.starts_with("resources.")
    });
    Some(if old == new {
        "The files of the chart change.".to_owned()
    } else {
        format!("The chart changes from {old} to {new}.")
    })
}

/// Adds all fields of `object` to the settings. A list is one setting, because Helm replaces it as a whole.
pub fn flatten(prefix: &str, object: &JsonObject, to: &mut Settings) {
    for (key, value) in object {
        let path = format!("{prefix}{}", key.replace('\\', r"\\").replace('.', r"\."));
        match value {
            Value::Object(inner) if !inner.is_empty() => flatten(&format!("{path}."), inner, to),
            value => drop(to.insert(path, canonical_json(value.clone()))),
        }
    }
}

/// Returns the settings of a revision in `namespace`. Each chart and image has its whole address in one of them.
pub fn of_revision(namespace: &str, spec: &ReleaseRevisionSpec) -> Settings {
    let mut fields = json!(spec);
    fields["componentVersion"] =
        ObjectName::referred(&spec.component_version_ref, &namespace.into()).to_string().into();
    fields["component"] = json!(spec.component_ref.name);
    for (name, access) in &spec.resources {
        let separator = if access.tag.starts_with("sha256:") { '@' } else { ':' };
        let address = format!("{}{separator}{}", access.repository, access.tag);
        fields["resources"][name] = json!({ "address": address, "insecure": access.insecure });
        if let Some(helm) = &access.helm {
            fields["resources"][name]["helm"] = json!(helm);
        }
    }
    for (at, entry) in spec.overrides.iter().enumerate() {
        fields[format!("overrides[{at}]")] = json!(entry);
    }
    let mut settings = Settings::new();
    if let Value::Object(mut fields) = fields {
        fields.retain(|name, value| {
            !["releaseRef", "componentVersionRef", "componentRef", "overrides", "targetEdits"]
                .contains(&&**name)
                && *value != json!({})
        });
        flatten("", &fields, &mut settings);
    }
    settings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hashes_of_a_chart_take_one_line() {
        for (old, new, expected, left) in [
            ("1.0.0+content.a", "1.0.0+content.b", Some("The files of the chart change."), 1),
            ("1.0.0+content.a", "1.1.0+content.b", Some("The chart changes from 1.0.0 to 1.1.0."), 1),
            ("1.0.0+1", "1.0.0+2", Some("The chart changes from 1.0.0+1 to 1.0.0+2."), 1),
            ("1.0.0", "1.0.0", None, 3),
        ] {
            let settings = |version: &str, other: u8| {
                let others = ["componentVersion", "resources.chart.address", "values.a"]
                    .map(|it| (it.to_owned(), other.to_string()));
                others.into_iter().chain([("chart.version".to_owned(), json!(version).to_string())]).collect()
            };
            let mut all = differences(Some(&settings(old, 1)), &settings(new, 2));
            assert_eq!((fold_chart(&mut all).as_deref(), all.len()), (expected, left), "{old} {new}");
        }
    }

    #[test]
    fn revisions_differ_in_versions_images_and_single_values() {
        let revision = |version: &str, password: &str| {
            let spec = json!({
                "releaseRef": { "name": "web" },
                "componentVersionRef": { "name": format!("web-{version}") },
                "componentRef": { "name": "web" },
                "entrypoint": { "resourceName": "chart", "type": "helm" },
                "resources": { "image": { "repository": "example.com/web", "tag": version } },
                "values": { "db": { "password": password, "port": 1 } },
                "overrides": [{ "targetSelector": {}, "values": { "a.b": password, "same": 1 } }],
                "helm": { "timeout": format!("{version}m"), "patches": [{ "patch": password }] },
            });
            of_revision("fleet", &serde_json::from_value(spec).unwrap())
        };
        let diff = differences(Some(&revision("1", "old")), &revision("2", "new"));
        let found: Vec<_> =
            diff.iter().map(|it| (&*it.path, it.after.as_deref().unwrap(), it.is_sensitive())).collect();
        let expected = [
            ("componentVersion", r#""fleet/web-2""#, false),
            ("helm.patches", r#"[{"patch":"new"}]"#, true),
            ("helm.timeout", r#""2m""#, false),
            (r"overrides[0].values.a\.b", r#""new""#, true),
            ("resources.image.address", r#""example.com/web:2""#, false),
            ("values.db.password", r#""new""#, true),
        ];
        assert_eq!(found, expected);
    }
}
