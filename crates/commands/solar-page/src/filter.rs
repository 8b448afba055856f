//! The filters of a page, which are the query of its address.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use solar_core::naming::selector;
use solar_explain::phase::Phase;
use solar_explain::standing::Standing;

use super::pages::Route;
use super::parts::{names, slug};

/// Values of `state` that ask for the conditions of a Target, whatever its workloads do. Links from earlier versions have them.
const PHASES: [Phase; 2] = [Phase::Idle, Phase::Ready];

/// The parameters that have a value.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Filter {
    values: BTreeMap<&'static str, String>,
    labels: LabelSelector,
    /// The values as they were typed, including those that have a problem.
    pub typed: BTreeMap<String, String>,
    /// Why parameters were left out.
    pub problems: Vec<String>,
}

impl Filter {
    pub fn of(uri: &http::Uri) -> Self {
        Self::parse(uri.path(), uri.query().unwrap_or_default())
    }

    /// Parses the query of the page at `path`.
    fn parse(path: &str, query: &str) -> Self {
        let known: &[&str] = match Route::of(path) {
            Route::Fleet => &["name", "namespace", "label", "release", "state", "group", "page"],
            Route::Releases => &["name", "page"],
            Route::Activity => &["namespace"],
            Route::Catalog => &["name", "component", "page"],
            Route::Release(_) => &["from", "to", "page"],
            Route::Action(..) => {
                &["revision", "stage", "target", "to", "was", "in", "check", "scope", "attempt", "reason"]
            }
            Route::Target(_) | Route::Manual(_) | Route::Unknown => &[],
        };
        let mut filter = Self::default();
        for (name, value) in
            form_urlencoded::parse(query.as_bytes()).filter(|(_, value)| !value.trim().is_empty())
        {
            let set = match known.iter().find(|it| **it == name) {
                Some(name) => filter.set(name, value.trim()),
                None => Err(format!("this page has these filters: [{}]", known.join(", "))),
            };
            filter.problems.extend(set.err().map(|why| format!("{name}={value}: {why}")));
            filter.typed.entry(name.into()).or_insert_with(|| value.into());
        }
        filter
    }

    fn set(&mut self, name: &'static str, value: &str) -> Result<(), String> {
        let states: Vec<_> = Standing::all().map(|it| names(it).1).chain(PHASES.map(slug)).collect();
        let value = if ["state", "namespace", "release"].contains(&name) {
            value.to_lowercase()
        } else {
            value.to_owned()
        };
        match name {
            _ if self.values.contains_key(name) => return Err("it is given twice".to_owned()),
            "label" => self.labels = selector::parse(&value)?,
            "state" if !states.contains(&&*value) => return Err(format!("use one of {}", states.join(", "))),
            "page" if value.parse::<usize>().is_err() => return Err("it is not a number".to_owned()),
            _ => {}
        }
        self.values.insert(name, value);
        Ok(())
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(String::as_str)
    }

    /// Returns whether it leaves out objects, other than by state.
    pub fn narrows(&self) -> bool {
        self.values.keys().any(|name| !["state", "group", "page"].contains(name))
    }

    /// Returns the query with another value for one parameter, on the first page. An empty value removes the parameter.
    pub fn link(&self, name: &str, value: &str) -> String {
        let others = self
            .values
            .iter()
            .filter(|(it, _)| ![name, "page"].contains(it))
            .map(|(it, value)| (*it, &**value));
        let pairs = others.chain((!value.is_empty()).then_some((name, value)));
        format!("?{}", form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish())
    }

    /// Returns whether the parameter `state` matches a Target with this `standing`, whose conditions have this `phase`.
    pub fn has_state(&self, standing: Standing, phase: Phase) -> bool {
        self.get("state")
            .is_none_or(|it| it == names(standing).1 || PHASES.contains(&phase) && it == slug(phase))
    }

    /// Returns whether the selector in the parameter `label` matches `labels`.
    pub fn has_labels(&self, labels: Option<&BTreeMap<String, String>>) -> bool {
        selector::matches(&self.labels, labels.unwrap_or(&BTreeMap::new())) == Ok(true)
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
            ("a+in+(1,2)", true),
            ("a+notin+(1,2)", false),
        ] {
            assert_eq!(
                Filter::parse("/", &format!("label={query}")).has_labels(Some(&labels)),
                expected,
                "{query}"
            );
        }
    }

    #[test]
    fn a_filter_that_is_not_understood_says_so() {
        for (path, query, problems) in [
            ("/", "label=a&state=Failed&name=", 0),
            ("/", "label=a+in+(", 1),
            ("/", "label=a&label=b", 1),
            ("/", "state=broken&page=last&lable=a", 3),
            ("/releases", "namespace=fleet", 1),
            ("/activity", "namespace=fleet", 0),
            ("/releases/fleet/web/pass", "revision=r1&stage=a&in=fleet&check=smoke&scope=s&attempt=2", 0),
        ] {
            assert_eq!(Filter::parse(path, query).problems.len(), problems, "{path}?{query}");
        }
    }

    #[test]
    fn a_misspelt_label_has_no_effect_and_stays_in_its_field() {
        let filter = Filter::parse("/", "label=ring+in+(%22");
        let field = crate::parts::field(&filter, "label", "Labels", "", []).into_string();
        assert!(filter.get("label").is_none() && field.contains(r#"value="ring in (&quot;""#), "{field}");
    }

    #[test]
    fn a_link_keeps_the_other_filters_and_starts_on_the_first_page() {
        let filter = Filter::parse("/", "state=failed&page=9&name=&other=1&label=a%3Db");
        assert_eq!(filter.link("group", "state"), "?label=a%3Db&state=failed&group=state");
        assert_eq!(filter.link("state", ""), "?label=a%3Db");
        assert_eq!(
            [filter.page(0, 10), filter.page(21, 10), filter.page(999, 10)],
            [(1, 1), (3, 3), (9, 100)]
        );
    }
}
