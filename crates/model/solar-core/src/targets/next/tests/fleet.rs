//! The answers about other objects, as a scene states them.

use std::collections::BTreeMap;

use serde_json::json;
use solar_api::{BootstrapRelease, RolloutStatus};

use super::scene::{DIGEST, KIND, NOW, Scene, Statement, parse, release_name};
use crate::naming::object::ObjectName;
use crate::render_task::InstalledRelease;
use crate::target_report::Observation;
use crate::targets::base::confirm::StillBound;
use crate::targets::next::facts::{Fleet, LiveRelease, Losses, OpenCheck, Unwatched};

pub(super) struct FakeFleet<'a> {
    scene: &'a Scene<'a>,
    rollouts: BTreeMap<&'a ObjectName, RolloutStatus>,
    report: Option<Observation>,
    profile: ObjectName,
    kinds: [String; 1],
    all_kinds: [String; 1],
}

impl<'a> FakeFleet<'a> {
    pub fn of(scene: &'a Scene<'a>) -> Self {
        let rollout = |it: &Statement<'_>| {
            let withdrawn: Vec<_> =
                it.list("withdrawn").into_iter().map(|id| json!({ "revision": id })).collect();
            let (stable, previous) = (it.get("stable").unwrap_or_default(), it.get("previous"));
            let urgent = it.get("expedited");
            parse(
                json!({ "phase": "Staged", "revision": urgent.unwrap_or_default(), "expedited": urgent.is_some(),
                    "stable": stable, "previous": previous, "withdrawn": withdrawn }),
            )
        };
        let report = scene.all("report").next().map(|it| {
            let state = if it.has("installed") { "Installed" } else { "Installing" };
            let digest = if it.has("earlier") { DIGEST.replace('0', "1") } else { DIGEST.to_owned() };
            let chart = |name| {
                json!({ "name": name, "state": state, "digest": digest, "isHandedOver": it.has("handed-over") })
            };
            let report = json!({
                "observedAt": "2026-01-01T00:00:00Z",
                "templateVersion": (!it.has("old-agent")).then_some(6),
                "bootstrapVersion": it.subject.parse::<i64>().unwrap(),
                "releases": it.list("shows").into_iter().map(chart).collect::<Vec<_>>(),
            });
            Observation::of(&parse(report)).unwrap()
        });
        let rollouts = scene.all("release").map(|it| (&it.release, rollout(it))).collect();
        Self {
            scene,
            rollouts,
            report,
            profile: release_name("profile"),
            kinds: [KIND.to_owned()],
            all_kinds: ["*".to_owned()],
        }
    }

    fn says(&self, release: &ObjectName, option: &str) -> bool {
        self.scene.about("release", release).is_some_and(|it| it.has(option))
    }

    fn names(&self, release: &ObjectName, option: &str, other: &ObjectName) -> bool {
        let statement = self.scene.about("release", release);
        statement.is_some_and(|it| it.list(option).into_iter().any(|word| release_name(word) == *other))
    }

    fn losing(&self, option: &str) -> usize {
        self.scene.all("losing").find_map(|it| it.get(option)).map_or(0, |it| it.parse().unwrap())
    }
}

impl Fleet for FakeFleet<'_> {
    fn release(&self, release: &ObjectName) -> Option<LiveRelease<'_>> {
        let Some(it) = self.scene.about("release", release) else { return Some(LiveRelease::default()) };
        (!it.has("gone")).then(|| LiveRelease {
            has_selector: false,
            is_terminating: it.has("terminating"),
            has_anti_affinity: it.has("selector"),
            keeps_workload: it.has("keep"),
            kept_kinds: if it.has("kinds") {
                &self.kinds
            } else if it.has("all-kinds") {
                &self.all_kinds
            } else {
                &[]
            },
            max_uninstalls: it.get("limit"),
            rollout: self.rollouts.get(release),
        })
    }

    fn new_mark(&self, _: &ObjectName) -> String {
        "now".to_owned()
    }

    fn is_accepted(&self, release: &ObjectName, mark: &str) -> bool {
        self.scene.about("release", release).and_then(|it| it.get("acceptance")).is_some_and(|it| it != mark)
    }

    fn is_held_elsewhere_after_restore(&self, release: &ObjectName) -> bool {
        self.says(release, "restored-elsewhere")
    }

    fn exclude_each_other(&self, one: &ObjectName, other: &ObjectName) -> bool {
        self.names(one, "excludes", other) || self.displaces(one, other)
    }

    fn displaces(&self, one: &ObjectName, other: &ObjectName) -> bool {
        self.names(one, "displaces", other)
    }

    fn may_keep(&self, dependent: &ObjectName, dependency: &ObjectName) -> bool {
        !self.names(dependent, "foreign", dependency)
    }

    fn is_on_its_way(&self, release: &ObjectName, revision: Option<&str>) -> bool {
        let rolling = self.scene.about("release", release).and_then(|it| it.get("rolling"));
        rolling.is_some() && rolling != revision
    }

    fn open_check(&self, release: &ObjectName) -> Option<OpenCheck> {
        let result = self.scene.about("accepts", release)?.get("check")?;
        Some(OpenCheck { has_failed: result == "failed", message: "why".to_owned() })
    }

    fn accepted_since(&self, release: &ObjectName) -> Option<i64> {
        Some(NOW - self.scene.about("accepts", release)?.number("accepted")?)
    }

    /// The tag says whether the workload is affected.
    fn new_entry(
        &self,
        release: &ObjectName,
        last: Option<&InstalledRelease>,
        is_affected: &dyn Fn(&InstalledRelease) -> bool,
    ) -> Option<BootstrapRelease> {
        let tag = if last.is_some_and(is_affected) { "affected" } else { "" }.to_owned();
        Some(BootstrapRelease {
            tag,
            kept_kinds: self.release(release).map(|it| it.kept_kinds.to_vec()).unwrap_or_default(),
            identity: Some("any/chart/app/apps/app".to_owned()),
            ..BootstrapRelease::default()
        })
    }

    fn successor(&self) -> Option<StillBound> {
        self.scene.is("replaced").then(|| StillBound::Replaced(release_name("later")))
    }

    fn moved_binding(&self, entry: &InstalledRelease) -> Option<StillBound> {
        let (binding, missing) = (release_name("binding"), release_name("typo"));
        self.says(&entry.release(), "moved").then_some(StillBound::ToMissingTarget { binding, missing })
    }

    fn dangling_profile(&self, namespace: &str) -> Option<(&ObjectName, &ObjectName)> {
        self.scene.all("dangling").find(|it| it.subject == namespace).map(|it| (&self.profile, &it.release))
    }

    fn unwatched(&self, release: &ObjectName) -> Unwatched {
        match (self.says(release, "unwatched"), self.says(release, "unread")) {
            (true, _) => Unwatched::Maybe("why".to_owned()),
            (_, true) => Unwatched::Unread,
            _ => Unwatched::No,
        }
    }

    fn losses(&self, _: &ObjectName, _: &InstalledRelease) -> Losses {
        let stated = self.scene.all("losing").next();
        let losing = stated.map_or(1, |it| it.subject.parse().unwrap());
        Losses {
            losing,
            bound: self.losing("bound"),
            is_announced: stated.is_some_and(|it| it.has("announced")),
        }
    }

    fn unbound_losers(&self, _: &ObjectName, _: &InstalledRelease) -> usize {
        assert!(
            self.scene.all("losing").any(|it| it.get("unbound").is_some()),
            "this scene needs no costly count"
        );
        self.losing("unbound")
    }

    fn has_report(&self) -> bool {
        self.report.is_some()
    }

    fn evidence(&self) -> Option<&Observation> {
        self.report.as_ref().filter(|_| !self.scene.all("report").any(|it| it.has("stale")))
    }

    fn reports(&self, name: &str) -> bool {
        self.scene.all("report").any(|it| it.list("shows").contains(&name))
    }
}
