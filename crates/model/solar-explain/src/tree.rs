//! The tree of an object, with the cause marked.

use serde::Serialize;
use solar_api::conditions::summary;
use solar_core::naming::object::ObjectName;

use crate::branches::Branches;
use crate::explain::ends_at;
use crate::fleet::{DELETING, NOT_RECONCILED};
use crate::phase::Phase;
use crate::{Cause, Explanation, Object, ObjectFinding, Query, STATUS_NOT_WRITTEN, Snapshot};

/// An object with everything that it depends on or leads to.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Tree {
    /// The object.
    pub root: Node,
    /// Why it is not ready, or the worst problem below it.
    pub explanation: Option<Explanation>,
}

impl Tree {
    /// Returns the explanation, with the node and the finding at which it ends.
    pub fn cause(&self) -> Option<(&Explanation, &Node, &ObjectFinding)> {
        let node = self.root.cause()?;
        Some((self.explanation.as_ref()?, node, node.worst()?))
    }
}

/// An object in a tree, or a line about several objects.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Node {
    /// Kind of the object; empty for a line.
    #[serde(skip_serializing_if = "str::is_empty")]
    pub kind: &'static str,
    /// Namespace of the object.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub namespace: String,
    /// Name of the object.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// A short text, such as an address.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub detail: String,
    /// The state of the worst finding.
    pub state: &'static str,
    /// What the object says about itself.
    #[serde(rename = "conditions", skip_serializing_if = "Vec::is_empty")]
    pub findings: Vec<ObjectFinding>,
    /// Whether the explanation of the tree ends here. Then the worst finding is the cause.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_cause: bool,
    /// The objects that it depends on or leads to.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub children: Vec<Self>,
}

impl Node {
    /// Returns the object.
    pub fn object(&self) -> Object {
        Object { kind: self.kind, name: ObjectName::new(&*self.namespace, &*self.name) }
    }

    /// Returns the first of the worst findings.
    pub fn worst(&self) -> Option<&ObjectFinding> {
        self.findings.iter().min_by_key(|finding| finding.phase)
    }

    /// Returns what the object needs, without its children.
    pub fn phase(&self) -> Phase {
        self.worst().map_or(Phase::Ready, |finding| finding.phase)
    }

    fn cause(&self) -> Option<&Self> {
        if self.is_cause { Some(self) } else { self.children.iter().find_map(Self::cause) }
    }

    pub(crate) fn has(&self, reason: &str) -> bool {
        self.findings.iter().any(|finding| finding.reason == reason)
    }

    pub(crate) fn is(&self, Object { kind, name }: &Object) -> bool {
        self.kind == *kind && *self.namespace == *name.namespace && *self.name == *name.name
    }

    pub(crate) fn with(mut self, children: impl IntoIterator<Item = Self>) -> Self {
        self.children.extend(children);
        self
    }

    pub(crate) fn edit(&mut self, edit: impl FnOnce(&mut Vec<ObjectFinding>)) {
        edit(&mut self.findings);
        self.state = self.worst().map_or("ready", |finding| finding.state);
    }

    /// Turns the object's problems into notices, because nothing above it waits for them.
    pub(crate) fn aside(mut self) -> Self {
        let matters = |it: &ObjectFinding| [ObjectFinding::MISSING, NOT_RECONCILED].contains(&&*it.reason);
        let aside = |it: ObjectFinding| if matters(&it) { it } else { it.with_phase(Phase::Ready) };
        self.edit(|findings| *findings = findings.drain(..).map(aside).collect());
        self
    }

    fn find(&mut self, object: &Object) -> Option<&mut Self> {
        if self.is(object) {
            Some(self)
        } else {
            self.children.iter_mut().find_map(|child| child.find(object))
        }
    }

    /// Returns the first of the worst objects below this one. Only the explanation of a Target says whether its tasks matter.
    fn worst_below(&self) -> Option<&Self> {
        let children = self.children.iter().filter(|child| child.kind != "RenderTask");
        let below = children.flat_map(|child| [Some(child), child.worst_below()]).flatten();
        below.filter(|node| node.phase() < Phase::Ready).min_by_key(|node| node.phase())
    }

    /// Returns the worst finding as an explanation.
    fn explanation(&self) -> Option<Explanation> {
        let (object, finding) = (self.object(), self.worst().filter(|it| it.state != "ready")?);
        let cause = match finding.phase {
            _ if finding.reason == ObjectFinding::MISSING => Cause::Missing(object.clone()),
            Phase::Failed => Cause::Condition,
            _ => Cause::Progress,
        };
        Some(ends_at(&object, &finding.label(), cause, &*finding.message))
    }

    /// Marks the node as the cause. `parent` is the object before it on the way there.
    fn mark(&mut self, explanation: &Explanation, parent: Option<&Object>) {
        let (kind, is_last) = (self.kind, self.is(explanation.object()));
        let shown = match (&explanation.condition, &explanation.cause) {
            // The Registry may not have been checked since.
            (_, Cause::Secret { .. }) if !is_last => {
                ObjectFinding::new(Phase::Failed, "Unusable", &*explanation.message)
            }
            (Some(condition), _) => ObjectFinding::of(kind, condition).with_phase(explanation.phase()),
            (None, Cause::StatusNotWritten(_)) => {
                ObjectFinding::new(Phase::Failed, STATUS_NOT_WRITTEN, &*explanation.message)
            }
            (None, Cause::Finalizer(_)) => ObjectFinding::new(Phase::Failed, DELETING, &*explanation.message),
            (None, _) => self.worst().cloned().unwrap_or_default(),
        };
        self.is_cause = true;
        self.edit(|findings| {
            match findings
                .iter()
                .position(|it| it.reason == ObjectFinding::MISSING || it.label() == shown.label())
            {
                Some(at) if findings[at].reason == ObjectFinding::MISSING => {
                    findings[at].message = how_to_correct(parent);
                }
                Some(at) => {
                    let own = findings.remove(at);
                    // The explanation of a package has no message.
                    let message = if shown.message.is_empty() { own.message } else { shown.message.clone() };
                    findings.insert(0, ObjectFinding { message, since: own.since, ..shown });
                }
                None if explanation.is_broken() || findings.is_empty() => findings.insert(0, shown),
                None => {}
            }
        });
    }
}

/// Returns the message for a missing object to which `parent` refers.
fn how_to_correct(parent: Option<&Object>) -> String {
    match parent {
        // The source of a PackageRevision is immutable.
        Some(parent) if parent.kind == "PackageRevision" => {
            format!("does not exist: create it, or delete {parent} and create it again with the right source")
        }
        Some(parent) => format!("does not exist: create it, or correct the reference in {parent}"),
        None => "does not exist: create it, or correct the reference".to_owned(),
    }
}

impl Snapshot {
    /// Returns the tree of `object`, and wants all that it still lacks. Similar objects that are ready become one line,
    /// unless it `shows_all`.
    ///
    /// # Errors
    /// Says why the object itself cannot be shown.
    pub fn tree(&self, object: &Object, shows_all: bool) -> Result<Tree, String> {
        let own = self.explain(object);
        let branches =
            Branches { snapshot: self, way: own.iter().flat_map(|it| self.way(it)).collect(), shows_all };
        let mut root = branches.node(object);
        if self.cache.table(object.kind).and_then(|table| table.get(&object.name)).is_none() {
            return Err(match (root.findings.pop(), self.ask(Query::one(object))) {
                (Some(it), Some(Ok(()))) if it.reason == summary::UNREADABLE => {
                    format!("{object}: {}", it.message)
                }
                (Some(it), Some(Err(_))) => format!("cannot read {object}: {}", it.message),
                _ => format!("{object} does not exist: correct the name, --namespace or --context"),
            });
        }
        root = branches.of(root);
        let below = || {
            let node = root.worst_below()?;
            // Its explanation may need objects that are not part of this tree.
            branches.of(branches.node(&node.object()));
            self.explain(&node.object()).or_else(|| node.explanation())
        };
        let explanation = match own {
            Some(own) if own.is_broken() || object.kind == "Target" => Some(own),
            Some(own) => below().filter(Explanation::is_broken).or(Some(own)),
            None => below().or_else(|| root.explanation()),
        };
        if let Some(explanation) = &explanation {
            // The advice names a grant there that has a mistake.
            if let Cause::NotGranted { to, .. } = &explanation.cause {
                self.ask(Query::all("ReferenceGrant", Some(to.clone())));
            }
            let way = self.way(explanation);
            for pair in way.windows(2) {
                if root.find(&pair[1]).is_none()
                    && let Some(parent) = root.find(&pair[0])
                {
                    parent.children.push(branches.node(&pair[1]));
                }
            }
            if let Some(cause) = way.last().and_then(|last| root.find(last)) {
                cause.mark(explanation, way.iter().rev().nth(1));
            }
        }
        Ok(Tree { root, explanation })
    }

    /// Returns the path of `explanation`, and then the object that has to change, if that is another one.
    fn way(&self, explanation: &Explanation) -> Vec<Object> {
        let last = explanation.object();
        let beyond = match &explanation.cause {
            Cause::Missing(object) => Some(object.clone()),
            Cause::Registry { name, .. } | Cause::Secret { registry: Some(name), .. } => {
                Some(Object::new("Registry", name))
            }
            Cause::NotGranted { .. } if last.kind == "Target" => {
                self.cache.targets.get(&last.name).map(|target| Object::new("Registry", &target.registry))
            }
            _ => None,
        };
        explanation
            .path
            .iter()
            .map(|step| step.object.clone())
            .chain(beyond.filter(|it| it != last))
            .collect()
    }
}
