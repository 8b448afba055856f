//! Prints a tree, and what helps against the cause of a problem.

use jiff::Timestamp;
use serde_json::json;
use solar_api::conditions::installed;
use solar_explain::advice::Advice;
use solar_explain::{Node, ObjectFinding, Tree, escape};
use solar_terminal::program::as_typed;
use solar_terminal::{Cell, Color, Terminal, age, table};

/// Marks the cause in the tree.
const MARKER: &str = "=>";

/// Returns the tree as a table, and below it the cause with the advice for it.
pub(super) fn text(tree: &Tree, advice: Option<&Advice>, terminal: Terminal, now: Timestamp) -> String {
    let mut rows = Rows {
        root: &tree.root,
        now,
        cells: vec![["", "OBJECT", "STATUS", "SINCE", "MESSAGE"].map(Cell::from)],
    };
    rows.add(&tree.root, "", "");
    let text = table(&rows.cells, terminal);
    let Some(((explanation, _, finding), Advice { fix, command, docs })) = tree.cause().zip(advice) else {
        return text;
    };
    let word = terminal.paint(finding.phase.into(), "Cause:");
    let colon = if finding.reason == ObjectFinding::MISSING { "" } else { ":" };
    let cause = escape::line(&format!("{}{colon} {}", explanation.subject(), finding.message));
    let reported = explanation.reported_at().map(|time| format!("Reported {} ago.\n", age(time, now)));
    let (reported, command) = (reported.unwrap_or_default(), as_typed(command));
    format!("{text}\n{word} {cause}\n{reported}{fix}\n  {command}\nDocumentation:\n  {docs}\n")
}

/// Returns the tree and its cause for scripts.
pub(super) fn json(tree: &Tree, advice: Option<&Advice>, warnings: &[String]) -> String {
    let cause =
        tree.cause().zip(advice).map(|((explanation, node, finding), Advice { fix, command, docs })| {
            json!({
                "kind": node.kind,
                "namespace": node.namespace,
                "name": node.name,
                "subject": explanation.subject(),
                "condition": finding,
                "help": { "purpose": fix.trim_end_matches('.'), "command": as_typed(command), "docs": docs },
            })
        });
    escape::lines(&format!("{:#}", json!({ "tree": tree.root, "cause": cause, "warnings": warnings })))
}

struct Rows<'t> {
    root: &'t Node,
    now: Timestamp,
    cells: Vec<[Cell; 5]>,
}

impl Rows<'_> {
    /// Adds a row for each finding of an object, then the rows of its children.
    fn add(&mut self, node: &Node, branch: &str, below: &str) {
        let (marker, none) =
            (Cell::colored(if node.is_cause { MARKER } else { "" }, Color::Bad), Cell::default);
        if node.kind.is_empty() {
            let line = Cell::colored(format!("{branch}{}", node.detail), Color::Dim).spanning();
            return self.cells.push([marker, line, none(), none(), none()]);
        }
        let is_local = node.namespace == self.root.namespace && !branch.is_empty();
        let title = if is_local { format!("{} {}", node.kind, node.name) } else { node.object().to_string() };
        let mut start = [marker, Cell::from(format!("{branch}{title}"))];
        let mut above = "";
        // The reason of a Release's `Installed` is `Installing` even if nothing is under way. Its detail has the real states.
        let has_states = node.kind == "Release" && !node.detail.is_empty();
        for finding in node.findings.iter().filter(|it| !has_states || it.type_ != installed::TYPE) {
            let guide = if node.children.is_empty() { below.to_owned() } else { format!("{below}│") };
            let [marker, object] = std::mem::replace(&mut start, [none(), guide.into()]);
            let matters = finding.state != "ready";
            let since =
                finding.since.filter(|_| matters).map(|since| age(since, self.now)).unwrap_or_default();
            let message = if matters && finding.message != above { &*finding.message } else { "" };
            self.cells.push([
                marker,
                object,
                Cell::colored(finding.label(), finding.phase.into()),
                since.into(),
                message.into(),
            ]);
            above = &finding.message;
        }
        let [marker, object] = start;
        if node.findings.is_empty() {
            self.cells.push([
                marker,
                object,
                Cell::colored("ok", Color::Good),
                none(),
                Cell::colored(&*node.detail, Color::Dim),
            ]);
        } else if has_states {
            self.cells.push([marker, object, Cell::from(&*node.detail).spanning(), none(), none()]);
        }
        for (at, child) in node.children.iter().enumerate() {
            let is_last = at + 1 == node.children.len();
            let (branch, more) = if is_last { ("└─ ", "   ") } else { ("├─ ", "│  ") };
            self.add(child, &format!("{below}{branch}"), &format!("{below}{more}"));
        }
    }
}
