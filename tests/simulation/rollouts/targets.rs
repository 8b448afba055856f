//! What users do to Targets and bindings.

use serde_json::{Value, json};
use solar_api::names::SUSPEND_ANNOTATION;
use test_support::scene::{HERE, object};

use super::cluster::{Cluster, Trouble};
use super::site::Site;
use super::world::World;

pub fn target(name: &str) -> Value {
    object("Target", "fleet", name, json!({ "renderRegistryRef": { "name": "charts" } }))
}

pub fn binding(name: &str, target: &str, release: &str) -> Value {
    let spec = json!({ "targetRef": { "name": target }, "releaseRef": { "name": release } });
    object("ReleaseBinding", "fleet", name, spec)
}

impl World {
    fn site(&mut self, name: &str) -> &mut Site {
        self.sites.get_mut(name).unwrap()
    }

    /// Adds a Target whose name sorts anywhere among the others. It still has to be bound.
    pub fn add_target(&mut self, stage: usize) -> String {
        let (name, ring) =
            (format!("{}{}", self.rng.lowercase(), self.log.len()), self.plan.stages[stage].name);
        self.note(format!("add {name} to {ring}"));
        let mut target = target(&name);
        target["metadata"]["labels"] = json!({ "ring": ring, "runs": "web" });
        self.sim.server.install(target).unwrap();
        let mut site = Site::new(stage, Cluster::new(self.rng.u64(1..5)), self.now);
        site.is_bound.set(self.profile.is_some(), self.now);
        self.sites.insert(name.clone(), site);
        name
    }

    /// Adds a Target, and binds it unless that is up to a Profile.
    pub fn join(&mut self, stage: usize) {
        let name = self.add_target(stage);
        if !self.plan.has_profile {
            self.bind(&name);
        }
    }

    pub async fn delete_target(&mut self, name: &str) {
        self.note(format!("delete {name}"));
        self.sim.delete(&format!("{HERE}/targets/{name}")).await;
        if let Some(binding) = self.sites.remove(name).unwrap().binding {
            self.sim.delete(&format!("{HERE}/releasebindings/{binding}")).await;
        }
        if self.rng.bool() {
            self.sim.delete(&format!("{HERE}/targetreports/{name}")).await;
        }
    }

    pub async fn relabel(&mut self, name: &str, stage: usize) {
        let (ring, now) = (self.plan.stages[stage].name, self.now);
        self.note(format!("move {name} to {ring}"));
        self.sim.patch("targets", "fleet", name, json!({ "metadata": { "labels": { "ring": ring } } })).await;
        self.site(name).stage.set(stage, now);
    }

    pub async fn suspend(&mut self, name: &str, is_suspended: bool) {
        let now = self.now;
        self.note(format!("suspend {name}: {is_suspended}"));
        let annotations = json!({ SUSPEND_ANNOTATION: is_suspended.then_some("true") });
        self.sim.patch("targets", "fleet", name, json!({ "metadata": { "annotations": annotations } })).await;
        self.site(name).is_suspended.set(is_suspended, now);
    }

    pub fn pin(&mut self, name: &str) {
        self.note(format!("pin {name}"));
        self.site(name).cluster.pin();
    }

    pub async fn trouble(&mut self, name: &str, trouble: Trouble) {
        self.note(format!("{name}: {trouble:?}"));
        self.site(name).cluster.trouble = Some(trouble);
        // Otherwise the story is over before the Target counts as silent.
        if trouble == Trouble::Silent && self.rng.bool() {
            self.shorten_interval(name).await;
        }
    }

    pub async fn switch_off(&mut self, name: &str) {
        self.note(format!("{name} is switched off"));
        self.site(name).cluster.trouble = Some(Trouble::Silent);
        self.shorten_interval(name).await;
    }

    async fn shorten_interval(&self, name: &str) {
        self.sim.patch("targets", "fleet", name, json!({ "spec": { "reportInterval": "10s" } })).await;
    }

    pub async fn repair(&mut self, name: &str) {
        self.note(format!("repair {name}"));
        self.site(name).cluster.repair();
        if self.site(name).has_short_interval() {
            self.sim.patch("targets", "fleet", name, json!({ "spec": { "reportInterval": null } })).await;
        }
    }

    fn bind(&mut self, name: &str) {
        let (own, now) = (format!("{name}-{}", self.log.len()), self.now);
        self.note(format!("bind {name}"));
        self.sim.server.install(binding(&own, name, "web")).unwrap();
        let site = self.site(name);
        site.binding = Some(own);
        site.is_bound.set(true, now);
    }

    /// Creates the missing bindings or the missing Profile, under new names.
    pub fn bind_all(&mut self) {
        if !self.plan.has_profile {
            let unbound = self.sites.iter().filter(|(_, site)| site.binding.is_none());
            for name in unbound.map(|(name, _)| name.clone()).collect::<Vec<_>>() {
                self.bind(&name);
            }
        } else if self.profile.is_none() {
            let name = format!("web-{}", self.log.len());
            self.note(format!("create the Profile {name}"));
            let spec = json!({ "releaseRef": { "name": "web" }, "targetSelector": { "matchLabels": { "runs": "web" } } });
            self.sim.server.install(object("Profile", "fleet", &name, spec)).unwrap();
            self.profile = Some(name);
            self.sites.values_mut().for_each(|site| site.is_bound.set(true, self.now));
        }
    }

    /// Deletes the binding of a Target, or the Profile of all. [`Self::bind_all`] completes the renaming.
    pub async fn unbind(&mut self, name: &str) {
        let now = self.now;
        if let Some(profile) = self.profile.take() {
            self.note(format!("delete the Profile {profile}"));
            self.sim.delete(&format!("{HERE}/profiles/{profile}")).await;
            self.sites.values_mut().for_each(|site| site.is_bound.set(false, now));
        } else if let Some(binding) = self.site(name).binding.take() {
            self.note(format!("unbind {name}"));
            self.sim.delete(&format!("{HERE}/releasebindings/{binding}")).await;
            self.site(name).is_bound.set(false, now);
        }
    }
}
