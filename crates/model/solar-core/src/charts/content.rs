//! Content hashes of charts, which tell whether two charts are equal.
//!
//! The input of a chart is written as lines of text: small fields as JSON strings, payloads as hashes. The hash of this
//! text identifies the content, so that comparing or naming a chart needs no payload.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use solar_api as api;

use crate::access::hostname;
use crate::access::pull_access::PullAccess;
use crate::charts::layout;
use crate::naming::hash::{ContentHash, PayloadHash};
use crate::store::memo::Memo;

/// Version of the templates and of all other code that turns an input into the bytes of a chart.
///
/// Increase it whenever the bytes change. It is part of the tags of release charts, so every chart is then rendered
/// again.
pub const TEMPLATE_VERSION: u32 = 9;

/// The input of a release chart, without the chart's version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ReleaseContent<'a> {
    /// The name in Chart.yaml. Targets may have inherited different ones for the same Release.
    pub chart: &'a str,
    /// Name of the component.
    pub component: &'a str,
    /// Hash of the ComponentVersion's resources.
    pub resources: PayloadHash,
    /// The resource that is installed.
    pub entrypoint: &'a api::Entrypoint,
    /// Hash of the Release's values.
    pub values: PayloadHash,
    /// Namespace on the target cluster; empty if the Release names none.
    pub target_namespace: &'a str,
    /// Hash of the Release's settings, if it has any.
    pub settings: Option<PayloadHash>,
    /// The pull secret for the [address](hostname::address) of each resource.
    pub pull_secrets: &'a BTreeMap<Box<str>, Option<PullAccess>>,
}

impl ReleaseContent<'_> {
    /// Returns the content hash. It equals that of [`of_release`] for the configuration made from this input.
    pub fn hash(&self) -> PayloadHash {
        static HASHES: Memo<PayloadHash> = Memo::new();
        HASHES.of(self, || self.hash_for(TEMPLATE_VERSION))
    }

    /// Returns the content hash for the version `template` of the templates. After a restore or a rebuild, a Target recognizes its
    /// workloads by it, so it must never change for a released version.
    pub(crate) fn hash_for(&self, template: u32) -> PayloadHash {
        let secrets = self.pull_secrets.iter().map(|(address, pull)| (address.to_string(), pull.clone()));
        self.hash_with(template, by_host(secrets.collect()).into_iter())
    }

    fn hash_with(
        &self,
        template: u32,
        secrets: impl Iterator<Item = (String, Option<PullAccess>)>,
    ) -> PayloadHash {
        // No `..` here and below: a new field must be hashed, or be ignored by name.
        let Self {
            chart,
            component,
            resources,
            entrypoint,
            values,
            target_namespace,
            settings,
            pull_secrets: _,
        } = self;
        let api::Entrypoint { type_, resource_name } = entrypoint;
        let mut lines = Lines::default();
        lines.text("release", &template.to_string());
        // The first two templates had no names for their charts, and no options for pulling.
        let is_early = template <= 2;
        if !is_early {
            lines.text("chart", &quoted(chart));
        }
        lines.text("component", &quoted(component));
        lines.text("entrypoint", type_.as_str());
        lines.text("entrypoint resource", &quoted(resource_name));
        lines.text("target namespace", &quoted(target_namespace));
        lines.text("resources", &resources.to_hex());
        lines.text("values", &values.to_hex());
        if let Some(settings) = settings {
            lines.text("settings", &settings.to_hex());
        }
        for (host, pull) in secrets {
            if is_early {
                let secret =
                    pull.and_then(|it| it.secret).map_or_else(|| "none".to_owned(), |it| quoted(&it));
                lines.text("pull secret", &format!("{} {secret}", quoted(&host)));
                continue;
            }
            let pull = pull.map(|PullAccess { secret, options }| (secret, options));
            lines.text("pull", &format!("{} {}", quoted(&host), PayloadHash::of(&pull).to_hex()));
        }
        lines.hash()
    }
}

/// Returns the content hash of a release chart. The chart's version is not part of it.
pub fn of_release(config: &api::ReleaseConfig) -> PayloadHash {
    let api::ReleaseConfig { chart, input, target_namespace, values, settings } = config;
    let api::ReleaseInput { component, resources, entrypoint } = input;
    let accesses: BTreeMap<&String, api::ResourceAccess> =
        resources.iter().map(|(name, resource)| (name, resource.access())).collect();
    let content = ReleaseContent {
        chart: &chart.name,
        component: &component.name,
        resources: PayloadHash::of(&accesses),
        entrypoint,
        values: PayloadHash::of_object(Some(values)),
        target_namespace,
        settings: (!settings.is_empty()).then(|| PayloadHash::of(settings)),
        pull_secrets: &BTreeMap::new(),
    };
    content.hash_with(TEMPLATE_VERSION, secrets_of(resources).into_iter())
}

/// Pull secrets, each with a host or the address of a repository.
type Secrets = BTreeSet<(String, Option<PullAccess>)>;

/// Returns the pull secrets of the resources, as [`by_host`] does.
pub(crate) fn secrets_of(resources: &BTreeMap<String, api::ResolvedResourceAccess>) -> Secrets {
    let secrets =
        resources.values().map(|it| (hostname::address(&it.repository), PullAccess::of_resource(it)));
    by_host(secrets.collect())
}

/// Replaces the addresses of a host by the host, if they all have one pull secret. Leaves them out if they have none.
fn by_host(by_address: Secrets) -> Secrets {
    let mut of_host: BTreeMap<&str, BTreeSet<&Option<PullAccess>>> = BTreeMap::new();
    for (address, pull) in &by_address {
        of_host.entry(hostname::host_of(address)).or_default().insert(pull);
    }
    let secrets = by_address.iter().filter_map(|(address, pull)| match hostname::host_of(address) {
        host if of_host[host].len() > 1 => Some((address.clone(), pull.clone())),
        host => pull.is_some().then(|| (host.to_owned(), pull.clone())),
    });
    secrets.collect()
}

/// Returns the content hash of the bootstrap chart with the name `chart`. `releases` are the rendered releases by unique name.
///
/// When and how a removal came about is left out, so that a decision can be repeated. So is the list of held
/// Releases: a new Release that cannot be delivered must not give a whole fleet new charts. Of the `record`, the replaced writers
/// and the fact that the cluster had reported only go along with the next chart.
pub fn bootstrap_input(
    chart: &str,
    releases: &BTreeMap<String, api::BootstrapRelease>,
    removed: &[api::RemovalRecord],
    record: &api::ChartRecord,
    userdata: PayloadHash,
) -> PayloadHash {
    let mut lines = Lines::default();
    lines.text("bootstrap", &TEMPLATE_VERSION.to_string());
    lines.text("chart", &quoted(chart));
    for (name, release) in releases {
        lines.text("release", &entry_line(name, release));
    }
    for record in removed {
        let api::RemovalRecord {
            name,
            release,
            identity,
            after_version,
            keep,
            time: _,
            confirmed: _,
            inherited: _,
            found: _,
            ahead_since: _,
        } = record;
        lines.text("removed", &json!([name, release, identity, after_version, keep]).to_string());
    }
    let api::ChartRecord {
        writer,
        agent_key,
        login,
        revoked_at,
        registry_uid: _,
        replaced: _,
        had_reported: _,
    } = record;
    lines.text("record", &json!([writer, agent_key, login, revoked_at]).to_string());
    lines.text("userdata", &userdata.to_hex());
    lines.hash()
}

/// Returns the unique name and the hash of an entry of a bootstrap chart.
fn entry_line(name: &str, entry: &api::BootstrapRelease) -> String {
    static LINES: Memo<String> = Memo::new();
    LINES.of((name, serde_json::to_vec(entry).unwrap_or_default()), || {
        // These follow from the digest. While a chart that was begun is finished, they already describe the next one.
        let hashed = api::BootstrapRelease { version_hash: None, settings_hash: None, ..entry.clone() };
        format!("{} {}", quoted(name), PayloadHash::of(&hashed).to_hex())
    })
}

/// Returns the content hash of a task's chart. The chart's version is not part of it.
///
/// A task without the configuration of its type has the hash of an empty text. No other task has it.
pub fn of_task(spec: &api::RenderTaskSpec) -> PayloadHash {
    match (spec.type_, &spec.release, &spec.bootstrap) {
        (api::RenderTaskType::Release, Some(config), _) => of_release(config),
        (api::RenderTaskType::Bootstrap, _, Some(config)) => {
            let api::BootstrapInput { releases, removed, userdata, record, held: _, releases_hash: _ } =
                &config.input;
            let userdata = PayloadHash::of_object(Some(userdata));
            bootstrap_input(&config.chart.name, releases, removed, record, userdata)
        }
        (api::RenderTaskType::Release, None, _) | (api::RenderTaskType::Bootstrap, _, None) => {
            Lines::default().hash()
        }
    }
}

/// Returns whether the tag of a task fits its content.
///
/// Only the tag of a release chart contains a content hash. The result is false if that hash is another one: the task
/// was changed after its creation, or was created with other templates. Any other tag fits every content.
pub fn tag_matches_content(spec: &api::RenderTaskSpec) -> bool {
    match (spec.type_, layout::parse_release_tag(&spec.tag)) {
        (api::RenderTaskType::Release, Some((_, hash))) => hash == ContentHash::of(of_task(spec)),
        (api::RenderTaskType::Release, None) | (api::RenderTaskType::Bootstrap, _) => true,
    }
}

/// Lines of text, each a label with a value.
#[derive(Default)]
struct Lines(String);

impl Lines {
    fn text(&mut self, word: &str, text: &str) {
        self.0.push_str(word);
        self.0.push(' ');
        self.0.push_str(text);
        self.0.push('\n');
    }

    fn hash(&self) -> PayloadHash {
        PayloadHash::of_bytes(self.0.as_bytes())
    }
}

/// Returns `text` as a JSON string, so that it cannot contain a line break or run into the next value.
fn quoted(text: &str) -> String {
    Value::from(text).to_string()
}
