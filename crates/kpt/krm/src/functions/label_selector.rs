//! Label selectors such as `app=web,tier in (a, b),!old`.

/// A condition on one label.
enum Requirement {
    Exists(String),
    Missing(String),
    In(String, Vec<String>),
    NotIn(String, Vec<String>),
    Greater(String, i64),
    Less(String, i64),
}

/// A selector of labels or annotations.
pub(super) struct LabelSelector(Vec<Requirement>);

impl LabelSelector {
    /// Parses a selector. An empty selector matches everything.
    pub fn parse(text: &str) -> Result<Self, String> {
        let mut requirements = Vec::new();
        let mut rest = text.trim();
        while !rest.is_empty() {
            // Commas inside parentheses separate values.
            let open = rest.find('(').filter(|open| !rest[..*open].contains(','));
            let close = open.and_then(|open| rest[open..].find(')').map(|close| open + close));
            let end = rest[close.unwrap_or(0)..].find(',').map_or(rest.len(), |at| close.unwrap_or(0) + at);
            requirements.push(
                requirement(rest[..end].trim())
                    .ok_or_else(|| format!("unable to parse requirement: {text}"))?,
            );
            rest = rest.get(end + 1..).unwrap_or_default().trim();
        }
        Ok(Self(requirements))
    }

    /// Returns whether the selector matches the labels that `get` returns.
    pub fn matches<'l>(&self, get: impl Fn(&str) -> Option<&'l str>) -> bool {
        let number = |key: &str| get(key).and_then(|value| value.parse::<i64>().ok());
        self.0.iter().all(|requirement| match requirement {
            Requirement::Exists(key) => get(key).is_some(),
            Requirement::Missing(key) => get(key).is_none(),
            Requirement::In(key, values) => {
                get(key).is_some_and(|value| values.iter().any(|one| one == value))
            }
            Requirement::NotIn(key, values) => {
                get(key).is_none_or(|value| values.iter().all(|one| one != value))
            }
            Requirement::Greater(key, limit) => number(key).is_some_and(|value| value > *limit),
            Requirement::Less(key, limit) => number(key).is_some_and(|value| value < *limit),
        })
    }
}

fn requirement(text: &str) -> Option<Requirement> {
    let name = |text: &str| {
        let text = text.trim();
        let plain = |c: char| c.is_ascii_alphanumeric() || "-._/".contains(c);
        (!text.is_empty() && text.chars().all(plain)).then(|| text.to_owned())
    };
    if let Some(key) = text.strip_prefix('!') {
        return Some(Requirement::Missing(name(key)?));
    }
    if let Some((before, values)) = text.strip_suffix(')').and_then(|text| text.split_once('(')) {
        let (key, operator) = before.trim().rsplit_once(char::is_whitespace)?;
        let values = values.split(',').map(|value| value.trim().to_owned()).collect();
        return match operator {
            "in" => Some(Requirement::In(name(key)?, values)),
            "notin" => Some(Requirement::NotIn(name(key)?, values)),
            _ => None,
        };
    }
    let value = |text: &str| vec![text.trim().to_owned()];
    if let Some((key, unwanted)) = text.split_once("!=") {
        return Some(Requirement::NotIn(name(key)?, value(unwanted)));
    }
    if let Some((key, wanted)) = text.split_once("==").or_else(|| text.split_once('=')) {
        return Some(Requirement::In(name(key)?, value(wanted)));
    }
    if let Some((key, limit)) = text.split_once('>') {
        return Some(Requirement::Greater(name(key)?, limit.trim().parse().ok()?));
    }
    if let Some((key, limit)) = text.split_once('<') {
        return Some(Requirement::Less(name(key)?, limit.trim().parse().ok()?));
    }
    Some(Requirement::Exists(name(text)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selectors_select_as_kubectl_does() {
        let labels = |key: &str| match key {
            "app" => Some("web"),
            "size" => Some("5"),
            _ => None,
        };
        for (selector, expected) in [
            ("", Some(true)),
            ("app=web", Some(true)),
            ("app == web , size=5", Some(true)),
            ("app!=web", Some(false)),
            ("old!=x", Some(true)),
            ("app in (a, web),size", Some(true)),
            ("app notin (a,b)", Some(true)),
            ("!old", Some(true)),
            ("!app", Some(false)),
            ("size>4", Some(true)),
            ("size<5", Some(false)),
            ("app of (a)", None),
            ("a b", None),
        ] {
            let found = LabelSelector::parse(selector).ok().map(|selector| selector.matches(labels));
            assert_eq!(found, expected, "{selector}");
        }
    }
}
