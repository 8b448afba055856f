//! The fields of spans in JSON log lines.

use std::fmt;

use serde_json::{Map, Value};
use tracing::span::Record;
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::fmt::format::{JsonFields, Writer};
use tracing_subscriber::fmt::{FormatFields, FormattedFields};

/// Like [`JsonFields`], but writes the field `name` as `object`. The key `name` has the name of the span.
pub(super) struct SpanFields;

impl<'w> FormatFields<'w> for SpanFields {
    fn format_fields<R: RecordFields>(&self, mut writer: Writer<'w>, fields: R) -> fmt::Result {
        write!(writer, "{}", Value::from(renamed(fields)?))
    }

    fn add_fields(&self, current: &'w mut FormattedFields<Self>, fields: &Record<'_>) -> fmt::Result {
        let mut all: Map<String, Value> = serde_json::from_str(&current.fields).unwrap_or_default();
        all.extend(renamed(fields)?);
        current.fields = Value::from(all).to_string();
        Ok(())
    }
}

fn renamed(fields: impl RecordFields) -> Result<Map<String, Value>, fmt::Error> {
    let mut text = String::new();
    JsonFields::new().format_fields(Writer::new(&mut text), fields)?;
    let mut fields: Map<String, Value> = serde_json::from_str(&text).map_err(|_| fmt::Error)?;
    if let Some(name) = fields.remove("name") {
        fields.insert("object".to_owned(), name);
    }
    Ok(fields)
}
