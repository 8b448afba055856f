//! Joins the name of an image that is split over several keys, as custom resources and the settings of operators do.

use serde_json::{Map, Value};

use super::Need;
use super::words::{has_host, has_version};

type Fields = Map<String, Value>;

/// The `hub` and the `tag` that an outer mapping sets for all images in it, directly or in its `global`.
#[derive(Clone, Default)]
pub(super) struct Defaults {
    hub: Option<String>,
    tag: Option<String>,
}

impl Defaults {
    /// Returns the defaults that apply within `fields`.
    pub fn within(&self, fields: &Fields) -> Self {
        let global = fields.get("global").and_then(Value::as_object);
        let own = [Some(fields), global].into_iter().flatten().find(|it| text(it.get("hub")).is_some());
        let with = |it: &Fields| Self {
            hub: text(it.get("hub")),
            tag: text(it.get("tag")).or_else(|| self.tag.clone()),
        };
        own.map_or_else(|| self.clone(), with)
    }
}

/// An image, and the keys that its name comes from.
pub(super) struct Joined<'a> {
    pub name: String,
    pub need: Need,
    pub keys: Vec<&'a str>,
}

/// The keys with one prefix, such as `trivy.repository` and `trivy.tag`.
struct Parts<'a> {
    fields: &'a Fields,
    prefix: &'a str,
    used: Vec<&'a str>,
}

/// The keys of a tag, after the prefix.
const TAGS: [&str; 3] = ["tag", "imageTag", "version"];

/// Returns whether a tag is a number such as `1.10`, whose text is lost.
fn has_fraction(fields: &Fields) -> bool {
    TAGS.iter().any(|key| fields.get(*key).is_some_and(Value::is_f64))
}

/// Returns `name` without its tag, for a person to complete.
fn incomplete(name: &str) -> (String, Need) {
    let path = name.rsplit_once(':').filter(|_| has_version(name)).map_or(name, |(path, _)| path);
    (path.to_owned(), Need::Incomplete)
}

fn text(value: Option<&Value>) -> Option<String> {
    match value? {
        Value::String(text) => Some(text.trim().to_owned()).filter(|it| !it.is_empty()),
        Value::Number(number) => Some(number.to_string()),
        _ => None,
    }
}

impl Parts<'_> {
    /// Returns the value of the first key that consists of the prefix and one of `endings`.
    fn take(&mut self, endings: &[&str]) -> Option<String> {
        let (key, value) = endings.iter().find_map(|ending| {
            let is_it =
                |key: &str| key.strip_prefix(self.prefix).is_some_and(|it| it.eq_ignore_ascii_case(ending));
            self.fields
                .iter()
                .filter(|(key, _)| is_it(key))
                .find_map(|(key, value)| Some((key, text(Some(value))?)))
        })?;
        self.used.push(key);
        Some(value)
    }

    /// Adds the tag and the digest that `name` lacks.
    fn with_version(&mut self, mut name: String, default_tag: Option<String>) -> String {
        if !has_version(&name)
            && let Some(tag) = self.take(&TAGS).or(default_tag)
        {
            name = if tag.starts_with("sha256:") { format!("{name}@{tag}") } else { format!("{name}:{tag}") };
        }
        if !name.contains('@')
            && let Some(digest) = self.take(&["digest", "sha"])
        {
            name = format!("{name}@sha256:{}", digest.trim_start_matches("sha256:"));
        }
        name
    }

    /// Returns the image in the key `image`, which only counts as complete if it has a path or a tag of its own.
    fn of_image(&mut self, image: String, defaults: &Defaults, is_container: bool) -> (String, Need) {
        if is_container {
            return (image, Need::Used);
        }
        let own = (!has_host(&image)).then(|| self.take(&["repository", "registry", "hub"])).flatten();
        let is_bare = !image.contains(['/', ':']);
        let inherited = defaults.hub.clone().filter(|_| is_bare);
        // Beside a whole path, `repository` may be one of git.
        match own
            .filter(|it| !it.contains("://") && (!image.contains('/') || has_host(&format!("{it}/"))))
            .or(inherited)
        {
            Some(start) => {
                let tag = defaults.tag.clone().filter(|_| is_bare);
                (self.with_version(format!("{}/{image}", start.trim_end_matches('/')), tag), Need::Used)
            }
            None if is_bare => (image, Need::Incomplete),
            None => (self.with_version(image, None), Need::Used),
        }
    }

    /// Returns the image in the keys `repository` and `tag`.
    fn of_repository(&mut self) -> Option<(String, Need)> {
        let repository =
            self.take(&["repository"]).filter(|it| !it.contains([' ', '\n', '@']) && !it.contains("://"))?;
        let is_git = repository.strip_suffix(".git").is_some() || repository.starts_with("github.com/");
        let host = self.take(&["registry"]).filter(|_| !has_host(&repository));
        let name = host.map_or_else(|| repository.clone(), |host| format!("{host}/{repository}"));
        let name = Some(self.with_version(name, None)).filter(|it| it.contains('/') && !is_git)?;
        match (has_version(&name), has_host(&name)) {
            (true, _) => Some((name, Need::Candidate)),
            (false, true) => Some((name, Need::Incomplete)),
            (false, false) => None,
        }
    }
}

/// Returns the start of `key` if it ends in `ending`, in any case.
fn prefix<'a>(key: &'a str, ending: &str) -> Option<&'a str> {
    let (start, end) = key.split_at_checked(key.len().checked_sub(ending.len())?)?;
    end.eq_ignore_ascii_case(ending).then_some(start)
}

/// Returns the images that `fields` name with the keys `image` or `repository`, with or without a prefix.
pub(super) fn join<'a>(fields: &'a Fields, defaults: &Defaults, is_container: bool) -> Vec<Joined<'a>> {
    let mut all: Vec<Joined<'_>> = Vec::new();
    for (key, value) in fields {
        let Some(prefix) = prefix(key, "image") else { continue };
        let mut parts = Parts { fields, prefix, used: vec![key] };
        let found = match value {
            Value::Object(inner) => of_mapping(inner),
            Value::String(_) => text(Some(value)).map(|image| parts.of_image(image, defaults, is_container)),
            _ => None,
        };
        // The operator of Prometheus has `baseImage` beside `version`.
        let found = match (found, text(fields.get("version"))) {
            (Some((name, need)), Some(tag)) if prefix == "base" && !has_version(&name) => {
                parts.used.push("version");
                Some((format!("{name}:{tag}"), need))
            }
            (found, _) => found,
        };
        // A key such as `scanImage` may be a switch. Alone, it is read like any text.
        let is_joined = prefix.is_empty() || value.is_object() || parts.used.len() > 1;
        if let Some((name, need)) = found.filter(|_| is_joined) {
            let need = if prefix.is_empty() { need } else { need.min(Need::Candidate) };
            all.push(Joined { name, need, keys: parts.used });
        }
    }
    for key in fields.keys() {
        let is_free = |_: &&str| !all.iter().any(|it| it.keys.contains(&key.as_str()));
        let Some(prefix) = prefix(key, "repository").filter(is_free) else { continue };
        let mut parts = Parts { fields, prefix, used: Vec::new() };
        all.extend(parts.of_repository().map(|(name, need)| Joined { name, need, keys: parts.used }));
    }
    for prefix in ["", "new"] {
        let mut parts = Parts { fields, prefix, used: Vec::new() };
        let Some(path) = parts.take(&["name"]).filter(|it| has_host(it) && !has_version(it)) else {
            continue;
        };
        if let Some(tag) = parts.take(&["tag"]) {
            all.push(Joined { name: format!("{path}:{tag}"), need: Need::Candidate, keys: parts.used });
        }
    }
    for it in all.iter_mut().filter(|it| it.keys.len() > 1 && has_fraction(fields)) {
        (it.name, it.need) = incomplete(&it.name);
    }
    all
}

/// Returns the image in a field `image` that is a mapping.
fn of_mapping(fields: &Fields) -> Option<(String, Need)> {
    let mut parts = Parts { fields, prefix: "", used: Vec::new() };
    let path = [parts.take(&["reference", "repository"]), parts.take(&["name", "image"])];
    let path = path
        .into_iter()
        .flatten()
        .reduce(|start, name| if has_version(&start) { start } else { format!("{start}/{name}") })?;
    let host =
        parts.take(&["registry"]).filter(|_| !has_host(&path)).map(|host| host + "/").unwrap_or_default();
    // Only a `repository` such as `redis` means Docker Hub. A `name` may belong to a registry elsewhere.
    let is_bare = host.is_empty()
        && !path.contains(['/', ':'])
        && !["reference", "repository"].iter().any(|it| fields.contains_key(*it));
    let name = parts.with_version(host + &path, None);
    Some(if is_bare || has_fraction(fields) { incomplete(&name) } else { (name, Need::Used) })
}
