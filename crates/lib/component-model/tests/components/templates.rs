//! Values templates give Go's results, and cannot use up time or memory.

use component_model::template::render;
use component_model::{Descriptor, Invalid};

fn rendered(template: &str) -> Result<String, Invalid> {
    let descriptor = Descriptor::of_layer(include_bytes!("../data/v2.yaml"), "r.example").unwrap();
    render(template.as_bytes(), &descriptor, "r.example", "component-descriptors/acme.example/web")
}

/// Each template with its result.
fn cases() -> Vec<(&'static str, &'static str)> {
    let lines: Vec<_> = include_str!("../data/templates.txt").lines().collect();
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

#[test]
fn the_pull_secret_is_that_of_the_longest_address_that_covers_the_image() {
    let secrets = [("a.example", "a"), ("a.example/team", "team"), ("b.example:1/only", "b")];
    let descriptor = Descriptor::of_layer(include_bytes!("../data/v2.yaml"), "r.example").unwrap();
    let descriptor = descriptor.with_pull_secrets(secrets.map(|(at, name)| (at.into(), name.into())).into());
    for (asked, expected) in [
        ("a.example", "a"),
        ("A.example/teams/web", "a"),
        ("oci://a.example/team:1", "team"),
        ("a.example:1/web", ""),
        ("b.example:1", "b"),
        ("b.example:1/other", ""),
    ] {
        let template = format!("{{{{ pullSecretFor {asked:?} }}}}");
        assert_eq!(render(template.as_bytes(), &descriptor, "", "").unwrap(), expected, "{asked}");
    }
}

#[test]
fn an_image_without_a_tag_gets_its_digest_into_the_result_once() {
    let digest = format!("sha256:{}", "a".repeat(64));
    let yaml = include_str!("../data/v2.yaml").replace("web:v2", &format!("web@{digest}"));
    let descriptor = Descriptor::of_layer(yaml.as_bytes(), "r.example").unwrap();
    for fields in ["{{ . }}", "{{ .Tag }}", "{{ .Tag }}@{{ .Digest }}"] {
        let template = format!("{{{{ with .OCIResources.image }}}}{fields}{{{{ end }}}}");
        let result = render(template.as_bytes(), &descriptor, "", "").unwrap();
        assert!(result.ends_with(&format!("v2@{digest}")) && result.matches('@').count() == 1, "{result}");
    }
    let apart = br#"{{ with .OCIResources.image }}{{ .Tag }} {{ .Digest | trimPrefix "sha256:" }}{{ end }}"#;
    assert_eq!(render(apart, &descriptor, "", "").unwrap(), format!("v2 {}", "a".repeat(64)));
}

#[cfg(feature = "all-tests")]
mod system {
    use std::io::Write as _;
    use std::process::{Command, Stdio};

    use super::*;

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
}
