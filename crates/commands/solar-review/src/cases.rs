//! Sorts the jobs of a workload by what Helm gets for them, so that each input is rendered once.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::rc::Rc;

use tokio::sync::OnceCell;

use crate::render::Occasion;
use crate::shared::content;
use crate::{Charts, Job, Side};

/// One input of Helm, with room for its result. Cases share it, and the last case drops the result.
pub(crate) struct Input<'a, T> {
    pub side: &'a Side,
    pub occasion: Occasion,
    pub result: OnceCell<T>,
}

/// The jobs of one workload that have the same old and the same new input.
pub(crate) struct Case<'a, T> {
    /// Never empty.
    pub jobs: Vec<&'a Job>,
    pub inputs: [Option<Rc<Input<'a, T>>>; 2],
}

/// All jobs of one workload.
pub(crate) struct Cases<'a, T> {
    /// In the order of the stages, and then of the Targets.
    pub rendered: Vec<Case<'a, T>>,
    /// The number of their distinct inputs.
    pub inputs: usize,
    /// The jobs of the cases beyond the limit.
    pub left_out: Vec<&'a Job>,
}

/// Returns the old and the new side of `job`, each with the occasion on which Helm renders it.
fn sides<'a>(job: &'a Job, charts: &Charts) -> [Option<(&'a Side, Occasion)>; 2] {
    let sides = [job.old.as_ref(), job.new.as_ref()];
    // Many charts refuse an upgrade if they cannot look up their passwords.
    let can_upgrade =
        |side: &Side| matches!(charts.get(&side.setup.chart), Some(Ok(chart)) if !chart.has_lookup);
    let is_upgrade = sides.iter().all(|side| side.is_some_and(can_upgrade));
    [(sides[0], false), (sides[1], job.old.is_some())]
        .map(|(side, is_next_revision)| Some((side?, Occasion { is_upgrade, is_next_revision })))
}

impl<'a, T> Cases<'a, T> {
    /// Sorts the `jobs` of one workload into at most `limit` cases.
    pub fn of(mut jobs: Vec<&'a Job>, charts: &Charts, limit: Option<NonZeroUsize>) -> Self {
        jobs.sort_by_key(|job| (job.stage.as_ref(), job.target.as_str()));
        let (mut positions, mut inputs) = (BTreeMap::<_, usize>::new(), BTreeMap::new());
        let (mut rendered, mut left_out) = (Vec::<Case<'a, T>>::new(), Vec::new());
        for job in jobs {
            let sides = sides(job, charts);
            let key = sides.map(|it| it.map(|(side, occasion)| (content(side), occasion)));
            if let Some(position) = positions.get(&key) {
                rendered[*position].jobs.push(job);
            } else if limit.is_some_and(|limit| rendered.len() == limit.get()) {
                left_out.push(job);
            } else {
                let mut shared = |(side, occasion): (&'a Side, Occasion)| {
                    let new = || Rc::new(Input { side, occasion, result: OnceCell::new() });
                    inputs.entry((content(side), occasion)).or_insert_with(new).clone()
                };
                positions.insert(key, rendered.len());
                rendered.push(Case { jobs: vec![job], inputs: sides.map(|it| it.map(&mut shared)) });
            }
        }
        Self { rendered, inputs: inputs.len(), left_out }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::{Address, Setup, Stage};

    #[test]
    fn equal_inputs_are_rendered_once_and_a_limit_keeps_the_earliest_stage() {
        let setup = Arc::new(Setup {
            chart: Address::Unknown(String::new()),
            release_name: "web".to_owned(),
            namespace: "web".to_owned(),
            values: Vec::new(),
            settings: Default::default(),
        });
        let side = |own: &str| Some(Side { setup: setup.clone(), own: Some(own.into()) });
        let jobs =
            [("a", 2, "x"), ("b", 2, "y"), ("c", 1, "z"), ("d", 2, "z")].map(|(target, number, own)| Job {
                release: "fleet/web".to_owned(),
                workload: "web".to_owned(),
                target: target.to_owned(),
                stage: Some(Stage { number, name: String::new(), is_first: number == 1 }),
                old: side("same"),
                new: side(own),
                runs_elsewhere: false,
                residents: Arc::default(),
            });
        let names = |jobs: &[&Job]| jobs.iter().map(|it| &*it.target).collect::<String>();
        for (limit, rendered, inputs, left_out) in
            [(0, "cd a b", 4, ""), (3, "cd a b", 4, ""), (2, "cd a", 3, "b"), (1, "cd", 2, "ab")]
        {
            let cases = Cases::<()>::of(jobs.iter().collect(), &Charts::new(), NonZeroUsize::new(limit));
            let found: Vec<_> = cases.rendered.iter().map(|it| names(&it.jobs)).collect();
            assert_eq!(
                (&*found.join(" "), cases.inputs, &*names(&cases.left_out)),
                (rendered, inputs, left_out)
            );
        }
    }
}
