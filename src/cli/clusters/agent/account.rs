//! `solar-controller agent-account`: creates the account of an agent on the management cluster, and prints its
//! kubeconfig.

use std::time::Duration;

use clap::Args;
use jiff::Timestamp;
use k8s_openapi::api::authorization::v1::ResourceAttributes;
use k8s_openapi::api::core::v1::{Secret, ServiceAccount};
use k8s_openapi::api::rbac::v1::{Role, RoleBinding};
use kube::ResourceExt as _;
use kube::api::{Api, DeleteParams, Patch, PatchParams, PostParams};
use serde_json::{Value, json};
use solar_api::names::{LOGIN_ANNOTATION, REVOKED_ANNOTATION};
use solar_api::{GROUP, Target, TargetReport, TargetReportSpec};
use solar_cluster::login::{self, Login};
use solar_cluster::{Connection, access, account, get};
use solar_core::naming::object::ObjectName;
use solar_core::target_report::{TOKEN_ANNOTATION, agent_account};
use solar_terminal::{say, warn};

use super::access::AccessArgs;
use crate::adapters::clock::Clock;
use crate::adapters::kubernetes::{Namespaced, Problem, kind_name};
use crate::agent::problem;
use crate::agent::token::{self, NAME, Token};
use crate::cli::args::connection::{ConnectArgs, TargetArgs, namespace_name};

/// How long a token is valid without `--duration`.
pub(in crate::cli) const DEFAULT_DURATION: Duration = Duration::from_hours(365 * 24);
/// The field manager of the account's objects.
const MANAGER: &str = "solar-controller";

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
    /// Delete the account instead, which revokes all its tokens and the agent's key. For a deleted Target, also delete its report
    #[arg(long, conflicts_with_all = ["secret", "server", "server_ca", "proxy", "duration", "permanent"])]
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
    let account = Account::of(&connection, &target)?;
    connection.runtime.block_on(async {
        if args.revoke {
            return account.revoke().await;
        }
        let address = args.access.applied_to(args.connect.address().await?)?;
        let stored = get::<Target>(&connection, &target).await?;
        account.create().await?;
        account.withdraw_login(&stored).await;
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

/// Returns the patch that removes the login of `recover` from a Target.
fn without_login() -> Value {
    json!({ "metadata": { "annotations": { LOGIN_ANNOTATION: null } } })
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
        Ok(Self { connection, target, name: agent_account(target) })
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
            tried => tried.map(drop).map_err(|error| self.cannot_create::<K>(error)),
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

    /// Returns the duration to which the API server shortens a default token. A cluster with that duration has not chosen it.
    pub async fn longest_token(&self) -> Option<Duration> {
        let token = Token::request(&self.connection.client, &self.name, DEFAULT_DURATION).await.ok()?;
        Some(token.validity.lifetime().unsigned_abs())
    }

    /// Returns the token that never expires. Kubernetes writes it to a Secret, and it is valid as long as that exists.
    pub async fn permanent_token(&self) -> Result<String, String> {
        self.apply::<Secret>(self.token_secret()).await?;
        let token = account::issued_token(self.connection, &self.name).await?;
        // No expiry has to be announced any more.
        let _ = token::announce(&self.connection.client, self.target, None).await;
        warn("The token does not expire. `agent-account --revoke` ends it.");
        Ok(token)
    }

    /// Creates the account and a token. Returns them with `address` as a text that only the agent with `agent_key` can read, and when that expires.
    pub async fn sealed_login(
        &self,
        address: &kube::config::Cluster,
        agent_key: &str,
    ) -> Result<(String, Timestamp), String> {
        login::check(address)?;
        self.create().await?;
        let token = Token::request(&self.connection.client, &self.name, DEFAULT_DURATION).await?;
        let sealed =
            login::seal(&Login { address: address.clone(), token: token.text }, self.target, agent_key)?;
        Ok((sealed, token.validity.expires))
    }

    /// Returns the agent's kubeconfig.
    pub fn kubeconfig(&self, address: &kube::config::Cluster, token: &str) -> Result<String, String> {
        yaml(&account::kubeconfig(address, &self.name.namespace, NAME, token))
    }

    async fn revoke(&self) -> Result<(), String> {
        let existed = self.delete::<ServiceAccount>(&self.name).await?;
        self.delete::<RoleBinding>(&self.name).await?;
        self.delete::<Role>(&self.name).await?;
        // Kubernetes deletes the Secret of a permanent token.
        let outcome = if existed { "is deleted" } else { "does not exist, so no token was revoked" };
        say(&format!("The account {} {outcome}.", self.name));
        if let Err(why) = self.forget_key().await {
            warn(&format!(
                "warning: {why}. The agent's key is not forgotten, so `recover` could give its holder a new login. \
                 Run this again with the permission to patch Targets and TargetReports"
            ));
        }
        Ok(())
    }

    /// Removes the agent's key from the report, and from the charts of the Target. Without a Target, it deletes the report.
    async fn forget_key(&self) -> Result<(), String> {
        let of_report = json!({ "metadata": { "annotations": { TOKEN_ANNOTATION: null } }, "spec": { "agentKey": null } });
        let report = self.merge::<TargetReport>(&of_report).await;
        let mut of_target = without_login();
        of_target["metadata"]["annotations"][REVOKED_ANNOTATION] = json!(Clock::machine().wall());
        if !self.merge::<Target>(&of_target).await? && self.delete::<TargetReport>(self.target).await? {
            say(&format!("The TargetReport {} is deleted, because there is no such Target.", self.target));
            return Ok(());
        }
        report.map(drop)
    }

    /// Takes the login of `recover` out of the charts of `target`, because its agent gets another one.
    pub async fn withdraw_login(&self, target: &Target) {
        if target.annotations().contains_key(LOGIN_ANNOTATION)
            && let Err(why) = self.merge::<Target>(&without_login()).await
        {
            warn(&format!(
                "warning: {why}. Remove its annotation {LOGIN_ANNOTATION}, which has an earlier login"
            ));
        }
    }

    /// Merges `patch` into the object that is named like the Target. Returns whether that exists.
    async fn merge<K: Namespaced>(&self, patch: &Value) -> Result<bool, String> {
        match self
            .api::<K>()
            .patch(&self.target.name, &PatchParams::default(), &Patch::Merge(patch))
            .await
            .map_err(problem)
        {
            Ok(_) => Ok(true),
            Err(Problem::NotFound) => Ok(false),
            Err(problem) => Err(format!("cannot update {} {}: {problem}", kind_name::<K>(), self.target)),
        }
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
            error => self.cannot_create::<K>(error),
        })
    }

    /// Returns whether the object existed.
    async fn delete<K: Namespaced>(&self, name: &ObjectName) -> Result<bool, String> {
        match self.api::<K>().delete(&name.name, &DeleteParams::default()).await {
            Err(kube::Error::Api(status)) if status.is_not_found() => Ok(false),
            deleted => deleted.map(|_| true).map_err(|error| {
                format!("cannot delete {} {name}: {}", kind_name::<K>(), Problem::from(error))
            }),
        }
    }

    fn cannot_create<K: Namespaced>(&self, error: kube::Error) -> String {
        format!("cannot create {} {}: {}", kind_name::<K>(), self.name, Problem::from(error))
    }
}
