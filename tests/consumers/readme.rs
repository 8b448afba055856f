//! The commands in README.md, and on the page of `dev` that continues it.

/// A command in README.md.
#[derive(Debug, PartialEq)]
pub struct Line {
    /// A kubectl or curl command.
    pub command: String,
    /// The output that README.md shows below it, up to an empty line.
    pub output: String,
}

/// The commands in a section, in order.
pub fn commands(section: &str) -> Vec<Line> {
    let path = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("README.md");
    read(&std::fs::read_to_string(path).unwrap(), section)
}

/// The commands that look at the examples of `dev`.
pub fn look_around() -> Vec<Line> {
    read(include_str!("../../docs/background/dev.md"), "Look around")
}

fn read(text: &str, section: &str) -> Vec<Line> {
    let mut found: Vec<Line> = Vec::new();
    let (mut is_here, mut in_block, mut is_below) = (false, false, false);
    for line in text.lines() {
        if line.starts_with("```") {
            in_block = !in_block;
            is_below = false;
        } else if !in_block {
            is_here = line.strip_prefix("## ").map_or(is_here, |title| title == section);
        } else if is_here {
            let typed = line.strip_prefix("$ ");
            let is_known = |command: &&str| ["kubectl ", "curl "].iter().any(|it| command.starts_with(it));
            if let Some(command) = typed.filter(is_known) {
                found.push(Line { command: command.to_owned(), output: String::new() });
                is_below = true;
            } else if typed.is_some() || line.is_empty() {
                is_below = false;
            } else if let Some(last) = found.last_mut().filter(|_| is_below) {
                last.output += line;
                last.output.push('\n');
            }
        }
    }
    found
}

#[test]
fn commands_are_found_with_their_output() {
    let text = "## A\n```console\n$ cargo run\nprinted\n  kubectl get a\n  curl -s b\n\nnothing\n```\nkubectl get no\n\
                ```console\n$ kubectl get c -p '{}'\nNAME\nc\n$ cargo test\nprinted\n```\n## B\n```\n$ kubectl get d\n```\n";
    let line = |command: &str, output: &str| Line { command: command.to_owned(), output: output.to_owned() };
    assert_eq!(read(text, "A"), [line("kubectl get c -p '{}'", "NAME\nc\n")]);
    assert_eq!(read(text, "B"), [line("kubectl get d", "")]);
    assert_eq!([commands("Try it"), commands("Run it"), look_around()].map(|it| it.len()), [2, 1, 6]);
}
