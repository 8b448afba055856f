//! `import --prune`: deletes the tags that only earlier files of a Target have needed.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use oci_registry::{UntagOutcome, UntagProgress, UntagRequest, untag};
use solar_api::{ChartState, ReportedChart, TargetReport, TargetReportSpec};
use solar_terminal::warning;

use super::record::{Imported, Record, Tag};
use super::site::{Served, Site};
use crate::label::Reason;

/// So many files stay in any case, so that the site can go back.
const KEPT_FILES: usize = 3;

/// Reads the output of `report` for `target`.
pub(super) fn read_report(path: &Path, target: &str) -> Result<TargetReportSpec, String> {
    let refuse = |why: &dyn std::fmt::Display| format!("cannot use {} as the report: {why}", path.display());
    let documents = solar_input::documents(&solar_input::text(path).map_err(|why| refuse(&why))?)
        .map_err(|why| refuse(&why))?;
    let mut report = documents.into_iter().find(|it| it["kind"] == "TargetReport");
    report.iter_mut().for_each(solar_input::drop_nulls);
    let report = report.and_then(|it| serde_json::from_value::<TargetReport>(it).ok());
    let TargetReport { metadata, spec, .. } =
        report.ok_or_else(|| refuse(&"it is not the output of `report`, or it is cut off"))?;
    let name = format!("{}/{}", metadata.namespace.unwrap_or_default(), metadata.name.unwrap_or_default());
    if name == target {
        Ok(spec)
    } else {
        Err(refuse(&format!("it is about Target {name}, and not {target}")))
    }
}

/// Deletes what is no longer needed, and returns the number of tags.
pub(super) async fn prune(
    site: &Site,
    own: &Record,
    others: &[Record],
    report: &TargetReportSpec,
) -> Result<usize, String> {
    // Without the records of the others, their tags would look unused.
    let address = site.records_address();
    let records = site.records().await?;
    let records =
        records.ok_or_else(|| format!("the records of other Targets cannot be listed in {address}"))?;
    let served = match site.served().await.map_err(|why| format!("cannot look for other Targets: {why}"))? {
        Some(served) => served,
        None => match records.into_iter().find_map(Result::err) {
            Some(tag) => {
                return Err(format!(
                    "the record {address}:{tag} cannot be read: import a file of its Target again, or delete that tag"
                ));
            }
            None => served_by_records(site, others).await?,
        },
    };
    check_known(&served, own, others)?;
    let (gone, rest) = plan(own, kept_files(own, report)?, others, report);
    let mut deleted = 0;
    for tag in gone {
        let (endpoint, repository) = site.locate(&tag.path)?;
        let digest =
            tag.digest.parse().map_err(|_| format!("the record of {} has an invalid digest", own.target))?;
        let request = UntagRequest {
            endpoint: &endpoint,
            repository: &repository,
            tag: &tag.name,
            expected: Some(&digest),
        };
        let outcome = untag(&site.registries.client, &request, &mut UntagProgress::default()).await;
        let outcome = outcome.map_err(|error| format!("cannot delete {repository}:{}: {error}", tag.name))?;
        deleted += usize::from(matches!(outcome, UntagOutcome::Deleted));
    }
    if rest != *own {
        site.write(&rest).await?;
    }
    Ok(deleted)
}

/// Like [`Site::served`], for a registry that keeps its catalog from this account, as Harbor does.
async fn served_by_records(site: &Site, others: &[Record]) -> Result<Served, String> {
    warning(
        "the registry does not show its catalog, so --prune only spares the Targets that have a record of an import",
    );
    let mut served = Served::new();
    for bootstrap in others.iter().filter_map(|it| it.files.first()?.tags.last()) {
        served.insert(bootstrap.path.clone(), site.versions(&bootstrap.path).await?);
    }
    Ok(served)
}

/// Checks that the records have the last versions of all other bootstrap charts in the registry. Their clusters may run any of them.
fn check_known(served: &Served, own: &Record, others: &[Record]) -> Result<(), String> {
    let is_about =
        |record: &Record, path: &str| *solar_core::charts::layout::chart_path(path) == *record.chart_path;
    for (path, versions) in served.iter().filter(|(path, _)| !is_about(own, path)) {
        let files = || others.iter().filter(|it| is_about(it, path)).flat_map(|it| &it.files);
        let mut last = versions.iter().rev().take(KEPT_FILES);
        if let Some(version) = last.find(|version| files().all(|file| file.version != **version)) {
            return Err(format!(
                "it is not known what {path} needs in version {version}, which came without a record. Delete that tag when \
                 its cluster no longer needs it"
            ));
        }
    }
    Ok(())
}

/// Returns how many of the last files stay: all back to the oldest file that the cluster may still need.
fn kept_files(own: &Record, report: &TargetReportSpec) -> Result<usize, String> {
    let bootstrap = report.bootstrap.as_ref().filter(|it| it.digest.is_some());
    let bootstrap = bootstrap.ok_or("the report names no installed bootstrap chart")?;
    check_complete(own, bootstrap, report)?;
    let mut kept = KEPT_FILES;
    for chart in report.releases.iter().chain([bootstrap]) {
        for digest in chart.digest.iter().chain(&chart.attempted_digest) {
            let has_it = |file: &Imported| file.tags.iter().any(|tag| tag.digest == *digest);
            // One chart may have come with different images. Only an installed release has certainly left the earlier ones.
            let is_settled = chart.state == ChartState::Installed && chart != bootstrap;
            let position = if is_settled {
                own.files.iter().position(has_it)
            } else {
                own.files.iter().rposition(has_it)
            };
            let position = position.ok_or_else(|| {
                format!(
                    "the cluster has a chart of {} from a file that is not in the record. Use a newer report, when it has \
                     installed this file",
                    chart.name
                )
            })?;
            kept = kept.max(position + 1);
        }
    }
    Ok(kept.min(own.files.len()))
}

/// Checks that the report has each workload of the `bootstrap` chart that it names. A report that is cut off would make them look unused.
fn check_complete(own: &Record, bootstrap: &ReportedChart, report: &TargetReportSpec) -> Result<(), String> {
    let file =
        own.files.iter().find(|file| file.tags.last().map(|it| &it.digest) == bootstrap.digest.as_ref());
    let mut workloads = file.into_iter().flat_map(|it| &it.tags).flat_map(|it| &it.reasons).filter_map(
        |reason| match reason {
            Reason::Workload(name) => Some(name),
            _ => None,
        },
    );
    let is_reported = |name: &String| {
        report
            .releases
            .iter()
            .any(|it| it.name == *name && it.digest.as_ref().or(it.attempted_digest.as_ref()).is_some())
    };
    workloads.find(|name| !is_reported(name)).map_or(Ok(()), |name| {
        Err(format!("the report names no chart of {name}, which its bootstrap chart has. It is cut off, or too early: run `report --wait` again"))
    })
}

/// What the files after an earlier one have.
#[derive(Default)]
struct Later<'a> {
    repositories: BTreeSet<&'a str>,
    versions: BTreeSet<(&'a str, &'a Reason)>,
    /// Whether each workload outlives its Release, according to the last file that has it.
    is_kept: BTreeMap<&'a str, bool>,
}

impl<'a> Later<'a> {
    fn note_workloads(&mut self, file: &'a Imported) {
        let reasons: BTreeSet<_> = file.tags.iter().flat_map(|tag| &tag.reasons).collect();
        for reason in &reasons {
            if let Reason::Workload(name) = reason {
                self.is_kept.entry(name).or_insert_with(|| reasons.contains(&Reason::Kept(name.clone())));
            }
        }
    }

    fn note_tags(&mut self, file: &'a Imported) {
        for tag in &file.tags {
            self.repositories.insert(&tag.path);
            self.versions.extend(tag.reasons.iter().map(|reason| (&*tag.path, reason)));
        }
    }

    /// A later file may lack an image by mistake, so all that has come with a `reported` chart stays. No report shows kept workloads
    /// and images from flags, so their last versions stay.
    fn may_be_in_use(&self, tag: &Tag, reported: &BTreeSet<&String>) -> bool {
        let is_last = |reason: &Reason| !self.versions.contains(&(&*tag.path, reason));
        let is_in_use = |reason: &Reason| match reason {
            Reason::Chart(digest) => reported.contains(digest),
            Reason::Workload(name) => self.is_kept.get(&**name) == Some(&true) && is_last(reason),
            Reason::Kept(_) => false,
            Reason::Flag => is_last(reason),
        };
        tag.reasons.iter().any(is_in_use) || tag.reasons.is_empty() && !self.repositories.contains(&*tag.path)
    }
}

/// Returns the tags to delete, and the record afterwards. Of the files before the `kept` ones, it only has the tags that stay.
fn plan<'a>(
    own: &'a Record,
    kept: usize,
    others: &[Record],
    report: &TargetReportSpec,
) -> (Vec<&'a Tag>, Record) {
    let reported = report.releases.iter().flat_map(|it| it.digest.iter().chain(&it.attempted_digest));
    let reported: BTreeSet<&String> = reported.collect();
    let (mut staying, mut going) = (Vec::new(), Vec::new());
    let mut later = Later::default();
    for (position, file) in own.files.iter().enumerate() {
        later.note_workloads(file);
        // The bootstrap chart goes first, so that no cluster finds it without the rest.
        for tag in file.tags.iter().rev().filter(|_| position >= kept) {
            if later.may_be_in_use(tag, &reported) { staying.push(tag) } else { going.push(tag) }
        }
        later.note_tags(file);
    }

    let last = &own.files[..kept];
    let mut rest = Record { files: last.to_vec(), ..own.clone() };
    // Also record tags that the last files contain: those files may need them for other reasons, which end earlier.
    let mut tags: Vec<Tag> = Vec::new();
    let mut places = BTreeMap::new();
    for tag in staying.into_iter().rev() {
        let place = *places.entry((&tag.path, &tag.name)).or_insert(tags.len());
        match tags.get_mut(place) {
            Some(known) => known.reasons.extend(tag.reasons.iter().cloned()),
            None => tags.push(tag.clone()),
        }
    }
    rest.files.extend((!tags.is_empty()).then_some(Imported { version: 0, created: None, tags }));

    let needed = rest.tags().chain(others.iter().flat_map(Record::tags));
    let needed: BTreeSet<_> = needed.flat_map(|it| [(&it.path, &it.name), (&it.path, &it.digest)]).collect();
    going.retain(|it| !needed.contains(&(&it.path, &it.name)) && !needed.contains(&(&it.path, &it.digest)));
    let mut seen = BTreeSet::new();
    going.retain(|it| seen.insert((&it.path, &it.name)));
    (going, rest)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::record::tests::file;
    use super::*;

    /// Reads a report whose digests are short words.
    fn report_of(report: &serde_json::Value) -> TargetReportSpec {
        TargetReportSpec {
            bootstrap: serde_json::from_value(report["bootstrap"].clone()).unwrap(),
            releases: serde_json::from_value(report["releases"].clone()).unwrap(),
            ..TargetReportSpec::default()
        }
    }

    fn record(chart_path: &str, files: Vec<Imported>) -> Record {
        Record { target: String::new(), chart_path: chart_path.to_owned(), files }
    }

    #[test]
    fn only_tags_go_that_neither_the_last_files_nor_the_cluster_nor_another_target_needs() {
        let files =
            (1..=5).rev().map(|it| file(it, None, &format!("web:{it}@w{it} db:1@d release:{it}@r{it}")));
        let own = record("a", files.collect());
        let table = [
            ("b5", "r5", "", Ok("bootstrap:v2 release:2 web:2 bootstrap:v1 release:1 web:1")),
            ("b2", "r2", "", Ok("bootstrap:v1 release:1 web:1")),
            ("b5", "r1", "", Ok("")),
            ("b5", "r5", "web:1@other web:stable@w2", Ok("bootstrap:v2 release:2 bootstrap:v1 release:1")),
            ("b0", "r5", "", Err("not in the record")),
            ("b5", "r0", "", Err("not in the record")),
        ];
        for (bootstrap, release, of_other, expected) in table {
            let chart =
                |name: &str, digest: &str| json!({ "name": name, "state": "Installed", "digest": digest });
            let report =
                json!({ "bootstrap": chart("bootstrap", bootstrap), "releases": [chart("web", release)] });
            let report = report_of(&report);
            let others = [record("b", vec![file(9, None, of_other)])];
            let gone = kept_files(&own, &report).map(|kept| {
                let tags = plan(&own, kept, &others, &report)
                    .0
                    .into_iter()
                    .map(|it| format!("{}:{}", it.path, it.name));
                tags.collect::<Vec<_>>().join(" ")
            });
            match expected {
                Ok(expected) => assert_eq!(gone.unwrap(), expected),
                Err(part) => assert!(gone.unwrap_err().contains(part)),
            }
        }
        assert!(kept_files(&own, &TargetReportSpec::default()).is_err());
    }

    #[test]
    fn a_report_that_lacks_a_workload_of_its_bootstrap_chart_stops_it() {
        let own = record("a", vec![file(1, None, "web:1@w<workload=web db:1@d<workload=db")]);
        let chart = |name: &str, digest: Option<&str>| json!({ "name": name, "state": "Installed", "digest": digest });
        for (last, is_complete) in
            [(vec![chart("web", Some("w"))], true), (vec![chart("web", None)], false), (vec![], false)]
        {
            let releases = [vec![chart("db", Some("d"))], last].concat();
            let report = json!({ "bootstrap": chart("bootstrap", Some("b1")), "releases": releases });
            assert_eq!(kept_files(&own, &report_of(&report)).is_ok(), is_complete);
        }
    }

    #[test]
    fn an_image_that_later_files_lack_stays_while_it_may_be_in_use() {
        let files = [
            file(5, None, "db:2@d2<workload=new flux:9@f9<workload=new"),
            file(4, None, ""),
            file(3, None, ""),
            file(2, None, "flux:2@f2<flag release:2@r2<workload=db<kept=db"),
            file(
                1,
                None,
                "web:1@w<chart=r1 old:1@o<chart=r0<workload=old flux:1@f1<flag db:1@d1<workload=db",
            ),
        ];
        let report =
            report_of(&json!({ "releases": [{ "name": "web", "state": "Installed", "digest": "r1" }] }));
        let own = record("a", files.into());
        let names =
            |tags: Vec<&Tag>| tags.iter().map(|it| format!("{}:{}", it.path, it.name)).collect::<Vec<_>>();
        let (gone, rest) = plan(&own, 3, &[], &report);
        assert_eq!(names(gone), ["bootstrap:v2", "bootstrap:v1", "flux:1", "old:1"]);
        assert_eq!(names(rest.files[3].tags.iter().collect()), ["web:1", "db:1", "flux:2", "release:2"]);
        assert_eq!(plan(&rest, 3, &[], &report), (vec![], rest.clone()));
    }

    #[test]
    fn the_image_of_a_kept_workload_stays_although_another_workload_has_shared_it() {
        let mut own = record("a", vec![file(1, None, "pg:16@p<workload=db<kept=db<workload=web")]);
        for version in 2..=8 {
            let tags = if version < 5 { "pg:16@p<workload=web" } else { "pg:17@q<workload=web" };
            own.files.insert(0, file(version, None, tags));
            let (gone, rest) = plan(&own, own.files.len().min(3), &[], &TargetReportSpec::default());
            assert!(gone.iter().all(|it| it.path != "pg"), "{version}");
            own = rest;
        }
    }

    #[test]
    fn a_target_whose_last_file_is_unknown_stops_it() {
        let own = record("fleet/bootstrap-a", vec![]);
        let others = [record("fleet/bootstrap-b", vec![file(2, None, "")])];
        for (name, version, is_known) in [("a", 9, true), ("b", 2, true), ("b", 3, false), ("c", 1, false)] {
            let served = BTreeMap::from([(format!("r.example/fleet/bootstrap-{name}"), [version].into())]);
            assert_eq!(check_known(&served, &own, &others).is_ok(), is_known, "{name} {version}");
        }
    }
}
