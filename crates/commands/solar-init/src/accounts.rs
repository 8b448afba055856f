//! The pipeline's accounts. Their tokens are in Secrets, because clouds shorten all other tokens to a day or two.

use k8s_openapi::api::authentication::v1::{TokenRequest, TokenRequestSpec};
use k8s_openapi::api::core::v1::ServiceAccount;
use kube::api::{Api, PostParams};
use serde_json::Value;
use solar_cluster::access::describe;
use solar_cluster::account;
use solar_core::naming::object::ObjectName;
use solar_fleet::Problem;
use solar_terminal::warning;

use crate::Job;
use crate::cluster::{Cluster, text};
use crate::private::Private;

/// The accounts for `apply` and for `wait`.
pub(crate) const ACCOUNTS: [&str; 2] = ["solar-apply", "solar-follow"];

/// Returns the objects of the accounts. The Secrets come last, because Kubernetes deletes one whose account is missing.
pub(crate) fn objects(manifests: &str, namespace: &str) -> Result<Vec<Value>, String> {
    let mut objects = solar_input::objects(manifests)?;
    for object in &mut objects {
        object["metadata"]["namespace"] = namespace.into();
        if let Some(account) = object.pointer_mut("/subjects/0") {
            account["namespace"] = namespace.into();
        }
    }
    objects.extend(ACCOUNTS.map(|it| account::token_secret(namespace, &secret(it), it)));
    Ok(objects)
}

fn secret(account: &str) -> String {
    format!("{account}-token")
}

/// Returns the name of the file with the kubeconfig of `account`.
pub(crate) fn file(account: &str) -> String {
    format!("{account}.kubeconfig")
}

fn kubeconfig(job: &Job<'_>, account: &str, token: &str) -> Result<String, String> {
    let config = account::kubeconfig(&job.address, job.namespace, account, token);
    serde_saphyr::to_string(&config).map_err(|_| format!("cannot write the kubeconfig of {account}"))
}

/// Sends a request with `kubeconfig` that only a known user may send.
async fn attempt(job: &Job<'_>, kubeconfig: &str) -> Result<Result<(), Problem>, String> {
    let client = (job.open)(kubeconfig)?;
    Ok(Cluster(job.connection).send(client.list_core_api_versions()).await.map(drop))
}

fn refusal(job: &Job<'_>, problem: Problem) -> String {
    let server = job.server();
    let cause = match problem {
        Problem::Unreachable(why) => format!("cannot be reached: {why}"),
        problem => format!("refuses the token of a ServiceAccount: {}", describe(problem)),
    };
    format!(
        "the pipeline's address {server} {cause}. Pass an address of the API server itself with --server, and if needed its CA with \
         --server-ca"
    )
}

/// Tries the pipeline's address before its accounts exist, with a token of the account `default`, which has no rights.
pub(crate) async fn check_address(job: &Job<'_>, private: &Private) -> Result<(), String> {
    if job.server_flags.is_empty() && private.read(&file(ACCOUNTS[0]))?.is_some() {
        return Ok(());
    }
    let spec = TokenRequestSpec { expiration_seconds: Some(600), ..TokenRequestSpec::default() };
    let (params, request) =
        (PostParams::default(), TokenRequest { spec: spec.into(), ..TokenRequest::default() });
    let api = Api::<ServiceAccount>::namespaced(job.connection.client.clone(), "default");
    let issued = Cluster(job.connection).send(api.create_token_request("default", &params, &request)).await;
    let token = issued.ok().and_then(|it| it.status?.token);
    match attempt(job, &kubeconfig(job, "default", token.as_deref().unwrap_or("none"))?).await? {
        Err(problem)
            if token.is_some() || matches!(problem, Problem::Unreachable(_) | Problem::TimedOut(_)) =>
        {
            Err(refusal(job, problem))
        }
        _ => Ok(()),
    }
}

/// Waits for the token of `account`, tries it, and saves it. Returns the address in the saved file.
///
/// Without `--server`, a saved kubeconfig with that token stays. The user may have given it an address that only the pipeline reaches.
pub(crate) async fn save(job: &Job<'_>, private: &Private, account: &str) -> Result<String, String> {
    let token =
        account::issued_token(job.connection, &ObjectName::new(job.namespace, &*secret(account))).await?;
    let name = file(account);
    let saved = private.read(&name)?.map(|it| String::from_utf8_lossy(&it).into_owned());
    if let Some(saved) = saved.filter(|it| it.contains(&token) && job.server_flags.is_empty()) {
        if let Err(why) = attempt(job, &saved).await.and_then(|it| it.map_err(describe)) {
            warning(&format!(
                "the saved {name} does not work from here: {why}. --server gives it another address"
            ));
        }
        let saved: Value = serde_saphyr::from_str(&saved).unwrap_or_default();
        return Ok(solar_process::without_credentials(text(&saved, "/clusters/0/cluster/server")));
    }
    let kubeconfig = kubeconfig(job, account, &token)?;
    attempt(job, &kubeconfig).await?.map_err(|problem| refusal(job, problem))?;
    private.save(&name, &kubeconfig).map(|()| job.server())
}
