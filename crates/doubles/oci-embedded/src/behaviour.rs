//! Differences between registries that matter for deletion.

/// How the registry responds. The default follows the distribution specification.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Behaviour {
    /// The effect of DELETE by tag.
    pub tag_delete: TagDelete,
    /// The effect of DELETE by digest.
    pub digest_delete: DigestDelete,
    /// Accepted deletions take effect after this many further requests, or with [`super::RegistryStore::settle`]. They
    /// also delete a tag that was pushed again meanwhile.
    pub asynchronous: Option<u32>,
    /// If `false`, HEAD of a manifest returns 405.
    pub answers_head: bool,
    /// If `false`, responses have no `Docker-Content-Digest`.
    pub states_digest: bool,
    /// If `true`, the list of tags of an empty repository is `null` instead of `[]`.
    pub null_tags: bool,
}

/// The effect of DELETE by tag.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TagDelete {
    /// Returns 202 and deletes only the tag, or 404 if it does not exist.
    Untags,
    /// Returns this status and error code, and changes nothing.
    Refused(u16, &'static str),
}

/// The effect of DELETE by digest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DigestDelete {
    /// Returns 202 and deletes the manifest with all its tags, or 404 if it does not exist.
    RemovesTags,
    /// Returns this status and error code, and changes nothing.
    Refused(u16, &'static str),
}

impl Default for Behaviour {
    fn default() -> Self {
        Self {
            tag_delete: TagDelete::Untags,
            digest_delete: DigestDelete::RemovesTags,
            asynchronous: None,
            answers_head: true,
            states_digest: true,
            null_tags: false,
        }
    }
}

impl Behaviour {
    /// distribution 2.8 expects a digest and returns 400 for tags.
    pub fn distribution_2() -> Self {
        Self { tag_delete: TagDelete::Refused(400, "DIGEST_INVALID"), null_tags: true, ..Self::default() }
    }

    /// Returns 405 for tags, but deletes by digest.
    pub fn refuses_tags_with_405() -> Self {
        Self { tag_delete: TagDelete::Refused(405, "UNSUPPORTED"), ..Self::default() }
    }

    /// Harbor returns 400 UNSUPPORTED for tags, but deletes by digest.
    pub fn harbor() -> Self {
        Self { tag_delete: TagDelete::Refused(400, "UNSUPPORTED"), ..Self::default() }
    }

    /// Returns 404 to the DELETE of a tag that exists.
    pub fn returns_404_for_existing_tags() -> Self {
        Self { tag_delete: TagDelete::Refused(404, "MANIFEST_UNKNOWN"), ..Self::default() }
    }

    /// Deletion is disabled: 405 for tags and digests.
    pub fn deletion_off() -> Self {
        Self::deletion_refused(405, "UNSUPPORTED")
    }

    /// Returns the same error for tags and digests.
    pub fn deletion_refused(status: u16, code: &'static str) -> Self {
        Self {
            tag_delete: TagDelete::Refused(status, code),
            digest_delete: DigestDelete::Refused(status, code),
            ..Self::default()
        }
    }

    /// Accepts deletions and performs them after `requests` further requests.
    pub fn deletes_later(requests: u32) -> Self {
        Self { asynchronous: Some(requests), ..Self::default() }
    }
}
