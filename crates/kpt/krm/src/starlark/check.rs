//! Finds undefined names before a program runs.

use std::collections::HashSet;
use std::rc::Rc;

use super::parse::{Argument, Clause, Definition, Expression, Statement, bound_names, target_names};
use super::scan::SyntaxError;

/// Tracks the names in each scope. The innermost scope is last.
struct Checker<'c> {
    scopes: Vec<HashSet<Rc<str>>>,
    is_built_in: &'c dyn Fn(&str) -> bool,
}

type Checked = Result<(), SyntaxError>;

/// Rejects programs with undefined names.
pub(super) fn check(program: &[Statement], is_built_in: &dyn Fn(&str) -> bool) -> Checked {
    let mut globals = HashSet::new();
    bound_names(program, &mut globals);
    Checker { scopes: vec![globals], is_built_in }.block(program)
}

impl Checker<'_> {
    fn block(&mut self, block: &[Statement]) -> Checked {
        block.iter().try_for_each(|statement| self.statement(statement))
    }

    fn statement(&mut self, statement: &Statement) -> Checked {
        match statement {
            Statement::Expression(value) | Statement::Return(Some(value)) => self.expression(value),
            Statement::Assign(target, value) | Statement::Update(target, _, value) => {
                self.expression(value)?;
                self.expression(target)
            }
            Statement::If(condition, block, else_block) => {
                self.expression(condition)?;
                self.block(block)?;
                self.block(else_block)
            }
            Statement::For(target, values, block) => {
                self.expression(values)?;
                self.expression(target)?;
                self.block(block)
            }
            Statement::While(condition, block) => {
                self.expression(condition)?;
                self.block(block)
            }
            Statement::Define(definition) => self.definition(definition),
            Statement::Return(None)
            | Statement::Break
            | Statement::Continue
            | Statement::Pass
            | Statement::Load(..) => Ok(()),
        }
    }

    fn definition(&mut self, definition: &Definition) -> Checked {
        let defaults = definition.parameters.iter().filter_map(|parameter| parameter.default.as_ref());
        self.expressions(defaults)?;
        self.scopes.push(definition.locals.clone());
        let result = self.block(&definition.body);
        self.scopes.pop();
        result
    }

    fn expressions<'e>(&mut self, values: impl IntoIterator<Item = &'e Expression>) -> Checked {
        values.into_iter().try_for_each(|value| self.expression(value))
    }

    fn expression(&mut self, value: &Expression) -> Checked {
        match value {
            Expression::Constant(_) => Ok(()),
            Expression::Name(name, at) => {
                let is_known =
                    self.scopes.iter().any(|scope| scope.contains(name)) || (self.is_built_in)(name);
                if is_known {
                    Ok(())
                } else {
                    Err(SyntaxError { at: *at, message: format!("undefined: {name}") })
                }
            }
            Expression::List(items) | Expression::Tuple(items) => self.expressions(items),
            Expression::Dict(entries) => {
                self.expressions(entries.iter().flat_map(|(key, value)| [key, value]))
            }
            Expression::Unary(_, operand) | Expression::Field(operand, _) => self.expression(operand),
            Expression::Binary(_, operands) | Expression::Index(operands) => {
                self.expressions(operands.iter())
            }
            Expression::Conditional(parts) => self.expressions(parts.iter()),
            Expression::Slice(operand, parts) => {
                self.expression(operand)?;
                self.expressions(parts.iter().flatten())
            }
            Expression::Call(function, arguments) => {
                self.expression(function)?;
                self.expressions(arguments.iter().map(|argument| match argument {
                    Argument::Positional(value)
                    | Argument::Named(_, value)
                    | Argument::List(value)
                    | Argument::Dict(value) => value,
                }))
            }
            Expression::Comprehension(comprehension) => {
                let depth = self.scopes.len();
                let result = self
                    .clauses(&comprehension.clauses)
                    .and_then(|()| self.expressions(comprehension.key.iter().chain([&comprehension.value])));
                self.scopes.truncate(depth);
                result
            }
            Expression::Lambda(definition) => self.definition(definition),
        }
    }

    /// Checks the clauses of a comprehension. The scopes of their variables remain open.
    fn clauses(&mut self, clauses: &[Clause]) -> Checked {
        for clause in clauses {
            match clause {
                Clause::If(condition) => self.expression(condition)?,
                Clause::For(target, values) => {
                    self.expression(values)?;
                    let mut names = HashSet::new();
                    target_names(target, &mut names);
                    self.scopes.push(names);
                    self.expression(target)?;
                }
            }
        }
        Ok(())
    }
}
