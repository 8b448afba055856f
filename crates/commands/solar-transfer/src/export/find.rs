//! Finds all artifacts of a delivery, and reads their manifests.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use oci_registry::{Digest, signatures_tag};
use solar_api::JsonObject;
use solar_api::names::SKIP_IMAGES_ANNOTATION;
use solar_core::access::host;
use solar_explain::escape;
use solar_review::helm::Helm;
use solar_terminal::say;

use super::delivery::Delivery;
use super::doubts::Doubts;
use super::images::Need;
use super::platform::{self, Platform};
use super::source::{Source, each};
use super::wanted::{Role, Wanted};
use super::workload::{covers, words};

/// The endings of the tags at which cosign stores signatures, attestations and bills of materials.
const COSIGN_TAGS: [&str; 3] = ["sig", "att", "sbom"];

/// Artifacts with the digests of their manifests.
pub(super) type Found = Vec<(Wanted, Digest)>;

/// The tools of a search, and the user's wishes.
pub(super) struct Search<'a> {
    pub source: &'a Source<'a>,
    pub helm: &'a Helm<'a>,
    pub further: &'a [Wanted],
    pub skipped: &'a [Wanted],
    pub platforms: &'a [Platform],
    pub doubts: &'a Doubts,
}

impl Search<'_> {
    pub async fn find_all(&self, delivery: &Delivery) -> Result<Found, String> {
        let (digest, package) = self.own_chart(&delivery.bootstrap).await?;
        let mut found = vec![(delivery.bootstrap.clone(), digest.clone())];
        let from_target = target_values(&delivery.bootstrap, &package)?;
        let needs =
            each(&delivery.workloads, async |it| self.needs(it, from_target.get(&it.unique_name)).await);
        let mut images = Vec::new();
        for needs in needs.await? {
            found.extend(needs.charts);
            images.extend(needs.images);
        }
        images.extend(self.further.iter().map(|image| (image.clone(), Need::Stated)));
        let images = distinct(skip(images, self.skipped, &delivery.unpulled)?);

        let signatures = delivery.bootstrap.beside(Role::Signatures, &signatures_tag(&digest));
        match self.source.resolve(&signatures).await? {
            Some(digest) => found.push((signatures, digest)),
            None if delivery.is_signed => {
                return Err(format!("cannot read {signatures}: wait until the controller has pushed them"));
            }
            None => {}
        }

        let certain = images.iter().filter(|(_, need)| *need > Need::Candidate).map(|(image, _)| image);
        let hosts =
            found.iter().map(|(chart, _)| chart).chain(certain).map(|it| host::normalise(&it.address.host));
        let hosts: BTreeSet<String> = hosts.collect();
        let fetched = each(&images, async |(image, need)| self.take(image, *need, &hosts).await).await?;
        found.extend(fetched.into_iter().flatten());
        self.compare_with_report(delivery, &found);
        Ok(found)
    }

    /// Raises a doubt for each image that the site could not pull, and would still lack. No scan finds everything.
    fn compare_with_report(&self, delivery: &Delivery, found: &Found) {
        let patterns = || delivery.workloads.iter().flat_map(|it| words(it.skipped.as_deref()));
        for image in &delivery.unpulled {
            let mut known = found.iter().map(|(it, _)| it).chain(self.skipped);
            if !known.any(|it| it.address == image.address) && !patterns().any(|it| covers(it, image)) {
                let name = &image.address;
                self.doubts.raise(&format!(
                    "the report of Target {} shows that its cluster cannot pull {name}, and this file lacks it, too. Add it with \
                     --image {name}, or leave it out with --skip-image {name}",
                    delivery.target
                ));
            }
        }
    }

    /// Returns the digest and the package of one of the controller's charts, if it can use a mirror.
    pub async fn own_chart(&self, chart: &Wanted) -> Result<(Digest, Bytes), String> {
        let digest = self.source.require(chart).await?;
        let package = self.source.package(chart, &digest).await?.unwrap_or_default();
        if solar_render::accepts_mirror(&package) {
            return Ok((digest, package));
        }
        Err(format!(
            "{chart} has templates that cannot use a mirror. Upgrade the controller, resume the Target if it is \
             suspended, and export again when it has new charts. That reinstalls no workload"
        ))
    }

    /// Reads an image, or raises a doubt. A candidate is only looked for on the `hosts` that the export uses anyway.
    async fn take(&self, image: &Wanted, need: Need, hosts: &BTreeSet<String>) -> Result<Found, String> {
        let why = if need == Need::Candidate && !hosts.contains(&image.address.host) {
            "nothing else comes from its host".to_owned()
        } else {
            match self.image(image).await {
                Err(why) if need != Need::Stated => why,
                read => return read,
            }
        };
        let (owner, address) = (&image.owner, &image.address);
        let (what, remedy) = match need {
            Need::Candidate => (
                format!("may need an image {address}, which is left out"),
                "Add it to the annotation solar.opendefense.cloud/images, or to",
            ),
            _ => (
                "needs an image that is left out".to_owned(),
                "If the site does not need it, add it to the annotation",
            ),
        };
        self.doubts.raise(&format!("{owner} {what}: {why}. {remedy} {SKIP_IMAGES_ANNOTATION}"));
        Ok(Vec::new())
    }

    /// Reads an image for the selected platforms, with all that is attached to it.
    async fn image(&self, image: &Wanted) -> Result<Found, String> {
        let mut digest = self.source.require_first(image).await?;
        let mut found = self.attachments(image, &digest).await.unwrap_or_else(|why| {
            self.doubts.raise(&format!("the file lacks any signatures and attestations of {image}: {why}"));
            Vec::new()
        });
        if !self.platforms.is_empty()
            && let Some(missing) =
                platform::missing(&self.source.index_or_config(image, &digest).await?, self.platforms)
        {
            self.doubts.raise(&format!("{image} does not exist for {missing}"));
        }
        let note = |text: &str| say(&escape::line(&format!("{} {text}.", image.address)));
        match platform::select(&self.source.manifest(&digest), self.platforms) {
            None => {}
            Some(_) if image.digest.is_some() => {
                note("keeps all platforms, because Pods ask for its digest");
            }
            Some(_) if !found.is_empty() => {
                note("keeps all platforms, because its digest is signed");
            }
            Some(index) => {
                digest = self.source.keep(image, Digest::of(index.as_bytes()), index.into())?;
                note(&format!("gets the digest {digest}, because it loses platforms"));
            }
        }
        self.source.complete(image, &digest).await?;
        found.push((image.clone(), digest));
        Ok(found)
    }

    /// Reads cosign's tags for an image, and its referrers.
    async fn attachments(&self, image: &Wanted, digest: &Digest) -> Result<Found, String> {
        let (tag, mut found) = (signatures_tag(digest), Vec::new());
        for ending in COSIGN_TAGS {
            let attachment = image.beside(Role::Attachment, &format!("{tag}.{ending}"));
            found.extend(self.source.resolve(&attachment).await?.map(|digest| (attachment, digest)));
        }
        let referrers = image.beside(Role::Attachment, &tag);
        found.extend(self.source.referrers(&referrers, digest).await?.map(|index| (referrers, index)));
        Ok(found)
    }
}

/// Returns the values that the workloads in a bootstrap chart take from the Target. These can name images.
fn target_values(chart: &Wanted, package: &[u8]) -> Result<BTreeMap<String, JsonObject>, String> {
    solar_render::read_record(package)
        .map(|record| record.target_values)
        .ok_or_else(|| format!("cannot read the values in {chart}: use `export` of the controller's version"))
}

/// Removes `skipped` from `images`. Fails if one is neither among them nor `unpulled`, because a typo would export what should stay out.
fn skip(
    mut images: Vec<(Wanted, Need)>,
    skipped: &[Wanted],
    unpulled: &[Wanted],
) -> Result<Vec<(Wanted, Need)>, String> {
    let known: BTreeSet<_> =
        images.iter().map(|(image, _)| image).chain(unpulled).map(|it| it.address.to_string()).collect();
    if let Some(unknown) = skipped.iter().find(|it| !known.contains(&it.address.to_string())) {
        let advice = if known.is_empty() {
            "there are none, so leave it out".to_owned()
        } else {
            format!("leave it out, or choose from {}", Vec::from_iter(known).join(", "))
        };
        return Err(format!("--skip-image {} matches no image: {advice}", unknown.address));
    }
    images.retain(|(image, _)| skipped.iter().all(|skipped| skipped.address != image.address));
    Ok(images)
}

/// Returns each image once for each owner, with its most certain need.
fn distinct(mut images: Vec<(Wanted, Need)>) -> Vec<(Wanted, Need)> {
    images.sort_by_key(|(_, need)| std::cmp::Reverse(*need));
    let mut by_name = BTreeMap::new();
    for (image, need) in images {
        by_name
            .entry((image.address.to_string(), image.digest.clone(), image.owner.clone()))
            .or_insert((image, need));
    }
    by_name.into_values().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unreadable_bootstrap_chart_does_not_count_as_one_without_values() {
        let chart = Wanted::chart(Role::BootstrapChart, "Target fleet/a", "r.example/a", "v0.0.1", false);
        let error = target_values(&chart, b"no chart").unwrap_err();
        assert!(error.contains("the bootstrap chart r.example/a:v0.0.1 of Target fleet/a"), "{error}");
    }
}
