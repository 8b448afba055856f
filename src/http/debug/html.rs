//! Prints a page as HTML that needs neither other files nor scripts.

use super::page::{Block, Document, Mark, Value};
use crate::http::pages::STYLE;

/// Returns the page as HTML. `path` is its path with the query.
pub fn print(page: &Document, path: &str) -> String {
    let body: String = page.blocks.iter().map(block).collect();
    let Value { text: headline, mark, .. } = &page.headline;
    let class = class(*mark);
    let (headline, subtitle) = (escape(headline), escape(&page.subtitle));
    let body = format!("<header{class}><h1>{headline}</h1><p>{subtitle}</p></header>\n{body}");
    frame(&headline, &format!("<a href=\"{}\">JSON</a> ", escape(&as_json(path))), &body)
}

/// Returns a page of the manual, whose text is already HTML.
pub fn manual(title: &str, html: &str) -> String {
    frame(&escape(title), "", &format!("<article>\n{html}</article>"))
}

/// Puts the head and the navigation around a body. All arguments are HTML.
fn frame(title: &str, more_links: &str, body: &str) -> String {
    format!(
        "<!doctype html>\n<html lang=\"en\"><head><meta charset=\"utf-8\">\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\
         <title>{title}</title><style>{STYLE}</style></head>\n<body>\
         <nav><b>solar-controller</b> <a href=\"/debug\">Overview</a> <a href=\"/debug/actors\">Actors</a> {more_links}\
         <a href=\"/debug/bundle\" download>Bundle for a bug report</a> <a href=\"/debug/docs\">Manual</a></nav>\n\
         {body}</body></html>\n"
    )
}

/// Returns the path of the same page as JSON.
fn as_json(path: &str) -> String {
    let (path, query) = path.split_once('?').unwrap_or((path, ""));
    let others = query.split('&').filter(|pair| !pair.is_empty() && pair.split('=').next() != Some("format"));
    format!("{path}?{}", others.chain(["format=json"]).collect::<Vec<_>>().join("&"))
}

fn block(block: &Block) -> String {
    match block {
        Block::Heading(heading) => format!("<h2>{}</h2>\n", escape(heading)),
        Block::Text(value) => format!("<p>{}</p>\n", inline(value)),
        Block::Card(title, lines) => {
            format!("<section><h3>{}</h3>{}</section>\n", inline(title), list(lines))
        }
        Block::Facts(facts) => format!("{}\n", list(facts)),
        Block::Table(names, rows) => {
            let head = names.iter().map(|name| escape(name)).collect::<Vec<_>>().join("</th><th>");
            let rows = rows.iter().map(|row| row.iter().map(inline).collect::<Vec<_>>().join("</td><td>"));
            let rows = rows.collect::<Vec<_>>().join("</td></tr>\n<tr><td>");
            format!(
                "<div class=\"table\"><table><tr><th>{head}</th></tr>\n<tr><td>{rows}</td></tr></table></div>\n"
            )
        }
    }
}

fn list<N: AsRef<str>>(lines: &[(N, Value)]) -> String {
    let lines = lines
        .iter()
        .map(|(name, value)| format!("<dt>{}</dt><dd>{}</dd>", escape(name.as_ref()), inline(value)));
    format!("<dl>{}</dl>", lines.collect::<String>())
}

fn inline(value: &Value) -> String {
    let text = escape(&value.text);
    let text = match &value.href {
        Some(href) => format!("<a href=\"{}\">{text}</a>", escape(href)),
        None => text,
    };
    match value.mark {
        Mark::Plain => text,
        Mark::Code => format!("<code>{text}</code>"),
        mark => format!("<span{}>{text}</span>", class(mark)),
    }
}

fn class(mark: Mark) -> &'static str {
    match mark {
        Mark::Good => " class=\"good\"",
        Mark::Bad => " class=\"bad\"",
        Mark::Plain | Mark::Code => "",
    }
}

/// Escapes text for elements and for attributes in quotes.
fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            '&' => escaped.push_str("&amp;"),
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '"' => escaped.push_str("&quot;"),
            '\'' => escaped.push_str("&#39;"),
            other => escaped.push(other),
        }
    }
    escaped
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
            assert_eq!(as_json(path), expected);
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
        assert_eq!(html.matches("&quot;&#39;&gt;&lt;script&gt;").count(), 15, "{html}");
    }
}
