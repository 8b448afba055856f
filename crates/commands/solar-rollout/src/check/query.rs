//! Finds out what the samples of a PromQL query mean. A comparison without `bool` drops the bad ones, and keeps the values of the others.
//!
//! This is no parser: the server judges the syntax, and other servers have their own additions to it.

/// The functions that return the values of their argument, or a summary of them, and so hide what a comparison has dropped.
const SUMMARIES: [&str; 9] = ["min", "max", "avg", "sum", "scalar", "sort", "sort_desc", "topk", "bottomk"];
/// The functions that return 1 for samples of 1 and 0 only if all of them are 1.
const CONJUNCTIONS: [&str; 9] = [
    "min",
    "avg",
    "min_over_time",
    "avg_over_time",
    "last_over_time",
    "scalar",
    "vector",
    "sort",
    "sort_desc",
];
const ABSENCES: [&str; 2] = ["absent", "absent_over_time"];
const COMPARISONS: [&str; 6] = ["==", "!=", "<=", ">=", "<", ">"];
/// The most parentheses that are looked into.
const MAX_DEPTH: usize = 64;

/// A part of an expression. Strings, comments, label matchers and ranges are left out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Token<'a> {
    Word(&'a str),
    /// The text between parentheses.
    Group(&'a str),
}

impl Token<'_> {
    fn is(&self, words: &[&str]) -> bool {
        matches!(self, Self::Word(word) if words.iter().any(|it| it.eq_ignore_ascii_case(word)))
    }
}

/// Selects functions by their name.
type Filter = fn(&Token<'_>) -> bool;

/// Returns the length of the string, comment, word, comparison or other character with which `text` begins.
fn length(text: &str, first: char) -> usize {
    let is_in_word = |it: char| it.is_alphanumeric() || "_:.".contains(it);
    let end = match first {
        '#' => text.find('\n'),
        '"' | '\'' | '`' => {
            let mut is_escaped = false;
            let closes = |it: char| {
                let closes = it == first && !is_escaped;
                is_escaped = it == '\\' && !is_escaped && first != '`';
                closes
            };
            text[1..].find(closes).map(|at| at + 2)
        }
        _ if is_in_word(first) => text.find(|it| !is_in_word(it)),
        _ => {
            Some(COMPARISONS.iter().find(|it| text.starts_with(**it)).map_or(first.len_utf8(), |it| it.len()))
        }
    };
    end.unwrap_or(text.len())
}

/// Returns the tokens of `text` that no brackets enclose.
fn tokens(text: &str) -> Vec<Token<'_>> {
    let (mut tokens, mut at, mut depth, mut opened) = (Vec::new(), 0, 0_usize, 0);
    while let Some(first) = text[at..].chars().next() {
        let end = at + length(&text[at..], first);
        match first {
            '(' | '[' | '{' => {
                if depth == 0 {
                    opened = end;
                }
                depth += 1;
            }
            ')' if depth == 1 => {
                tokens.push(Token::Group(&text[opened..at]));
                depth = 0;
            }
            ')' | ']' | '}' => depth = depth.saturating_sub(1),
            _ if depth > 0 || first.is_whitespace() || "#\"'`".contains(first) => {}
            _ => tokens.push(Token::Word(&text[at..end])),
        }
        at = end;
    }
    tokens
}

/// Returns the argument if `tokens` are one call of a function that `is_wanted`.
fn argument<'a>(tokens: &[Token<'a>], is_wanted: Filter) -> Option<&'a str> {
    let is_clause = |it: &Token<'_>| it.is(&["by", "without"]);
    match tokens.split_first().filter(|(name, _)| is_wanted(name))?.1 {
        [Token::Group(argument)] => Some(argument),
        [clause, Token::Group(_), Token::Group(argument)]
        | [Token::Group(argument), clause, Token::Group(_)]
            if is_clause(clause) =>
        {
            Some(argument)
        }
        _ => None,
    }
}

/// Returns the operands that give the samples of an expression their values. Each argument of a function counts as an operand.
fn operands<'a, 'b>(tokens: &'b [Token<'a>]) -> impl Iterator<Item = &'b [Token<'a>]> {
    // The right side of `and` and `unless` only selects among the samples of the left one.
    let left =
        |side: &'b [_]| side.split(|it: &Token<'_>| it.is(&["and", "unless"])).next().unwrap_or_default();
    tokens.split(|it| it.is(&["or", ","])).map(without_modifiers).map(left)
}

/// Returns the right side of an operator without the words that say how its labels match.
fn without_modifiers<'a, 'b>(mut side: &'b [Token<'a>]) -> &'b [Token<'a>] {
    while let [modifier, Token::Group(_), rest @ ..] = side
        && modifier.is(&["on", "ignoring", "group_left", "group_right"])
    {
        side = rest;
    }
    side
}

/// Returns whether 1 means yes and 0 means no for `query`. A share, for example, is also 1 if all requests fail.
pub(super) fn is_yes_or_no(query: &str) -> bool {
    answers(query, 0)
}

fn answers(text: &str, depth: usize) -> bool {
    let is_plain = |it: &Token<'_>| matches!(it, Token::Word(_)) && !it.is(&["+", "-", "/", "%", "^"]);
    let factor = |tokens: &[Token<'_>]| match tokens {
        [Token::Group(inner)] => answers(inner, depth + 1),
        _ if tokens.iter().all(is_plain) || argument(tokens, |it| it.is(&ABSENCES)).is_some() => true,
        _ => argument(tokens, |it| it.is(&CONJUNCTIONS)).is_some_and(|it| answers(it, depth + 1)),
    };
    let operand = |values: &[Token<'_>]| match values.iter().rposition(|it| it.is(&COMPARISONS)) {
        Some(at) => values.get(at + 1).is_some_and(|it| it.is(&["bool"])),
        None => values.split(|it| it.is(&["*"])).map(without_modifiers).all(factor),
    };
    depth < MAX_DEPTH && operands(&tokens(text)).all(operand)
}

/// Returns the comparisons whose results are the samples of `text`, each with whether it has `bool`. It looks into the calls of the
/// functions that it `sees_through`.
fn outermost(text: &str, sees_through: Filter, depth: usize) -> Vec<(&str, bool)> {
    let mut found = Vec::new();
    for values in operands(&tokens(text)) {
        let inner = match (values.iter().rposition(|it| it.is(&COMPARISONS)).map(|at| &values[at..]), values)
        {
            (Some([Token::Word(operator), rest @ ..]), _) => {
                found.push((*operator, rest.first().is_some_and(|it| it.is(&["bool"]))));
                None
            }
            (_, [Token::Group(inner)]) => Some(*inner),
            _ => argument(values, sees_through),
        };
        if let Some(inner) = inner.filter(|_| depth < MAX_DEPTH) {
            found.extend(outermost(inner, sees_through, depth + 1));
        }
    }
    found
}

/// Refuses a query whose samples would be misread. One that `has_bounds` returns measurements, and any other 1 or 0.
pub(super) fn validate(query: &str, has_bounds: bool) -> Result<(), String> {
    let found = |sees_through| outermost(query, sees_through, 0);
    let has_bool = |sees_through| found(sees_through).iter().filter(|(_, has_bool)| *has_bool).count();
    if has_bool(|_| true) > has_bool(|it| !it.is(&["count", "group"])) {
        return Err("--query counts a comparison with `bool`, and so also the samples that fail: use `min`"
            .to_owned());
    }
    if has_bounds {
        // A count of what a comparison keeps is a measurement, and so is a summary of comparisons with `bool`.
        let filters = found(|it| it.is(&SUMMARIES)).into_iter().filter(|(_, has_bool)| !has_bool);
        return filters.chain(found(|_| false)).next().map_or(Ok(()), |(operator, _)| {
            Err(format!(
                "--query compares with `{operator}`, so --below and --above would not see all measurements: remove that comparison"
            ))
        });
    }
    // Only `absent` says something about all samples that a comparison keeps.
    if let Some((operator, _)) = found(|it| !it.is(&ABSENCES)).iter().find(|(_, has_bool)| !has_bool) {
        return Err(format!(
            "--query compares with `{operator}` without `bool`, which hides the samples that fail: give --below or --above instead. \
             Within `count`, keep the comparison, and add a bound"
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_comparison_that_decides_the_samples_needs_bool_and_excludes_bounds() {
        // Whether it can give a result without bounds, and with them.
        let (measures, filters, compares) = ([true, true], [false, false], [true, false]);
        let counts = [false, true];
        for (query, expected) in [
            ("errors", measures),
            ("errors < 0.01", filters),
            ("errors<1e-2", filters),
            ("0.01 >= errors", filters),
            ("ready == 1", filters),
            ("ready != boolean", filters),
            ("a > on (pod) b", filters),
            (" ((errors < 0.01)) # bool", filters),
            ("errors # a (note\n <= 1", filters),
            ("a < bool 1 == 1", filters),
            ("(a < bool 1) != 0", filters),
            ("a < 1 and b < bool 2", filters),
            ("a < 1 UNLESS b", filters),
            ("errors < 0.01 or vector(1)", filters),
            ("a < bool 1 or on () (b < 2)", filters),
            (r#"a{path="\\"} < 1"#, filters),
            (r"a{path=~`\`} < 1", filters),
            ("größe{a=')'} > 1", filters),
            ("errors < bool 0.01", compares),
            ("errors <BOOL(0.01)", compares),
            ("errors < # why\n bool 1", compares),
            ("a >= 0 < bool 0.5", compares),
            ("(a >= 0) < bool 0.5", compares),
            ("a < bool 1 and on () requests > 10", compares),
            ("min(ready == 1)", filters),
            ("topk(1, ready == 1)", filters),
            ("topk(1, errors)", counts),
            ("max by (pod) (errors < 1)", filters),
            ("sum(errors < 1) without (pod)", filters),
            ("min(ready == bool 1)", measures),
            ("absent(errors > 0.01)", measures),
            ("count(errors > 0) or vector(0)", counts),
            ("count(ready == 1)", counts),
            ("count by (zone) (ready == bool 1)", filters),
            ("group(ready == 1)", counts),
            ("min(sum(ready == bool 1) by (zone))", counts),
            ("clamp_max(ready >= 1, 1)", counts),
            ("count(ready == 0) == bool 0", compares),
            ("sum(ready)", counts),
            ("SUM by (zone) (ready) or vector(0)", counts),
            ("(scalar(count(ready)))", counts),
            ("clamp_max(sum(ready), 1)", counts),
            ("increase(restarts[10m])", counts),
            ("histogram_quantile(0.9, sum(rate(seconds[5m])) by (le))", counts),
            ("count(a) - sum(b)", counts),
            ("(sum(rate(errors[5m])) or vector(0)) / sum(rate(requests[5m]))", counts),
            ("sum(a) + count(b) < bool 1", compares),
            ("sum(ready) / count(ready)", counts),
            ("sum(errors) / sum(requests)", counts),
            ("errors / requests", counts),
            ("100 * sum(rate(errors[5m])) / sum(rate(requests[5m]))", counts),
            ("max(ready)", counts),
            ("max(errors < bool 1)", counts),
            ("max_over_time(ready[5m])", counts),
            ("(a < bool 1) + (b < bool 1)", counts),
            ("min(min_over_time(ready[5m] offset 1m)) by (zone)", measures),
            ("ready * on (pod) group_left (zone) info", measures),
            ("1 - sum(successes) / sum(requests)", counts),
            ("1 - avg(up)", counts),
            ("(ready == 1) * on (pod) group_left info", counts),
            ("vector(1)", measures),
            ("1", measures),
            ("sum(ready) == bool count(ready)", compares),
            ("min(ready) and on () sum(requests)", measures),
            ("absent(sum(errors))", measures),
            ("max by (pod) (ready)", counts),
            ("rate", measures),
            ("errors / (requests > 0)", counts),
            ("(a < bool 1) * (b < bool 1)", measures),
            ("latency and requests > 10", measures),
            ("avg(latency and requests > 10)", measures),
            (r#"a{code!="500", b=~"\"<"}"#, measures),
            ("max_over_time((a > 0)[5m:1m]) # > 1", counts),
            ("sum(", measures),
            (") \"", measures),
        ] {
            assert_eq!(
                [false, true]
                    .map(|has_bounds| validate(query, has_bounds).is_ok()
                        && (has_bounds || is_yes_or_no(query))),
                expected,
                "{query}"
            );
        }
    }
}
