//! Lists the artifacts that refer to a manifest, such as its signatures and attestations.

use http::Method;
use serde::Deserialize;
use serde_json::{Value, json};

use super::auth::Access;
use super::call::{Call, Message};
use super::error::{OciError, Operation};
use super::image_layout::INDEX_MEDIA_TYPE;
use super::tags::next_page;
use super::{Blob, Digest, Endpoint, MANIFEST_LIMIT, Reference, RegistryClient, signatures_tag};

const MAX_PAGES: usize = 10;

#[derive(Deserialize)]
struct Index {
    manifests: Option<Vec<Value>>,
}

impl RegistryClient {
    /// Returns an index of the referrers of `subject`, or `None` if it has none. They come from the referrers API, and from
    /// the index at [`signatures_tag`], which clients write for registries without it.
    pub async fn referrers(
        &self,
        endpoint: &Endpoint,
        repository: &str,
        subject: &Digest,
    ) -> Result<Option<Blob>, OciError> {
        let call = Call::new(Operation::GetManifest, Access::Pull, (endpoint, repository), MANIFEST_LIMIT);
        let mut listed = self.listed_by_api(&call, subject).await?;
        let tagged = self.manifest(endpoint, repository, &Reference::tag(signatures_tag(subject))).await?;
        listed.extend(tagged.into_iter().flat_map(|index| entries(&index.bytes).unwrap_or_default()));
        listed.sort_by_key(|entry| entry["digest"].to_string());
        listed.dedup_by_key(|entry| entry["digest"].clone());
        let index = json!({ "manifests": listed, "mediaType": INDEX_MEDIA_TYPE, "schemaVersion": 2 });
        Ok((!listed.is_empty()).then(|| Blob::new(index.to_string(), INDEX_MEDIA_TYPE)))
    }

    async fn listed_by_api(&self, call: &Call<'_>, subject: &Digest) -> Result<Vec<Value>, OciError> {
        let base = call.url(&format!("referrers/{subject}"))?;
        let (mut url, mut listed) = (base.clone(), Vec::new());
        for page in 0..MAX_PAGES {
            let response = self.call(call, &Message::new(Method::GET, url)).await?;
            match response.status().as_u16() {
                400 | 404..=406 | 501 if page == 0 => return Ok(listed),
                200..=299 => {}
                _ => return Err(call.status_error(&response)),
            }
            let found = entries(response.body());
            listed.extend(found.ok_or_else(|| call.protocol_error("the referrers are not an index"))?);
            match next_page(&base, response.headers(), &[]) {
                Some(next) => url = next,
                None => return Ok(listed),
            }
        }
        Err(call.protocol_error(format!("the referrers have more than {MAX_PAGES} pages")))
    }
}

fn entries(index: &[u8]) -> Option<Vec<Value>> {
    Some(serde_json::from_slice::<Index>(index).ok()?.manifests.unwrap_or_default())
}
