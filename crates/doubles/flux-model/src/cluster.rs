//! The HelmReleases of a cluster, and how helm-controller reconciles them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::Value;

use crate::chart::{BOOTSTRAP, BootstrapValues, Chart, Entry, ReleaseValues, middle_name, object_name};
use crate::event::{Cause, Event, HelmName, Workload};
use crate::guard::{self, Refusal};
use crate::{Charts, Reference};

/// A cluster with the objects that `solar-controller bootstrap` prints.
#[derive(Clone, Debug)]
pub struct Cluster {
    /// The namespace of all HelmReleases.
    namespace: String,
    bootstrap: Option<Bootstrap>,
    /// The middle and inner HelmReleases by name.
    objects: BTreeMap<String, HelmRelease>,
    /// The Helm releases that no HelmRelease manages.
    plain: BTreeMap<HelmName, Workload>,
    /// The uninstalled workloads of which some kinds have stayed.
    remains: BTreeMap<HelmName, Workload>,
    installations: u64,
    /// Why the charts of workloads could not be fetched in the last call, by unique name.
    unfetched: BTreeMap<String, String>,
    /// Whether a person has chosen the version of the bootstrap chart.
    is_pinned: bool,
    refusal: Option<Refusal>,
    /// The events of the current call.
    events: Vec<Event>,
}

/// A middle HelmRelease with its workload.
#[derive(Clone, Copy, Debug)]
pub struct Release<'a> {
    /// Its key in the bootstrap chart.
    pub unique_name: &'a str,
    /// The digest of the release chart that the bootstrap chart names.
    pub wanted: Option<&'a str>,
    /// The digest of the installed release chart.
    pub installed: Option<&'a str>,
    /// The workload, if it runs as the installed release chart describes it.
    pub workload: Option<&'a Workload>,
    /// Whether the bootstrap chart passes values to it.
    pub has_target_values: bool,
    /// The unique name of the first dependency that is not current and ready.
    pub waits_for: Option<&'a str>,
    /// Whether the HelmRelease of its workload is suspended, so that the workload stays if the release is dropped.
    pub is_handed_over: bool,
}

/// The installed bootstrap chart.
#[derive(Clone, Debug)]
struct Bootstrap {
    tgz: Vec<u8>,
    chart: String,
    version: Option<u64>,
    /// Its Target, from template 5 on.
    target: Option<String>,
    /// The unique name for each of its HelmReleases.
    middles: BTreeMap<String, String>,
}

/// After a name collision, `spec` and `installed` can belong to different levels.
#[derive(Clone, Debug)]
struct HelmRelease {
    spec: Spec,
    installed: Option<Installed>,
}

/// What the last chart has written to a HelmRelease and its OCIRepository.
#[derive(Clone, Debug)]
enum Spec {
    Middle(Arc<Middle>),
    Inner(Inner),
}

#[derive(Debug)]
struct Middle {
    unique_name: String,
    entry: Entry,
    userdata: Arc<str>,
    /// The unique name and the middle HelmRelease of each dependency that the bootstrap chart contains.
    dependencies: Vec<(String, String)>,
}

#[derive(Clone, Debug)]
struct Inner {
    /// The name of the middle HelmRelease.
    owner: String,
    middle: Arc<Middle>,
    chart: Arc<Chart<ReleaseValues>>,
    values: Arc<Value>,
    /// The unique name of the dependency that was not ready at the last reconcile.
    waits_for: Option<String>,
}

/// The Helm release of a HelmRelease.
#[derive(Clone, Debug)]
enum Installed {
    /// A release chart, with the name and the spec of the HelmRelease that it contains.
    ReleaseChart(String, Inner),
    Workload(Box<Deployed>),
}

#[derive(Clone, Debug)]
struct Deployed {
    name: HelmName,
    workload: Workload,
    patches: Value,
    /// The charts through which it has come, the oldest first. Those after the current one were undone.
    trail: Vec<Reference>,
}

impl Deployed {
    /// Returns its trail once it runs `chart`. A new chart replaces the undone charts.
    fn trail_with(&self, chart: &Reference) -> Vec<Reference> {
        if self.trail.contains(chart) {
            return self.trail.clone();
        }
        let earlier = self.trail.iter().take_while(|it| **it != self.workload.reference);
        earlier.chain([&self.workload.reference, chart]).cloned().collect()
    }
}

impl HelmRelease {
    fn deployed(&self) -> Option<&Deployed> {
        match self.installed.as_ref()? {
            Installed::Workload(deployed) => Some(deployed),
            Installed::ReleaseChart(..) => None,
        }
    }
}

impl Installed {
    fn chart_name(&self) -> &str {
        match self {
            Self::ReleaseChart(_, inner) => &inner.chart.name,
            Self::Workload(deployed) => &deployed.workload.chart,
        }
    }

    /// Returns the name of the HelmRelease whose chart has asked for this release.
    fn owner(&self) -> &str {
        match self {
            Self::ReleaseChart(..) => BOOTSTRAP,
            Self::Workload(deployed) => &deployed.workload.owner,
        }
    }
}

/// A cluster whose HelmReleases are in `flux-system`.
impl Default for Cluster {
    fn default() -> Self {
        Self::in_namespace("flux-system")
    }
}

impl Cluster {
    /// Returns an empty cluster whose HelmReleases are in `namespace`. Workloads without a target namespace run there.
    pub fn in_namespace(namespace: &str) -> Self {
        Self {
            namespace: namespace.to_owned(),
            bootstrap: None,
            objects: BTreeMap::new(),
            plain: BTreeMap::new(),
            remains: BTreeMap::new(),
            installations: 0,
            unfetched: BTreeMap::new(),
            is_pinned: false,
            refusal: None,
            events: Vec::new(),
        }
    }

    /// Returns the workloads that Flux manages, ordered by the names of their HelmReleases.
    pub fn workloads(&self) -> impl Iterator<Item = &Workload> {
        self.objects.values().filter_map(|object| Some(&object.deployed()?.workload))
    }

    /// Returns all running workloads, including workloads that were handed over or installed with [`Self::install_plain`].
    pub fn helm_releases(&self) -> impl Iterator<Item = (&HelmName, &Workload)> {
        let managed = self.objects.values().filter_map(HelmRelease::deployed);
        managed.map(|deployed| (&deployed.name, &deployed.workload)).chain(&self.plain)
    }

    /// Returns the uninstalled workloads whose [kept kinds](Workload::kept_kinds) are still there.
    pub fn remains(&self) -> impl Iterator<Item = (&HelmName, &Workload)> {
        self.remains.iter()
    }

    /// Installs a workload without a bootstrap chart, as `helm install` does. It gets a UID and the first revision.
    pub fn install_plain(&mut self, name: HelmName, workload: Workload) {
        self.installations += 1;
        self.plain.insert(name, Workload { uid: self.installations, revision: 1, ..workload });
    }

    /// Pins the OCIRepository of the bootstrap chart to a tag, or lets it follow the highest version again. Only a pinned
    /// cluster goes back to a lower version.
    pub fn pin(&mut self, is_pinned: bool) {
        self.is_pinned = is_pinned;
    }

    /// Returns why the guard has refused the chart of the last [`Self::install`].
    pub fn refusal(&self) -> Option<&Refusal> {
        self.refusal.as_ref()
    }

    /// Returns the version of the installed bootstrap chart.
    pub fn version(&self) -> Option<u64> {
        self.bootstrap.as_ref()?.version
    }

    /// Returns the releases of the installed bootstrap chart.
    pub fn releases(&self) -> impl Iterator<Item = Release<'_>> {
        self.objects.values().filter_map(|object| self.release(object))
    }

    /// Returns why [`Charts::fetch`] has failed for the release `unique_name` in the last [`Self::install`].
    pub fn fetch_failure(&self, unique_name: &str) -> Option<&str> {
        self.unfetched.get(unique_name).map(String::as_str)
    }

    fn release<'a>(&'a self, object: &'a HelmRelease) -> Option<Release<'a>> {
        let Spec::Middle(middle) = &object.spec else { return None };
        let installed = match &object.installed {
            Some(Installed::ReleaseChart(name, inner)) => Some((name, inner)),
            Some(Installed::Workload(_)) | None => None,
        };
        let workload = installed.and_then(|(name, inner)| {
            self.workload(name)
                .filter(|it| it.values == inner.values && it.reference == inner.chart.values.chart.reference)
        });
        Some(Release {
            unique_name: &middle.unique_name,
            wanted: middle.entry.reference.digest.as_deref(),
            installed: installed.and_then(|(_, inner)| inner.middle.entry.reference.digest.as_deref()),
            workload,
            has_target_values: !middle.entry.target_values.is_empty(),
            waits_for: installed.and_then(|(_, inner)| inner.waits_for.as_deref()),
            is_handed_over: installed.is_some_and(|(_, inner)| inner.middle.entry.hands_over()),
        })
    }

    /// Installs a packaged bootstrap chart or upgrades to it, and returns what has happened, in order.
    ///
    /// A release chart is only pulled if its URL or digest has changed. A call with the installed chart only repeats
    /// what has failed or waits. Where the real Flux has a race, the model takes the order that deletes more.
    pub fn install(&mut self, bootstrap: &[u8], charts: &impl Charts) -> Vec<Event> {
        self.unfetched.clear();
        self.refusal = None;
        let is_installed = self.bootstrap.as_ref().is_some_and(|installed| installed.tgz == bootstrap);
        let obsolete = if is_installed { Vec::new() } else { self.upgrade_bootstrap(bootstrap) };
        let middles = self.bootstrap.iter().flat_map(|installed| installed.middles.keys());
        let mut pending: BTreeSet<String> = middles.cloned().collect();
        while let Some(name) = pending.pop_first() {
            self.reconcile_middle(&name, &mut pending, charts);
        }
        for (name, cause) in obsolete {
            self.delete(&name, BOOTSTRAP, cause);
        }
        std::mem::take(&mut self.events)
    }

    /// Writes the middle HelmReleases of a chart. Returns the HelmReleases that only the previous chart has.
    fn upgrade_bootstrap(&mut self, tgz: &[u8]) -> Vec<(String, Cause)> {
        let Some(chart) = Chart::<BootstrapValues>::read(tgz) else {
            self.fail(BOOTSTRAP, "");
            return Vec::new();
        };
        // This happens before the templates run, so the guard cannot prevent it.
        if let Some(renamed) = self.bootstrap.take_if(|installed| installed.chart != chart.name) {
            for name in renamed.middles.keys() {
                self.delete(name, BOOTSTRAP, Cause::IdentityChanged);
            }
        }
        self.refusal = guard::check(&chart, &self.as_the_guard_sees_it(), self.is_pinned);
        if let Some(refusal) = &self.refusal {
            let identities = match refusal {
                Refusal::OtherNames(identities) => identities.clone(),
                Refusal::LowerVersion(_) | Refusal::NoRecord(_) => BTreeMap::new(),
            };
            self.events.push(Event::Refused { identities });
            return Vec::new();
        }

        let Chart { name: chart, version, target, values } = chart;
        let target = (!values.record.is_null()).then_some(target);
        let userdata: Arc<str> = values.userdata.into();
        let names: BTreeMap<String, String> =
            values.releases.iter().map(|(it, entry)| (it.clone(), middle_name(it, entry))).collect();
        let mut middles = BTreeMap::new();
        for (unique_name, entry) in values.releases {
            let name = middle_name(&unique_name, &entry);
            middles.insert(name.clone(), unique_name.clone());
            let dependencies =
                entry.depends_on().filter_map(|it| Some((it.to_owned(), names.get(it)?.clone())));
            let dependencies = dependencies.collect();
            let middle = Middle { unique_name, entry, userdata: userdata.clone(), dependencies };
            self.write(&name, Spec::Middle(Arc::new(middle)));
        }
        let previous = self.bootstrap.take().into_iter().flat_map(|previous| previous.middles);
        let obsolete = previous.filter(|(name, _)| !middles.contains_key(name)).map(|(name, unique_name)| {
            (name, if names.contains_key(&unique_name) { Cause::IdentityChanged } else { Cause::Removed })
        });
        let obsolete = obsolete.collect();
        self.bootstrap = Some(Bootstrap { tgz: tgz.to_vec(), chart, version, target, middles });
        obsolete
    }

    fn as_the_guard_sees_it(&self) -> guard::Installed<'_> {
        let middles = self.objects.iter().filter_map(|(name, object)| match &object.spec {
            Spec::Middle(middle) => Some(guard::Running {
                name,
                unique_name: &middle.unique_name,
                identity: middle.entry.identity.as_deref(),
                chart: object.installed.as_ref().map(Installed::chart_name),
            }),
            Spec::Inner(_) => None,
        });
        guard::Installed {
            version: self.version(),
            target: self.bootstrap.as_ref().and_then(|installed| installed.target.as_deref()),
            middles: middles.collect(),
        }
    }

    /// Reconciles a middle HelmRelease, after those of its dependencies that are still `pending`.
    fn reconcile_middle(&mut self, name: &str, pending: &mut BTreeSet<String>, charts: &impl Charts) {
        let Some(HelmRelease { spec: Spec::Middle(middle), .. }) = self.objects.get(name) else { return };
        let middle = middle.clone();
        for (_, dependency) in &middle.dependencies {
            if pending.remove(dependency) {
                self.reconcile_middle(dependency, pending, charts);
            }
        }
        let previous = match self.objects.get(name).and_then(|object| object.installed.as_ref()) {
            Some(Installed::ReleaseChart(inner_name, inner)) => Some((inner_name.clone(), inner.clone())),
            Some(Installed::Workload(_)) | None => None,
        };
        let Some((mut inner, is_upgrade)) =
            render(name, &middle, previous.as_ref().map(|(_, inner)| inner), charts)
        else {
            return self.fail(name, &middle.entry.url);
        };
        self.uninstall_if_changed(name, BOOTSTRAP, &inner.chart.name, &self.namespace.clone(), None);
        let awaited = middle.dependencies.iter().find(|(_, dependency)| !self.is_ready(dependency, charts));
        inner.waits_for = awaited.map(|(unique_name, _)| unique_name.clone());

        let inner_name = object_name(name, &inner.chart.values.component.name);
        let kept = self.set_installed(name, Installed::ReleaseChart(inner_name.clone(), inner.clone()));
        let is_own = |object: &HelmRelease| matches!(&object.spec, Spec::Inner(inner) if inner.owner == name);
        // Without an upgrade, Helm does not take back a HelmRelease that another chart has overwritten or deleted.
        if is_upgrade || self.objects.get(&inner_name).is_some_and(is_own) {
            self.write(&inner_name, Spec::Inner(inner.clone()));
            self.reconcile_inner(&inner_name, &inner, charts);
        }
        if let Some(Installed::ReleaseChart(obsolete, _)) = kept
            && obsolete != inner_name
        {
            self.delete(&obsolete, name, Cause::IdentityChanged);
        }
    }

    /// Returns whether the workload of a middle HelmRelease is what the bootstrap chart asks for, and is ready.
    fn is_ready(&self, middle: &str, charts: &impl Charts) -> bool {
        let release = self.objects.get(middle).and_then(|object| self.release(object));
        let current = release.filter(|it| it.installed == it.wanted && it.waits_for.is_none());
        current.and_then(|it| it.workload).is_some_and(|workload| charts.is_ready(workload))
    }

    fn reconcile_inner(&mut self, name: &str, inner: &Inner, charts: &impl Charts) {
        if inner.waits_for.is_some() || inner.middle.entry.hands_over() {
            return;
        }
        let ReleaseValues { chart: source, target_namespace, settings, .. } = &inner.chart.values;
        let secret = source.pull_secret.as_deref().filter(|name| !name.is_empty());
        if let Err(why) = charts.fetch(&source.url, &source.reference, secret) {
            self.unfetched.insert(inner.middle.unique_name.clone(), why);
            return self.fail(name, &source.url);
        }
        let has_source =
            |url: &str, reference: &Reference| url == source.url && *reference == source.reference;
        let known = self.workload(name).filter(|running| has_source(&running.url, &running.reference));
        let known = known.map(|running| running.chart.clone());
        let Some(chart) = known.or_else(|| charts.workload_chart(&source.url, &source.reference)) else {
            return self.fail(name, &source.url);
        };
        let namespace = target_namespace.as_ref().unwrap_or(&self.namespace).clone();
        let helm = &settings["helm"];
        let helm_name = HelmName {
            storage_namespace: helm["storageNamespace"].as_str().unwrap_or(&self.namespace).to_owned(),
            release_name: helm["releaseName"].as_str().unwrap_or(name).to_owned(),
        };
        self.uninstall_if_changed(name, &inner.owner, &chart, &namespace, Some(&helm_name));

        let mut workload = Workload {
            helm_release: name.to_owned(),
            owner: inner.owner.clone(),
            unique_name: inner.middle.unique_name.clone(),
            release_chart: inner.middle.entry.url.clone(),
            namespace,
            chart,
            url: source.url.clone(),
            reference: source.reference.clone(),
            values: inner.values.clone(),
            uid: self.installations + 1,
            revision: 1,
            kept_kinds: serde_json::from_value(helm["keep"].clone()).unwrap_or_default(),
            crds: source.reference.clone(),
        };
        let mut trail = vec![source.reference.clone()];
        // Both become patches of the HelmRelease.
        let wanted = Value::from([helm["keep"].clone(), helm["patches"].clone()]);
        if let Some(deployed @ Deployed { workload: running, patches, .. }) = self.deployed(name) {
            trail = deployed.trail_with(&source.reference);
            let replaces_crds = helm["crds"].as_str().is_none_or(|it| it == "CreateReplace");
            if !replaces_crds || trail.last() != Some(&source.reference) {
                workload.crds = running.crds.clone();
            }
            (workload.uid, workload.revision) = (running.uid, running.revision);
            if !has_source(&running.url, &running.reference)
                || running.values != workload.values
                || *patches != wanted
            {
                workload.revision += 1;
                self.events.push(Event::Upgraded(workload.clone()));
            }
        } else if let Some(adopted) = self.plain.remove(&helm_name) {
            (workload.uid, workload.revision) = (adopted.uid, adopted.revision + 1);
            self.events.push(Event::Upgraded(workload.clone()));
        } else {
            self.displace(&helm_name);
            self.remains.remove(&helm_name);
            self.installations += 1;
            self.events.push(Event::Installed(workload.clone()));
        }
        let deployed = Deployed { name: helm_name, workload, patches: wanted, trail };
        self.set_installed(name, Installed::Workload(Box::new(deployed)));
    }

    /// Takes a Helm release from the HelmRelease that has it. The upgrade to another workload deletes its objects.
    fn displace(&mut self, name: &HelmName) {
        let holder = self.objects.values_mut().find(|it| it.deployed().is_some_and(|it| it.name == *name));
        if let Some(Installed::Workload(lost)) = holder.and_then(|holder| holder.installed.take()) {
            self.events.push(Event::Uninstalled(lost.workload, Cause::NameCollision));
        }
    }

    fn deployed(&self, name: &str) -> Option<&Deployed> {
        self.objects.get(name)?.deployed()
    }

    fn workload(&self, name: &str) -> Option<&Workload> {
        Some(&self.deployed(name)?.workload)
    }

    /// Creates a HelmRelease, or overwrites its spec.
    fn write(&mut self, name: &str, spec: Spec) {
        if let Some(object) = self.objects.get_mut(name) {
            object.spec = spec;
        } else {
            self.objects.insert(name.to_owned(), HelmRelease { spec, installed: None });
        }
    }

    /// Returns the previous release.
    fn set_installed(&mut self, name: &str, installed: Installed) -> Option<Installed> {
        self.objects.get_mut(name)?.installed.replace(installed)
    }

    /// Uninstalls the release of a HelmRelease if it has another owner, chart name, namespace or name than these.
    fn uninstall_if_changed(
        &mut self,
        name: &str,
        owner: &str,
        chart: &str,
        namespace: &str,
        helm_name: Option<&HelmName>,
    ) {
        let is_renamed = self.deployed(name).is_some_and(|running| Some(&running.name) != helm_name);
        // The objects of release charts state their namespace, so Helm always finds them.
        let moved = self.workload(name).filter(|running| running.namespace != namespace).cloned();
        let is_changed = |it: &mut Installed| {
            it.owner() != owner || it.chart_name() != chart || is_renamed || moved.is_some()
        };
        let Some(object) = self.objects.get_mut(name) else { return };
        if let Some(installed) = object.installed.take_if(is_changed) {
            self.uninstall(name, installed, owner, Cause::IdentityChanged);
            self.events.extend(moved.map(Event::LeftBehind));
        }
    }

    /// Deletes a HelmRelease because the chart of `by` no longer contains it. Helm does not check who wrote it last.
    fn delete(&mut self, name: &str, by: &str, cause: Cause) {
        let (is_suspended, is_kept) = match self.objects.get(name).map(|object| &object.spec) {
            Some(Spec::Inner(inner)) => {
                (inner.middle.entry.hands_over(), inner.chart.values.settings["deletionPolicy"] == "Keep")
            }
            Some(Spec::Middle(_)) | None => (false, false),
        };
        // It has Helm's annotation against deletion until it is handed over.
        if is_kept && !is_suspended {
            return;
        }
        match self.objects.remove(name).and_then(|object| object.installed) {
            Some(Installed::Workload(left)) if is_suspended => {
                self.plain.insert(left.name, left.workload);
            }
            Some(installed) => self.uninstall(name, installed, by, cause),
            None => {}
        }
    }

    fn uninstall(&mut self, name: &str, installed: Installed, by: &str, cause: Cause) {
        let cause = if installed.owner() == by { cause } else { Cause::NameCollision };
        match installed {
            Installed::ReleaseChart(inner_name, _) => self.delete(&inner_name, name, cause),
            Installed::Workload(deployed) => {
                if !deployed.workload.kept_kinds.is_empty() {
                    self.remains.insert(deployed.name, deployed.workload.clone());
                }
                self.events.push(Event::Uninstalled(deployed.workload, cause));
            }
        }
    }

    fn fail(&mut self, name: &str, url: &str) {
        self.events.push(Event::Failed { helm_release: name.to_owned(), url: url.to_owned() });
    }
}

/// Returns the inner HelmRelease in the release chart of `middle`, and whether Helm has to install or upgrade that chart.
/// Returns `None` if the chart cannot be pulled or read.
fn render(
    name: &str,
    middle: &Arc<Middle>,
    previous: Option<&Inner>,
    charts: &impl Charts,
) -> Option<(Inner, bool)> {
    let entry = &middle.entry;
    let previous = previous
        .filter(|it| it.middle.entry.url == entry.url && it.middle.entry.reference == entry.reference);
    let chart = match previous {
        Some(previous) => previous.chart.clone(),
        None => Arc::new(Chart::read(&charts.pull(&entry.url, &entry.reference)?)?),
    };
    let previous = previous.filter(|it| it.middle.entry.target_values == entry.target_values);
    let values = match previous {
        Some(previous) => previous.values.clone(),
        None => Arc::new(chart.values.effective(&entry.target_values)?),
    };
    let is_upgrade = previous
        .is_none_or(|it| it.middle.userdata != middle.userdata || it.middle.entry.settings != entry.settings);
    Some((
        Inner { owner: name.to_owned(), middle: middle.clone(), chart, values, waits_for: None },
        is_upgrade,
    ))
}
