//! `solar-controller trace`: an object with everything that it depends on, and why it is not ready.

mod cause;
mod cluster;
mod kinds;
mod objects;
mod print;
mod read;
#[cfg(test)]
mod tests;
mod tree;

use clap::Args;
use kube::Client;
use serde_json::json;
use solar_core::object::ObjectName;
use solar_explain::{Explanation, Object, escape};
use tokio::time::Instant;

use self::kinds::Kind;
pub(super) use self::kinds::{Finding, State};
pub(super) use self::print::Help;
pub(super) use self::tree::Node;
use self::tree::Trace;
use crate::adapters::clock::Clock;
use crate::cli::connect::{self, ConnectArgs, Connection};
use crate::terminal::{self, Output, Terminal};

/// Flags of `trace`.
#[derive(Debug, Args)]
pub struct TraceArgs {
    /// The object as KIND/NAMESPACE/NAME, KIND/NAME or KIND NAME. Kinds can be written as for kubectl, such as `target`,
    /// `targets` or `tgt`
    #[arg(value_name = "OBJECT", num_args = 1..=2, required = true)]
    pub object: Vec<String>,
    /// Namespace of the object, if OBJECT does not contain it; that of the context by default
    #[arg(short, long, value_name = "NAME")]
    pub namespace: Option<String>,
    /// Show all objects. By default, many similar objects that are ready become one line
    #[arg(long)]
    pub all: bool,
    /// Show the tree again whenever it changes, until Ctrl-C
    #[arg(short, long)]
    pub watch: bool,
    /// Format of the output
    #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT")]
    pub output: Output,
    /// Which cluster.
    #[command(flatten)]
    pub connect: ConnectArgs,
}

/// An object as it is named on the command line.
#[derive(Debug, PartialEq)]
pub(super) struct Reference<'a> {
    kind: Kind,
    namespace: Option<&'a str>,
    name: &'a str,
}

impl TraceArgs {
    /// Returns the object that the arguments name.
    pub(super) fn reference(&self) -> Result<Reference<'_>, String> {
        let parts: Vec<&str> = self.object.iter().flat_map(|part| part.split('/')).collect();
        let (kind, namespace, name) = match *parts {
            [kind, name] => (kind, None, name),
            [kind, namespace, name] => (kind, Some(namespace), name),
            _ => return Err("name one object, such as target/fleet/edge-1".to_owned()),
        };
        let kind = Kind::parse(kind)?;
        let namespace = connect::namespace(namespace, self.namespace.as_deref())?;
        if !ObjectName::new(namespace.unwrap_or("default"), name).is_possible() {
            let shown = [namespace.unwrap_or_default(), name].join("/");
            return Err(format!("no {kind} can be named `{}`", shown.trim_start_matches('/')));
        }
        Ok(Reference { kind, namespace, name })
    }
}

/// Prints the tree.
///
/// # Errors
/// Says why the object cannot be read.
pub fn run(args: &TraceArgs) -> Result<(), String> {
    let Connection { runtime, client, url, .. } = args.connect.open()?;
    let text = runtime.block_on(show(args, &client, &url, &Clock::machine()))?;
    Terminal::print(text.trim_end());
    Ok(())
}

/// Returns the output. With `--watch` it is printed again and again instead. `url` is the address of the API server.
pub async fn show(args: &TraceArgs, client: &Client, url: &str, clock: &Clock) -> Result<String, String> {
    let Reference { kind, namespace, name } = args.reference()?;
    let name = ObjectName::new(namespace.unwrap_or(client.default_namespace()), name);
    let show = |tree: &Node, terminal| match args.output {
        Output::Text => print::text(tree, terminal, clock.wall()),
        Output::Json => json(tree),
    };
    let read = async || {
        let read = read::read(client, kind, &name, args.all, clock).await;
        let objects = read.map_err(|why| format!("{why} (API server {url})"))?;
        Ok(Trace::new(&objects, args.all).tree(kind, &name))
    };
    let first = read().await?;
    if !args.watch {
        return Ok(show(&first, Terminal::of_stdout()));
    }
    let mut shown = None;
    let mut next: Result<Node, String> = Ok(first);
    loop {
        // The window may have a new size.
        let terminal = Terminal::of_stdout();
        let text = next.as_ref().map_or_else(|error| escape::line(error) + "\n", |tree| show(tree, terminal));
        // Ages change all the time, which only matters on a screen.
        if (terminal.is_screen || shown.as_ref() != Some(&next)) && terminal.replace(&text).is_err() {
            // The reader has closed the pipe.
            return Ok(String::new());
        }
        shown = Some(next);
        let began = Instant::now();
        next = read().await;
        terminal::pause(began.elapsed()).await;
    }
}

/// Returns why `target` is not ready. Returns `None` if it is, or if it cannot be read.
pub(super) async fn explain_target(
    client: &Client,
    target: &ObjectName,
    clock: &Clock,
) -> Option<Explanation> {
    let objects = read::read(client, Kind::Target, target, false, clock).await.ok()?;
    objects.explain(&objects.cache(), &Object::new("Target", target))
}

/// Returns the whole tree of `target`.
pub(super) async fn target_tree(client: &Client, target: &ObjectName, clock: &Clock) -> Result<Node, String> {
    let objects = read::read(client, Kind::Target, target, true, clock).await?;
    Ok(Trace::new(&objects, true).tree(Kind::Target, target))
}

/// Returns the tree and its cause for scripts.
fn json(tree: &Node) -> String {
    let cause = tree.cause().and_then(|node| {
        let finding = node.worst()?;
        let Node { kind, namespace, name, .. } = node;
        Some(json!({
            "kind": kind,
            "namespace": namespace,
            "name": name,
            "subject": node.subject(),
            "condition": finding,
            "help": Help::of(node, tree),
        }))
    });
    // All values are text, numbers and lists.
    escape::lines(&serde_json::to_string_pretty(&json!({ "tree": tree, "cause": cause })).unwrap_or_default())
}
