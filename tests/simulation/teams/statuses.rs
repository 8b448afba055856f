//! The trace of a story: what happens, and what Releases and Targets say about it.

use std::collections::BTreeMap;

use kube_embedded::Server;
use serde_json::Value;

use crate::trace::{Keep, Trace};

pub struct Statuses {
    pub trace: Trace,
    /// The last line about each object; `None` if there is no trace file.
    said: Option<BTreeMap<String, String>>,
}

impl Statuses {
    pub fn new(keep: Keep) -> Self {
        Self { said: matches!(keep, Keep::File(_)).then(BTreeMap::new), trace: Trace::new(keep) }
    }

    /// Writes a line for each object whose problems have changed.
    pub fn look(&mut self, server: &Server) {
        let Some(said) = &mut self.said else { return };
        for object in ["Release", "Target"].into_iter().flat_map(|kind| server.objects(kind)) {
            let (name, line) =
                (format!("{} {}", object["kind"], object["metadata"]["name"]), problems(&object));
            if said.insert(name.clone(), line.clone()).as_ref() != Some(&line) {
                self.trace.line(format_args!("    {name}: {line}"));
            }
        }
    }
}

fn problems(object: &Value) -> String {
    let list = |field: &str| object["status"][field].as_array().into_iter().flatten();
    let conditions = list("conditions").filter(|it| it["type"] == "Ready" && it["status"] != "True");
    let lines = conditions.chain(list("held")).map(|it| format!("{} {}", it["reason"], it["message"]));
    lines.collect::<Vec<_>>().join("; ")
}
