//! Updates references to renamed resources.

use std::collections::{HashMap, HashSet};

use super::field_spec::FieldSpec;
use super::fields::set_scalar;
use super::group_version;
use super::scope::is_cluster_scoped;
use crate::resource::text;
use crate::yaml::Node;

/// A renamed resource.
pub(super) struct Renamed {
    group: String,
    version: String,
    kind: String,
    namespace: String,
    cluster_scoped: bool,
    old_name: String,
    new_name: String,
}

impl Renamed {
    /// Describes `resource`, whose name was `old_name`.
    pub fn new(resource: &Node, old_name: String) -> Self {
        let (group, version) = group_version(text(resource, &["apiVersion"]));
        Self {
            group: group.into(),
            version: version.into(),
            kind: text(resource, &["kind"]).into(),
            namespace: text(resource, &["metadata", "namespace"]).into(),
            cluster_scoped: is_cluster_scoped(resource),
            old_name,
            new_name: text(resource, &["metadata", "name"]).into(),
        }
    }
}

/// The fields that refer to resources of one type.
struct References {
    group: &'static str,
    version: &'static str,
    kind: &'static str,
    fields: Vec<FieldSpec>,
}

/// Returns fields in the pod templates of all workloads. As in kustomize, only one kind of replica controllers counts.
fn in_pods(replica_controller: &str, paths: &[&str]) -> Vec<FieldSpec> {
    let template = "spec/template/spec";
    let workloads =
        ["Deployment", "DaemonSet", "StatefulSet", "Job", replica_controller].map(|kind| (kind, template));
    (workloads.into_iter().chain([("CronJob", "spec/jobTemplate/spec/template/spec"), ("Pod", "spec")]))
        .flat_map(|(kind, pod)| paths.iter().map(move |path| FieldSpec::new(kind, &format!("{pod}/{path}"))))
        .collect()
}

fn fields(list: &[(&str, &str)]) -> Vec<FieldSpec> {
    list.iter().map(|(kind, path)| FieldSpec::new(kind, path)).collect()
}

fn references() -> Vec<References> {
    let to = |group, version, kind, fields| References { group, version, kind, fields };
    let rbac = |list: &[(&str, &str)]| {
        let group = "rbac.authorization.k8s.io";
        fields(list).into_iter().map(|field| FieldSpec { group: group.into(), ..field }).collect::<Vec<_>>()
    };
    let scaled = ["Deployment", "ReplicationController", "ReplicaSet", "StatefulSet"];
    let mut all: Vec<References> = scaled
        .map(|kind| to("", "", kind, fields(&[("HorizontalPodAutoscaler", "spec/scaleTargetRef/name")])))
        .into();

    let mut config_map = in_pods(
        "ReplicaSet",
        &[
            "volumes/configMap/name",
            "volumes/projected/sources/configMap/name",
            "containers/env/valueFrom/configMapKeyRef/name",
            "initContainers/env/valueFrom/configMapKeyRef/name",
            "containers/envFrom/configMapRef/name",
            "initContainers/envFrom/configMapRef/name",
        ],
    );
    config_map.extend(fields(&[
        ("PodTemplate", "template/spec/volumes/configMap/name"),
        ("Node", "spec/configSource/configMap"),
        ("Role", "rules/resourceNames"),
        ("ClusterRole", "rules/resourceNames"),
        ("Ingress", r"metadata/annotations/nginx.ingress.kubernetes.io\/fastcgi-params-configmap"),
    ]));
    all.push(to("", "v1", "ConfigMap", config_map));

    let mut secret = in_pods(
        "ReplicaSet",
        &[
            "volumes/secret/secretName",
            "volumes/projected/sources/secret/name",
            "containers/env/valueFrom/secretKeyRef/name",
            "initContainers/env/valueFrom/secretKeyRef/name",
            "containers/envFrom/secretRef/name",
            "initContainers/envFrom/secretRef/name",
            "imagePullSecrets/name",
        ],
    );
    secret.extend(fields(&[
        ("Ingress", "spec/tls/secretName"),
        ("Ingress", r"metadata/annotations/ingress.kubernetes.io\/auth-secret"),
        ("Ingress", r"metadata/annotations/nginx.ingress.kubernetes.io\/auth-secret"),
        ("Ingress", r"metadata/annotations/nginx.ingress.kubernetes.io\/auth-tls-secret"),
        ("ServiceAccount", "imagePullSecrets/name"),
        ("StorageClass", "parameters/secretName"),
        ("StorageClass", "parameters/adminSecretName"),
        ("StorageClass", "parameters/userSecretName"),
        ("StorageClass", "parameters/secretRef"),
        ("Role", "rules/resourceNames"),
        ("ClusterRole", "rules/resourceNames"),
        ("PersistentVolume", "spec/azureFile/secretName"),
    ]));
    secret.push(FieldSpec {
        group: "serving.knative.dev".into(),
        version: "v1".into(),
        ..FieldSpec::new("Service", "spec/template/spec/containers/env/valueFrom/secretKeyRef/name")
    });
    all.push(to("", "v1", "Secret", secret));

    let mut service = fields(&[
        ("Ingress", "spec/rules/http/paths/backend/serviceName"),
        ("Ingress", "spec/backend/serviceName"),
        ("Ingress", "spec/rules/http/paths/backend/service/name"),
        ("Ingress", "spec/defaultBackend/service/name"),
    ]);
    for (group, kind, path) in [
        ("apps", "StatefulSet", "spec/serviceName"),
        ("apiregistration.k8s.io", "APIService", "spec/service/name"),
        ("admissionregistration.k8s.io", "ValidatingWebhookConfiguration", "webhooks/clientConfig/service"),
        ("admissionregistration.k8s.io", "MutatingWebhookConfiguration", "webhooks/clientConfig/service"),
    ] {
        service.push(FieldSpec { group: group.into(), ..FieldSpec::new(kind, path) });
    }
    all.push(to("", "v1", "Service", service));

    let rbac_group = "rbac.authorization.k8s.io";
    all.push(to(rbac_group, "", "Role", rbac(&[("RoleBinding", "roleRef/name")])));
    let bindings = [("RoleBinding", "roleRef/name"), ("ClusterRoleBinding", "roleRef/name")];
    all.push(to(rbac_group, "", "ClusterRole", rbac(&bindings)));

    let mut account = rbac(&[("RoleBinding", "subjects"), ("ClusterRoleBinding", "subjects")]);
    account.extend(in_pods("ReplicationController", &["serviceAccountName"]));
    all.push(to("", "v1", "ServiceAccount", account));

    let claims = in_pods("ReplicationController", &["volumes/persistentVolumeClaim/claimName"]);
    all.push(to("", "v1", "PersistentVolumeClaim", claims));
    let volumes = [("PersistentVolumeClaim", "spec/volumeName"), ("ClusterRole", "rules/resourceNames")];
    all.push(to("", "v1", "PersistentVolume", fields(&volumes)));
    let classes = [
        ("PersistentVolume", "spec/storageClassName"),
        ("PersistentVolumeClaim", "spec/storageClassName"),
        ("StatefulSet", "spec/volumeClaimTemplates/spec/storageClassName"),
    ];
    all.push(to("storage.k8s.io", "v1", "StorageClass", fields(&classes)));
    let priorities = in_pods("ReplicationController", &["priorityClassName"]);
    all.push(to("scheduling.k8s.io", "v1", "PriorityClass", priorities));
    all
}

/// Where a renamed resource is.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Scope<'s> {
    Anywhere,
    Cluster,
    Namespace(&'s str),
}

/// The positions of renamed resources by kind, old name and scope.
type Positions<'p> = HashMap<(&'p str, &'p str, Scope<'p>), Vec<usize>>;

/// A resource with references.
struct Referrer<'r> {
    namespace: String,
    cluster_scoped: bool,
    renamed: bool,
    /// Group and kind in `roleRef`.
    role: Option<(String, String)>,
    /// The namespaces of the service accounts in a role binding.
    account_namespaces: HashSet<String>,
    all: &'r [Renamed],
    positions: &'r Positions<'r>,
}

fn or_default(namespace: &str) -> &str {
    if namespace.is_empty() { "default" } else { namespace }
}

impl<'r> Referrer<'r> {
    /// Returns the first two renamed resources in each scope that a reference can reach, in their original order.
    fn candidates(
        &self,
        kind: &str,
        old_name: &str,
        namespace: Option<&str>,
        matches: impl Fn(&Renamed) -> bool,
    ) -> Vec<usize> {
        let scopes = match namespace {
            Some(namespace) => vec![Scope::Namespace(or_default(namespace))],
            None if self.cluster_scoped => vec![Scope::Anywhere],
            None => (self.account_namespaces.iter().chain([&self.namespace]))
                .map(|namespace| Scope::Namespace(or_default(namespace)))
                .chain([Scope::Cluster])
                .collect(),
        };
        let mut found = Vec::new();
        for positions in scopes.into_iter().filter_map(|scope| self.positions.get(&(kind, old_name, scope))) {
            found.extend(positions.iter().filter(|at| matches(&self.all[**at])).take(2));
        }
        found.sort_unstable();
        found.dedup();
        found
    }

    /// Returns the renamed resource that `old_name` refers to.
    fn find(
        &self,
        old_name: &str,
        to: &References,
        is_role: bool,
        namespace: Option<&str>,
    ) -> Option<&'r Renamed> {
        let is_visible = |candidate: &Renamed| {
            let same = or_default(&candidate.namespace) == or_default(&self.namespace);
            let is_account =
                candidate.kind == "ServiceAccount" && self.account_namespaces.contains(&candidate.namespace);
            self.cluster_scoped || candidate.cluster_scoped || same || is_account
        };
        let role = self.role.as_ref().filter(|_| is_role);
        let candidates = self.candidates(to.kind, old_name, namespace, |candidate| {
            (to.group.is_empty() || candidate.group == to.group)
                && (to.version.is_empty() || candidate.version == to.version)
                && role.is_none_or(|(group, kind)| *group == candidate.group && *kind == candidate.kind)
                && is_visible(candidate)
        });
        // As in kustomize, an ambiguous reference is resolved only if the referring resource was renamed, too.
        if candidates.len() > 1 && !self.renamed { None } else { candidates.first().map(|at| &self.all[*at]) }
    }

    fn set(&self, node: &mut Node, to: &References, is_role: bool) {
        if node.is_sequence() {
            node.items_mut().iter_mut().for_each(|item| self.set(item, to, is_role));
        } else if node.is_mapping() {
            let Some(name) = node.get("name").and_then(Node::text) else { return };
            let namespace = node.get("namespace").and_then(Node::text);
            let Some(found) = self.find(name, to, is_role, namespace) else { return };
            for (key, value) in [("name", &found.new_name), ("namespace", &found.namespace)] {
                match node.get_mut(key) {
                    _ if value.is_empty() => {}
                    Some(old) => set_scalar(old, value),
                    None => node.set(key, Node::plain(value.as_str())),
                }
            }
        } else if node.is_scalar()
            && let Some(found) = self.find(&node.value, to, is_role, None)
        {
            set_scalar(node, &found.new_name);
        }
    }
}

/// Updates the fields of `items` that refer to renamed resources.
pub(super) fn follow(items: &mut [Node], renamed: &[Renamed]) -> Result<(), String> {
    let mut positions = Positions::new();
    for (at, one) in renamed.iter().enumerate() {
        let scopes = [Scope::Anywhere, Scope::Namespace(or_default(&one.namespace))];
        for scope in scopes.into_iter().chain(one.cluster_scoped.then_some(Scope::Cluster)) {
            positions.entry((&one.kind, &one.old_name, scope)).or_default().push(at);
        }
    }
    let new_names: HashSet<(&str, &str)> = renamed.iter().map(|one| (&*one.kind, &*one.new_name)).collect();
    let references = references();
    for resource in items {
        let at = |keys: &[&str]| text(resource, keys).to_owned();
        let subjects = resource.get("subjects").map(Node::items).unwrap_or_default();
        let referrer = Referrer {
            namespace: at(&["metadata", "namespace"]),
            cluster_scoped: is_cluster_scoped(resource),
            renamed: new_names.contains(&(text(resource, &["kind"]), text(resource, &["metadata", "name"]))),
            role: resource.get("roleRef").map(|_| (at(&["roleRef", "apiGroup"]), at(&["roleRef", "kind"]))),
            account_namespaces: (subjects.iter())
                .filter(|subject| text(subject, &["kind"]) == "ServiceAccount")
                .map(|subject| text(subject, &["namespace"]).to_owned())
                .collect(),
            all: renamed,
            positions: &positions,
        };
        for to in &references {
            for field in &to.fields {
                let is_role = field.path.ends_with("roleRef/name");
                field.visit(resource, &mut |node| {
                    referrer.set(node, to, is_role);
                    Ok(())
                })?;
            }
        }
    }
    Ok(())
}
