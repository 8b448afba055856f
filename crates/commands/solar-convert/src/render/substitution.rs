//! Replaces variables as Flux does: in the YAML text that kustomize has printed.
//!
//! A chart replaces them in single strings. This is a second implementation on purpose, so that it can show where both differ.

use std::collections::BTreeMap;

use solar_input::documents;

use crate::variables::OPT_OUT;

pub(super) type Variables = BTreeMap<String, String>;

/// The most defaults within each other.
const MAX_DEPTH: usize = 16;

/// Returns the documents in `printed` with their variables replaced. The error quotes nothing of them.
pub(super) fn substitute(printed: &str, variables: &Variables) -> Result<String, String> {
    let opts_out = |document: &str| {
        let objects = document.contains(OPT_OUT).then(|| documents(document).ok()).flatten();
        objects.iter().flatten().any(|it| crate::scan::opts_out(&it["metadata"]))
    };
    let replace = |it: &str| if opts_out(it) { Some(it.to_owned()) } else { expand(&mut &*it, variables, 0) };
    let replaced: Option<Vec<_>> = printed.split("\n---\n").map(replace).collect();
    replaced
        .map(|it| it.join("\n---\n"))
        .ok_or_else(|| "a variable has a function that `convert` does not know".to_owned())
}

/// Reads to the end of `rest`, or within a default to its `}`.
fn expand(rest: &mut &str, variables: &Variables, depth: usize) -> Option<String> {
    let mut result = String::new();
    while let Some(next) = rest.chars().next().filter(|it| depth == 0 || *it != '}') {
        if let Some(inner) = rest.strip_prefix("${") {
            *rest = inner;
            result += &variable(rest, variables, depth)?;
        } else {
            *rest = rest.strip_prefix("$$").filter(|_| depth == 0).unwrap_or(&rest[next.len_utf8()..]);
            result.push(next);
        }
    }
    Some(result)
}

/// Reads what follows `${`.
fn variable(rest: &mut &str, variables: &Variables, depth: usize) -> Option<String> {
    let end =
        rest.find(|it: char| !it.is_alphanumeric() && it != '_').filter(|it| *it > 0 && depth < MAX_DEPTH)?;
    let (name, after) = rest.split_at(end);
    let value = variables.get(name).map_or("", String::as_str);
    let result = if let Some(default) = [":=", ":-", "="].iter().find_map(|it| after.strip_prefix(it)) {
        *rest = default;
        let default = expand(rest, variables, depth + 1)?;
        if value.is_empty() { default } else { value.to_owned() }
    } else {
        let (call, after) = after.split_at(after.find('}')?);
        *rest = after;
        function(call, value)?
    };
    *rest = rest.strip_prefix('}')?;
    Some(result)
}

fn function(call: &str, value: &str) -> Option<String> {
    let pair = |it: &'_ str| {
        let (old, new) =
            it.split_once('/').filter(|_| !it.starts_with(['/', '#', '%']) && !it.contains(['$', '\\']))?;
        Some((old.to_owned(), new.to_owned()))
    };
    Some(match call {
        "" => value.to_owned(),
        "^^" => value.to_uppercase(),
        ",," => value.to_lowercase(),
        _ if let Some(all) = call.strip_prefix("//") => {
            pair(all).map(|(old, new)| value.replace(&old, &new))?
        }
        _ if let Some(first) = call.strip_prefix('/') => {
            pair(first).map(|(old, new)| value.replacen(&old, &new, 1))?
        }
        _ => {
            let mut numbers = call.strip_prefix(':')?.splitn(2, ':').map(|it| it.parse::<usize>().ok());
            value.chars().skip(numbers.next()??).take(numbers.next().unwrap_or(Some(usize::MAX))?).collect()
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_variable_gets_what_flux_gives_it_or_the_text_is_refused() {
        let variables = [("A".to_owned(), "a.b.c".to_owned()), ("E".to_owned(), String::new())].into();
        let disabled = format!("metadata:\n  labels:\n    {OPT_OUT}: disabled\nb: ${{A}}");
        for (text, expected) in [
            ("${A} ${B} $A $${A} $$", Some("a.b.c  $A ${A} $")),
            ("${A:=x} ${E:-x} ${B=${A}}", Some("a.b.c x a.b.c")),
            ("${A^^} ${A:2} ${A:2:1} ${A/./-} ${A//./-}", Some("A.B.C b.c b a-b.c a-b-c")),
            (&format!("{disabled}\n---\n${{A}}"), Some(&*format!("{disabled}\n---\na.b.c"))),
            ("${A%.*}", None),
            ("${A", None),
        ] {
            assert_eq!(substitute(text, &variables).ok().as_deref(), expected, "{text}");
        }
    }
}
