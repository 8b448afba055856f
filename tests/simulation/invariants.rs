//! The invariants. Some always hold, and the others hold at the end.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use oci_embedded::{Fault, Presented, RegistryOperation, RegistryStore, RequestInfo};
use oci_registry::Digest;
use serde_json::Value;
use solar_core::charts::layout;
use solar_core::naming::names;
use solar_core::naming::object::ObjectName;

use crate::deletions::{is_bound_too_late, may_miss};
use crate::fleet::{self, OWN_KINDS, USER_KINDS};
use crate::keeping::{Chart, Installation};
use crate::packages;
use crate::registries::{all_hosts, main_host};
use crate::story::World;

fn text<'a>(value: &'a Value, path: &str) -> &'a str {
    value.pointer(path).and_then(Value::as_str).unwrap_or_default()
}

fn name_of(object: &Value) -> (&str, &str) {
    (text(object, "/metadata/namespace"), text(object, "/metadata/name"))
}

fn is_terminating(object: &Value) -> bool {
    !object["metadata"]["deletionTimestamp"].is_null()
}

/// The objects of each kind with their resource versions. They are only parsed again if one of them has changed.
pub type Objects = BTreeMap<&'static str, (Vec<u64>, Arc<Vec<Value>>)>;

fn objects(world: &World, kind: &'static str) -> Arc<Vec<Value>> {
    let mut kinds = world.objects.lock().unwrap();
    let (versions, objects) = kinds.entry(kind).or_default();
    let now = world.server.resource_versions(kind);
    if *versions != now {
        (*versions, *objects) = (now, Arc::new(world.server.objects(kind).collect()));
    }
    objects.clone()
}

/// The digests of all tags, by host, repository and tag.
type Tags = BTreeMap<&'static str, BTreeMap<(String, String), Digest>>;

/// The last state that was checked for lost and orphaned tags.
#[derive(Default)]
pub struct Checked {
    resource_version: u64,
    tags: Tags,
}

/// Panics if an invariant does not hold now. Returns whether anything has changed since the last check.
pub fn hold(world: &World) -> bool {
    let mut broken = world.broken.lock().unwrap().clone();
    broken.extend(misdirected_credentials(world));
    broken.extend(packages::broken(world));
    let tags = world.registries.stores.iter().map(|(host, store)| (*host, store.all_tags())).collect();
    let now = Checked { resource_version: world.server.resource_version(), tags };
    let mut checked = world.checked.lock().unwrap();
    let same_objects = checked.resource_version == now.resource_version;
    if !same_objects {
        broken.extend(world.descriptors.lock().unwrap().check(&objects(world, "ComponentVersion")));
        world.keeping.check(installations(world), world.now());
        observe_bindings(world);
    }
    if checked.tags != now.tags {
        broken.extend(world.clusters.lock().unwrap().follow(&world.registries, now.tags.values().flatten()));
    }
    // A tag that `deletions` excuses for a while must be checked again even if nothing has changed.
    let has_changed = !same_objects || checked.tags != now.tags || world.deletions.excuse_any();
    if has_changed {
        broken.extend(orphans(world, &now.tags));
        broken.extend(lost_tags(world, &now.tags));
        *checked = now;
    }
    broken.extend(world.reporters.lock().unwrap().advance(world, &objects(world, "Target")));
    assert!(broken.is_empty(), "{}\n{}", broken.join("\n"), describe(world));
    has_changed
}

/// Returns an error unless every ready Target shows what its cluster runs.
pub fn installed(world: &World) -> Result<(), String> {
    world.reporters.lock().unwrap().settled(world, &objects(world, "Target"))
}

/// Tells the clusters which Releases are bound now.
pub fn observe_bindings(world: &World) {
    world.clusters.lock().unwrap().observe(&objects(world, "Target"), &objects(world, "ReleaseBinding"));
}

/// Returns the tags that have neither a RenderArtifact nor a RenderBinding, and will not get one from a backup.
fn orphans(world: &World, tags: &Tags) -> Vec<String> {
    let mut known = world.backup.lock().unwrap().artifacts();
    known.extend(objects(world, "RenderArtifact").iter().map(|artifact| {
        let (namespace, name) = name_of(artifact);
        (namespace.to_owned(), name.to_owned())
    }));
    known.extend(objects(world, "RenderBinding").iter().map(|binding| {
        (name_of(binding).0.to_owned(), text(binding, "/spec/renderArtifactRef/name").to_owned())
    }));
    let left_behind = world.left_behind.lock().unwrap();
    let mut orphans = Vec::new();
    for (host, tags) in tags {
        for (repository, tag) in tags.keys() {
            let namespace = repository.split('/').next().unwrap_or_default();
            let mut artifacts = all_hosts(host).map(|host| names::artifact(namespace, host, repository, tag));
            let is_known = artifacts.any(|artifact| known.contains(&(namespace.to_owned(), artifact)));
            if !is_known && !left_behind.contains(&(repository.clone(), tag.clone())) {
                orphans.push(format!("{host}/{repository}:{tag} is an orphan"));
            }
        }
    }
    orphans
}

/// Returns the bound tags that do not have the digest in the status of their RenderArtifact.
fn lost_tags(world: &World, tags: &Tags) -> Vec<String> {
    let bound = bound_artifacts(world);
    let mut lost = Vec::new();
    for artifact in objects(world, "RenderArtifact").iter() {
        let (namespace, name) = name_of(artifact);
        let digest = text(artifact, "/status/digest");
        if digest.is_empty() || !bound.contains(&(namespace.to_owned(), name.to_owned())) {
            continue;
        }
        let (host, repository, tag) = (
            text(artifact, "/spec/baseURL"),
            text(artifact, "/spec/repository"),
            text(artifact, "/spec/tag"),
        );
        let Some(tags) = tags.get(main_host(host)) else { continue };
        let lies = (repository.to_owned(), tag.to_owned());
        let held = tags.get(&lies).map(Digest::as_str);
        if held != Some(digest)
            && !is_lost_out_of_reach(world, artifact)
            && !world.deletions.may_be_lost(&lies, world.now())
        {
            lost.push(format!(
                "{host}/{repository}:{tag} is bound and should hold {digest}, but holds {held:?}"
            ));
        }
    }
    lost
}

/// Returns whether the artifact's tag was deleted, and the controller cannot notice it: the Registry of the artifact or
/// its grant is missing. The time for the repair then begins again.
fn is_lost_out_of_reach(world: &World, artifact: &Value) -> bool {
    let (namespace, registry) = referred(artifact, "/spec/registryRef");
    let is_granted =
        namespace == name_of(artifact).0 || exists(world, "ReferenceGrant", namespace, "teams-use-charts");
    let has_credentials = is_granted && world.server.get_object("Registry", namespace, registry).is_some();
    let lies = (text(artifact, "/spec/repository").to_owned(), text(artifact, "/spec/tag").to_owned());
    !has_credentials && world.deletions.postpone(&lies, world.now())
}

fn bound_artifacts(world: &World) -> BTreeSet<(String, String)> {
    objects(world, "RenderBinding")
        .iter()
        .filter(|binding| !is_terminating(binding))
        .map(|binding| {
            (name_of(binding).0.to_owned(), text(binding, "/spec/renderArtifactRef/name").to_owned())
        })
        .collect()
}

/// Returns an error if credentials were sent to a wrong host, or a request to an unknown one.
fn misdirected_credentials(world: &World) -> Option<String> {
    if let Some(request) = world.registries.elsewhere.log().first() {
        return Some(format!("a request left for {}", request.host));
    }
    world.registries.stores.iter().find_map(|(host, store)| {
        let log = store.log();
        // Each request is checked once.
        store.clear_log();
        let astray = log.into_iter().find(|request| match &request.presented {
            Presented::Nothing => false,
            Presented::Basic(user) => *user != fleet::user(host),
            Presented::Bearer | Presented::Other => true,
        });
        astray.map(|request| format!("{host} was shown {:?}", request.presented))
    })
}

/// Returns the charts that each live Target offers to its cluster.
fn installations(world: &World) -> Vec<Installation> {
    let tasks = objects(world, "RenderTask");
    let bindings = objects(world, "RenderBinding");
    let installation = |target: &Value| {
        let (namespace, name) = name_of(target);
        let own = bindings.iter().filter(|it| it["spec"]["ownerName"] == name && name_of(it).0 == namespace);
        let bound: Vec<_> = own.map(|binding| text(binding, "/spec/renderArtifactRef/name")).collect();
        let is_unbound = |(host, repository, tag): &&Chart| {
            !bound.contains(&names::artifact(namespace, host, repository, tag).as_str())
        };
        let in_store =
            |(host, repository, tag): &Chart| (main_host(host).to_owned(), repository.clone(), tag.clone());
        let charts = bootstrap_of(&tasks, target).map(charts_of).unwrap_or_default();
        Installation {
            namespace: namespace.to_owned(),
            uid: text(target, "/metadata/uid").to_owned(),
            url: text(target, "/status/chartURL").to_owned(),
            charts: charts.iter().map(in_store).collect(),
            unbound: charts.iter().filter(is_unbound).map(in_store).collect(),
        }
    };
    let targets = objects(world, "Target");
    targets.iter().filter(|target| !is_terminating(target)).map(installation).collect()
}

/// Returns the task of the Target's bootstrap chart.
fn bootstrap_of<'a>(tasks: &'a [Value], target: &Value) -> Option<&'a Value> {
    let url = text(target, "/status/chartURL").strip_prefix("oci://")?;
    tasks.iter().find(|task| {
        let [host, repository, tag] =
            ["baseURL", "repository", "tag"].map(|it| text(&task["spec"], &format!("/{it}")));
        name_of(task).0 == name_of(target).0 && url == format!("{host}/{repository}:{tag}")
    })
}

/// Returns the bootstrap chart that `task` has pushed, and the release charts in it, with the hostnames in the task.
fn charts_of(task: &Value) -> BTreeSet<Chart> {
    let chart =
        |host: &str, repository: &str, tag: &str| (host.to_owned(), repository.to_owned(), tag.to_owned());
    let spec = &task["spec"];
    let releases = spec.pointer("/bootstrap/input/releases").and_then(Value::as_object);
    let releases = releases.into_iter().flat_map(|releases| releases.values()).filter_map(|release| {
        let (host, repository) = text(release, "/repository").split_once('/')?;
        Some(chart(host, repository, text(release, "/tag")))
    });
    let bootstrap = chart(text(spec, "/baseURL"), text(spec, "/repository"), text(spec, "/tag"));
    releases.chain([bootstrap]).collect()
}

/// Records an error if the tag in a DELETE request is bound, or was replaced only recently. Must be called before the
/// deletion takes effect. `host` is the hostname in the request.
pub fn may_delete(world: &World, host: &str, repository: &str, tag: &str) {
    let chart = (main_host(host).to_owned(), repository.to_owned(), tag.to_owned());
    // The Target may have been deleted since the last check.
    world.keeping.check(installations(world), world.now());
    if world.keeping.is_needed_for_rollback(&chart) {
        let what = format!("{host}/{repository}:{tag} is deleted, but is needed for a rollback");
        world.broken.lock().unwrap().push(what);
    }
    if let Some(replaced) = world.keeping.is_kept(&chart, world.now()) {
        let what = format!("{host}/{repository}:{tag} is deleted, but was in use until {replaced}");
        world.broken.lock().unwrap().push(what);
    }
    let namespace = repository.split('/').next().unwrap_or_default();
    let bound = |host: &str| {
        let artifact = names::artifact(namespace, host, repository, tag);
        let bindings = objects(world, "RenderBinding");
        let mut bindings = bindings.iter().filter(|binding| name_of(binding).0 == namespace);
        bindings.find(|binding| text(binding, "/spec/renderArtifactRef/name") == artifact).cloned()
    };
    let (lies, now) = ((repository.to_owned(), tag.to_owned()), world.now());
    world.deletions.note(lies, now, Duration::ZERO);
    // A binding without its artifact has never been told that the tag exists.
    let has_artifact = |binding: &Value| {
        let artifact = text(binding, "/spec/renderArtifactRef/name");
        world.server.get_object("RenderArtifact", namespace, artifact).is_some()
    };
    let other_hosts = all_hosts(main_host(host)).filter(|other| *other != host);
    let other_hosts: Vec<&str> = other_hosts.collect();
    let has_other_cleanup = other_hosts.iter().any(|host| {
        let artifact = names::artifact(namespace, host, repository, tag);
        world.server.get_object("RenderArtifact", namespace, &artifact).is_some_and(|it| is_terminating(&it))
    });
    let elsewhere = other_hosts
        .into_iter()
        .filter_map(bound)
        .find(|binding| has_artifact(binding) && !is_bound_too_late(binding, now));
    let here = bound(host).filter(|binding| !may_miss(binding, has_other_cleanup, now));
    if let Some(binding) = here.or(elsewhere) {
        let what = format!("{host}/{repository}:{tag} is deleted while {:?} holds it", name_of(&binding));
        world.broken.lock().unwrap().push(what);
    }
}

/// Checks the ComponentVersions before the registry responds to a request for a descriptor, and records the response.
///
/// A delayed status write can show a grace period just before its end, which the regular checks would miss.
pub fn checks_descriptor(world: &World, request: &RequestInfo, fault: &Fault) {
    let latency = match fault {
        Fault::None => Duration::ZERO,
        Fault::Latency(latency) => *latency,
        _ => return,
    };
    if request.operation == RegistryOperation::HeadManifest {
        let mut descriptors = world.descriptors.lock().unwrap();
        world.broken.lock().unwrap().extend(descriptors.check(&objects(world, "ComponentVersion")));
        descriptors.responds(&request.actor, &request.reference, world.now() + latency);
    }
}

fn condition<'a>(object: &'a Value, type_: &str) -> Option<&'a Value> {
    object["status"]["conditions"].as_array()?.iter().find(|condition| condition["type"] == type_)
}

/// Checks that every Target is either ready, with charts that can be pulled, or reports the true reason.
pub fn explained(world: &World) -> Result<(), String> {
    for target in objects(world, "Target").iter() {
        let who = format!("Target {:?}", name_of(target));
        if is_terminating(target) {
            return Err(format!("{who} is still terminating"));
        }
        let Some(ready) = condition(target, "Ready") else { return Err(format!("{who} has no condition")) };
        match (text(ready, "/status"), text(ready, "/reason")) {
            ("True", _) => can_be_pulled(world, target)?,
            (_, "Suspended") if suspended(target) => {}
            (_, reason) => is_a_reason(world, target, reason, text(ready, "/message"))?,
        }
    }
    versions_say_what_is_true(world)?;
    tags_are_the_artifacts(world)?;
    profiles_bind_what_they_select(world)
}

/// Returns the ComponentVersions in their grace period.
pub fn pending(world: &World) -> Vec<Value> {
    let is_pending = |version: &&Value| {
        condition(version, "Available").is_some_and(|c| text(c, "/reason") == "DescriptorMissingPending")
    };
    objects(world, "ComponentVersion").iter().filter(is_pending).cloned().collect()
}

/// Checks that every ComponentVersion reports the true state of its descriptor, and that it and its Component have
/// their finalizers.
fn versions_say_what_is_true(world: &World) -> Result<(), String> {
    for version in objects(world, "ComponentVersion").iter().filter(|version| !is_terminating(version)) {
        let (namespace, name) = name_of(version);
        let registry = objects(world, "Registry").iter().any(|registry| {
            name_of(registry).0 == namespace
                && text(registry, "/spec/hostname") == text(version, "/spec/registry")
        });
        world.descriptors.lock().unwrap().is_true(version, registry)?;
        let component = text(version, "/spec/componentRef/name");
        let component = world.server.get_object("Component", namespace, component);
        let component = component.filter(|component| !is_terminating(component));
        if !is_held(version, "componentversion-finalizer")
            || component.is_some_and(|component| !is_held(&component, "component-ref"))
        {
            return Err(format!("ComponentVersion {namespace}/{name} or its Component is not held"));
        }
    }
    Ok(())
}

fn suspended(target: &Value) -> bool {
    target["metadata"]["annotations"]["solar.opendefense.cloud/suspend"] == "true"
}

/// Returns the repositories of the releases that the Target has accepted.
fn accepted_releases(world: &World, target: &Value) -> BTreeSet<String> {
    let (namespace, name) = name_of(target);
    let bindings = objects(world, "ReleaseBinding");
    let accepted = bindings.iter().filter(|binding| {
        name_of(binding).0 == namespace
            && text(binding, "/spec/targetRef/name") == name
            && condition(binding, "Accepted").is_some_and(|accepted| accepted["status"] == "True")
    });
    let release = |binding: &Value| ObjectName::new(namespace, text(binding, "/spec/releaseRef/name"));
    accepted.map(|binding| layout::release_repository(namespace, &release(binding))).collect()
}

/// Checks that the bootstrap chart of a ready Target has all accepted releases, and that the charts are in the registry:
/// the bootstrap chart with the digest in the status of its RenderTask, and the release charts with the digests in the
/// bootstrap chart.
fn can_be_pulled(world: &World, target: &Value) -> Result<(), String> {
    let url = text(target, "/status/chartURL");
    let Some((host, rest)) = url.trim_start_matches("oci://").split_once('/') else {
        return Err(format!("Target {:?} is ready without a chart", name_of(target)));
    };
    let (repository, tag) = rest.rsplit_once(':').unwrap_or_default();
    let (namespace, _) = name_of(target);
    let tasks = objects(world, "RenderTask");
    let task = tasks.iter().find(|task| {
        name_of(task).0 == namespace
            && text(task, "/spec/baseURL") == host
            && text(task, "/spec/repository") == repository
            && text(task, "/spec/tag") == tag
    });
    let Some(task) = task else { return Err(format!("{url} has no task")) };
    holds(world, host, repository, tag, text(task, "/status/digest"))?;
    let releases = task.pointer("/spec/bootstrap/input/releases").and_then(Value::as_object);
    let mut installed = BTreeSet::new();
    for release in releases.into_iter().flat_map(|releases| releases.values()) {
        let (host, repository) = text(release, "/repository").split_once('/').unwrap_or_default();
        installed.insert(repository.to_owned());
        holds(world, host, repository, text(release, "/tag"), text(release, "/digest"))?;
    }
    let accepted = accepted_releases(world, target);
    if installed != accepted {
        return Err(format!("{url} installs {installed:?}, but {accepted:?} are accepted"));
    }
    Ok(())
}

/// Checks that the tag has this digest.
fn holds(world: &World, host: &str, repository: &str, tag: &str, digest: &str) -> Result<(), String> {
    let store = world.registries.stores.get(main_host(host));
    let tags = store.map(RegistryStore::all_tags).unwrap_or_default();
    match tags.get(&(repository.to_owned(), tag.to_owned())) {
        Some(found) if found.as_str() == digest => Ok(()),
        Some(found) => Err(format!("{host}/{repository}:{tag} holds {} and not {digest:?}", found.as_str())),
        None => Err(format!("{host}/{repository}:{tag} is not in the registry")),
    }
}

/// Checks that the Target reports one of the causes that keep it from being ready.
fn is_a_reason(world: &World, target: &Value, reason: &str, message: &str) -> Result<(), String> {
    let causes = causes(world, target);
    let is_said = |cause: &Cause| {
        cause.reasons.contains(&reason) && cause.says.iter().all(|word| message.contains(word))
    };
    if causes.iter().any(is_said) {
        Ok(())
    } else {
        Err(format!("Target {:?} says {reason}: {message}, which is none of {causes:?}", name_of(target)))
    }
}

/// A cause that keeps a Target from being ready, with the expected reasons and parts of the message.
#[derive(Debug)]
struct Cause {
    reasons: &'static [&'static str],
    says: Vec<String>,
}

/// Returns the causes that may keep this Target from being ready. A cause that blocks all further steps hides the
/// others.
fn causes(world: &World, target: &Value) -> Vec<Cause> {
    let only = |reasons, says: Vec<String>| vec![Cause { reasons, says }];
    let (namespace, name) = name_of(target);
    let (registry_namespace, registry) = referred(target, "/spec/renderRegistryRef");
    if registry_namespace != namespace
        && !exists(world, "ReferenceGrant", registry_namespace, "teams-use-charts")
    {
        let says = [
            format!("Namespace {registry_namespace} does not let Targets of namespace {namespace} use"),
            format!("its Registry {registry}:"),
        ];
        return only(&["NotGranted"], says.into());
    }
    if !is_usable(world, "Registry", registry_namespace, registry, "registry-ref") {
        return only(&["NotFound"], vec![format!("{registry_namespace}/{registry}")]);
    }
    let bindings = objects(world, "ReleaseBinding");
    let bindings: Vec<_> = bindings
        .iter()
        .filter(|binding| name_of(binding).0 == namespace && text(binding, "/spec/targetRef/name") == name)
        .collect();
    if bindings.is_empty() {
        return only(&["NoReleaseBindings"], vec!["No Release applies to this Target".to_owned()]);
    }
    let mut missing: Vec<_> =
        bindings.iter().filter_map(|binding| missing_of_release(world, binding)).collect();
    missing.extend(
        objects(world, "RegistryBinding")
            .iter()
            .filter(|binding| {
                name_of(binding).0 == namespace && text(binding, "/spec/targetRef/name") == name
            })
            .map(|binding| text(binding, "/spec/registryRef/name"))
            .filter(|registry| !is_usable(world, "Registry", namespace, registry, "registry-ref"))
            .map(|registry| format!("Registry {namespace}/{registry} of RegistryBinding")),
    );
    if !missing.is_empty() {
        return only(&["MissingDependencies"], missing);
    }
    // After three kills during the same task, the controller pauses.
    let given_up = "attempts ended without a result".to_owned();
    let mut causes = only(&["ReleaseFailed", "Failed"], vec![given_up]);
    causes.extend(held_back(world));
    if !exists(world, "ReferenceGrant", "platform", "teams-use-charts") {
        // An old tag is kept until it is known that no Target needs it under another hostname.
        let says = ["both hosts are one registry", "no ReferenceGrant in namespace platform"].map(Into::into);
        causes.extend(only(&["Pending"], says.into()));
    }
    causes
}

/// Returns the causes for which a Target may hold back a change.
fn held_back(world: &World) -> Vec<Cause> {
    let fields = world.disruptive.lock().unwrap();
    fields.iter().map(|field| Cause { reasons: &["HeldBack"], says: vec![format!("spec.{field}")] }).collect()
}

/// Returns the missing dependency of a ReleaseBinding, as it appears in the message of the Target.
fn missing_of_release(world: &World, binding: &Value) -> Option<String> {
    let (namespace, release) = (name_of(binding).0, text(binding, "/spec/releaseRef/name"));
    let Some(found) = world.server.get_object("Release", namespace, release) else {
        return Some(format!("Release {namespace}/{release} of ReleaseBinding"));
    };
    let (there, version) = referred(&found, "/spec/componentVersionRef");
    let granted = there == namespace || exists(world, "ReferenceGrant", there, "team-a-uses-versions");
    let usable = is_usable(world, "ComponentVersion", there, version, "componentversion-ref");
    (!granted || !usable)
        .then(|| format!("ComponentVersion {there}/{version} of Release {namespace}/{release}"))
}

/// Returns the namespace and the name to which a reference in `object` points.
fn referred<'a>(object: &'a Value, path: &str) -> (&'a str, &'a str) {
    let reference = object.pointer(path).unwrap_or(&Value::Null);
    match text(reference, "/namespace") {
        "" => (name_of(object).0, text(reference, "/name")),
        named => (named, text(reference, "/name")),
    }
}

fn exists(world: &World, kind: &str, namespace: &str, name: &str) -> bool {
    world.server.get_object(kind, namespace, name).is_some_and(|object| !is_terminating(&object))
}

/// Returns whether other objects can use this one. If it is being deleted, they can use it as long as it has the
/// finalizer.
fn is_usable(world: &World, kind: &str, namespace: &str, name: &str, finalizer: &str) -> bool {
    let object = world.server.get_object(kind, namespace, name);
    object.is_some_and(|object| !is_terminating(&object) || is_held(&object, finalizer))
}

fn is_held(object: &Value, finalizer: &str) -> bool {
    let finalizers = object["metadata"]["finalizers"].as_array();
    finalizers.is_some_and(|held| {
        held.iter().any(|held| held.as_str().is_some_and(|held| held.ends_with(finalizer)))
    })
}

/// Returns whether no job will push the artifact's chart soon. Its RenderTask has failed or does not exist, as for an
/// outdated chart of a suspended Target. Or its binding was restored, and its Target does not adopt it, because it needs
/// another chart and is not ready. Or its task was restored, and its Target was suspended before it adopted the task.
fn has_no_next_attempt(world: &World, artifact: &Value) -> bool {
    let namespace = text(artifact, "/metadata/namespace");
    let task = world.server.get_object("RenderTask", namespace, text(artifact, "/spec/renderTaskRef"));
    let Some(task) = task else { return true };
    let name = text(artifact, "/metadata/name");
    let bindings = objects(world, "RenderBinding");
    let mut bindings = bindings.iter().filter(|binding| {
        name_of(binding).0 == namespace && text(binding, "/spec/renderArtifactRef/name") == name
    });
    let target = world.server.get_object("Target", namespace, text(&task, "/spec/ownerName"));
    condition(&task, "JobFailed").is_some_and(|it| it["status"] == "True")
        || task["metadata"]["ownerReferences"].is_null() && target.is_some_and(|it| suspended(&it))
        || bindings.all(|binding| binding["metadata"]["ownerReferences"].is_null())
}

/// Checks that the registries contain exactly the tags and digests in the statuses of the RenderArtifacts.
///
/// There are three exceptions. If the process was killed between the push and the status write, the status has no
/// digest, and the tag may exist if no other attempt follows. If a cleanup has failed, its tag may already be deleted.
/// And without credentials, the controller cannot notice that a tag is lost.
fn tags_are_the_artifacts(world: &World) -> Result<(), String> {
    let mut stated = BTreeSet::new();
    let mut may_be_gone = BTreeSet::new();
    let mut may_be_there = BTreeSet::new();
    for artifact in objects(world, "RenderArtifact").iter() {
        let part = |path| text(artifact, path);
        let (host, repository, tag) = (part("/spec/baseURL"), part("/spec/repository"), part("/spec/tag"));
        let host = main_host(host);
        let chart = (format!("{host}/{repository}:{tag}"), part("/status/digest").to_owned());
        let cleanup = condition(artifact, "OCICleanup");
        let is_stuck = is_terminating(artifact) && cleanup.is_some_and(|it| it["status"] == "False");
        if chart.1.is_empty() {
            let rests = is_terminating(artifact) || has_no_next_attempt(world, artifact);
            may_be_there.extend(rests.then_some(chart.0));
            continue;
        }
        if is_stuck || is_lost_out_of_reach(world, artifact) {
            may_be_gone.insert(chart.clone());
            // The tag may also contain a placeholder manifest, which is deleted by its digest.
            may_be_there.insert(chart.0.clone());
        }
        stated.insert(chart);
    }
    let left_behind = world.left_behind.lock().unwrap();
    let mut held = BTreeSet::new();
    for (host, store) in &world.registries.stores {
        for (lies, digest) in store.all_tags() {
            let tag = format!("{host}/{}:{}", lies.0, lies.1);
            may_be_there.extend(left_behind.contains(&lies).then(|| tag.clone()));
            held.insert((tag, digest.as_str().to_owned()));
        }
    }
    let tags: Vec<_> = held.difference(&stated).filter(|(tag, _)| !may_be_there.contains(tag)).collect();
    let artifacts: Vec<_> = stated.difference(&held).filter(|chart| !may_be_gone.contains(chart)).collect();
    if tags.is_empty() && artifacts.is_empty() {
        return Ok(());
    }
    Err(format!("tags that no artifact states: {tags:?}; artifacts without their tag: {artifacts:?}"))
}

/// Returns the `*-ref` finalizers on objects without references.
pub fn idle_finalizers(world: &World) -> Vec<String> {
    let mut idle = Vec::new();
    for (kind, finalizer, referrers) in [
        (
            "Registry",
            "registry-ref",
            &[
                ("Target", "/spec/renderRegistryRef"),
                ("RegistryBinding", "/spec/registryRef"),
                ("RenderArtifact", "/spec/registryRef"),
            ][..],
        ),
        (
            "Release",
            "release-ref",
            &[("ReleaseBinding", "/spec/releaseRef"), ("Profile", "/spec/releaseRef")],
        ),
        ("ComponentVersion", "componentversion-ref", &[("Release", "/spec/componentVersionRef")]),
        ("Component", "component-ref", &[("ComponentVersion", "/spec/componentRef")]),
    ] {
        let referred: BTreeSet<(String, String)> = referrers
            .iter()
            .flat_map(|(kind, path)| {
                let refer = |object: &Value| {
                    let named = text(object, &format!("{path}/namespace"));
                    let namespace = if named.is_empty() { name_of(object).0 } else { named };
                    (namespace.to_owned(), text(object, &format!("{path}/name")).to_owned())
                };
                objects(world, kind).iter().map(refer).collect::<Vec<_>>()
            })
            .collect();
        idle.extend(objects(world, kind).iter().filter_map(|object| {
            let (namespace, name) = name_of(object);
            let is_idle =
                is_held(object, finalizer) && !referred.contains(&(namespace.to_owned(), name.to_owned()));
            is_idle.then(|| format!("{finalizer} on {kind} {namespace}/{name}"))
        }));
    }
    idle
}

/// Checks that every Profile has bindings for exactly the Targets that it selects.
pub fn profiles_bind_what_they_select(world: &World) -> Result<(), String> {
    for profile in objects(world, "Profile").iter() {
        let (namespace, name) = name_of(profile);
        let wanted =
            profile["spec"]["targetSelector"]["matchLabels"].as_object().cloned().unwrap_or_default();
        let selected: BTreeSet<String> = objects(world, "Target")
            .iter()
            .filter(|target| name_of(target).0 == namespace)
            .filter(|target| wanted.iter().all(|(key, value)| target["metadata"]["labels"][key] == *value))
            .map(|target| name_of(target).1.to_owned())
            .collect();
        let release = text(profile, "/spec/releaseRef/name");
        let exists = objects(world, "Release").iter().any(|it| name_of(it) == (namespace, release));
        let bindings = objects(world, "ReleaseBinding");
        let owned = bindings
            .iter()
            .filter(|binding| binding["metadata"]["ownerReferences"][0]["uid"] == profile["metadata"]["uid"]);
        let matched = profile["status"]["matchedTargets"].as_u64().unwrap_or_default();
        if matched != owned.clone().count() as u64 {
            return Err(format!("Profile {namespace}/{name} counts {matched} ReleaseBindings"));
        }
        // It may have been edited after its last Target had lost the label. Then this may be a typo.
        let ready = condition(profile, "Ready");
        if selected.is_empty() && ready.is_some_and(|ready| ready["reason"] == "NoTargetSelected") {
            continue;
        }
        let bound: BTreeSet<String> = owned
            .filter(|binding| !exists || text(binding, "/spec/releaseRef/name") == release)
            .map(|binding| text(binding, "/spec/targetRef/name").to_owned())
            .collect();
        // If its Release does not exist, a Profile keeps its bindings and creates no new ones.
        if bound != selected && (exists || !bound.is_subset(&selected)) {
            return Err(format!("Profile {namespace}/{name} selects {selected:?} and has bound {bound:?}"));
        }
    }
    Ok(())
}

/// Checks that every Target is ready, and that no unneeded artifacts or tags are left.
pub fn all_ready(world: &World) -> Result<(), String> {
    profiles_bind_what_they_select(world)?;
    for target in objects(world, "Target").iter() {
        let ready = condition(target, "Ready");
        // Its cluster still runs the workload of a changed Release.
        if ready.is_some_and(|ready| text(ready, "/reason") == "HeldBack") && !held_back(world).is_empty() {
            continue;
        }
        if ready.is_none_or(|ready| text(ready, "/status") != "True") {
            return Err(format!("{:?}: {ready:?}", name_of(target)));
        }
        can_be_pulled(world, target)?;
    }
    let bound = bound_artifacts(world);
    for artifact in objects(world, "RenderArtifact").iter() {
        let (namespace, name) = name_of(artifact);
        if is_terminating(artifact) || !bound.contains(&(namespace.to_owned(), name.to_owned())) {
            return Err(format!("RenderArtifact {namespace}/{name} has no RenderBinding"));
        }
    }
    tags_are_the_artifacts(world)
}

/// Checks that no custom resources and no tags are left.
pub fn nothing_is_left(world: &World) -> Result<(), String> {
    for (kind, _) in USER_KINDS.iter().chain(&OWN_KINDS).filter(|(kind, _)| *kind != "ReferenceGrant") {
        if let Some(left) = objects(world, kind).first() {
            return Err(format!("{kind} {:?} is left", name_of(left)));
        }
    }
    let left_behind = world.left_behind.lock().unwrap();
    let tags = world.registries.stores.values().flat_map(|store| store.all_tags().into_keys());
    let tags: Vec<_> = tags.filter(|lies| !left_behind.contains(lies)).collect();
    if tags.is_empty() { Ok(()) } else { Err(format!("tags are left: {tags:?}")) }
}

/// Describes all objects and tags, for error messages.
pub fn describe(world: &World) -> String {
    let mut lines = Vec::new();
    for (kind, _) in USER_KINDS.iter().chain(&OWN_KINDS) {
        for object in objects(world, kind).iter() {
            let conditions = object["status"]["conditions"].as_array().cloned().unwrap_or_default();
            let conditions: Vec<_> = conditions
                .iter()
                .map(|c| format!("{}={}/{}: {}", c["type"], c["status"], c["reason"], c["message"]))
                .collect();
            lines.push(format!(
                "{kind} {:?} deletion={} finalizers={} spec={} digest={} {}",
                name_of(object),
                object["metadata"]["deletionTimestamp"],
                object["metadata"]["finalizers"],
                object["spec"],
                object["status"]["digest"],
                conditions.join("; ")
            ));
        }
    }
    for (host, store) in &world.registries.stores {
        lines.extend(
            store
                .all_tags()
                .iter()
                .map(|((repository, tag), digest)| format!("{host}/{repository}:{tag} {}", digest.as_str())),
        );
    }
    lines.push(format!(
        "the last requests: {:#?}",
        world.server.requests().iter().rev().take(5).collect::<Vec<_>>()
    ));
    lines.join("\n")
}
