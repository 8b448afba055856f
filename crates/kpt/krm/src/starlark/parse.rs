//! The parser.

use std::collections::HashSet;
use std::rc::Rc;

use super::scan::{Position, SyntaxError, Token, scan};
use super::value::Value;

/// The maximum nesting depth of expressions and blocks.
const MAX_DEPTH: usize = 50;

#[derive(Debug)]
pub(super) enum Expression {
    Constant(Value),
    Name(Rc<str>, Position),
    List(Vec<Expression>),
    Tuple(Vec<Expression>),
    Dict(Vec<(Expression, Expression)>),
    Unary(&'static str, Box<Expression>),
    Binary(&'static str, Box<[Expression; 2]>),
    /// The condition, the value if it is true, and the value if it is false.
    Conditional(Box<[Expression; 3]>),
    Field(Box<Expression>, Rc<str>),
    Index(Box<[Expression; 2]>),
    Slice(Box<Expression>, Box<[Option<Expression>; 3]>),
    Call(Box<Expression>, Vec<Argument>),
    Comprehension(Box<Comprehension>),
    Lambda(Rc<Definition>),
}

#[derive(Debug)]
pub(super) struct Comprehension {
    /// The key, in a dictionary comprehension.
    pub key: Option<Expression>,
    pub value: Expression,
    pub clauses: Vec<Clause>,
}

#[derive(Debug)]
pub(super) enum Clause {
    For(Expression, Expression),
    If(Expression),
}

#[derive(Debug)]
pub(super) enum Argument {
    Positional(Expression),
    Named(Rc<str>, Expression),
    /// `*arguments`
    List(Expression),
    /// `**arguments`
    Dict(Expression),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ParameterKind {
    Plain,
    /// After a `*`.
    NamedOnly,
    /// `*rest`
    List,
    /// `**rest`
    Dict,
}

#[derive(Debug)]
pub(super) struct Parameter {
    pub name: Rc<str>,
    pub kind: ParameterKind,
    pub default: Option<Expression>,
}

/// A function definition.
#[derive(Debug)]
pub(super) struct Definition {
    pub name: Rc<str>,
    pub parameters: Vec<Parameter>,
    pub body: Vec<Statement>,
    /// The parameters and all names that the body assigns.
    pub locals: HashSet<Rc<str>>,
}

#[derive(Debug)]
pub(super) enum Statement {
    Expression(Expression),
    Assign(Expression, Expression),
    /// `target operator= value`
    Update(Expression, &'static str, Expression),
    If(Expression, Vec<Statement>, Vec<Statement>),
    For(Expression, Expression, Vec<Statement>),
    While(Expression, Vec<Statement>),
    Define(Rc<Definition>),
    Return(Option<Expression>),
    Break,
    Continue,
    Pass,
    /// The module, and pairs of exported and local names.
    Load(Rc<str>, Vec<(Rc<str>, Rc<str>)>),
}

struct Parser {
    tokens: std::iter::Peekable<std::vec::IntoIter<(Token, Position)>>,
    depth: usize,
    /// The number of surrounding loops.
    loops: usize,
    in_function: bool,
}

type Parsed<T> = Result<T, SyntaxError>;

/// Parses a program.
pub(super) fn parse(text: &str) -> Parsed<Vec<Statement>> {
    let tokens = scan(text)?.into_iter().peekable();
    let mut parser = Parser { tokens, depth: 0, loops: 0, in_function: false };
    let mut program = Vec::new();
    while *parser.peek() != Token::End {
        if !parser.take(&Token::Newline) {
            parser.statement(&mut program)?;
        }
    }
    Ok(program)
}

/// Binary operators by precedence, lowest first.
const LEVELS: [&[&str]; 9] = [
    &["or"],
    &["and"],
    &["==", "!=", "<", ">", "<=", ">=", "in", "not in"],
    &["|"],
    &["^"],
    &["&"],
    &["<<", ">>"],
    &["+", "-"],
    &["*", "/", "//", "%"],
];
const COMPARISONS: usize = 2;

impl Parser {
    fn peek(&mut self) -> &Token {
        self.tokens.peek().map_or(&Token::End, |(token, _)| token)
    }

    fn position(&mut self) -> Position {
        self.tokens.peek().map(|(_, at)| *at).unwrap_or_default()
    }

    fn next(&mut self) -> Token {
        self.tokens.next().map_or(Token::End, |(token, _)| token)
    }

    fn error<T>(&mut self, message: impl Into<String>) -> Parsed<T> {
        Err(SyntaxError { at: self.position(), message: message.into() })
    }

    fn unexpected<T>(&mut self, wanted: &str) -> Parsed<T> {
        let message = format!("got {}, want {wanted}", self.peek());
        self.error(message)
    }

    fn take(&mut self, token: &Token) -> bool {
        let found = self.peek() == token;
        if found {
            self.next();
        }
        found
    }

    fn symbol(&mut self, sign: &'static str) -> bool {
        self.take(&Token::Symbol(sign))
    }

    fn keyword(&mut self, word: &'static str) -> bool {
        self.take(&Token::Keyword(word))
    }

    fn expect(&mut self, token: &Token) -> Parsed<()> {
        if self.take(token) { Ok(()) } else { self.unexpected(&token.to_string()) }
    }

    fn name(&mut self) -> Parsed<Rc<str>> {
        let Token::Name(name) = self.peek() else { return self.unexpected("identifier") };
        let name = Rc::from(name.as_str());
        self.next();
        Ok(name)
    }

    /// Parses a nested element and checks the depth.
    fn nested<T>(&mut self, inner: impl FnOnce(&mut Self) -> Parsed<T>) -> Parsed<T> {
        if self.depth == MAX_DEPTH {
            return self.error("the program is nested too deeply");
        }
        self.depth += 1;
        let result = inner(self);
        self.depth -= 1;
        result
    }

    fn statement(&mut self, block: &mut Vec<Statement>) -> Parsed<()> {
        let statement = match self.peek() {
            Token::Keyword("def") => self.definition()?,
            Token::Keyword("if") => {
                self.next();
                self.condition()?
            }
            Token::Keyword("for") => {
                self.next();
                let target = self.targets()?;
                self.expect(&Token::Keyword("in"))?;
                let values = self.expressions()?;
                Statement::For(target, values, self.body()?)
            }
            Token::Keyword("while") => {
                self.next();
                let condition = self.test()?;
                Statement::While(condition, self.body()?)
            }
            _ => return self.simple_statements(block),
        };
        block.push(statement);
        Ok(())
    }

    fn simple_statements(&mut self, block: &mut Vec<Statement>) -> Parsed<()> {
        loop {
            let statement = self.simple_statement()?;
            block.push(statement);
            if self.take(&Token::Newline) || *self.peek() == Token::End {
                return Ok(());
            }
            if !self.symbol(";") {
                return self.unexpected("newline");
            }
            if self.take(&Token::Newline) {
                return Ok(());
            }
        }
    }

    fn simple_statement(&mut self) -> Parsed<Statement> {
        let word = match self.peek() {
            Token::Keyword(word) => *word,
            _ => "",
        };
        match word {
            "return" => {
                if !self.in_function {
                    return self.error("return statement not within a function");
                }
                self.next();
                let is_empty = matches!(self.peek(), Token::Newline | Token::End | Token::Symbol(";"));
                Ok(Statement::Return(if is_empty { None } else { Some(self.expressions()?) }))
            }
            "break" | "continue" => {
                if self.loops == 0 {
                    return self.error(format!("{word} not in a loop"));
                }
                self.next();
                Ok(if word == "break" { Statement::Break } else { Statement::Continue })
            }
            "pass" => {
                self.next();
                Ok(Statement::Pass)
            }
            "load" => self.load(),
            _ => {
                let at = self.position();
                let first = self.expressions()?;
                let operator = match self.peek() {
                    Token::Symbol(sign) if sign.ends_with('=') && !COMPARISONS_WITH_EQUALS.contains(sign) => {
                        *sign
                    }
                    _ => return Ok(Statement::Expression(first)),
                };
                self.next();
                let value = self.expressions()?;
                let is_update = operator != "=";
                check_target(&first, is_update).map_err(|message| SyntaxError { at, message })?;
                Ok(match operator.strip_suffix('=') {
                    Some("") | None => Statement::Assign(first, value),
                    Some(operator) => {
                        let known = LEVELS.iter().copied().flatten().find(|known| **known == operator);
                        Statement::Update(first, known.copied().unwrap_or_default(), value)
                    }
                })
            }
        }
    }

    fn load(&mut self) -> Parsed<Statement> {
        self.next();
        self.expect(&Token::Symbol("("))?;
        let text = |parser: &mut Self, wanted: &str| match parser.peek().clone() {
            Token::String(text) => {
                parser.next();
                Ok(Rc::from(text))
            }
            _ => parser.error(wanted),
        };
        let module = text(self, "first operand of load statement must be a string literal")?;
        let mut names = Vec::new();
        while self.symbol(",") && *self.peek() != Token::Symbol(")") {
            let local = if matches!(self.peek(), Token::Name(_)) { Some(self.name()?) } else { None };
            if local.is_some() {
                self.expect(&Token::Symbol("="))?;
            }
            let original = text(self, "load operand must be \"name\" or localname=\"name\"")?;
            names.push((Rc::clone(&original), local.unwrap_or(original)));
        }
        self.expect(&Token::Symbol(")"))?;
        Ok(Statement::Load(module, names))
    }

    fn definition(&mut self) -> Parsed<Statement> {
        self.next();
        let name = self.name()?;
        self.expect(&Token::Symbol("("))?;
        let parameters = self.parameters(&Token::Symbol(")"))?;
        self.expect(&Token::Symbol(")"))?;
        let (loops, in_function) =
            (std::mem::take(&mut self.loops), std::mem::replace(&mut self.in_function, true));
        let body = self.block()?;
        (self.loops, self.in_function) = (loops, in_function);
        Ok(Statement::Define(Rc::new(Definition::new(name, parameters, body))))
    }

    fn parameters(&mut self, end: &Token) -> Parsed<Vec<Parameter>> {
        let mut parameters: Vec<Parameter> = Vec::new();
        let mut kind = ParameterKind::Plain;
        while self.peek() != end {
            if self.symbol("**") {
                parameters.push(Parameter { name: self.name()?, kind: ParameterKind::Dict, default: None });
            } else if self.symbol("*") {
                kind = ParameterKind::NamedOnly;
                if *self.peek() != Token::Symbol(",") {
                    parameters.push(Parameter {
                        name: self.name()?,
                        kind: ParameterKind::List,
                        default: None,
                    });
                }
            } else {
                let name = self.name()?;
                let default = if self.symbol("=") { Some(self.test()?) } else { None };
                let after_optional = parameters.last().is_some_and(|last| last.default.is_some());
                if default.is_none() && after_optional && kind == ParameterKind::Plain {
                    return self.error("required parameter may not follow optional");
                }
                if parameters.iter().any(|parameter| parameter.name == name) {
                    return self.error(format!("duplicate parameter: {name}"));
                }
                parameters.push(Parameter { name, kind, default });
            }
            if !self.symbol(",") {
                break;
            }
        }
        Ok(parameters)
    }

    fn condition(&mut self) -> Parsed<Statement> {
        let condition = self.test()?;
        let block = self.block()?;
        let else_block = if self.keyword("elif") {
            vec![self.nested(Self::condition)?]
        } else if self.keyword("else") {
            self.block()?
        } else {
            Vec::new()
        };
        Ok(Statement::If(condition, block, else_block))
    }

    /// Parses the body of a loop.
    fn body(&mut self) -> Parsed<Vec<Statement>> {
        self.loops += 1;
        let block = self.block();
        self.loops -= 1;
        block
    }

    fn block(&mut self) -> Parsed<Vec<Statement>> {
        self.expect(&Token::Symbol(":"))?;
        let mut block = Vec::new();
        if !self.take(&Token::Newline) {
            self.simple_statements(&mut block)?;
            return Ok(block);
        }
        self.expect(&Token::Indent)?;
        self.nested(|parser| {
            while !parser.take(&Token::Outdent) {
                if *parser.peek() == Token::End {
                    return parser.unexpected("outdent");
                }
                parser.statement(&mut block)?;
            }
            Ok(())
        })?;
        Ok(block)
    }

    /// Parses an expression, or a tuple without parentheses.
    fn expressions(&mut self) -> Parsed<Expression> {
        let first = self.test()?;
        if *self.peek() != Token::Symbol(",") {
            return Ok(first);
        }
        let mut items = vec![first];
        while self.symbol(",") {
            if matches!(self.peek(), Token::Newline | Token::End | Token::Symbol(")" | "=" | ";")) {
                break;
            }
            items.push(self.test()?);
        }
        Ok(Expression::Tuple(items))
    }

    /// Parses the variables of a loop.
    fn targets(&mut self) -> Parsed<Expression> {
        let at = self.position();
        let first = self.primary_with_suffix()?;
        let mut items = vec![first];
        let mut is_tuple = false;
        while self.symbol(",") {
            is_tuple = true;
            if *self.peek() == Token::Keyword("in") {
                break;
            }
            items.push(self.primary_with_suffix()?);
        }
        let target = if is_tuple { Expression::Tuple(items) } else { items.remove(0) };
        check_target(&target, false).map_err(|message| SyntaxError { at, message })?;
        Ok(target)
    }

    fn test(&mut self) -> Parsed<Expression> {
        self.nested(|parser| {
            if parser.keyword("lambda") {
                let parameters = parser.parameters(&Token::Symbol(":"))?;
                parser.expect(&Token::Symbol(":"))?;
                let body = vec![Statement::Return(Some(parser.test()?))];
                return Ok(Expression::Lambda(Rc::new(Definition::new("lambda".into(), parameters, body))));
            }
            let value = parser.binary(0)?;
            if !parser.keyword("if") {
                return Ok(value);
            }
            let condition = parser.binary(0)?;
            if !parser.keyword("else") {
                return parser.error("conditional expression without else clause");
            }
            Ok(Expression::Conditional(Box::new([condition, value, parser.test()?])))
        })
    }

    fn operator(&mut self, level: usize) -> Option<&'static str> {
        let found = match self.peek() {
            Token::Symbol(sign) | Token::Keyword(sign) => *sign,
            _ => return None,
        };
        if found == "not" && level == COMPARISONS {
            return Some("not in");
        }
        LEVELS[level].iter().copied().find(|operator| *operator == found)
    }

    fn binary(&mut self, level: usize) -> Parsed<Expression> {
        if level == LEVELS.len() {
            return self.unary();
        }
        if level == COMPARISONS && self.keyword("not") {
            let operand = self.nested(|parser| parser.binary(COMPARISONS))?;
            return Ok(Expression::Unary("not", Box::new(operand)));
        }
        let mut left = self.binary(level + 1)?;
        let mut count = 0;
        while let Some(operator) = self.operator(level) {
            if level == COMPARISONS && count > 0 {
                return self.error(format!("{operator} does not associate with {operator} (use parens)"));
            }
            self.next();
            if operator == "not in" {
                self.expect(&Token::Keyword("in"))?;
            }
            count += 1;
            if count > MAX_DEPTH * 4 {
                return self.error("the expression is too long");
            }
            let right = self.binary(level + 1)?;
            left = Expression::Binary(operator, Box::new([left, right]));
        }
        Ok(left)
    }

    fn unary(&mut self) -> Parsed<Expression> {
        for sign in ["-", "+", "~"] {
            if self.symbol(sign) {
                return Ok(Expression::Unary(sign, Box::new(self.nested(Self::unary)?)));
            }
        }
        self.primary_with_suffix()
    }

    fn primary_with_suffix(&mut self) -> Parsed<Expression> {
        let mut value = self.primary()?;
        let mut count = 0;
        loop {
            count += 1;
            if count > MAX_DEPTH * 2 {
                return self.error("the expression is too long");
            }
            value = if self.symbol(".") {
                Expression::Field(Box::new(value), self.name()?)
            } else if self.symbol("(") {
                Expression::Call(Box::new(value), self.arguments()?)
            } else if self.symbol("[") {
                self.index(value)?
            } else {
                return Ok(value);
            };
        }
    }

    fn arguments(&mut self) -> Parsed<Vec<Argument>> {
        let mut arguments = Vec::new();
        while !self.symbol(")") {
            arguments.push(if self.symbol("**") {
                Argument::Dict(self.test()?)
            } else if self.symbol("*") {
                Argument::List(self.test()?)
            } else {
                match self.test()? {
                    Expression::Name(name, _) if self.symbol("=") => Argument::Named(name, self.test()?),
                    _ if *self.peek() == Token::Symbol("=") => {
                        return self.error("keyword argument must have form name=expr");
                    }
                    value => {
                        if matches!(arguments.last(), Some(Argument::Named(..))) {
                            return self.error("positional argument may not follow named");
                        }
                        Argument::Positional(value)
                    }
                }
            });
            if !self.symbol(",") && *self.peek() != Token::Symbol(")") {
                return self.unexpected("')'");
            }
        }
        Ok(arguments)
    }

    fn index(&mut self, value: Expression) -> Parsed<Expression> {
        let mut parts = [None, None, None];
        let mut count = 0;
        loop {
            if !matches!(self.peek(), Token::Symbol(":" | "]")) {
                parts[count] = Some(self.expressions()?);
            }
            if count == 2 || !self.symbol(":") {
                break;
            }
            count += 1;
        }
        self.expect(&Token::Symbol("]"))?;
        match (count, parts) {
            (0, [Some(index), ..]) => Ok(Expression::Index(Box::new([value, index]))),
            (0, _) => self.unexpected("primary expression"),
            (_, parts) => Ok(Expression::Slice(Box::new(value), Box::new(parts))),
        }
    }

    fn primary(&mut self) -> Parsed<Expression> {
        let at = self.position();
        match self.peek() {
            Token::Name(_)
            | Token::Int(_)
            | Token::Float(_)
            | Token::String(_)
            | Token::Symbol("(" | "[" | "{") => {}
            _ => return self.unexpected("primary expression"),
        }
        match self.next() {
            Token::Name(name) => Ok(match &*name {
                "None" => Expression::Constant(Value::None),
                "True" => Expression::Constant(Value::Bool(true)),
                "False" => Expression::Constant(Value::Bool(false)),
                _ => Expression::Name(name.into(), at),
            }),
            Token::Int(value) => Ok(Expression::Constant(Value::Int(value))),
            Token::Float(value) => Ok(Expression::Constant(Value::Float(value))),
            Token::String(text) => Ok(Expression::Constant(Value::String(text.into()))),
            Token::Symbol("(") => {
                if self.symbol(")") {
                    return Ok(Expression::Tuple(Vec::new()));
                }
                let value = self.expressions()?;
                self.expect(&Token::Symbol(")"))?;
                Ok(value)
            }
            Token::Symbol("[") => {
                if self.symbol("]") {
                    return Ok(Expression::List(Vec::new()));
                }
                let first = self.test()?;
                if *self.peek() == Token::Keyword("for") {
                    return self.comprehension(None, first, "]");
                }
                let mut items = vec![first];
                while self.symbol(",") && *self.peek() != Token::Symbol("]") {
                    items.push(self.test()?);
                }
                self.close("]")?;
                Ok(Expression::List(items))
            }
            _ => self.dict(),
        }
    }

    fn close(&mut self, end: &'static str) -> Parsed<()> {
        if self.symbol(end) { Ok(()) } else { self.unexpected(&format!("'{end}', for, or if")) }
    }

    fn dict(&mut self) -> Parsed<Expression> {
        let mut entries = Vec::new();
        while !self.symbol("}") {
            let key = self.test()?;
            self.expect(&Token::Symbol(":"))?;
            let value = self.test()?;
            if entries.is_empty() && *self.peek() == Token::Keyword("for") {
                return self.comprehension(Some(key), value, "}");
            }
            entries.push((key, value));
            if !self.symbol(",") {
                self.close("}")?;
                break;
            }
        }
        Ok(Expression::Dict(entries))
    }

    fn comprehension(
        &mut self,
        key: Option<Expression>,
        value: Expression,
        end: &'static str,
    ) -> Parsed<Expression> {
        let mut clauses = Vec::new();
        while !self.symbol(end) {
            if self.keyword("for") {
                let target = self.targets()?;
                self.expect(&Token::Keyword("in"))?;
                clauses.push(Clause::For(target, self.binary(0)?));
            } else if self.keyword("if") {
                clauses.push(Clause::If(self.binary(0)?));
            } else {
                return self.unexpected(&format!("'{end}', for, or if"));
            }
        }
        Ok(Expression::Comprehension(Box::new(Comprehension { key, value, clauses })))
    }
}

/// Operators that end with `=`, but are not assignments.
const COMPARISONS_WITH_EQUALS: [&str; 4] = ["==", "!=", "<=", ">="];

fn check_target(target: &Expression, is_update: bool) -> Result<(), String> {
    match target {
        Expression::Name(..) | Expression::Index(_) | Expression::Field(..) => Ok(()),
        Expression::Tuple(_) if is_update => Err("can't use tuple expression in augmented assignment".into()),
        Expression::List(_) if is_update => Err("can't use list expression in augmented assignment".into()),
        Expression::Tuple(items) | Expression::List(items) => {
            items.iter().try_for_each(|item| check_target(item, false))
        }
        _ => Err("can't assign to expression".into()),
    }
}

impl Definition {
    fn new(name: Rc<str>, parameters: Vec<Parameter>, body: Vec<Statement>) -> Self {
        let mut locals = parameters.iter().map(|parameter| Rc::clone(&parameter.name)).collect();
        bound_names(&body, &mut locals);
        Self { name, parameters, body, locals }
    }
}

/// Collects the names that a block defines.
pub(super) fn bound_names(block: &[Statement], names: &mut HashSet<Rc<str>>) {
    for statement in block {
        match statement {
            Statement::Assign(target, _) | Statement::Update(target, ..) => target_names(target, names),
            Statement::For(target, _, block) => {
                target_names(target, names);
                bound_names(block, names);
            }
            Statement::If(_, block, else_block) => {
                bound_names(block, names);
                bound_names(else_block, names);
            }
            Statement::While(_, block) => bound_names(block, names),
            Statement::Define(definition) => {
                names.insert(Rc::clone(&definition.name));
            }
            Statement::Load(_, loaded) => names.extend(loaded.iter().map(|(_, local)| Rc::clone(local))),
            _ => {}
        }
    }
}

/// Collects the names in the target of an assignment or loop.
pub(super) fn target_names(target: &Expression, names: &mut HashSet<Rc<str>>) {
    match target {
        Expression::Name(name, _) => {
            names.insert(Rc::clone(name));
        }
        Expression::Tuple(items) | Expression::List(items) => {
            for item in items {
                target_names(item, names);
            }
        }
        _ => {}
    }
}
