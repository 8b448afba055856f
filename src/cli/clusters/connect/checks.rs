//! What `connect` decides before it changes anything.

use std::collections::BTreeSet;

use serde_json::Value;
use solar_api::{Registry, Target, TargetReportSpec};
use solar_core::access::host::split_repository;
use solar_core::charts::layout;
use solar_core::naming::object::ObjectName;

const CONCURRENT: &str = "--concurrent=20";
const CANCEL: &str = "--feature-gates=CancelHealthCheckOnNewRevision=true";

/// Returns the flags that helm-controller should have, but lacks. `version` is that of Flux, such as `v2.8.1`.
pub(super) fn missing_flags(version: Option<&str>, flags: &[String]) -> Vec<&'static str> {
    let minor = version.and_then(|it| it.strip_prefix("v2.")?.split('.').next()?.parse::<u32>().ok());
    let has = |text: &str| flags.iter().any(|flag| flag.contains(text));
    // An older helm-controller does not start with a feature gate that it does not know.
    let cancel = (minor >= Some(8) && !has("CancelHealthCheckOnNewRevision")).then_some(CANCEL);
    (!has("--concurrent")).then_some(CONCURRENT).into_iter().chain(cancel).collect()
}

/// Returns a warning if this `version` of Flux has a fault that harms workloads.
pub(super) fn faulty_flux(version: &str) -> Option<String> {
    let mut numbers = version.trim_start_matches('v').split(['.', '-', '+']).map(|it| it.parse::<u32>().ok());
    let (fault, fixed) = match [numbers.next()??, numbers.next()??, numbers.next()??] {
        [2, 7, 0..=4] => ("lets the status of a failing HelmRelease grow without end", "2.7.5"),
        [2, 8, 0..=2] => ("can fail to render a chart that has `---` within its content", "2.9.3"),
        [2, 10, 0] => {
            ("cannot verify signatures if the registry's token service is on another private host", "2.10.1")
        }
        _ => return None,
    };
    Some(format!("Flux {version} {fault}. Upgrade it to {fixed} or a later patch version"))
}

/// Returns the image for the agent from the `images` of the controller's Deployments.
pub(super) fn only_image(images: BTreeSet<String>) -> Result<String, String> {
    match &Vec::from_iter(images)[..] {
        [image] => Ok(image.clone()),
        [] => Err("the management cluster has no Deployment of the controller".to_owned()),
        several => {
            Err(format!("the Deployments of the controller have different images ({})", several.join(", ")))
        }
    }
}

/// Returns the pull Secret for the agent's `image`: that of a Registry that contains it, or else that of the last of the
/// `registries`, which has the Target's charts, if it is on the same host.
pub(super) fn secret_for_image<'r>(image: &str, registries: &'r [Registry]) -> Option<&'r str> {
    let containing = registries.iter().filter(|it| image.starts_with(&format!("{}/", it.spec.hostname)));
    let host = image.split_once('/').map(|(host, _)| host);
    let on_host = registries.last().filter(|it| it.spec.hostname.split('/').next() == host);
    containing
        .chain(on_host)
        .find_map(|it| it.spec.target_pull_secret_name.as_deref().filter(|it| !it.is_empty()))
}

/// Fails if `--read-only` would change for an agent that the HelmRelease `owner` delivers, because its chart has the roles.
pub(super) fn may_deliver(owner: &str, is_read_only: bool, wants_read_only: bool) -> Result<(), String> {
    let (flag, remedy) = match (is_read_only, wants_read_only) {
        (false, true) => ("--read-only", "give this Target the value `readOnly: true` in that Release"),
        (true, false) => ("--reset read-only", "take this Target out of that Release first"),
        _ => return Ok(()),
    };
    Err(format!(
        "a Release delivers the agent, with the HelmRelease {owner}, so {flag} would have no effect: leave it out, and {remedy}"
    ))
}

/// Returns the account that helm-controller uses for a HelmRelease without one, if its `flags` lock it down.
pub(super) fn default_account(flags: &[String]) -> Option<String> {
    let words: Vec<_> = flags.iter().flat_map(|flag| flag.splitn(2, '=')).collect();
    let pair = words.windows(2).rfind(|pair| pair[0] == "--default-service-account")?;
    Some(pair[1].to_owned()).filter(|it| !it.is_empty())
}

/// Returns the error for an `account` that cannot install the bootstrap chart. Unless it `is_named`, it is the default of Flux.
pub(super) fn lacks_rights(account: &str, namespace: &str, is_named: bool) -> String {
    let (origin, wanted) = if is_named {
        ("", account)
    } else {
        ("Flux is locked down with --default-service-account, and ", "installer")
    };
    format!(
        "{origin}the ServiceAccount {namespace}/{account} may not create HelmReleases, so nothing would be installed. On the \
         cluster, run `kubectl create serviceaccount {wanted} -n {namespace}` and `kubectl create clusterrolebinding solar-{wanted} \
         --clusterrole cluster-admin --serviceaccount {namespace}:{wanted}`. Then connect it with --service-account {wanted}"
    )
}

/// Returns the Registry for a new Target: the only one with push credentials.
pub(super) fn only_registry(registries: &[Registry], namespace: &str) -> Result<String, String> {
    let pushable = registries.iter().filter(|it| it.spec.solar_secret_ref.is_some());
    match pushable.filter_map(|it| it.metadata.name.as_deref()).collect::<Vec<_>>()[..] {
        [name] => Ok(name.to_owned()),
        [] => Err(format!(
            "no Registry in namespace {namespace} has push credentials: create one with spec.solarSecretRef"
        )),
        ref names => Err(format!(
            "several Registries in namespace {namespace} have push credentials ({}): choose one with --registry",
            names.join(", ")
        )),
    }
}

/// Fails if the Registry `name` has no push credentials, because a Target would never get a chart there.
pub(super) fn may_push_to(registries: &[Registry], name: &str) -> Result<(), String> {
    let named = registries.iter().find(|it| it.metadata.name.as_deref() == Some(name));
    if named.is_some_and(|it| it.spec.solar_secret_ref.is_none()) {
        return Err(format!(
            "Registry {name} has no push credentials: set its spec.solarSecretRef, also if the registry needs no login"
        ));
    }
    Ok(())
}

/// Fails if a cluster that pulls from `current` belongs to another Target. `url` has the charts of the Target `name`.
/// `reporting` is the Target of `current`, if a cluster still reports for it.
pub(super) fn may_follow(
    name: &ObjectName,
    target: Option<&Target>,
    url: &str,
    current: &str,
    reporting: Option<&ObjectName>,
) -> Result<(), String> {
    let current = current.trim_end_matches('/');
    let is_chart_of = |name: &ObjectName| layout::chart_path(current) == layout::bootstrap_repository(name);
    // A missing Target cannot have moved to another Registry: those charts are from another management cluster.
    let is_own = target.is_some_and(|target| {
        current == url
            || is_chart_of(name)
            || target.spec.former_names.iter().any(|it| is_chart_of(&name.sibling(it.as_str())))
    });
    if is_own {
        return Ok(());
    }
    if current == url {
        return Err(format!(
            "the cluster follows Target {name}, which does not exist. A new one without its labels or bindings would \
             uninstall workloads: create the Target as it was, and run this again"
        ));
    }
    // A successor would take over from a Target that another cluster may need.
    if let Some(other) = reporting {
        return Err(format!(
            "the cluster follows another Target, {other}, which still gets reports. Connecting it would uninstall its workloads. \
             Check --cluster-context. If this cluster is a copy of that Target's cluster, replace it with an empty one. If it is \
             the only one, see `solar-controller docs clusters#rename-a-target`"
        ));
    }
    Err(format!(
        "the cluster follows another Target: it pulls {current}. Connecting it would uninstall its workloads. \
         Check --cluster-context, or create Target {name} with the other one in spec.formerNames"
    ))
}

/// Decides whether a cluster that follows no Target may join the Target `name`, whose last report is `report`.
///
/// Fails if another cluster follows the Target and `still_reports`. Returns a warning if that cluster is silent, because it
/// may have been replaced.
pub(super) fn may_join(
    name: &ObjectName,
    report: &TargetReportSpec,
    still_reports: bool,
) -> Result<Option<String>, String> {
    let (Some(time), Some(_)) = (&report.observed_at, &report.bootstrap_url) else { return Ok(None) };
    let other = format!("another cluster has reported for Target {name} at {}", time.0);
    if still_reports {
        return Err(format!(
            "{other}, and this one would install the same workloads. Check --cluster-context. If the other cluster is \
             gone, run `kubectl delete targetreport {} -n {}`, and then this command again",
            name.name, name.namespace
        ));
    }
    Ok(Some(format!("{other}. Unless it is gone, both clusters will run the Target's workloads")))
}

/// Returns the name on the cluster for the pull Secret `name`, whose Docker configuration is `config`.
/// The rendered charts refer to it by the `targetPullSecretName` of a Registry, so the copy must have that name.
pub(super) fn name_on_cluster(name: &str, config: &Value, registries: &[Registry]) -> Result<String, String> {
    let host = |address: &str| split_repository(address).0;
    let logins = config["auths"].as_object().into_iter().flatten();
    let hosts: BTreeSet<_> = logins.map(|(address, _)| host(address)).collect();
    let named = registries.iter().filter_map(|it| Some((it, it.spec.target_pull_secret_name.as_deref()?)));
    if named.clone().any(|(_, wanted)| wanted == name) {
        return Ok(name.to_owned());
    }
    let fitting = named.filter(|(it, _)| hosts.contains(&host(&it.spec.hostname)));
    match Vec::from_iter(fitting.map(|(_, wanted)| wanted).collect::<BTreeSet<_>>())[..] {
        [wanted] => Ok(wanted.to_owned()),
        [] => Err(format!(
            "no Registry uses the pull Secret {name}: set spec.targetPullSecretName in the Registry of its host"
        )),
        ref names => Err(format!(
            "the pull Secret {name} fits several Registries: name it like one of {}",
            names.join(", ")
        )),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use solar_api::{RegistrySpec, TargetSpec};

    use super::*;

    #[test]
    fn only_flags_that_this_flux_knows_are_recommended() {
        for (version, flags, missing) in [
            (Some("v2.7.5"), vec![], vec![CONCURRENT]),
            (None, vec![], vec![CONCURRENT]),
            (Some("v2.10.0"), vec!["--concurrent=8"], vec![CANCEL]),
            (Some("v2.8.0"), vec![CONCURRENT, CANCEL], vec![]),
        ] {
            let flags: Vec<_> = flags.into_iter().map(String::from).collect();
            assert_eq!(missing_flags(version, &flags), missing, "{version:?}");
        }
    }

    #[test]
    fn only_the_faulty_patch_versions_of_flux_get_a_warning() {
        for version in ["v2.7.0", "v2.7.4", "2.8.0", "v2.8.2+vendor.1", "v2.8.0-rc.1", "v2.10.0"] {
            assert!(faulty_flux(version).is_some(), "{version}");
        }
        for version in
            ["v2.6.4", "v2.7.5", "v2.7.10", "v2.8.3", "v2.9.0", "v2.10.1", "v1.7.0", "v2.7", "latest"]
        {
            assert_eq!(faulty_flux(version), None);
        }
    }

    #[test]
    fn the_agent_only_gets_an_image_that_all_controllers_have() {
        for (images, expected) in [(&["a"][..], Some("a")), (&[], None), (&["a", "b"], None)] {
            assert_eq!(
                only_image(images.iter().map(ToString::to_string).collect()).ok().as_deref(),
                expected
            );
        }
    }

    #[test]
    fn the_image_gets_the_pull_secret_of_its_registry_or_of_the_charts_on_its_host() {
        let registries = [("a.example/x", "x"), ("b.example/x", "b"), ("a.example/charts", "charts")].map(
            |(host, secret)| {
                let spec = json!({ "hostname": host, "targetPullSecretName": secret });
                Registry::new(secret, serde_json::from_value::<RegistrySpec>(spec).unwrap())
            },
        );
        for (image, expected) in [
            ("a.example/x/agent", Some("x")),
            ("a.example/y/agent", Some("charts")),
            ("b.example/y/agent", None),
            ("agent", None),
        ] {
            assert_eq!(secret_for_image(image, &registries), expected, "{image}");
        }
    }

    #[test]
    fn a_lockdown_shows_in_both_forms_of_its_flag() {
        for (flags, expected) in [
            ("--concurrent=4", None),
            ("--concurrent=4 --default-service-account=flux-applier", Some("flux-applier")),
            ("--default-service-account default --concurrent=4", Some("default")),
            ("--default-service-account=", None),
        ] {
            let words: Vec<_> = flags.split(' ').map(String::from).collect();
            assert_eq!(default_account(&words).as_deref(), expected, "{flags}");
        }
    }

    #[test]
    fn a_cluster_only_changes_its_target_through_a_former_name() {
        let url = |host: &str, target: &str| {
            format!("oci://{host}/{}", layout::bootstrap_repository(&ObjectName::new("fleet", target)))
        };
        let target =
            Target::new("a", TargetSpec { former_names: vec!["old".into()], ..TargetSpec::default() });
        for (exists, current, is_allowed) in [
            (false, url("here", "a"), false),
            (false, url("there", "a"), false),
            (true, url("there", "a"), true),
            (true, url("here", "old"), true),
            (true, url("here", "b"), false),
        ] {
            let name = ObjectName::new("fleet", "a");
            let found = may_follow(&name, exists.then_some(&target), &url("here", "a"), &current, None);
            assert_eq!(found.is_ok(), is_allowed, "{exists} {current}");
        }
    }

    #[test]
    fn former_names_are_only_advised_if_the_other_target_gets_no_reports() {
        let (name, other) = (ObjectName::new("fleet", "a"), ObjectName::new("fleet", "b"));
        for (reporting, is_advised) in [(None, true), (Some(&other), false)] {
            let (url, current) = ("oci://here/fleet/bootstrap-a", "oci://here/fleet/bootstrap-b");
            let refusal = may_follow(&name, None, url, current, reporting).unwrap_err();
            assert_eq!(refusal.contains("formerNames"), is_advised, "{refusal}");
        }
    }

    #[test]
    fn an_empty_cluster_cannot_join_a_target_whose_cluster_still_reports() {
        let (time, url) = ("2026-01-01T00:00:00Z", "oci://here/fleet/bootstrap-a");
        for (report, still_reports, expected) in [
            (json!({}), false, "joins"),
            (json!({ "observedAt": time }), true, "joins"),
            (json!({ "observedAt": time, "bootstrapURL": url }), false, "warns"),
            (json!({ "observedAt": time, "bootstrapURL": url }), true, "fails"),
        ] {
            let spec: TargetReportSpec = serde_json::from_value(report.clone()).unwrap();
            let found = match may_join(&ObjectName::new("fleet", "a"), &spec, still_reports) {
                Ok(None) => "joins",
                Ok(Some(_)) => "warns",
                Err(_) => "fails",
            };
            assert_eq!(found, expected, "{report} {still_reports}");
        }
    }

    #[test]
    fn a_registry_without_push_credentials_is_refused() {
        let registry = |name: &str, secret: Value| {
            let spec = json!({ "hostname": "registry.example", "solarSecretRef": secret });
            Registry::new(name, serde_json::from_value::<RegistrySpec>(spec).unwrap())
        };
        let registries = [registry("charts", json!({ "name": "push" })), registry("public", Value::Null)];
        assert_eq!(may_push_to(&registries, "charts"), Ok(()));
        assert!(may_push_to(&registries, "public").unwrap_err().contains("spec.solarSecretRef"));
    }

    #[test]
    fn a_pull_secret_gets_the_name_that_the_registry_of_its_host_expects() {
        let registries = [
            ("a.example/x", "a-pull"),
            ("b.example/x", "b-x"),
            ("b.example/y", "b-y"),
            ("docker.io/x", "hub"),
        ];
        let registries = registries.map(|(hostname, secret)| {
            let spec = json!({ "hostname": hostname, "targetPullSecretName": secret });
            Registry::new(secret, serde_json::from_value::<RegistrySpec>(spec).unwrap())
        });
        for (name, host, expected) in [
            ("login", "https://a.example/v1/", Some("a-pull")),
            ("login", "a.example:443", Some("a-pull")),
            ("login", "https://index.docker.io/v1/", Some("hub")),
            ("b-y", "b.example", Some("b-y")),
            ("login", "b.example", None),
            ("login", "c.example", None),
        ] {
            let found = name_on_cluster(name, &json!({ "auths": { host: {} } }), &registries);
            assert_eq!(found.ok().as_deref(), expected, "{name} {host}");
        }
    }
}
