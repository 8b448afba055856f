//! Prints a page as HTML that needs neither other files nor scripts.

use maud::{DOCTYPE, Markup, PreEscaped, html};
use solar_page::STYLE;

use super::filter::with;
use super::page::{Block, Document, Mark, Value};

/// Returns the page as HTML. `path` is its path with the query.
pub fn print(page: &Document, path: &str) -> String {
    let Value { text: headline, mark, .. } = &page.headline;
    let body = html! {
        header class=[class(*mark)] { h1 { (headline) } p { (page.subtitle) } }
        @for it in &page.blocks { (block(it)) "\n" }
    };
    frame(headline, Some(with(path, "format", "json")), body)
}

/// Returns a page of the manual, whose text is already HTML.
pub fn manual(title: &str, html: &str) -> String {
    frame(title, None, html! { article { "\n" (PreEscaped(html)) } })
}

/// Puts the head and the navigation around a body. `json` is the path of the page for programs.
fn frame(title: &str, json: Option<String>, body: Markup) -> String {
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (title) }
                style { (PreEscaped(STYLE)) }
            }
            body {
                nav {
                    b { "solar-controller" } " " a href="/debug" { "Overview" } " " a href="/debug/actors" { "Actors" } " "
                    @if let Some(json) = json { a href=(json) { "JSON" } " " }
                    a href="/debug/bundle" download { "Bundle for a bug report" } " " a href="/debug/docs" { "Manual" }
                }
                (body)
            }
        }
    };
    page.into_string()
}

fn block(block: &Block) -> Markup {
    html! {
        @match block {
            Block::Heading(heading) => h2 { (heading) },
            Block::Text(value) => p { (inline(value)) },
            Block::Card(title, lines) => section { h3 { (inline(title)) } (list(lines)) },
            Block::Facts(facts) => (list(facts)),
            Block::Table(names, rows) => div.table { table {
                tr { @for name in *names { th { (name) } } }
                @for row in rows { tr { @for value in row { td { (inline(value)) } } } }
            } },
        }
    }
}

fn list<N: AsRef<str>>(lines: &[(N, Value)]) -> Markup {
    html! { dl { @for (name, value) in lines { dt { (name.as_ref()) } dd { (inline(value)) } } } }
}

fn inline(value: &Value) -> Markup {
    let text =
        html! { @if let Some(href) = &value.href { a href=(href) { (value.text) } } @else { (value.text) } };
    match value.mark {
        Mark::Plain => text,
        Mark::Code => html! { code { (text) } },
        mark => html! { span class=[class(mark)] { (text) } },
    }
}

fn class(mark: Mark) -> Option<&'static str> {
    match mark {
        Mark::Good => Some("good"),
        Mark::Bad => Some("bad"),
        Mark::Plain | Mark::Code => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_link_to_json_replaces_the_format_and_keeps_other_parameters() {
        for (path, expected) in [
            ("/debug", "/debug?format=json"),
            ("/debug?", "/debug?format=json"),
            ("/debug?format=html", "/debug?format=json"),
            ("/debug/actors?kind=Target&format=html&top=3", "/debug/actors?kind=Target&top=3&format=json"),
        ] {
            assert_eq!(with(path, "format", "json"), expected);
        }
    }

    #[test]
    fn no_text_can_leave_its_place() {
        let evil = "\"'><script>alert(1)</script>&";
        let value = Value::link(evil, evil);
        let page = Document {
            headline: evil.into(),
            subtitle: evil.to_owned(),
            blocks: vec![
                Block::Text(value.clone()),
                Block::Card(value.clone(), vec![("why", value.clone())]),
                Block::Facts(vec![(evil.to_owned(), value.clone().marked(Mark::Code))]),
                Block::Table(&["name"], vec![vec![value]]),
            ],
        };
        let html = print(&page, evil);
        assert!(!html.contains("<script") && !html.contains(evil), "{html}");
        assert_eq!(html.matches("&quot;'&gt;&lt;script&gt;").count(), 15, "{html}");
    }
}
