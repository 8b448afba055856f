//! Reads the objects that `healthCheckExprs` judges. They are polled, so that `get` is all that the agent needs for them.

use std::collections::BTreeMap;
use std::time::Duration;

use kube::Client;
use kube::api::{ApiResource, DynamicObject, GroupVersionKind};
use serde_json::Value;
use solar_report::{Checks, HelmRelease, Resource, ResourceReading, Rule};
use tokio::sync::watch::{Receiver, Sender};

use super::follow::Listing;
use super::workloads::Watched;
use super::{Agent, problem};
use crate::adapters::kubernetes::Problem;

/// The time between two rounds. A failure has to last three times as long before it counts.
const INTERVAL: Duration = Duration::from_secs(10);
/// Reports wait for a round, so a conversion webhook that hangs must not hold it up for long.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Reads objects, and remembers the address of each kind.
#[derive(Default)]
pub(super) struct Reader(BTreeMap<[String; 3], ApiResource>);

impl Reader {
    /// Returns the outcomes of one round, each with the name of its HelmRelease.
    pub async fn read(&mut self, client: Option<&Client>, checks: &Checks) -> Vec<(String, ResourceReading)> {
        let mut all = Vec::new();
        for (release, rule) in checks.rules() {
            let outcomes = match client {
                Some(client) => self.read_rule(client, rule).await,
                None => rule.objects().iter().map(ResourceReading::unreadable).collect(),
            };
            all.extend(outcomes.into_iter().map(|it| (release.to_owned(), it)));
        }
        all
    }

    /// Stops at the first failure, because the other objects of the kind would fare the same.
    async fn read_rule(&mut self, client: &Client, rule: &Rule) -> Vec<ResourceReading> {
        let (evaluator, mut outcomes) = (rule.evaluator(), Vec::new());
        for resource in rule.objects() {
            let outcome = match tokio::time::timeout(TIMEOUT, self.get(client, resource)).await {
                Ok(Ok(object)) => Ok(evaluator.judge(resource, Some(&object))),
                Ok(Err(Problem::NotFound)) => Ok(evaluator.judge(resource, None)),
                Ok(Err(Problem::Forbidden(_))) => {
                    let plural = self.0.get(&key(resource)).map_or(&resource.kind, |it| &it.plural);
                    Err(ResourceReading::forbidden(resource, plural))
                }
                Ok(Err(_)) | Err(_) => Err(ResourceReading::unreadable(resource)),
            };
            let has_failed = outcome.is_err();
            outcomes.push(outcome.unwrap_or_else(|failure| failure));
            if has_failed {
                break;
            }
        }
        outcomes
    }

    async fn get(&mut self, client: &Client, resource: &Resource) -> Result<Value, Problem> {
        let key = key(resource);
        if !self.0.contains_key(&key) {
            let kind = GroupVersionKind::gvk(&resource.group, &resource.version, &resource.kind);
            let found = kube::discovery::pinned_kind(client, &kind).await.map_err(|error| match error {
                kube::Error::Discovery(_) => Problem::NotFound,
                error => problem(error),
            })?;
            self.0.insert(key.clone(), found.0);
        }
        let namespace = Some(&*resource.namespace).filter(|it| !it.is_empty());
        let api = solar_fleet::dynamic_api(client.clone(), namespace, &self.0[&key]);
        let object: DynamicObject = api.get(&resource.name).await.map_err(problem)?;
        Ok(serde_json::to_value(object).unwrap_or_default())
    }
}

fn key(resource: &Resource) -> [String; 3] {
    [&resource.group, &resource.version, &resource.kind].map(String::clone)
}

fn checks_in(releases: &Listing<HelmRelease>) -> Option<Checks> {
    match releases {
        Listing::Current(releases) => Some(Checks::of(releases)),
        Listing::Pending | Listing::Lost(_) => None,
    }
}

/// Judges the objects forever: at an interval, and at once when a rule or its Helm revision changes.
pub(super) async fn poll(agent: &Agent, mut releases: Receiver<Listing<HelmRelease>>, to: &Sender<Watched>) {
    let (mut reader, mut client) = (Reader::default(), None);
    loop {
        let checks = checks_in(&releases.borrow_and_update());
        let has_rules = checks.as_ref().is_some_and(|it| it.rules().next().is_some());
        if !has_rules {
            // The watch of HelmReleases also fails if the credentials have changed.
            client = None;
        } else if client.is_none() {
            client = (agent.cluster)().await.ok();
        }
        if let Some(checks) = &checks {
            let outcomes = reader.read(client.as_ref(), checks).await;
            to.send_if_modified(|it| it.workloads.set_checked(checks.clone(), outcomes, agent.clock.wall()));
        }
        tokio::select! {
            biased;
            _ = releases.wait_for(|it| checks_in(it) != checks) => {}
            () = tokio::time::sleep(INTERVAL), if has_rules => {}
        }
    }
}
