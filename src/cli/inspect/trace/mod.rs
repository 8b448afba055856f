//! `solar-controller trace`: an object with everything that it depends on, and why it is not ready.

mod print;
#[cfg(test)]
mod tests;

use clap::Args;
use kube::Client;
use solar_cluster::Connection;
use solar_core::naming::object::ObjectName;
use solar_explain::advice::{self, Advice};
use solar_explain::{Gap, Object, Tree, escape, names};
use solar_fleet::Source;
use solar_terminal::{Color, Output, Terminal};
use tokio::time::Instant;

use crate::actors::root::kinds;
use crate::adapters::clock::Clock;
use crate::cli::args::connection::{self, ConnectArgs};

/// The kinds that can be traced.
const KINDS: [&str; 11] = [
    "Target",
    "Profile",
    "Release",
    "ReleaseBinding",
    "Registry",
    "RegistryBinding",
    "Component",
    "ComponentVersion",
    "RenderTask",
    "RenderArtifact",
    "PackageRevision",
];

/// Flags of `trace`.
#[derive(Debug, Args)]
pub struct TraceArgs {
    /// The object as KIND/NAMESPACE/NAME, KIND/NAME or KIND NAME. Kinds can be written as for kubectl, such as `target`,
    /// `targets` or `tgt`. For a Release or a Target, NAMESPACE/NAME is enough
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
pub(in crate::cli) struct Reference<'a> {
    /// `None` for a Release or a Target, whichever has the name.
    kind: Option<&'static str>,
    namespace: Option<&'a str>,
    name: &'a str,
}

impl TraceArgs {
    /// Returns the object that the arguments name.
    pub(in crate::cli) fn reference(&self) -> Result<Reference<'_>, String> {
        let parts: Vec<&str> = self.object.iter().flat_map(|part| part.split('/')).collect();
        let (kind, namespace, name) = match *parts {
            [namespace, name] if self.object.len() == 1 && named_kind(namespace).is_none() => {
                (None, Some(namespace), name)
            }
            [kind, name] => (Some(kind), None, name),
            [kind, namespace, name] => (Some(kind), Some(namespace), name),
            _ => return Err("name one object, such as target/fleet/edge-1".to_owned()),
        };
        let kind = kind.map(parse_kind).transpose()?;
        let namespace = connection::namespace(namespace, self.namespace.as_deref())?;
        if !ObjectName::new(namespace.unwrap_or("default"), name).is_possible() {
            let shown = [namespace.unwrap_or_default(), name].join("/");
            return Err(format!(
                "no {} can be named `{}`",
                kind.unwrap_or("object").to_lowercase(),
                shown.trim_start_matches('/')
            ));
        }
        Ok(Reference { kind, namespace, name })
    }
}

/// Finds a kind of the controller by any name that kubectl accepts, in any case, with or without the API group.
fn named_kind(text: &str) -> Option<&'static str> {
    kinds::named(text.split('.').next().unwrap_or_default()).map(|kind| kind.name)
}

/// Like [`named_kind`], for a kind that can be traced.
fn parse_kind(text: &str) -> Result<&'static str, String> {
    named_kind(text)
        .filter(|kind| KINDS.contains(kind))
        .ok_or_else(|| format!("`{text}` cannot be traced: use one of {}", KINDS.join(", ").to_lowercase()))
}

async fn release_or_target(client: &Client, url: &str, name: &ObjectName) -> Result<Object, String> {
    let source = Source::new(client.clone(), Some(&name.namespace));
    source.list(&["Release", "Target"], |_, _| ()).await;
    let snapshot = source.into_snapshot();
    match (snapshot.listing("Release"), snapshot.listing("Target")) {
        (Some(Err(Gap::Unreachable(why))), _) => Err(solar_cluster::unreachable(url, why)),
        (Some(Err(gap)), Some(Err(_))) => Err(gap.describe("Release")),
        _ => names::release_or_target(&snapshot.cache, &name.to_string()),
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
    let object = match kind {
        Some(kind) => Object { kind, name },
        None => release_or_target(client, url, &name).await?,
    };
    let source = Source::new(client.clone(), Some(&object.name.namespace));
    let show = |((tree, advice), warnings): &((Tree, Option<Advice>), Vec<String>), terminal: Terminal| {
        if args.output == Output::Json {
            return print::json(tree, advice.as_ref(), warnings);
        }
        let mut text = print::text(tree, advice.as_ref(), terminal, clock.wall());
        let word = terminal.paint(Color::Bad, "Warning:");
        text.extend(warnings.iter().map(|it| format!("{word} {}\n", escape::line(it))));
        text
    };
    let trace = |snapshot: &solar_explain::Snapshot| {
        snapshot.tree(&object, args.all).map(|tree| {
            let advice = tree.explanation.as_ref().map(|it| advice::in_cache(&snapshot.cache, it));
            (tree, advice)
        })
    };
    let read = async || {
        source.check(clock.wall()).await;
        let tree = source.fetch(trace).await;
        // The objects may show that a controller works without the Lease.
        if tree.is_ok() && source.snapshot().warning.is_some() {
            source.check(clock.wall()).await;
        }
        Ok((tree.map_err(|why| format!("{why} (API server {url})"))?, source.snapshot().warnings()))
    };
    let first = read().await?;
    if !args.watch {
        return Ok(show(&first, Terminal::of_stdout()));
    }
    let mut shown = None;
    let mut next: Result<_, String> = Ok(first);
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
        solar_terminal::pause(began.elapsed()).await;
    }
}
