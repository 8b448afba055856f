//! Renders the workloads of all jobs, several at a time, and compares their objects.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroUsize;

use futures::{StreamExt as _, TryStreamExt as _, future, stream};
use solar_api::{CrdPolicy, ValuesReference};
use tokio::sync::Semaphore;

use crate::cases::{Case, Cases, Input};
use crate::claims::Claims;
use crate::configuration::{self, Changed, Remedy};
use crate::faults::{self, Circumstances};
use crate::gains::Gains;
use crate::helm::Helm;
use crate::objects::{Key, Objects, Role, random_paths};
use crate::program::Failure;
use crate::readers::{self, Candidate, Reading};
use crate::render::{Extras, Occasion, Rendering};
use crate::shared::{self, Rendered};
use crate::summary::{Comparison, JobResult, Joined, LEFT_OUT, Part};
use crate::{
    Address, Charts, Gap, Job, Review, Side, chart, difference, job, neighbours, render, secrets, upgrade,
};

/// How to render.
pub struct Options<'a> {
    /// How to run Helm.
    pub helm: Helm<'a>,
    /// The APIs that the clusters have beyond the usual ones.
    pub api_versions: &'a [String],
    /// The most Targets with different inputs to render for each workload. The others are a doubt.
    pub sample: Option<NonZeroUsize>,
    /// Called with the number of renderings so far and their total.
    pub progress: &'a dyn Fn(usize, usize),
}

/// How many cases are under way for each call of Helm. A chart that reads the clock waits between its calls.
const CASES_PER_SLOT: usize = 8;

/// What has come of one input.
type Outcome = Result<Rendering, Gap>;

/// How Helm says that a value may be missing: in a template, and in a schema.
const LACKS_VALUE: [&str; 8] = [
    "execution error",
    "executing \"",
    "nil pointer",
    "missing propert",
    "is required",
    "minLength",
    "length must",
    "null",
];

/// Returns whether Helm may only have failed with this `message` because `valuesFrom` was not read.
///
/// `lacks_variant` says that the known values name a variant that the chart does not have.
fn may_lack_values(message: &str, values_from: &[ValuesReference], lacks_variant: bool) -> bool {
    if message.contains("parse error") {
        return false;
    }
    values_from.iter().any(|it| match &it.target_path {
        Some(path) => path.rsplit('.').next().is_some_and(|key| message.contains(key)),
        None => !lacks_variant && LACKS_VALUE.iter().any(|words| message.contains(words)),
    })
}

/// Returns the finding for a job with a `gap` on the old or the new side.
fn finding(gap: &Gap, is_new: bool) -> JobResult {
    match gap {
        Gap::Broken(why) => JobResult::Error(why.clone()),
        Gap::Faulty(why) if is_new => JobResult::Error(why.clone()),
        Gap::Unknown(why) if is_new => JobResult::Unknown(why.clone()),
        // The change may be the correction.
        Gap::Faulty(why) | Gap::Unknown(why) => JobResult::Unknown(format!("for the earlier state, {why}")),
    }
}

const REMOTE_SCHEMA: &str = "its schema refers to other documents, so the values are not checked here. Flux 2.10.2 refuses such a chart, \
                             and so does a cluster that cannot fetch them: set spec.helm.disableSchemaValidation";

/// What is not seen if a workload gains an object that Helm would keep.
const LEFT_BEHIND: &str = "whether an earlier workload has left one of its new objects on the cluster, such as a Namespace. \
                           Helm would refuse that without spec.helm.takeOwnership";

struct Reviewer<'a> {
    charts: &'a Charts,
    options: &'a Options<'a>,
    slots: Semaphore,
    done: Cell<usize>,
    all: usize,
    claims: RefCell<Rendered>,
    /// The new objects, if it only renders their neighbours.
    gains: Option<&'a Gains<'a>>,
}

impl Reviewer<'_> {
    /// Renders `side`, and notes its claims. Only fails if a program is missing.
    async fn render(&self, side: &Side, occasion: Occasion) -> Result<Outcome, String> {
        let rendered = self.objects(side, occasion).await?;
        let claims = rendered.as_ref().map(|it| Claims::of(&it.objects, &side.setup.namespace));
        self.claims.borrow_mut().insert(shared::content(side), claims.map_err(Gap::why));
        self.done.set(self.done.get() + 1);
        (self.options.progress)(self.done.get(), self.all);
        Ok(rendered)
    }

    async fn objects(&self, side: &Side, occasion: Occasion) -> Result<Outcome, String> {
        let chart = match chart::of(side, self.charts) {
            Ok(chart) => chart,
            Err(gap) => return Ok(Err(gap)),
        };
        let (Options { helm, api_versions, .. }, extras) = (self.options, &Extras::default());
        let rendered =
            render::objects((helm, &self.slots), api_versions, chart, (side, occasion, extras), self.gains);
        let lacks_values = |why: &str| {
            may_lack_values(
                why,
                &side.setup.settings.values_from,
                chart.lacks_variant(&side.wanted_variant()),
            )
        };
        Ok(match rendered.await {
            Ok(objects) => Ok(objects),
            Err(Failure::Missing(why)) => return Err(format!("--render cannot work: {why}")),
            Err(Failure::Broken(why)) => Err(Gap::Broken(why)),
            Err(Failure::Refused(why)) if lacks_values(&why) => {
                Err(Gap::Unknown(format!("without the values of valuesFrom, {why}")))
            }
            Err(Failure::Refused(why) | Failure::Unpatched(why)) => Err(Gap::Faulty(why)),
        })
    }

    async fn outcome<'i>(
        &self,
        input: Option<&'i Input<'_, Outcome>>,
    ) -> Result<Option<&'i Outcome>, String> {
        let Some(Input { side, occasion, result }) = input else { return Ok(None) };
        result.get_or_try_init(|| self.render(side, *occasion)).await.map(Some)
    }

    async fn part<'j>(
        &self,
        Case { jobs, inputs: [old, new] }: Case<'j, Outcome>,
    ) -> Result<Part<'j>, String> {
        let (old, new) = future::try_join(self.outcome(old.as_deref()), self.outcome(new.as_deref())).await?;
        Ok(Part { finding: self.compare(jobs[0], old, new), jobs })
    }

    /// Returns what the Pods of a `candidate` do not try, by the position of the part. It is only rendered if it `is_sampled`.
    async fn untried(
        &self,
        candidate: &Candidate<'_>,
        parts: &[Part<'_>],
        is_sampled: bool,
    ) -> Result<Vec<(usize, Reading)>, String> {
        let objects = async |side: Option<&Side>| {
            let Some(side) = side.filter(|_| is_sampled) else { return Ok(Err(LEFT_OUT.to_owned())) };
            let outcome = self.objects(side, Occasion::default()).await;
            outcome.map(|it| it.map(|it| it.objects).map_err(|gap| gap.why()))
        };
        let old = objects(candidate.earlier).await?.unwrap_or_default();
        let new = objects(Some(&candidate.resident.side)).await?;
        let untried = |at: usize| readers::untried(&parts[at], candidate.resident, (&old, &new));
        Ok(candidate.parts.iter().map(|at| (*at, untried(*at))).collect())
    }

    fn compare(&self, job: &Job, old: Option<&Outcome>, new: Option<&Outcome>) -> JobResult {
        let (old, new) = match (old.map(Result::as_ref).transpose(), new.map(Result::as_ref).transpose()) {
            (Ok(old), Ok(new)) => (old, new),
            (_, Err(gap)) => return finding(gap, true),
            (Err(gap), _) => return finding(gap, false),
        };
        let [chart_before, chart_after] =
            [&job.old, &job.new].map(|side| chart::of(side.as_ref()?, self.charts).ok());
        let [earlier, settings] = [&job.old, &job.new].map(|side| side.as_ref().map(|it| &it.setup.settings));
        let faults = new.zip(settings).map(|(new, settings)| {
            let known = old.or(job.runs_elsewhere.then_some(new)).map_or(&[][..], |it| &it.faults);
            let has_lookup = chart_after.is_some_and(|it| it.has_lookup);
            faults::judge(known, &new.faults, &Circumstances { old: earlier, new: settings, has_lookup })
        });
        let [old, new] = [old, new].map(|side| side.map(|it| &it.objects));
        let random = new.into_iter().flatten().flat_map(|(key, object)| {
            random_paths(&object.value).into_iter().map(move |path| format!("{}: {path}", key.title()))
        });
        let values_from =
            settings.filter(|it| !it.values_from.is_empty()).map(|_| "the values of `valuesFrom`");
        let replaces_crds = settings.is_none_or(|it| it.helm.crds != Some(CrdPolicy::Create));
        let mut objects = difference::between(old, new, replaces_crds);
        if let Some(setup) =
            job.new.as_ref().map(|it| &*it.setup).filter(|it| !it.settings.helm.take_ownership)
        {
            for object in objects.iter_mut().filter(|it| it.is_new_claim()) {
                object.danger = crate::danger::of_creation(object, setup, old.is_some());
            }
        }
        if let Some((old, new)) = old.zip(new) {
            upgrade::mark_emptied(&mut objects, old, new);
            secrets::mark_new_owners(&mut objects, old, new);
            if settings.is_some_and(|it| faults::applies_on_server(earlier, it)) {
                upgrade::mark_stuck_strategies(&mut objects, old, new);
            }
        }
        let mut faults = faults.unwrap_or_default();
        faults.warnings.extend(new.zip(settings).and_then(|(new, it)| secrets::unjudged(new, &it.helm)));
        if chart_after
            .zip(settings)
            .is_some_and(|(chart, it)| chart.has_remote_schema && !it.helm.disable_schema_validation)
        {
            faults.warnings.insert(REMOTE_SCHEMA.to_owned());
        }
        let remedy = match earlier.zip(settings) {
            Some((earlier, settings)) if earlier.helm.patches != settings.helm.patches => Remedy::Patch,
            _ => chart_after.map_or(Remedy::Checksum, |it| it.remedy),
        };
        let namespace = job.new.as_ref().or(job.old.as_ref()).map_or("", |it| &it.setup.namespace);
        let none = Objects::new();
        let remaining = new.unwrap_or(&none);
        let changed = old.map(|old| Changed::all(old, remaining, namespace)).unwrap_or_default();
        let untried = configuration::untried(&changed, (old, remaining), namespace, ("", remedy));
        for (key, danger) in changed.iter().flat_map(|it| it.dangers(remaining, namespace, "")) {
            upgrade::mark(&mut objects, &key, &danger);
        }
        let gains_kept = objects.iter().any(|it| it.is_new_claim() && it.role == Role::Kept);
        let left_behind = settings.filter(|it| gains_kept && !it.helm.take_ownership).map(|_| LEFT_BEHIND);
        let of_chart = chart_after.iter().flat_map(|it| it.unseen.iter().copied());
        JobResult::Compared(Box::new(Comparison {
            charts: [chart_before, chart_after].map(|it| Some(it?.title.clone())),
            objects,
            faults,
            changed,
            untried,
            random: random.collect(),
            has_secret: [old, new].into_iter().flatten().flat_map(Objects::keys).any(Key::is_secret),
            unseen: of_chart.chain(values_from).chain(left_behind).collect(),
        }))
    }
}

/// Renders and compares the workloads of `jobs`, with the charts that `fetch` returns. Only fails if a program is missing.
pub async fn review(
    jobs: &[Job],
    fetch: impl AsyncFn(BTreeSet<&Address>) -> Charts,
    options: &Options<'_>,
) -> Result<Review, String> {
    let mut charts = fetch(job::addresses(jobs)).await;
    // Uninstalls come first.
    let workloads =
        solar_build::grouped(jobs.iter().map(|it| ((it.new.is_some(), &it.release, &it.workload), it)));
    let (mut cases, mut left_out, mut all) = (Vec::new(), Vec::new(), 0);
    for jobs in workloads.into_values() {
        let sorted = Cases::of(jobs, &charts, options.sample);
        all += sorted.inputs;
        cases.extend(sorted.rendered);
        left_out.push(sorted.left_out);
    }
    let width = std::thread::available_parallelism().map_or(2, |cores| (cores.get() + 1).min(16));
    let window = width * CASES_PER_SLOT;
    let (slots, done, claims) = (Semaphore::new(width), Cell::new(0), RefCell::default());
    let reviewer = Reviewer { charts: &charts, options, slots, done, all, claims, gains: None };
    let mut joined = Joined::default();
    let add = |part| {
        joined.add(part);
        future::ok(())
    };
    stream::iter(cases).map(|it| reviewer.part(it)).buffered(window).try_for_each(add).await?;
    let mut parts = joined.parts;
    left_out.retain(|jobs| !jobs.is_empty());
    parts.extend(left_out.into_iter().map(|jobs| Part { jobs, finding: JobResult::LeftOut }));

    let Reviewer { slots, done, claims, .. } = reviewer;
    let mut lacking = neighbours::addresses(&parts);
    lacking.extend(parts.iter().flat_map(readers::addresses));
    lacking.retain(|it| !charts.contains_key(it));
    charts.extend(fetch(lacking).await);
    let gains = Gains::of(&parts);
    let neighbours = neighbours::of(&parts, &gains, &charts);
    let unknown = neighbours::unrendered(&neighbours, &claims.borrow(), options.sample);
    let all = all + unknown.len();
    let reviewer = Reviewer { charts: &charts, options, slots, done, all, claims, gains: None };
    let (candidates, mut counts) = (readers::of(&parts, &charts), BTreeMap::<_, usize>::new());
    let untried = stream::iter(&candidates).map(|it| {
        let count = counts.entry(&it.resident.release).and_modify(|count| *count += 1).or_insert(1);
        reviewer.untried(it, &parts, options.sample.is_none_or(|limit| *count <= limit.get()))
    });
    let untried: Vec<_> = untried.buffered(window).try_concat().await?;
    let reviewer = Reviewer { gains: Some(&gains), ..reviewer };
    let renderings = stream::iter(unknown).map(|side| reviewer.render(side, Occasion::default()));
    renderings.buffer_unordered(window).try_for_each(|_| future::ok(())).await?;
    let mut rendered = reviewer.claims.into_inner();
    Claims::share_kinds(rendered.values_mut().flatten().collect());
    let shared = shared::compare(&mut parts, &neighbours, &rendered);
    for (position, (sentences, read, dangers)) in untried {
        if let JobResult::Compared(comparison) = &mut parts[position].finding {
            comparison.untried.extend(sentences);
            comparison.changed.retain(|it| !read.contains(&it.key));
            for (key, danger) in dangers {
                upgrade::mark(&mut comparison.objects, &key, &danger);
            }
        }
    }
    Ok(Review::of(parts, shared))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_certain_failure_of_the_new_state_or_of_this_run_is_an_error() {
        let why = || "why".to_owned();
        for (gap, of_old, of_new) in [
            (Gap::Faulty(why()), false, true),
            (Gap::Broken(why()), true, true),
            (Gap::Unknown(why()), false, false),
        ] {
            let is_error = [false, true].map(|is_new| matches!(finding(&gap, is_new), JobResult::Error(_)));
            assert_eq!(is_error, [of_old, of_new], "{gap:?}");
        }
    }

    #[test]
    fn a_failure_is_uncertain_if_values_from_the_cluster_could_prevent_it() {
        let (all, port) = (json!([{ "name": "all" }]), json!([{ "name": "one", "targetPath": "db.port" }]));
        for (references, message, expected) in [
            (&json!([]), "execution error: db.port is required", false),
            (&all, "execution error: db.port is required", true),
            (&all, "at '/db': missing property 'port'", true),
            (&all, "at '/db/port': got string, want integer", false),
            (&all, "parse error: function not defined", false),
            (&port, "at '/db/port': got string, want integer", true),
            (&port, "execution error: db.host is required", false),
        ] {
            let mut references = references.clone();
            references.as_array_mut().unwrap().iter_mut().for_each(|it| it["kind"] = "Secret".into());
            let references: Vec<_> = serde_json::from_value(references).unwrap();
            assert_eq!(may_lack_values(message, &references, false), expected, "{references:?} {message}");
        }
        let all: Vec<_> = serde_json::from_value(json!([{ "kind": "Secret", "name": "all" }])).unwrap();
        assert!(!may_lack_values("execution error: the variant is wrong", &all, true));
    }
}
