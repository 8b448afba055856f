//! Carries out the plan of `connect`, or prints it.

use std::collections::BTreeMap;
use std::time::Duration;

use kube::ResourceExt as _;
use kube::api::{Patch, PatchParams, PostParams};
use serde_json::{Value, json};
use solar_api::names::TRUSTED_KEYS_ANNOTATION;
use solar_api::{Target, TargetReport};
use solar_cluster::get;
use solar_terminal::say;

use super::plan::Plan;
use super::settings::Setting;
use super::{Job, POLL_INTERVAL, delivered, note, target_file, warning};
use crate::adapters::kubernetes::{Problem, merge_difference};
use crate::agent::flux;
use crate::agent::token::{self, Token};
use crate::cli::clusters::agent::account::yaml;
use crate::cli::clusters::agent::manifests::reader_name;
use crate::cli::clusters::trust;

/// How long to wait for the certificates of a Target.
const CERTIFICATES_WITHIN: Duration = Duration::from_secs(60);

impl Job<'_> {
    pub(super) fn print(&self, plan: &Plan) -> Result<(), String> {
        let target = json!(target_file::portable(&plan.target));
        let on_management = [target].into_iter().chain(self.account.objects()).collect();
        let mut on_cluster = vec![token::secret(self.cluster.namespace, "")];
        if plan.is_signed {
            match trust::secret(&plan.target, self.cluster.namespace) {
                Ok(secret) => on_cluster.push(secret),
                Err(_) => {
                    note(&format!("The Secret {} follows when the Target has certificates.", trust::SECRET));
                }
            }
        }
        on_cluster.extend(plan.objects.clone());
        for (url, objects) in [(&self.management.url, on_management), (&self.cluster.url, on_cluster)] {
            for mut object in objects {
                for value in object
                    .get_mut("data")
                    .and_then(Value::as_object_mut)
                    .into_iter()
                    .flat_map(|it| it.values_mut())
                {
                    // Not valid as base64, so that applying this output cannot replace a real Secret.
                    *value = "(hidden)".into();
                }
                say(&format!("---\n# On {url}\n{}", yaml(&object)?.trim_end()));
            }
        }
        Ok(())
    }

    pub(super) async fn carry_out(&self, mut plan: Plan) -> Result<(), String> {
        self.rehearse(&plan).await.map_err(|why| format!("{why}. Nothing was changed"))?;
        if let Some((file, text)) = &plan.file {
            file.write(text)?;
        }
        let target = self.write_target(&plan, false).await?;
        if plan.is_signed {
            let (secret, keys) = self.certificates().await?;
            self.cluster.apply_exactly(secret).await?;
            // A new Target had no certificates when the plan was made.
            for source in plan.objects.iter_mut().filter(|it| it["kind"] == "OCIRepository") {
                source["metadata"]["annotations"][TRUSTED_KEYS_ANNOTATION] = json!(keys);
            }
        }
        let account_uid = self.account.create().await?;
        let (token, has_worked) = self.token(&plan, &account_uid).await?;
        let (mut needs_new_report, mut has_new_login) = (!has_worked, false);
        let earlier = self.find::<TargetReport>().await?.and_then(|it| it.spec.observed_at);
        let kubeconfig = self.account.kubeconfig(&plan.wanted.address, &token)?;
        self.cluster.apply(&token::secret(self.cluster.namespace, &kubeconfig)).await?;
        self.account.withdraw_login(&target).await;
        for object in &plan.objects {
            let is_changed = self.cluster.apply(object).await?;
            needs_new_report |= is_changed && object["kind"] == "Deployment";
            has_new_login |= is_changed && object["kind"] == "Secret";
        }
        // If a Release delivers the agent, this command only waits for a new Pod after it has patched the Deployment itself. It
        // does not wait for the rollout of that Release.
        let mut owns_pod = true;
        if let Some(settings) = &plan.agent_settings {
            owns_pod = self.cluster.patch_agent(settings).await?;
            needs_new_report |= owns_pod;
        }
        needs_new_report |= self.remove_dropped_settings(&plan).await?;

        let deadline = self.clock.elapsed().saturating_add(self.args.timeout);
        let outdated = earlier.map(|it| it.0).filter(|_| needs_new_report);
        let report = self.wait_for_report(&target, outdated, owns_pod, deadline).await?;
        let has_tried_to_pull = self.wait_for_pull(&plan.url, has_new_login, deadline).await?;
        self.conclude(&target, report, has_tried_to_pull);
        Ok(())
    }

    /// Tries the writes as dry runs, so that a missing right or a refused value stops the command before it changes anything.
    async fn rehearse(&self, plan: &Plan) -> Result<(), String> {
        self.write_target(plan, true).await?;
        self.account.rehearse(plan.wanted.permanent).await?;
        for object in [&token::secret(self.cluster.namespace, "")].into_iter().chain(&plan.objects) {
            self.cluster.rehearse(object).await?;
        }
        Ok(())
    }

    /// Removes the settings that the cluster had and should lose. An apply keeps the fields that another client has set, too. Returns
    /// whether this has changed the agent.
    async fn remove_dropped_settings(&self, plan: &Plan) -> Result<bool, String> {
        let (Plan { present, wanted, .. }, cluster) = (plan, &self.cluster);
        for (plural, group) in present.agent.may_read.iter().filter(|it| !wanted.agent.may_read.contains(it))
        {
            cluster.delete_role(&reader_name(plural, group, cluster.namespace)).await?;
        }
        if present.service_account.is_some() && wanted.service_account.is_none() {
            let spec = json!({ "serviceAccountName": null, "values": { "serviceAccountName": null } });
            cluster.patch_bootstrap(&flux::helm_releases(), &json!({ "spec": spec })).await?;
        }
        let moves = [Setting::AgentToleration, Setting::AgentNodeSelector]
            .iter()
            .any(|it| wanted.differs(present, *it));
        if !moves || plan.agent_settings.is_some() {
            return Ok(false);
        }
        let running = json!(cluster.agent().await?);
        cluster.patch_agent(&delivered::settings(&running, &json!({}), &wanted.agent)).await
    }

    /// Returns the agent's token, and whether its present one works.
    async fn token(&self, plan: &Plan, account_uid: &str) -> Result<(String, bool), String> {
        let (stored, now) = (plan.kubeconfig.as_deref(), self.clock.wall());
        if plan.wanted.permanent {
            let token = self.account.permanent_token().await?;
            let has_worked = stored.is_some_and(|it| it.contains(&token));
            return Ok((token, has_worked));
        }
        if plan.present.permanent {
            warning(
                "the permanent token stays valid. To end it, run `agent-account --revoke`, and then `connect`",
            );
        }
        let working = stored.and_then(Token::of_kubeconfig);
        let working = working.filter(|it| it.account_uid == account_uid && now < it.validity.expires);
        let has_worked = working.is_some();
        let keeps_duration = plan.wanted.duration == plan.present.duration;
        if let Some(token) = working.filter(|it| keeps_duration && !it.validity.is_due(now)) {
            return Ok((token.text, has_worked));
        }
        let token = self.account.token(plan.wanted.duration).await?;
        note(&format!("The agent gets a token until {}, and renews it by itself.", token.validity.expires));
        Ok((token.text, has_worked))
    }

    async fn write_target(&self, plan: &Plan, dry_run: bool) -> Result<Target, String> {
        let (verb, written) = match &plan.stored {
            None => {
                let params = PostParams { dry_run, ..PostParams::default() };
                ("Created", self.api().create(&params, &plan.target).await)
            }
            Some(stored) if (stored.labels(), &stored.spec) == (plan.target.labels(), &plan.target.spec) => {
                return Ok(stored.clone());
            }
            Some(stored) => {
                let labels: BTreeMap<_, _> = self.args.label.iter().cloned().collect();
                let wanted = json!(plan.target.spec.connect);
                let connect = merge_difference(&json!(stored.spec.connect), &wanted).unwrap_or(wanted);
                let patch =
                    Patch::Merge(json!({ "metadata": { "labels": labels }, "spec": { "connect": connect } }));
                let verb =
                    if stored.spec == plan.target.spec { "Labelled" } else { "Recorded the settings in" };
                let params = PatchParams { dry_run, ..PatchParams::default() };
                (verb, self.api().patch(&self.name.name, &params, &patch).await)
            }
        };
        let written =
            written.map_err(|it| format!("cannot write Target {}: {}", self.name, Problem::from(it)))?;
        if !dry_run {
            note(&format!("{verb} Target {}.", self.name));
            if written.spec.connect.is_none() && plan.target.spec.connect.is_some() {
                warning(
                    "the CRD of Targets is outdated, so a rebuilt cluster would lose the settings: upgrade the controller",
                );
            }
        }
        Ok(written)
    }

    /// Waits for the certificates of the Target. Returns the Secret with them, and their fingerprints.
    async fn certificates(&self) -> Result<(Value, String), String> {
        let deadline = self.clock.elapsed().saturating_add(self.args.timeout.min(CERTIFICATES_WITHIN));
        loop {
            let target: Target = get(self.management, self.name).await?;
            match trust::secret(&target, self.cluster.namespace) {
                Err(_) if self.clock.elapsed() < deadline => tokio::time::sleep(POLL_INTERVAL).await,
                secret => return Ok((secret?, trust::keys(&target))),
            }
        }
    }
}
