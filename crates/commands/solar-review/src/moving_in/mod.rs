//! Compares the objects that another tool applies with the objects that a Release will deliver in their place.
//!
//! Each move gives a chart another version. So the objects must be equal if both sides have one version, and the two real versions
//! only decide which Pods restart.

mod comparison;

use std::cell::Cell;
use std::collections::BTreeSet;
use std::sync::Arc;

use futures::{StreamExt as _, stream};
use serde_json::Value;
use solar_api::HelmPatch;
use solar_render::folder::{Files, remove_checksums};
use tokio::sync::Semaphore;

use self::comparison::Comparable;
use crate::configuration::Remedy;
use crate::faults::{self, Circumstances};
use crate::helm::Helm;
use crate::program::Failure;
use crate::render::{self, Extras, Occasion, Rendering};
use crate::{Chart, Charts, Setup, Side, chart, edited, objects};

/// The version with which the other tool renders a chart.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Version {
    /// The version in the package.
    AsPackaged,
    /// The version with the digest that Flux gives the chart of the Release, too.
    WithDigest,
    /// This text.
    Given(String),
}

/// How the other tool calls Helm for the chart of the Release.
#[derive(Clone, Debug)]
pub struct Call {
    /// The name of the Helm release.
    pub release_name: String,
    /// The version of the chart.
    pub version: Version,
    /// The text that takes the place of the chart's values.yaml.
    pub defaults: Option<String>,
    /// The files with values. Later ones win.
    pub values: Vec<String>,
    /// Each is `--set` or `--set-string`, a name and a value.
    pub parameters: Vec<[String; 3]>,
    /// The patches of its post-renderers.
    pub patches: Vec<HelmPatch>,
    /// Whether it stores a Helm release, which the Release upgrades. Flux does, and Argo CD does not.
    pub is_upgraded: bool,
}

/// What the other tool applies.
#[derive(Clone, Debug)]
pub enum Former {
    /// The objects of a chart.
    Chart(Call),
    /// These documents.
    Documents(Vec<Value>),
}

/// One application on one cluster.
#[derive(Debug)]
pub struct Replacement {
    /// What the other tool applies.
    pub old: Former,
    /// The namespace of its objects that name none.
    pub namespace: String,
    /// The `labels` and `annotations` that it gives each object.
    pub metadata: Value,
    /// The groups and kinds that the Release may leave out.
    pub dispensable: BTreeSet<[String; 2]>,
    /// The APIs that the cluster is known to have, beyond the usual ones.
    pub apis: Vec<String>,
    /// What the Release delivers.
    pub new: Side,
}

/// How both sides relate. No text has the data of a Secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Finding {
    /// They have the same objects.
    Alike {
        /// The workloads whose Pods restart.
        restarts: BTreeSet<String>,
        /// The Secrets with data that each rendering makes anew.
        random_secrets: BTreeSet<String>,
    },
    /// This is their first difference.
    Differs(String),
    /// The new side would fail for this reason.
    Invalid(String),
    /// A side is not known, for this reason.
    NotCompared(String),
}

/// The hooks among the objects that the other tool applies.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Hooks {
    /// The objects that only Argo CD takes for hooks.
    pub of_argo: BTreeSet<String>,
    /// The events of the hooks of Helm, such as `pre-install`.
    pub events: BTreeSet<String>,
}

/// All that a comparison shows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// How both sides relate.
    pub finding: Finding,
    /// `None` if the old side was not rendered.
    pub hooks: Option<Hooks>,
    /// Whether the chart reads objects of the cluster.
    pub has_lookup: bool,
}

impl From<Finding> for Outcome {
    fn from(finding: Finding) -> Self {
        Self { finding, hooks: None, has_lookup: false }
    }
}

/// Compares each of `all`, several at a time. `progress` gets the number of finished comparisons.
pub async fn compare(
    all: &[Replacement],
    charts: &Charts,
    helm: &Helm<'_>,
    progress: &dyn Fn(usize),
) -> Vec<Outcome> {
    let (width, done) = (solar_build::parallel::width(), Cell::new(0));
    let slots = &Semaphore::new(width);
    let one = async |(at, replacement): (usize, &Replacement)| {
        let outcome = match chart::of(&replacement.new, charts) {
            Ok(chart) => Sides { replacement, chart, helm, slots }.outcome().await,
            Err(gap) => Finding::NotCompared(gap.why()).into(),
        };
        done.set(done.get() + 1);
        progress(done.get());
        (at, outcome)
    };
    let mut outcomes: Vec<_> =
        stream::iter(all.iter().enumerate()).map(one).buffer_unordered(width).collect().await;
    outcomes.sort_by_key(|it| it.0);
    outcomes.into_iter().map(|it| it.1).collect()
}

/// Whether a chart has the version and the revision from before the move, or from after it.
#[derive(Clone, Copy)]
enum Moment<'a> {
    Before(&'a Version),
    After,
}

struct Sides<'a> {
    replacement: &'a Replacement,
    chart: &'a Chart,
    helm: &'a Helm<'a>,
    slots: &'a Semaphore,
}

impl Sides<'_> {
    async fn outcome(&self) -> Outcome {
        let old = match &self.replacement.old {
            Former::Chart(call) => self.old_chart(call, Moment::Before(&call.version)).await,
            Former::Documents(documents) => {
                let mut all = objects::flatten(documents.clone());
                all.iter_mut().for_each(objects::decode_secret);
                Ok(Rendering {
                    objects: objects::collect(Vec::new(), all, &self.replacement.namespace),
                    faults: Vec::new(),
                })
            }
        };
        match old {
            Ok(old) => Outcome {
                hooks: Some(comparison::hooks(&old.objects)),
                finding: self.finding(old).await.unwrap_or_else(|failure| match failure {
                    Failure::Refused(why) | Failure::Unpatched(why) => Finding::Invalid(why),
                    Failure::Missing(why) | Failure::Broken(why) => Finding::NotCompared(why),
                }),
                has_lookup: self.chart.has_lookup,
            },
            // It runs, so it needs something that only its cluster has.
            Err(failure) => Finding::NotCompared(failure.into_message()).into(),
        }
    }

    async fn finding(&self, old: Rendering) -> Result<Finding, Failure> {
        let (replacement, settings) = (self.replacement, &self.replacement.new.setup.settings);
        let new = self.new_chart(|_| {}).await?;
        let circumstances = Circumstances {
            old: self.is_upgraded().then_some(settings),
            new: settings,
            has_lookup: self.chart.has_lookup,
        };
        // Helm in Flux has accepted the faults of a Helm release that runs. Another way of applying proves nothing.
        let known = if self.is_upgraded() { &old.faults[..] } else { &[] };
        if let Some(why) = faults::judge(known, &new.faults, &circumstances).errors.pop_first() {
            return Ok(Finding::Invalid(why));
        }
        let (old, new) = (Comparable::old(old.objects, replacement), Comparable::new(new.objects));
        let differences = match (&replacement.old, old.differences(&new, &replacement.dispensable)) {
            (Former::Chart(call), found) if !found.is_empty() => {
                let again = self.old_chart(call, Moment::After).await?;
                Comparable::old(again.objects, replacement).differences(&new, &replacement.dispensable)
            }
            (Former::Documents(_), found) if !found.is_empty() && self.chart.remedy == Remedy::Patch => {
                let plain = self.new_chart(remove_checksums).await?;
                old.differences(&Comparable::new(plain.objects), &replacement.dispensable)
            }
            (_, found) => found,
        };
        Ok(match differences.into_iter().chain(old.refusals(&new)).next() {
            Some(difference) => Finding::Differs(difference),
            None => Finding::Alike { restarts: old.restarts(&new), random_secrets: new.random_secrets() },
        })
    }

    fn is_upgraded(&self) -> bool {
        matches!(&self.replacement.old, Former::Chart(call) if call.is_upgraded)
    }

    async fn new_chart(&self, edit: impl FnOnce(&mut Files)) -> Result<Rendering, Failure> {
        // Argo CD applies what Helm prints. In the other cases, both sides have passed through kustomize.
        let is_reprinted = matches!(&self.replacement.old, Former::Chart(call) if !call.is_upgraded);
        let extras = Extras { is_reprinted, ..Extras::default() };
        self.render(&self.replacement.new, Moment::After, edit, &extras).await
    }

    async fn old_chart(&self, call: &Call, moment: Moment<'_>) -> Result<Rendering, Failure> {
        let new = &self.replacement.new.setup;
        let mut settings = new.settings.clone();
        (settings.helm.patches, settings.helm.keep) = (call.patches.clone(), None);
        let setup = Setup {
            chart: new.chart.clone(),
            release_name: call.release_name.clone(),
            namespace: self.replacement.namespace.clone(),
            values: call.values.clone(),
            settings,
        };
        let edit = |files: &mut Files| {
            files.extend(call.defaults.clone().map(|it| ("values.yaml".to_owned(), it.into_bytes())));
        };
        let extras = Extras { parameters: &call.parameters, is_reprinted: false };
        self.render(&Side { setup: Arc::new(setup), own: None }, moment, edit, &extras).await
    }

    /// Renders `side` with an edited copy of the chart.
    async fn render(
        &self,
        side: &Side,
        moment: Moment<'_>,
        edit: impl FnOnce(&mut Files),
        extras: &Extras<'_>,
    ) -> Result<Rendering, Failure> {
        let (chart, is_moved) = (self.chart, matches!(moment, Moment::After));
        let next = chart.with_next_revision.as_ref().filter(|_| is_moved && self.is_upgraded());
        let packaged = chart.title.rsplit(' ').next().unwrap_or_default();
        let version = match moment {
            Moment::Before(Version::AsPackaged) => packaged.to_owned(),
            Moment::Before(Version::Given(version)) => version.clone(),
            Moment::Before(Version::WithDigest) | Moment::After => edited::version_with_digest(packaged),
        };
        let package = solar_render::unpack(next.unwrap_or(&chart.package)).ok().and_then(|mut files| {
            edit(&mut files);
            edited::with_version(&files, &version)
        });
        let package = package.ok_or_else(|| Failure::Broken("its chart cannot be copied".to_owned()))?;
        let mut copy = chart.clone();
        (copy.package, copy.with_digest) = (package, None);
        // Many charts refuse an upgrade if they cannot look up their passwords.
        let occasion =
            Occasion { is_upgrade: self.is_upgraded() && !chart.has_lookup, is_next_revision: false };
        render::objects(
            (self.helm, self.slots),
            &self.replacement.apis,
            &copy,
            (side, occasion, extras),
            None,
        )
        .await
    }
}
