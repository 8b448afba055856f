//! Packages that users edit, publish and delete while the controller renders them.
//!
//! Each edit has a number, which a function copies to a label. So it is visible in the files which edit they are from,
//! and whether its functions have run.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use solar_api::names::LAST_APPLIED_ANNOTATION;

use crate::story::World;

const NAMESPACE: &str = "team-a";
const REVISIONS: &str = "packagerevisions";
const CONTENTS: &str = "packagerevisionresources";
/// Every edit with a multiple of this number has a function that fails.
const FAILING: u64 = 6;

/// Returns whether the run with this seed is about packages. It has no other objects, so there are more renderings.
pub fn are_in(seed: u64) -> bool {
    seed % 8 == 1
}

/// A GitOps tool creates this clone as Published. Its edited files may be late or missing.
const FROM_GIT: &str = "site-v1";
/// Its upstream, which is also created as Published.
const BLUEPRINT: &str = "blueprint-v1";
/// The draft that is applied from git in those runs. Its edits come with a file that their manifest lacks.
const APPLIED: &str = "web-v3";
const UNLISTED: &str = "unlisted.yaml";
const HELM_RELEASE: &str = "meta.helm.sh/release-name";

/// What users have written.
#[derive(Default)]
pub struct Packages {
    /// Whether [`FROM_GIT`] takes part.
    has_git: bool,
    /// Whether Helm installs the files of [`APPLIED`], so that they have no manifest.
    has_helm: bool,
    /// Whether the lifecycle of [`FROM_GIT`] has been changed, so that its source may provide the files.
    is_git_drafted: bool,
    edits: u64,
    /// The newest edit of each PackageRevisionResources, by uid.
    newest: BTreeMap<String, u64>,
    /// The files that were published, by uid.
    published: BTreeMap<String, Value>,
}

impl Packages {
    pub fn new(seed: u64) -> Self {
        Self { has_git: seed % 32 == 9, has_helm: seed % 64 == 9, ..Self::default() }
    }
}

fn text<'a>(value: &'a Value, path: &str) -> &'a str {
    value.pointer(path).and_then(Value::as_str).unwrap_or_default()
}

/// Returns the PackageRevisions: three of one package, a clone, and perhaps two from git.
fn objects(has_git: bool) -> Vec<Value> {
    let init = json!({ "init": { "description": "a web server" } });
    let clone = json!({ "cloneFrom": { "upstreamRef": { "name": "web-v1" } } });
    let revisions = [
        ("web-v1", "web", &init),
        ("web-v2", "web", &init),
        ("web-v3", "web", &init),
        ("shop-v1", "shop", &clone),
    ];
    let of_blueprint = json!({ "cloneFrom": { "upstreamRef": { "name": BLUEPRINT } } });
    let from_git = [(BLUEPRINT, "blueprint", &init), (FROM_GIT, "site", &of_blueprint)];
    let from_git = from_git.into_iter().filter(|_| has_git);
    let revisions = revisions.into_iter().chain(from_git).map(|(name, package, source)| {
        let is_from_git = [BLUEPRINT, FROM_GIT].contains(&name);
        let (workspace, lifecycle) = if is_from_git { ("v1", "Published") } else { (name, "Draft") };
        json!({
            "apiVersion": "porch.kpt.dev/v1alpha2",
            "kind": "PackageRevision",
            "metadata": { "name": name, "namespace": NAMESPACE },
            "spec": {
                "packageName": package, "repository": "fleet", "workspaceName": workspace, "lifecycle": lifecycle, "source": source,
            },
        })
    });
    revisions.collect()
}

/// Returns the files of an edit.
fn files(edit: u64) -> Value {
    let function = if edit.is_multiple_of(FAILING) { "set-image" } else { "set-labels" };
    json!({
        "Kptfile": format!(
            "apiVersion: kpt.dev/v1\nkind: Kptfile\nmetadata:\n  name: web\npipeline:\n  mutators:\n  - image: {function}\n    \
             configMap:\n      edit: \"{edit}\"\n"
        ),
        "config.yaml": format!("apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: c\ndata:\n  edit: \"{edit}\"\n"),
    })
}

async fn send(world: &World, method: &str, plural: &str, name: &str, body: &Value) -> Option<Value> {
    let version = if plural == REVISIONS { "v1alpha2" } else { "v1alpha1" };
    let name = if method == "POST" { String::new() } else { format!("/{name}") };
    let uri = format!("/apis/porch.kpt.dev/{version}/namespaces/{NAMESPACE}/{plural}{name}");
    let kind = if method == "PATCH" { "application/merge-patch+json" } else { "application/json" };
    let request = http::Request::builder().method(method).uri(uri).header("content-type", kind);
    let request = request.body(serde_json::to_vec(body).unwrap()).unwrap();
    match world.server.client("default").request::<Value>(request).await {
        Ok(answer) => Some(answer),
        // Published files cannot be changed, and some objects are gone.
        Err(kube::Error::Api(status)) if [404, 409, 422].contains(&status.code) => None,
        Err(error) => panic!("{method} {plural}{name}: {error}"),
    }
}

/// Chooses the PackageRevision that a user works on.
pub fn choose(world: &World, rng: &mut fastrand::Rng) -> Option<String> {
    rng.choice(world.names("PackageRevision")).map(|(_, name)| name)
}

/// Does what a user may do with a package.
pub async fn act(world: &World, rng: &mut fastrand::Rng, name: &str) {
    let roll = rng.u32(0..100);
    world.trace.line(format_args!("package {name} {roll}"));
    let lifecycle = |lifecycle: &str| json!({ "spec": { "lifecycle": lifecycle } });
    let annotate = |value: Value| json!({ "metadata": { "annotations": value } });
    match roll {
        // Git keeps it Published, and often fails to apply its files.
        10..85 if name == FROM_GIT => {}
        0..70 => edit(world, name).await,
        70..76 => drop(send(world, "PATCH", REVISIONS, name, &lifecycle("Draft")).await),
        76..79 => drop(send(world, "PATCH", REVISIONS, name, &lifecycle("Proposed")).await),
        79..83 if (roll > 80 || name == APPLIED) && world.packages.lock().unwrap().has_git => {
            let mut applied = lifecycle("Published");
            let manifest = applied.to_string();
            applied["metadata"] = json!({ "annotations": { LAST_APPLIED_ANNOTATION: manifest } });
            drop(send(world, "PATCH", REVISIONS, name, &applied).await);
        }
        79..83 => drop(send(world, "PATCH", REVISIONS, name, &lifecycle("Published")).await),
        83..85 => drop(send(world, "PATCH", REVISIONS, name, &lifecycle("DeletionProposed")).await),
        85..89 => {
            let request = annotate(json!({ "porch.kpt.dev/render-request": rng.u32(..).to_string() }));
            drop(send(world, "PATCH", REVISIONS, name, &request).await);
        }
        89..92 => {
            let wanted = if rng.bool() { json!("true") } else { Value::Null };
            let change = annotate(json!({ "porch.kpt.dev/push-on-render-failure": wanted }));
            drop(send(world, "PATCH", REVISIONS, name, &change).await);
        }
        92..95 => drop(send(world, "DELETE", CONTENTS, name, &json!({})).await),
        _ => {
            drop(send(world, "DELETE", REVISIONS, name, &json!({})).await);
            install_missing(world);
        }
    }
}

/// Creates the missing PackageRevisions.
pub fn install_missing(world: &World) {
    let namespace = json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": NAMESPACE } });
    world.server.install(namespace).unwrap();
    let has_git = world.packages.lock().unwrap().has_git;
    for object in objects(has_git) {
        if world.server.get_object("PackageRevision", NAMESPACE, text(&object, "/metadata/name")).is_none() {
            world.server.install(object).unwrap();
        }
    }
}

/// Replaces the files, or creates them.
async fn edit(world: &World, name: &str) {
    let (edit, is_applied, has_helm) = {
        let mut packages = world.packages.lock().unwrap();
        packages.edits += 1;
        (packages.edits, packages.has_git && name == APPLIED, packages.has_helm)
    };
    let mut patch = json!({ "spec": { "resources": files(edit) } });
    if is_applied {
        let annotations = if has_helm {
            json!({ HELM_RELEASE: "packages" })
        } else {
            json!({ LAST_APPLIED_ANNOTATION: patch.to_string() })
        };
        patch["metadata"] = json!({ "annotations": annotations });
        patch["spec"]["resources"][UNLISTED] =
            "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: unlisted\n".into();
    }
    let mut saved = send(world, "PATCH", CONTENTS, name, &patch).await;
    if saved.is_none() {
        let new = json!({
            "apiVersion": "porch.kpt.dev/v1alpha1",
            "kind": "PackageRevisionResources",
            "metadata": { "name": name, "namespace": NAMESPACE },
            "spec": { "resources": files(edit) },
        });
        saved = send(world, "POST", CONTENTS, name, &new).await;
    }
    if let Some(saved) = saved {
        let uid = text(&saved, "/metadata/uid").to_owned();
        world.packages.lock().unwrap().newest.insert(uid, edit);
    }
}

/// Makes drafts of all revisions that are not published, so that they are rendered.
pub async fn back_to_draft(world: &World) {
    world.packages.lock().unwrap().is_git_drafted = true;
    for revision in world.server.objects("PackageRevision").collect::<Vec<_>>() {
        if revision["status"]["revision"].is_null() {
            let draft = json!({ "spec": { "lifecycle": "Draft" } });
            send(world, "PATCH", REVISIONS, text(&revision, "/metadata/name"), &draft).await;
        }
    }
}

/// Deletes all PackageRevisions.
pub async fn delete_all(world: &World) {
    for (_, name) in world.names("PackageRevision") {
        send(world, "DELETE", REVISIONS, &name, &json!({})).await;
    }
}

/// Returns the numbers of the edits that a file is from.
fn edits(file: &str) -> BTreeSet<&str> {
    file.split("edit: \"").skip(1).filter_map(|rest| rest.split('"').next()).collect()
}

/// Returns an error for each edit that was lost or not waited for, each change of published files, and each number or label
/// that two revisions have.
pub fn broken(world: &World) -> Vec<String> {
    let mut broken = Vec::new();
    let packages = &mut *world.packages.lock().unwrap();
    for content in world.server.objects("PackageRevisionResources") {
        let (name, uid) = (text(&content, "/metadata/name"), text(&content, "/metadata/uid"));
        let files = &content["spec"]["resources"];
        if name == FROM_GIT && !packages.is_git_drafted && text(files, "/Kptfile").contains("upstream") {
            broken.push(format!("package {name} from git has the files of its source: {files:#}"));
        }
        if let Some(newest) = packages.newest.get(uid) {
            let newest = newest.to_string();
            for path in ["Kptfile", "config.yaml"] {
                if edits(files[path].as_str().unwrap_or_default()) != [newest.as_str()].into() {
                    broken.push(format!(
                        "{path} of package {name} is not from the newest edit {newest}: {files:#}"
                    ));
                }
            }
        }
        if !content["spec"]["revision"].is_null() {
            let published = packages.published.entry(uid.to_owned()).or_insert_with(|| files.clone());
            if files.get(UNLISTED).is_some() {
                broken.push(format!("package {name} is published with a file that git lacks: {files:#}"));
            }
            if published != files {
                broken.push(format!("the published files of package {name} have changed: {files:#}"));
            }
        }
    }
    let mut numbers = BTreeSet::new();
    let mut latest = BTreeSet::new();
    for revision in world.server.objects("PackageRevision") {
        let package = text(&revision, "/spec/packageName").to_owned();
        let number = revision["status"]["revision"].as_i64();
        if number.is_some_and(|number| !numbers.insert((package.clone(), number))) {
            broken.push(format!("two revisions of package {package} have the number {number:?}"));
        }
        if !revision["metadata"]["labels"]["porch.kpt.dev/latest-revision"].is_null()
            && !latest.insert(package.clone())
        {
            broken.push(format!("two revisions of package {package} are the latest"));
        }
    }
    broken
}

/// Checks that every revision is published, or its newest files are rendered, or it says why not.
pub fn settled(world: &World) -> Result<(), String> {
    for revision in world.server.objects("PackageRevision") {
        let name = text(&revision, "/metadata/name");
        let wrong = |what: &str| Err(format!("package {name}: {what}\n{revision:#}"));
        let (ready, rendered) = (condition(&revision, "Ready"), condition(&revision, "Rendered"));
        let Some(content) = world.server.get_object("PackageRevisionResources", NAMESPACE, name) else {
            let expected: &[&str] = if revision["status"]["revision"].is_null() {
                &["there are no files", "`web-v1`", "`blueprint-v1`"]
            } else {
                &["the published files were deleted", "a published revision does not change any more"]
            };
            let says = expected.iter().any(|text| ready.2.contains(text));
            if ready.0 == "False" && says {
                continue;
            }
            return wrong("it does not say that there are no files");
        };
        let is_published = !revision["status"]["revision"].is_null();
        if revision["status"]["revision"] != content["spec"]["revision"]
            && !content["spec"]["revision"].is_null()
        {
            return wrong("the revision number is not recorded");
        }
        let is_draft = ["Draft", "Proposed"].contains(&text(&revision, "/spec/lifecycle"));
        if is_published {
            // A user has deleted the files, and created others with the same name.
            let is_lost = ready.2.contains("the published files were deleted");
            if (ready.0 == "False") != (is_draft || is_lost) {
                return wrong("it does not say whether it is published");
            }
            continue;
        }
        let newest = world.packages.lock().unwrap().newest.get(text(&content, "/metadata/uid")).copied();
        let fails = newest.is_some_and(|newest| newest.is_multiple_of(FAILING));
        let wanted = if fails { "False" } else { "True" };
        let of_files = condition(&content, "Rendered");
        if of_files.0 != wanted || of_files.1 != content["metadata"]["generation"] {
            return wrong(&format!("the condition of the files is {of_files:?}, not {wanted}"));
        }
        if ready.0 != wanted || rendered.0 != wanted {
            return wrong(&format!("its conditions are not {wanted}"));
        }
        let has_label = text(&content, "/spec/resources/config.yaml").contains("labels:");
        if newest.is_some() && has_label == fails {
            return wrong("the functions have not run");
        }
    }
    Ok(())
}

/// Returns the status, the observed generation and the message of a condition.
fn condition(object: &Value, type_: &str) -> (String, Value, String) {
    let mut conditions = object["status"]["conditions"].as_array().into_iter().flatten();
    let found = conditions.find(|condition| condition["type"] == type_).unwrap_or(&Value::Null);
    let text = |field: &str| found[field].as_str().unwrap_or_default().to_owned();
    (text("status"), found["observedGeneration"].clone(), text("message"))
}

/// Checks that no packages are left.
pub fn nothing_is_left(world: &World) -> Result<(), String> {
    for kind in ["PackageRevision", "PackageRevisionResources"] {
        if let Some((_, name)) = world.names(kind).first() {
            return Err(format!("{kind} {name} is left"));
        }
    }
    Ok(())
}
