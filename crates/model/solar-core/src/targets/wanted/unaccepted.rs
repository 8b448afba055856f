//! The Releases that are bound to a Target, and that it cannot accept: something is missing, or they are filtered.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use solar_api::conditions::accepted;

use super::releases::{BoundRelease, repository};
use super::resolver::{FilterReason, Filtered};
use super::rivals;
use crate::naming::identity::Identity;
use crate::naming::object::ObjectName;
use crate::relations::grant;
use crate::release::CachedRelease;
use crate::release_binding::CachedReleaseBinding;
use crate::render_task::InstalledRelease;
use crate::reporting::condition::Wanted;
use crate::targets::base::held::Cause;
use crate::targets::base::owned::Owned;
use crate::targets::base::view::View;
use crate::targets::past::Past;

/// What a binding lacks, in one sentence.
pub(crate) enum Lack {
    /// An object or a grant.
    Object(String),
    /// A version or a revision, which the Release's actor usually finds within seconds.
    Decision(String),
    /// Its batch in a staged first installation.
    Stage(String),
    /// A grant whose limits allow it.
    Permission(String),
    /// It has limits, and a workload of another namespace is in its way.
    Place(String),
}

impl Lack {
    pub(crate) fn sentence(&self) -> &str {
        let (Self::Object(it)
        | Self::Decision(it)
        | Self::Stage(it)
        | Self::Permission(it)
        | Self::Place(it)) = self;
        it
    }

    /// Returns the condition `Accepted` of its binding.
    pub(crate) fn acceptance(&self) -> Wanted {
        match self {
            Self::Permission(why) | Self::Place(why) => {
                Wanted::no(accepted::TYPE, accepted::OUTSIDE_LIMITS, why)
            }
            _ => Wanted::unknown(accepted::TYPE, accepted::MISSING_DEPENDENCIES, self.sentence()),
        }
    }

    /// Returns whether the next chart waits for it.
    pub(crate) fn is_awaited(&self, view: &View<'_>, release: &ObjectName) -> bool {
        matches!(self, Self::Decision(_)) && view.clock().patience(view.target, release).is_some()
    }
}

/// What the Target does about a Release that it does not accept.
pub(crate) enum Treatment {
    /// It waits a moment for the Release.
    Awaited,
    /// It holds the Release.
    Held(Cause, String),
    /// The first installation has not reached it.
    NotReached(String),
    /// It installs this Release instead, which has a higher priority, or still runs.
    GivesWay(ObjectName),
}

impl Treatment {
    /// Returns whether an object or a grant is missing.
    pub(crate) fn is_missing(&self) -> bool {
        matches!(self, Self::Held(Cause::Missing, _))
    }
}

/// A Release that is bound and not accepted.
pub(crate) struct Unaccepted {
    pub(crate) binding: ObjectName,
    pub(crate) release: ObjectName,
    /// Its chart path.
    pub(crate) repository: String,
    pub(crate) standing: Treatment,
    pub(crate) names: Names,
}

/// The names by which a Release would continue the workload of another one, as far as they are known.
#[derive(Default)]
pub(crate) struct Names {
    pub(crate) unique_name: Option<String>,
    /// Whether the unique name is more than a guess from the address of a chart.
    pub(crate) is_certain: bool,
    helm_release: Option<String>,
    /// With limits, the only namespace whose workloads it may continue.
    team: Option<Arc<str>>,
}

impl Names {
    pub(crate) fn of(view: &View<'_>, release: &CachedRelease) -> Self {
        let (own, wanted) = (&release.meta.name.namespace, &release.content.component_version);
        let is_granted = grant::allowed(view.cache, "Release", own, "ComponentVersion", &wanted.namespace);
        let version = view.cache.component_versions.get(wanted).filter(|_| is_granted);
        let given = release.unique_name.as_deref().filter(|name| !name.is_empty());
        let certain = given.or_else(|| Some(release.content.default_name(version?)));
        Self {
            unique_name: certain.or_else(|| Some(release.chart.as_ref()?.name())).map(str::to_owned),
            is_certain: certain.is_some(),
            helm_release: release.content.settings().helm.release_name.clone(),
            team: rivals::is_limited(view, release).then(|| own.clone()),
        }
    }

    /// Returns whether its unique name is `name`.
    pub(crate) fn is(&self, name: &str) -> bool {
        self.unique_name.as_deref() == Some(name)
    }

    /// Returns whether one of the names is that of `entry`.
    pub(crate) fn claim(&self, entry: &InstalledRelease) -> bool {
        let has_helm_release =
            |name: &String| Identity::parse(&entry.identity).is_some_and(|it| it.release_name() == *name);
        let has_name = self.is(&entry.name) || self.helm_release.as_ref().is_some_and(has_helm_release);
        has_name && self.team.as_ref().is_none_or(|team| *team == entry.release().namespace)
    }
}

/// The bindings of a Target whose Releases the resolver has not accepted.
#[derive(Clone, Copy)]
pub(crate) struct Rest<'a> {
    pub(crate) lacking: &'a [(&'a CachedReleaseBinding, Lack)],
    pub(crate) filtered: &'a [Filtered],
    pub(crate) ungranted: &'a [Arc<CachedReleaseBinding>],
}

/// Returns each Release in `rest` once, unless it is `accepted` through another binding.
pub(crate) fn collect(
    view: &View<'_>,
    owned: &Owned,
    past: &Past,
    accepted: &[BoundRelease],
    Rest { lacking, filtered, ungranted }: Rest<'_>,
) -> Vec<Unaccepted> {
    if lacking.is_empty() && filtered.is_empty() && ungranted.is_empty() {
        return Vec::new();
    }
    // If no earlier chart is known, every chart in use counts.
    let installed = match past.installation() {
        Some(installation) => installation.releases.iter().map(|it| (*it.repository).into()).collect(),
        None => owned.repositories_in_use(view),
    };
    let is_installed = |release: &ObjectName| installed.contains(&*repository(view, release));
    // Only a chart that is not pushed has it. So no cluster runs it, and it can give way to any rival.
    let is_only_pending = |release: &ObjectName| {
        let (path, pushed) = (repository(view, release), past.pushed_entries());
        is_installed(release)
            && pushed.is_some_and(|entries| !entries.iter().any(|it| *it.repository == path))
    };
    let accepted: BTreeSet<&ObjectName> = accepted.iter().map(|bound| &bound.release.meta.name).collect();
    let outranks = |one: &ObjectName, other: &ObjectName| {
        let both = view.cache.releases.get(one).zip(view.cache.releases.get(other));
        both.is_some_and(|(one, other)| rivals::outranks(view, one, other))
    };

    let mut found: BTreeMap<&ObjectName, (&ObjectName, Treatment)> = BTreeMap::new();
    for (binding, lack) in lacking {
        let sentence = lack.sentence().to_owned();
        let standing = match lack {
            _ if lack.is_awaited(view, &binding.release) => Treatment::Awaited,
            Lack::Object(_) | Lack::Decision(_) => Treatment::Held(Cause::Missing, sentence),
            Lack::Stage(_) => Treatment::NotReached(sentence),
            Lack::Place(_) if !is_installed(&binding.release) => {
                Treatment::Held(Cause::NotAccepted, sentence)
            }
            Lack::Permission(_) | Lack::Place(_) => Treatment::Held(Cause::OutsideLimits, sentence),
        };
        found.entry(&binding.release).or_insert((&binding.meta.name, standing));
    }
    for Filtered { binding, reason } in filtered {
        let Some(release) = view.cache.release_bindings.get(binding).map(|it| &it.release) else { continue };
        let rival = reason.rival(release);
        // A rival that is filtered itself must not cost a running workload.
        let takes_part =
            |rival| accepted.contains(rival) || lacking.iter().any(|(it, _)| it.release == *rival);
        let winner = rival.filter(|rival| outranks(rival, release) || is_only_pending(release));
        let winner = winner.filter(|winner| !is_installed(release) || takes_part(*winner));
        match winner {
            // It is bound twice, and its other binding decides.
            _ if rival == Some(release) => {}
            Some(winner) => drop(found.insert(release, (binding, Treatment::GivesWay(winner.clone())))),
            None => drop(
                found.entry(release).or_insert((binding, refused(reason, release, is_installed(release)))),
            ),
        }
    }
    // The resolver names only one rival, and none for a Release without a version that does not run.
    for (release, (_, standing)) in
        found.iter_mut().filter(|(_, (_, it))| !matches!(it, Treatment::GivesWay(_)))
    {
        if let Some(&winner) = accepted.iter().find(|it| rivals::displaces(view, it, release)) {
            *standing = Treatment::GivesWay(winner.clone());
        }
    }
    for binding in ungranted.iter().filter(|binding| is_installed(&binding.release)) {
        let sentence = format!(
            "ReleaseBinding {} has lost its ReferenceGrant: grant ReleaseBinding to Target again, or delete the \
             ReleaseBinding to uninstall Release {}",
            binding.meta.name, binding.release
        );
        found
            .entry(&binding.release)
            .or_insert((&binding.meta.name, Treatment::Held(Cause::Missing, sentence)));
    }
    let found = found.into_iter().filter(|(release, _)| !accepted.contains(release));
    let unaccepted = found.map(|(release, (binding, standing))| Unaccepted {
        binding: binding.clone(),
        release: release.clone(),
        repository: repository(view, release),
        standing,
        names: view.cache.releases.get(release).map(|it| Names::of(view, it)).unwrap_or_default(),
    });
    unaccepted.collect()
}

/// Returns the standing of a Release that is filtered, and has no rival with a higher priority.
fn refused(reason: &FilterReason, release: &ObjectName, is_installed: bool) -> Treatment {
    let advice = match reason {
        FilterReason::UniqueName { .. } | FilterReason::Selector { .. } => String::new(),
        _ if is_installed => format!(
            ". Release {release} is installed, so its workload stays: correct one of them, take one off the Target, or \
             give the Release that stays a higher priority"
        ),
        FilterReason::Duplicate { .. } => {
            ". To run both, create this Release again with a spec.uniqueName of its own. To replace the other, raise spec.priority"
                .to_owned()
        }
        FilterReason::AntiAffinity { .. } => ". To replace the other Release, raise spec.priority".to_owned(),
    };
    Treatment::Held(
        if is_installed { Cause::NoLongerAccepted } else { Cause::NotAccepted },
        format!("{reason}{advice}"),
    )
}
