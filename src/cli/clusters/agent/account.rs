//! `solar-controller agent-account`: creates the account of an agent on the management cluster, and prints its
//! kubeconfig.

use std::path::PathBuf;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use k8s_openapi::api::authorization::v1::ResourceAttributes;
use k8s_openapi::api::core::v1::{Secret, ServiceAccount};
use k8s_openapi::api::rbac::v1::{Role, RoleBinding};
use kube::api::{Api, DeleteParams, Patch, PatchParams, PostParams};
use oci_registry::pem;
use serde_json::{Value, json};
use solar_api::{GROUP, Target, TargetReport, TargetReportSpec};
use solar_cluster::{Connection, access, account, get};
use solar_core::naming::fit::fit;
use solar_core::naming::object::ObjectName;
use solar_terminal::{duration, say, warn};

use crate::adapters::kubernetes::{Namespaced, Problem, kind_name};
use crate::agent::token::{self, NAME, Token};
use crate::cli::args::connection::{ConnectArgs, TargetArgs, namespace_name};

/// How long a token is valid without `--duration`.
pub(in crate::cli) const DEFAULT_DURATION: Duration = Duration::from_hours(365 * 24);
/// The field manager of the account's objects.
const MANAGER: &str = "solar-controller";
/// The longest name of an object.
const MAX_NAME: usize = 253;
/// How often, and after which pause, to look for the token in a new Secret.
const LOOKS: (u32, Duration) = (60, Duration::from_millis(250));

/// Flags of `agent-account`.
#[derive(Debug, Args)]
pub struct AccountArgs {
    /// Which Target.
    #[command(flatten)]
    pub target: TargetArgs,
    /// Print a Secret that contains the kubeconfig, to apply on the target cluster for the agent
    #[arg(long)]
    pub secret: bool,
    /// Namespace of the Secret that --secret prints
    #[arg(long, default_value = "flux-system", value_parser = namespace_name, value_name = "NAME")]
    pub flux_namespace: String,
    /// How the agent reaches the management cluster.
    #[command(flatten)]
    pub access: AccessArgs,
    /// Delete the account instead, which revokes all its tokens
    #[arg(long, conflicts_with_all = ["secret", "server", "server_ca", "proxy", "duration", "permanent"])]
    pub revoke: bool,
    /// The management cluster.
    #[command(flatten)]
    pub connect: ConnectArgs,
}

/// How an agent reaches the management cluster.
#[derive(Debug, Args)]
pub struct AccessArgs {
    /// Address at which the agent reaches the management cluster; that of your kubeconfig by default
    #[arg(long, value_name = "URL")]
    pub server: Option<url::Url>,
    /// PEM file with the CA that the agent trusts for the management cluster; by default the CA in your kubeconfig
    #[arg(long, value_name = "FILE")]
    pub server_ca: Option<PathBuf>,
    /// Proxy through which the agent reaches the management cluster
    #[arg(long, value_name = "URL")]
    pub proxy: Option<url::Url>,
    /// How long each token of the agent is valid; 365d by default. The API server may shorten this. The agent renews its token itself
    #[arg(long, value_parser = duration, value_name = "DURATION")]
    pub duration: Option<Duration>,
    /// Give the agent a token that never expires, stored in a Secret on the management cluster. Use it for a cluster that may be
    /// offline for too long to renew its token
    #[arg(long, conflicts_with = "duration")]
    pub permanent: bool,
}

impl AccessArgs {
    /// Returns `address`, the entry for the management cluster in the agent's kubeconfig, with these flags.
    pub(in crate::cli) fn applied_to(
        &self,
        mut address: kube::config::Cluster,
    ) -> Result<kube::config::Cluster, String> {
        if let Some(server) = &self.server {
            address.server = Some(server.as_str().trim_end_matches('/').to_owned());
        }
        if let Some(file) = &self.server_ca {
            let failed = |why: String| format!("--server-ca {}: {why}", file.display());
            let bytes = std::fs::read(file).map_err(|error| failed(error.to_string()))?;
            let plain = pem::certificates(&bytes);
            if plain == Err(pem::InvalidPem::Missing) || pem::text(&bytes).contains("PRIVATE KEY") {
                return Err(failed("it must contain PEM certificates, and no key".to_owned()));
            }
            let plain = plain.map_err(|problem| failed(problem.to_string()))?;
            address.certificate_authority_data = Some(STANDARD.encode(plain));
            address.insecure_skip_tls_verify = None;
        }
        if let Some(proxy) = &self.proxy {
            if !["http", "https", "socks5"].contains(&proxy.scheme()) {
                return Err("--proxy is not an address such as http://proxy.example.com:3128".to_owned());
            }
            address.proxy_url = Some(proxy.to_string());
        }
        Ok(address)
    }
}

/// Creates or deletes the account.
///
/// # Errors
/// Names the object that cannot be written.
pub fn run(args: &AccountArgs) -> Result<(), String> {
    let connection = args.connect.open()?;
    let target = args.target.name(&connection.namespace)?;
    let account = Account::of(&connection, &target)?;
    connection.runtime.block_on(async {
        if args.revoke {
            return account.revoke().await;
        }
        let address = args.access.applied_to(args.connect.address().await?)?;
        get::<Target>(&connection, &target).await?;
        account.create().await?;
        let token = if args.access.permanent {
            account.permanent_token().await?
        } else {
            let token = account.token(args.access.duration.unwrap_or(DEFAULT_DURATION)).await?;
            let advice = if args.secret {
                "The agent renews it in its Secret"
            } else {
                "Run this command again before then"
            };
            warn(&format!("The token expires at {}. {advice}.", token.validity.expires));
            token.text
        };
        let kubeconfig = account.kubeconfig(&address, &token)?;
        say(&if args.secret { yaml(&token::secret(&args.flux_namespace, &kubeconfig))? } else { kubeconfig });
        Ok(())
    })
}

pub(in crate::cli) fn yaml(value: &Value) -> Result<String, String> {
    serde_saphyr::to_string(value).map_err(|error| error.to_string())
}

/// A ServiceAccount with a Role and a RoleBinding of the same name, and perhaps a Secret.
pub(in crate::cli) struct Account<'a> {
    connection: &'a Connection,
    target: &'a ObjectName,
    name: ObjectName,
}

impl<'a> Account<'a> {
    /// Returns the account of the agent of `target`.
    pub fn of(connection: &'a Connection, target: &'a ObjectName) -> Result<Self, String> {
        if !target.is_possible() {
            return Err(format!("no Target can be named `{target}`"));
        }
        Ok(Self {
            connection,
            target,
            name: target.sibling(fit(&format!("{NAME}-{}", target.name), MAX_NAME)),
        })
    }

    /// Returns the ServiceAccount, the Role and the RoleBinding.
    pub fn objects(&self) -> [Value; 3] {
        let (namespace, name, target) = (&self.name.namespace, &self.name.name, &self.target.name);
        let rule = |group: &str, resource: &str, name: &str, verbs: &[&str]| json!({ "apiGroups": [group], "resources": [resource], "resourceNames": [name], "verbs": verbs });
        let rules = [
            rule(GROUP, "targetreports", target, &["get", "patch"]),
            rule(GROUP, "targets", target, &["get", "list", "watch"]),
            rule("", "serviceaccounts/token", name, &["create"]),
        ];
        let binding = json!({
            "roleRef": { "apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": name },
            "subjects": [{ "kind": "ServiceAccount", "name": name, "namespace": namespace }],
        });
        [
            self.object::<ServiceAccount>(json!({ "automountServiceAccountToken": false })),
            self.object::<Role>(json!({ "rules": rules })),
            self.object::<RoleBinding>(binding),
        ]
    }

    fn object<K: Namespaced>(&self, mut object: Value) -> Value {
        let labels = json!({ "app.kubernetes.io/name": NAME });
        object["apiVersion"] = K::api_version(&()).into();
        object["kind"] = kind_name::<K>().into();
        object["metadata"] =
            json!({ "name": self.name.name, "namespace": self.name.namespace, "labels": labels });
        object
    }

    /// Fails if the user may not create the account or its token. It changes nothing.
    pub async fn rehearse(&self, is_permanent: bool) -> Result<(), String> {
        let empty = TargetReport::new(&self.target.name, TargetReportSpec::default());
        let params = PostParams { dry_run: true, ..PostParams::default() };
        match self.api().create(&params, &empty).await.map_err(Problem::from) {
            Ok(_) | Err(Problem::AlreadyExists | Problem::NotFound) => {}
            Err(problem) => return Err(format!("cannot create TargetReport {}: {problem}", self.target)),
        }
        let [account, role, binding] = self.objects();
        self.try_apply::<ServiceAccount>(account).await?;
        self.try_apply::<Role>(role).await?;
        self.try_apply::<RoleBinding>(binding).await?;
        if is_permanent {
            return self.try_apply::<Secret>(self.token_secret()).await;
        }
        let action = ResourceAttributes {
            verb: Some("create".to_owned()),
            resource: Some("serviceaccounts".to_owned()),
            subresource: Some("token".to_owned()),
            namespace: Some(self.name.namespace.to_string()),
            name: Some(self.name.name.to_string()),
            ..ResourceAttributes::default()
        };
        // Without an answer, the request for the token decides.
        if matches!(access::may(&self.connection.client, action).await, Ok(false)) {
            return Err(format!(
                "cannot get a token for ServiceAccount {}: you may not create serviceaccounts/token",
                self.name
            ));
        }
        Ok(())
    }

    async fn try_apply<K: Namespaced>(&self, object: Value) -> Result<(), String> {
        let params = PatchParams::apply(MANAGER).force().dry_run();
        match self.api::<K>().patch(&self.name.name, &params, &Patch::Apply(object)).await {
            // The Role of the binding does not exist yet.
            Err(kube::Error::Api(status)) if status.is_not_found() => Ok(()),
            tried => tried.map(drop).map_err(|error| self.failed::<K>("create", error)),
        }
    }

    fn token_secret(&self) -> Value {
        let mut secret = account::token_secret(&self.name.namespace, &self.name.name, &self.name.name);
        secret["metadata"]["labels"] = json!({ "app.kubernetes.io/name": NAME });
        secret
    }

    /// Returns whether the management cluster shows that this account does not have `uid`.
    pub async fn lacks_uid(&self, uid: &str) -> bool {
        let found = self.api::<ServiceAccount>().get_opt(&self.name.name).await;
        found.is_ok_and(|it| it.and_then(|it| it.metadata.uid).as_deref() != Some(uid))
    }

    /// Creates the missing objects and files, and returns the uid of the ServiceAccount.
    pub async fn create(&self) -> Result<String, String> {
        let target = self.target;
        // This command creates the empty TargetReport. The agent may not, because RBAC cannot limit `create` to one name.
        let empty = TargetReport::new(&target.name, TargetReportSpec::default());
        match self.api().create(&PostParams::default(), &empty).await.map_err(Problem::from) {
            Ok(_) | Err(Problem::AlreadyExists) => {}
            Err(Problem::NotFound) => {
                return Err("the CRD of TargetReports is not installed: apply crds/".to_owned());
            }
            Err(problem) => return Err(format!("cannot create TargetReport {target}: {problem}")),
        }
        let [account, role, binding] = self.objects();
        let account = self.apply::<ServiceAccount>(account).await?;
        self.apply::<Role>(role).await?;
        self.apply::<RoleBinding>(binding).await?;
        Ok(account.metadata.uid.unwrap_or_default())
    }

    /// Returns a new token, and notes its validity for agents that are too old to do so.
    pub async fn token(&self, duration: Duration) -> Result<Token, String> {
        let client = &self.connection.client;
        let token = Token::request(client, &self.name, duration).await?;
        let granted = token.validity.lifetime().unsigned_abs();
        if granted.as_secs() < duration.as_secs() {
            warn(&format!(
                "warning: the API server has shortened the token from {} to {} seconds. A cluster that is away for most of \
                 that time is locked out: use --permanent for such a cluster",
                duration.as_secs(),
                granted.as_secs()
            ));
        }
        if let Err(problem) = token::announce(client, self.target, Some(token.validity)).await {
            warn(&format!(
                "warning: cannot note the token's validity in TargetReport {}: {problem}",
                self.target
            ));
        }
        Ok(token)
    }

    /// Returns the token that never expires. Kubernetes writes it to a Secret, and it is valid as long as that exists.
    pub async fn permanent_token(&self) -> Result<String, String> {
        for _ in 0..LOOKS.0 {
            let data = self.apply::<Secret>(self.token_secret()).await?.data.unwrap_or_default();
            if let Some(token) = data.get("token").and_then(|it| String::from_utf8(it.0.clone()).ok()) {
                // No expiry has to be announced any more.
                let _ = token::announce(&self.connection.client, self.target, None).await;
                warn("The token does not expire. `agent-account --revoke` ends it.");
                return Ok(token);
            }
            tokio::time::sleep(LOOKS.1).await;
        }
        Err(format!(
            "Kubernetes has put no token into Secret {}: check its token controller, or leave out --permanent",
            self.name
        ))
    }

    /// Returns the agent's kubeconfig.
    pub fn kubeconfig(&self, address: &kube::config::Cluster, token: &str) -> Result<String, String> {
        yaml(&account::kubeconfig(address, &self.name.namespace, NAME, token))
    }

    async fn revoke(&self) -> Result<(), String> {
        let existed = self.delete::<ServiceAccount>().await?;
        self.delete::<RoleBinding>().await?;
        self.delete::<Role>().await?;
        // The tokens are revoked, whether or not there still is a report. Kubernetes deletes the Secret of a permanent one.
        let _ = token::announce(&self.connection.client, self.target, None).await;
        let outcome = if existed { "is deleted" } else { "does not exist, so no token was revoked" };
        say(&format!("The account {} {outcome}.", self.name));
        Ok(())
    }

    fn api<K: Namespaced>(&self) -> Api<K> {
        Api::namespaced(self.connection.client.clone(), &self.name.namespace)
    }

    async fn apply<K: Namespaced>(&self, object: Value) -> Result<K, String> {
        let params = PatchParams::apply(MANAGER).force();
        let applied = self.api::<K>().patch(&self.name.name, &params, &Patch::Apply(object)).await;
        applied.map_err(|error| match error {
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
