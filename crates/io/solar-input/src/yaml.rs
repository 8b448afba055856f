//! Turns YAML into JSON as kubectl does, which follows YAML 1.1.

use std::collections::HashMap;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use kyaml::{Kind, Node, ParseError, Style};
use serde_json::{Map, Number, Value};

/// The maximum nesting of a manifest, as for objects from an API server.
const MAX_DEPTH: usize = 128;
/// The most bytes that the aliases of a document may stand for.
const MAX_ALIASED: usize = 16 << 20;
const TRUE: [&str; 11] = ["y", "Y", "yes", "Yes", "YES", "on", "On", "ON", "true", "True", "TRUE"];
const FALSE: [&str; 11] = ["n", "N", "no", "No", "NO", "off", "Off", "OFF", "false", "False", "FALSE"];

/// What becomes of two objects without `---` between them.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Joined {
    /// The second replaces the first, as for kubectl and Helm.
    #[default]
    LastWins,
    /// They are refused, and nothing else is.
    Refused,
    /// Any other key that a map has twice is refused, too.
    RefusedAnywhere,
}

/// Returns the documents that are not empty. An error never quotes the text, which may be a Secret.
pub(super) fn documents(text: &str, joined: Joined) -> Result<Vec<Value>, ParseError> {
    let (mut documents, mut lines) = (Vec::new(), 0);
    // A lone CR ends a line, too.
    let text = if text.contains('\r') { &text.replace("\r\n", "\n").replace('\r', "\n") } else { text };
    // One at a time, because the limits of the parser count for its whole input.
    for part in text.split_inclusive("\n---") {
        let part = part.strip_suffix("---").filter(|rest| rest.ends_with('\n')).unwrap_or(part);
        let in_file = |error: ParseError| ParseError { line: lines + error.line, ..error };
        for document in kyaml::parse(part).map_err(in_file)? {
            documents.push(Reader { joined, ..Reader::default() }.value(&document.root, 0).map_err(in_file)?);
        }
        lines += u32::try_from(part.matches('\n').count()).unwrap_or_default();
    }
    Ok(documents)
}

#[derive(Default)]
struct Reader {
    joined: Joined,
    anchors: HashMap<String, Value>,
    aliased: usize,
}

impl Reader {
    fn value(&mut self, node: &Node, depth: usize) -> Result<Value, ParseError> {
        let value = match node.kind {
            _ if depth > MAX_DEPTH => return Err(error(node, "lists and mappings are nested too deeply")),
            Kind::Scalar => {
                scalar(node).ok_or_else(|| error(node, "JSON cannot hold this value: put it in quotes"))?
            }
            Kind::Sequence => {
                node.items().iter().map(|it| self.value(it, depth + 1)).collect::<Result<_, _>>()?
            }
            Kind::Mapping => self.mapping(node, depth + 1)?.into(),
            Kind::Alias => {
                let value = self.anchors.get(&node.value);
                let value = value.filter(|value| fits(value, depth, &mut self.aliased));
                value
                    .cloned()
                    .ok_or_else(|| error(node, "the value is too large after resolving its aliases"))?
            }
        };
        self.anchors.extend(node.anchor.clone().map(|anchor| (anchor, value.clone())));
        Ok(value)
    }

    /// The last entry for a key wins, even if it comes from `<<`.
    fn mapping(&mut self, node: &Node, depth: usize) -> Result<Map<String, Value>, ParseError> {
        let (mut fields, mut identity) = (Map::new(), Map::new());
        for (key, value) in node.pairs() {
            if key.tag != "!!merge" {
                let name = text_of_key(self.value(key, depth)?);
                let name = name.ok_or_else(|| error(key, "a key must be text: put it in quotes"))?;
                let value = self.value(value, depth)?;
                let identifies = depth == 1 && ["kind", "metadata"].contains(&&*name);
                if (self.joined == Joined::RefusedAnywhere || self.joined != Joined::LastWins && identifies)
                    && identity.insert(name.clone(), value.clone()).is_some_and(|first| first != value)
                {
                    let remedy =
                        if identifies { "put a line `---` between two objects" } else { "join the two" };
                    return Err(error(key, &format!("`{name}` is set twice: {remedy}")));
                }
                fields.insert(name, value);
                continue;
            }
            let sources = match self.value(value, depth)? {
                Value::Array(sources) => sources,
                source => vec![source],
            };
            for source in sources.into_iter().rev() {
                let Value::Object(source) = source else {
                    return Err(error(key, "`<<` needs a mapping or a list of mappings"));
                };
                fields.extend(source);
            }
        }
        Ok(fields)
    }
}

fn error(node: &Node, message: &str) -> ParseError {
    ParseError { line: node.line, message: message.to_owned() }
}

/// Adds the size of `value` to `bytes`, and returns whether a copy of it at `depth` stays within the limits.
fn fits(value: &Value, depth: usize, bytes: &mut usize) -> bool {
    *bytes += size_of::<Value>() + value.as_str().map_or(0, str::len);
    *bytes += value.as_object().map_or(0, |fields| fields.keys().map(String::len).sum());
    let items = value.as_array().into_iter().flatten();
    let mut inner = items.chain(value.as_object().into_iter().flat_map(Map::values));
    depth <= MAX_DEPTH && *bytes <= MAX_ALIASED && inner.all(|it| fits(it, depth + 1, bytes))
}

pub(super) fn scalar(node: &Node) -> Option<Value> {
    let text = node.value.as_str();
    let may_be_boolean = node.tag == "!!bool" || node.style == Style::Plain && !node.explicit_tag;
    match &*node.tag {
        _ if may_be_boolean && TRUE.contains(&text) => Some(true.into()),
        _ if may_be_boolean && FALSE.contains(&text) => Some(false.into()),
        "!!bool" => None,
        "!!null" => Some(Value::Null),
        "!!int" => kyaml::print_json(&Node::plain(text)).ok()?.trim().parse().ok().map(Value::Number),
        "!!float" => Number::from_f64(text.replace('_', "").parse().ok()?).map(Value::Number),
        "!!binary" => {
            let bytes = BASE64_STANDARD.decode(text.replace(['\n', '\r'], "")).ok()?;
            Some(String::from_utf8_lossy(&bytes).into())
        }
        _ => Some(text.into()),
    }
}

/// kubectl prints a key that is no string as Go does, a float with 32 bits: `on` becomes `true`, and `1.20` becomes `1.2`.
fn text_of_key(key: Value) -> Option<String> {
    match key {
        Value::String(text) => Some(text),
        Value::Number(number) if number.is_f64() => {
            let float: f32 = number.to_string().parse().ok()?;
            let scientific = format!("{float:e}");
            let (digits, exponent) = scientific.split_once('e')?;
            Some(match exponent.parse::<i32>().ok()? {
                -4..6 => float.to_string(),
                exponent => format!("{digits}e{exponent:+03}"),
            })
        }
        Value::Number(_) | Value::Bool(_) => Some(key.to_string()),
        _ => None,
    }
}
