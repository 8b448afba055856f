//! Renders values templates, which use Go's `text/template` with `missingkey=error` and a part of Sprig.

mod budget;
mod data;
mod functions;

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use allowance::Allowance;
use gotmpl::parse::Node;
use gotmpl::{FuncMap, MissingKey, Template};

use self::budget::Budget;
use crate::{Descriptor, Invalid, invalid};

/// The largest template, in bytes.
pub const MAX_TEMPLATE: usize = 256 << 10;
/// The largest result, in bytes.
const MAX_OUTPUT: usize = 1 << 20;
/// Each `else if` takes stack space.
const MAX_ELSE_IF: usize = 200;
const NAME: &str = "values";
/// The memory of the syntax trees for each byte of an action.
const SYNTAX_PER_BYTE: usize = 256;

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
    render_within(template, descriptor, (host, repository), &Allowance::default())
}

/// Like [`render`], within `allowance`.
///
/// An artifact that only has a digest gets its [nominal tag](crate::Resource::nominal_tag). If the result lacks that
/// digest, the template runs again with `TAG@DIGEST` as the tag, so that `REPOSITORY:TAG` can be pulled.
pub fn render_within(
    template: &[u8],
    descriptor: &Descriptor,
    (host, repository): (&str, &str),
    allowance: &Allowance,
) -> Result<String, Invalid> {
    if template.len() > MAX_TEMPLATE {
        return invalid(format!("the template is larger than {} KiB", MAX_TEMPLATE >> 10));
    }
    let Ok(source) = str::from_utf8(template) else { return invalid("the template is not UTF-8 text") };
    let actions = source.split("{{").skip(1).map(|rest| rest.rfind("}}").unwrap_or(rest.len()) + 4);
    allowance.take(actions.sum::<usize>() * SYNTAX_PER_BYTE + 8 * source.len())?;
    let run = |pinned: &BTreeSet<String>| {
        let data = data::of(descriptor, (host, repository), pinned);
        execute(source.trim_start_matches('\u{feff}'), descriptor, &data, allowance)
    };
    let first = run(&BTreeSet::new())?;
    let addresses = descriptor.resources.iter().filter_map(|resource| resource.address(host, repository));
    // Some charts take a digest without its algorithm.
    let is_in_result = |digest: &str| first.contains(digest.split_once(':').map_or(digest, |(_, hex)| hex));
    let untagged = addresses.filter(|it| it.tag.is_empty() && !is_in_result(&it.digest));
    let pinned: BTreeSet<_> = untagged.map(|it| it.digest).collect();
    if pinned.is_empty() { Ok(first) } else { run(&pinned) }
}

fn execute(
    source: &str,
    descriptor: &Descriptor,
    data: &gotmpl::Value,
    allowance: &Allowance,
) -> Result<String, Invalid> {
    let budget = Arc::new(Budget::new(allowance.clone()));
    let template = budget::meter(parse(source, &functions::all(&budget, &descriptor.pull_secrets))?, &budget);
    let mut output = Output(String::new());
    if template.lookup(NAME).is_none() {
        return Ok(output.0);
    }
    match template.execute_template_fmt(&mut output, NAME, data) {
        Ok(()) => Ok(output.0),
        Err(gotmpl::TemplateError::Write) => {
            invalid(format!("the result is larger than {} MiB", MAX_OUTPUT >> 20))
        }
        Err(error) => invalid(error.to_string()),
    }
}

/// Parses a template, with two checks that the library lacks.
fn parse(source: &str, functions: &FuncMap) -> Result<Template, Invalid> {
    let is_chained = |rest: &&str| ["if", "with"].iter().any(|word| rest.trim_start().starts_with(word));
    if source.split("else").skip(1).filter(is_chained).count() > MAX_ELSE_IF {
        return invalid(format!("the template has more than {MAX_ELSE_IF} `else if` and `else with`"));
    }
    let parsed = |source: &str| {
        let template = Template::new(NAME).missing_key(MissingKey::Error).funcs(functions.clone());
        template.parse(source).or_else(|error| invalid(error.to_string()))
    };
    // This empty action is the last node only if all blocks are closed.
    let (template, ended) = (parsed(source)?, format!("{source} {{{{\"\"}}}}"));
    match parsed(&ended)?.lookup(NAME).and_then(|tree| tree.nodes.last()) {
        Some(Node::Action(last)) if last.pos.offset >= source.len() => Ok(template),
        _ => invalid("an `end` is missing, or there is one too many"),
    }
}
