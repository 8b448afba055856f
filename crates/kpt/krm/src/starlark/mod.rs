//! An interpreter for Starlark.
//!
//! Programs have no access to files, the network or a clock. Time and memory are limited, so that a program in a
//! package cannot harm the process. `docs/development/adr` explains why this is not an external crate.

mod check;
mod data;
mod format;
mod functions;
mod methods;
mod operators;
mod parse;
mod run;
mod scan;
mod value;
mod yaml;

use allowance::Allowance;
use serde_json::Value as Json;

use run::Run;
use value::Heap;

use crate::cancellation::Cancellation;

/// The maximum number of steps, which are statements, expressions and units of costly operations.
const MAX_STEPS: u64 = 50_000_000;
/// The maximum number of bytes that a program may allocate in total.
const MAX_BYTES: usize = 256 << 20;

/// The memory of tokens and the syntax tree for each byte of a program.
const SYNTAX_PER_BYTE: usize = 64;

/// The types that `krmfn.match_gvk` can match.
#[derive(Clone, Copy)]
pub(crate) enum GvkMatch {
    /// All types. An empty `apiVersion` or kind matches any.
    AnyGroup,
    /// Only types without an API group, because of a regression in the catalog's v0.5.1.
    CoreGroup,
}

/// Runs a program with `resource_list` as `ctx.resource_list`, and returns the final value of that.
///
/// `name` appears in syntax errors. The text that the program prints is added to `log`.
pub(crate) fn run(
    name: &str,
    program: &str,
    resource_list: &Json,
    gvk_match: GvkMatch,
    cancellation: Cancellation<'_>,
    allowance: &Allowance,
    log: &mut String,
) -> Result<Json, String> {
    let allowance = allowance.clone();
    let mut run =
        Run::new(Heap { steps: MAX_STEPS, bytes: MAX_BYTES, cancellation, allowance, ..Heap::default() });
    run.gvk_match = gvk_match;
    let result = run_in(&mut run, name, program, resource_list);
    log.push_str(&run.log);
    result
}

fn run_in(run: &mut Run<'_>, name: &str, program: &str, resource_list: &Json) -> Result<Json, String> {
    run.heap.hold(program.len() * SYNTAX_PER_BYTE)?;
    let program = parse::parse(program)
        .and_then(|program| {
            let is_built_in = |name: &str| name == "ctx" || functions::is_built_in(name);
            check::check(&program, &is_built_in).map(|()| program)
        })
        .map_err(|error| format!("{name}:{}:{}: {}", error.at.line, error.at.column, error.message))?;
    run.resource_list = data::to_value(&mut run.heap, resource_list, 0)?;
    run.program(&program)?;
    let resource_list = run.resource_list.clone();
    data::from_value(&mut run.heap, &resource_list, 0, Some(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs a program and returns its output or error message.
    fn printed(program: &str) -> String {
        let mut run = Run::new(Heap { steps: 1_000_000, bytes: 16 << 20, ..Heap::default() });
        let result = run_in(&mut run, "test", program, &serde_json::json!({"items": [1, {"a": "b"}]}));
        result.map_or_else(|error| error, |_| run.log.trim_end().to_owned())
    }

    #[test]
    fn programs_print_the_expected_values() {
        for (program, expected) in [
            ("print(1 + 2 * 3, 7 // 2, -7 // 2, 7 % -3, 1 / 2, 2.0)", "7 3 -4 -2 0.5 2.0"),
            ("print('a' + 'b' * 3, 'abc'[1], 'abc'[-1], 'abcdef'[1:-1:2])", "abbb b c bd"),
            (
                "print([1, 'x', None, True], (1,), {'a': [2]}, set([3]))",
                r#"[1, "x", None, True] (1,) {"a": [2]} set([3])"#,
            ),
            ("x = [i * j for i in range(3) for j in [1, 2] if i != 1]\nprint(x)", "[0, 0, 2, 4]"),
            ("print({k: v for k, v in [('a', 1), ('b', 2)]})", r#"{"a": 1, "b": 2}"#),
            (
                "def f(a, b = 2, *c, **d):\n  return (a, b, c, d)\nprint(f(1), f(1, 3, 4, x = 5))",
                r#"(1, 2, (), {}) (1, 3, (4,), {"x": 5})"#,
            ),
            ("def fib(n):\n  return n if n < 2 else fib(n - 1) + fib(n - 2)\nprint(fib(12))", "144"),
            ("def outer():\n  n = 3\n  def inner(): return n\n  return inner\nprint(outer()())", "3"),
            ("fs = [lambda: i for i in range(3)]\nprint([f() for f in fs])", "[0, 1, 2]"),
            ("i = 0\nwhile True:\n  i += 1\n  if i == 3: continue\n  if i > 5: break\nprint(i)", "6"),
            ("a, (b, c) = 1, [2, 3]\na, b = b, a\nprint(a, b, c)", "2 1 3"),
            (
                "print('%s is %d%%' % ('x', 5), '{} {0} {n}'.format('y', n = 1), '%r' % 'z')",
                r#"x is 5% y y 1 "z""#,
            ),
            (
                "print(' a b '.split(), 'a,b,c'.split(',', 1), 'a.b'.partition('.'))",
                r#"["a", "b"] ["a", "b,c"] ("a", ".", "b")"#,
            ),
            (
                "print(sorted([3, 1, 2], reverse = True), max('a', 'b'), min([4, 3]), len('äb'))",
                "[3, 2, 1] b 3 3",
            ),
            (
                "d = {'a': 1}\nd.update([('b', 2)])\nd.pop('a')\nd.setdefault('c', []).append(1)\nprint(d)",
                r#"{"b": 2, "c": [1]}"#,
            ),
            (
                "print(1 == 1.0, 1 == True, [1] == [1], 'a' in 'cat', 'x' not in {'x': 1})",
                "True False True True False",
            ),
            (
                "load('encoding/json.star', 'json')\nprint(json.encode({'a': [1, None]}), json.decode('[1.5]'))",
                r#"{"a":[1,null]} [1.5]"#,
            ),
            (
                "load('re.star', 're')\nprint(re.findall('a.', 'abcad'), re.sub('[ab]', '-', 'cab'))",
                r#"("ab", "ad") c--"#,
            ),
            (
                "load('re.star', 're')\n\
                 print(re.sub('(a)(b)', '${2}$1', 'abc'), re.split(',', 'a,b,c', 2), re.search('b', 'ab'))",
                r#"bac ("a", "b,c") [1, 2]"#,
            ),
            (
                "load('encoding/yaml.star', 'yaml')\n\
                 print(yaml.loads('a: &x {b: yes, 80: 1.0}\\nc: {<<: *x, d: 0x10}'))",
                r#"{"a": {"b": True, 80: 1.0}, "c": {"b": True, 80: 1.0, "d": 16}}"#,
            ),
            (
                "load('encoding/yaml.star', 'yaml')\n\
                 print(yaml.dumps({'b': [{'x': 'a\\n\\nb\\n', 'on': '1'}, [[], 2e6]], 'a': {1: None}}))",
                "a:\n  1: null\nb:\n- \"on\": \"1\"\n  x: |\n    a\n\n    b\n- - []\n  - 2e+06",
            ),
            (
                "load('encoding/yaml.star', 'yaml')\nprint(yaml.dumps({'a': 'x' * 77 + ' b c'}).replace('x', ''))",
                "a:  b\n  c",
            ),
            (
                "print(type(ctx), type(ctx.resource_list), ctx.resource_list['items'][1]['a'])",
                "struct dict b",
            ),
            (
                "if 1:\n    pass\nelif 2: pass\nelse:\n    pass\nprint('''a\nb''', r'\\n', 'a\\tb')",
                "a\nb \\n a\tb",
            ),
        ] {
            assert_eq!(printed(program), expected, "{program}");
        }
    }

    #[test]
    fn errors_have_the_same_messages_as_in_kpt() {
        for (program, expected) in [
            ("x = [1, 2, 3, 4, 5][99]", "list index 99 out of range [-5:4]"),
            ("fail('no', 'way')", "fail: no way"),
            ("x = 1 +", "test:1:8: got newline, want primary expression"),
            ("print(nope)", "test:1:7: undefined: nope"),
            ("{}['a']", r#"key "a" not in dict"#),
            ("1 + 'a'", "unknown binary op: int + string"),
            ("[].nope", "list has no .nope field or method"),
            ("def f(a): pass\nf()", "function f missing 1 argument (a)"),
            ("def f(): pass\nf(1)", "function f accepts no arguments (1 given)"),
            ("a, b = [1]", "too few values to unpack (got 1, want 2)"),
            ("l = [1]\nfor x in l: l.append(x)", "cannot append to list during iteration"),
            ("for x in 5: pass", "int value is not iterable"),
            ("{[]: 1}", "unhashable type: list"),
            ("return 1", "test:1:1: return statement not within a function"),
            (
                "ctx.resource_list['x'] = [{'a': set([1])}]",
                "unmarshaling starlark value: unmarshaling starlark value: sets aren't yet supported",
            ),
        ] {
            assert_eq!(printed(program), expected, "{program}");
        }
    }

    #[test]
    fn time_and_memory_are_limited() {
        let (steps, memory) = ("the program runs too many steps", "the program uses too much memory");
        // For some programs, either limit may be reached first.
        for (program, expected) in [
            ("while True: pass", steps),
            ("def f(n): return f(n + 1)\nf(0)", "function calls are nested too deeply"),
            ("s = 'x'\nfor i in range(64): s = s + s", memory),
            ("s = 'x' * (1 << 40)", memory),
            ("l = [0] * 1000000000", memory),
            ("l = list(range(1 << 40))", steps),
            ("l = [1]\nfor i in range(64): l = l + l", memory),
            ("l = [1]\nfor i in range(64): l = [l, l]\nprint(l)", steps),
            ("l = [1]\nfor i in range(64): l = [l, l]\nctx.resource_list['x'] = l", memory),
            ("s = 'a' * 1000000\ns.replace('a', s)", memory),
            ("l = []\nl.append(l)\nctx.resource_list['x'] = l", "the result is nested too deeply"),
            ("l = []\nl.append(l)\nprint(len(str(l)) > 100)", "True"),
            ("x = 1 << 62\nx * 4", "integer overflow"),
            ("t = ()\nfor i in range(100000): t = (t,)", "tuples are nested too deeply"),
            ("t = (1,)\nfor i in range(64): t = (t, t)\n{t: 1}", steps),
            ("s = 'a' * 1000000\nt = s + ''\nwhile s == t: pass", steps),
            ("l = [0] * 100000\nwhile True: l.insert(0, l.pop(0))", steps),
            ("s = 'a' * 1000000\n('{0}' * 1000).format(s)", memory),
            ("s = 'a' * 1000000\nprint(*([s] * 10000))", memory),
            (
                "load('encoding/yaml.star', 'yaml')\nyaml.loads('&a [*a, *a]')",
                "yaml: the value is nested too deeply",
            ),
            (
                "load('encoding/yaml.star', 'yaml')\nl = [1]\nfor i in range(64): l = [l, l]\nyaml.dumps(l)",
                steps,
            ),
            ("load('re.star', 're')\nre.sub('(a+)', '$1' * 10000, 'a' * 100000)", memory),
            ("while True: print('a')", "the program prints too much"),
            ("load('re.star', 're')\ni = 0\nwhile True:\n  i += 1\n  re.match('(a{9}){%d}' % i, '')", steps),
            ("load('re.star', 're')\nre.findall('(a{1,50}){1,20}b', 'a' * 40000)", steps),
            ("load('re.star', 're')\nre.sub('a', '', 'a' * 2000000)", steps),
            ("load('encoding/json.star', 'json')\njson.indent('[[1,1,1]]', indent = 'a' * 7000000)", memory),
        ] {
            let printed = printed(program);
            let is_other_limit = [steps, memory].contains(&expected) && [steps, memory].contains(&&*printed);
            assert!(printed == expected || is_other_limit, "{program}: {printed}");
        }
    }

    #[test]
    fn deeply_nested_programs_are_rejected() {
        for program in [
            "(".repeat(100_000),
            "[".repeat(100_000),
            "-".repeat(100_000),
            "x=1".to_owned() + &"+1".repeat(100_000),
            "if 1:".repeat(1000),
        ] {
            assert!(printed(&program).starts_with("test:1:"), "{}", &program[..10]);
        }
    }
}
