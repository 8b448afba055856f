//! The interpreter.

use std::collections::HashMap;
use std::rc::Rc;

use super::operators::{binary, index, position, slice, unary};
use super::parse::{Argument, Clause, Comprehension, Definition, Expression, ParameterKind, Statement};
use super::value::{Closure, Heap, Value};
use super::{GvkMatch, functions};

/// The maximum depth of function calls.
const MAX_CALL_DEPTH: usize = 60;

/// What happens after a statement.
enum Flow {
    Next,
    Break,
    Continue,
    Return(Value),
}

type Result<T> = std::result::Result<T, String>;

/// The variables of a function call.
#[derive(Default)]
struct Frame {
    values: Vec<(Rc<str>, Value)>,
    /// The function. `None` for the global scope.
    definition: Option<Rc<Definition>>,
    /// The enclosing frame.
    parent: Option<usize>,
    /// The number of variables before the outermost active comprehension.
    comprehension: Option<usize>,
}

/// A running program.
pub(super) struct Run<'c> {
    pub heap: Heap<'c>,
    pub globals: HashMap<Rc<str>, Value>,
    /// The value of `ctx.resource_list`.
    pub resource_list: Value,
    /// The printed text.
    pub log: String,
    pub gvk_match: GvkMatch,
    frames: Vec<Frame>,
    calls: usize,
}

/// The arguments of a function call.
#[derive(Default)]
pub(super) struct Arguments {
    pub positional: Vec<Value>,
    pub named: Vec<(Rc<str>, Value)>,
}

impl<'c> Run<'c> {
    pub fn new(heap: Heap<'c>) -> Self {
        Self {
            heap,
            globals: HashMap::new(),
            resource_list: Value::None,
            log: String::new(),
            gvk_match: GvkMatch::AnyGroup,
            frames: vec![Frame::default()],
            calls: 0,
        }
    }

    pub fn program(&mut self, program: &[Statement]) -> Result<()> {
        self.block(program, 0).map(drop)
    }

    fn block(&mut self, block: &[Statement], frame: usize) -> Result<Flow> {
        for statement in block {
            match self.statement(statement, frame)? {
                Flow::Next => {}
                flow => return Ok(flow),
            }
        }
        Ok(Flow::Next)
    }

    fn statement(&mut self, statement: &Statement, frame: usize) -> Result<Flow> {
        self.heap.step(1)?;
        match statement {
            Statement::Expression(value) => {
                self.value(value, frame)?;
            }
            Statement::Assign(target, value) => {
                let value = self.value(value, frame)?;
                self.assign(target, value, frame)?;
            }
            Statement::Update(target, operator, value) => self.update(target, operator, value, frame)?,
            Statement::If(condition, block, else_block) => {
                let condition = self.value(condition, frame)?;
                let block = if self.heap.is_true(&condition) { block } else { else_block };
                return self.block(block, frame);
            }
            Statement::For(target, values, block) => return self.repeat(target, values, block, frame),
            Statement::While(condition, block) => loop {
                let condition = self.value(condition, frame)?;
                if !self.heap.is_true(&condition) {
                    break;
                }
                match self.block(block, frame)? {
                    Flow::Break => break,
                    Flow::Return(value) => return Ok(Flow::Return(value)),
                    Flow::Next | Flow::Continue => {}
                }
            },
            Statement::Define(definition) => {
                let function = self.define(definition, frame)?;
                self.set_name(&definition.name, function, frame)?;
            }
            Statement::Return(value) => {
                let value = value.as_ref().map_or(Ok(Value::None), |value| self.value(value, frame))?;
                return Ok(Flow::Return(value));
            }
            Statement::Break => return Ok(Flow::Break),
            Statement::Continue => return Ok(Flow::Continue),
            Statement::Pass => {}
            Statement::Load(module, names) => {
                for (name, local) in names {
                    let value = functions::load(module, name)?;
                    self.set_name(local, value, frame)?;
                }
            }
        }
        Ok(Flow::Next)
    }

    /// Runs a `for` loop.
    fn repeat(
        &mut self,
        target: &Expression,
        values: &Expression,
        block: &[Statement],
        frame: usize,
    ) -> Result<Flow> {
        let values = self.value(values, frame)?;
        let items = self.heap.items(&values)?;
        self.set_iterating(&values, true);
        let mut result = Ok(Flow::Next);
        for (at, mut item) in items.into_iter().enumerate() {
            // The body may replace later items.
            if let Value::List(list) = values
                && let Some(current) = self.heap.lists[list].items.get(at)
            {
                item = current.clone();
            }
            result = self.assign(target, item, frame).and_then(|()| self.block(block, frame));
            match result {
                Ok(Flow::Next | Flow::Continue) => result = Ok(Flow::Next),
                Ok(Flow::Break) => {
                    result = Ok(Flow::Next);
                    break;
                }
                Ok(Flow::Return(_)) | Err(_) => break,
            }
        }
        self.set_iterating(&values, false);
        result
    }

    /// Marks a collection as being iterated over, which prevents changes of its size.
    fn set_iterating(&mut self, values: &Value, iterating: bool) {
        let iterations = match values {
            Value::List(at) => &mut self.heap.lists[*at].iterations,
            Value::Dict(at) | Value::Set(at) => &mut self.heap.dicts[*at].iterations,
            _ => return,
        };
        *iterations = if iterating { *iterations + 1 } else { iterations.saturating_sub(1) };
    }

    fn assign(&mut self, target: &Expression, value: Value, frame: usize) -> Result<()> {
        match target {
            Expression::Name(name, _) => self.set_name(name, value, frame),
            Expression::Index(parts) => {
                let container = self.value(&parts[0], frame)?;
                let at = self.value(&parts[1], frame)?;
                self.set_item(&container, at, value)
            }
            Expression::Tuple(targets) | Expression::List(targets) => {
                let Ok(values) = self.heap.items(&value) else {
                    return Err(format!("got {} in sequence assignment", value.type_name()));
                };
                let (wanted, found) = (targets.len(), values.len());
                if wanted != found {
                    let amount = if found > wanted { "many" } else { "few" };
                    return Err(format!("too {amount} values to unpack (got {found}, want {wanted})"));
                }
                targets.iter().zip(values).try_for_each(|(target, value)| self.assign(target, value, frame))
            }
            Expression::Field(object, name) => {
                let object = self.value(object, frame)?;
                Err(format!("can't assign to .{name} field of {}", object.type_name()))
            }
            _ => Err("can't assign to expression".into()),
        }
    }

    fn update(
        &mut self,
        target: &Expression,
        operator: &'static str,
        value: &Expression,
        frame: usize,
    ) -> Result<()> {
        let (place, old) = match target {
            Expression::Index(parts) => {
                let container = self.value(&parts[0], frame)?;
                let at = self.value(&parts[1], frame)?;
                let old = index(&mut self.heap, &container, &at)?;
                (Some((container, at)), old)
            }
            _ => (None, self.value(target, frame)?),
        };
        let value = self.value(value, frame)?;
        if let (Value::List(list), "+") = (&old, operator) {
            // `+=` changes the list itself, which is visible through all references.
            let items = self.heap.items(&value)?;
            functions::check_not_iterating(self.heap.lists[*list].iterations, "list", "apply += to")?;
            self.heap.lists[*list].items.extend(items);
            return Ok(());
        }
        let new = binary(&mut self.heap, operator, &old, &value)?;
        match place {
            Some((container, at)) => self.set_item(&container, at, new),
            None => self.assign(target, new, frame),
        }
    }

    fn set_item(&mut self, container: &Value, at: Value, value: Value) -> Result<()> {
        match container {
            Value::Dict(dict) => self.heap.insert(*dict, at, value),
            Value::List(list) => {
                let at = position(container, &at, self.heap.lists[*list].items.len())?;
                self.heap.lists[*list].items[at] = value;
                Ok(())
            }
            _ => Err(format!("{} value does not support item assignment", container.type_name())),
        }
    }

    fn set_name(&mut self, name: &Rc<str>, value: Value, frame: usize) -> Result<()> {
        let frame = &mut self.frames[frame];
        if frame.definition.is_none() && frame.comprehension.is_none() {
            self.heap.take(size_of::<(Rc<str>, Value)>())?;
            self.globals.insert(Rc::clone(name), value);
        } else if let Some((_, old)) = frame.values.iter_mut().rev().find(|(other, _)| other == name) {
            *old = value;
        } else {
            frame.values.push((Rc::clone(name), value));
        }
        Ok(())
    }

    fn name(&self, name: &Rc<str>, frame: usize) -> Result<Value> {
        let mut current = Some(frame);
        while let Some(frame) = current.map(|at| &self.frames[at]) {
            if let Some((_, value)) = frame.values.iter().rev().find(|(other, _)| other == name) {
                return Ok(value.clone());
            }
            if frame.definition.as_ref().is_some_and(|definition| definition.locals.contains(name)) {
                return Err(format!("local variable {name} referenced before assignment"));
            }
            current = frame.parent;
        }
        if let Some(value) = self.globals.get(name) {
            return Ok(value.clone());
        }
        if &**name == "ctx" {
            return Ok(Value::Module("ctx"));
        }
        if functions::is_built_in(name) {
            return Ok(Value::BuiltIn(Rc::clone(name)));
        }
        Err(format!("global variable {name} referenced before assignment"))
    }

    fn define(&mut self, definition: &Rc<Definition>, frame: usize) -> Result<Value> {
        let mut defaults = Vec::new();
        for parameter in &definition.parameters {
            defaults.push(parameter.default.as_ref().map(|value| self.value(value, frame)).transpose()?);
        }
        // The variables of a comprehension change, so the function needs copies.
        let scope = match self.frames[frame].comprehension {
            None => frame,
            Some(start) => {
                let values = self.frames[frame].values[start..].to_vec();
                self.frames.push(Frame { values, parent: Some(frame), ..Frame::default() });
                self.frames.len() - 1
            }
        };
        self.heap.take(size_of::<Closure>() + size_of::<Frame>())?;
        self.heap.functions.push(Closure { definition: Rc::clone(definition), defaults, scope: Some(scope) });
        Ok(Value::Function(self.heap.functions.len() - 1))
    }

    fn values(&mut self, expressions: &[Expression], frame: usize) -> Result<Vec<Value>> {
        expressions.iter().map(|expression| self.value(expression, frame)).collect()
    }

    fn value(&mut self, expression: &Expression, frame: usize) -> Result<Value> {
        self.heap.step(1)?;
        match expression {
            Expression::Constant(value) => Ok(value.clone()),
            Expression::Name(name, _) => self.name(name, frame),
            Expression::List(items) => {
                let items = self.values(items, frame)?;
                self.heap.list(items)
            }
            Expression::Tuple(items) => {
                let items = self.values(items, frame)?;
                self.heap.tuple(items)
            }
            Expression::Dict(entries) => self.dict(entries, frame),
            Expression::Unary(operator, operand) => {
                let operand = self.value(operand, frame)?;
                unary(&self.heap, operator, &operand)
            }
            Expression::Binary(operator, operands) => {
                let left = self.value(&operands[0], frame)?;
                if matches!(*operator, "and" | "or") {
                    let decides = self.heap.is_true(&left) == (*operator == "or");
                    return if decides { Ok(left) } else { self.value(&operands[1], frame) };
                }
                let right = self.value(&operands[1], frame)?;
                binary(&mut self.heap, operator, &left, &right)
            }
            Expression::Conditional(parts) => {
                let condition = self.value(&parts[0], frame)?;
                self.value(&parts[if self.heap.is_true(&condition) { 1 } else { 2 }], frame)
            }
            Expression::Field(object, name) => {
                let object = self.value(object, frame)?;
                functions::field(self, &object, name)
            }
            Expression::Index(parts) => {
                let container = self.value(&parts[0], frame)?;
                let at = self.value(&parts[1], frame)?;
                index(&mut self.heap, &container, &at)
            }
            Expression::Slice(container, parts) => self.slice(container, parts, frame),
            Expression::Call(function, arguments) => self.call_expression(function, arguments, frame),
            Expression::Comprehension(comprehension) => self.comprehension(comprehension, frame),
            Expression::Lambda(definition) => self.define(definition, frame),
        }
    }

    fn dict(&mut self, entries: &[(Expression, Expression)], frame: usize) -> Result<Value> {
        let mut values = Vec::with_capacity(entries.len());
        for (key, value) in entries {
            values.push((self.value(key, frame)?, self.value(value, frame)?));
        }
        self.heap.dict(values)
    }

    fn slice(
        &mut self,
        container: &Expression,
        parts: &[Option<Expression>; 3],
        frame: usize,
    ) -> Result<Value> {
        let container = self.value(container, frame)?;
        let mut bounds = [None, None, None];
        for (bound, part) in bounds.iter_mut().zip(parts) {
            *bound = part.as_ref().map(|part| self.value(part, frame)).transpose()?;
        }
        slice(&mut self.heap, &container, &bounds)
    }

    fn call_expression(&mut self, function: &Expression, parts: &[Argument], frame: usize) -> Result<Value> {
        let function = self.value(function, frame)?;
        let mut arguments = Arguments::default();
        for part in parts {
            match part {
                Argument::Positional(value) => arguments.positional.push(self.value(value, frame)?),
                Argument::Named(name, value) => {
                    let value = self.value(value, frame)?;
                    arguments.named.push((Rc::clone(name), value));
                }
                Argument::List(values) => {
                    let values = self.value(values, frame)?;
                    arguments.positional.extend(self.heap.items(&values)?);
                }
                Argument::Dict(values) => {
                    let Value::Dict(dict) = self.value(values, frame)? else {
                        return Err("argument after ** must be a mapping".into());
                    };
                    for (key, value) in &self.heap.dicts[dict].entries {
                        let Value::String(name) = key else {
                            return Err(format!("keywords must be strings, not {}", key.type_name()));
                        };
                        arguments.named.push((Rc::clone(name), value.clone()));
                    }
                }
            }
        }
        self.call(&function, arguments)
    }

    /// Calls any callable value.
    pub fn call(&mut self, function: &Value, arguments: Arguments) -> Result<Value> {
        match function {
            Value::Function(at) => {
                let closure = self.heap.functions[*at].clone();
                self.call_function(&closure, arguments)
            }
            Value::BuiltIn(name) => functions::call(self, name, arguments),
            Value::Method(method) => super::methods::call(self, &method.0, &method.1, arguments),
            _ => Err(format!("invalid call of non-function ({})", function.type_name())),
        }
    }

    fn call_function(&mut self, closure: &Closure, arguments: Arguments) -> Result<Value> {
        if self.calls == MAX_CALL_DEPTH {
            return Err("function calls are nested too deeply".into());
        }
        let values = self.bind(closure, arguments)?;
        let (frame, functions) = (self.frames.len(), self.heap.functions.len());
        let definition = Rc::clone(&closure.definition);
        self.frames.push(Frame {
            values,
            definition: Some(Rc::clone(&definition)),
            parent: closure.scope,
            comprehension: None,
        });
        self.calls += 1;
        let flow = self.block(&definition.body, frame);
        self.calls -= 1;
        if self.heap.functions.len() == functions {
            // No function was created that may still use the variables.
            self.frames.truncate(frame);
        }
        match flow? {
            Flow::Return(value) => Ok(value),
            _ => Ok(Value::None),
        }
    }

    /// Assigns the arguments to the parameters of a function.
    fn bind(&mut self, closure: &Closure, arguments: Arguments) -> Result<Vec<(Rc<str>, Value)>> {
        let Definition { name, parameters, .. } = &*closure.definition;
        let Arguments { positional, mut named } = arguments;
        let count = positional.len();
        let mut positional = positional.into_iter();
        let mut values = Vec::with_capacity(closure.definition.locals.len());
        let mut missing = Vec::new();
        let mut rest = None;
        for (parameter, default) in parameters.iter().zip(&closure.defaults) {
            let value = match parameter.kind {
                ParameterKind::List => self.heap.tuple(positional.by_ref().collect())?,
                ParameterKind::Dict => {
                    rest = Some(Rc::clone(&parameter.name));
                    continue;
                }
                kind => {
                    let by_name = named.iter().position(|(other, _)| *other == parameter.name);
                    let by_name = by_name.map(|at| named.remove(at).1);
                    let by_place = if kind == ParameterKind::Plain { positional.next() } else { None };
                    if by_name.is_some() && by_place.is_some() {
                        let parameter = &parameter.name;
                        return Err(format!("function {name} got multiple values for parameter {parameter}"));
                    }
                    if let Some(value) = by_place.or(by_name).or_else(|| default.clone()) {
                        value
                    } else {
                        missing.push(&*parameter.name);
                        continue;
                    }
                }
            };
            values.push((Rc::clone(&parameter.name), value));
        }
        if positional.next().is_some() {
            let most = parameters.iter().filter(|parameter| parameter.kind == ParameterKind::Plain).count();
            let plural = if most == 1 { "" } else { "s" };
            let limit = if closure.defaults.iter().any(Option::is_some) { "at most " } else { "" };
            return Err(match most {
                0 => format!("function {name} accepts no arguments ({count} given)"),
                _ => format!(
                    "function {name} accepts {limit}{most} positional argument{plural} ({count} given)"
                ),
            });
        }
        if !missing.is_empty() {
            let plural = if missing.len() == 1 { "" } else { "s" };
            let names = missing.join(", ");
            return Err(format!("function {name} missing {} argument{plural} ({names})", missing.len()));
        }
        match rest {
            Some(rest) => {
                let entries = named.into_iter().map(|(name, value)| (Value::String(name), value)).collect();
                values.push((rest, self.heap.dict(entries)?));
            }
            None => {
                if let Some((unknown, _)) = named.first() {
                    return Err(format!("function {name} got an unexpected keyword argument {unknown}"));
                }
            }
        }
        Ok(values)
    }

    fn comprehension(&mut self, comprehension: &Comprehension, frame: usize) -> Result<Value> {
        let start = self.frames[frame].values.len();
        let outer = self.frames[frame].comprehension;
        self.frames[frame].comprehension = outer.or(Some(start));
        let mut entries = Vec::new();
        let result = self.clauses(comprehension, 0, frame, &mut entries);
        self.frames[frame].comprehension = outer;
        self.frames[frame].values.truncate(start);
        result?;
        if comprehension.key.is_some() {
            self.heap.dict(entries)
        } else {
            self.heap.list(entries.into_iter().map(|(_, value)| value).collect())
        }
    }

    fn clauses(
        &mut self,
        comprehension: &Comprehension,
        at: usize,
        frame: usize,
        entries: &mut Vec<(Value, Value)>,
    ) -> Result<()> {
        match comprehension.clauses.get(at) {
            None => {
                let key = comprehension.key.as_ref().map_or(Ok(Value::None), |key| self.value(key, frame))?;
                let value = self.value(&comprehension.value, frame)?;
                self.heap.take(2 * size_of::<Value>())?;
                entries.push((key, value));
                Ok(())
            }
            Some(Clause::If(condition)) => {
                let condition = self.value(condition, frame)?;
                if self.heap.is_true(&condition) {
                    self.clauses(comprehension, at + 1, frame, entries)
                } else {
                    Ok(())
                }
            }
            Some(Clause::For(target, values)) => {
                let values = self.value(values, frame)?;
                let start = self.frames[frame].values.len();
                for item in self.heap.items(&values)? {
                    self.frames[frame].values.truncate(start);
                    self.declare(target, frame);
                    self.assign(target, item, frame)?;
                    self.clauses(comprehension, at + 1, frame, entries)?;
                }
                self.frames[frame].values.truncate(start);
                Ok(())
            }
        }
    }

    /// Declares new variables, which shadow others with the same names.
    fn declare(&mut self, target: &Expression, frame: usize) {
        match target {
            Expression::Name(name, _) => self.frames[frame].values.push((Rc::clone(name), Value::None)),
            Expression::Tuple(items) | Expression::List(items) => {
                for item in items {
                    self.declare(item, frame);
                }
            }
            _ => {}
        }
    }
}
