//! What a build makes: objects, and the charts of their folders.

use std::sync::Arc;

use serde_json::Value;
use solar_core::access::hostname::{self, Hostname};
use solar_render::folder::Package;

use crate::check::own_kind;
use crate::{NO_PREFIX, text};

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
    /// Its name below the prefix, in the nested layout: `NAMESPACE/UNIQUENAME/CHARTNAME`.
    pub path: String,
    /// Its archive.
    pub package: Arc<Package>,
    /// The settings of the Release that are built into it, such as `restartOnConfig`. They are only good for comparing.
    pub settings: Value,
}

/// What the addresses of charts begin with, and what separates their further parts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Prefix {
    start: String,
    separator: &'static str,
}

impl Prefix {
    /// Returns the prefix for charts that are not pushed.
    pub(crate) fn none() -> Self {
        Self { start: format!("{NO_PREFIX}/"), separator: "/" }
    }

    /// Returns the prefix for `--push`, in the layout of the Registry among `objects` that has this address, if there is one.
    pub fn in_registry<'a>(push: &Hostname, objects: impl Iterator<Item = &'a Value>) -> Option<Self> {
        let address = push.to_string();
        let registries =
            objects.filter(|it| it["kind"] == "Registry" && own_kind(it).is_ok_and(|it| it.is_some()));
        let registries = registries.map(|it| {
            let spec = &it["spec"];
            (Hostname::parse(text(&spec["hostname"])).to_string(), spec["layout"] == "flat")
        });
        let containing = registries.filter(|(it, _)| !it.is_empty() && hostname::is_within(&address, it));
        let (top, is_flat) = containing.max_by_key(|(it, is_flat)| (it.len(), *is_flat))?;
        if !is_flat {
            return Some(Self::nested(push));
        }
        let below: String = address[top.len()..].split('/').skip(1).flat_map(|it| [it, "_"]).collect();
        Some(Self { start: format!("oci://{top}/{below}"), separator: "_" })
    }

    /// Returns the prefix for `--push` in the nested layout.
    pub fn nested(push: &Hostname) -> Self {
        Self { start: format!("oci://{push}/"), separator: "/" }
    }

    /// Gives the charts of `objects` their addresses below `push`. Only the Registries among them count.
    pub fn set_all(push: &Hostname, objects: &mut [Object]) {
        let prefix =
            Self::in_registry(push, objects.iter().map(|it| &it.value)).unwrap_or_else(|| Self::nested(push));
        for object in objects {
            object.set_prefix(&prefix);
        }
    }

    /// Returns the prefix of the address `url`, which a build has given to a Release with this `unique_name`.
    pub fn of_address(url: &str, namespace: &str, unique_name: &str) -> Option<Self> {
        let last = url.rfind('/')? + 1;
        let is_nested = url[..last].ends_with(&format!("/{unique_name}/"));
        let mut flat = [namespace, DEFAULT_NAMESPACE].into_iter().filter(|_| !is_nested);
        Some(match flat.find_map(|it| url[last..].find(&format!("{it}_{unique_name}_"))) {
            Some(at) => Self { start: url[..last + at].to_owned(), separator: "_" },
            None => Self { start: format!("{}/", url.rsplitn(4, '/').nth(3)?), separator: "/" },
        })
    }
}

/// Returns the name of the chart, if `url` is the flat address of a folder. The last segment of a nested one is that name.
pub fn flat_chart_name<'a>(url: &'a str, namespace: &str, unique_name: &str) -> Option<&'a str> {
    let prefix = Prefix::of_address(url, namespace, unique_name).filter(|it| it.separator == "_")?;
    url.strip_prefix(&prefix.start)?.splitn(3, '_').nth(2)
}

impl Object {
    /// Makes the Release name its chart below `prefix`.
    pub fn set_prefix(&mut self, Prefix { start, separator }: &Prefix) {
        if let Some(chart) = &self.chart {
            self.value["spec"]["chart"]["url"] =
                format!("{start}{}", chart.path.replace('/', separator)).into();
        }
    }

    /// Returns its chart, with the address.
    pub fn addressed_chart(&self) -> Option<(&Chart, &str)> {
        self.chart.as_ref().zip(self.value["spec"]["chart"]["url"].as_str())
    }

    /// Keeps the chart at the `stored` address, if an earlier build has put it there in another layout, or because it was not told the
    /// namespace. A new address would start a rollout.
    pub fn keep_address(&mut self, stored: &str) {
        let Some((chart, url)) = self.addressed_chart() else { return };
        let rest = chart.path.split_once('/').map_or("", |(_, rest)| rest);
        let start = url.get(..url.len().saturating_sub(chart.path.len())).unwrap_or_default();
        let earlier = format!("{start}{DEFAULT_NAMESPACE}/{rest}");
        if [url, &earlier].iter().any(|it| it.replace('/', "_") == stored.replace('/', "_")) {
            self.value["spec"]["chart"]["url"] = stored.into();
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_closest_registry_decides_the_layout_and_an_address_shows_it() {
        let registry = |hostname: &str, layout: &str| {
            let spec = json!({ "hostname": hostname, "layout": layout });
            json!({ "apiVersion": "solar.opendefense.cloud/v1alpha1", "kind": "Registry", "spec": spec })
        };
        let all = [
            registry("R.example/a/", "flat"),
            registry("r.example/a/deep", "nested"),
            registry("r.example", "nested"),
        ];
        for (push, expected) in [
            ("r.example/a/apps/x", Some("oci://r.example/a/apps_x_fleet_web_my_web")),
            ("r.example/a", Some("oci://r.example/a/fleet_web_my_web")),
            ("r.example/a/deep", Some("oci://r.example/a/deep/fleet/web/my_web")),
            ("r.example/ab", Some("oci://r.example/ab/fleet/web/my_web")),
            ("s.example/a", None),
        ] {
            let prefix = Prefix::in_registry(&Hostname::parse(push), all.iter());
            let url = prefix
                .as_ref()
                .map(|it| format!("{}{}", it.start, ["fleet", "web", "my_web"].join(it.separator)));
            assert_eq!(url.as_deref(), expected);
            let name = url.as_deref().and_then(|it| flat_chart_name(it, "fleet", "web"));
            assert_eq!(name, expected.filter(|it| it.contains("_web_")).map(|_| "my_web"));
            assert_eq!(url.and_then(|it| Prefix::of_address(&it, "fleet", "web")), prefix);
        }
    }
}
