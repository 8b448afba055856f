//! Estimates the memory that work on a package needs.

use std::collections::HashMap;

use allowance::{Allowance, Exceeded, may_have_aliases, most_nodes};

use crate::results::FunctionResult;
use crate::yaml::{self, Document, Kind, Node};
use crate::{Package, holds_resources};

/// The copies of the resources that exist at once: the input and the output of a function, a backup, and their text or JSON.
pub(crate) const COPIES: usize = 4;
/// The memory of a node, without its text.
pub(crate) const NODE: usize = size_of::<Node>() + 32;
/// The memory of a function's result, without its message.
const RESULT: usize = 1024;

/// Takes the memory that parsing, changing and printing `package` needs. Functions may need more.
pub fn take_memory(package: &Package, allowance: &Allowance) -> Result<(), Exceeded> {
    if !allowance.is_limited() {
        return Ok(());
    }
    for (path, content) in package.files() {
        let nodes = if holds_resources(path) { most_nodes(content) } else { 0 };
        let stated = nodes * NODE + content.len();
        allowance.take(stated * COPIES)?;
        if nodes > 0 && may_have_aliases(content) {
            let documents = package.text(path).and_then(|text| yaml::parse(text).ok()).unwrap_or_default();
            allowance.take(size(&documents).saturating_sub(stated).saturating_mul(COPIES))?;
        }
    }
    Ok(())
}

/// Returns the memory of one copy of `documents`, with their aliases resolved.
pub(crate) fn size(documents: &[Document]) -> usize {
    let sizes = documents.iter().map(|document| resolved_size(&document.root, &mut HashMap::new()));
    sizes.fold(0, usize::saturating_add)
}

fn resolved_size<'n>(node: &'n Node, anchors: &mut HashMap<&'n str, usize>) -> usize {
    let own = match node.kind {
        Kind::Alias => anchors.get(&*node.value).copied().unwrap_or(NODE),
        _ => NODE + node.value.len(),
    };
    let size =
        node.content.iter().map(|inner| resolved_size(inner, anchors)).fold(own, usize::saturating_add);
    anchors.extend(node.anchor.as_deref().map(|anchor| (anchor, size)));
    size
}

/// Returns the memory of what a function has reported.
pub(crate) fn size_of_result(result: &FunctionResult) -> usize {
    result.stderr.len() + result.results.iter().map(|item| RESULT + item.message.len()).sum::<usize>()
}
