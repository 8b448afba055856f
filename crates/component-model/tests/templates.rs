//! Values templates give Go's results, and cannot use up time or memory.

use std::io::Write as _;
use std::process::{Command, Stdio};

use component_model::template::render;
use component_model::{Descriptor, Invalid};

fn rendered(template: &str) -> Result<String, Invalid> {
    let descriptor = Descriptor::of_layer(include_bytes!("data/v2.yaml"), "r.example").unwrap();
    render(template.as_bytes(), &descriptor, "r.example", "component-descriptors/acme.example/web")
}

/// Each template with its result.
fn cases() -> Vec<(&'static str, &'static str)> {
    let lines: Vec<_> = include_str!("data/templates.txt").lines().collect();
    lines.chunks(2).map(|case| (case[0], &case[1][3..])).collect()
}

#[test]
fn templates_give_the_expected_results() {
    for (template, expected) in cases() {
        let result = rendered(template);
        assert_eq!(result.as_deref().unwrap_or("error"), expected, "{template}: {result:?}");
    }
}

#[test]
fn go_gives_the_same_results() {
    let mut go = Command::new("go");
    go.args(["run", "."]).current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/go"));
    let Ok(mut go) = go.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn() else {
        assert!(std::env::var_os("CI").is_none(), "Go is missing");
        return eprintln!("skipped: Go is missing");
    };
    let (templates, expected): (Vec<_>, Vec<_>) = cases().into_iter().unzip();
    go.stdin.take().unwrap().write_all(templates.join("\n").as_bytes()).unwrap();
    let output = String::from_utf8(go.wait_with_output().unwrap().stdout).unwrap();
    assert_eq!(output.lines().collect::<Vec<_>>(), expected);
}

#[test]
fn references_are_parsed_and_files_may_be_empty_or_come_from_windows() {
    assert_eq!(rendered(r#"{{ (parseRef "r.example:1/a/b:c").Repository }}"#).unwrap(), "a/b");
    assert_eq!(rendered("\u{feff}a:\r\n  {{- 1 }}\r\n").unwrap(), "a:1\r\n");
    assert_eq!(rendered("").unwrap(), "");
    assert_eq!(rendered("a: {").unwrap(), "a: {");
    assert_eq!(
        rendered(&format!("{{{{if 0}}}}{}{{{{else}}}}a{{{{end}}}}", "{{else if 0}}".repeat(90))).unwrap(),
        "a"
    );
}

#[test]
fn a_template_is_stopped_with_its_cause() {
    let doubling: String = (0..60)
        .map(|at| {
            format!(r#"{{{{define "{at}"}}}}{{{{template "{0}"}}}}{{{{template "{0}"}}}}{{{{end}}}}"#, at + 1)
        })
        .collect::<Vec<_>>()
        .concat();
    for (template, cause) in [
        (r#"{{ index .OCIResources "typo" }}"#.to_owned(), "no entry for key: typo"),
        (r#"{{ getHostByName "a" }}"#.to_owned(), "getHostByName"),
        ("{{ range 999999999 }}{{ end }}".to_owned(), "too many steps"),
        (doubling + r#"{{define "60"}}{{end}}{{template "0"}}"#, "too many steps"),
        (r#"{{define "a"}}{{template "a"}}{{end}}{{template "a"}}"#.to_owned(), "recursion"),
        ("{{ $x := 1 }}{{ range 99 }}{{ $x = list $x $x }}{{ end }}".to_owned(), "too much memory"),
        ("{{ $x := 1 }}{{ range 9999 }}{{ $x = list $x }}{{ end }}".to_owned(), "too much memory"),
        (r#"{{ $x := "a" }}{{ range 99 }}{{ $x = print $x $x }}{{ end }}"#.to_owned(), "too much memory"),
        (r#"{{ repeat 99999999999 "a" }}"#.to_owned(), "too much memory"),
        (r#"{{ $x := repeat 99999 "a" }}{{ replace "a" $x $x }}"#.to_owned(), "too much memory"),
        (r#"{{ printf (repeat 99999 "%65535[1]d") 1 }}"#.to_owned(), "verbs"),
        (r#"{{ range 99999 }}{{ regexMatch "a" "" }}{{ end }}"#.to_owned(), "too many steps"),
        (r#"{{ range 99 }}{{ repeat 99999 "a" }}{{ end }}"#.to_owned(), "larger than 1 MiB"),
        (format!("{{{{ {}1{} }}}}", "(".repeat(50_000), ")".repeat(50_000)), "nest"),
        (format!("{{{{if 0}}}}{}{{{{end}}}}", "{{else if 0}}".repeat(19_000)), "more than 200"),
        (r#"{{ regexReplaceAll ".*[^A-Z]|[A-Z]" (repeat 16000 "A") "" }}"#.to_owned(), "too many steps"),
        ("a".repeat(300_000), "larger than 256 KiB"),
    ] {
        let error = rendered(&template).map(|_| ()).unwrap_err().0;
        assert!(error.contains(cause), "{template:.80}: {error}");
    }
}
