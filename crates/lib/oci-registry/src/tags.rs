//! Lists tags and repositories, page by page.

use std::collections::BTreeSet;

use http::{HeaderMap, Method, header};
use url::Url;

use super::auth::Access;
use super::call::{Call, Message};
use super::client::RegistryClient;
use super::error::{OciError, OciErrorKind, Operation};
use super::response::ErrorBody;
use super::types::Endpoint;

const TAGS_PAGE: usize = 1000;
const MAX_TAG_PAGES: usize = 100;
const TAGS_BODY: usize = 1024 * 1024;

/// The repositories of a registry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Catalog {
    /// Their names, sorted.
    pub repositories: Vec<String>,
    /// Why the list is incomplete, if a page after the first has failed.
    pub error: Option<OciError>,
}

impl RegistryClient {
    /// Returns all tags of a repository, sorted. Empty if the repository does not exist.
    pub async fn tags(&self, endpoint: &Endpoint, repository: &str) -> Result<Vec<String>, OciError> {
        self.certain_tags(endpoint, repository).await.map(Option::unwrap_or_default)
    }

    /// Like [`Self::tags`], but `None` after a 404 that does not say that the repository is unknown. The registry, or a proxy
    /// in front of it, may not list tags at all.
    pub async fn certain_tags(
        &self,
        endpoint: &Endpoint,
        repository: &str,
    ) -> Result<Option<Vec<String>>, OciError> {
        let call = Call::new(Operation::Tags, Access::Pull, (endpoint, repository), TAGS_BODY);
        let mut tags = BTreeSet::new();
        let is_certain = self.list(&call, call.url("tags/list")?, &mut tags).await?;
        Ok(is_certain.then(|| tags.into_iter().collect()))
    }

    /// Returns up to 100,000 repositories. Fails if the registry has no catalog.
    pub async fn catalog(&self, endpoint: &Endpoint) -> Result<Catalog, OciError> {
        let call = Call::new(Operation::Catalog, Access::Pull, (endpoint, ""), TAGS_BODY);
        let mut names = BTreeSet::new();
        match self.list(&call, call.api_url("_catalog")?, &mut names).await {
            Err(error) if names.is_empty() => Err(error),
            listed => Ok(Catalog { repositories: names.into_iter().collect(), error: listed.err() }),
        }
    }

    /// Adds the names on all pages of the list at `base` to `names`. Returns whether there are certainly no others.
    async fn list(&self, call: &Call<'_>, base: Url, names: &mut BTreeSet<String>) -> Result<bool, OciError> {
        let is_tags = call.operation == Operation::Tags;
        let mut url = base.clone();
        url.query_pairs_mut().append_pair("n", &TAGS_PAGE.to_string());
        let mut bytes = 0;
        for _ in 0..MAX_TAG_PAGES {
            let response = self.call(call, &Message::new(Method::GET, url.clone())).await?;
            match response.status().as_u16() {
                404 if is_tags && bytes == 0 => {
                    return Ok(ErrorBody::parse(response.body()).is_some_and(|it| it.code == "NAME_UNKNOWN"));
                }
                200..=299 => {}
                _ => return Err(call.status_error(&response)),
            }
            bytes += response.body().len();
            if bytes > self.list_limit {
                return Err(call.error(OciErrorKind::TooLarge { limit: self.list_limit }));
            }
            let page = name_page(response.body())
                .ok_or_else(|| call.protocol_error(format!("the response is not a {}", call.operation)))?;
            let next = next_page(&base, response.headers(), &page);
            names.extend(page);
            match next {
                None => return Ok(true),
                Some(next) if next == url => {
                    return Err(call.protocol_error("the next page is the same page"));
                }
                Some(next) => url = next,
            }
        }
        let advice = if is_tags { "delete old tags, or check" } else { "check" };
        Err(call.protocol_error(format!(
            "the list has more than {MAX_TAG_PAGES} pages: {advice} the paging of the registry"
        )))
    }
}

fn name_page(body: &[u8]) -> Option<Vec<String>> {
    #[derive(serde::Deserialize)]
    struct Page {
        #[serde(alias = "repositories")]
        tags: Option<Vec<String>>,
    }
    serde_json::from_slice::<Page>(body).ok().map(|page| page.tags.unwrap_or_default())
}

/// Returns the next page: the one in `Link`, or the one after the last tag if this page is full.
///
/// Only the query of a link counts. Artifactory, Nexus and registries behind proxies name a wrong path or host.
pub(super) fn next_page(base: &Url, headers: &HeaderMap, page: &[String]) -> Option<Url> {
    let links = headers.get_all(header::LINK).iter().filter_map(|value| value.to_str().ok());
    let mut links =
        links.flat_map(|value| value.split('<')).filter_map(|link| link.split_once('>')).peekable();
    let mut next = base.clone();
    if links.peek().is_some() {
        let (target, _) = links.find(|(_, parameters)| parameters.contains("next"))?;
        next.set_query(target.split_once('?').map(|(_, query)| query));
    } else {
        let last = page.last().filter(|_| page.len() >= TAGS_PAGE)?;
        next.query_pairs_mut().append_pair("n", &TAGS_PAGE.to_string()).append_pair("last", last);
    }
    Some(next)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_next_page_has_the_query_of_the_link_and_the_address_of_the_first_page() {
        let base = Url::parse("https://r.example/v2/key/shop/tags/list").unwrap();
        for (link, query) in [
            ("</v2/shop/tags/list?last=a&n=9>; rel=\"next\"", Some("last=a&n=9")),
            ("</repository/hosted/v2/key/shop/tags/list?last=a>; rel=next", Some("last=a")),
            (
                "<http://internal:5000/v2/key/shop/tags/list?next_page=a%2Fb>; rel=\"next\"",
                Some("next_page=a%2Fb"),
            ),
            ("<?before=next>; rel=\"prev\", <?last=b>; rel=\"next\"", Some("last=b")),
            ("<?before=next>; rel=\"prev\"", None),
        ] {
            let headers = HeaderMap::from_iter([(header::LINK, link.parse().unwrap())]);
            let next = next_page(&base, &headers, &[]).map(String::from);
            assert_eq!(next, query.map(|query| format!("{base}?{query}")), "{link}");
        }
    }

    #[test]
    fn a_null_list_of_tags_is_empty() {
        assert_eq!(name_page(br#"{"name":"a","tags":null}"#), Some(vec![]));
        assert_eq!(name_page(br#"{"name":"a","tags":["x"]}"#), Some(vec!["x".to_owned()]));
        assert_eq!(name_page(b"[]"), None);
    }
}
