//! Renders one workload twice, to learn its objects and which of their fields are random.

use std::time::Duration;

use solar_api::CrdPolicy;

use crate::helm::{Helm, Installation, SKIP_SCHEMA};
use crate::objects::{self, Objects};
use crate::private::Private;
use crate::program::{Failure, parse};
use crate::{Chart, Side, patches};

/// It stands for a value that `valuesFrom` reads on the cluster.
const FROM_CLUSTER: &str = "from-the-cluster";

/// Returns the objects of `side`, whose chart is `chart`. `kinds` are the APIs that the cluster has beyond the usual ones.
pub(crate) async fn objects(
    helm: &Helm<'_>,
    kinds: &[String],
    chart: &Chart,
    (side, is_upgrade): (&Side, bool),
) -> Result<Objects, Failure> {
    let (setup, settings) = (&side.setup, &side.setup.settings);
    let installation = Installation {
        package: &chart.package,
        release_name: &setup.release_name,
        namespace: &setup.namespace,
        values: setup.values.iter().map(String::as_str).chain(side.own.as_deref()).collect(),
        runs_tests: settings.helm.test != Some(false),
    };
    let mut prepared = helm.prepare(&installation)?;
    prepared.workplace.private = Private::of(&installation.values);
    let paths = settings.values_from.iter().filter_map(|it| it.target_path.as_ref());
    let flags: Vec<String> = paths
        .map(|path| format!("--set-string={path}={FROM_CLUSTER}"))
        .chain(kinds.iter().map(|kind| format!("--api-versions={kind}")))
        .chain(chart.has_remote_schema.then(|| SKIP_SCHEMA.to_owned()))
        .chain(is_upgrade.then(|| "--is-upgrade".to_owned()))
        .collect();
    let flags: Vec<&str> = flags.iter().map(String::as_str).collect();

    let first = prepared.template(&flags).await?;
    if chart.reads_clock {
        // Times have whole seconds, so they only differ after one.
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    let second = prepared.template(&[&flags[..], &["--include-crds"]].concat()).await?;

    // Helm prints the files of the folder `crds` first.
    let mut templated = objects::flatten(parse(&first)?);
    let mut definitions = if first == second { templated.clone() } else { objects::flatten(parse(&second)?) };
    let mut again = definitions.split_off(definitions.len().saturating_sub(templated.len()));
    if !templated.iter().map(|it| &it["kind"]).eq(again.iter().map(|it| &it["kind"])) {
        return Err(Failure::Broken("its chart gives other kinds of objects each time".to_owned()));
    }
    templated.iter_mut().chain(&mut again).for_each(objects::decode_secret);
    templated.iter_mut().zip(&again).for_each(|(object, again)| objects::mask_random(object, again));
    if settings.helm.crds == Some(CrdPolicy::Skip) {
        definitions.clear();
    }
    for object in &mut templated {
        objects::keep(object, settings.helm.keep.as_deref().unwrap_or_default());
    }
    let templated = patches::apply(&prepared.workplace, templated, &settings.helm.patches).await?;
    Ok(objects::collect(definitions, templated, &setup.namespace))
}
