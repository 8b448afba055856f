//! `solar-controller confirm-removal`: releases the workloads that Targets keep until a person confirms their removal.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::Args;
use jiff::Timestamp;
use kube::Client;
use serde_json::json;
use solar_api::{HeldRelease, Target};
use solar_cluster::{annotate, get_named};
use solar_core::charts::layout;
use solar_core::delivery::hold_reason::HoldReason;
use solar_core::naming::identity::Identity;
use solar_core::naming::object::ObjectName;
use solar_core::reporting::wording::counted;
use solar_core::targets::{CachedTarget, Confirmation};
use solar_explain::escape;
use solar_fleet::Source;
use tokio::time::{Instant, sleep};

use crate::cli::args::connection::{self, ConnectArgs};

/// How often the Targets are read during a removal delay.
const POLL: Duration = Duration::from_secs(3);
/// How long the command waits for removal delays. Further removals can stretch the default delay to ten minutes.
const PATIENCE: Duration = Duration::from_mins(15);

/// Workloads that Targets are about to lose, by Target and identity. Each has the end of its delay, until that is over.
type Removals = BTreeMap<(ObjectName, String), Option<Timestamp>>;

/// Flags of `confirm-removal`.
#[derive(Debug, Args)]
pub struct ConfirmRemovalArgs {
    /// The Release as NAMESPACE/NAME, or as NAME with --namespace. It need not exist any more
    #[arg(value_name = "RELEASE", required_unless_present_any = ["identities", "all"])]
    pub release: Option<String>,
    /// Confirm only for this Target, as NAMESPACE/NAME or NAME; can be repeated. By default, for all Targets that wait
    #[arg(long = "target", value_name = "TARGET")]
    pub targets: Vec<String>,
    /// Instead of RELEASE, a workload that the cluster refuses to uninstall. Copy IDENTITY from the cluster's error message. Needs
    /// --target; can be repeated
    #[arg(long = "identity", value_name = "IDENTITY", conflicts_with = "release", requires = "targets")]
    pub identities: Vec<String>,
    /// Instead of RELEASE, confirm every uninstall that is waiting on the Targets in --target
    #[arg(long, conflicts_with_all = ["release", "identities"], requires = "targets")]
    pub all: bool,
    /// Namespace of the Release and the Targets, if their names do not contain one; that of the context by default
    #[arg(short, long, value_name = "NAME")]
    pub namespace: Option<String>,
    /// List the Targets and workloads, and confirm nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Which cluster.
    #[command(flatten)]
    pub connect: ConnectArgs,
}

impl ConfirmRemovalArgs {
    /// Checks what needs no cluster.
    ///
    /// # Errors
    /// Names the wrong argument.
    pub fn check(&self) -> Result<(), String> {
        if let Some(wrong) = self.identities.iter().find(|it| !Confirmation::is_identity(it)) {
            return Err(format!(
                "--identity {wrong:?} is not an identity: copy it from the message of the cluster"
            ));
        }
        self.names("default").map(drop)
    }

    /// Returns the Release and the Targets. `default` is the namespace of the context.
    fn names(&self, default: &str) -> Result<(Option<ObjectName>, Vec<ObjectName>), String> {
        let name = |kind: &str, text: &str, flag: Option<&str>| {
            let (namespace, name) = connection::reference(kind, text, flag)?;
            let name = ObjectName::new(namespace.or(self.namespace.as_deref()).unwrap_or(default), name);
            if name.is_possible() { Ok(name) } else { Err(format!("no {kind} can be named `{name}`")) }
        };
        let release =
            self.release.as_deref().map(|it| name("release", it, self.namespace.as_deref())).transpose()?;
        Ok((release, self.targets.iter().map(|it| name("target", it, None)).collect::<Result<_, _>>()?))
    }
}

/// Confirms the removals, and gives each line of the output to `print`.
///
/// # Errors
/// Says why nothing, or not everything, was confirmed.
pub async fn execute(
    args: &ConfirmRemovalArgs,
    client: &Client,
    mut print: impl FnMut(&str),
) -> Result<(), String> {
    let (release, named) = args.names(client.default_namespace())?;
    let release = release.as_ref();
    let Listed { mut targets, only_in } = read(client, release, &named).await?;
    let mut asked = removals(args, release, &targets);
    check_found(&asked, (release, &named), only_in.as_deref())?;

    // A removal that begins during the wait comes from another commit, which the user has not seen.
    let mut later = Removals::new();
    let (deadline, mut announced) = (Instant::now() + PATIENCE, None);
    while let Some(&end) = asked.values().flatten().max()
        && !args.dry_run
        && Instant::now() < deadline
    {
        if announced.replace(end) != Some(end) {
            print(&format!(
                "Waiting for the removal delay, which ends at {end}. Nothing is confirmed before that."
            ));
        }
        sleep(POLL).await;
        targets = read(client, release, &named).await?.targets;
        let all = removals(args, release, &targets).into_iter();
        (asked, later) = all.partition(|(removal, _)| asked.contains_key(removal));
    }

    let (due, delayed): (Removals, Removals) =
        asked.into_iter().partition(|(_, until)| until.is_none() || args.dry_run);
    let count = confirm_all(args, client, (&targets, due), &mut print).await?;
    if let Some(((target, _), _)) = later.first_key_value() {
        print(&format!(
            "Removals that began during the wait are left out, such as one on Target {target}. To list them, run the \
             command with --dry-run."
        ));
    }
    if let Some(namespace) = only_in {
        print(&format!(
            "You may not list the Targets outside namespace {namespace}, so others may still wait."
        ));
    }
    if let Some(((target, _), Some(end))) = delayed.first_key_value() {
        return Err(format!(
            "the removal delay on Target {target} ends at {end}, and this command waits no longer. Only the Targets above are \
             confirmed. Run it again after that time. If that has passed, check that the controller runs"
        ));
    }
    if count == 0 {
        return Err("nothing is confirmed, because no removal waits for that after its delay. It may need no confirmation, or \
                    the Release is back on its Targets: `status` shows which"
            .to_owned());
    }
    let targets = counted(count, "Target");
    print(&if args.dry_run {
        format!("This would confirm the removal from {targets}. Nothing was changed.")
    } else {
        format!("The removal from {targets} is confirmed.")
    });
    Ok(())
}

/// Fails if a `named` Target has none of the `found` removals, or if there are none at all.
fn check_found(
    found: &Removals,
    (release, named): (Option<&ObjectName>, &[ObjectName]),
    only_in: Option<&str>,
) -> Result<(), String> {
    let idle = named.iter().find(|name| !found.keys().any(|(target, _)| target == *name));
    match (idle, release.filter(|_| idle.is_some() || found.is_empty()), only_in) {
        (None, None, _) => Ok(()),
        (Some(name), None, _) => {
            Err(format!("Target {name} waits for no confirmation, so nothing is confirmed"))
        }
        (Some(name), Some(release), _) => Err(format!(
            "Target {name} does not wait for a confirmation of Release {release}, so nothing is confirmed"
        )),
        (None, Some(release), Some(namespace)) => Err(format!(
            "you may not list the Targets outside namespace {namespace}, and none inside it waits for Release {release}. \
             Its workload may still run: name the Targets with --target, or ask their owner to run this command"
        )),
        (None, Some(release), None) => Err(format!(
            "no Target waits for a confirmation of Release {release}. Check that `apply` has run, and compare the name with the \
             held Releases in `status`. If the hold has the reason MaybeBound, also name its Target with --target"
        )),
    }
}

/// Confirms the `due` removals unless this is a dry run, and prints each Target. Returns the number of these Targets.
async fn confirm_all(
    args: &ConfirmRemovalArgs,
    client: &Client,
    (targets, due): (&[CachedTarget], Removals),
    print: &mut impl FnMut(&str),
) -> Result<usize, String> {
    let mut by_target = BTreeMap::<_, Vec<_>>::new();
    for (target, identity) in due.into_keys() {
        by_target.entry(target).or_default().push(identity);
    }
    let (count, by) = (by_target.len(), solar_rollout::user(client).await.unwrap_or_default());
    for target in targets {
        let Some(identities) = by_target.remove(&target.meta.name) else { continue };
        if !args.dry_run {
            confirm(client, target, &identities, &by).await?;
        }
        let workloads: Vec<_> = identities.iter().map(|it| describe(it)).collect();
        print(&escape::line(&format!("{}: {}", target.meta.name, workloads.join(", "))));
    }
    Ok(count)
}

/// Returns the workload with this identity in the words that people know it by.
fn describe(identity: &str) -> String {
    match Identity::parse(identity) {
        Some(Identity { name, workload: Some(it), .. }) if !it.namespace.is_empty() => {
            format!("{name} in namespace {}", it.namespace)
        }
        Some(Identity { name, .. }) => name.to_owned(),
        None => identity.to_owned(),
    }
}

/// Targets that were read.
pub(super) struct Listed {
    pub targets: Vec<CachedTarget>,
    /// The only namespace in which the user may list them, if that is so.
    pub only_in: Option<String>,
}

/// Returns the `named` Targets, or else all that the user may list.
async fn read(client: &Client, release: Option<&ObjectName>, named: &[ObjectName]) -> Result<Listed, String> {
    let mut targets = Vec::new();
    for name in named {
        let target: Target = get_named(client, name, ", so nothing is confirmed").await?;
        targets.push(CachedTarget::from(&target));
    }
    let Some(release) = release.filter(|_| named.is_empty()) else {
        return Ok(Listed { targets, only_in: None });
    };
    list(client, &release.namespace).await.map_err(|why| format!("{why}. Name them with --target"))
}

/// Returns all Targets, or those of `namespace` if the user may list no more.
pub(super) async fn list(client: &Client, namespace: &str) -> Result<Listed, String> {
    let mut refusal = String::new();
    for namespace in [None, Some(namespace)] {
        let source = Source::new(client.clone(), namespace);
        source.list(&["Target"], |_, _| ()).await;
        let snapshot = source.into_snapshot();
        let Some(Err(gap)) = snapshot.listing("Target") else {
            let targets = snapshot.cache.targets.iter().map(|it| CachedTarget::clone(it)).collect();
            return Ok(Listed { targets, only_in: namespace.map(str::to_owned) });
        };
        refusal = gap.describe("Target");
    }
    Err(format!("cannot list Targets: {refusal}"))
}

/// Returns the workloads of `release`, or of all Releases, that `target` holds.
fn held(target: &CachedTarget, release: Option<&ObjectName>) -> impl Iterator<Item = HeldRelease> {
    target.status.get().held.into_iter().filter(move |held| {
        release.is_none_or(|release| {
            // The chart path of an unbound Release may have a shortened name.
            let shortened = layout::parse_release_repository(&layout::release_repository(
                &target.meta.name.namespace,
                release,
            ));
            shortened.iter().chain([release]).any(|it| it.to_string() == held.release)
        })
    })
}

/// Returns the removals that `args` select. Each waits for a confirmation, or may need one after its delay.
fn removals(args: &ConfirmRemovalArgs, release: Option<&ObjectName>, targets: &[CachedTarget]) -> Removals {
    let mut all = Removals::new();
    for target in targets {
        let on_target = |identity| (target.meta.name.clone(), identity);
        if args.identities.is_empty() {
            let meant = held(target, release).filter(|it| is_meant(it, !args.targets.is_empty()));
            all.extend(meant.filter_map(|it| Some((on_target(it.identity?), it.until.map(|it| it.0)))));
        } else {
            all.extend(args.identities.iter().map(|it| (on_target(it.clone()), None)));
        }
    }
    all
}

/// A workload that a binding may still refer to only counts if the user has named the Target.
fn is_meant(held: &HeldRelease, is_named: bool) -> bool {
    match HoldReason::as_shown(held) {
        HoldReason::RemovalDelay => held.until.is_some(),
        HoldReason::MaybeBound => is_named,
        // An unbound workload is only `Blocked` by a wrong limit, whose Release may be gone.
        HoldReason::Stopped => true,
        reason => reason.awaits_confirmation(),
    }
}

async fn confirm(
    client: &Client,
    target: &CachedTarget,
    identities: &[String],
    by: &str,
) -> Result<(), String> {
    let (meta, version) = (&target.meta, target.status.get().bootstrap_version.max(0));
    let annotations = identities.iter().map(|identity| {
        Confirmation { target: meta.uid.clone(), version, identity: identity.as_str().into(), by: by.into() }
            .annotation()
    });
    let annotations: BTreeMap<_, _> = annotations.collect();
    let name = &meta.name;
    let patched = annotate::<Target>(client, name, Some(&meta.uid), json!(annotations)).await;
    patched
        .map_err(|why| format!("cannot annotate Target {name}: {why}. Only the Targets above are confirmed"))
}
