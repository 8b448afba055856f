//! Connects a command to a cluster.

use std::path::PathBuf;

use clap::Args;
use solar_cluster::{Connection, throttling};
use solar_core::naming::object::ObjectName;
use solar_terminal::warn;
use tokio::runtime::{self, Runtime};

use crate::adapters::kubernetes::{Cluster, ConnectError};

/// Which cluster.
#[derive(Clone, Debug, Default, Args)]
pub struct ConnectArgs {
    /// Kubeconfig of the management cluster, or of the target cluster for `agent` and `report`. By default the files in $KUBECONFIG,
    /// else the pod's service account, else ~/.kube/config
    #[arg(long, env = "SOLAR_KUBECONFIG", value_name = "FILE")]
    pub kubeconfig: Option<PathBuf>,
    /// Context of the kubeconfig; the current one if not given
    #[arg(long, env = "SOLAR_CONTEXT", value_name = "NAME")]
    pub context: Option<String>,
}

/// Returns the namespace, if there is one, and the name in `[KIND/][NAMESPACE/]NAME`. `flag` is `--namespace`.
pub(in crate::cli) fn reference<'a>(
    kind: &str,
    text: &'a str,
    flag: Option<&'a str>,
) -> Result<(Option<&'a str>, &'a str), String> {
    // `trace` needs the kind, so the other commands accept it.
    let is_kind = |(first, rest): &(&str, &str)| {
        *first == kind && (rest.contains('/') || flag.is_some_and(|it| it != kind))
    };
    let text = text.split_once('/').filter(is_kind).map_or(text, |(_, rest)| rest);
    let (named, name) =
        text.split_once('/').map_or((None, text), |(namespace, name)| (Some(namespace), name));
    Ok((namespace(named, flag)?, name))
}

/// Which Target.
#[derive(Clone, Debug, Args)]
pub struct TargetArgs {
    /// The Target as NAMESPACE/NAME, or as NAME with --namespace
    #[arg(value_name = "TARGET")]
    pub target: String,
    /// Namespace of the Target, if TARGET does not contain it; by default that of the context. `agent` and `report` have no default
    #[arg(short, long, value_name = "NAME")]
    pub namespace: Option<String>,
}

impl TargetArgs {
    /// Returns the namespace, if there is one, and the name of the Target.
    pub(in crate::cli) fn reference(&self) -> Result<(Option<&str>, &str), String> {
        reference("target", &self.target, self.namespace.as_deref())
    }

    /// Returns the name of the Target. `default` is the namespace of the context.
    pub(in crate::cli) fn name(&self, default: &str) -> Result<ObjectName, String> {
        let (namespace, name) = self.reference()?;
        Ok(ObjectName::new(namespace.unwrap_or(default), name))
    }

    /// Returns the name of the Target, for commands whose context is not that of the management cluster.
    pub(in crate::cli) fn full_name(&self) -> Result<ObjectName, String> {
        let (Some(namespace), name) = self.reference()? else {
            return Err("name the Target with its namespace, such as fleet/edge-1".to_owned());
        };
        let name = ObjectName::new(namespace, name);
        if name.is_possible() { Ok(name) } else { Err(format!("no Target can be named `{name}`")) }
    }
}

impl ConnectArgs {
    /// Returns the address and the CA of the cluster, as an entry of a kubeconfig.
    pub(in crate::cli) async fn address(&self) -> Result<kube::config::Cluster, String> {
        let cluster = Cluster::find(self.kubeconfig.as_deref(), self.context.as_deref()).await;
        Ok(cluster.map_err(|error| error.to_string())?.address())
    }

    /// Runs `command` with a client for the cluster.
    pub(in crate::cli) fn run<T>(
        &self,
        command: impl AsyncFnOnce(&kube::Client) -> Result<T, String>,
    ) -> Result<T, String> {
        let connection = self.open()?;
        connection.runtime.block_on(command(&connection.client))
    }

    /// Reads the kubeconfig. Sends no request yet.
    pub(crate) fn open(&self) -> Result<Connection, String> {
        let runtime = runtime()?;
        let connected = runtime.block_on(async {
            let cluster = Cluster::find(self.kubeconfig.as_deref(), self.context.as_deref()).await?;
            let (namespace, url) = (cluster.namespace(), cluster.url().to_string());
            Ok((client(cluster)?, namespace, url))
        });
        let (client, namespace, url) = connected.map_err(|error: ConnectError| error.to_string())?;
        Ok(Connection { runtime, client, namespace, url })
    }
}

/// Returns the client of a command, which waits out a 429. The controller and the agent schedule their own retries instead.
pub(in crate::cli) fn client(cluster: Cluster) -> Result<kube::Client, ConnectError> {
    let notice = format!("The API server {} has answered 429 (too many requests): waiting", cluster.url());
    Ok(throttling::patient(cluster.client()?, move || warn(&notice)))
}

/// Prepares a runtime for requests.
pub(crate) fn runtime() -> Result<Runtime, String> {
    let runtime = runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|error| format!("cannot start: {error}"))
}

/// Returns the namespace of an object from its name on the command line and from --namespace.
///
/// # Errors
/// If they name different namespaces.
pub(crate) fn namespace<'a>(
    named: Option<&'a str>,
    flag: Option<&'a str>,
) -> Result<Option<&'a str>, String> {
    match (named, flag) {
        (Some(named), Some(flag)) if named != flag => {
            Err(format!("the object is in namespace `{named}`, but --namespace is `{flag}`"))
        }
        (named, flag) => Ok(named.or(flag)),
    }
}

/// Parses the value of a flag that names a namespace.
pub(in crate::cli) fn namespace_name(text: &str) -> Result<String, String> {
    let is_possible = ObjectName::new(text, "any").is_possible();
    is_possible.then(|| text.to_owned()).ok_or_else(|| "no namespace can have this name".to_owned())
}

/// Returns the name of the Release in `text`. The namespace comes from `text`, or from the flag `namespace`, or else is
/// `default`.
pub(in crate::cli) fn release_name(
    text: &str,
    namespace: Option<&str>,
    default: &str,
) -> Result<ObjectName, String> {
    let (namespace, name) = reference("release", text, namespace)?;
    let name = ObjectName::new(namespace.unwrap_or(default), name);
    if name.is_possible() { Ok(name) } else { Err(format!("no Release can be named `{name}`")) }
}
