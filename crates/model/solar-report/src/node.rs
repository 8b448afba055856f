//! The small form of a node.

use serde_json::Value;

use crate::objects::condition;

/// A node. The status of a Pod only shows the loss of its node if the Pod was ready.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Node {
    pub(crate) is_lost: bool,
}

impl From<&Value> for Node {
    fn from(node: &Value) -> Self {
        // A node that calls itself not ready still reports its Pods, and one of them may be the cause.
        Self { is_lost: condition(node, "Ready").is_some_and(|it| it["status"] == "Unknown") }
    }
}
