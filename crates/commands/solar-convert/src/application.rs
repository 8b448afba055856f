//! One application on one cluster, and all that is found out about it.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::rc::Rc;

use serde_json::{Value, json};

use crate::Options;
use crate::drift::Running;
use crate::input::{ARGO, Cluster, HELM, KUSTOMIZE, Object};
use crate::json::items;
use crate::overlay::Overlay;
use crate::provenance::Provenance;
use crate::scan::{Entry, Scan};
use crate::snapshot::Input;

/// The kinds that install something.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    HelmRelease,
    Application,
    Kustomization,
    ApplicationSet,
}

impl Kind {
    pub fn of(group: &str, kind: &str) -> Option<Self> {
        match (group, kind) {
            (HELM, "HelmRelease") => Some(Self::HelmRelease),
            (KUSTOMIZE, "Kustomization") => Some(Self::Kustomization),
            (ARGO, "Application") => Some(Self::Application),
            (ARGO, "ApplicationSet") => Some(Self::ApplicationSet),
            _ => None,
        }
    }
}

/// What becomes of an application.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fate {
    /// A Release takes its place.
    Moves,
    /// It stays with its tool, and gets a draft of a Release.
    SetAside,
    /// It only creates others, all of which go. So it goes, too.
    Retires,
    /// It only creates others or their sources, and stays.
    Creates,
    /// It installs Flux.
    IsFlux,
    /// It belongs to a Release already.
    IsOurs,
}

impl Fate {
    /// Returns whether the old object is deleted.
    pub fn goes(self) -> bool {
        matches!(self, Self::Moves | Self::Retires)
    }
}

/// Where the objects of an application come from.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Content {
    /// `spec.chart` for a published chart.
    Published(Value),
    /// The folder of a chart.
    Chart(PathBuf),
    /// A folder of manifests or a kustomization, which `build` reads as the old tool does.
    Manifests(PathBuf),
    /// A kustomization that has to be written.
    Overlay(Overlay),
}

/// The folder that the old tool reads.
pub(crate) struct Origin {
    /// The checkout.
    pub root: PathBuf,
    pub folder: PathBuf,
}

/// What the rendering of both sides has shown.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// It has no Release to render, or stays with its tool anyway.
    #[default]
    Unrendered,
    /// The Release delivers the same objects, and no Pod restarts.
    Same,
    /// Only versions, random values or hashes differ. They restart the Pods of these workloads.
    Restarts(BTreeSet<String>),
    /// The Release delivers other objects. The text is also an obstacle.
    Differs(String),
    /// The Release cannot be built or installed. The text is also an obstacle.
    Invalid(String),
    /// A side could not be rendered, for this reason.
    NotCompared(String),
}

/// The object that tells which commit the old tool has fetched.
pub(crate) struct Fetched<'a> {
    pub object: &'a Object,
    /// The path of the field that ends with the commit.
    pub field: &'static str,
    /// The commit that it has now, or empty.
    pub commit: String,
    /// The checkout.
    pub root: PathBuf,
}

pub(crate) struct Application<'a> {
    /// The cluster that has `object`.
    pub home: &'a Cluster,
    pub object: &'a Object,
    pub kind: Kind,
    /// What names the cluster that runs it: a context, or a destination of Argo CD.
    pub destination: String,
    pub target: String,
    /// Its unique name.
    pub name: String,
    pub fate: Fate,
    pub content: Option<Content>,
    /// The fields of its Release that all Targets share.
    pub spec: Value,
    pub values: Value,
    pub values_files: Vec<PathBuf>,
    pub provenance: Provenance,
    /// The folder of its manifests or of its kustomization.
    pub folder: Option<PathBuf>,
    /// What its tool reads or follows, and a Release does not.
    pub inputs: BTreeSet<(Input, String)>,
    /// The spec of the Registry for its chart.
    pub registry: Option<Value>,
    /// What its folder contains.
    pub scan: Option<Rc<Scan>>,
    /// Its objects, as its status or else its folder lists them.
    pub entries: Rc<[Entry]>,
    pub fetched: Option<Fetched<'a>>,
    /// Why it cannot move as it is, each with what to do.
    pub obstacles: BTreeSet<String>,
    /// What is different once it has moved.
    pub notes: BTreeSet<String>,
    /// Like `notes`, but only true if it gets a Release.
    pub release_notes: Vec<&'static str>,
    /// Reasons why the user's checkouts may differ from what the application runs. They change with each commit, so only the report
    /// prints them, and the written files do not.
    pub doubts: BTreeSet<String>,
    /// The checkouts that it reads.
    pub running: Vec<Running>,
    /// Whether a checkout has other files than its cluster, or may have.
    pub has_other_commit: bool,
    pub origin: Option<Origin>,
    pub verdict: Verdict,
    /// Indexes of the applications that create it, and that it creates.
    pub parents: BTreeSet<usize>,
    pub children: BTreeSet<usize>,
}

impl<'a> Application<'a> {
    pub fn new(home: &'a Cluster, object: &'a Object, kind: Kind, options: &Options) -> Self {
        Self {
            home,
            object,
            kind,
            destination: home.name.clone(),
            target: options.target(&home.name),
            name: String::new(),
            fate: Fate::Moves,
            content: None,
            spec: json!({ "helm": {} }),
            values: json!({}),
            values_files: Vec::new(),
            provenance: Provenance::default(),
            folder: None,
            inputs: BTreeSet::new(),
            registry: None,
            scan: None,
            entries: Rc::new([]),
            fetched: None,
            obstacles: BTreeSet::new(),
            notes: BTreeSet::new(),
            release_notes: Vec::new(),
            doubts: BTreeSet::new(),
            running: Vec::new(),
            has_other_commit: false,
            origin: None,
            verdict: Verdict::default(),
            parents: BTreeSet::new(),
            children: BTreeSet::new(),
        }
    }

    /// Returns whether `entries` come from the status. Those from files lack what kustomize or Helm adds.
    pub fn has_inventory(&self) -> bool {
        self.scan.as_ref().is_none_or(|it| !Rc::ptr_eq(&it.entries, &self.entries))
    }

    /// Returns its files that declare or patch `object`, which is an application or a source.
    pub fn files_of(&self, object: &Object) -> impl Iterator<Item = &PathBuf> + use<'_> {
        let key = [object.kind.clone(), object.name.clone()];
        self.scan.as_ref().and_then(|it| it.declared.get(&key)).into_iter().flatten()
    }

    pub fn set_aside(&mut self, why: impl Into<String>) {
        self.obstacles.insert(why.into());
    }

    pub fn note(&mut self, what: impl Into<String>) {
        self.notes.insert(what.into());
    }

    /// Returns the value, or sets the application aside for the error.
    pub fn or_aside<T>(&mut self, result: Result<T, String>) -> Option<T> {
        result.map_err(|why| self.set_aside(why)).ok()
    }

    /// Sets a field of `spec.helm`, unless `value` is null, false or empty.
    pub fn helm(&mut self, key: &str, value: impl Into<Value>) {
        crate::json::put(&mut self.spec["helm"], key, value);
    }

    /// Translates what HelmReleases and Kustomizations have in common.
    pub fn translate_flux_settings(&mut self) {
        let spec = &self.object.spec;
        self.entries = crate::helm_release::inventory(self.object).into();
        self.helm("healthCheckExprs", spec["healthCheckExprs"].clone());
        if let Some(account) = spec["serviceAccountName"].as_str().filter(|it| !it.is_empty()) {
            self.helm("serviceAccountName", account);
            self.needs_in_flux_namespace(&format!("the ServiceAccount {account}"));
        }
        let ready = items(&self.object.status["conditions"]).iter().find(|it| it["type"] == "Ready");
        // Flux may have rolled a failed change back, or never applied it. The Release would try it again, and not roll it back.
        // A Kustomization is `Unknown` during each reconcile, but a HelmRelease only while Helm works.
        if ready.is_some_and(|it| {
            it["status"] == "False" || it["status"] == "Unknown" && self.kind == Kind::HelmRelease
        }) {
            self.set_aside(
                "It is not ready, so the cluster may run something older than its spec, which the Release follows. Repair or revert it first",
            );
        }
    }

    /// Sets the application aside unless `what`, which lies beside its object, is where a Release looks for it.
    pub fn needs_in_flux_namespace(&mut self, what: &str) {
        let (own, flux) = (&self.object.namespace, self.home.flux_namespace());
        if own != flux {
            self.set_aside(format!(
                "A Release looks for {what} in the namespace {flux}, and not in {own}. Create it there"
            ));
        }
    }
}
