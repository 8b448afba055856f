//! An index in JSON. No list and no map of it is collected, so its shape cannot multiply the memory that it takes.

use std::fmt;

use serde::de::{IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

use super::{IndexEntry, MAX_ENTRIES};
use crate::Invalid;

/// Returns the versions of `chart`, at most one more than the limit. Returns `None` if the index has no `entries`.
pub(super) fn entries(text: &str, chart: &str) -> Result<Option<Vec<IndexEntry>>, Invalid> {
    let read = || -> serde_json::Result<_> {
        let Some(charts) = serde_json::from_str::<Index<'_>>(text)?.entries else { return Ok(None) };
        let versions = charts.deserialize_map(Key(chart))?.filter(|it| it.get() != "null");
        versions.map_or(Ok(Vec::new()), |versions| versions.deserialize_seq(Versions)).map(Some)
    };
    read().map_err(|error| Invalid(format!("it is not valid JSON in line {}", error.line())))
}

#[derive(Deserialize)]
struct Index<'a> {
    #[serde(borrow)]
    entries: Option<&'a RawValue>,
}

#[derive(Deserialize)]
struct Entry<'a> {
    version: Option<String>,
    digest: Option<String>,
    #[serde(borrow)]
    urls: Option<&'a RawValue>,
}

/// Finds the value of one key in a map.
struct Key<'a>(&'a str);

impl<'de> Visitor<'de> for Key<'_> {
    type Value = Option<&'de RawValue>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a map of charts")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut found = None;
        while let Some((key, value)) = map.next_entry::<String, &RawValue>()? {
            if key == self.0 {
                found = Some(value);
            }
        }
        Ok(found)
    }
}

/// Reads the versions of a chart, and skips the rest once there are too many.
struct Versions;

impl<'de> Visitor<'de> for Versions {
    type Value = Vec<IndexEntry>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a list of versions")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Self::Value, A::Error> {
        let mut entries = Vec::new();
        while entries.len() <= MAX_ENTRIES {
            let Some(entry) = list.next_element()? else { return Ok(entries) };
            let Some(Entry { version: Some(version), digest, urls }) = entry else { continue };
            let url =
                urls.map(|urls| urls.deserialize_seq(First)).transpose().map_err(serde::de::Error::custom)?;
            entries.push(IndexEntry {
                version,
                digest: digest.unwrap_or_default(),
                url: url.unwrap_or_default(),
            });
        }
        while list.next_element::<IgnoredAny>()?.is_some() {}
        Ok(entries)
    }
}

/// Reads the first text of a list.
struct First;

impl<'de> Visitor<'de> for First {
    type Value = String;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a list of addresses")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Self::Value, A::Error> {
        let first = list.next_element()?;
        while list.next_element::<IgnoredAny>()?.is_some() {}
        Ok(first.unwrap_or_default())
    }
}
