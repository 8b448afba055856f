//! `solar-controller suspend` and `resume`: keep all changes from Targets, and let them through again.

use clap::Args;
use kube::api::{ListParams, Patch, PatchParams};
use kube::{Api, Client, ResourceExt as _};
use serde_json::json;
use solar_api::Target;
use solar_api::names::{SUSPEND_ANNOTATION, SUSPEND_REASON_ANNOTATION};
use solar_core::naming::object::{Meta, ObjectName};
use solar_explain::escape;

use crate::adapters::kubernetes::Problem;
use crate::cli::args::connection::{self, ConnectArgs};

/// Which Targets.
#[derive(Debug, Args)]
pub struct TargetsArgs {
    /// The Targets as NAMESPACE/NAME, or as NAME with --namespace
    #[arg(value_name = "TARGET", required_unless_present = "selector")]
    pub targets: Vec<String>,
    /// All Targets of the namespace with these labels, such as ring=prod
    #[arg(short = 'l', long, value_parser = selector, value_name = "SELECTOR", conflicts_with = "targets")]
    pub selector: Option<String>,
    /// Namespace of the Targets, if TARGET does not contain it; that of the context by default
    #[arg(short, long, value_parser = connection::namespace_name, value_name = "NAME")]
    pub namespace: Option<String>,
    /// Which cluster.
    #[command(flatten)]
    pub connect: ConnectArgs,
}

/// Flags of `suspend`.
#[derive(Debug, Args)]
pub struct SuspendArgs {
    /// Which Targets.
    #[command(flatten)]
    pub targets: TargetsArgs,
    /// Why they are suspended. Their condition `Ready` shows it
    #[arg(long, value_name = "TEXT")]
    pub reason: Option<String>,
}

/// What to do with the Targets.
#[derive(Clone, Copy, Debug)]
pub enum Order<'a> {
    /// Suspend them. Without a reason, a suspended Target keeps the one that it has.
    Suspend(Option<&'a str>),
    /// Resume them.
    Resume,
}

/// An unset variable must not select the whole fleet.
fn selector(text: &str) -> Result<String, String> {
    if text.trim().is_empty() { Err("it is empty".to_owned()) } else { Ok(text.to_owned()) }
}

/// Gives the `order`, and a line for each Target to `print`.
///
/// # Errors
/// Changes nothing if a Target cannot be read. If one cannot be changed, the others still are.
pub async fn execute(
    args: &TargetsArgs,
    order: Order<'_>,
    client: &Client,
    mut print: impl FnMut(&str),
) -> Result<(), String> {
    let mut errors = Vec::new();
    for target in
        find(args, client).await.map_err(|why| escape::line(&format!("nothing was changed: {why}")))?
    {
        let name = Meta::of(&target.metadata).name;
        match change(client, &name, &target, order).await {
            Ok(result) => print(&escape::line(&format!("Target {name} {result}."))),
            Err(problem) => errors.push(escape::line(&format!("cannot annotate Target {name}: {problem}"))),
        }
    }
    if errors.is_empty() { Ok(()) } else { Err(errors.join("\nerror: ")) }
}

async fn find(args: &TargetsArgs, client: &Client) -> Result<Vec<Target>, String> {
    let default = args.namespace.as_deref().unwrap_or(client.default_namespace());
    if let Some(selector) = &args.selector {
        let api = Api::<Target>::namespaced(client.clone(), default);
        return match api.list(&ListParams::default().labels(selector)).await {
            Ok(list) if list.items.is_empty() => {
                Err(format!("no Target in namespace {default} matches {selector}"))
            }
            Ok(list) => Ok(list.items),
            Err(error) => Err(format!("cannot list Targets: {}", Problem::from(error))),
        };
    }
    let mut found = Vec::new();
    for text in &args.targets {
        let (namespace, name) = connection::reference("target", text, args.namespace.as_deref())?;
        let name = ObjectName::new(namespace.unwrap_or(default), name);
        if !name.is_possible() {
            return Err(format!("no Target can be named `{name}`"));
        }
        found.push(solar_cluster::get_named(client, &name, "").await?);
    }
    Ok(found)
}

/// Suspends or resumes `target`. Returns the result as words that follow the Target's name, such as "is resumed".
async fn change(
    client: &Client,
    name: &ObjectName,
    target: &Target,
    order: Order<'_>,
) -> Result<&'static str, Problem> {
    let stored = [SUSPEND_ANNOTATION, SUSPEND_REASON_ANNOTATION]
        .map(|key| target.annotations().get(key).map(String::as_str));
    let (wanted, result) = match (order, stored[0] == Some("true")) {
        (Order::Suspend(reason), true) => ([Some("true"), reason.or(stored[1])], "was already suspended"),
        (Order::Suspend(reason), false) => {
            ([Some("true"), reason], "is suspended, and gets no change, not even an undo")
        }
        (Order::Resume, true) => ([None, None], "is resumed"),
        (Order::Resume, false) => ([None, None], "was not suspended"),
    };
    if wanted != stored {
        let annotations = json!({ SUSPEND_ANNOTATION: wanted[0], SUSPEND_REASON_ANNOTATION: wanted[1] });
        let patch = Patch::Merge(json!({ "metadata": { "uid": target.uid(), "annotations": annotations } }));
        let params =
            PatchParams { field_manager: Some("solar-suspend".to_owned()), ..PatchParams::default() };
        Api::<Target>::namespaced(client.clone(), &name.namespace).patch(&name.name, &params, &patch).await?;
    }
    Ok(result)
}
