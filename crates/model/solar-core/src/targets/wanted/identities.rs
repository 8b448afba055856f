//! Decides under which identity each release runs, and which changes Flux could not make in place.
//!
//! A workload gets its [`Identity`] with its first chart, and keeps it until its Release is unbound. A release continues the
//! workload of the same Release, or else the workload with its unique name, or else the one with its Helm release. A
//! Release that is bound again takes the identity in the record of its removal.

use std::collections::{BTreeMap, BTreeSet};

use solar_api::WorkloadSettings;

use crate::charts::layout;
use crate::naming::fit::fit;
use crate::naming::identity::{FLUX_NAMESPACE, Identity, Workload, is_same_namespace};
use crate::naming::object::ObjectName;
use crate::render_task::{InstalledRelease, RemovedRelease};
use crate::store::memo::Memo;

/// The longest name in an identity.
const MAX_NAME: usize = 63;
/// The longest name of a Helm release.
const MAX_RELEASE_NAME: usize = 53;

/// An accepted release.
#[derive(Clone, Copy, Debug, Hash)]
pub struct Claim<'a> {
    /// The Release.
    pub release: &'a ObjectName,
    /// Its unique name.
    pub unique_name: &'a str,
    /// Its [chart path](layout).
    pub repository: &'a str,
    /// Whether it has `spec.chart`, so that a new workload gets the names that `helm install` would give it.
    pub has_chart: bool,
    /// The workload that its spec describes.
    pub workload: Workload<'a>,
}

/// The identity of an accepted release.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Assigned {
    /// The whole identity as text.
    pub identity: String,
    /// The name of its release chart.
    pub release_chart: String,
    /// The component in the name of the workload's HelmRelease.
    pub component: String,
    /// The namespace of the workload; empty for that of Flux.
    pub namespace: String,
    /// Whether its Release has left this workload as a plain Helm release before, so that it may take it again.
    pub was_kept: bool,
}

/// A change that would make Flux uninstall a workload, or that it cannot apply.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Hold {
    /// The workload runs in another namespace.
    #[error(
        "Release {release} would move the workload {unique_name} to another namespace, which Flux cannot do in place: set \
         spec.targetNamespace to {running:?}, or take all Releases with this unique name off the Target until the cluster has \
         uninstalled it"
    )]
    Namespace {
        /// The Release.
        release: ObjectName,
        /// Its unique name.
        unique_name: String,
        /// The namespace in which the workload runs.
        running: String,
    },
    /// The workload has a chart with another name.
    #[error(
        "Release {release} would replace the chart {running} of the workload {unique_name} with the chart {wanted}, which \
         Flux cannot do in place: let spec.componentVersionRef name a version of the chart {running}, or take all \
         Releases with this unique name off the Target until the cluster has uninstalled it. If it is the same chart, set helm.name of its \
         resource to {running}"
    )]
    Chart {
        /// The Release.
        release: ObjectName,
        /// Its unique name.
        unique_name: String,
        /// The chart of the workload.
        running: String,
        /// The chart of the Release.
        wanted: String,
    },
    /// The Helm release of the workload has another name, or is stored in another namespace.
    #[error(
        "Release {release} would change spec.helm.{field} of the workload {unique_name}, which Flux cannot do in place: \
         {}, or take all Releases with this unique name off the Target until the cluster has removed it",
        if running.is_empty() { "remove the field".to_owned() } else { format!("set it to {running:?}") }
    )]
    HelmRelease {
        /// The Release.
        release: ObjectName,
        /// Its unique name.
        unique_name: String,
        /// `releaseName` or `storageNamespace`.
        field: &'static str,
        /// The value with which the workload runs.
        running: String,
    },
    /// The Target lacks the workload, and the Targets that run it hold the Release back.
    #[error("The Targets that run the workload hold this edit back, so no other Target installs it. {0}")]
    Elsewhere(Box<Hold>),
    /// Two Releases need the same Helm release.
    #[error(
        "Releases {first} and {second} both use the Helm release {name} in namespace {namespace}, so each would \
         uninstall the other: change spec.helm.releaseName or spec.helm.storageNamespace of the one that does not run"
    )]
    SameHelmRelease {
        /// One Release.
        first: ObjectName,
        /// The other Release.
        second: ObjectName,
        /// The namespace in which Helm stores the release.
        namespace: String,
        /// The name of the Helm release.
        name: String,
    },
    /// Two Releases want different values for one label of a namespace.
    #[error(
        "Releases {first} and {second} set different values for the label {key} of namespace {namespace}: correct \
         spec.helm.namespaceLabels in one of them"
    )]
    NamespaceLabel {
        /// One Release.
        first: ObjectName,
        /// The other Release.
        second: ObjectName,
        /// The namespace of both workloads.
        namespace: String,
        /// The key of the label.
        key: String,
    },
    /// Releases depend on each other.
    #[error(
        "Releases depend on each other in a cycle, {}: remove one of them from spec.dependsOn",
        .0.iter().chain(.0.first()).map(ToString::to_string).collect::<Vec<_>>().join(" -> ")
    )]
    Cycle(Vec<ObjectName>),
    /// Two Releases have a workload each, and now the same unique name.
    #[error(
        "Release {release} now shares the unique name {unique_name} with another Release, and both run, so Flux would \
         uninstall one of them: correct spec.uniqueName or spec.componentVersionRef, or take one of them off the Target"
    )]
    Displaced {
        /// The Release that would be uninstalled.
        release: ObjectName,
        /// The unique name of both.
        unique_name: String,
    },
    /// A held workload still has the unique name.
    #[error(
        "Release {release} needs the unique name {unique_name}, which the workload of Release {holder} keeps while it is \
         held: correct that Release, or take it off the Target"
    )]
    NameInUse {
        /// The Release that waits.
        release: ObjectName,
        /// Its unique name.
        unique_name: String,
        /// The held Release.
        holder: ObjectName,
    },
    /// Two workloads need the same HelmRelease, because an earlier template has allowed that.
    #[error(
        "Releases {first} and {second} both use the HelmRelease that ends in {name}, so each would uninstall the other: \
         take one of them off the Target until the cluster has uninstalled it"
    )]
    SameName {
        /// One Release.
        first: ObjectName,
        /// The other Release.
        second: ObjectName,
        /// The end of the HelmRelease's name.
        name: String,
    },
    /// An annotation states no identity.
    #[error(
        "The annotation {}{unique_name} is not an identity: copy it from the message of the HelmRelease bootstrap, or \
         remove it",
        solar_api::names::IDENTITY_ANNOTATION_PREFIX
    )]
    Annotation {
        /// The unique name in its key.
        unique_name: String,
    },
    /// The cluster has bootstrap charts with another name.
    #[error(
        "The bootstrap chart would be renamed from {running} to {wanted}, so Flux would uninstall all workloads: correct \
         spec.formerNames, which begins with the name of the cluster's first Target. If no cluster has installed \
         {running}, delete this Target and create it again, with its own name in spec.formerNames if it has no other"
    )]
    BootstrapName {
        /// The name of the earlier charts.
        running: String,
        /// The name that follows from the spec.
        wanted: String,
    },
}

impl Hold {
    /// Returns the Release that a user has to change, unless it is the Target.
    pub fn release(&self) -> Option<&ObjectName> {
        match self {
            Self::Namespace { release, .. }
            | Self::Chart { release, .. }
            | Self::Displaced { release, .. }
            | Self::NameInUse { release, .. }
            | Self::HelmRelease { release, .. }
            | Self::SameHelmRelease { second: release, .. }
            | Self::NamespaceLabel { second: release, .. }
            | Self::SameName { second: release, .. } => Some(release),
            Self::Elsewhere(hold) => hold.release(),
            Self::Cycle(releases) => releases.first(),
            Self::Annotation { .. } | Self::BootstrapName { .. } => None,
        }
    }
}

/// What is known about a cluster.
#[derive(Clone, Copy, Debug)]
pub struct Running<'a> {
    /// The releases in its last bootstrap charts.
    pub releases: &'a [InstalledRelease],
    /// The chart paths of the Releases that are bound without a claim. No other Release continues their workloads.
    pub reserved: &'a [&'a str],
    /// The records of removals, the oldest first.
    pub removed: &'a [RemovedRelease],
    /// The identities that a user has stated, by unique name. They take precedence.
    pub stated: &'a [(Box<str>, Box<str>)],
}

/// The result of [`assign`].
#[derive(Clone, Debug, PartialEq)]
pub struct Identities {
    /// The result for each claim, in their order.
    pub assigned: Vec<Result<Assigned, Hold>>,
    /// For each claim, the position of the installed release that it continues.
    pub continued: Vec<Option<usize>>,
}

/// The origin of a claim's identity.
enum Origin<'a> {
    /// The claim continues a workload.
    Continued(Identity<'a>),
    /// The claim starts a workload, or takes one up that was removed with this identity.
    New(Option<Identity<'a>>),
    /// A user has stated something that is no identity.
    Invalid,
}

/// Returns an identity for each of `claims`. If the names of new workloads collide, the earlier claim keeps its name.
pub fn assign<'a>(running: Running<'a>, claims: &[Claim<'a>]) -> Identities {
    static ASSIGNED: Memo<Identities, 64> = Memo::new();
    let Running { releases, reserved, removed, stated } = running;
    let releases: Vec<_> = releases
        .iter()
        .map(|it| (&it.name, &it.repository, &it.identity, it.presence().is_dropped()))
        .collect();
    let removed: Vec<_> = removed.iter().map(|it| (it.release(), it.identity(), it.keep)).collect();
    ASSIGNED.of((releases, reserved, removed, stated, claims), || assign_anew(running, claims))
}

fn assign_anew<'a>(running: Running<'a>, claims: &[Claim<'a>]) -> Identities {
    let installed = running.releases;
    let continued = continued(running, claims);
    let stated: BTreeMap<&str, &str> = running.stated.iter().map(|(name, text)| (&**name, &**text)).collect();
    let records: BTreeMap<ObjectName, &RemovedRelease> =
        running.removed.iter().filter_map(|record| Some((record.release()?, record))).collect();
    let record_of = |claim: &Claim<'_>| {
        let release = (!records.is_empty()).then(|| layout::parse_release_repository(claim.repository));
        records.get(&release??).copied()
    };
    let origin = |(claim, continued): (&Claim<'a>, &Option<usize>)| {
        let recorded = continued.map(|at| &*installed[at].identity);
        match stated.get(claim.unique_name).copied().or(recorded) {
            None => Origin::New(record_of(claim).and_then(|record| claim.completed(record.identity()))),
            Some("") => Origin::New(None),
            Some(text) => claim.completed(text).map_or(Origin::Invalid, Origin::Continued),
        }
    };
    let origins: Vec<Origin<'a>> = claims.iter().zip(&continued).map(origin).collect();

    // The HelmReleases of other workloads exist until the cluster has installed a chart without them.
    let is_continued: BTreeSet<usize> = continued.iter().flatten().copied().collect();
    let others = installed.iter().zip(0..).filter(|(_, at)| !is_continued.contains(at));
    let others = others.filter_map(|(release, _)| Identity::parse(&release.identity));
    let staying = origins.iter().filter_map(|origin| match origin {
        Origin::Continued(identity) => Some(*identity),
        Origin::New(_) | Origin::Invalid => None,
    });
    let mut taken: BTreeSet<String> = others.chain(staying).flat_map(|it| it.helm_releases()).collect();
    let assigned = claims.iter().zip(origins).map(|(claim, origin)| {
        let mut assigned = match origin {
            Origin::Continued(identity) => Assigned::new(in_place(identity, claim)?, claim),
            Origin::New(former) => new_workload(claim, former, &mut taken),
            Origin::Invalid => return Err(Hold::Annotation { unique_name: claim.unique_name.to_owned() }),
        };
        assigned.was_kept = record_of(claim).is_some_and(|it| it.keep && it.identity() == assigned.identity);
        Ok(assigned)
    });
    let mut assigned: Vec<_> = assigned.collect();
    if claims.iter().any(|claim| claim.has_chart || !claim.workload.release_name.is_empty()) {
        hold_shared_releases(installed, claims, &continued, &mut assigned);
    }
    Identities { assigned, continued }
}

/// Returns the hold for a `claim` that starts a workload, if none of the workloads with the `identities` on other Targets could
/// take it in place. Otherwise no value of the field would suit all Targets.
pub fn held_elsewhere<'a>(claim: &Claim<'a>, identities: impl IntoIterator<Item = &'a str>) -> Option<Hold> {
    let identities = identities.into_iter().filter_map(|text| claim.completed(text));
    let holds: Vec<_> = identities.map(|it| in_place(it, claim).err()).collect::<Option<_>>()?;
    holds.into_iter().next().map(|hold| Hold::Elsewhere(Box::new(hold)))
}

/// Returns the hold for two of these workloads that need the same HelmRelease. No chart may contain both.
pub fn collision<'a>(workloads: impl Iterator<Item = (&'a ObjectName, &'a str)>) -> Option<Hold> {
    static COLLISIONS: Memo<Option<Hold>> = Memo::new();
    let workloads: Vec<_> = workloads.collect();
    COLLISIONS.of(&workloads, || {
        let mut users = BTreeMap::new();
        for &(release, identity) in &workloads {
            for name in Identity::parse(identity).iter().flat_map(Identity::helm_releases) {
                if let Some(first) = users.insert(name.clone(), release) {
                    return Some(Hold::SameName { first: first.clone(), second: release.clone(), name });
                }
            }
        }
        None
    })
}

/// Holds each claim back that needs the Helm release of a workload that it does not continue, or of an earlier claim.
fn hold_shared_releases(
    installed: &[InstalledRelease],
    claims: &[Claim<'_>],
    continued: &[Option<usize>],
    assigned: &mut [Result<Assigned, Hold>],
) {
    let needs = |identity: &str| {
        let identity = Identity::parse(identity)?;
        let own = (identity.workload?.storage().to_owned(), identity.release_name());
        Some([(FLUX_NAMESPACE.to_owned(), identity.release_chart_object()), own])
    };
    let mut users = BTreeMap::new();
    for (at, release) in installed.iter().enumerate().filter(|(_, release)| !release.presence().is_dropped())
    {
        for needed in needs(&release.identity).into_iter().flatten() {
            users.entry(needed).or_insert_with(|| (Some(at), release.release()));
        }
    }
    for ((claim, continued), result) in claims.iter().zip(continued).zip(assigned) {
        let Some(needed) = result.as_ref().ok().and_then(|it| needs(&it.identity)) else { continue };
        let rival = needed.iter().find_map(|key| {
            let (at, first) = users.get(key)?;
            (at.is_none() || at != continued).then(|| (first.clone(), key.clone()))
        });
        let rival =
            rival.or_else(|| (needed[0] == needed[1]).then(|| (claim.release.clone(), needed[0].clone())));
        if let Some((first, (namespace, name))) = rival {
            *result = Err(Hold::SameHelmRelease { first, second: claim.release.clone(), namespace, name });
        } else {
            users.extend(needed.map(|key| (key, (None, claim.release.clone()))));
        }
    }
}

impl<'a> Claim<'a> {
    /// Parses an identity, and adds the workload if it lacks one. The templates that recorded none had no settings for its
    /// names.
    fn completed(&self, text: &'a str) -> Option<Identity<'a>> {
        let identity = Identity::parse(text)?;
        let unrecorded = Workload { release_name: "", storage_namespace: "", ..self.workload };
        Some(Identity { workload: identity.workload.or(Some(unrecorded)), ..identity })
    }

    /// Returns its workload with the names that it gets if it continues none.
    fn when_new(&self) -> Workload<'a> {
        let name =
            self.unique_name.get(..MAX_RELEASE_NAME).unwrap_or(self.unique_name).trim_end_matches(['-', '.']);
        if self.has_chart { with_names(self.workload, name, self.workload.namespace) } else { self.workload }
    }
}

impl Assigned {
    /// Returns the `stated` settings with the names of the identity, or `None` if they have all of them.
    pub fn complete(&self, stated: &WorkloadSettings) -> Option<WorkloadSettings> {
        let workload = Identity::parse(&self.identity)?.workload?;
        let lacking = |stated: &Option<String>, name: &str| {
            (stated.is_none() && !name.is_empty()).then(|| name.to_owned())
        };
        let name = lacking(&stated.helm.release_name, workload.release_name);
        let storage = lacking(&stated.helm.storage_namespace, workload.storage_namespace);
        (name.is_some() || storage.is_some()).then(|| {
            let never_adopts = name.is_some() && !self.was_kept;
            let mut settings = WorkloadSettings { never_adopts, ..stated.clone() };
            settings.helm.release_name = name.or(settings.helm.release_name);
            settings.helm.storage_namespace = storage.or(settings.helm.storage_namespace);
            settings
        })
    }

    fn new(identity: Identity<'_>, claim: &Claim<'_>) -> Self {
        Self {
            identity: identity.to_string(),
            release_chart: identity.release_chart.to_owned(),
            component: identity.workload.unwrap_or(claim.workload).component.to_owned(),
            namespace: identity.workload.unwrap_or(claim.workload).namespace.to_owned(),
            was_kept: false,
        }
    }
}

/// Returns for each claim the position of the installed release that it continues.
fn continued<'a>(running: Running<'a>, claims: &[Claim<'a>]) -> Vec<Option<usize>> {
    let (installed, mut continued) = (running.releases, vec![None; claims.len()]);
    let reserved: BTreeSet<&str> = running.reserved.iter().copied().collect();
    let is_free = |it: &InstalledRelease| !reserved.contains(&*it.repository);
    pair(&mut continued, (installed, |it| Some(&*it.repository)), (claims, |it| Some(it.repository)));
    pair(
        &mut continued,
        (installed, |it| is_free(it).then_some(&*it.name)),
        (claims, |it| Some(it.unique_name)),
    );
    let has = |it: &'a InstalledRelease| {
        let identity = Identity::parse(&it.identity).filter(|_| is_free(it))?;
        Some((identity.workload?.storage(), identity.release_name()))
    };
    let wants = |it: &Claim<'a>| Some((it.when_new().storage(), it.workload.release_name.to_owned()));
    pair(&mut continued, (installed, has), (claims, wants));
    continued
}

/// Gives each claim that continues nothing yet the remaining installed release with its key.
fn pair<'a, K: Ord>(
    continued: &mut [Option<usize>],
    (installed, has): (&'a [InstalledRelease], impl Fn(&'a InstalledRelease) -> Option<K>),
    (claims, wants): (&[Claim<'a>], impl Fn(&Claim<'a>) -> Option<K>),
) {
    let taken: BTreeSet<usize> = continued.iter().flatten().copied().collect();
    let remaining = installed.iter().zip(0..).filter(|(_, at)| !taken.contains(at));
    let mut by_key: BTreeMap<K, usize> = remaining.filter_map(|(it, at)| Some((has(it)?, at))).collect();
    for (claim, continued) in claims.iter().zip(continued).filter(|(_, continued)| continued.is_none()) {
        *continued = wants(claim).and_then(|key| by_key.remove(&key));
    }
}

/// Returns the identity under which `claim` upgrades the workload with `identity`.
fn in_place<'a>(identity: Identity<'a>, claim: &Claim<'a>) -> Result<Identity<'a>, Hold> {
    let running = identity.workload.unwrap_or(claim.workload);
    let wanted = with_names(claim.workload, running.release_name, running.storage_namespace);
    let (release, unique_name) = (claim.release.clone(), claim.unique_name.to_owned());
    // The chart keeps the running form, so nothing moves if Flux has another namespace than the usual one.
    if !is_same_namespace(running.namespace, wanted.namespace) {
        return Err(Hold::Namespace { release, unique_name, running: running.namespace.to_owned() });
    }
    let renamed =
        Identity { workload: Some(Workload { release_name: wanted.release_name, ..running }), ..identity };
    let helm_release = [
        ("releaseName", running.release_name, renamed.release_name() != identity.release_name()),
        (
            "storageNamespace",
            running.storage_namespace,
            running.storage_namespace != wanted.storage_namespace,
        ),
    ];
    if let Some((field, running, _)) = helm_release.into_iter().find(|(_, _, differs)| *differs) {
        return Err(Hold::HelmRelease { release, unique_name, field, running: running.to_owned() });
    }
    // A Release without a chart cannot be rendered, and its RenderTask says why.
    if running.chart != wanted.chart && !running.chart.is_empty() && !wanted.chart.is_empty() {
        let (running, wanted) = (running.chart.to_owned(), wanted.chart.to_owned());
        return Err(Hold::Chart { release, unique_name, running, wanted });
    }
    Ok(Identity { workload: Some(Workload { chart: wanted.chart, ..running }), ..identity })
}

/// Returns `workload` with these names for its Helm release, unless it states its own.
fn with_names<'a>(workload: Workload<'a>, name: &'a str, storage: &'a str) -> Workload<'a> {
    let or = |stated: &'a str, other| if stated.is_empty() { other } else { stated };
    Workload {
        release_name: or(workload.release_name, name),
        storage_namespace: or(workload.storage_namespace, storage),
        ..workload
    }
}

/// Returns the identity of a new workload, and adds its names to `taken`. It is the `former` one, unless the claim asks for
/// other names, or they are taken. Otherwise it is named after the unique name, with a number if that is taken.
fn new_workload<'a>(
    claim: &Claim<'a>,
    former: Option<Identity<'a>>,
    taken: &mut BTreeSet<String>,
) -> Assigned {
    let mut take = |identity: Identity<'_>| {
        let is_free = !identity.helm_releases().any(|name| taken.contains(&name));
        is_free.then(|| {
            taken.extend(identity.helm_releases());
            Assigned::new(identity, claim)
        })
    };
    if let Some(assigned) = former.and_then(|former| in_place(former, claim).ok()).and_then(&mut take) {
        return assigned;
    }
    let release_chart = layout::chart_name(claim.repository);
    let (mut name, mut number) = (claim.unique_name.to_owned(), 1);
    loop {
        let identity = Identity { name: &name, release_chart, workload: Some(claim.when_new()) };
        if let Some(assigned) = take(identity) {
            return assigned;
        }
        number += 1;
        name = fit(&format!("{}-{number}", claim.unique_name), MAX_NAME);
    }
}
