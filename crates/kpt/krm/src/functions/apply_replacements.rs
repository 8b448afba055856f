//! Copies values from one resource to others.

use std::borrow::Cow;

use super::field_path::{Step, find, find_exact, look_up, split_field_path};
use super::field_spec::format_id;
use super::label_selector::LabelSelector;
use super::limits::{WriteBudget, size};
use super::resource_index::ResourceIndex;
use super::scope::is_cluster_scoped;
use super::{FunctionLog, ResourceList, failed, group_version, quoted};
use crate::resource::{annotation, text};
use crate::restore::restore_value_format;
use crate::results::{ResultItem, Severity};
use crate::setter_comments;
use crate::yaml::Node;

const DEFAULT_PATH: &str = "metadata.name";

/// From this number of replacements on, an index is faster than reading all resources for each.
const INDEX_THRESHOLD: usize = 8;

/// How the fields of targets are found and set.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Targets {
    /// A path finds one field at most, and missing fields are skipped. A field gets the type of the source.
    Exact,
    /// A path may have wildcards and regular expressions, and missing fields are errors. A scalar keeps its type.
    Patterns,
}

/// Selects resources by type, name and namespace. Empty strings match everything.
#[derive(Default)]
struct Identity<'c> {
    group: &'c str,
    version: &'c str,
    kind: &'c str,
    name: &'c str,
    namespace: &'c str,
}

impl<'c> Identity<'c> {
    fn read(node: &'c Node) -> Self {
        let at = |key| text(node, &[key]);
        Self {
            group: at("group"),
            version: at("version"),
            kind: at("kind"),
            name: at("name"),
            namespace: at("namespace"),
        }
    }

    fn is_empty(&self) -> bool {
        [self.group, self.version, self.kind, self.name, self.namespace].into_iter().all(str::is_empty)
    }

    fn selects(&self, resource: &Node) -> bool {
        let (group, version) = group_version(text(resource, &["apiVersion"]));
        let namespace = || match text(resource, &["metadata", "namespace"]) {
            _ if is_cluster_scoped(resource) => None,
            "" => Some("default"),
            namespace => Some(namespace),
        };
        (self.kind.is_empty() || self.kind == text(resource, &["kind"]))
            && (self.name.is_empty() || self.name == text(resource, &["metadata", "name"]))
            && (self.group.is_empty() || self.group == group)
            && (self.version.is_empty() || self.version == version)
            && (self.namespace.is_empty() || Some(self.namespace) == namespace())
    }

    /// Returns the positions of the resources that it may select.
    fn candidates(&self, items: &[Node], index: Option<&ResourceIndex>) -> Vec<usize> {
        let indexed = index.and_then(|index| index.candidates([self.kind, self.name, self.namespace]));
        indexed.unwrap_or_else(|| (0..items.len()).collect())
    }

    fn describe(&self) -> String {
        format_id([self.kind, self.version, self.group, self.name, self.namespace])
    }
}

/// Which part of a string is copied or replaced.
#[derive(Default)]
struct Options<'c> {
    delimiter: &'c str,
    index: i64,
    create: bool,
}

impl<'c> Options<'c> {
    fn read(node: &'c Node) -> Self {
        let Some(options) = node.get("options") else { return Self::default() };
        Self {
            delimiter: text(options, &["delimiter"]),
            index: text(options, &["index"]).parse().unwrap_or_default(),
            create: options.get("create").and_then(Node::as_bool).unwrap_or_default(),
        }
    }
}

fn source_value(items: &[Node], index: Option<&ResourceIndex>, source: &Node) -> Result<Node, String> {
    let identity = Identity::read(source);
    let options = Options::read(source);
    let path = text(source, &["fieldPath"]);
    let describe = || {
        let mut parts = vec![identity.describe()];
        parts.extend(Some(path.to_owned()).filter(|path| !path.is_empty()));
        if !options.delimiter.is_empty() || options.create {
            parts.push(format!("{}({}), create={}", options.delimiter, options.index, options.create));
        }
        parts.join(":")
    };
    let mut matches = identity
        .candidates(items, index)
        .into_iter()
        .map(|at| &items[at])
        .filter(|item| identity.selects(item));
    let Some(resource) = matches.next() else { return Err(format!("nothing selected by {}", describe())) };
    if matches.next().is_some() {
        return Err(format!("multiple matches for selector {}", describe()));
    }
    let path = if path.is_empty() { DEFAULT_PATH } else { path };
    let value = look_up(resource, &split_field_path(path))
        .filter(|value| !value.is_null() && (value.is_scalar() || !value.content.is_empty()))
        .ok_or_else(|| {
            format!("fieldPath `{path}` is missing for replacement source {}", identity.describe())
        })?;
    let mut value = value.clone();
    if !options.delimiter.is_empty() {
        if !value.is_scalar() {
            return Err("delimiter option can only be used with scalar nodes".into());
        }
        let part = usize::try_from(options.index)
            .ok()
            .and_then(|index| value.value.split(options.delimiter).nth(index));
        let Some(part) = part else {
            // The message appears in the Kptfile and in events.
            let shown = if text(resource, &["kind"]) == "Secret" { "of a Secret" } else { &value.value };
            return Err(format!("options.index {} is out of bounds for value {shown}", options.index));
        };
        value.value = part.to_owned();
    }
    Ok(value)
}

fn set_target(
    target: &mut Node,
    value: &Node,
    options: &Options<'_>,
    behavior: Targets,
    budget: &mut WriteBudget,
) -> Result<(), String> {
    let mut text = Cow::Borrowed(&*value.value);
    if !options.delimiter.is_empty() {
        if !target.is_scalar() {
            return Err("delimiter option can only be used with scalar nodes".into());
        }
        let mut parts: Vec<&str> = target.value.split(options.delimiter).collect();
        match usize::try_from(options.index) {
            Err(_) => parts.insert(0, &value.value),
            Ok(index) if index >= parts.len() => parts.push(&value.value),
            Ok(index) => parts[index] = &value.value,
        }
        budget.spend(target.value.len())?;
        text = Cow::Owned(parts.join(options.delimiter));
    }
    if behavior == Targets::Exact {
        // The pipeline restores the comments afterwards. Aliases may refer to the anchor.
        *target = Node { value: text.into_owned(), anchor: target.anchor.take(), ..value.clone() };
        return Ok(());
    }
    if target.is_scalar() {
        // A string target keeps its type, so a number gets quotes.
        target.value = text.into_owned();
        if target.tag.is_empty() {
            target.tag = Node::plain(target.value.as_str()).tag;
        }
        return Ok(());
    }
    let before = std::mem::replace(target, value.clone());
    restore_value_format(&before, target)
}

fn replace(
    items: &mut [Node],
    mut index: Option<&mut ResourceIndex>,
    replacement: &Node,
    behavior: Targets,
    budget: &mut WriteBudget,
) -> Result<(), String> {
    let source = replacement.get("source").filter(|source| !source.is_null());
    let targets = replacement.get("targets").filter(|targets| !targets.is_null());
    let (Some(source), Some(targets)) = (source, targets) else {
        return Err("replacements must specify a source and at least one target".into());
    };
    let value = source_value(items, index.as_deref(), source)?;
    let size = size(&value);
    for target in targets.items() {
        let Some(select) = target.get("select").filter(|select| !select.is_null()) else {
            return Err("target must specify resources to select".into());
        };
        let identity = Identity::read(select);
        let options = Options::read(target);
        let selectors = |node: &Node| {
            let parse = |key: &str| LabelSelector::parse(text(node, &[key]));
            Ok::<_, String>([parse("annotationSelector")?, parse("labelSelector")?])
        };
        let selected = selectors(select)?;
        let rejects = target.get("reject").map(Node::items).unwrap_or_default();
        let mut rejected = Vec::new();
        for reject in rejects {
            let by_label =
                ["annotationSelector", "labelSelector"].iter().any(|key| !text(reject, &[key]).is_empty());
            rejected.push((Identity::read(reject), if by_label { Some(selectors(reject)?) } else { None }));
        }
        let matches = |[annotations, labels]: &[LabelSelector; 2], item: &Node| {
            let label = |key: &str| {
                item.at(&["metadata", "labels", key]).map(|value| value.text().unwrap_or_default())
            };
            annotations.matches(|key| annotation(item, key)) && labels.matches(label)
        };
        let mut paths: Vec<&str> = target
            .get("fieldPaths")
            .map(Node::items)
            .unwrap_or_default()
            .iter()
            .filter_map(Node::text)
            .collect();
        if paths.is_empty() {
            paths.push(DEFAULT_PATH);
        }
        let failure = |path: &str| {
            let verb = if options.create { "find or create" } else { "find" };
            format!("unable to {verb} field {} in replacement target", quoted(path))
        };
        let mut steps = Vec::new();
        for path in paths {
            let parts = split_field_path(path);
            let parsed: Result<Vec<Step>, String> = match behavior {
                Targets::Exact => Ok(Vec::new()),
                Targets::Patterns => parts.iter().map(|part| Step::parse(part)).collect(),
            };
            steps.push((path, parts, parsed.map_err(|error| format!("{}: {error}", failure(path)))?));
        }
        for at in identity.candidates(items, index.as_deref()) {
            let item = &mut items[at];
            let is_rejected = rejected.iter().any(|(identity, selectors)| {
                (!identity.is_empty() && identity.selects(item))
                    || selectors.as_ref().is_some_and(|selectors| matches(selectors, item))
            });
            if !identity.selects(item) || !matches(&selected, item) || is_rejected {
                continue;
            }
            for (path, parts, steps) in &steps {
                let create = options.create.then_some(value.kind);
                let mut fields = Vec::new();
                match behavior {
                    Targets::Exact => {
                        let parts: Vec<&str> =
                            parts.iter().map(|part| part.trim()).filter(|part| !part.is_empty()).collect();
                        find_exact(item, &parts, create).map(|field| fields.extend(field))
                    }
                    Targets::Patterns => find(item, steps, create, &mut fields),
                }
                .map_err(|error| format!("{}: {error}", failure(path)))?;
                if fields.is_empty() && behavior == Targets::Patterns {
                    return Err(failure(path));
                }
                for field in fields {
                    budget.spend(size)?;
                    set_target(field, &value, &options, behavior, budget)?;
                }
            }
            if !value.is_scalar() || options.create {
                setter_comments::place_all(item);
            }
            if let Some(index) = &mut index {
                index.add(at, item);
            }
        }
    }
    Ok(())
}

fn apply(list: &mut ResourceList, behavior: Targets) -> Result<(), String> {
    let Some(config) = list.config.as_ref().filter(|config| !config.content.is_empty()) else {
        return Err("FunctionConfig is missing. Expect `ApplyReplacements`".into());
    };
    let [kind, api_version] = [text(config, &["kind"]), text(config, &["apiVersion"])];
    if (kind, api_version) != ("ApplyReplacements", "fn.kpt.dev/v1alpha1") {
        return Err(format!(
            "received functionConfig of kind {kind} and apiVersion {api_version}, only functionConfig of kind \
             ApplyReplacements and apiVersion fn.kpt.dev/v1alpha1 is supported"
        ));
    }
    let replacements = config.get("replacements").map(Node::items).unwrap_or_default();
    let mut budget = WriteBudget::of(list);
    let mut index = (replacements.len() >= INDEX_THRESHOLD).then(|| ResourceIndex::of(&list.items));
    replacements.iter().try_for_each(|replacement| {
        replace(&mut list.items, index.as_mut(), replacement, behavior, &mut budget)
    })
}

pub(super) fn run(list: &mut ResourceList, behavior: Targets) -> FunctionLog {
    match apply(list, behavior) {
        Ok(()) => Ok(String::new()),
        Err(message) => {
            list.results.push(ResultItem::new(Severity::Error, message));
            failed()
        }
    }
}
