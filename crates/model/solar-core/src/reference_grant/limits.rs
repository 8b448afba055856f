//! `spec.limits` of a ReferenceGrant: what the Releases of a team may do on the Targets of another namespace.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use solar_api::{GrantCheck, GrantLimits, HelmSettings, ReleaseSpec, WorkloadSettings};

use super::{CachedGrant, sources};
use crate::component_version::CachedComponentVersion;
use crate::delivery::Content;
use crate::naming::identity::FLUX_NAMESPACE;
use crate::naming::object::is_dns_label;
use crate::naming::object::{ObjectName, is_domain_name};
use crate::naming::selector;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;

/// The kind whose grant lets a Release onto a Target.
const BINDING: &str = "ReleaseBinding";

/// Returns the grants that let `kind` in `team` refer to the Targets in `fleet`, if all of them have limits.
pub fn confining<'a>(
    cache: &'a Cache,
    kind: &str,
    team: &str,
    fleet: &Arc<str>,
) -> Vec<&'a Arc<CachedGrant>> {
    let grants = cache.grants.by(&IndexKey::Namespace(fleet.clone()));
    let grants = grants.filter(|it| *team != **fleet && it.allows(kind, team, "Target"));
    grants.map(|it| it.limits.as_ref().map(|_| it)).collect::<Option<_>>().unwrap_or_default()
}

/// Returns whether the Releases of `team` have limits on the Targets in `fleet`.
pub fn is_limited(cache: &Cache, team: &str, fleet: &Arc<str>) -> bool {
    !confining(cache, BINDING, team, fleet).is_empty()
}

/// Returns whether `dependent` may delay the removal of `dependency` from a Target in `fleet`. A Release with limits keeps no
/// workload of another namespace.
pub fn may_keep(cache: &Cache, dependent: &ObjectName, dependency: &ObjectName, fleet: &Arc<str>) -> bool {
    dependent.namespace == dependency.namespace || !is_limited(cache, &dependent.namespace, fleet)
}

/// Returns the grant whose limits `release` keeps with `content` and `version` on the Targets in `fleet`, or `None` if it has no limits.
/// Of several, that is the one with the fewest checks.
///
/// # Errors
/// Names the field that the first grant does not allow.
pub fn permit<'a>(
    cache: &'a Cache,
    release: &ObjectName,
    (content, version): (&Content, Option<&CachedComponentVersion>),
    fleet: &Arc<str>,
) -> Result<Option<&'a Arc<CachedGrant>>, String> {
    let mut grants = confining(cache, BINDING, &release.namespace, fleet);
    grants.sort_by_key(|it| (it.limits.as_ref().map(|limits| limits.checks.len()), &it.meta.name));
    let mut first = None;
    for grant in grants {
        let (Some(limits), name) = (&grant.limits, &grant.meta.name) else { continue };
        let excess = excess(limits, content)
            .or_else(|| foreign_source(limits, || sources::of(cache, content, version)));
        let why = match (mistake(limits), excess) {
            (Some(why), _) => format!("ReferenceGrant {name} allows no Release, because {why}"),
            (_, Some(why)) => {
                format!("Release {release} is outside the limits of ReferenceGrant {name}: {why}")
            }
            (None, None) => return Ok(Some(grant)),
        };
        first.get_or_insert(why);
    }
    first.map_or(Ok(None), Err)
}

/// Returns a mistake in `limits` that the schema cannot catch.
fn mistake(limits: &GrantLimits) -> Option<String> {
    let is_pattern =
        |it: &String| is_dns_label(&it.strip_suffix('*').map_or(it.clone(), |start| format!("{start}x")));
    if let Some(at) = limits.namespaces.iter().flatten().position(|it| !is_pattern(it)) {
        return Some(format!(
            "spec.limits.namespaces[{at}] is no name of a namespace, and no start of one with a *"
        ));
    }
    if let Some(at) = limits.sources.iter().flatten().position(|it| !sources::is_pattern(it)) {
        return Some(format!(
            "spec.limits.sources[{at}] must be a host with an optional path, and only its path may end in a *"
        ));
    }
    if limits.service_account_name.as_deref().is_some_and(|name| !is_domain_name(name)) {
        return Some("spec.limits.serviceAccountName is not a valid Kubernetes name".to_owned());
    }
    if limits.values_from_prefix.as_ref().is_some_and(|prefix| !is_domain_name(&format!("{prefix}x"))) {
        return Some(
            "spec.limits.valuesFromPrefix is not the start of a Kubernetes name: write it without a *"
                .to_owned(),
        );
    }
    limits.checks.iter().enumerate().find_map(|(at, check)| {
        let error = selector::validate(check.target_selector.as_ref()?).err()?;
        Some(format!("spec.limits.checks[{at}].targetSelector.{error}"))
    })
}

/// Returns the first field of a Release that `limits` do not allow, and what to do.
///
/// The patterns list every field. A new field thus fails to compile until this function says whether a team with limits may use it.
fn excess(limits: &GrantLimits, content: &Content) -> Option<String> {
    let Content {
        target_namespace,
        settings: _,
        // `foreign_source` examines where the chart comes from.
        component_version: _,
        has_chart: _,
        helm_repository: _,
        // The chart can do no more with its values than the account of the grant may.
        values: _,
        per_cluster: _,
        // These are sizes, and no fields.
        excess: _,
        memory: _,
    } = content;
    let WorkloadSettings {
        values_from,
        decryption,
        helm,
        // A dependency in another namespace needs a grant, and `may_keep` lets it leave.
        depends_on: _,
        // These only concern the team's own workload.
        deletion_policy: _,
        never_adopts: _,
    } = content.settings();
    let HelmSettings {
        release_name,
        storage_namespace,
        namespace_labels,
        // The account of the grant replaces it.
        service_account_name: _,
        // Flux does these with the account of the grant.
        take_ownership: _,
        crds: _,
        keep: _,
        patches: _,
        server_side_apply: _,
        drift_detection: _,
        test: _,
        // These only decide when the team's own workload counts as installed.
        timeout: _,
        disable_wait: _,
        disable_schema_validation: _,
        health_check_exprs: _,
    } = helm;
    if let Some(patterns) = &limits.namespaces {
        let matches = |name: &str, pattern: &str| {
            pattern.strip_suffix('*').map_or(name == pattern, |start| name.starts_with(start))
        };
        let own = if target_namespace.is_empty() { FLUX_NAMESPACE } else { &**target_namespace };
        let named = [("targetNamespace", Some(own)), ("helm.storageNamespace", storage_namespace.as_deref())];
        for (field, name) in named {
            if let Some(name) = name.filter(|name| !patterns.iter().any(|pattern| matches(name, pattern))) {
                return Some(format!("spec.{field} must match {}, but is {name:?}", patterns.join(" or ")));
            }
        }
    }
    if let Some(prefix) = &limits.values_from_prefix
        && let Some(at) = values_from.iter().position(|it| !it.name.starts_with(prefix))
    {
        return Some(format!("spec.valuesFrom[{at}].name must begin with {prefix}"));
    }
    if decryption.is_some() {
        return Some(
            "spec.decryption needs a Kustomization in the namespace of Flux, which could act with the rights of Flux: deliver an \
             ExternalSecret instead"
                .to_owned(),
        );
    }
    let is_reserved = |name: &str| name == "bootstrap" || name.starts_with("bootstrap-");
    if release_name.as_deref().is_some_and(is_reserved)
        && storage_namespace.as_deref().is_none_or(|it| it == FLUX_NAMESPACE)
    {
        return Some("spec.helm.releaseName must not begin with bootstrap, as the Helm releases of all other workloads do".to_owned());
    }
    (limits.service_account_name.is_some() && !namespace_labels.is_empty()).then(|| {
        "spec.helm.namespaceLabels would be set with the rights of Flux: ask the owner of the cluster to set them".to_owned()
    })
}

/// The same decision for the fields directly in the spec, of which the cache only keeps what follows from them.
const _: fn(&ReleaseSpec) = |spec| {
    let ReleaseSpec {
        // These become the `Content`, which `excess` examines.
        chart: _,
        component_version_ref: _,
        target_namespace: _,
        values: _,
        overrides: _,
        values_from_target: _,
        values_from: _,
        depends_on: _,
        deletion_policy: _,
        decryption: _,
        helm: _,
        defaults: _,
        // Each selected Target needs a ReleaseBinding, and so the grant.
        target_selector: _,
        // The Target holds a Release with limits that would displace a workload of another namespace.
        unique_name: _,
        anti_affinity: _,
        priority: _,
        // These only concern the team's own Release. The checks of the grant apply whatever the stages say.
        max_uninstalls: _,
        rollout: _,
        failed_job_ttl: _,
    } = spec;
};

/// Returns what is wrong if `limits` allow no chart from `source`.
fn foreign_source(limits: &GrantLimits, source: impl FnOnce() -> Option<String>) -> Option<String> {
    let (patterns, source) = (limits.sources.as_ref()?, source()?);
    if patterns.iter().any(|it| sources::matches(it, &source)) {
        return None;
    }
    Some(format!(
        "its chart must come from {} (spec.limits.sources), but comes from {source:?}",
        patterns.join(" or ")
    ))
}

impl CachedGrant {
    /// Returns whether it lets another namespace use the Targets in its own.
    pub(crate) fn opens_targets(&self) -> bool {
        self.from.iter().any(|it| self.allows(&it.kind, &it.namespace, "Target"))
    }

    /// Returns the account that installs the workloads.
    pub fn account(&self) -> Option<&str> {
        self.limits.as_ref()?.service_account_name.as_deref()
    }

    /// Returns the checks that a Target with these labels needs, each with the namespace in which it counts.
    pub fn checks_for(&self, labels: &BTreeMap<String, String>) -> impl Iterator<Item = ObjectName> {
        let checks = self.limits.iter().flat_map(|limits| &limits.checks);
        checks.filter(|check| selects(check, labels)).map(|check| self.meta.name.sibling(&*check.name))
    }
}

/// Returns whether `check` is needed by a Target with these labels. With a wrong selector, all need it.
fn selects(check: &GrantCheck, labels: &BTreeMap<String, String>) -> bool {
    check.target_selector.as_ref().is_none_or(|it| selector::matches(it, labels) != Ok(false))
}

/// Returns whether `fleet` has Targets, and none of them needs `check`.
fn selects_none(cache: &Cache, check: &GrantCheck, fleet: &str) -> bool {
    let mut targets = cache.targets.iter().filter(|it| *it.meta.name.namespace == *fleet).peekable();
    targets.peek().is_some() && !targets.any(|target| selects(check, &target.labels))
}

/// Returns a sentence for each grant whose limits protect less than they seem to.
pub fn warnings(cache: &Cache) -> Vec<String> {
    cache.grants.iter().filter_map(|grant| warning(cache, grant)).collect()
}

fn warning(cache: &Cache, grant: &CachedGrant) -> Option<String> {
    let (limits, name) = (grant.limits.as_ref()?, &grant.meta.name);
    if let Some(why) = mistake(limits) {
        return Some(format!("ReferenceGrant {name} allows no Release, because {why}"));
    }
    let teams = grant.from.iter().map(|from| &*from.namespace);
    let teams: BTreeSet<_> = teams.filter(|team| grant.allows(BINDING, team, "Target")).collect();
    if teams.is_empty() {
        return Some(format!(
            "the limits of ReferenceGrant {name} confine no Release: it must grant {BINDING} to Target"
        ));
    }
    for other in
        cache.grants.by(&IndexKey::Namespace(name.namespace.clone())).filter(|it| it.limits.is_none())
    {
        let is_free =
            |team: &&&str| [BINDING, "RegistryBinding"].iter().any(|kind| other.allows(kind, team, "Target"));
        if let Some(team) = teams.iter().find(is_free) {
            return Some(format!(
                "the limits of ReferenceGrant {name} do not confine namespace {team}, because ReferenceGrant {} has none",
                other.meta.name
            ));
        }
    }
    for other in teams.iter().flat_map(|team| confining(cache, BINDING, team, &name.namespace)) {
        let others = other.limits.as_ref().map_or(&[][..], |it| &it.checks);
        if let Some(check) = limits.checks.iter().find(|it| !others.contains(it)) {
            return Some(format!(
                "the check {} of ReferenceGrant {name} does not gate a Release that ReferenceGrant {} allows: add it there",
                check.name, other.meta.name
            ));
        }
    }
    if let Some(at) = limits.checks.iter().position(|check| selects_none(cache, check, &name.namespace)) {
        return Some(format!(
            "the check {} of ReferenceGrant {name} gates nothing, because spec.limits.checks[{at}].targetSelector matches no Target",
            limits.checks[at].name
        ));
    }
    let (field, effect) = match (&limits.service_account_name, &limits.values_from_prefix) {
        (None, _) => ("serviceAccountName", "its charts may change anything on the clusters"),
        (_, None) => ("valuesFromPrefix", "its Releases may read all Secrets in the namespace of Flux"),
        _ => return None,
    };
    Some(format!("ReferenceGrant {name} has limits without {field}, so {effect}"))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use solar_api as api;

    use super::*;

    /// Returns a cache with a grant for each of `limits`, named by its position.
    fn grants(limits: &[Value]) -> Cache {
        let mut cache = Cache::default();
        for (at, limits) in limits.iter().enumerate() {
            let from = json!([{ "group": api::GROUP, "kind": BINDING, "namespace": "bakery" }]);
            let spec =
                json!({ "from": from, "to": [{ "group": api::GROUP, "kind": "Target" }], "limits": limits });
            let grant = json!({ "metadata": { "namespace": "fleet", "name": at.to_string() }, "spec": spec });
            cache.insert(CachedGrant::from(&serde_json::from_value::<api::ReferenceGrant>(grant).unwrap()));
        }
        cache
    }

    #[test]
    fn one_grant_must_allow_the_whole_release() {
        let own = || json!({ "namespaces": ["bakery", "bakery-*"], "valuesFromPrefix": "bakery-" });
        let other = || json!({ "namespaces": ["garage"], "valuesFromPrefix": "garage-" });
        let within = |name: &str| json!({ "targetNamespace": name });
        let reading = |name: &str| json!({ "targetNamespace": "bakery", "valuesFrom": [{ "kind": "Secret", "name": name }] });
        let helm = |helm: Value| json!({ "targetNamespace": "bakery", "helm": helm });
        let labels = || helm(json!({ "namespaceLabels": { "a": "b" } }));
        let taking = |source: &str| json!({ "sources": [source] });
        let copied = || json!({ "chart": { "url": "https://charts.example/stable", "name": "cake", "version": "1.x" } });
        let version = json!({
            "componentRef": { "name": "cake" }, "tag": "1", "entrypoint": { "type": "helm", "resourceName": "chart" },
            "resources": { "chart": { "repository": "r.example/bakery/cake", "tag": "1.0.0" } },
        });
        let version = CachedComponentVersion::from(&api::ComponentVersion::new(
            "cake-1",
            serde_json::from_value(version).unwrap(),
        ));
        let wrong = json!({ "matchExpressions": [{ "key": "ring", "operator": "Is" }] });
        for (limits, spec, expected) in [
            (vec![own()], within("bakery"), "fleet/0"),
            (vec![own()], within("bakery-test"), "fleet/0"),
            (vec![own()], within("bakery2"), "spec.targetNamespace must match bakery or bakery-*"),
            (vec![own()], json!({}), "but is \"flux-system"),
            (vec![own()], helm(json!({ "storageNamespace": "garage" })), "spec.helm.storageNamespace"),
            (vec![own()], helm(json!({ "releaseName": "bootstrap-db" })), "spec.helm.releaseName"),
            (
                vec![own()],
                helm(json!({ "releaseName": "bootstrap-db", "storageNamespace": "bakery" })),
                "fleet/0",
            ),
            (vec![own()], reading("bakery-db"), "fleet/0"),
            (vec![own()], reading("garage-db"), "spec.valuesFrom[0].name"),
            (vec![own()], labels(), "fleet/0"),
            (vec![json!({ "namespaces": ["*"] })], json!({ "decryption": {} }), "spec.decryption needs"),
            (vec![own(), Value::Null], json!({ "decryption": {} }), "no limits"),
            (vec![json!({ "serviceAccountName": "bakery" })], labels(), "spec.helm.namespaceLabels"),
            (vec![own(), other()], within("garage"), "fleet/1"),
            (vec![own(), other()], reading("garage-db"), "spec.valuesFrom[0].name"),
            (vec![own(), Value::Null], within("garage"), "no limits"),
            (vec![json!({ "checks": [{ "name": "a" }] }), json!({})], json!({}), "fleet/1"),
            (vec![json!({ "namespaces": ["*"] })], json!({}), "fleet/0"),
            (vec![taking("r.example/bakery")], json!({}), "fleet/0"),
            (vec![taking("r.example/garage")], json!({}), "but comes from \"r.example/bakery/cake"),
            (vec![taking("r.example/garage"), taking("r.example")], json!({}), "fleet/1"),
            (vec![taking("https://charts.example")], copied(), "fleet/0"),
            (vec![taking("r.example/bakery")], copied(), "but comes from \"charts.example/stable"),
            (vec![taking("r.*")], json!({}), "spec.limits.sources[0]"),
            (vec![json!({ "namespaces": ["*-a"] })], json!({}), "spec.limits.namespaces[0]"),
            (vec![json!({ "serviceAccountName": "A b" })], json!({}), "spec.limits.serviceAccountName"),
            (vec![json!({ "valuesFromPrefix": "a-*" })], json!({}), "spec.limits.valuesFromPrefix"),
            (
                vec![json!({ "checks": [{ "name": "a", "targetSelector": wrong }] })],
                json!({}),
                "checks[0].targetSelector",
            ),
        ] {
            let (cache, release) = (grants(&limits), ObjectName::new("bakery", "cake"));
            let content = Content::of(&serde_json::from_value(spec.clone()).unwrap(), &release.namespace);
            match permit(&cache, &release, (&content, Some(&version)), &"fleet".into()) {
                Ok(grant) => {
                    assert_eq!(grant.map_or("no limits".to_owned(), |it| it.meta.name.to_string()), expected);
                }
                Err(why) => {
                    assert!(why.contains(expected) && !expected.starts_with("fleet"), "{spec}: {why}");
                }
            }
        }
    }

    #[test]
    fn limits_that_protect_less_than_they_seem_to_cause_a_warning() {
        let whole = || json!({ "serviceAccountName": "bakery", "valuesFromPrefix": "bakery-" });
        let checking = |ring: &str| {
            let mut limits = whole();
            limits["checks"] =
                json!([{ "name": "qa", "targetSelector": { "matchLabels": { "ring": ring } } }]);
            limits
        };
        for (limits, expected) in [
            (vec![Value::Null], ""),
            (vec![whole()], ""),
            (vec![whole(), Value::Null], "ReferenceGrant fleet/1 has none"),
            (vec![json!({ "valuesFromPrefix": "bakery-" })], "without serviceAccountName"),
            (vec![json!({ "serviceAccountName": "bakery" })], "without valuesFromPrefix"),
            (
                vec![json!({ "checks": [{ "name": "qa" }] }), whole()],
                "the check qa of ReferenceGrant fleet/0 does not gate",
            ),
            (vec![json!({ "namespaces": ["A"] })], "allows no Release"),
            (vec![checking("prod")], ""),
            (vec![checking("prd")], "spec.limits.checks[0].targetSelector matches no Target"),
        ] {
            let mut cache = grants(&limits);
            let mut target = api::Target::new("edge", api::TargetSpec::default());
            target.metadata.namespace = Some("fleet".to_owned());
            target.metadata.labels = Some([("ring".to_owned(), "prod".to_owned())].into());
            cache.insert(crate::targets::CachedTarget::from(&target));
            let said = warnings(&cache).concat();
            assert!(said.contains(expected) && said.is_empty() == expected.is_empty(), "{limits:?}: {said}");
        }
    }
}
