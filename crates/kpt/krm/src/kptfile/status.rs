//! Writes the result of a rendering to the `status` of the Kptfile.

use super::set_types;
use crate::results::{FunctionResult, set_text, text_node};
use crate::yaml::{self, Document, Node, ParseError, SequenceIndent};

/// The result of a rendering.
pub(crate) struct Status<'r> {
    pub steps: &'r [FunctionResult],
    /// The error message.
    pub failure: Option<String>,
}

/// Replaces the status in a Kptfile. Comments and the order of fields are kept.
pub(crate) fn write_status(text: &str, status: &Status<'_>) -> Result<String, ParseError> {
    let mut documents = yaml::parse(text)?;
    if let Some(document) = documents.first_mut() {
        set_types(&mut document.root);
        set_status(document, status);
    }
    Ok(yaml::print(&documents))
}

fn set_status(document: &mut Document, status: &Status<'_>) {
    if !has_block_list(&document.root) {
        document.sequence_indent = SequenceIndent::Wide;
    }
    let mut condition = Node::mapping();
    condition.set("type", Node::string("Rendered"));
    condition.set("status", Node::string(if status.failure.is_none() { "True" } else { "False" }));
    let reason = if status.failure.is_none() { "RenderSuccess" } else { "RenderFailed" };
    condition.set("reason", Node::string(reason));
    let summary = status.failure.as_deref().unwrap_or_default();
    set_text(&mut condition, "message", summary);

    let block = document.root.mapping_at("status");
    let mut conditions = block.remove("conditions").map(|list| list.content).unwrap_or_default();
    conditions.retain(|condition| condition.get("type").and_then(Node::text) != Some("Rendered"));
    conditions.push(condition);
    let mut new = Node::mapping();
    new.set("conditions", Node::sequence(conditions));
    if !status.steps.is_empty() {
        let render = new.mapping_at("renderStatus");
        for (key, validates) in [("mutationSteps", false), ("validationSteps", true)] {
            let steps = status.steps.iter().filter(|step| step.validates == validates);
            let steps: Vec<Node> = steps.map(|step| step.to_node(true)).collect();
            if !steps.is_empty() {
                render.set(key, Node::sequence(steps));
            }
        }
        if !summary.is_empty() {
            render.set("errorSummary", text_node(summary));
        }
    }
    block.content = new.content;
}

fn has_block_list(node: &Node) -> bool {
    (node.is_sequence() && node.style != yaml::Style::Flow && !node.content.is_empty())
        || node.content.iter().any(has_block_list)
}
