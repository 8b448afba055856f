//! Limits the time and the memory of a template by counting its work, so that the result does not depend on the machine.
//!
//! Calls of the functions below are added to the syntax tree: in each block, and around each argument and result.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use allowance::Allowance;
use gotmpl::parse::{ActionNode, CommandNode, Expr, ListNode, Node, Number, PipeNode, Pos};
use gotmpl::{Result, Template, TemplateError, Value};

use super::data;

/// The work of one template. A unit is a byte that a function reads or writes.
const MAX_WORK: usize = 64 << 20;
/// The memory for each byte of one value: escaping makes it six times as long, and the result is copied.
const GROWTH: usize = 12;
/// The work for an expression, or for an item of a list or map.
const STEP: usize = 64;
/// The steps for compiling a pattern.
const PATTERN_STEPS: i64 = 500;
/// `printf` can repeat an argument for each verb, so both are limited.
const MAX_VERBS: usize = 64;
const MAX_PRINTED: usize = 1 << 20;
/// The widest that a verb pads its argument.
const MAX_WIDTH: usize = 1 << 16;

/// Charges the expressions of a block.
const BLOCK: &str = "_block";
/// Charges a value and returns it.
const VALUE: &str = "_value";
/// Charges a value and returns it for printing.
const TEXT: &str = "_text";
/// Checks the format of `printf`.
const FORMAT: &str = "_format";
/// Go's functions that print their arguments.
const PRINTERS: [&str; 6] = ["print", "println", "printf", "html", "js", "urlquery"];

pub(super) struct Budget {
    work: AtomicUsize,
    allowance: Allowance,
}

pub(super) fn exceeded() -> TemplateError {
    TemplateError::Exec("the template takes too many steps or too much memory".to_owned())
}

impl Budget {
    pub fn new(allowance: Allowance) -> Self {
        Self { work: AtomicUsize::new(0), allowance }
    }

    /// Refuses a result of `count` times `size` bytes before it is built.
    pub fn fits(&self, count: usize, size: usize) -> Result<()> {
        match count.saturating_mul(size) {
            bytes @ ..=MAX_WORK => self.has_room(2 * bytes),
            _ => Err(exceeded()),
        }
    }

    /// Asks for `bytes` beside the earlier results, all of which may still be in variables.
    fn has_room(&self, bytes: usize) -> Result<()> {
        let asked = self.allowance.check(self.work.load(Ordering::Relaxed) + bytes);
        asked.map_err(|exceeded| TemplateError::Exec(exceeded.to_string()))
    }

    fn charge(&self, work: usize) -> Result<usize> {
        let earlier = self.work.fetch_add(work.min(MAX_WORK + 1), Ordering::Relaxed);
        if earlier.saturating_add(work) > MAX_WORK {
            Err(exceeded())
        } else {
            self.has_room(0).map(|()| work)
        }
    }

    /// Charges a value that a function may get next.
    fn charge_argument(&self, value: &Value) -> Result<usize> {
        let size = self.charge_value(value, 0)?;
        self.has_room(size * GROWTH).map(|()| size)
    }

    /// Charges the full size of `value`. Lists share their items, so a small value can print as a huge text.
    fn charge_value(&self, value: &Value, depth: usize) -> Result<usize> {
        let inner = |item| self.charge_value(item, depth + 1);
        let parts: Result<usize> = match value {
            _ if depth > 2 * crate::MAX_DEPTH => Err(exceeded()),
            Value::List(items) => items.iter().map(inner).sum(),
            Value::Map(entries) => {
                entries.iter().map(|(key, item)| Ok(self.charge(key.len())? + inner(item)?)).sum()
            }
            other => self.charge(other.as_str().map_or(0, str::len)),
        };
        Ok(parts? + self.charge(STEP)?)
    }
}

/// Returns `template` with the calls that charge `budget`.
pub(super) fn meter(mut template: Template, budget: &Arc<Budget>) -> Template {
    type Meter = fn(&Budget, &Value) -> Result<Value>;
    let meters: [(&str, Meter); 4] = [
        (BLOCK, |budget, steps| {
            let steps = steps.as_int().and_then(|steps| usize::try_from(steps).ok()).unwrap_or_default();
            budget.charge(steps.saturating_mul(STEP)).map(|_| data::string(""))
        }),
        (VALUE, |budget, value| budget.charge_argument(value).map(|_| value.clone())),
        (TEXT, |budget, value| match budget.charge_argument(value)? {
            ..=MAX_PRINTED => Ok(data::printed(value)),
            _ => Err(exceeded()),
        }),
        (FORMAT, |budget, format| match format.as_str().map_or(0, |it| it.matches('%').count()) {
            verbs @ ..=MAX_VERBS => {
                // With an index, each verb can print the same argument.
                let has_index = format.as_str().is_some_and(|it| it.contains('['));
                budget.fits(verbs, if has_index { MAX_PRINTED } else { MAX_WIDTH })?;
                budget.charge_argument(format).map(|_| format.clone())
            }
            _ => Err(TemplateError::Exec(format!("printf has more than {MAX_VERBS} verbs"))),
        }),
    ];
    for (name, meter) in meters {
        let budget = budget.clone();
        template = template.func(name, move |args| meter(&budget, args.first().unwrap_or(&Value::Nil)));
    }
    let trees = template
        .templates()
        .into_iter()
        .filter_map(|name| Some((name.to_owned(), template.lookup(name)?.clone())));
    for (name, mut tree) in trees.collect::<Vec<_>>() {
        meter_block(&mut tree);
        template = template.add_parse_tree(&name, tree);
    }
    template
}

fn call(pos: Pos, function: &str, argument: Option<Expr>) -> CommandNode {
    CommandNode { pos, args: [Expr::Identifier(pos, function.into())].into_iter().chain(argument).collect() }
}

fn pipe_of(command: CommandNode) -> PipeNode {
    PipeNode { pos: command.pos, decl: Vec::new(), commands: vec![command], is_assign: false }
}

fn meter_block(block: &mut ListNode) {
    let mut steps = 1;
    for node in &mut block.nodes {
        steps += match node {
            Node::Action(ActionNode { pipe, .. }) => {
                meter_pipe(pipe, if pipe.decl.is_empty() { TEXT } else { VALUE })
            }
            Node::If(branch) | Node::With(branch) | Node::Range(branch) => {
                meter_block(&mut branch.body);
                branch.else_body.iter_mut().for_each(meter_block);
                meter_pipe(&mut branch.pipe, VALUE)
            }
            Node::List(inner) => {
                meter_block(inner);
                1
            }
            Node::Template(call) => call.pipe.as_mut().map_or(1, |pipe| meter_pipe(pipe, VALUE)),
            Node::Text(_) | Node::Define(_) | Node::Break(_) | Node::Continue(_) => 1,
        };
    }
    let pos = block.pos;
    let pipe = pipe_of(call(pos, BLOCK, Some(Expr::Number(pos, Number::Int(steps)))));
    block.nodes.insert(0, Node::Action(ActionNode { pos, pipe }));
}

/// Meters each argument, and the result with `last`. Returns the number of steps.
fn meter_pipe(pipe: &mut PipeNode, last: &str) -> i64 {
    let mut steps = 0;
    for mut command in std::mem::take(&mut pipe.commands) {
        let function = match command.args.first() {
            Some(Expr::Identifier(_, name)) => name.to_string(),
            _ => String::new(),
        };
        let meter = if PRINTERS.contains(&&*function) { TEXT } else { VALUE };
        steps += if function.starts_with("regex") { PATTERN_STEPS } else { 0 };
        for (at, argument) in command.args.iter_mut().enumerate() {
            steps += meter_inner(argument);
            if at > 0 {
                let (pos, meter) =
                    (argument.pos(), if (at, &*function) == (1, "printf") { FORMAT } else { meter });
                *argument = Expr::Pipe(
                    pos,
                    pipe_of(call(pos, meter, Some(std::mem::replace(argument, Expr::Nil(pos))))),
                );
            }
        }
        if !pipe.commands.is_empty() {
            pipe.commands.push(call(command.pos, meter, None));
        }
        pipe.commands.push(command);
    }
    pipe.commands.push(call(pipe.pos, last, None));
    steps
}

fn meter_inner(expression: &mut Expr) -> i64 {
    match expression {
        Expr::Pipe(_, pipe) => meter_pipe(pipe, VALUE),
        Expr::Chain(_, inner, _) => 1 + meter_inner(inner),
        _ => 1,
    }
}
