//! The filters of a page, which are the query of its address.

use std::collections::BTreeMap;

/// The parameters that have a value. The last one of a name counts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Filter(BTreeMap<&'static str, String>);

const PARAMETERS: [&str; 8] =
    ["name", "namespace", "label", "release", "component", "state", "group", "page"];

impl Filter {
    pub fn parse(query: &str) -> Self {
        let known = form_urlencoded::parse(query.as_bytes()).filter_map(|(name, value)| {
            Some((PARAMETERS.into_iter().find(|it| *it == name)?, value.trim().to_owned()))
        });
        Self(known.filter(|(_, value)| !value.is_empty()).collect())
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// Returns whether it leaves out objects, other than by state.
    pub fn narrows(&self) -> bool {
        self.0.keys().any(|name| !["state", "group", "page"].contains(name))
    }

    /// Returns the query with another value for one parameter, on the first page. An empty value removes the parameter.
    pub fn link(&self, name: &str, value: &str) -> String {
        let others =
            self.0.iter().filter(|(it, _)| ![name, "page"].contains(it)).map(|(it, value)| (*it, &**value));
        let pairs = others.chain((!value.is_empty()).then_some((name, value)));
        format!("?{}", form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish())
    }

    /// Returns whether `labels` have all terms of the parameter `label`: `KEY`, `!KEY`, `KEY=VALUE` or `KEY!=VALUE`.
    pub fn has_labels(&self, labels: Option<&BTreeMap<String, String>>) -> bool {
        let value = |key: &str| labels?.get(key.trim()).map(String::as_str);
        let terms = self
            .get("label")
            .into_iter()
            .flat_map(|it| it.split(','))
            .map(str::trim)
            .filter(|it| !it.is_empty());
        terms.into_iter().all(|term| {
            match (term.split_once("!="), term.split_once('='), term.strip_prefix('!')) {
                (Some((key, other)), ..) => value(key) != Some(other.trim()),
                (_, Some((key, wanted)), _) => value(key) == Some(wanted.trim_start_matches('=').trim()),
                (.., Some(key)) => value(key).is_none(),
                _ => value(term).is_some(),
            }
        })
    }

    /// Returns the number of the page from 1, and the number of pages, for `count` rows.
    pub fn page(&self, count: usize, size: usize) -> (usize, usize) {
        let pages = count.div_ceil(size).max(1);
        (self.get("page").and_then(|it| it.parse().ok()).unwrap_or(1).clamp(1, pages), pages)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_are_selected_as_with_kubectl() {
        let labels = [("a", "1"), ("b", "")].map(|(key, value)| (key.to_owned(), value.to_owned())).into();
        for (query, expected) in [
            ("", true),
            ("a", true),
            ("!a", false),
            ("a=1,+b", true),
            ("a==1", true),
            ("a=2", false),
            ("a!=2,c!=1", true),
            ("b=", true),
            ("c", false),
        ] {
            assert_eq!(
                Filter::parse(&format!("label={query}")).has_labels(Some(&labels)),
                expected,
                "{query}"
            );
        }
    }

    #[test]
    fn a_link_keeps_the_other_filters_and_starts_on_the_first_page() {
        let filter = Filter::parse("state=failed&page=9&name=&other=1&label=a%3D%22");
        assert_eq!(filter.link("group", "state"), "?label=a%3D%22&state=failed&group=state");
        assert_eq!(filter.link("state", ""), "?label=a%3D%22");
        assert_eq!(
            [filter.page(0, 10), filter.page(21, 10), filter.page(999, 10)],
            [(1, 1), (3, 3), (9, 100)]
        );
    }
}
