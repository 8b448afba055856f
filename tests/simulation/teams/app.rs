//! An application as its team thinks of it, and the objects that the team writes for it.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use test_support::{REGISTRY, object};

use super::versions::{Following, INDEX};

/// The Targets. The first is the canary.
pub const SITES: [&str; 3] = ["edge-0", "edge-1", "edge-2"];
/// The versions of each chart.
pub const VERSIONS: [&str; 2] = ["1.0.0", "1.1.0"];

/// Returns the version that `build` gives the folder that stands for `version`. Later ones have lower hashes.
pub fn built_version(version: &str) -> String {
    let digit = match VERSIONS.iter().position(|it| *it == version) {
        Some(0) => "c",
        Some(_) => "3",
        None => "7",
    };
    format!("1.0.0+content.{}", digit.repeat(16))
}

pub const DATABASE: &str = "db";
/// It depends on the database, and has values for each cluster.
pub const WEB: &str = "web";
/// It belongs to a team with its own namespace, and has stages.
pub const CART: &str = "cart";
pub const CACHE: &str = "cache";
/// It does not run beside the cache, and has a higher priority.
pub const PROXY: &str = "proxy";
/// The names of the charts, which are also those of the workloads.
pub const ALL: [&str; 5] = [DATABASE, WEB, CART, CACHE, PROXY];

/// An ordinary mistake in one Release.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mistake {
    UnknownVersion,
    UnknownDependency,
    OtherNamespace,
    MissingUserdata,
    PatchWithoutName,
    MisspeltReference,
    /// Only with limits: it has the highest priority, and excludes the platform's Releases.
    Displaces,
    /// Only with limits.
    ForeignSecret,
    /// Only with limits: the same chart, from an address that they do not list.
    ForeignSource,
}

impl Mistake {
    pub const ALL: [Self; 6] = [
        Self::UnknownVersion,
        Self::UnknownDependency,
        Self::OtherNamespace,
        Self::MissingUserdata,
        Self::PatchWithoutName,
        Self::MisspeltReference,
    ];
}

/// Where a Release gets its chart from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    Chart,
    /// A Helm repository.
    Index,
    ComponentVersion,
}

/// How a Release gets to its Targets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Binding {
    Selector,
    Profile,
    ReleaseBindings,
}

#[derive(Clone, Debug)]
#[allow(clippy::struct_excessive_bools, reason = "they are independent choices of a team")]
pub struct App {
    pub chart: &'static str,
    /// The number in the name of its Release.
    pub renames: u32,
    /// The number of its last commit, which its workloads get as a value.
    pub commit: u64,
    pub version: &'static str,
    pub source: Source,
    pub binding: Binding,
    /// Without a site, it is not in git.
    pub sites: BTreeSet<&'static str>,
    pub keeps: bool,
    pub max_uninstalls: Option<usize>,
    pub mistake: Option<Mistake>,
    /// Whether its Release has a copy without a unique name of its own.
    pub is_copied: bool,
    /// Whether its chart is a folder in git, and its host name comes from a `format`.
    pub is_built: bool,
    /// Whether it has `defaults: Safe`.
    pub is_safe: bool,
    /// Whether the stage after its canary needs an approval, if it has stages.
    pub needs_approval: bool,
    /// The second from which on `helm.keep` has volume claims.
    pub keeps_claims_since: Option<u64>,
    /// What it has in addition if it follows a range. Then `version` is that range.
    pub following: Option<Following>,
}

impl App {
    pub fn random(chart: &'static str, rng: &mut fastrand::Rng) -> Self {
        let sites = match chart {
            DATABASE | CART => SITES.into(),
            PROXY => BTreeSet::new(),
            _ => SITES.into_iter().filter(|site| *site == SITES[0] || rng.u32(0..4) > 0).collect(),
        };
        Self {
            chart,
            renames: 0,
            commit: 0,
            version: VERSIONS[0],
            source: rng.choice([Source::Chart, Source::Chart, Source::ComponentVersion]).unwrap(),
            binding: Binding::random(rng),
            sites,
            keeps: chart == DATABASE && rng.bool(),
            max_uninstalls: rng.choice([None, Some(0), Some(1), Some(2)]).unwrap(),
            mistake: None,
            is_copied: false,
            is_built: false,
            is_safe: false,
            needs_approval: false,
            keeps_claims_since: None,
            following: None,
        }
    }

    /// Returns the namespace of its team.
    pub fn team(&self) -> &'static str {
        if self.chart == CART { "shop" } else { "fleet" }
    }

    pub fn release_name(&self) -> String {
        format!("{}-{}", self.chart, self.renames)
    }

    pub fn target_namespace(&self) -> &'static str {
        if self.mistake == Some(Mistake::OtherNamespace) { "elsewhere" } else { self.chart }
    }

    /// Returns its files in git.
    pub fn objects(&self) -> Vec<Value> {
        if self.sites.is_empty() {
            return Vec::new();
        }
        let mut objects = self.named(&self.release_name());
        if self.is_copied {
            let copy = Self { mistake: None, max_uninstalls: None, ..self.clone() };
            objects.extend(copy.named(&format!("{}-copy", self.chart)));
        }
        objects
    }

    /// Returns a Release with this name, and what binds it.
    fn named(&self, name: &str) -> Vec<Value> {
        let selector =
            json!({ "matchExpressions": [{ "key": "site", "operator": "In", "values": self.sites }] });
        let is_misspelt = self.mistake == Some(Mistake::MisspeltReference);
        let reference = json!({ "name": if is_misspelt { "misspelt" } else { name } });
        let (mut spec, mut objects) = (self.spec(), Vec::new());
        match self.binding {
            Binding::Selector => spec["targetSelector"] = selector,
            Binding::Profile => {
                let spec = json!({ "releaseRef": reference, "targetSelector": selector });
                objects.push(object("Profile", self.team(), &format!("{name}-sites"), spec));
            }
            Binding::ReleaseBindings => objects.extend(self.sites.iter().map(|site| {
                let spec =
                    json!({ "releaseRef": reference, "targetRef": { "name": site, "namespace": "fleet" } });
                object("ReleaseBinding", self.team(), &format!("{name}-on-{site}"), spec)
            })),
        }
        objects.push(object("Release", self.team(), name, spec));
        objects
    }

    fn spec(&self) -> Value {
        let mut spec =
            json!({ "targetNamespace": self.target_namespace(), "values": { "commit": self.commit } });
        let version = if self.mistake == Some(Mistake::UnknownVersion) { "9.9.9" } else { self.version };
        match self.source {
            Source::Chart if self.is_built => {
                let version = built_version(version);
                spec["chart"] =
                    json!({ "url": format!("oci://{REGISTRY}/charts/{}", self.chart), "version": version });
                spec["values"]["builtWith"] = version.into();
            }
            Source::Chart => {
                spec["chart"] =
                    json!({ "url": format!("oci://{REGISTRY}/charts/{}", self.chart), "version": version });
            }
            Source::Index => spec["chart"] = json!({ "url": INDEX, "name": self.chart, "version": version }),
            Source::ComponentVersion => {
                spec["componentVersionRef"] = json!({ "name": format!("{}-{version}", self.chart) });
            }
        }
        if self.is_safe {
            spec["defaults"] = "Safe".into();
        }
        if self.keeps_claims_since.is_some() {
            spec["helm"]["keep"] = json!(["PersistentVolumeClaim"]);
        }
        if self.keeps {
            spec["deletionPolicy"] = "Keep".into();
        }
        if let Some(limit) = self.max_uninstalls {
            // Both forms mean the same while it runs on all sites, and a percentage is stricter on fewer.
            spec["maxUninstalls"] =
                if self.chart == CART { json!(format!("{}%", limit * 34)) } else { json!(limit) };
        }
        let canary = json!({ "matchLabels": { "site": SITES[0] } });
        match self.chart {
            WEB => {
                spec["dependsOn"] = json!([{ "name": DATABASE }]);
                spec["overrides"] = json!([{ "targetSelector": canary, "values": { "replicaCount": 3 } }]);
                spec["valuesFromTarget"] = json!([{ "from": "userdata.domain", "to": "host" }]);
                if self.is_built {
                    let format = "{name}|{labels.site}|{userdata.domain}";
                    spec["valuesFromTarget"] = json!([{ "format": format, "to": "formatted" }]);
                }
            }
            CART => {
                let mut stages = vec![json!({ "name": "canary", "targetSelector": canary, "soak": "10s" })];
                stages.extend(
                    self.needs_approval.then(|| json!({ "name": "production", "approval": "Manual" })),
                );
                spec["rollout"] = json!({ "firstInstall": "Staged", "undoAfter": "1m", "stages": stages });
            }
            DATABASE => spec["decryption"] = json!({ "secretRef": { "name": "sops-keys" } }),
            PROXY => {
                spec["priority"] = 10.into();
                spec["antiAffinity"] = json!({ "matchLabels": { "chart": CACHE } });
            }
            _ => {}
        }
        if let Some(following) = &self.following {
            following.add_to(&mut spec);
        }
        match self.mistake {
            Some(Mistake::UnknownDependency) => spec["dependsOn"] = json!([{ "name": "database" }]),
            Some(Mistake::Displaces) => {
                spec["priority"] = 100.into();
                spec["antiAffinity"] = json!({ "matchExpressions": [{ "key": "chart", "operator": "NotIn", "values": [CART] }] });
            }
            Some(Mistake::ForeignSecret) => {
                if self.is_safe {
                    spec["decryption"] = json!({ "secretRef": { "name": "sops-keys" } });
                } else {
                    spec["valuesFrom"] = json!([{ "kind": "Secret", "name": "db-login", "optional": true }]);
                }
                spec["values"]["readsForeignSecret"] = true.into();
            }
            Some(Mistake::ForeignSource) if self.source != Source::ComponentVersion => {
                spec["chart"] =
                    json!({ "url": format!("oci://{REGISTRY}/mirror/{}", self.chart), "version": version });
                spec["values"]["hasForeignSource"] = true.into();
            }
            Some(Mistake::MissingUserdata) => {
                spec["valuesFromTarget"] = json!([{ "from": "userdata.domian", "to": "host" }]);
            }
            Some(Mistake::PatchWithoutName) => {
                spec["helm"] = json!({ "patches": [{ "patch": "spec: {replicas: 2}" }] });
            }
            _ => {}
        }
        spec
    }
}

impl Binding {
    pub fn random(rng: &mut fastrand::Rng) -> Self {
        rng.choice([Self::Selector, Self::Selector, Self::Profile, Self::ReleaseBindings]).unwrap()
    }
}
