//! Results of functions, in the format of kpt.

use std::collections::BTreeMap;
use std::fmt;

use crate::resource;
use crate::yaml::{Document, Node, SequenceIndent, print, print_node};

/// The severity of a result.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// The function failed.
    Error,
    /// Something is probably wrong.
    Warning,
    /// For information.
    Info,
}

impl Severity {
    /// Returns the name in results.
    pub fn as_str(self) -> &'static str {
        match self {
            Severity::Error => "error",
            Severity::Warning => "warning",
            Severity::Info => "info",
        }
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        [Severity::Error, Severity::Warning, Severity::Info]
            .into_iter()
            .find(|severity| severity.as_str() == text)
    }
}

/// The resource that a result refers to.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ResourceRef {
    /// Its `apiVersion`.
    pub api_version: String,
    /// Its `kind`.
    pub kind: String,
    /// Its name.
    pub name: String,
    /// Its namespace.
    pub namespace: String,
}

/// The field that a result refers to.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Field {
    /// The path, such as `spec.replicas`.
    pub path: String,
    /// The current value.
    pub current_value: String,
    /// The value that the function proposes.
    pub proposed_value: String,
}

/// The file that a result refers to.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct File {
    /// The path in the package.
    pub path: String,
    /// The position of the resource in the file, from 0. It is -1 if the resource does not come from a file.
    pub index: i64,
}

/// A message of a function.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ResultItem {
    /// The message.
    pub message: String,
    /// The severity.
    pub severity: Option<Severity>,
    /// The resource that it refers to.
    pub resource: Option<ResourceRef>,
    /// The field that it refers to.
    pub field: Option<Field>,
    /// The file that it refers to.
    pub file: Option<File>,
    /// Additional data.
    pub tags: BTreeMap<String, String>,
}

impl ResultItem {
    pub(crate) fn new(severity: Severity, message: impl Into<String>) -> Self {
        Self { message: message.into(), severity: Some(severity), ..Self::default() }
    }

    /// Creates a message about a field of the first resource in a file.
    pub(crate) fn about_field(message: String, path: &str, file: &str) -> Self {
        Self {
            message,
            field: Some(Field { path: path.into(), ..Field::default() }),
            file: Some(File { path: file.into(), index: 0 }),
            ..Self::default()
        }
    }

    /// Parses an item of `results` in a ResourceList. Fields of the wrong type are ignored.
    pub(crate) fn read(node: &Node) -> Self {
        let text = |keys: &[&str]| {
            node.at(keys).map(|value| value.text().unwrap_or_default().trim().to_owned()).unwrap_or_default()
        };
        let any = |keys: &[&str]| match node.at(keys) {
            Some(value) if value.is_scalar() => value.value.trim().to_owned(),
            Some(value) => print_node(value),
            None => String::new(),
        };
        // Older libraries nest the names in `metadata` and use `suggestedValue`.
        let either = |keys: &[&str], older: &[&str]| {
            let value = any(keys);
            if value.is_empty() { any(older) } else { value }
        };
        Self {
            message: node.get("message").and_then(Node::text).unwrap_or_default().to_owned(),
            severity: node.get("severity").and_then(Node::text).and_then(Severity::parse),
            resource: node.get("resourceRef").filter(|resource| !resource.is_null()).map(|_| ResourceRef {
                api_version: text(&["resourceRef", "apiVersion"]),
                kind: text(&["resourceRef", "kind"]),
                name: either(&["resourceRef", "name"], &["resourceRef", "metadata", "name"]),
                namespace: either(&["resourceRef", "namespace"], &["resourceRef", "metadata", "namespace"]),
            }),
            field: node.get("field").filter(|field| !field.is_null()).map(|_| Field {
                path: text(&["field", "path"]),
                current_value: any(&["field", "currentValue"]),
                proposed_value: either(&["field", "proposedValue"], &["field", "suggestedValue"]),
            }),
            file: node.get("file").filter(|file| !file.is_null()).map(|_| File {
                path: text(&["file", "path"]),
                index: text(&["file", "index"]).parse().unwrap_or_default(),
            }),
            tags: (node.get("tags").into_iter().flat_map(Node::pairs))
                .filter_map(|(key, value)| Some((key.text()?.to_owned(), value.text()?.to_owned())))
                .collect(),
        }
    }

    pub(crate) fn to_node(&self) -> Node {
        let mut node = Node::mapping();
        set_text(&mut node, "message", &self.message);
        set_text(&mut node, "severity", self.severity.map(Severity::as_str).unwrap_or_default());
        if let Some(resource) = &self.resource {
            let ResourceRef { api_version, kind, name, namespace } = resource;
            let fields =
                [("apiVersion", api_version), ("kind", kind), ("name", name), ("namespace", namespace)];
            node.set("resourceRef", texts(fields));
        }
        if let Some(field) = &self.field {
            let Field { path, current_value, proposed_value } = field;
            let fields = [("path", path), ("currentValue", current_value), ("proposedValue", proposed_value)];
            node.set("field", texts(fields));
        }
        if let Some(file) = &self.file {
            let mut value = texts([("path", &file.path)]);
            if file.index != 0 {
                value.set("index", Node::integer(file.index));
            }
            node.set("file", value);
        }
        if !self.tags.is_empty() {
            let mut value = Node::mapping();
            for (key, tag) in &self.tags {
                value.set(key, Node::string(tag.as_str()));
            }
            node.set("tags", value);
        }
        node
    }
}

impl fmt::Display for ResultItem {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "[{}]", self.severity.unwrap_or(Severity::Info).as_str())?;
        if let Some(resource) = &self.resource {
            let parts = [&resource.api_version, &resource.kind, &resource.namespace, &resource.name];
            let parts: Vec<&str> =
                parts.into_iter().map(String::as_str).filter(|part| !part.is_empty()).collect();
            if !parts.is_empty() {
                write!(formatter, " {}", parts.join("/"))?;
            }
        }
        if let Some(field) = &self.field {
            write!(formatter, " {}", field.path)?;
        }
        write!(formatter, ": {}", self.message)
    }
}

/// The result of a function in the pipeline.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FunctionResult {
    /// The optional name in the pipeline.
    pub name: String,
    /// The full name of the image, with a tag.
    pub image: String,
    /// The command of an executable function.
    pub exec: String,
    /// The log.
    pub stderr: String,
    /// 0 if it succeeded.
    pub exit_code: i32,
    /// The messages.
    pub results: Vec<ResultItem>,
    /// Why the function could not start, or why its output was rejected. In these cases there are no results.
    pub execution_error: String,
    /// Whether it is a validator.
    pub validates: bool,
}

impl FunctionResult {
    /// Returns the result for the Kptfile's status, or for a `FunctionResultList`, which has fewer fields.
    pub(crate) fn to_node(&self, in_status: bool) -> Node {
        let mut node = Node::mapping();
        if in_status {
            set_text(&mut node, "name", &self.name);
        }
        set_text(&mut node, "image", &self.image);
        set_text(&mut node, "exec", &self.exec);
        if in_status {
            set_text(&mut node, "executionError", &self.execution_error);
        }
        set_text(&mut node, "stderr", &self.stderr);
        node.set("exitCode", Node::integer(self.exit_code.into()));
        let mut add = |key: &str, items: Vec<Node>| {
            if !items.is_empty() {
                node.set(key, Node::sequence(items));
            }
        };
        add("results", self.results.iter().map(ResultItem::to_node).collect());
        if in_status {
            let errors = self.results.iter().filter(|item| item.severity == Some(Severity::Error));
            add("errorResults", errors.map(ResultItem::to_node).collect());
        }
        node
    }
}

/// Formats a `FunctionResultList`, like kpt's `results.yaml`.
pub(crate) fn print_list(results: &[FunctionResult], exit_code: i32) -> String {
    let mut list = resource::new("kpt.dev/v1", "FunctionResultList", "fnresults");
    list.set("exitCode", Node::integer(exit_code.into()));
    let items: Vec<Node> = (results.iter())
        .filter(|result| result.execution_error.is_empty())
        .map(|result| result.to_node(false))
        .collect();
    if !items.is_empty() {
        list.set("items", Node::sequence(items));
    }
    print([&Document { sequence_indent: SequenceIndent::Wide, ..Document::from(list) }])
}

/// Creates a mapping of the strings that are not empty.
fn texts<const N: usize>(fields: [(&str, &String); N]) -> Node {
    let mut node = Node::mapping();
    for (key, text) in fields {
        set_text(&mut node, key, text);
    }
    node
}

/// Sets `key` to a string, unless that is empty. Strings with several lines are printed as blocks.
pub(crate) fn set_text(node: &mut Node, key: &str, text: &str) {
    if !text.is_empty() {
        node.set(key, text_node(text));
    }
}

/// Creates a string that is formatted like the output of Go programs.
pub(crate) fn text_node(text: &str) -> Node {
    let mut node = Node::string(text);
    if text.contains('\n') {
        node.style = crate::yaml::Style::Literal;
    }
    node
}
