//! The check with which a bootstrap chart protects running workloads, as `guard.yaml` makes it.

use std::collections::BTreeMap;

use crate::chart::{BootstrapValues, Chart, Entry, middle_name};

/// Why the guard has refused a bootstrap chart.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The cluster runs this later version of the same Target, and is not pinned.
    LowerVersion(u64),
    /// Workloads run under other names. Contains their identities by unique name.
    OtherNames(BTreeMap<String, String>),
    /// The chart lacks workloads, and has no record of them. Contains their identities by unique name.
    NoRecord(BTreeMap<String, String>),
}

/// What the guard sees of the installed bootstrap chart.
pub(crate) struct Installed<'a> {
    pub(crate) version: Option<u64>,
    /// Its Target. Templates before version 5 do not name it on the cluster.
    pub(crate) target: Option<&'a str>,
    pub(crate) middles: Vec<Running<'a>>,
}

/// A middle HelmRelease.
pub(crate) struct Running<'a> {
    pub(crate) name: &'a str,
    pub(crate) unique_name: &'a str,
    pub(crate) identity: Option<&'a str>,
    /// The name of its release chart, if that is installed.
    pub(crate) chart: Option<&'a str>,
}

impl Running<'_> {
    /// Returns its identity. The parts that the cluster does not show are those of `other`.
    fn identity_beside(&self, other: &str) -> String {
        let other: Vec<&str> = other.split('/').collect();
        let part = |at: usize| other.get(at).copied().unwrap_or_default();
        match self.identity {
            Some(own) if own.ends_with('/') && own.split('/').count() == 5 => format!("{own}{}", part(4)),
            Some(own) => own.to_owned(),
            None => {
                let whole =
                    [self.unique_name, self.chart.unwrap_or(part(1)), part(2), part(3), part(4)].join("/");
                whole.strip_suffix("///").unwrap_or(&whole).to_owned()
            }
        }
    }
}

/// Returns why `chart` refuses to replace the `installed` one.
pub(crate) fn check(
    chart: &Chart<BootstrapValues>,
    installed: &Installed<'_>,
    is_pinned: bool,
) -> Option<Refusal> {
    if chart.values.record.is_null() {
        return before_records(chart, installed);
    }
    let is_comparable = installed.target == Some(&chart.target) && !installed.middles.is_empty();
    let version = installed.version.filter(|_| is_comparable);
    let later = version.filter(|version| Some(*version) > chart.version);
    if let Some(later) = later.filter(|_| !is_pinned) {
        return Some(Refusal::LowerVersion(later));
    }
    let BootstrapValues { releases, record, .. } = &chart.values;
    let list = |key: &str| record[key].as_array().into_iter().flatten();
    let (mut renamed, mut missing) = (BTreeMap::new(), BTreeMap::new());
    for running in &installed.middles {
        let has_record = list("removed").any(|record| {
            let identity = record["identity"].as_str().unwrap_or_default();
            running.identity_beside(identity) == identity && version <= record["afterVersion"].as_u64()
        });
        if has_record {
            continue;
        }
        let by_name =
            releases.iter().find(|(unique_name, entry)| middle_name(unique_name, entry) == running.name);
        match by_name.or_else(|| releases.get_key_value(running.unique_name)) {
            Some((unique_name, Entry { identity: Some(wanted), .. })) => {
                let identity = running.identity_beside(wanted);
                renamed.extend((identity != *wanted).then(|| (unique_name.clone(), identity)));
            }
            Some(_) => {}
            None => {
                let is_guarded =
                    installed.target.is_some() || list("held").any(|it| it == running.unique_name);
                if is_guarded && later.is_none() {
                    missing.insert(running.unique_name.to_owned(), running.identity_beside(""));
                }
            }
        }
    }
    if renamed.is_empty() {
        (!missing.is_empty()).then_some(Refusal::NoRecord(missing))
    } else {
        Some(Refusal::OtherNames(renamed))
    }
}

/// The guard of templates 3 and 4 compares the identities that are only assumed, and all of them in a rollback.
fn before_records(chart: &Chart<BootstrapValues>, installed: &Installed<'_>) -> Option<Refusal> {
    let is_rollback = installed.version > chart.version;
    let differs = |(unique_name, entry): (&String, &Entry)| {
        let assumed = entry.identity.as_deref().filter(|_| entry.assumed || is_rollback)?;
        let (name, middles) = (middle_name(unique_name, entry), &installed.middles);
        let by_unique_name = || middles.iter().rfind(|it| it.unique_name == unique_name);
        let running = middles.iter().find(|it| it.name == name).or_else(by_unique_name)?;
        let running = running.identity.map_or_else(|| running.identity_beside(assumed), str::to_owned);
        (running != assumed).then(|| (unique_name.clone(), running))
    };
    let renamed: BTreeMap<_, _> = chart.values.releases.iter().filter_map(differs).collect();
    (!renamed.is_empty()).then_some(Refusal::OtherNames(renamed))
}
