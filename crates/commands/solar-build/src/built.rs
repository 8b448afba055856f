//! What a build makes: objects, and the charts of their folders.

use std::sync::Arc;

use serde_json::Value;
use solar_render::folder::Package;

/// The namespace in the address of a chart whose Release names none.
pub(crate) const DEFAULT_NAMESPACE: &str = "default";

/// An object for the management cluster.
#[derive(Clone, Debug, Default)]
pub struct Object {
    /// Its file, for messages.
    pub file: String,
    /// Its manifest.
    pub value: Value,
    /// The chart that was built for it.
    pub chart: Option<Chart>,
}

/// The chart of a Release's folder.
#[derive(Clone, Debug)]
pub struct Chart {
    /// Its repository below the prefix: `NAMESPACE/UNIQUENAME/CHARTNAME`.
    pub path: String,
    /// Its archive.
    pub package: Arc<Package>,
    /// The settings of the Release that are built into it, such as `restartOnConfig`. They are only good for comparing.
    pub settings: Value,
}

impl Object {
    /// Makes the Release name its chart below `prefix`, which is `oci://HOST/PATH`.
    pub fn set_prefix(&mut self, prefix: &str) {
        if let Some(chart) = &self.chart {
            self.value["spec"]["chart"]["url"] = format!("{prefix}/{}", chart.path).into();
        }
    }

    /// Keeps the chart at the `stored` address, if an earlier build has put it there because it was not told the namespace. A new
    /// address would start a rollout.
    pub fn keep_address(&mut self, stored: &str) {
        let (Some(chart), Some(url)) = (&mut self.chart, self.value["spec"]["chart"]["url"].as_str()) else {
            return;
        };
        let rest = chart.path.split_once('/').map_or("", |(_, rest)| rest);
        let earlier = format!("{DEFAULT_NAMESPACE}/{rest}");
        if url.strip_suffix(&chart.path).is_some_and(|prefix| stored == format!("{prefix}{earlier}")) {
            (chart.path, self.value["spec"]["chart"]["url"]) = (earlier, stored.into());
        }
    }
}
