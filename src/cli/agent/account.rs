//! `solar-controller agent-account`: creates the account of an agent on the management cluster, and prints its
//! kubeconfig.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use k8s_openapi::api::authentication::v1::{TokenRequest, TokenRequestSpec};
use k8s_openapi::api::core::v1::ServiceAccount;
use k8s_openapi::api::rbac::v1::{Role, RoleBinding};
use kube::api::{Api, DeleteParams, Patch, PatchParams, PostParams};
use serde_json::{Value, json};
use solar_api::{GROUP, Target, TargetReport, TargetReportSpec};
use solar_core::fit::fit;
use solar_core::object::ObjectName;

use super::{KUBECONFIG_KEY, NAME};
use crate::adapters::kubernetes::{Cluster, Namespaced, Problem, kind_name};
use crate::cli::connect::{ConnectArgs, Connection, TargetArgs, namespace_name};
use crate::cli::{bootstrap, say, warn};
use crate::terminal::duration;

/// The longest name of an object.
const MAX_NAME: usize = 253;

/// Flags of `agent-account`.
#[derive(Debug, Args)]
pub struct AccountArgs {
    /// Which Target.
    #[command(flatten)]
    pub target: TargetArgs,
    /// Print the kubeconfig inside the Secret that the agent's Deployment needs
    #[arg(long)]
    pub secret: bool,
    /// Namespace of that Secret
    #[arg(long, default_value = "flux-system", value_parser = namespace_name, value_name = "NAME")]
    pub flux_namespace: String,
    /// Address at which the agent reaches the management cluster; that of your kubeconfig by default
    #[arg(long, value_name = "URL")]
    pub server: Option<url::Url>,
    /// How long the token is valid. The API server may shorten this
    #[arg(long, default_value = "365d", value_parser = duration, value_name = "DURATION")]
    pub duration: Duration,
    /// Delete the account instead, which revokes all its tokens
    #[arg(long, conflicts_with_all = ["secret", "server", "duration"])]
    pub revoke: bool,
    /// The management cluster.
    #[command(flatten)]
    pub connect: ConnectArgs,
}

/// Creates or deletes the account.
///
/// # Errors
/// Names the object that cannot be written.
pub fn run(args: &AccountArgs) -> Result<(), String> {
    let connection = args.connect.open()?;
    let target = args.target.name(&connection.namespace)?;
    if !target.is_possible() {
        return Err(format!("no Target can be named `{target}`"));
    }
    let name = target.sibling(fit(&format!("{NAME}-{}", target.name), MAX_NAME));
    let account = Account { connection: &connection, name };
    connection.runtime.block_on(async {
        if args.revoke {
            return account.revoke().await;
        }
        let token = account.create(&target, args.duration).await?;
        let cluster =
            Cluster::find(args.connect.kubeconfig.as_deref(), args.connect.context.as_deref()).await;
        let mut address = cluster.map_err(|error| error.to_string())?.address();
        if let Some(server) = &args.server {
            address.server = Some(server.as_str().trim_end_matches('/').to_owned());
        }
        let kubeconfig = yaml(&json!({
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{ "name": "management", "cluster": address }],
            "users": [{ "name": NAME, "user": { "token": token } }],
            "contexts": [{
                "name": "management",
                "context": { "cluster": "management", "user": NAME, "namespace": target.namespace },
            }],
            "current-context": "management",
        }))?;
        let secret = json!({
            "apiVersion": "v1",
            "kind": "Secret",
            "metadata": { "name": NAME, "namespace": args.flux_namespace },
            "data": { KUBECONFIG_KEY: STANDARD.encode(&kubeconfig) },
        });
        say(&if args.secret { yaml(&secret)? } else { kubeconfig });
        Ok(())
    })
}

fn yaml(value: &Value) -> Result<String, String> {
    serde_saphyr::to_string(value).map_err(|error| error.to_string())
}

/// A ServiceAccount with a Role and a RoleBinding of the same name.
struct Account<'a> {
    connection: &'a Connection,
    name: ObjectName,
}

impl Account<'_> {
    /// Creates what is missing, and returns a new token.
    async fn create(&self, target: &ObjectName, duration: Duration) -> Result<String, String> {
        bootstrap::get::<Target>(self.connection, target).await?;
        // RBAC cannot limit `create` to a name, so the agent cannot do this.
        let empty = TargetReport::new(&target.name, TargetReportSpec::default());
        match self.api().create(&PostParams::default(), &empty).await.map_err(Problem::from) {
            Ok(_) | Err(Problem::AlreadyExists) => {}
            Err(Problem::NotFound) => {
                return Err("the CRD of TargetReports is not installed: apply crds/".to_owned());
            }
            Err(problem) => return Err(format!("cannot create TargetReport {target}: {problem}")),
        }
        let rule = |resource: &str, verbs: &[&str]| json!({ "apiGroups": [GROUP], "resources": [resource], "resourceNames": [target.name], "verbs": verbs });
        let rules = [rule("targetreports", &["get", "patch"]), rule("targets", &["get", "list", "watch"])];
        let (namespace, name) = (&self.name.namespace, &self.name.name);
        self.apply::<ServiceAccount>(json!({ "automountServiceAccountToken": false })).await?;
        self.apply::<Role>(json!({ "rules": rules })).await?;
        self.apply::<RoleBinding>(json!({
            "roleRef": { "apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": name },
            "subjects": [{ "kind": "ServiceAccount", "name": name, "namespace": namespace }],
        }))
        .await?;
        let spec = TokenRequestSpec {
            expiration_seconds: duration.as_secs().try_into().ok(),
            ..TokenRequestSpec::default()
        };
        let request = TokenRequest { spec: spec.into(), ..TokenRequest::default() };
        let issued =
            self.api::<ServiceAccount>().create_token_request(name, &PostParams::default(), &request).await;
        let issued = issued.map_err(|error| self.failed::<ServiceAccount>("get a token for", error))?;
        let status = issued.status.unwrap_or_default();
        if let Some(expiry) = status.expiration_timestamp {
            warn(&format!("The token expires at {}. Run this command again before then.", expiry.0));
        }
        status.token.ok_or_else(|| "the API server has returned no token".to_owned())
    }

    async fn revoke(&self) -> Result<(), String> {
        let existed = self.delete::<ServiceAccount>().await?;
        self.delete::<RoleBinding>().await?;
        self.delete::<Role>().await?;
        let outcome = if existed { "is deleted" } else { "does not exist, so no token was revoked" };
        say(&format!("The account {} {outcome}.", self.name));
        Ok(())
    }

    fn api<K: Namespaced>(&self) -> Api<K> {
        Api::namespaced(self.connection.client.clone(), &self.name.namespace)
    }

    async fn apply<K: Namespaced>(&self, mut object: Value) -> Result<(), String> {
        let labels = json!({ "app.kubernetes.io/name": NAME });
        object["apiVersion"] = K::api_version(&()).into();
        object["kind"] = kind_name::<K>().into();
        object["metadata"] = json!({ "name": self.name.name, "labels": labels });
        let params = PatchParams::apply("solar-controller").force();
        let applied = self.api::<K>().patch(&self.name.name, &params, &Patch::Apply(object)).await;
        applied.map(drop).map_err(|error| match error {
            kube::Error::Api(status) if status.is_not_found() => format!(
                "the API server {} does not know the kind {}: agents need a real management cluster, not `dev`",
                self.connection.url,
                kind_name::<K>()
            ),
            error => self.failed::<K>("create", error),
        })
    }

    /// Returns whether the object existed.
    async fn delete<K: Namespaced>(&self) -> Result<bool, String> {
        match self.api::<K>().delete(&self.name.name, &DeleteParams::default()).await {
            Err(kube::Error::Api(status)) if status.is_not_found() => Ok(false),
            deleted => deleted.map(|_| true).map_err(|error| self.failed::<K>("delete", error)),
        }
    }

    fn failed<K: Namespaced>(&self, action: &str, error: kube::Error) -> String {
        format!("cannot {action} {} {}: {}", kind_name::<K>(), self.name, Problem::from(error))
    }
}
