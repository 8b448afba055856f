//! Kptfiles: the metadata of a package and its pipeline.

mod schema;
mod status;

use std::collections::{BTreeMap, HashMap};
use std::sync::LazyLock;

use regex::Regex;

use crate::error::Invalid;
use crate::resource::string_map;
use crate::yaml::{self, Document, Kind, Node};
pub(crate) use schema::{remove_empty, set_style, set_types};
pub(crate) use status::{Status, write_status};

/// Annotation: render parent packages before their subpackages.
const BREADTH_FIRST: &str = "kpt.dev/bfs-rendering";
/// Annotation: keep the changes of the functions before a failed one.
const SAVE_ON_FAILURE: &str = "kpt.dev/save-on-render-failure";
/// The maximum number of nodes after resolving aliases.
const MAX_NODES: usize = 100_000;
const TOO_LARGE: &str = "the file is too large after resolving its aliases";

/// Selects the resources that match all of its non-empty fields.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Selector {
    /// Their `apiVersion`.
    pub api_version: String,
    /// Their `kind`.
    pub kind: String,
    /// Their name.
    pub name: String,
    /// Their namespace.
    pub namespace: String,
    /// Labels that the resources must have.
    pub labels: BTreeMap<String, String>,
    /// Annotations that the resources must have.
    pub annotations: BTreeMap<String, String>,
}

/// The configuration of a function.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum FunctionConfig {
    /// No configuration.
    #[default]
    None,
    /// The path of a file with one resource.
    Path(String),
    /// The data of a ConfigMap.
    Map(BTreeMap<String, String>),
}

/// A function in the pipeline.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Function {
    /// Its optional name in the pipeline.
    pub name: String,
    /// Its image, as in the Kptfile.
    pub image: String,
    /// The command of an executable function.
    pub exec: String,
    /// A tag, or a version constraint such as `~1.2`. It overrides the tag in `image`.
    pub tag: String,
    /// Its configuration.
    pub config: FunctionConfig,
    /// Selects the resources that the function receives. If empty, it receives all.
    pub selectors: Vec<Selector>,
    /// Excludes resources.
    pub exclude: Vec<Selector>,
}

impl Function {
    /// Returns whether the function receives all resources.
    pub fn selects_all(&self) -> bool {
        self.selectors.is_empty() && self.exclude.is_empty()
    }
}

/// The parts of a Kptfile that rendering uses.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Kptfile {
    /// The functions that change resources, in order.
    pub mutators: Vec<Function>,
    /// The functions that validate resources, in order.
    pub validators: Vec<Function>,
    /// Whether to render parent packages before their subpackages. Only the root package decides.
    pub breadth_first: bool,
    /// Whether to keep partial results after a failure. Only the root package decides.
    pub save_on_failure: bool,
}

/// Returns a copy of `node` with resolved aliases and merge keys.
fn without_aliases(
    node: &Node,
    anchors: &mut HashMap<String, Node>,
    count: &mut usize,
) -> Result<Node, &'static str> {
    *count += 1;
    if *count > MAX_NODES {
        return Err(TOO_LARGE);
    }
    if node.kind == Kind::Alias {
        // The nodes of the target count too, because they are copied.
        let target = anchors.get(&node.value).ok_or(TOO_LARGE)?;
        return without_aliases(&target.clone(), &mut HashMap::new(), count);
    }
    let scalar = Node::scalar(node.tag.clone(), node.value.as_str());
    let mut copy = Node { kind: node.kind, line: node.line, ..scalar };
    for child in &node.content {
        copy.content.push(without_aliases(child, anchors, count)?);
    }
    if copy.is_mapping()
        && let Some(merge) = copy.remove("<<")
    {
        for source in if merge.is_sequence() { merge.content } else { vec![merge] } {
            let new = source.pairs().filter(|(key, _)| copy.get(&key.value).is_none());
            let new: Vec<Node> = new.flat_map(|(key, value)| [key.clone(), value.clone()]).collect();
            copy.content.extend(new);
        }
    }
    if let Some(anchor) = &node.anchor {
        anchors.insert(anchor.clone(), copy.clone());
    }
    Ok(copy)
}

/// Parses and validates a Kptfile. Comments are lost if it has aliases.
pub(crate) fn read(text: &str) -> Result<Document, String> {
    fn has_alias(node: &Node) -> bool {
        node.kind == Kind::Alias || node.content.iter().any(has_alias)
    }
    let mut documents = yaml::parse(text).map_err(|error| error.to_string())?;
    let document = match &mut *documents {
        [] => return Err("the file is empty".into()),
        [document] => document,
        _ => return Err("there is more than one document".into()),
    };
    if has_alias(&document.root) {
        document.root = without_aliases(&document.root, &mut HashMap::new(), &mut 0)?;
    }
    let root = &document.root;
    let api_version = text_at(root, "apiVersion");
    let kind = text_at(root, "kind");
    if let Some(version @ ("v1alpha1" | "v1alpha2")) = api_version.strip_prefix("kpt.dev/") {
        return Err(format!(
            "version `{version}` is no longer supported; run `kpt fn render` of kpt 1.0 or `kpt pkg update` to get \
             `kpt.dev/v1`"
        ));
    }
    if api_version != "kpt.dev/v1" || kind != "Kptfile" {
        return Err(format!(
            "it must have `apiVersion: kpt.dev/v1` and `kind: Kptfile`, but has `{api_version}` and `{kind}`"
        ));
    }
    schema::check(root)?;
    Ok(documents.remove(0))
}

impl Kptfile {
    /// Returns the configuration files of all functions, each with the path of its field in the Kptfile.
    pub(crate) fn config_files(&self) -> impl Iterator<Item = (String, &str)> {
        let steps = [("mutators", &self.mutators), ("validators", &self.validators)];
        steps.into_iter().flat_map(|(step, functions)| {
            functions.iter().enumerate().filter_map(move |(index, function)| match &function.config {
                FunctionConfig::Path(file) => {
                    Some((format!("pipeline.{step}[{index}].configPath"), file.as_str()))
                }
                _ => None,
            })
        })
    }

    /// Parses and validates a Kptfile.
    pub fn parse(text: &str) -> Result<Self, Invalid> {
        let root = read(text)?.root;
        let annotation = |key| {
            root.at(&["metadata", "annotations", key])
                .and_then(Node::text)
                .is_some_and(|value| value.eq_ignore_ascii_case("true"))
        };
        let functions = |step: &str| {
            let list = root.at(&["pipeline", step]).map(Node::items).unwrap_or_default();
            (list.iter().enumerate())
                .map(|(index, node)| read_function(node, &format!("pipeline.{step}[{index}]")))
                .collect::<Result<Vec<_>, _>>()
        };
        Ok(Self {
            mutators: functions("mutators")?,
            validators: functions("validators")?,
            breadth_first: annotation(BREADTH_FIRST),
            save_on_failure: annotation(SAVE_ON_FAILURE),
        })
    }
}

fn text_at(node: &Node, key: &str) -> String {
    node.get(key).and_then(Node::text).unwrap_or_default().to_owned()
}

fn read_function(node: &Node, path: &str) -> Result<Function, String> {
    let wrong = |field: &str, reason: String| Err(format!("`{path}{field}`: {reason}"));
    let selectors = |key| {
        (node.get(key).map(Node::items).unwrap_or_default().iter())
            .map(|selector| Selector {
                api_version: text_at(selector, "apiVersion"),
                kind: text_at(selector, "kind"),
                name: text_at(selector, "name"),
                namespace: text_at(selector, "namespace"),
                labels: string_map(selector.get("labels")),
                annotations: string_map(selector.get("annotations")),
            })
            .collect()
    };
    let config_path = text_at(node, "configPath");
    let config_map = string_map(node.get("configMap"));
    let function = Function {
        name: text_at(node, "name"),
        image: text_at(node, "image"),
        exec: text_at(node, "exec"),
        tag: text_at(node, "tag"),
        config: match (config_path.is_empty(), config_map.is_empty()) {
            (true, true) => FunctionConfig::None,
            (true, false) => FunctionConfig::Map(config_map),
            (false, true) => FunctionConfig::Path(config_path.clone()),
            (false, false) => {
                return wrong("", "set either `configMap` or `configPath`, not both".into());
            }
        },
        selectors: selectors("selectors"),
        exclude: selectors("exclude"),
    };
    match (function.image.is_empty(), function.exec.is_empty()) {
        (true, true) => return wrong("", "the `image` is missing".into()),
        (false, false) => return wrong("", "set either `image` or `exec`, not both".into()),
        (false, true) if !is_image(&function.image) => {
            return wrong(".image", format!("`{}` is not a valid image reference", function.image));
        }
        _ => {}
    }
    if config_path.starts_with('/') {
        return wrong(".configPath", format!("`{config_path}` must be relative to the package"));
    }
    if crate::package::clean_path(&config_path).is_ok_and(|path| path.contains(".."))
        || config_path.split('/').any(|part| part == "..")
    {
        return wrong(".configPath", format!("`{config_path}` must not be outside the package"));
    }
    Ok(function)
}

/// Returns whether `text` is an image reference such as `registry.example.com:5000/team/function:v1`.
fn is_image(text: &str) -> bool {
    static IMAGE: LazyLock<Regex> = LazyLock::new(|| {
        let part = r"[a-z0-9]+(?:(?:\.|_|__|-+)[a-z0-9]+)*";
        let host = r"(?:[a-zA-Z0-9](?:[a-zA-Z0-9.-]*[a-zA-Z0-9])?|\[[a-fA-F0-9:]+\])(?::[0-9]+)?/";
        let tag = r"(?::[a-zA-Z0-9_][a-zA-Z0-9_.-]{0,127})?";
        let digest = r"(?:@[A-Za-z][A-Za-z0-9]*(?:[-_+.][A-Za-z][A-Za-z0-9]*)*:[0-9a-fA-F]{32,})?";
        Regex::new(&format!("^(?:{host})?{part}(?:/{part})*{tag}{digest}$")).expect("the pattern is valid")
    });
    IMAGE.is_match(text)
}
