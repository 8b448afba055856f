//! `/debug/docs`: the manual, as HTML for browsers and as Markdown for others.

use http_server::StatusCode;

use super::filter::Format;
use super::html;
use crate::http::pages::Page;
use crate::manual;

/// Returns the page `name`, or the table of contents if the name is empty.
pub fn page(name: &str, format: Format) -> Option<Page> {
    if format == Format::Html {
        let (title, html) = manual::html::read(manual::html::PATH, name)?;
        let text = html::manual(&title, &html);
        return Some(Page { status: StatusCode::OK, content_type: "text/html; charset=utf-8", text });
    }
    let text = if name.is_empty() { manual::contents() } else { manual::read(name).ok()? };
    Some(Page::text(StatusCode::OK, text))
}
