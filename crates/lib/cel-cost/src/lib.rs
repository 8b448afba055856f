//! Limits for CEL rules. They are estimated from the source, because the parser and the evaluator are recursive and
//! cannot be interrupted.

use serde_json::Value;

/// The maximum nesting of an expression, as in kube-apiserver.
const MAX_DEPTH: usize = 250;
/// The maximum length of a rule in characters, as in kube-apiserver.
const MAX_LENGTH: usize = 100_000;
/// The maximum cost of all rules of one object, similar to kube-apiserver.
pub const BUDGET: u64 = 10_000_000;

/// The cost of an evaluation without any steps.
const BASE_COST: u64 = 100;

/// The macros that evaluate an expression for every entry of a list or map.
const LOOPS: [&str; 8] =
    ["all", "exists", "exists_one", "existsOne", "map", "filter", "transformList", "transformMap"];

/// An estimate of an expression: its nesting, and how often its steps run.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Complexity {
    depth: usize,
    /// The number of steps with constant cost, by the number of loops around them.
    constant: Vec<u32>,
    /// The number of steps whose cost can grow with their operands, by the number of loops around them.
    linear: Vec<u32>,
    /// The maximum number of entries in list and map literals.
    literals: usize,
    /// The number of calls to `flatten`.
    flattens: u32,
    /// Whether strings are split into lists.
    splits: bool,
}

/// The size of the values that a rule gets.
#[derive(Debug, Default, Clone, Copy)]
pub struct Size {
    /// The number of entries in the largest list or map.
    entries: usize,
    /// The size of the longest string, in bytes.
    text: usize,
}

impl Size {
    /// Grows to the size of `value`.
    pub fn add(&mut self, value: &Value) {
        match value {
            Value::String(text) => self.text = self.text.max(text.len()),
            Value::Array(list) => {
                self.entries = self.entries.max(list.len());
                for child in list {
                    self.add(child);
                }
            }
            Value::Object(map) => {
                self.entries = self.entries.max(map.len());
                for child in map.values() {
                    self.add(child);
                }
            }
            _ => {}
        }
    }
}

/// An open bracket.
#[derive(Debug, Default)]
struct Level {
    /// The number of operators since the last `&&`, `||` or comma. Each one nests its left operand.
    chain: usize,
    /// The number of `&&` and `||` since the last comma. The parser balances these.
    logic: usize,
    /// The number of `?:` since the last comma. These nest to the right.
    conditions: usize,
    is_loop: bool,
}

impl Level {
    fn depth(&self) -> usize {
        let logic = (usize::BITS - self.logic.leading_zeros()) as usize;
        self.chain + logic + self.conditions + 1
    }
}

impl Complexity {
    /// Estimates an expression.
    ///
    /// # Errors
    /// A message for the client if the expression exceeds the limits.
    pub fn of(source: &str) -> Result<Self, String> {
        let length = source.chars().count();
        if length > MAX_LENGTH {
            return Err(format!(
                "expression code point size exceeds limit: size: {length}, limit {MAX_LENGTH}"
            ));
        }
        let mut complexity = Self::default();
        let mut levels = vec![Level::default()];
        // The total depth and number of loops, without the innermost level.
        let (mut outer, mut loops) = (0, 0);
        let mut tokens = Tokens(source).peekable();
        let mut before = "";
        while let Some(token) = tokens.next() {
            let Some(level) = levels.last_mut() else { break };
            match token {
                "(" | "[" | "{" => {
                    let is_loop = token == "(" && LOOPS.contains(&before);
                    if token == "(" && is_word(before) && !is_loop && before != "has" {
                        count(&mut complexity.linear, loops);
                    }
                    outer += level.depth();
                    loops += usize::from(is_loop);
                    levels.push(Level { is_loop, ..Level::default() });
                }
                ")" | "]" | "}" => {
                    if levels.len() > 1
                        && let Some(closed) = levels.pop()
                        && let Some(level) = levels.last_mut()
                    {
                        loops -= usize::from(closed.is_loop);
                        outer -= level.depth();
                        level.chain += 1;
                    }
                }
                "," => {
                    (level.chain, level.logic, level.conditions) = (0, 0, 0);
                    complexity.literals += 1;
                }
                "&&" | "||" => {
                    level.chain = 0;
                    level.logic += 1;
                    count(&mut complexity.constant, loops);
                }
                "?" => {
                    level.conditions += 1;
                    count(&mut complexity.constant, loops);
                }
                "in" | "+" | "==" | "!=" => {
                    level.chain += 1;
                    count(&mut complexity.linear, loops);
                }
                "flatten" => complexity.flattens += 1,
                "split" | "findAll" => complexity.splits = true,
                "range" if tokens.peek() == Some(&"(") => {
                    return Err("lists.range is not supported".to_owned());
                }
                word if is_word(word) => count(&mut complexity.constant, loops),
                ":" | "\"" => {}
                _ => {
                    level.chain += 1;
                    count(&mut complexity.constant, loops);
                }
            }
            before = token;
            complexity.depth = complexity.depth.max(outer + levels.last().map_or(0, Level::depth));
            if complexity.depth > MAX_DEPTH {
                return Err(format!("expression recursion limit exceeded: {MAX_DEPTH}"));
            }
        }
        Ok(complexity)
    }

    /// Adds an expression that runs after this one.
    pub fn add(&mut self, other: &Self) {
        self.depth = self.depth.max(other.depth);
        for (own, other) in [(&mut self.constant, &other.constant), (&mut self.linear, &other.linear)] {
            own.resize(own.len().max(other.len()), 0);
            own.iter_mut().zip(other).for_each(|(own, other)| *own += other);
        }
        self.literals = self.literals.max(other.literals);
        self.flattens = self.flattens.max(other.flattens);
        self.splits |= other.splits;
    }

    /// The maximum cost of one evaluation, roughly in steps.
    pub fn cost(&self, size: Size) -> u64 {
        let wide = |n: usize| u64::try_from(n).unwrap_or(u64::MAX);
        let mut entries = wide(size.entries.max(self.literals)).max(1);
        if self.splits {
            entries = entries.max(wide(size.text));
        }
        let entries = entries.saturating_pow(self.flattens + 1);
        let linear_cost = (wide(size.text).saturating_add(entries) / 100).saturating_add(1);
        let sum = |steps: &[u32], cost: u64| {
            steps.iter().enumerate().fold(0_u64, |sum, (loops, steps)| {
                let runs = entries.saturating_pow(u32::try_from(loops).unwrap_or(u32::MAX));
                sum.saturating_add(runs.saturating_mul(u64::from(*steps)).saturating_mul(cost))
            })
        };
        sum(&self.constant, 1).saturating_add(sum(&self.linear, linear_cost)).saturating_add(BASE_COST)
    }

    /// Runs the parser with a sufficiently large stack.
    pub fn with_parser_stack<R>(&self, parse: impl FnOnce() -> R) -> R {
        with_stack((self.depth + 4) * PARSER_FRAME, parse)
    }

    /// Runs the evaluator with a sufficiently large stack.
    pub fn with_evaluator_stack<R>(&self, evaluate: impl FnOnce() -> R) -> R {
        with_stack((self.depth + 4) * EVALUATOR_FRAME + CONVERSION, evaluate)
    }
}

/// Debug builds need several times as much stack.
const BUILD_FACTOR: usize = if cfg!(debug_assertions) { 4 } else { 1 };
/// The stack that the parser needs for one level of an expression, in bytes: about twice the measured maximum.
const PARSER_FRAME: usize = BUILD_FACTOR * 96 * 1024;
/// The same for the evaluator.
const EVALUATOR_FRAME: usize = BUILD_FACTOR * 24 * 1024;
/// The stack for the conversion of the deepest possible value for the evaluator.
const CONVERSION: usize = BUILD_FACTOR * 128 * 1024;

fn with_stack<R>(bytes: usize, run: impl FnOnce() -> R) -> R {
    stacker::maybe_grow(bytes, bytes, run)
}

fn count(steps: &mut Vec<u32>, loops: usize) {
    if steps.len() <= loops {
        steps.resize(loops + 1, 0);
    }
    steps[loops] += 1;
}

fn is_word(token: &str) -> bool {
    token.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '_')
}

/// The words, brackets and operators of an expression. A string becomes a single quote character, and comments are
/// skipped.
struct Tokens<'a>(&'a str);

impl<'a> Iterator for Tokens<'a> {
    type Item = &'a str;

    fn next(&mut self) -> Option<&'a str> {
        loop {
            self.0 = self.0.trim_start();
            match self.0.strip_prefix("//") {
                Some(comment) => self.0 = comment.split_once('\n').map_or("", |(_, rest)| rest),
                None => break,
            }
        }
        let first = self.0.chars().next()?;
        let word = self.0.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(self.0.len());
        let prefix = word <= 2 && self.0[..word].chars().all(|c| matches!(c, 'r' | 'R' | 'b' | 'B'));
        if prefix && self.0[word..].starts_with(['"', '\'']) {
            let raw = self.0[..word].contains(['r', 'R']);
            self.0 = skip_string(&self.0[word..], raw);
            return Some("\"");
        }
        let length = match first {
            _ if word > 0 => word,
            '(' | ')' | '[' | ']' | '{' | '}' | ',' | '.' | '?' | ':' => 1,
            _ => {
                let operator = |c: char| !"+-*/%<>=!&|".contains(c);
                self.0.find(operator).filter(|end| *end > 0).unwrap_or(first.len_utf8())
            }
        };
        let (token, rest) = self.0.split_at(length);
        self.0 = rest;
        Some(token)
    }
}

/// Skips the string literal at the beginning of `source`.
fn skip_string(source: &str, raw: bool) -> &str {
    let quote = &source[..1];
    let long = quote.repeat(3);
    let end = if source.starts_with(&long) { &*long } else { quote };
    let mut rest = &source[end.len()..];
    while !rest.is_empty() {
        if let Some(after) = rest.strip_prefix(end) {
            return after;
        }
        let mut chars = rest.chars();
        if chars.next() == Some('\\') && !raw {
            chars.next();
        }
        rest = chars.as_str();
    }
    rest
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn depth(source: &str) -> usize {
        Complexity::of(source).unwrap().depth
    }

    #[test]
    fn the_depth_of_an_expression_is_never_underestimated() {
        let table = [
            ("true", 1),
            ("((true))", 3),
            ("[[1]]", 3),
            ("1 + 1 + 1", 3),
            ("a.b.c", 3),
            ("a && b && c && d", 3),
            ("a.b == 1 && c.d == 2", 4),
            ("f(a, b + c, d)", 3),
            ("a ? b : c ? d : e", 3),
            (r#""((((" + '((('"#, 2),
            (r#"r"\" + '\'(('"#, 2),
            (r#""""a"((""" == b"#, 2),
            ("a // ((((\n + b", 2),
            ("!!!!a", 2),
        ];
        for (source, expected) in table {
            assert!(depth(source) >= expected, "{source}: {}", depth(source));
            assert!(depth(source) <= expected + 2, "{source}: {}", depth(source));
        }
    }

    #[test]
    fn rules_that_kube_apiserver_accepts_are_within_the_limits_and_larger_ones_are_not() {
        let pairs = |n: usize, open: &str, close: &str| format!("{}true{}", open.repeat(n), close.repeat(n));
        for fine in [
            pairs(240, "(", ")"),
            pairs(240, "[", "]"),
            vec!["1"; 240].join("+"),
            vec!["true"; 10_000].join(" || "),
            format!("self{}", ".trim".repeat(240)),
            format!("size(\"{}\")", "(".repeat(99_000)),
            "a == 1 && ".repeat(5_000) + "true",
        ] {
            assert!(Complexity::of(&fine).is_ok(), "{}", &fine[..20]);
        }
        for wrong in [
            pairs(260, "(", ")"),
            pairs(260, "[", "]"),
            vec!["1"; 260].join("+"),
            format!("self{}", ".trim()".repeat(260)),
            "true ? true : ".repeat(260) + "true",
            format!("size(\"{}\")", "x".repeat(100_000)),
            "lists.range(1000000000).size() > 0".to_owned(),
        ] {
            assert!(Complexity::of(&wrong).is_err(), "{}", &wrong[..20]);
        }
    }

    #[test]
    fn the_cost_grows_with_loops_and_with_the_size_of_the_value() {
        let cost = |source: &str, value: &Value| {
            let mut size = Size::default();
            size.add(value);
            Complexity::of(source).unwrap().cost(size)
        };
        let list = |n: usize| json!({ "l": vec![1; n] });
        let thrice = "self.l.all(a, self.l.all(b, self.l.all(c, a + b + c >= 0)))";
        assert!(cost(thrice, &list(600)) > BUDGET);
        assert!(cost(thrice, &list(50)) < BUDGET);
        let twice = "self.l.all(a, self.l.exists_one(b, a.name == b.name))";
        assert!(cost(twice, &list(500)) < BUDGET);
        assert!(cost(twice, &list(5_000)) > BUDGET);
        let once = "self.l.all(a, a >= 0) && self.l.exists(a, a == 1)";
        assert!(cost(once, &list(100_000)) < BUDGET * 30);
        assert!(
            cost(
                "self.t.split('').map(a, self.t.split('')).flatten().size() > 0",
                &json!({ "t": "x".repeat(9_000) })
            ) > BUDGET
        );
        assert!(
            cost("self.name.startsWith('a') && self.size <= 3", &json!({ "name": "x", "size": 3 }))
                < 2 * BASE_COST
        );
    }
}
