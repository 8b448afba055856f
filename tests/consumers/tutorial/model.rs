//! Stands in for Flux and the agent on a target cluster. The model decides what runs, and Helm installs it.

use std::collections::BTreeSet;
use std::sync::mpsc::Receiver;

use bytes::Bytes;
use flux_model::{Charts, Reference, Workload};
use http::Method;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::{Api, Client, ResourceExt as _};
use oci_registry::{Address, Credentials, Digest, Endpoint, HttpOptions, RegistryClient, chart_layer};
use serde_json::Value;
use solar_api::{ChartState, ReportedChart, Target, TargetReportSpec};
use solar_controller::cli::dev::cluster::entry;
use solar_core::naming::object::ObjectName;
use solar_report::BOOTSTRAP;
use test_support::fixtures::{self, collection};

use super::stage::{Edge, FLUX_NAMESPACE, Stage, goes_on};

/// Pulls charts with the Secrets of a target cluster.
struct Puller<'a> {
    stage: &'a Stage,
    registry: RegistryClient,
    secrets: Api<Secret>,
    /// The pull Secret of the bootstrap chart.
    secret: &'a str,
}

impl Puller<'_> {
    /// Returns the digest and the archive of a chart.
    fn chart(&self, url: &str, reference: &oci_registry::Reference, secret: &str) -> (String, Bytes) {
        let Address { host, repository, .. } = Address::parse(url).unwrap();
        self.stage.runtime.block_on(async {
            let data = self.secrets.get(secret).await.unwrap().data.unwrap();
            let config: Value = serde_json::from_slice(&data[".dockerconfigjson"].0).unwrap();
            let [username, password] =
                ["username", "password"].map(|key| config["auths"][&*host][key].as_str().unwrap().to_owned());
            let endpoint = Endpoint::anonymous(&*host, false)
                .with_credentials(Credentials::Basic { username, password });
            let manifest =
                self.registry.manifest(&endpoint, &repository, reference).await.unwrap().expect(url);
            let (layer, _) = chart_layer(&manifest.bytes).unwrap();
            let archive = self.registry.blob(&endpoint, &repository, &layer, 1 << 20).await.unwrap().unwrap();
            (Digest::of(&manifest.bytes).to_string(), archive)
        })
    }

    fn pinned(&self, url: &str, reference: &Reference, secret: &str) -> Bytes {
        let digest = reference.digest.as_ref().unwrap().parse().unwrap();
        self.chart(url, &oci_registry::Reference::Digest(digest), secret).1
    }

    /// Installs or upgrades the Helm release `name`, and waits for its Pods.
    fn install(&self, edge: &str, name: &str, workload: &Workload) {
        let archive = self.pinned(&workload.url, &workload.reference, self.secret);
        std::fs::write(self.stage.folder.join(format!("{edge}.tgz")), archive).unwrap();
        self.stage.save(&format!("{edge}.json"), &workload.values.to_string());
        let line = format!(
            "helm upgrade --install {name} ./{edge}.tgz --values {edge}.json --kube-context {edge} --namespace {} \
             --create-namespace --wait",
            workload.namespace
        );
        self.stage.succeeds(&line, &format!("{edge}.log"));
    }
}

impl Charts for Puller<'_> {
    fn pull(&self, url: &str, reference: &Reference) -> Option<Bytes> {
        Some(self.pinned(url, reference, self.secret))
    }

    fn fetch(&self, url: &str, reference: &Reference, pull_secret: Option<&str>) -> Result<(), String> {
        self.pinned(url, reference, pull_secret.unwrap_or_else(|| panic!("no pull Secret for {url}")));
        Ok(())
    }
}

/// Installs each chart of the Target of `edge`, and reports, until the sender of `stopped` is dropped.
#[allow(clippy::disallowed_methods, reason = "the controller runs in real time")]
pub fn play(stage: &Stage, edge: &Edge, client: &Client, stopped: &Receiver<()>) {
    let (runtime, path) = (&stage.runtime, collection("OCIRepository", FLUX_NAMESPACE));
    let source = loop {
        if !goes_on(stopped) {
            return;
        }
        let listed = runtime.block_on(fixtures::send(client, Method::GET, &path, &Value::Null));
        if let Some(source) = listed["items"].get(0) {
            break source["spec"].clone();
        }
    };
    let url = source["url"].as_str().unwrap();
    let options = HttpOptions { ca_file: Some(stage.authority.clone()), ..HttpOptions::default() };
    let puller = Puller {
        stage,
        registry: RegistryClient::over_http(&options).unwrap(),
        secrets: Api::namespaced(client.clone(), FLUX_NAMESPACE),
        secret: source["secretRef"]["name"].as_str().unwrap(),
    };
    let management = runtime.block_on(async { stage.management.client() });
    let (name, targets) = (ObjectName::new("fleet", edge.name), Api::namespaced(management.clone(), "fleet"));
    let (mut model, mut installed) = (flux_model::Cluster::in_namespace(FLUX_NAMESPACE), BTreeSet::new());
    let (mut followed, mut digest, mut sent) = (None, None, None);
    while goes_on(stopped) {
        let target: Target = runtime.block_on(targets.get(edge.name)).unwrap();
        let status = target.status.clone().unwrap_or_default();
        if let Some(chart) = status.chart_url.filter(|it| followed.as_ref() != Some(it)) {
            let tag = oci_registry::Reference::tag(chart.rsplit_once(':').unwrap().1);
            let (pulled, archive) = puller.chart(url, &tag, puller.secret);
            model.install(&archive, &puller);
            for (release, workload) in model.helm_releases() {
                if installed.insert((workload.uid, workload.revision)) {
                    puller.install(edge.name, &release.release_name, workload);
                }
            }
            (followed, digest) = (Some(chart), Some(pulled));
        }
        let state = if digest.is_some() { ChartState::Installed } else { ChartState::Installing };
        let bootstrap = ReportedChart {
            name: BOOTSTRAP.to_owned(),
            state,
            digest: digest.clone(),
            ..ReportedChart::default()
        };
        let report = TargetReportSpec {
            target_uid: target.uid(),
            requested_at: status.report_request_time,
            bootstrap_url: Some(url.to_owned()),
            bootstrap_version: model.version().unwrap_or_default().try_into().unwrap(),
            bootstrap: Some(bootstrap),
            template_version: Some(solar_core::charts::content::TEMPLATE_VERSION.into()),
            releases: model.releases().map(|it| entry(it, false)).collect(),
            ..TargetReportSpec::default()
        };
        if sent.as_ref() != Some(&report) {
            let timed =
                TargetReportSpec { observed_at: Some(Time(jiff::Timestamp::now())), ..report.clone() };
            runtime.block_on(solar_controller::agent::store(&management, &name, timed)).unwrap();
            sent = Some(report);
        }
    }
}
