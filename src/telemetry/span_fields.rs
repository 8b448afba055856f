//! The fields of spans in JSON log lines.

use std::fmt;

use serde_json::{Map, Value};
use tracing::field::{Field, Visit};
use tracing::span::Record;
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::{FormatFields, FormattedFields};

/// Formats fields as a JSON object, and the field `name` as `object`. The key `name` has the name of the span.
pub(super) struct SpanFields;

impl<'w> FormatFields<'w> for SpanFields {
    fn format_fields<R: RecordFields>(&self, mut writer: Writer<'w>, fields: R) -> fmt::Result {
        let mut all = Values::default();
        fields.record(&mut all);
        writer.write_str(&all.to_json()?)
    }

    fn add_fields(&self, current: &'w mut FormattedFields<Self>, fields: &Record<'_>) -> fmt::Result {
        let mut all = Values(serde_json::from_str(&current.fields).unwrap_or_default());
        fields.record(&mut all);
        current.fields = all.to_json()?;
        Ok(())
    }
}

#[derive(Default)]
struct Values(Map<String, Value>);

impl Values {
    fn add(&mut self, field: &Field, value: impl Into<Value>) {
        let key = if field.name() == "name" { "object" } else { field.name() };
        self.0.insert(key.to_owned(), value.into());
    }

    fn to_json(&self) -> Result<String, fmt::Error> {
        serde_json::to_string(&self.0).map_err(|_| fmt::Error)
    }
}

impl Visit for Values {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.add(field, format!("{value:?}"));
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.add(field, value);
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.add(field, value);
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.add(field, value);
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.add(field, value);
    }
}
