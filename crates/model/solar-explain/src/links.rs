//! Links to dashboards and logs, from the annotations of Targets and Releases.

use std::collections::BTreeMap;

use solar_api::names::LINK_ANNOTATION_PREFIX;

/// The most links of one object.
const MOST: usize = 10;
/// The longest address, in bytes.
const MAX_ADDRESS: usize = 2_000;

/// A link. Both parts are foreign text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Link {
    /// What follows the prefix in the key of its annotation.
    pub name: String,
    /// Its address, or `None` if that is not one of the web. Another scheme could run code in the reader's browser.
    pub address: Option<String>,
}

impl Link {
    /// Returns the links in `annotations`, by name.
    pub fn all(annotations: &BTreeMap<String, String>) -> Vec<Self> {
        let links = annotations.iter().filter_map(|(key, value)| {
            let address = Some(value.trim()).filter(|it| is_web_address(it)).map(str::to_owned);
            Some(Self { name: key.strip_prefix(LINK_ANNOTATION_PREFIX)?.to_owned(), address })
        });
        links.take(MOST).collect()
    }
}

fn is_web_address(text: &str) -> bool {
    let is_web = |scheme: &str| ["http", "https"].iter().any(|it| scheme.eq_ignore_ascii_case(it));
    text.len() <= MAX_ADDRESS
        && text.split_once("://").is_some_and(|(scheme, rest)| is_web(scheme) && !rest.is_empty())
        && !text.contains(char::is_control)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_http_and_https_count() {
        for (value, expected) in [
            ("https://grafana.example/d/1?a=b", Some("https://grafana.example/d/1?a=b")),
            (" HTTP://logs.example\n", Some("HTTP://logs.example")),
            ("javascript:alert(1)//https://a", None),
            ("//logs.example", None),
            ("https://", None),
            ("https://a\nb", None),
        ] {
            let annotations = [
                (format!("{LINK_ANNOTATION_PREFIX}logs"), value.to_owned()),
                ("other".to_owned(), value.to_owned()),
            ];
            let link = Link { name: "logs".to_owned(), address: expected.map(str::to_owned) };
            assert_eq!(Link::all(&annotations.into()), [link], "{value}");
        }
    }
}
