//! Finds the tool with which Argo CD renders a source.

use serde_json::Value;

use crate::input::Object;
use crate::json::{is_set, text};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SourceType {
    Helm,
    Kustomize,
    Directory,
    Plugin,
}

/// The files at the top of a folder that tell its type.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Markers {
    pub has_chart: bool,
    pub has_kustomization: bool,
}

impl SourceType {
    /// Returns the type of `source`, which has the index `at` in `application`.
    ///
    /// The settings of the source decide, else the status, else the files. There, a kustomization wins over a chart.
    pub fn of(application: &Object, at: usize, source: &Value, markers: Markers) -> Self {
        let status = &application.status;
        let recorded = if is_set(&application.spec["sources"]) {
            &status["sourceTypes"][at]
        } else {
            &status["sourceType"]
        };
        match text(recorded) {
            name if !["", "Helm", "Kustomize", "Directory"].contains(&name) => Self::Plugin,
            _ if has_settings(&source["helm"]) => Self::Helm,
            _ if has_settings(&source["kustomize"]) => Self::Kustomize,
            _ if has_settings(&source["directory"]) => Self::Directory,
            "Helm" => Self::Helm,
            "Kustomize" => Self::Kustomize,
            "Directory" => Self::Directory,
            _ if markers.has_kustomization => Self::Kustomize,
            _ if markers.has_chart => Self::Helm,
            _ => Self::Directory,
        }
    }

    /// Returns why a Release would not read a folder with `markers` as this type does.
    pub fn obstacle(self, markers: Markers) -> Option<&'static str> {
        const OTHER: &str =
            "Argo CD reads another type of folder than this one. Check out what the cluster runs";
        match self {
            Self::Plugin => Some("A plugin renders it. Commit its output, and name that folder"),
            Self::Helm => (!markers.has_chart).then_some(OTHER),
            _ if markers.has_kustomization != (self == Self::Kustomize) => Some(OTHER),
            _ => markers.has_chart.then_some(
                "Its folder also has a Chart.yaml, so `build` may take it for a chart. Move one of them",
            ),
        }
    }
}

/// Returns whether `value` has more than empty fields. Argo CD drops settings such as `directory: {recurse: false}`.
fn has_settings(value: &Value) -> bool {
    value.as_object().map_or_else(|| is_set(value), |fields| fields.values().any(has_settings))
}
