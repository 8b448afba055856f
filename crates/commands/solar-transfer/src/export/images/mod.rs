//! Finds the names of images in rendered objects.

mod parts;
mod words;

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use self::parts::Defaults;
pub(super) use self::words::has_version;
use self::words::{candidates, is_about_images, is_confidential, is_full_name};

/// How often a text in a document may contain another document.
const MAX_NESTING: u8 = 3;

/// How sure it is that the site needs an image. The order is that of certainty.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Need {
    /// Only a part of its name is known, so it is never read. A guess such as `docker.io/library/driver` could be a
    /// stranger's image.
    Incomplete,
    /// A text looks like its name.
    Candidate,
    /// A field `image` or the annotation of a Release names it.
    Used,
    /// A flag, a ComponentVersion or the annotation of a chart names it. The export fails without it.
    Stated,
}

/// The texts that name images, each with the first object that has it, as `KIND NAME`.
pub(super) type Mentions = BTreeMap<String, (Need, String)>;

pub(super) fn of_objects(objects: &[Value]) -> Mentions {
    let mut mentions = Mentions::new();
    for object in objects {
        let kind = object["kind"].as_str().unwrap_or_default();
        // Warnings print the words that are found, and must not reveal a Secret. A CRD only describes fields.
        if kind == "Secret" || kind == "CustomResourceDefinition" {
            continue;
        }
        let place = format!("{kind} {}", object["metadata"]["name"].as_str().unwrap_or_default());
        // A key of a ConfigMap can mean anything.
        let most = if kind == "ConfigMap" { Need::Candidate } else { Need::Used };
        let found = &mut |text, need: Need| {
            let (known, _) = mentions.entry(text).or_insert_with(|| (Need::Incomplete, place.clone()));
            *known = need.min(most).max(*known);
        };
        Scan { found, nesting: 0 }.visit("", object, &Defaults::default());
    }
    mentions
}

struct Scan<'a> {
    found: &'a mut dyn FnMut(String, Need),
    nesting: u8,
}

impl Scan<'_> {
    /// `name` is the field that `value` is in, or the outer field that is about images.
    fn visit(&mut self, name: &str, value: &Value, defaults: &Defaults) {
        match value {
            Value::String(text) => self.text(name, text),
            Value::Array(words)
                if (name == "args" || name == "command") && !words.iter().any(Value::is_object) =>
            {
                for (before, word) in [&Value::Null].into_iter().chain(words).zip(words) {
                    let flag = before.as_str().filter(|it| it.starts_with('-') && !it.contains('='));
                    self.text(flag.unwrap_or_default(), word.as_str().unwrap_or_default());
                }
            }
            Value::Array(variables) if name == "env" && variables.iter().all(Value::is_object) => {
                for it in variables {
                    self.text(
                        it["name"].as_str().unwrap_or_default(),
                        it["value"].as_str().unwrap_or_default(),
                    );
                }
            }
            Value::Array(items) => items.iter().for_each(|item| self.visit(name, item, defaults)),
            Value::Object(fields) => self.fields(name, fields, &defaults.within(fields)),
            _ => {}
        }
    }

    fn fields(&mut self, name: &str, fields: &Map<String, Value>, defaults: &Defaults) {
        let is_container = name.to_ascii_lowercase().ends_with("containers");
        let joined = parts::join(fields, defaults, is_container);
        for (key, value) in
            fields.iter().filter(|(key, _)| !joined.iter().any(|it| it.keys.contains(&key.as_str())))
        {
            if key == "metadata" {
                self.visit("", &value["annotations"], defaults);
            } else {
                self.visit(
                    if is_about_images(name) && !is_confidential(key) { name } else { key },
                    value,
                    defaults,
                );
            }
        }
        for it in joined {
            // A mapping with the parts of one image may have whole names of others.
            let inner = it.keys.iter().filter_map(|key| fields[*key].as_object()).flatten();
            for image in inner.filter_map(|(_, value)| value.as_str()).filter(|it| is_full_name(it)) {
                (self.found)(image.to_owned(), Need::Candidate);
            }
            (self.found)(it.name, it.need);
        }
    }

    /// Looks into a text, which may be a whole file.
    fn text(&mut self, name: &str, text: &str) {
        if is_confidential(name) && !text.contains('\n') && !is_full_name(text) {
            return;
        }
        let Some(documents) = self.documents(text) else {
            return candidates(name, text, &mut |image| (self.found)(image, Need::Candidate));
        };
        let found = &mut |image, need: Need| (self.found)(image, need.min(Need::Candidate));
        let mut inner = Scan { found, nesting: self.nesting + 1 };
        for document in &documents {
            inner.visit(name, document, &Defaults::default());
        }
    }

    /// Returns the YAML or JSON in `text`, if its structure can matter.
    fn documents(&self, text: &str) -> Option<Vec<Value>> {
        let is_file = text.contains('\n') || text.starts_with(['{', '[']);
        let may_have_parts = || ["mage", "epository"].iter().any(|it| text.contains(it));
        let documents = (is_file && self.nesting < MAX_NESTING && may_have_parts())
            .then(|| solar_input::documents(text).ok())??;
        documents.iter().all(|it| it.is_object() || it.is_array()).then_some(documents)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::Need::{Candidate, Incomplete, Used};
    use super::*;

    #[test]
    fn fields_name_images_and_arguments_suggest_them() {
        let table: [(_, _, &[_]); 50] = [
            ("Thing", json!({ "image": "r.io/a", "imageTag": "1.2" }), &[("r.io/a:1.2", Used)]),
            ("Thing", json!({ "baseImage": "r.io/a", "version": "v2.1" }), &[("r.io/a:v2.1", Candidate)]),
            (
                "Thing",
                json!({ "images": [{ "name": "web", "newName": "r.io/a", "newTag": "1" }] }),
                &[("r.io/a:1", Candidate)],
            ),
            (
                "Thing",
                json!({ "images": { "db": { "name": "r.io/a", "tag": "1" } } }),
                &[("r.io/a:1", Candidate)],
            ),
            ("Thing", json!({ "image": { "name": "driver", "tag": "5" } }), &[("driver", Incomplete)]),
            ("Thing", json!({ "image": { "repository": "r.io/a", "tag": 1.1 } }), &[("r.io/a", Incomplete)]),
            (
                "Thing",
                json!({ "image": { "repository": "r.io/a", "tag": "1", "init": "r.io/b:1.0" } }),
                &[("r.io/a:1", Used), ("r.io/b:1.0", Candidate)],
            ),
            (
                "Thing",
                json!({ "args": [{ "value": "r.io/a:1" }], "env": ["X=r.io/b:1"] }),
                &[("r.io/a:1", Candidate), ("r.io/b:1", Candidate)],
            ),
            ("Thing", json!({ "url": "docker://r.io/a:1" }), &[("r.io/a:1", Candidate)]),
            ("ConfigMap", json!({ "run.sh": "I=${I:-r.io/a:1}\n" }), &[("r.io/a:1", Candidate)]),
            ("ConfigMap", json!({ "c.xml": "<c><ref>r.io/a:1</ref></c>" }), &[("r.io/a:1", Candidate)]),
            ("ConfigMap", json!({ "c": r#"{"p": "{\"ref\": \"r.io/a:1\"}"}"# }), &[("r.io/a:1", Candidate)]),
            (
                "ConfigMap",
                json!({ "oauth2Proxy": "r.io/a/b:v7.6.0", "auth": "me/a:1.0" }),
                &[("r.io/a/b:v7.6.0", Candidate)],
            ),
            ("Runner", json!({ "repository": "acme/shop", "image": "a/runner:1" }), &[("a/runner:1", Used)]),
            ("Pod", json!({ "initContainers": [{ "image": "busybox" }] }), &[("busybox", Used)]),
            ("Pod", json!({ "volumes": [{ "image": { "reference": "r.io/a:1" } }] }), &[("r.io/a:1", Used)]),
            ("Pod", json!({ "image": "", "imagePullPolicy": "Always" }), &[]),
            ("Pod", json!({ "template": { "metadata": { "labels": { "image": "a" } } } }), &[]),
            ("Prometheus", json!({ "image": "r.io/a:1", "version": "2" }), &[("r.io/a:1", Used)]),
            ("Prometheus", json!({ "image": "r:5000/a", "version": "2" }), &[("r:5000/a:2", Used)]),
            (
                "Db",
                json!({ "image": { "registry": "r.io", "repository": "a", "tag": "1" } }),
                &[("r.io/a:1", Used)],
            ),
            ("Db", json!({ "imageName": "postgres:17" }), &[("postgres:17", Candidate)]),
            (
                "Pod",
                json!({ "args": ["--reloader=r.io/a:1", "--listen=localhost:80"] }),
                &[("r.io/a:1", Candidate)],
            ),
            (
                "Pod",
                json!({ "args": ["--helper-image", "busybox:1", "db:5432"] }),
                &[("busybox:1", Candidate)],
            ),
            (
                "Pod",
                json!({ "args": ["http://r.io/a:1", "loki:3100/api", "example.com/name", "/a/b:c"] }),
                &[],
            ),
            ("Pod", json!({ "env": [{ "name": "AGENT_IMAGE", "value": "a/b:1" }] }), &[("a/b:1", Candidate)]),
            ("Pod", json!({ "env": [{ "name": "DB", "value": "me:sesame@db.io/a:1" }] }), &[]),
            ("Pod", json!({ "args": ["--image-pull-creds=me:sesame", "--image-login=me:sesame"] }), &[]),
            ("Pod", json!({ "args": ["--helper-image=r.io/a"] }), &[("r.io/a", Candidate)]),
            ("Db", json!({ "image": { "name": "postgres", "tag": 16 } }), &[("postgres", Incomplete)]),
            ("Db", json!({ "image": "r.io/a:1", "sha": "0a" }), &[("r.io/a:1@sha256:0a", Used)]),
            (
                "Db",
                json!({ "images": { "agent": "a/b:1", "password": "me:sesame" } }),
                &[("a/b:1", Candidate)],
            ),
            (
                "ConfigMap",
                json!({ "pod.yaml": "containers:\n  - image: busybox\n" }),
                &[("busybox", Candidate)],
            ),
            ("ConfigMap", json!({ "image": "r.io/a:1" }), &[("r.io/a:1", Candidate)]),
            ("ConfigMap", json!({ "provisioner": "r.io/a:v6.2.0" }), &[("r.io/a:v6.2.0", Candidate)]),
            (
                "ConfigMap",
                json!({ "exporter": "a/b:0.14.0", "port": "a/b:80" }),
                &[("a/b:0.14.0", Candidate)],
            ),
            ("ConfigMap", json!({ "c.yaml": "all:\n- natsImage: nats:2.8\n" }), &[("nats:2.8", Candidate)]),
            ("ConfigMap", json!({ "c.json": r#"{"helper": "r.io/a:1"}"# }), &[("r.io/a:1", Candidate)]),
            (
                "ConfigMap",
                json!({ "t": "{{ if .A }}\n- image: busybox\n  token: a.b/c:d\n" }),
                &[("busybox", Candidate)],
            ),
            (
                "ConfigMap",
                json!({ "scan.repository": "r.io/a", "scan.tag": "1" }),
                &[("r.io/a:1", Candidate)],
            ),
            (
                "ConfigMap",
                json!({ "dbRepository": "r.io/db", "repository": "https://a.io/b" }),
                &[("r.io/db", Incomplete)],
            ),
            (
                "ConfigMap",
                json!({ "values": r#"{"global": {"hub": "r.io/a", "tag": "1", "proxy": {"image": "proxy"}}, "image": "pilot"}"# }),
                &[("r.io/a/pilot:1", Candidate), ("r.io/a/proxy:1", Candidate)],
            ),
            (
                "Policy",
                json!({ "repository": "r.io/gpu", "image": "driver", "version": "5" }),
                &[("r.io/gpu/driver:5", Used)],
            ),
            ("Policy", json!({ "image": "driver", "version": "5" }), &[("driver", Incomplete)]),
            (
                "Policy",
                json!({ "repository": "r.io", "image": "a", "version": "sha256:0a" }),
                &[("r.io/a@sha256:0a", Used)],
            ),
            (
                "Policy",
                json!({ "image": { "repository": "r.io/a", "name": "b", "tag": "1" } }),
                &[("r.io/a/b:1", Used)],
            ),
            ("Policy", json!({ "scanImage": "true" }), &[]),
            (
                "Pod",
                json!({ "metadata": { "annotations": { "a/proxyImage": "p:1" } } }),
                &[("p:1", Candidate)],
            ),
            ("Secret", json!({ "image": "r.io/a:1" }), &[]),
            ("CustomResourceDefinition", json!({ "default": { "image": "r.io/a:1" } }), &[]),
        ];
        for (kind, spec, expected) in table {
            let found = of_objects(&[json!({ "kind": kind, "metadata": { "name": "a" }, "spec": spec })]);
            let found: Vec<_> = found.iter().map(|(text, (need, _))| (text.as_str(), *need)).collect();
            assert_eq!(found, expected, "{spec}");
        }
    }
}
