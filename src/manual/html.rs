//! The manual as HTML, for the debug port and the page of `ui`.

use pulldown_cmark::{Event, Tag, TagEnd};

use super::{PAGES, Page, list};

/// The path below which the debug port serves the pages.
pub const PATH: &str = "/debug/docs";

/// Returns the title and the HTML of the page `name`, or of the contents if the name is empty. Links to pages begin with `base`.
pub fn read(base: &str, name: &str) -> Option<(String, String)> {
    if name.is_empty() {
        return Some(("Manual".to_owned(), contents(base)));
    }
    Page::find(name).map(|it| (it.title(), page(base, it)))
}

fn contents(base: &str) -> String {
    let links =
        list(|group| format!("## {group}\n"), |page| format!("- [{}]({base}/{})", page.title(), page.name));
    let mut html = String::new();
    let text = format!("# Manual\n\n{links}");
    pulldown_cmark::html::push_html(&mut html, pulldown_cmark::Parser::new(&text));
    html
}

/// Returns a page. Links to files that the program does not carry become plain text.
fn page(base: &str, page: &Page) -> String {
    let mut anchors = page.headings().into_iter().map(|heading| heading.anchor());
    let mut is_link = false;
    let events = page.events().filter_map(|(event, _)| match event {
        Event::Start(Tag::Heading { level, classes, attrs, .. }) => {
            Some(Event::Start(Tag::Heading { level, id: anchors.next().map(Into::into), classes, attrs }))
        }
        Event::Start(Tag::Link { link_type, dest_url, title, id }) => {
            let address = address(base, page, &dest_url);
            is_link = address.is_some();
            Some(Event::Start(Tag::Link { link_type, dest_url: address?.into(), title, id }))
        }
        // Blocks of HTML are comments for the generator.
        Event::Html(_) => None,
        Event::End(TagEnd::Link) => is_link.then_some(event),
        Event::InlineHtml(text) => Some(Event::Text(text)),
        _ => Some(event),
    });
    let mut html = String::new();
    pulldown_cmark::html::push_html(&mut html, events);
    html
}

/// Returns where a link on the page `from` leads.
fn address(base: &str, from: &Page, link: &str) -> Option<String> {
    if link.starts_with('#') || link.contains("://") {
        return Some(link.to_owned());
    }
    let (file, anchor) = link.split_at(link.find('#').unwrap_or(link.len()));
    let mut path: Vec<_> = from.path.split('/').collect();
    path.pop();
    for segment in file.split('/') {
        if segment == ".." {
            path.pop();
        } else {
            path.push(segment);
        }
    }
    let path = path.join("/");
    if path == "docs/README.md" {
        return Some(base.to_owned());
    }
    PAGES.iter().find(|page| page.path == path).map(|page| format!("{base}/{}{anchor}", page.name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_has_tables_and_links_below_the_given_path() {
        let (title, html) = read("/docs", "operate").unwrap();
        assert_eq!(title, "Operate a fleet");
        for part in ["<table>", "<h2 id=\"status\">", "href=\"/docs/share-the-page\""] {
            assert!(html.contains(part), "{part}: {html}");
        }
        assert!(read("/docs", "").unwrap().1.contains("href=\"/docs/operate\""));
        assert_eq!(read("/docs", "nothing"), None);
    }

    #[test]
    fn links_lead_to_carried_pages_or_become_text() {
        let text = "<!-- generated -->\n\n## A <b>\n\n[1](reference/target.md#ready) [2](../CHANGELOG.md) [3](../src/lib.rs) [4](#a-b)";
        assert_eq!(
            page(PATH, &Page { name: "a", path: "docs/a.md", text, group: "" }),
            "<h2 id=\"a-\">A &lt;b&gt;</h2>\n<p><a href=\"/debug/docs/target#ready\">1</a> \
             <a href=\"/debug/docs/changelog\">2</a> 3 <a href=\"#a-b\">4</a></p>\n"
        );
    }
}
