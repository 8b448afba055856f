//! `/debug/docs`: the manual, as HTML for browsers and as Markdown for others.

use http_server::StatusCode;

use super::filter::Format;
use super::html;
use crate::http::pages::Page;
use crate::manual;

/// Returns the page `name`, or the table of contents if the name is empty.
pub fn page(name: &str, format: Format) -> Option<Page> {
    let page = if name.is_empty() { None } else { Some(manual::Page::find(name)?) };
    let text = match (page, format) {
        (None, Format::Html) => html::manual("Manual", &manual::html::contents()),
        (Some(page), Format::Html) => html::manual(&page.title(), &manual::html::page(page)),
        (None, _) => return Some(Page::text(StatusCode::OK, manual::contents())),
        (Some(_), _) => return Some(Page::text(StatusCode::OK, manual::read(name).ok()?)),
    };
    Some(Page { status: StatusCode::OK, content_type: "text/html; charset=utf-8", text })
}
