//! Tags that several Targets of a site use. Such a tag never goes back to an older image, and loses no platform.

use std::collections::BTreeSet;

use super::record::{Imported, Record, Tag};

/// A tag of a file that has another content for another Target.
#[derive(Debug, PartialEq)]
pub(super) struct Shared<'a> {
    /// The tag as the other Target has it.
    theirs: &'a Tag,
    /// Its last file with that tag.
    source: &'a Imported,
    /// That Target.
    pub target: &'a str,
    pub outcome: SharedTagResult,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum SharedTagResult {
    /// The file has the newer content, which serves both Targets.
    Moves,
    /// The site has the newer content, which serves both Targets.
    Stays,
    /// The newer content lacks this platform of the older one.
    Lacks(String),
}

/// Returns what the import of `file` means for the tags of the `others`.
pub(super) fn compare<'a>(file: &Imported, others: &'a [Record]) -> Vec<Shared<'a>> {
    let mut shared = Vec::new();
    for other in others {
        for ours in &file.tags {
            let is_same_tag = |it: &&Tag| (&it.path, &it.name) == (&ours.path, &ours.name);
            // Its cluster may not have installed its last file yet, or keep the workload of an earlier one.
            let found = other.files.iter().find_map(|it| Some((it, it.tags.iter().find(is_same_tag)?)));
            if let Some((source, theirs)) = found.filter(|(_, theirs)| theirs.digest != ours.digest) {
                let outcome = decide(&ours.platforms, &theirs.platforms, file.created < source.created);
                shared.push(Shared { theirs, source, target: &other.target, outcome });
            }
        }
    }
    shared
}

fn decide(ours: &BTreeSet<String>, theirs: &BTreeSet<String>, is_older: bool) -> SharedTagResult {
    let (newer, older, outcome) = if is_older {
        (theirs, ours, SharedTagResult::Stays)
    } else {
        (ours, theirs, SharedTagResult::Moves)
    };
    // The configuration of a single image may have come with an earlier file.
    if newer.is_empty() && older.len() < 2 {
        return outcome;
    }
    older.difference(newer).next().map_or(outcome, |platform| SharedTagResult::Lacks(platform.clone()))
}

impl Shared<'_> {
    /// Returns the other Target's tag, and the tags that protect the manifests in its index.
    pub fn their_tags(&self) -> impl Iterator<Item = &Tag> {
        let is_part = |it: &&Tag| it.path == self.theirs.path && it.name.starts_with("pinned-");
        self.source.tags.iter().filter(is_part).chain([self.theirs])
    }

    /// Returns the warning or the refusal.
    pub fn describe(&self) -> String {
        let (tag, target) = (format!("{}:{}", self.theirs.path, self.theirs.name), self.target);
        match &self.outcome {
            SharedTagResult::Moves => format!("this file moves {tag}, which Target {target} also uses"),
            SharedTagResult::Stays => {
                format!("{tag} stays as it is, because a later file for Target {target} has moved it")
            }
            SharedTagResult::Lacks(platform) => format!(
                "Target {target} also uses {tag}, and the later of the two files lacks the platform {platform} of the other. \
                 Export again with the platforms of both Targets. If no cluster needs it, add --replace-shared-tags"
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newer_content_wins_if_it_has_all_platforms() {
        let lacks = |platform: &str| SharedTagResult::Lacks(platform.to_owned());
        for (ours, theirs, is_older, expected) in [
            ("", "", false, SharedTagResult::Moves),
            ("", "", true, SharedTagResult::Stays),
            ("amd arm", "amd", false, SharedTagResult::Moves),
            ("amd", "amd arm", true, SharedTagResult::Stays),
            ("amd", "amd arm", false, lacks("arm")),
            ("amd arm", "amd", true, lacks("arm")),
            ("arm", "amd", false, lacks("amd")),
            ("", "amd", false, SharedTagResult::Moves),
            ("", "amd arm", false, lacks("amd")),
        ] {
            let set = |text: &str| text.split_whitespace().map(str::to_owned).collect();
            assert_eq!(decide(&set(ours), &set(theirs), is_older), expected, "{ours}; {theirs}; {is_older}");
        }
    }
}
