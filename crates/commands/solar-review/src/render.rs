//! Renders one workload, to learn its objects, their faults, and which of their fields are random.

use std::time::Duration;

use solar_api::{CrdPolicy, JsonObject};
use tokio::sync::Semaphore;

use crate::faults::{self, Apis, Fault};
use crate::gains::Gains;
use crate::helm::{Helm, Installation, SKIP_SCHEMA};
use crate::objects::{self, Key, Objects};
use crate::private::Private;
use crate::program::{Failure, parse};
use crate::{Chart, Side, patches, secrets};

/// It stands for a value that `valuesFrom` reads on the cluster.
pub(crate) const FROM_CLUSTER: &str = "from-the-cluster";

/// What a template learns about its Helm release.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Occasion {
    pub is_upgrade: bool,
    /// Whether the revision is 2 instead of 1.
    pub is_next_revision: bool,
}

/// What only the comparison with another tool needs.
#[derive(Default)]
pub(crate) struct Extras<'a> {
    /// Each is a flag such as `--set`, a name and a value.
    pub parameters: &'a [[String; 3]],
    /// Whether to return the objects as Flux prints them again.
    pub is_reprinted: bool,
}

/// One side of a workload.
pub(crate) struct Rendering {
    pub objects: Objects,
    pub faults: Vec<Fault>,
}

/// Returns the objects of `side`, whose chart is `chart`. `kinds` are the APIs that the cluster has beyond the usual ones.
///
/// It holds one of the `slots` while it works. For a neighbour of these `gains`, it returns no objects if one call of Helm shows that none of them matters.
pub(crate) async fn objects(
    (helm, slots): (&Helm<'_>, &Semaphore),
    kinds: &[String],
    chart: &Chart,
    (side, Occasion { is_upgrade, is_next_revision }, extras): (&Side, Occasion, &Extras<'_>),
    gains: Option<&Gains<'_>>,
) -> Result<Rendering, Failure> {
    let slot = slots.acquire().await;
    let (setup, settings) = (&side.setup, &side.setup.settings);
    let installation = Installation {
        package: chart.with_next_revision.as_ref().filter(|_| is_next_revision).unwrap_or(&chart.package),
        release_name: &setup.release_name,
        namespace: &setup.namespace,
        values: setup.values.iter().map(String::as_str).chain(side.own.as_deref()).collect(),
        runs_tests: settings.helm.test != Some(false),
        decrypts: settings.decryption.is_some(),
    };
    let mut prepared = helm.prepare(&installation)?;
    let parameters: JsonObject =
        extras.parameters.iter().map(|[_, name, it]| (name.clone(), (&**it).into())).collect();
    let parameters = serde_json::Value::from(parameters).to_string();
    prepared.workplace.private = Private::of(&[&installation.values[..], &[&parameters]].concat());
    let paths = settings.values_from.iter().filter_map(|it| it.target_path.as_ref());
    let flags: Vec<String> = paths
        .map(|path| format!("--set-string={path}={FROM_CLUSTER}"))
        .chain(extras.parameters.iter().map(|[flag, name, value]| format!("{flag}={name}={value}")))
        .chain(kinds.iter().chain([&faults::built_in()]).map(|kind| format!("--api-versions={kind}")))
        .chain(
            (chart.has_remote_schema || settings.helm.disable_schema_validation)
                .then(|| SKIP_SCHEMA.to_owned()),
        )
        .chain(is_upgrade.then(|| "--is-upgrade".to_owned()))
        .collect();
    let flags: Vec<&str> = flags.iter().map(String::as_str).collect();

    let first = prepared.template(&flags).await?;
    let read = |output: &[u8]| {
        let reprinted = extras.is_reprinted.then(|| faults::read_as_flux(output, true).0);
        parse(reprinted.as_deref().unwrap_or(output)).map(objects::flatten)
    };
    let templated = read(&first);
    if let (Some(gains), Ok(objects)) = (gains.filter(|_| !chart.may_have_crds), &templated)
        && !gains.concern(setup, &objects.iter().map(Key::of).collect::<Vec<_>>())
    {
        return Ok(Rendering { objects: Objects::new(), faults: Vec::new() });
    }
    let _slot = if chart.reads_clock {
        drop(slot);
        // Times have whole seconds, so they only differ after one.
        tokio::time::sleep(Duration::from_secs(1)).await;
        slots.acquire().await
    } else {
        slot
    };
    let second = if chart.listed.is_some() {
        first.clone()
    } else {
        prepared.template(&[&flags[..], &["--include-crds"]].concat()).await?
    };

    let mut on_cluster = None;
    if let Some(package) = &chart.with_digest {
        prepared.workplace.write("chart.tgz", package)?;
        on_cluster = prepared.template(&flags).await.ok();
    }
    let (on_cluster, mut faults) = faults::read_as_flux(on_cluster.as_ref().unwrap_or(&first), false);

    // Helm prints the files of the folder `crds` first.
    let mut templated = templated?;
    let mut checked =
        if on_cluster == first { templated.clone() } else { objects::flatten(parse(&on_cluster)?) };
    let mut definitions = if first == second { templated.clone() } else { read(&second)? };
    let mut again = definitions.split_off(definitions.len().saturating_sub(templated.len()));
    templated.iter_mut().chain(&mut again).for_each(objects::decode_secret);
    let again = objects::in_order_of(&templated, again)
        .ok_or_else(|| Failure::Broken("its chart gives other kinds of objects each time".to_owned()))?;
    templated.iter_mut().zip(&again).for_each(|(object, again)| objects::mask_random(object, again));
    if settings.helm.crds == Some(CrdPolicy::Skip) {
        definitions.clear();
    }
    for object in templated.iter_mut().chain(&mut checked) {
        objects::keep(object, settings.helm.keep.as_deref().unwrap_or_default());
    }
    let patched = async |objects| patches::apply(&prepared.workplace, objects, &settings.helm.patches).await;
    // The checks need the objects without masks, and the data of Secrets in Base64.
    let mut checked = if checked == templated { None } else { Some(patched(checked).await?) };
    let mut templated = patched(templated).await?;
    if installation.decrypts {
        checked.get_or_insert_with(|| templated.clone()).iter_mut().for_each(secrets::for_checks);
        for object in &mut templated {
            secrets::for_comparison(object, settings.helm.keep.as_deref().unwrap_or_default());
        }
    }
    let apis = Apis { version: helm.kube_version, listed: kinds, are_probed: chart.probes_apis };
    faults.extend(faults::find(
        checked.as_ref().unwrap_or(&templated),
        &definitions,
        &setup.namespace,
        &apis,
    ));
    Ok(Rendering { objects: objects::collect(definitions, templated, &setup.namespace), faults })
}
