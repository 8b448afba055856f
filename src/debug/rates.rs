//! The rates of all counters, from two readings of the metrics.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;

use super::page::Value;

/// How fast a counter grows.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Rate {
    /// The name of the counter.
    pub metric: String,
    /// Its labels, in the Prometheus text format.
    pub labels: String,
    /// Its growth per second.
    pub per_second: f64,
}

impl Rate {
    /// Returns the rate, the metric and its labels.
    pub fn values(&self) -> Vec<Value> {
        vec![
            format!("{:.2}", self.per_second).into(),
            self.metric.as_str().into(),
            self.labels.as_str().into(),
        ]
    }
}

/// Returns the counters that have grown between two readings, the fastest first.
pub fn between(before: &str, after: &str, time: Duration) -> Vec<Rate> {
    let before: BTreeMap<_, _> = counters(before).collect();
    let rates = counters(after).filter_map(|(name, value)| {
        let grown = value - before.get(name).copied().unwrap_or_default();
        let (metric, labels) = name.split_once('{').unwrap_or((name, ""));
        (grown > 0.0).then(|| Rate {
            metric: metric.to_owned(),
            labels: labels.trim_end_matches('}').to_owned(),
            per_second: grown / time.as_secs_f64(),
        })
    });
    let mut rates: Vec<_> = rates.collect();
    rates.sort_by(|a, b| b.per_second.total_cmp(&a.per_second));
    rates
}

/// Returns the names and values of all counters in the Prometheus text format. Their names end in `_total`.
fn counters(text: &str) -> impl Iterator<Item = (&str, f64)> {
    text.lines().filter_map(|line| {
        let (name, value) = line.rsplit_once(' ')?;
        let is_counter = name.split('{').next().is_some_and(|metric| metric.ends_with("_total"));
        (is_counter && !line.starts_with('#')).then(|| value.parse().ok().map(|value| (name, value)))?
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_are_those_of_growing_counters() {
        let before = "# TYPE a_total counter\na_total{kind=\"Target\"} 10\nb_total 5\nseconds_sum 3\n";
        let after = "# TYPE a_total counter\na_total{kind=\"Target\"} 30\nb_total 5\nc_total{x=\"a b\"} 80\nseconds_sum 9\n";
        let rate = |metric: &str, labels: &str, per_second| Rate {
            metric: metric.to_owned(),
            labels: labels.to_owned(),
            per_second,
        };
        assert_eq!(
            between(before, after, Duration::from_secs(10)),
            [rate("c_total", "x=\"a b\"", 8.0), rate("a_total", "kind=\"Target\"", 2.0)]
        );
    }
}
