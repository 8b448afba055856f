//! Formats nodes as JSON, like Go.

use std::collections::{BTreeMap, HashMap};
use std::fmt::Write;

use super::parse::{MAX_NODES, parse_document};
use super::resolve::parse_integer;
use super::{Document, Kind, Node};

/// The longest JSON text. Aliases can make it far longer than its YAML.
const MAX_BYTES: usize = 64 << 20;
/// The maximum nesting depth, after resolving aliases.
const MAX_DEPTH: usize = 1000;

/// The maximum nesting depth, size or number of nodes is exceeded, or an alias refers to a node that contains it.
const TOO_LARGE: &str = "the value is too large after resolving its aliases";

pub(super) fn print(root: &Node) -> Result<String, String> {
    // kpt also formats and parses YAML first, which changes some values.
    let text = super::print::print_root(root);
    let mut budget = MAX_NODES;
    let Some(Document { root, .. }) =
        parse_document(&text, &mut budget).map_err(|error| error.to_string())?
    else {
        return Ok("null\n".into());
    };
    let mut anchors = HashMap::new();
    let mut targets = HashMap::new();
    find_targets(&root, &mut anchors, &mut targets);
    let mut printer = Printer { out: String::new(), targets, depth: 0, nodes: 0 };
    printer.value(&root)?;
    printer.out.push('\n');
    Ok(printer.out)
}

/// Finds the target of each alias: the last node before it with this anchor.
fn find_targets<'a>(
    node: &'a Node,
    anchors: &mut HashMap<&'a str, &'a Node>,
    targets: &mut HashMap<*const Node, &'a Node>,
) {
    if let Some(anchor) = &node.anchor {
        anchors.insert(anchor, node);
    }
    if node.kind == Kind::Alias
        && let Some(target) = anchors.get(&*node.value)
    {
        targets.insert(node, target);
    }
    for child in &node.content {
        find_targets(child, anchors, targets);
    }
}

struct Printer<'a> {
    out: String,
    targets: HashMap<*const Node, &'a Node>,
    depth: usize,
    nodes: usize,
}

impl<'a> Printer<'a> {
    fn target(&self, node: &'a Node) -> Result<&'a Node, String> {
        match node.kind {
            Kind::Alias => {
                self.targets.get(&std::ptr::from_ref(node)).copied().ok_or_else(|| TOO_LARGE.into())
            }
            _ => Ok(node),
        }
    }

    fn value(&mut self, node: &'a Node) -> Result<(), String> {
        self.nodes += 1;
        if self.nodes > MAX_NODES || self.depth > MAX_DEPTH || self.out.len() > MAX_BYTES {
            return Err(TOO_LARGE.into());
        }
        let node = self.target(node)?;
        match node.kind {
            Kind::Mapping => {
                let mut fields = BTreeMap::new();
                self.fields(node, &mut fields)?;
                self.collection(['{', '}'], fields.into_iter().map(|(key, value)| (Some(key), value)))
            }
            Kind::Sequence => self.collection(['[', ']'], node.content.iter().map(|item| (None, item))),
            Kind::Scalar | Kind::Alias => self.scalar(node),
        }
    }

    fn collection(
        &mut self,
        [open, close]: [char; 2],
        entries: impl ExactSizeIterator<Item = (Option<&'a str>, &'a Node)>,
    ) -> Result<(), String> {
        self.out.push(open);
        let empty = entries.len() == 0;
        self.depth += 1;
        for (index, (key, value)) in entries.enumerate() {
            if index > 0 {
                self.out.push(',');
            }
            self.new_line();
            if let Some(key) = key {
                self.string(key);
                self.out.push_str(": ");
            }
            self.value(value)?;
        }
        self.depth -= 1;
        if !empty {
            self.new_line();
        }
        self.out.push(close);
        Ok(())
    }

    fn new_line(&mut self) {
        self.out.push('\n');
        self.out.extend(std::iter::repeat_n("  ", self.depth));
    }

    /// Collects the fields of a mapping, including merged ones. The mapping's own fields take precedence.
    fn fields(&mut self, mapping: &'a Node, fields: &mut BTreeMap<&'a str, &'a Node>) -> Result<(), String> {
        self.nodes += 1;
        if self.nodes > MAX_NODES {
            return Err(TOO_LARGE.into());
        }
        let mut own = BTreeMap::new();
        let mut merged = None;
        for (key, value) in mapping.pairs() {
            if key.tag == "!!merge" {
                merged = Some((key.line, self.target(value)?));
                continue;
            }
            let name = self.target(key)?;
            if !name.is_string() {
                return Err(format!("line {}: keys must be strings in JSON", key.line));
            }
            if own.insert(&*name.value, value).is_some() {
                return Err(format!("line {}: duplicate key `{}`", key.line, name.value));
            }
        }
        for (key, value) in own {
            fields.entry(key).or_insert(value);
        }
        let Some((line, merged)) = merged else { return Ok(()) };
        let sources = if merged.is_sequence() { &*merged.content } else { std::slice::from_ref(merged) };
        for source in sources {
            let source = self.target(source)?;
            if !source.is_mapping() {
                return Err(format!("line {line}: `<<` needs a mapping or a list of mappings"));
            }
            self.depth += 1;
            if self.depth > MAX_DEPTH {
                return Err(TOO_LARGE.into());
            }
            self.fields(source, fields)?;
            self.depth -= 1;
        }
        Ok(())
    }

    fn scalar(&mut self, node: &Node) -> Result<(), String> {
        let text = node.value.replace('_', "");
        match &*node.tag {
            "!!null" => self.out.push_str("null"),
            "!!bool" => self.out.push_str(if node.as_bool() == Some(true) { "true" } else { "false" }),
            "!!int" if let Some(value) = parse_integer(&text) => self.out.push_str(&value.to_string()),
            "!!int" | "!!float" => match text.parse::<f64>().ok().filter(|value| value.is_finite()) {
                Some(value) => self.float(value),
                None => {
                    return Err(format!(
                        "line {}: JSON does not support the number `{}`",
                        node.line, node.value
                    ));
                }
            },
            _ => self.string(&node.value),
        }
        Ok(())
    }

    fn float(&mut self, value: f64) {
        let size = value.abs();
        if size == 0.0 || (1e-6..1e21).contains(&size) {
            // Writing to a string cannot fail.
            let _ = write!(self.out, "{value}");
        } else {
            let text = format!("{value:e}");
            self.out.push_str(&if size < 1.0 { text } else { text.replace('e', "e+") });
        }
    }

    fn string(&mut self, text: &str) {
        self.out.push('"');
        for character in text.chars() {
            match character {
                '"' | '\\' => self.out.extend(['\\', character]),
                '\n' => self.out.push_str("\\n"),
                '\r' => self.out.push_str("\\r"),
                '\t' => self.out.push_str("\\t"),
                '\x08' => self.out.push_str("\\b"),
                '\x0C' => self.out.push_str("\\f"),
                '\0'..=' ' | '<' | '>' | '&' | '\u{2028}' | '\u{2029}' if character != ' ' => {
                    // Writing to a string cannot fail.
                    let _ = write!(self.out, "\\u{:04x}", u32::from(character));
                }
                _ => self.out.push(character),
            }
        }
        self.out.push('"');
    }
}
