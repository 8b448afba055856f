//! Sets the images of containers.

use regex::Regex;

use super::field_spec::FieldSpec;
use super::fields::{set_scalar, set_string, string};
use super::limits;
use super::{FunctionLog, ResourceList, is_type, terminated, value};
use crate::resource::text;
use crate::results::{ResultItem, Severity};
use crate::yaml::Node;

#[derive(Debug, Default)]
struct Image {
    name: String,
    new_name: String,
    new_tag: String,
    digest: String,
}

/// Splits an image reference into its name, tag and digest.
fn split(image: &str) -> (&str, &str, &str) {
    let host = image.find('/').unwrap_or(0);
    let digest_at = image[host..].find('@').map(|at| host + at);
    let (rest, digest) = digest_at.map_or((image, ""), |at| (&image[..at], &image[at + 1..]));
    match rest[host..].find(':').map(|at| host + at) {
        Some(at) => (&rest[..at], &rest[at + 1..], digest),
        None => (rest, "", digest),
    }
}

impl Image {
    fn read(config: &Node) -> Result<Self, String> {
        let mut image = Self::default();
        let map = match config.get("data").filter(|_| is_type(config, "", "v1", "ConfigMap")) {
            Some(data) => data,
            None => config.get("image").unwrap_or(config),
        };
        for (key, value) in map.pairs() {
            let value = value.text().unwrap_or_default().to_owned();
            match &*key.value {
                "name" => image.name = value,
                "newName" => image.new_name = value,
                "newTag" => image.new_tag = value,
                "digest" => image.digest = value,
                other if is_type(config, "", "v1", "ConfigMap") => {
                    return Err(format!("ConfigMap has wrong field name {other}"));
                }
                _ => {}
            }
        }
        Ok(image)
    }

    fn check(&self) -> Result<Regex, String> {
        if self.name.is_empty() {
            return Err("must specify `name`".into());
        }
        if self.new_name.is_empty() && self.new_tag.is_empty() && self.digest.is_empty() {
            return Err("must specify one of `newName`, `newTag`, or `digest`".into());
        }
        let tag = "(:[a-zA-Z0-9_.{}-]*)?(@sha256:[a-zA-Z0-9_.{}-]*)?";
        limits::pattern(&format!("^{}{tag}$", self.name))
            .map_err(|_| format!("`name` is not a valid expression: {}", self.name))
    }

    /// Returns the new image of a container. As in the catalog, an old tag that is kept loses its colon.
    fn of_container(&self, old: &str) -> String {
        let (name, tag, digest) = split(old);
        let name = if self.new_name.is_empty() { name } else { &self.new_name };
        let tag = if !self.digest.is_empty() {
            format!("@{}", self.digest)
        } else if !self.new_tag.is_empty() {
            format!(":{}", self.new_tag)
        } else {
            tag.to_owned()
        };
        if tag.is_empty() { format!("{name}{digest}") } else { format!("{name}{tag}") }
    }

    /// Returns the new image for an additional field.
    fn of_field(&self, old: &str) -> String {
        let (name, tag, digest) = split(old);
        let name = if self.new_name.is_empty() { name } else { &self.new_name };
        let (tag, digest) = match (self.new_tag.is_empty(), self.digest.is_empty()) {
            (true, true) => (tag, digest),
            _ => (&*self.new_tag, &*self.digest),
        };
        let mut image = name.to_owned();
        for (sign, part) in [(':', tag), ('@', digest)] {
            if !part.is_empty() {
                image.push(sign);
                image.push_str(part);
            }
        }
        image
    }
}

pub(super) fn run(list: &mut ResourceList) -> FunctionLog {
    let empty = Node::mapping();
    let config = list.config.clone().unwrap_or(empty);
    if config.content.is_empty() {
        list.results.push(ResultItem::new(Severity::Info, "`FunctionConfig` is not given"));
    }
    let read = Image::read(&config).and_then(|image| Ok((image.check()?, image)));
    let (pattern, image) = match read {
        Ok(read) => read,
        Err(message) => {
            list.results.push(ResultItem::new(Severity::Error, &*message));
            return terminated(list, &format!("function is terminated: {message}"));
        }
    };
    let mut count = 0;
    let mut failure = None;
    for resource in &mut list.items {
        let pod: &[&str] = match text(resource, &["kind"]) {
            "Pod" => &["spec"],
            "Deployment" | "StatefulSet" | "ReplicaSet" | "DaemonSet" | "PodTemplate" => {
                &["spec", "template", "spec"]
            }
            _ => continue,
        };
        // As in the catalog, the images of init containers are not changed.
        let containers = resource.at_mut(pod).and_then(|spec| spec.get_mut("containers"));
        for container in containers.map(Node::items_mut).unwrap_or_default() {
            let Ok(old) = string(container, &["image"]) else {
                failure = Some("SubObject has unmatched field type: `image");
                continue;
            };
            let old = old.unwrap_or_default();
            let new = image.of_container(old);
            if pattern.is_match(old) && new != old && set_string(container, &["image"], &new).is_ok() {
                count += 1;
            }
        }
    }
    if let Some(message) = failure {
        return terminated(list, message);
    }
    let fields = FieldSpec::read_all(config.get("additionalImageFields"));
    if !fields.is_empty() {
        // The function of the catalog converts the resources to JSON and back in this case.
        for resource in &mut list.items {
            match value::read(resource) {
                Ok(data) => *resource = value::write(&data),
                Err(error) => return terminated(list, &error),
            }
        }
    }
    for spec in fields {
        for resource in
            list.items.iter_mut().filter(|item| text(item, &["kind"]) != "CustomResourceDefinition")
        {
            let result = spec.visit(resource, &mut |field| {
                if field.is_scalar() && pattern.is_match(&field.value) {
                    let new = image.of_field(&field.value);
                    set_scalar(field, &new);
                    count += 1;
                }
                Ok(())
            });
            if let Err(message) = result {
                list.results.push(ResultItem::new(Severity::Error, message));
            }
        }
    }
    let message = format!("summary: updated a total of {count} image(s)");
    list.results.push(ResultItem::new(Severity::Info, message));
    Ok(String::new())
}
