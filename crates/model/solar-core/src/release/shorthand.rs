//! `spec.chart` and `spec.targetSelector` of a Release, which stand for a Component and a Profile that it owns.

use std::sync::Arc;

use solar_api::conditions::profile_ready;
use solar_api::conditions::targets_bound::{PENDING, TYPE};
use solar_api::{self as api, ChartSource};

use super::{CachedRelease, RELEASE};
use crate::access::hostname;
use crate::charts::layout;
use crate::component::CachedComponent;
use crate::component_version::CachedComponentVersion;
use crate::discovery::names::sanitize;
use crate::naming::hash::{hash8, is_hash8};
use crate::naming::object::{ControllerRef, ObjectName};
use crate::profile::CachedProfile;
use crate::reporting::condition::{self, Wanted};
use crate::store::cache::Cache;
use crate::store::table::IndexKey;
use crate::store::triggers::{Affected, add};

/// `spec.chart` of a Release.
#[derive(Clone, Debug, PartialEq)]
pub struct Chart {
    /// The name of its Component. Another address gets another one, so that versions of two charts never mix.
    pub component: ObjectName,
    /// The fields.
    pub source: ChartSource,
    /// Whether a version is chosen for these fields.
    pub is_chosen: bool,
    /// `status.chart.withdrawnVersions`.
    pub(super) withdrawn: Vec<api::WithdrawnVersion>,
    /// The annotation that requests a lookup.
    pub(super) request: Option<Box<str>>,
    /// The annotation of `accept-content`.
    pub(super) accepted: Option<Box<str>>,
}

impl Chart {
    /// Returns the chart of the Release `name`.
    pub fn new(name: &ObjectName, source: &ChartSource) -> Self {
        let ChartSource { url, name: chart, .. } = source;
        let subject = format!("{} {}", url.trim_end_matches('/'), chart.as_deref().unwrap_or_default());
        let component = owned_name(name, &subject);
        Self {
            component,
            source: source.clone(),
            is_chosen: false,
            withdrawn: Vec::new(),
            request: None,
            accepted: None,
        }
    }

    /// Returns the version whose new content a person has accepted, and the digest of that content.
    pub fn accepted_content(&self) -> Option<(&str, &str)> {
        self.accepted.as_deref()?.trim().split_once(' ')
    }

    /// Returns the digest that a person has accepted for `version`, while the version lacks that content.
    pub(crate) fn awaited_content(&self, version: &CachedComponentVersion) -> Option<&str> {
        let (tag, digest) = self.accepted_content()?;
        (*version.tag == *tag && !version.was_made_from(digest)).then_some(digest)
    }

    /// Returns the ComponentVersion that `status` names, if it was chosen for these fields. A Release whose stages are
    /// removed must choose again if its version is withdrawn, because nothing else keeps that from the Targets.
    pub(super) fn chosen(&self, status: &api::ChartStatus, has_stages: bool) -> Option<ObjectName> {
        let is_current = *status.component == *self.component.name && status.range == self.source.version;
        let is_withdrawn =
            status.withdrawn_versions.iter().any(|it| it.version == status.version && !it.resumed);
        (is_current && (has_stages || !is_withdrawn))
            .then(|| self.component.sibling(&*status.component_version))
    }

    /// Returns the name of the chart, as far as its address tells.
    pub fn name(&self) -> &str {
        self.source
            .name
            .as_deref()
            .unwrap_or_else(|| layout::chart_name(self.source.url.trim_end_matches('/')))
    }

    /// Returns the spec of its Component.
    ///
    /// # Errors
    /// Names the wrong field.
    pub fn component_spec(&self) -> Result<api::ComponentSpec, String> {
        let ChartSource { url, name, version, copy_to } = &self.source;
        crate::discovery::Range::parse(version).map_err(|why| format!("spec.chart.version: {why}"))?;
        let address = hostname::address(url);
        let (host, path) = address.split_once('/').unwrap_or((&address, ""));
        crate::access::host::validate(host).map_err(|why| format!("spec.chart.url: {why}"))?;
        let (repository, helm_repository) = match (url.starts_with("oci://"), name) {
            (true, None) => {
                oci_names::check_repository(path).map_err(|why| {
                    format!("spec.chart.url must be oci://HOST/PATH/NAME, without a tag: {why}")
                })?;
                (path.to_owned(), None)
            }
            (true, Some(_)) => {
                return Err(
                    "spec.chart.name is for Helm repositories: end spec.chart.url in the name".to_owned()
                );
            }
            (false, None) => {
                return Err("spec.chart.name is missing: name a chart of the Helm repository".to_owned());
            }
            (false, Some(chart)) => {
                let url = url.trim_end_matches('/').trim_end_matches("/index.yaml").to_owned();
                (
                    String::new(),
                    Some(api::HelmRepository { url, chart: chart.clone(), copy_to: copy_to.clone() }),
                )
            }
        };
        Ok(api::ComponentSpec {
            registry: host.to_owned(),
            repository,
            semver: Some(version.clone()),
            helm_repository,
            ..api::ComponentSpec::default()
        })
    }
}

/// Returns the name of an object of `release`. The hash keeps it apart from the objects of users.
fn owned_name(release: &ObjectName, subject: &str) -> ObjectName {
    let hash = hash8(&format!("{} {subject}", release.name));
    release.sibling(format!("{}-{hash}", stem_of_release(release).name))
}

/// Returns how the names of the objects of `release` begin.
pub(crate) fn stem_of_release(release: &ObjectName) -> ObjectName {
    release.sibling(sanitize(&release.name, 32))
}

/// Returns that start of the name `owned`, if it can be an object of a Release.
pub(crate) fn stem_of_owned(owned: &ObjectName) -> Option<ObjectName> {
    let (stem, hash) = owned.name.rsplit_once('-')?;
    is_hash8(hash).then(|| owned.sibling(stem))
}

/// Returns the name of the Profile for `spec.targetSelector` of `release`.
pub fn profile_name(release: &ObjectName) -> ObjectName {
    owned_name(release, "targets")
}

/// Returns the Profile that stands for `spec.targetSelector` of `release`.
pub fn profile(release: &CachedRelease) -> Option<api::Profile> {
    let name = &release.meta.name;
    let spec = api::ProfileSpec {
        release_ref: api::LocalReference { name: name.name.to_string() },
        target_selector: release.selector.as_deref()?.clone(),
        userdata: None,
    };
    let mut profile = api::Profile::new(&profile_name(name).name, spec);
    profile.metadata.namespace = Some(name.namespace.to_string());
    Some(profile)
}

/// Returns the Profile that `release` has, whether it still wants it or not.
pub fn stored_profile<'a>(cache: &'a Cache, release: &ObjectName) -> Option<&'a Arc<CachedProfile>> {
    cache.profiles.get(&profile_name(release)).filter(|profile| profile.release == *release)
}

/// Returns the Components that `release` owns.
pub fn components<'a>(
    cache: &'a Cache,
    release: &ObjectName,
) -> impl Iterator<Item = &'a Arc<CachedComponent>> {
    cache.components.by(&IndexKey::Release(release.clone()))
}

/// Returns the owner of an object in the namespace of `own`, if that is a Release.
pub(crate) fn owner(own: &ObjectName, controller: Option<ControllerRef>) -> Option<(ObjectName, Box<str>)> {
    controller.filter(|it| &*it.kind == "Release").map(|it| (own.sibling(&*it.name), it.uid))
}

/// Adds the Releases whose `spec.chart` the Component `name` stands for, or stood for.
pub(crate) fn wake(cache: &Cache, name: &ObjectName, to: &mut Affected) {
    if !name.name.rsplit('-').next().is_some_and(is_hash8) {
        return;
    }
    for release in cache.releases.by(&IndexKey::Component(name.clone())) {
        add(to, RELEASE, &release.meta.name);
    }
    if let Some((release, _)) = cache.components.get(name).and_then(|it| it.release.as_ref()) {
        add(to, RELEASE, release);
    }
}

/// Returns `TargetsBound`, which repeats `Ready` of the Profile.
pub(super) fn targets_bound(cache: &Cache, release: &CachedRelease) -> Option<Wanted> {
    let selector = release.selector.as_deref()?;
    let stored = stored_profile(cache, &release.meta.name)
        .filter(|it| it.selector == *selector && !it.meta.terminating);
    let ready = stored.and_then(|profile| {
        let ready = condition::find(&profile.status.get().conditions, profile_ready::TYPE).cloned();
        ready.filter(|ready| ready.observed_generation == Some(profile.meta.generation))
    });
    let problems =
        [profile_ready::INVALID_SELECTOR, profile_ready::NO_TARGET_SELECTED, profile_ready::BINDING_REFUSED];
    Some(match ready {
        Some(ready) if ready.reason == profile_ready::BOUND => {
            // It stays True, because a Release may be applied before its Targets exist.
            let message = if stored.is_some_and(|it| it.status.get().matched_targets > 0) {
                "The selected Targets are bound"
            } else {
                "No Target is bound yet. If that lasts, compare spec.targetSelector with the labels of the Targets"
            };
            Wanted::yes(TYPE, profile_ready::BOUND, message)
        }
        Some(ready) if let Some(reason) = problems.iter().find(|it| **it == ready.reason) => {
            Wanted::no(TYPE, reason, ready.message)
        }
        _ => Wanted::no(TYPE, PENDING, "The selected Targets are being bound"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_becomes_a_component_or_names_its_fault() {
        for (url, name, version, expected) in [
            ("oci://R.example:443/charts/web/", None, "1.x", Ok("r.example charts/web")),
            (
                "https://r.example/Stable/index.yaml",
                Some("web"),
                "1",
                Ok("r.example https://r.example/Stable"),
            ),
            ("http://r.example:81", Some("web"), "*", Ok("r.example:81 http://r.example:81")),
            ("oci://r.example/web:1.0.0", None, "1", Err("without a tag")),
            ("oci://r.example", None, "1", Err("oci://HOST/PATH/NAME")),
            ("oci://r.example/charts", Some("web"), "1", Err("is for Helm repositories")),
            ("https://r.example", None, "1", Err("spec.chart.name is missing")),
            ("oci://r.example/web", None, "latest", Err("spec.chart.version")),
        ] {
            let source = ChartSource {
                url: url.into(),
                name: name.map(Into::into),
                version: version.into(),
                copy_to: None,
            };
            let found = Chart::new(&ObjectName::new("fleet", "web"), &source).component_spec();
            let found = found.map(|it| {
                format!("{} {}", it.registry, it.helm_repository.map_or(it.repository, |it| it.url))
            });
            match (found, expected) {
                (Err(said), Err(part)) => assert!(said.contains(part), "{said}"),
                (found, expected) => assert_eq!(found.ok().as_deref(), expected.ok(), "{url}"),
            }
        }
    }
}
