//! The limits of values and userdata. They are checked when the watch shows an object, so that oversized input is neither
//! fetched nor copied into RenderTasks.

use serde_json::Value;
use solar_api::JsonObject;

/// Maximum size of a file in a chart, in bytes. Helm and Flux reject larger files.
pub const MAX_FILE: usize = 5 * 1024 * 1024;

/// The deepest nesting of maps and lists in the spec of a RenderTask. JSON parsers refuse deeper ones, so the API server's
/// response could not be read.
const MAX_NESTING: usize = 120;

/// A field with a payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Field {
    /// `spec.values` of a Release.
    Values,
    /// `spec.userdata` of a Target.
    Userdata,
}

impl Field {
    fn path(self) -> &'static str {
        match self {
            Self::Values => "spec.values",
            Self::Userdata => "spec.userdata",
        }
    }

    /// Returns how many levels the payload may have, including its own. The others are the maps around it in the RenderTask.
    fn max_levels(self) -> usize {
        match self {
            Self::Values => MAX_NESTING - 2,
            Self::Userdata => MAX_NESTING - 3,
        }
    }
}

/// The limit that a payload exceeds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Excess {
    /// It has too many levels.
    Depth(Field),
    /// It does not fit into values.yaml.
    Size(Field),
}

impl Excess {
    /// Returns the limit that `payload` certainly exceeds. Rendering finds the exact size of the others.
    pub fn of(field: Field, payload: Option<&JsonObject>) -> Option<Self> {
        let mut extent = Extent::default();
        extent.add_object(payload?, 1);
        if extent.levels > field.max_levels() {
            Some(Self::Depth(field))
        } else {
            (extent.bytes > MAX_FILE).then_some(Self::Size(field))
        }
    }

    /// Returns the message for a condition.
    pub fn message(self) -> String {
        match self {
            Self::Depth(field) => {
                format!("{} nests deeper than {} levels: make it flatter", field.path(), field.max_levels())
            }
            Self::Size(field) => format!(
                "{} needs more than {MAX_FILE} bytes with its indentation, and Helm and Flux read no larger file: make it \
                 smaller or flatter",
                field.path()
            ),
        }
    }
}

/// The depth of a payload, and a lower bound of its size in values.yaml.
#[derive(Default)]
struct Extent {
    levels: usize,
    bytes: usize,
}

impl Extent {
    fn add_object(&mut self, object: &JsonObject, level: usize) {
        self.levels = self.levels.max(level);
        for (key, value) in object {
            self.bytes += key.len() + r#""": "#.len();
            self.add_entry(value, level);
        }
    }

    /// Adds an entry of a map or list at `level`. Each entry has its own line.
    fn add_entry(&mut self, value: &Value, level: usize) {
        self.bytes += r"\n,".len() + level * "  ".len();
        match value {
            Value::Object(object) => self.add_object(object, level + 1),
            Value::Array(items) => {
                self.levels = self.levels.max(level + 1);
                for item in items {
                    self.add_entry(item, level + 1);
                }
            }
            Value::String(text) => self.bytes += text.len() + r#""""#.len(),
            Value::Null | Value::Bool(_) | Value::Number(_) => self.bytes += 1,
        }
    }
}
