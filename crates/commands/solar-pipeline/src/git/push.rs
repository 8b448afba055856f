//! The push that has started a job.

use serde_json::Value;

use super::Checkout;

/// Returns the commit that GitLab or GitHub names as the end of the branch before the push.
fn named() -> Option<String> {
    std::env::var("CI_COMMIT_BEFORE_SHA").ok().or_else(|| {
        let event = std::fs::read(std::env::var_os("GITHUB_EVENT_PATH")?).ok()?;
        Some(serde_json::from_slice::<Value>(&event).ok()?["before"].as_str()?.to_owned())
    })
}

impl Checkout {
    /// Returns the commit to which the push has added HEAD. `None` if the CI system names no ancestor, as for a job by hand.
    pub(crate) async fn before_push(&self) -> Result<Option<String>, String> {
        let is_hash = |it: &String| !it.is_empty() && it.bytes().all(|it| it.is_ascii_hexdigit());
        let Some(before) = named().filter(is_hash) else { return Ok(None) };
        let is_ancestor = self.contains("HEAD", &before).await? == Some(true)
            && self.contains(&before, "HEAD").await? == Some(false);
        Ok(is_ancestor.then_some(before))
    }
}
