//! Builds the commands that wait until a parent no longer creates its children, and until nothing waits for them.
//!
//! A parent that is new, or that cannot read its source, lacks the children, too. So its list only counts if the same
//! read shows that the parent has computed it.

use std::collections::BTreeSet;

use serde_json::json;
use solar_core::reporting::escape::word;

use crate::application::{Application, Kind};
use crate::input::Object;
use crate::json::text;
use crate::kubectl::{arguments, context, get, owned_by, until};
use crate::order::Waiter;

/// A template that prints the line which makes a list count.
const COMPLETE: &str = r#"{{println "complete"}}"#;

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

    /// Returns the command that prints this list of `parent`, and [`COMPLETE`] if it counts.
    fn command(self, parent: &Application<'_>) -> String {
        let own = |template: &str| get(&arguments(parent.home, &[parent.object]), template);
        let complete_if = |test: &str| {
            ["{{range .status.conditions}}{{if ", test, "}}", COMPLETE, "{{end}}{{end}}"].concat()
        };
        // A Kustomization checks the health after it has applied all objects.
        let applied = complete_if(
            r#"and (eq .type "Ready") (or (eq .status "True") (eq .reason "HealthCheckFailed"))"#,
        );
        match self {
            Self::Inventory => own(&[
                "{{if .status.inventory}}",
                &applied,
                "{{range .status.inventory.entries}}{{println .id}}{{end}}{{end}}",
            ]
            .concat()),
            Self::Manifest => {
                let [release, namespace] =
                    ["releaseName", "storageNamespace"].map(|it| word(text(&parent.spec["helm"][it])));
                format!(
                    "{} && manifest=$(helm get manifest {release} -n {namespace} --kube-context {}) && \
                     printf '%s\\n' \"$manifest\" | kubectl annotate --local -f - none- -o name",
                    own(&applied),
                    context(parent.home)
                )
            }
            // If Argo CD cannot render the source, the state is `Unknown`, and all objects seem to require pruning.
            Self::Resources => own(&[
                r#"{{if eq .status.sync.status "Synced" "OutOfSync"}}"#,
                COMPLETE,
                "{{end}}{{range .status.resources}}{{if not .requiresPruning}}\
                 {{.namespace}}_{{.name}}_{{.group}}_{{.kind}}{{println}}{{end}}{{end}}",
            ]
            .concat()),
            // A set adopts its Applications before it sets the condition.
            Self::Owners => format!(
                "{} && {}",
                own(&complete_if(r#"and (eq .type "ResourcesUpToDate") (eq .status "True")"#)),
                owned_by(parent)
            ),
        }
    }
}

/// Returns a command that waits until `parent` no longer creates any of `children`, and fails after five minutes.
/// While it waits, it prints the remaining children.
pub(crate) fn until_dropped(all: &[Application<'_>], parent: usize, children: &BTreeSet<usize>) -> String {
    let parent = &all[parent];
    let list = List::of(parent);
    let patterns: Vec<_> =
        children.iter().map(|it| format!("-e {}", word(&list.line(all[*it].object)))).collect();
    let test = format!(
        "ids=$({}) && ! echo \"$ids\" | grep -Fx {} && echo \"$ids\" | grep -x complete >/dev/null",
        list.command(parent),
        patterns.join(" ")
    );
    let advice = match list {
        List::Owners => {
            ". If it may not delete Applications, delete it with --cascade=orphan, and apply it again"
        }
        _ if parent.kind == Kind::HelmRelease => ". A chart may need a higher version",
        _ => "",
    };
    until(
        &test,
        5,
        &format!("{} still creates the objects above, or is not ready{advice}", parent.object.title()),
    )
}

/// Returns a command that waits until the spec of `waiter` has lost the names of what is deleted, and fails after five minutes.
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
    let list = get(&(arguments(home, &[object]) + " --ignore-not-found"), &template.concat());
    let patterns: Vec<_> = going.iter().map(|it| format!("-e {}", word(&all[*it].object.title()))).collect();
    let test = format!("names=$({list}) && ! echo \"$names\" | grep -Fx {}", patterns.join(" "));
    until(&test, 5, &format!("{} still has the objects above in {field}", object.title()))
}
