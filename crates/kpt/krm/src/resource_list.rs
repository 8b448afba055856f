//! Reads and writes ResourceLists, the input and output of functions.

use crate::functions::{self, Context, ResourceList};
use crate::results::ResultItem;
use crate::runner::{FunctionError, FunctionOutput};
use crate::yaml::{self, Document, Node, ParseError};

/// Runs a built-in function on a ResourceList, as containers do with their standard input.
///
/// `name` is the last segment of the function's image name, without a tag.
pub fn run_function(name: &str, resource_list: &str) -> Result<FunctionOutput, FunctionError> {
    let function = functions::find(name).ok_or(FunctionError::Unknown)?;
    let mut list = ResourceList::parse(resource_list)
        .map_err(|error| FunctionError::failed(format!("the input is not a ResourceList: {error}")))?;
    let outcome = function.run(&mut list, Context::default());
    let resource_list = list.print();
    match outcome {
        Ok(log) => Ok(FunctionOutput { resource_list, log }),
        Err(log) => {
            Err(FunctionError::Failed { exit_code: 1, output: FunctionOutput { resource_list, log } })
        }
    }
}

impl ResourceList {
    /// Parses a ResourceList. An empty string is an empty list.
    pub(crate) fn parse(text: &str) -> Result<Self, ParseError> {
        let mut documents = yaml::parse(text)?;
        if documents.len() > 1 {
            let line = documents[1].root.line;
            return Err(ParseError { line, message: "there is more than one document".into() });
        }
        let Some(Document { mut root, .. }) = documents.pop() else { return Ok(Self::default()) };
        let kind = root.get("kind").and_then(Node::text).unwrap_or_default();
        if !matches!(kind, "ResourceList" | "List") {
            let message = format!("expected `kind: ResourceList`, but found `{kind}`");
            return Err(ParseError { line: root.line, message });
        }
        let items = root.remove("items").map(|items| items.content).unwrap_or_default();
        if let Some(item) = items.iter().find(|item| !item.is_mapping()) {
            return Err(ParseError { line: item.line, message: "a resource must be a mapping".into() });
        }
        // Some libraries nest the results in `items`.
        let config = root.remove("functionConfig").filter(|config| !config.is_null());
        let results = root.get("results").map(|results| results.get("items").unwrap_or(results));
        let results = results.map(Node::items).unwrap_or_default().iter().map(ResultItem::read).collect();
        Ok(Self { items, config, results, ..Self::default() })
    }

    /// Formats the list as YAML.
    pub(crate) fn print(self) -> String {
        let mut root = Node::mapping();
        root.set("apiVersion", Node::string("config.kubernetes.io/v1"));
        root.set("kind", Node::string("ResourceList"));
        root.set("items", Node::sequence(self.items));
        if let Some(config) = self.config {
            root.set("functionConfig", config);
        }
        if !self.results.is_empty() {
            root.set("results", Node::sequence(self.results.iter().map(ResultItem::to_node).collect()));
        }
        yaml::print([&Document::from(root)])
    }
}
