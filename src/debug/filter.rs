//! The parameters of a request.

use std::time::Duration;

use solar_core::store::actor::{ActorKey, ActorKind};

use super::actors::PASSIVATED;
use crate::actors::root::kinds;

/// Default number of rows in a response.
const ROWS: usize = 50;
/// Maximum number of rows in a response.
pub const MAX_ROWS: usize = 1_000;
/// The longest time between the two readings of `window`.
const LONGEST_WINDOW: Duration = Duration::from_secs(60);

/// All states of actors. Except for `passivated`, they are the states in the metric `solar_actors`.
const STATES: [&str; 5] = ["idle", "queued", "running", "background", PASSIVATED];

/// The format of a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// For terminals and files.
    Text,
    /// Text with colours for terminals.
    Ansi,
    /// For browsers.
    Html,
    /// For programs.
    Json,
}

impl Format {
    const NAMES: [(&str, Self); 4] =
        [("text", Self::Text), ("ansi", Self::Ansi), ("html", Self::Html), ("json", Self::Json)];

    /// Returns the format that a client prefers according to its `Accept` header.
    pub fn accepted(accept: &str) -> Self {
        let place = |media_type| accept.find(media_type).unwrap_or(usize::MAX);
        let [html, json] = ["text/html", "application/json"].map(place);
        match html.min(json) {
            usize::MAX => Self::Text,
            first if first == html => Self::Html,
            _ => Self::Json,
        }
    }
}

/// The order of the rows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Sort {
    /// Most consecutive failures first, then the longest busy.
    #[default]
    Worst,
    /// The longest in its state first.
    Since,
    /// By kind, namespace and name.
    Name,
    /// Most successful reconciles first.
    Reconciles,
}

impl Sort {
    const NAMES: [(&str, Self); 4] = [
        ("worst", Self::Worst),
        ("since", Self::Since),
        ("name", Self::Name),
        ("reconciles", Self::Reconciles),
    ];
}

/// The parameters. Each page ignores the parameters that do not concern it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Filter {
    pub kind: Option<ActorKind>,
    pub namespace: Option<String>,
    pub name: Option<String>,
    pub state: Option<&'static str>,
    /// The minimum time in that state.
    pub older: Option<Duration>,
    /// The order of the rows.
    pub sort: Sort,
    /// The maximum number of rows; 50 by default.
    pub top: Option<usize>,
    /// The number of rows to leave out before these.
    pub skip: usize,
    /// The format, unless the `Accept` header decides.
    pub format: Option<Format>,
    /// Whether to show the next steps of the object.
    pub explain: bool,
    /// Whether to compare the cache with the API server.
    pub compare: bool,
    /// The time between two readings of the counters.
    pub window: Option<Duration>,
}

const PARAMETERS: [&str; 13] = [
    "kind",
    "namespace",
    "name",
    "state",
    "older",
    "sort",
    "top",
    "limit",
    "skip",
    "format",
    "explain",
    "compare",
    "window",
];

impl Filter {
    /// Parses the query of a request.
    ///
    /// # Errors
    /// Returns one sentence that describes the problem.
    pub fn parse(query: &str) -> Result<Self, String> {
        let mut filter = Self::default();
        let mut seen = Vec::new();
        for (parameter, value) in form_urlencoded::parse(query.as_bytes()) {
            let parameter = one_of("parameter", &parameter, PARAMETERS.map(|name| (name, name)))?;
            // Both names stand for the number of rows.
            let parameter = if parameter == "limit" { "top" } else { parameter };
            if seen.contains(&parameter) {
                return Err(format!("{parameter} is given twice"));
            }
            seen.push(parameter);
            filter.set(parameter, &value)?;
        }
        Ok(filter)
    }

    fn set(&mut self, parameter: &'static str, value: &str) -> Result<(), String> {
        match parameter {
            "kind" => {
                let kinds = kinds::all_actors().into_iter().map(|kind| (kind.0, kind));
                self.kind = Some(one_of("kind", value, kinds)?);
            }
            "namespace" => self.namespace = Some(value.to_owned()),
            "name" => self.name = Some(value.to_owned()),
            "state" => self.state = Some(one_of("state", value, STATES.map(|state| (state, state)))?),
            "older" => self.older = Some(time(parameter, value)?),
            "sort" => self.sort = one_of("order", value, Sort::NAMES)?,
            "skip" => self.skip = value.parse().map_err(|_| "skip must be a number of rows")?,
            "format" => self.format = Some(one_of("format", value, Format::NAMES)?),
            "explain" => self.explain = !matches!(value, "false" | "0"),
            "compare" => self.compare = one_of("comparison", value, [("api", true)])?,
            "window" => {
                let window = time(parameter, value)?;
                if window.is_zero() || window > LONGEST_WINDOW {
                    return Err(format!(
                        "window must be more than 0s and at most {}s",
                        LONGEST_WINDOW.as_secs()
                    ));
                }
                self.window = Some(window);
            }
            _ => {
                self.top = value.parse().ok().filter(|rows| *rows <= MAX_ROWS);
                self.top.ok_or_else(|| format!("top must be a number from 0 to {MAX_ROWS}"))?;
            }
        }
        Ok(())
    }

    /// Returns the maximum number of rows.
    pub fn rows(&self) -> usize {
        self.top.unwrap_or(ROWS)
    }

    /// Returns whether an actor with this key matches, whatever its state.
    pub fn accepts_key(&self, key: &ActorKey) -> bool {
        self.kind.is_none_or(|kind| kind == key.kind)
            && self.namespace.as_deref().is_none_or(|namespace| namespace == &*key.object.namespace)
            && self.name.as_deref().is_none_or(|name| name == &*key.object.name)
    }

    /// Returns whether an actor that has been in `state` for `age` matches. The age of passivated actors is not known.
    pub fn accepts_state(&self, state: &str, age: Option<Duration>) -> bool {
        self.state.is_none_or(|wanted| wanted == state)
            && self.older.is_none_or(|older| age.is_some_and(|age| age >= older))
    }
}

/// Returns the address `path` with this value for `parameter`, and with its other parameters.
pub fn with(path: &str, parameter: &str, value: &str) -> String {
    let (path, query) = path.split_once('?').unwrap_or((path, ""));
    let others =
        query.split('&').filter(|pair| !pair.is_empty() && pair.split('=').next() != Some(parameter));
    format!("{path}?{}", others.chain([&*format!("{parameter}={value}")]).collect::<Vec<_>>().join("&"))
}

fn time(parameter: &str, value: &str) -> Result<Duration, String> {
    solar_terminal::duration(value).map_err(|problem| format!("{parameter}: {problem}"))
}

/// Returns the element of `known` that `value` names.
fn one_of<T>(
    what: &str,
    value: &str,
    known: impl IntoIterator<Item = (&'static str, T)>,
) -> Result<T, String> {
    let mut names = Vec::new();
    for (name, element) in known {
        if name.eq_ignore_ascii_case(value) {
            return Ok(element);
        }
        names.push(name);
    }
    Err(format!("there is no {what} {value:?}: use one of {}", names.join(", ")))
}

#[cfg(test)]
mod tests {
    use solar_core::targets::TARGET;

    use super::*;

    #[test]
    fn a_query_names_known_parameters_once() {
        let filter = Filter::parse("kind=target&namespace=fleet&name=edge-1&state=running&older=5m&top=3");
        let expected = Filter {
            kind: Some(TARGET),
            namespace: Some("fleet".to_owned()),
            name: Some("edge-1".to_owned()),
            state: Some("running"),
            older: Some(Duration::from_secs(300)),
            top: Some(3),
            ..Filter::default()
        };
        assert_eq!(filter, Ok(expected));
        let filter = Filter::parse("limit=7&sort=since&explain&compare=api&window=30s&format=json");
        let expected = Filter {
            top: Some(7),
            sort: Sort::Since,
            explain: true,
            compare: true,
            window: Some(Duration::from_secs(30)),
            format: Some(Format::Json),
            ..Filter::default()
        };
        assert_eq!(filter, Ok(expected));
        assert_eq!(Filter::parse(""), Ok(Filter::default()));
        for (query, says) in [
            (
                "colour=red",
                "there is no parameter \"colour\": use one of kind, namespace, name, state, older, ",
            ),
            ("kind=Pod", "there is no kind \"Pod\": use one of ComponentDiscovery, "),
            (
                "state=busy",
                "there is no state \"busy\": use one of idle, queued, running, background, passivated",
            ),
            ("limit=1001", "top must be a number from 0 to 1000"),
            ("skip=-1", "skip must be a number of rows"),
            ("top=-1", "top must be a number from 0 to 1000"),
            ("top=1&limit=2", "top is given twice"),
            ("name=a&name=b", "name is given twice"),
            ("older=yes", "older: \"yes\" is not a duration: write it like 90s, 5m or 1h30m"),
            ("window=1h", "window must be more than 0s and at most 60s"),
            ("compare=etcd", "there is no comparison \"etcd\": use one of api"),
        ] {
            let problem = Filter::parse(query).unwrap_err();
            assert!(problem.starts_with(says), "{query}: {problem}");
        }
    }

    #[test]
    fn browsers_get_html_and_programs_json_if_they_ask_for_it() {
        for (accept, format) in [
            ("", Format::Text),
            ("*/*", Format::Text),
            ("text/plain", Format::Text),
            ("text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8", Format::Html),
            ("application/json", Format::Json),
            ("application/json, text/html;q=0.5", Format::Json),
        ] {
            assert_eq!(Format::accepted(accept), format, "{accept}");
        }
    }
}
