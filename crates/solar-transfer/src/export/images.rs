//! Finds the names of images in rendered objects.

use std::collections::BTreeMap;

use component_model::ImageReference;
use serde_json::{Map, Value};

/// How sure it is that the site needs an image. The order is that of certainty.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Need {
    /// An argument or a variable looks like its name.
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
        // One may not be quoted, and the other only describes fields.
        if kind == "Secret" || kind == "CustomResourceDefinition" {
            continue;
        }
        let place = format!("{kind} {}", object["metadata"]["name"].as_str().unwrap_or_default());
        // A key of a ConfigMap can mean anything.
        let most = if kind == "ConfigMap" { Need::Candidate } else { Need::Used };
        visit("", object, &mut |text, need| {
            let (known, _) = mentions.entry(text).or_insert_with(|| (Need::Candidate, place.clone()));
            *known = need.min(most).max(*known);
        });
    }
    mentions
}

/// `name` is the field that `value` is in, or the outer field that is about images.
fn visit(name: &str, value: &Value, found: &mut impl FnMut(String, Need)) {
    match value {
        Value::String(text) if is_about_images(name) => candidates(name, text, found),
        // A ConfigMap may hold the manifest of a Pod.
        Value::String(text) if text.contains('\n') => {
            for line in
                text.lines().filter_map(|it| it.trim_start_matches([' ', '-']).strip_prefix("image: "))
            {
                let image = line.trim().trim_matches(['"', '\'']);
                if ImageReference::parse(image).is_ok() {
                    found(image.to_owned(), Need::Candidate);
                }
            }
        }
        Value::Array(words) if name == "args" || name == "command" => {
            for (before, word) in [&Value::Null].into_iter().chain(words).zip(words) {
                let flag = before.as_str().filter(|it| it.starts_with('-') && !it.contains('='));
                candidates(flag.unwrap_or_default(), word.as_str().unwrap_or_default(), found);
            }
        }
        Value::Array(variables) if name == "env" => {
            for it in variables {
                candidates(
                    it["name"].as_str().unwrap_or_default(),
                    it["value"].as_str().unwrap_or_default(),
                    found,
                );
            }
        }
        Value::Array(items) => items.iter().for_each(|item| visit(name, item, found)),
        Value::Object(fields) => {
            let image = image_field(fields);
            let others =
                fields.iter().filter(|(key, _)| *key != "metadata" && (*key != "image" || image.is_none()));
            for (key, value) in others {
                visit(if is_about_images(name) && !is_confidential(key) { name } else { key }, value, found);
            }
            if let Some(image) = image {
                found(image, Need::Used);
            }
        }
        _ => {}
    }
}

/// Returns the field `image`. Volumes and custom resources also write it in parts, or with a version beside it.
fn image_field(fields: &Map<String, Value>) -> Option<String> {
    let first = |fields: &Map<String, Value>, keys: &[&str]| {
        keys.iter().find_map(|key| match fields.get(*key)? {
            Value::String(text) => Some(text.trim().to_owned()).filter(|it| !it.is_empty()),
            Value::Number(number) => Some(number.to_string()),
            _ => None,
        })
    };
    let (mut name, parts) = match fields.get("image")? {
        Value::Object(parts) => {
            let host = first(parts, &["registry"]).map(|host| host + "/").unwrap_or_default();
            (host + &first(parts, &["reference", "repository", "name"])?, parts)
        }
        _ => (first(fields, &["image"])?, fields),
    };
    if let Some(tag) = first(parts, &["tag", "version"]).filter(|_| !has_version(&name)) {
        name = format!("{name}:{tag}");
    }
    if let Some(digest) = first(parts, &["digest", "sha"]).filter(|_| !name.contains('@')) {
        name = format!("{name}@sha256:{}", digest.trim_start_matches("sha256:"));
    }
    Some(name)
}

/// Finds the words that look like images in the value of the field, flag or variable `name`.
fn candidates(name: &str, value: &str, found: &mut impl FnMut(String, Need)) {
    for word in value.split([' ', '\n', '\t', ',', '"', '\'']) {
        let (name, word) = word.rsplit_once('=').unwrap_or((name, word));
        let has_host = word.split_once('/').is_some_and(|(first, _)| first.contains(['.', ':']));
        let signs = [has_host, has_version(word), is_about_images(name)];
        let is_image = signs.into_iter().filter(|it| *it).count() >= 2 && !word.contains("://");
        if is_image && !is_confidential(name) && ImageReference::parse(word).is_ok() {
            found(word.to_owned(), Need::Candidate);
        }
    }
}

fn is_about_images(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    ["image", "images", "imagename", "image_name", "image-name"].iter().any(|ending| name.ends_with(ending))
        || name.starts_with("related_image")
}

/// Returns whether the value may be a login, which looks like an image with a tag.
fn is_confidential(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    !is_about_images(&name)
        && ["auth", "cred", "password", "secret", "token"].iter().any(|word| name.contains(word))
}

/// Returns whether the name of an image has a tag or a digest.
pub(super) fn has_version(name: &str) -> bool {
    name.rsplit('/').next().is_some_and(|last| last.contains(':'))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::Need::{Candidate, Used};
    use super::*;

    #[test]
    fn fields_name_images_and_arguments_suggest_them() {
        let table: [(_, _, &[_]); 22] = [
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
            ("Db", json!({ "image": { "name": "postgres", "tag": 16 } }), &[("postgres:16", Used)]),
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
