//! Builds the calls that wait until a parent no longer creates its children, and until nothing waits for them.

use serde_json::json;

use crate::application::{Application, Kind};
use crate::family::going_children;
use crate::input::Object;
use crate::json::text;
use crate::kubectl::address;
use crate::order::Waiter;
use crate::script::call;

/// Where a parent shows what it creates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum List {
    /// `status.inventory` of Flux.
    Inventory,
    /// The manifest of the Helm release. Before version 2.8, Flux keeps no inventory for a HelmRelease.
    Manifest,
    /// `status.resources` of an Application.
    Resources,
    /// The owners of the Applications. The status of an ApplicationSet may lag behind its conditions, or be cut off.
    Owners,
}

impl List {
    fn of(parent: &Application<'_>) -> Self {
        match parent.kind {
            Kind::HelmRelease if parent.entries.is_empty() => Self::Manifest,
            Kind::HelmRelease | Kind::Kustomization => Self::Inventory,
            Kind::Application => Self::Resources,
            Kind::ApplicationSet => Self::Owners,
        }
    }

    /// Returns the line for `child` in this list.
    fn line(self, Object { namespace, name, group, kind, .. }: &Object) -> String {
        match self {
            Self::Inventory | Self::Resources => format!("{namespace}_{name}_{group}_{kind}"),
            Self::Manifest => format!("{}.{group}/{name}", kind.to_lowercase()),
            Self::Owners => format!("application/{name}"),
        }
    }

    /// Returns the function of the script that prints this list.
    fn function(self) -> &'static str {
        match self {
            Self::Inventory => "list_inventory",
            Self::Manifest => "list_manifest",
            Self::Resources => "list_resources",
            Self::Owners => "list_owners",
        }
    }
}

pub(crate) fn needs_helm(parent: &Application<'_>) -> bool {
    List::of(parent) == List::Manifest
}

/// Returns the call that waits until the parent `at` no longer creates any child that goes.
pub(crate) fn until_dropped(all: &[Application<'_>], at: usize) -> String {
    let parent = &all[at];
    let list = List::of(parent);
    let advice = match list {
        List::Owners => {
            " If it may not delete Applications, delete it with --cascade=orphan, and apply it again."
        }
        _ if parent.kind == Kind::HelmRelease => " A chart may need a higher version.",
        _ => "",
    };
    let complaint =
        format!("{} still creates the objects above, or is not ready.{advice}", parent.object.title());
    let mut arguments = vec![complaint, list.function().to_owned()];
    arguments.extend(address(parent.object));
    if list == List::Manifest {
        arguments
            .extend(["releaseName", "storageNamespace"].map(|it| text(&parent.spec["helm"][it]).to_owned()));
    }
    arguments.push("--".to_owned());
    arguments.extend(going_children(all, at).iter().map(|it| list.line(all[*it].object)));
    call(parent.home, "until_dropped", arguments)
}

/// Returns the call that waits until the spec of `waiter` has lost the names of what is deleted.
pub(crate) fn until_unnamed(all: &[Application<'_>], Waiter { at, field, going }: &Waiter) -> String {
    let (home, object) = (all[*at].home, all[*at].object);
    let [kind, namespace] = [&object.kind, &object.namespace].map(|it| json!(it).to_string());
    let template = [
        "{{range .spec.",
        field,
        "}}{{or .kind ",
        &kind,
        "}} {{or .namespace ",
        &namespace,
        "}}/{{println .name}}{{end}}",
    ];
    let start = [format!("{} still has the objects above in {field}.", object.title()), template.concat()];
    let titles = going.iter().map(|it| all[*it].object.title());
    call(home, "until_unnamed", start.into_iter().chain(address(object)).chain(titles))
}
