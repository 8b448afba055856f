//! Renders values templates, which use Go's `text/template` with `missingkey=error` and a part of Sprig.

mod budget;
mod data;
mod functions;

use std::fmt;

use gotmpl::parse::Node;
use gotmpl::{MissingKey, Template};

use crate::{Descriptor, Invalid, invalid};

/// The largest template, in bytes.
pub const MAX_TEMPLATE: usize = 256 << 10;
/// The largest result, in bytes.
const MAX_OUTPUT: usize = 1 << 20;
/// Each `else if` takes stack space.
const MAX_ELSE_IF: usize = 200;
const NAME: &str = "values";

struct Output(String);

impl fmt::Write for Output {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        (self.0.len() + text.len() <= MAX_OUTPUT).then(|| self.0.push_str(text)).ok_or(fmt::Error)
    }
}

/// Renders `template` for a descriptor in `repository` on `host`.
pub fn render(
    template: &[u8],
    descriptor: &Descriptor,
    host: &str,
    repository: &str,
) -> Result<String, Invalid> {
    if template.len() > MAX_TEMPLATE {
        return invalid(format!("the template is larger than {} KiB", MAX_TEMPLATE >> 10));
    }
    let Ok(source) = str::from_utf8(template) else { return invalid("the template is not UTF-8 text") };
    let template = budget::meter(parse(source.trim_start_matches('\u{feff}'))?);
    let mut output = Output(String::new());
    if template.lookup(NAME).is_none() {
        return Ok(output.0);
    }
    match template.execute_template_fmt(&mut output, NAME, &data::of(descriptor, host, repository)) {
        Ok(()) => Ok(output.0),
        Err(gotmpl::TemplateError::Write) => {
            invalid(format!("the result is larger than {} MiB", MAX_OUTPUT >> 20))
        }
        Err(error) => invalid(error.to_string()),
    }
}

/// Parses a template, with two checks that the library lacks.
fn parse(source: &str) -> Result<Template, Invalid> {
    let is_chained = |rest: &&str| ["if", "with"].iter().any(|word| rest.trim_start().starts_with(word));
    if source.split("else").skip(1).filter(is_chained).count() > MAX_ELSE_IF {
        return invalid(format!("the template has more than {MAX_ELSE_IF} `else if` and `else with`"));
    }
    let parsed = |source: &str| {
        let template = Template::new(NAME).missing_key(MissingKey::Error).funcs(functions::all());
        template.parse(source).or_else(|error| invalid(error.to_string()))
    };
    // This empty action is the last node only if all blocks are closed.
    let (template, ended) = (parsed(source)?, format!("{source} {{{{\"\"}}}}"));
    match parsed(&ended)?.lookup(NAME).and_then(|tree| tree.nodes.last()) {
        Some(Node::Action(last)) if last.pos.offset >= source.len() => Ok(template),
        _ => invalid("an `end` is missing, or there is one too many"),
    }
}
