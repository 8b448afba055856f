//! Whether a site that has imported one file can use the next.

use std::collections::BTreeSet;

use oci_registry::image_layout::Inventory;

use crate::label::Label;

/// Returns a sentence for each host that the nodes pull from with the file `new`, and did not with the `earlier` one at `path`.
pub(super) fn new_hosts(path: &str, earlier: &Inventory, new: &Inventory) -> Vec<String> {
    let needs = |host| {
        format!(
            "the nodes of the site need a new mirror file for {host}, such as /etc/containerd/certs.d/{host}/hosts.toml, because {path} has no image from there"
        )
    };
    image_hosts(new).difference(&image_hosts(earlier)).map(needs).collect()
}

/// Flux pulls the charts and their signatures, and needs no such file.
fn image_hosts(file: &Inventory) -> BTreeSet<&str> {
    let bootstrap = file.entries().last().map(oci_registry::image_layout::Entry::path);
    let images = file.entries().iter().filter(|entry| {
        let manifest = String::from_utf8_lossy(&file.manifest(&entry.manifest).bytes);
        Some(entry.path()) != bootstrap && !manifest.contains("application/vnd.cncf.helm.")
    });
    images.map(|entry| &*entry.address.host).collect()
}

/// Returns what the site needs besides the file `new`. `path` is that of the `earlier` one. Fails if the site would refuse it.
pub(super) fn compare(path: &str, earlier: &Label, new: &Label) -> Result<Vec<String>, String> {
    if earlier.chart_path() != new.chart_path() {
        return Ok(vec![format!(
            "{path} is a file of Target {}, so this one only works in a registry that has imported that file. If the Target was \
             renamed, the site also needs a new bootstrap.yaml after the import: run `bootstrap` again",
            earlier.target
        )]);
    }
    let has_moved = earlier.bootstrap.path() != new.bootstrap.path();
    let is_taken = new.version == earlier.version && new.bootstrap.manifest != earlier.bootstrap.manifest;
    if !has_moved && (new.version < earlier.version || is_taken) {
        return Err(format!(
            "the site would refuse this file, because {path} has used bootstrap version {}, and the Target's chart has \
             version {}. Raise status.bootstrapVersion of the Target above that, as after a restore, and export again",
            earlier.version, new.version
        ));
    }
    let mut changes = Vec::new();
    if has_moved {
        changes.push(format!(
            "the address of the charts has changed from {} to {}",
            earlier.address(),
            new.address()
        ));
    }
    if let Some((from, to)) = earlier.mirror.as_ref().zip(new.mirror.as_ref()).filter(|(from, to)| from != to)
    {
        changes.push(format!(
            "its registry has changed from {from} to {to} (also in the mirror files of its nodes)"
        ));
    }
    if earlier.certificates != new.certificates {
        changes.push("the signing keys have changed".to_owned());
    }
    let needs = |change| {
        format!(
            "the site needs a new bootstrap.yaml after the import, because {change} since {path}: run `bootstrap` again"
        )
    };
    Ok(changes.into_iter().map(needs).collect())
}

#[cfg(test)]
mod tests {
    use oci_registry::image_layout::Entry;
    use oci_registry::{Address, Digest};

    use super::*;

    fn label(repository: &str, version: i64, content: &str, key: &str, mirror: Option<&str>) -> Label {
        let address = Address::parse(&format!("{repository}:v0.0.{version}")).unwrap();
        Label {
            target: "fleet/a".to_owned(),
            bootstrap: Entry { address, manifest: Digest::of(content.as_bytes()) },
            version,
            certificates: key.split_whitespace().map(str::to_owned).collect(),
            mirror: mirror.map(str::to_owned),
            created: None,
            needed_by: Default::default(),
        }
    }

    #[test]
    fn what_the_site_would_refuse_or_ignore_is_said_at_home() {
        let (home, moved) = ("r.example/fleet/bootstrap-a", "r.example/new/fleet/bootstrap-a");
        let earlier = label(home, 5, "five", "one", Some("site"));
        let table: [(Label, Result<&[&str], &str>); 10] = [
            (label(home, 5, "five", "one", Some("site")), Ok(&[])),
            (label(home, 6, "six", "one", None), Ok(&[])),
            (label(home, 4, "four", "one", None), Err("would refuse")),
            (label(home, 5, "other", "one", None), Err("would refuse")),
            (label(home, 5, "five", "one two", None), Ok(&["keys have changed"])),
            (label(home, 6, "six", "", None), Ok(&["keys have changed"])),
            (label(home, 6, "six", "one", Some("other")), Ok(&["from site to other"])),
            (label(moved, 1, "one", "one", None), Ok(&["address of the charts"])),
            (label(moved, 6, "six", "two", None), Ok(&["address of the charts", "keys have changed"])),
            (label("r.example/fleet/bootstrap-b", 1, "one", "two", None), Ok(&["a file of Target fleet/a"])),
        ];
        for (new, expected) in table {
            let is_expected = match (compare("may.tar", &earlier, &new), expected) {
                (Ok(said), Ok(parts)) => {
                    said.len() == parts.len()
                        && said.iter().zip(parts).all(|(said, part)| said.contains(part))
                }
                (Err(said), Err(part)) => said.contains(part),
                _ => false,
            };
            assert!(is_expected, "{new:?}: {:?}", compare("may.tar", &earlier, &new));
        }
    }
}
