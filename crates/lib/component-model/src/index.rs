//! The `index.yaml` of a Helm repository. It is read event by event, and only the entries of one chart are kept.

mod json;

use std::borrow::Cow;

use granit_parser::{Event, Parser};

use crate::{Invalid, MAX_DEPTH, invalid};

/// The largest index, in bytes.
pub const MAX_INDEX: usize = 128 << 20;
/// The most versions of one chart.
const MAX_ENTRIES: usize = 20_000;
/// The most bytes of a version, a digest and an address together.
const MAX_ENTRY: usize = 4_096;

/// One version of a chart.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IndexEntry {
    /// Its version.
    pub version: String,
    /// The SHA-256 of its archive in hexadecimal digits; empty if the index has none.
    pub digest: String,
    /// The first address of its archive, which may be relative to the repository.
    pub url: String,
}

impl IndexEntry {
    fn is_usable(&self) -> bool {
        // Helm skips an entry without a version, too.
        !self.version.is_empty() && self.version.len() + self.digest.len() + self.url.len() <= MAX_ENTRY
    }
}

/// Returns the versions of `chart` in an index, which is YAML or JSON.
pub fn entries(index: &[u8], chart: &str) -> Result<Vec<IndexEntry>, Invalid> {
    let Ok(text) = str::from_utf8(index) else { return invalid("it is not UTF-8 text") };
    let text = text.trim_start_matches('\u{feff}');
    let found = match text.trim_start().bytes().next() {
        Some(b'<') => {
            return invalid("it is a web page, such as a login page: check the address and the credentials");
        }
        Some(b'{') => json::entries(text, chart)?,
        _ => of_yaml(text, chart)?,
    };
    let Some(found) = found else { return invalid("it has no `entries`: check the address") };
    if found.len() > MAX_ENTRIES {
        return invalid(format!("it has more than {MAX_ENTRIES} versions of the chart"));
    }
    Ok(found.into_iter().filter(IndexEntry::is_usable).collect())
}

/// A collection that the parser is in.
enum Level<'a> {
    List,
    /// A mapping, with the key whose value comes next.
    Mapping(Option<Cow<'a, str>>),
}

fn of_yaml(text: &str, chart: &str) -> Result<Option<Vec<IndexEntry>>, Invalid> {
    use Level::{List, Mapping};
    let mut path: Vec<Level<'_>> = Vec::new();
    let mut found: Option<Vec<IndexEntry>> = None;
    for event in Parser::new_from_str(text) {
        let (event, _) = event
            .or_else(|error| invalid(format!("it is not valid YAML in line {}", error.marker().line())))?;
        let scalar = match event {
            Event::MappingStart(..) | Event::SequenceStart(..) => {
                if path.len() == MAX_DEPTH {
                    return invalid("it is nested too deeply");
                }
                if let [Mapping(Some(top)), rest @ ..] = &path[..]
                    && top == "entries"
                {
                    let found = found.get_or_insert_default();
                    if matches!(rest, [Mapping(Some(name)), List] if name == chart) {
                        found.push(IndexEntry::default());
                    }
                    // The caller refuses the index, whatever follows.
                    if found.len() > MAX_ENTRIES {
                        break;
                    }
                }
                path.push(if matches!(event, Event::MappingStart(..)) { Mapping(None) } else { List });
                continue;
            }
            Event::MappingEnd | Event::SequenceEnd => path.pop().and(None),
            Event::Scalar(text, ..) => Some(text),
            Event::Alias(_) => None,
            _ => continue,
        };
        if let (Some(value), Some(entry)) = (&scalar, found.as_mut().and_then(|it| it.last_mut()))
            && let [Mapping(Some(top)), Mapping(Some(name)), List, Mapping(Some(key)), rest @ ..] = &path[..]
            && top == "entries"
            && name == chart
        {
            match (&**key, rest) {
                ("version", []) => entry.version = value.to_string(),
                ("digest", []) => entry.digest = value.to_string(),
                ("urls", [List]) if entry.url.is_empty() => entry.url = value.to_string(),
                _ => {}
            }
        }
        if let Some(Mapping(key)) = path.last_mut() {
            *key = if key.is_none() { Some(scalar.unwrap_or(Cow::Borrowed(""))) } else { None };
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_entries_of_the_chart_are_read_however_the_index_is_saved() {
        let yaml = "apiVersion: v1\nentries:\n  other:\n  - version: 9.0.0\n  web:\n  - dependencies:\n    - {name: a, version: 7.0.0}\n    \
                    description: |\n      version: 8.0.0\n    digest: ab\n    urls:\n    - web.tgz\n    - mirror.tgz\n    version: 1.10\n";
        let json = r#"{"entries":{"other":[{"version":"9"}],"web":[{"version":"1.10","digest":"ab","urls":["web.tgz"]}]}}"#;
        let expected = IndexEntry { version: "1.10".into(), digest: "ab".into(), url: "web.tgz".into() };
        let flawed_yaml = format!("{yaml}  - null\n  -\n  - {{urls: [a.tgz]}}\n  none: null\n");
        let flawed_json =
            json.replace(r#""web":["#, r#""none":null,"web":[null,{"urls":null},{"version":null},"#);
        for text in [
            yaml,
            json,
            &flawed_yaml,
            &flawed_json,
            &yaml.replace('\n', "\r"),
            &format!("\u{feff}---\n{yaml}").replace('\n', "\r\n"),
        ] {
            assert_eq!(entries(text.as_bytes(), "web").unwrap(), std::slice::from_ref(&expected), "{text}");
            assert_eq!(entries(text.as_bytes(), "none").unwrap(), []);
        }
        for (text, said) in [
            ("\n<!DOCTYPE html><title>Sign in</title>", "login page"),
            ("Please sign in", "no `entries`"),
            ("", "no `entries`"),
            (r#"{"error":"denied"}"#, "no `entries`"),
            ("entries:\n  web: [{version: 1", "not valid YAML"),
            (&json[..40], "not valid JSON"),
            (r#"{"entries":{"web":{}}}"#, "not valid JSON"),
            (
                &format!(r#"{{"entries":{{"web":[{}0]}}}}"#, r#"{"version":"1"},"#.repeat(20_001)),
                "more than 20000",
            ),
        ] {
            assert!(entries(text.as_bytes(), "web").unwrap_err().0.contains(said), "{text}");
        }
    }
}
