//! The headers of a query, and how their values stay out of the output.

use std::path::Path;

use http::{HeaderMap, HeaderName, HeaderValue};
use net_settings::pem;
use solar_core::reporting::condition::fit_text;

/// The length to which foreign text is cut.
const MAX_QUOTE: usize = 300;
/// A shorter part of a value is no secret by itself.
const MIN_PART: usize = 4;

/// Adds a header from `NAME: VALUE`. The error quotes nothing, because any part of a wrong line may be the secret.
pub(super) fn add(headers: &mut HeaderMap, line: &str) -> Result<(), &'static str> {
    let (name, value) = line.split_once(':').ok_or("is not of the form `NAME: VALUE`")?;
    let name = HeaderName::try_from(name.trim()).map_err(|_| "has an invalid name")?;
    let value = HeaderValue::try_from(value.trim()).ok().filter(|it| it.to_str().is_ok());
    let mut value = value.ok_or("has a value that is not one line of ASCII")?;
    if value.is_empty() {
        return Err("has no value: a variable may be unset");
    }
    value.set_sensitive(true);
    if headers.try_insert(name, value).map_err(|_| "is one too many")?.is_some() {
        return Err("repeats an earlier header");
    }
    Ok(())
}

/// Adds a header for each line of a file. Errors leave out the path, which may be the header by mistake.
pub(super) fn add_file(headers: &mut HeaderMap, path: &Path) -> Result<(), String> {
    let bytes =
        std::fs::read(path).map_err(|error| format!("cannot read --prometheus-header-file: {error}"))?;
    let (text, before) = (pem::text(&bytes), headers.len());
    for (at, line) in text.lines().enumerate().filter(|(_, it)| !it.trim().is_empty()) {
        add(headers, line).map_err(|why| format!("line {} of --prometheus-header-file {why}", at + 1))?;
    }
    if headers.len() == before {
        return Err("--prometheus-header-file is empty".to_owned());
    }
    Ok(())
}

/// The texts that a response may repeat from its request, and that must not be shown.
#[derive(Default)]
pub(super) struct Secrets(Vec<String>);

impl Secrets {
    /// Covers each value, its parts such as the token after `Bearer`, and their forms in JSON and in an address.
    pub fn of<'a>(values: impl IntoIterator<Item = &'a str>) -> Self {
        let mut all = Vec::new();
        for value in values.into_iter().filter(|it| !it.is_empty()) {
            let parts = value.split([' ', '\t', ',', ';', '=', '|', '"']).filter(|it| it.len() >= MIN_PART);
            for part in parts.chain([value]) {
                let in_json = part.replace('\\', r"\\").replace('"', "\\\"");
                let in_address = url::form_urlencoded::byte_serialize(part.as_bytes()).collect();
                all.extend([part.to_owned(), in_json.replace('/', r"\/"), in_json, in_address]);
            }
        }
        all.sort_by_key(|it| std::cmp::Reverse(it.len()));
        Self(all)
    }

    /// Returns the start of foreign `text`, without the secrets. They go first, so that the cut leaves no half of one.
    pub fn quote(&self, text: &str) -> String {
        let hidden = self.0.iter().fold(text.trim().to_owned(), |text, secret| text.replace(secret, "\0"));
        fit_text(&hidden.replace('\0', "***"), MAX_QUOTE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_one_header_with_a_value() {
        for (line, expected) in [
            ("X-Scope-OrgID: a|b", Ok("a|b")),
            (" x-scope-orgid :a:b\r", Ok("a:b")),
            ("X-Scope-OrgID=a", Err("form")),
            ("Bearer a: b", Err("invalid name")),
            ("X-Scope-OrgID: ", Err("no value")),
            ("X-Scope-OrgID: a\nHost: b", Err("one line")),
            ("X-Scope-OrgID: ä", Err("ASCII")),
            ("COOKIE: b", Err("repeats")),
        ] {
            let mut headers = HeaderMap::new();
            add(&mut headers, "Cookie: a").unwrap();
            match (add(&mut headers, line), expected) {
                (Ok(()), Ok(value)) => assert_eq!(headers["x-scope-orgid"], value),
                (Err(why), Err(part)) => assert!(why.contains(part), "{line}: {why}"),
                (found, _) => panic!("{line}: {found:?}"),
            }
        }
    }

    #[test]
    fn a_quote_has_no_value_in_any_form() {
        let secrets = Secrets::of(["Bearer s3c/ret", "x7", "a=cookie1; b=cookie2", ""]);
        for (text, expected) in [
            ("no org id\n", "no org id"),
            ("got Bearer s3c/ret", "got ***"),
            (r"s3c/ret s3c\/ret s3c%2Fret", "*** *** ***"),
            ("tenant x7, cookie2", "tenant ***, ***"),
        ] {
            assert_eq!(secrets.quote(text), expected);
        }
        let at_the_cut = |start| secrets.quote(&format!("{}s3c/ret and more", "-".repeat(start)));
        assert!((MAX_QUOTE - 10..MAX_QUOTE).all(|start| !at_the_cut(start).contains("s3")));
    }
}
