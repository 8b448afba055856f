//! Finds the variables in the syntax of Flux.

/// The label or annotation with which an object opts out.
pub(crate) const OPT_OUT: &str = "kustomize.toolkit.fluxcd.io/substitute";

/// Returns the names of the variables that `text` uses without a default.
pub(crate) fn required(text: &str) -> Vec<String> {
    let name = |inner: &str| {
        let (name, rest) = inner.split_at(inner.find(|it: char| !it.is_ascii_alphanumeric() && it != '_')?);
        let has_default = [":=", ":-", "="].iter().any(|it| rest.starts_with(it));
        (name.starts_with(|it: char| !it.is_ascii_digit()) && !has_default).then(|| name.to_owned())
    };
    text.split("$$").flat_map(|it| it.split("${").skip(1)).filter_map(name).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_variable_is_required_unless_it_has_a_default_or_is_escaped() {
        for (text, expected) in [
            ("${A} ${b_2:1} ${C/a/b}", "A b_2 C"),
            ("${A:=a} ${B:-} ${C=${D}}", "D"),
            ("$${A} $A $$${B}", "B"),
            ("${1} ${} ${A", ""),
        ] {
            assert_eq!(required(text).join(" "), expected, "{text}");
        }
    }
}
