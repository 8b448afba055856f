//! Decides where each dependency of a chart comes from. The same commit must always get the same version.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::Value;
use solar_core::discovery::{Range, version};

use super::CHART_YAML;
use crate::root::Entry;

#[derive(Clone, Debug, Default)]
pub(super) struct Dependency {
    pub name: String,
    /// A version or a range.
    pub version: String,
    repository: String,
    /// The versions of this name in Chart.lock.
    locked: Vec<String>,
}

/// One version of a chart in a repository.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Remote {
    pub name: String,
    pub repository: String,
    pub version: String,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Supply<'a> {
    /// It is in the chart's folder `charts`, or Helm says that it is missing there.
    Committed,
    /// It is built from this folder.
    Local(&'a str),
    Remote(Remote),
}

/// Returns the file that lists the dependencies of the chart with these `entries`, and those dependencies.
pub(super) fn read(entries: &[Entry]) -> Result<(&'static str, Vec<Dependency>), String> {
    let find = |name: &str| entries.iter().find(|it| it.name == Path::new(name));
    let listed_in = |name: &str| -> Result<Vec<Dependency>, String> {
        let Some(entry) = find(name) else { return Ok(Vec::new()) };
        let documents = solar_input::text(&entry.real)
            .and_then(|text| solar_input::parse(&text))
            .map_err(|why| format!("{name}: {why}"))?;
        let listed = documents.first().and_then(|it| it["dependencies"].as_array());
        Ok(listed.into_iter().flatten().map(Dependency::of).collect())
    };
    // The files of charts with `apiVersion: v1`.
    let (file, lock) = if find("requirements.yaml").is_some() {
        ("requirements.yaml", "requirements.lock")
    } else {
        (CHART_YAML, "Chart.lock")
    };
    let (mut dependencies, locked) = (listed_in(file)?, listed_in(lock)?);
    for dependency in &mut dependencies {
        dependency.locked =
            locked.iter().filter(|it| it.name == dependency.name).map(|it| it.version.clone()).collect();
    }
    Ok((file, dependencies))
}

/// Refuses two versions of one chart among the `archives`. `helm package` would write both to the same folder.
pub(super) fn check_versions(dependencies: &[Dependency], archives: &[String]) -> Result<(), String> {
    for Dependency { name, .. } in dependencies {
        let entries = dependencies.iter().filter(|it| it.name == *name);
        let versions: BTreeSet<_> = entries
            .filter_map(|entry| entry.version_in(archives.iter().filter(|it| entry.accepts(it)).max()?))
            .collect();
        if versions.len() > 1 {
            return Err(format!(
                "it needs {name} in the versions {}, but Helm can only package one, even with an alias: use one version, \
                 or give the other a Release of its own",
                Vec::from_iter(versions).join(" and ")
            ));
        }
    }
    Ok(())
}

impl Dependency {
    fn of(entry: &Value) -> Self {
        let text = |key: &str| match &entry[key] {
            Value::String(text) => text.clone(),
            Value::Number(number) => number.to_string(),
            _ => String::new(),
        };
        Self {
            name: text("name"),
            version: text("version"),
            repository: text("repository"),
            locked: Vec::new(),
        }
    }

    /// Returns the folder that it names, relative to the chart.
    pub fn folder(&self) -> Option<&str> {
        self.repository.strip_prefix("file://")
    }

    fn range(&self) -> Result<Range, String> {
        Range::parse(if self.version.is_empty() { ">=0.0.0-0" } else { &self.version })
    }

    fn admits(&self, candidate: &str) -> bool {
        self.range().ok().zip(version(candidate)).is_some_and(|(range, it)| range.contains(&it))
    }

    /// Returns the version in the name of an archive, if that has this chart.
    fn version_in<'a>(&self, archive: &'a str) -> Option<&'a str> {
        let text = archive.strip_prefix(&self.name)?.strip_prefix('-')?.strip_suffix(".tgz")?;
        version(text).map(|_| text)
    }

    /// Returns whether the archive with this name has a version of this dependency.
    pub fn accepts(&self, archive: &str) -> bool {
        self.version_in(archive).is_some_and(|it| self.admits(it))
    }

    /// Returns whether the file `path` of the chart is an archive of this dependency's folder, which may be outdated.
    pub fn is_built_anew(&self, path: &Path) -> bool {
        let archive = path.to_str().and_then(|it| it.strip_prefix("charts/"));
        self.folder().is_some() && archive.is_some_and(|it| self.version_in(it).is_some())
    }

    /// `committed` has the paths in the chart's folder `charts` that git does not ignore.
    pub fn supply(&self, committed: &[&str]) -> Result<Supply<'_>, String> {
        let is_unpacked = committed.contains(&format!("{}/{CHART_YAML}", self.name).as_str());
        if self.repository.is_empty() || is_unpacked {
            return Ok(Supply::Committed);
        }
        let range = self.range()?;
        if committed.iter().any(|it| self.accepts(it)) {
            return Ok(Supply::Committed);
        }
        if let Some(other) = committed.iter().find(|it| self.version_in(it).is_some()) {
            return Err(format!(
                "charts/{other} is not the version {}: delete it, or run `helm dependency update`",
                self.version
            ));
        }
        if let Some(path) = self.folder() {
            return Ok(Supply::Local(path));
        }
        let exact = range.is_exact().then(|| self.version.trim().trim_start_matches(['=', ' ']));
        let version = self.locked.iter().map(String::as_str).find(|it| self.admits(it)).or(exact).ok_or_else(|| {
            format!(
                "{:?} is a range, and Chart.lock has no version in it: run `helm dependency update`, and commit Chart.lock",
                self.version
            )
        })?;
        let (name, repository) = (self.name.clone(), self.repository.clone());
        Ok(Supply::Remote(Remote { name, repository, version: version.to_owned() }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dependency_has_the_same_version_on_every_machine() {
        const REMOTE: &str = "https://charts.example";
        for (repository, wanted, locked, committed, expected) in [
            (REMOTE, "1.2.3", "", "", Ok("fetch 1.2.3")),
            (REMOTE, "1.2.3", "1.2.0", "", Ok("fetch 1.2.3")),
            (REMOTE, "1.x", "2.0.0 1.2.0", "", Ok("fetch 1.2.0")),
            (REMOTE, "1.x", "", "", Err("commit Chart.lock")),
            (REMOTE, "", "", "", Err("commit Chart.lock")),
            (REMOTE, "2.x", "1.2.0", "", Err("commit Chart.lock")),
            (REMOTE, "latest", "", "", Err("is not a range")),
            (REMOTE, "1.x", "", "db-1.2.0.tgz", Ok("committed")),
            (REMOTE, "1.x", "", "db/Chart.yaml", Ok("committed")),
            (REMOTE, "2.0.0", "", "db-1.2.0.tgz", Err("charts/db-1.2.0.tgz is not the version 2.0.0")),
            (REMOTE, "2.0.0", "", "db-admin-1.2.0.tgz", Ok("fetch 2.0.0")),
            ("file://../db", "1.x", "", "", Ok("build ../db")),
            ("", "1.x", "", "", Ok("committed")),
        ] {
            let dependency = Dependency {
                name: "db".to_owned(),
                version: wanted.to_owned(),
                repository: repository.to_owned(),
                locked: locked.split_whitespace().map(str::to_owned).collect(),
            };
            let found =
                dependency.supply(&committed.split_whitespace().collect::<Vec<_>>()).map(
                    |supply| match supply {
                        Supply::Committed => "committed".to_owned(),
                        Supply::Local(path) => format!("build {path}"),
                        Supply::Remote(remote) => format!("fetch {}", remote.version),
                    },
                );
            match (found, expected) {
                (Err(said), Err(part)) => assert!(said.contains(part), "{said}"),
                (found, expected) => assert_eq!(found.ok().as_deref(), expected.ok(), "{dependency:?}"),
            }
        }
    }
}
