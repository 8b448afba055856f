//! Distributed traces: passes the current span on to other actors and to Kubernetes objects, in the W3C format
//! `traceparent`. Does nothing unless traces are exported (`telemetry::traces`).

/// The target of spans that only traces contain, and not log lines.
pub const TRACES_ONLY: &str = "traces";
/// The target of the audit log's lines.
pub const AUDIT: &str = "solar_controller::audit";

#[cfg(feature = "otlp")]
mod exported {
    use std::collections::HashMap;
    use std::fmt::Display;
    use std::sync::Arc;

    use opentelemetry::propagation::TextMapPropagator as _;
    use opentelemetry_sdk::propagation::TraceContextPropagator;
    use tracing::{Level, Span};
    use tracing_opentelemetry::OpenTelemetrySpanExt as _;

    use super::TRACES_ONLY;

    /// The header that the format is named after.
    const TRACEPARENT: &str = "traceparent";

    /// Returns whether traces are exported. Costs next to nothing if not.
    fn is_exporting() -> bool {
        tracing::span_enabled!(target: TRACES_ONLY, Level::INFO)
    }

    /// Returns the current span, if there is one and traces are exported.
    pub fn current_parent() -> Option<Arc<str>> {
        if !is_exporting() {
            return None;
        }
        let mut headers = HashMap::new();
        TraceContextPropagator::new().inject_context(&Span::current().context(), &mut headers);
        headers.remove(TRACEPARENT).map(Into::into)
    }

    /// Makes `span` a child of `parent`. If that is missing or invalid, the span begins a new trace.
    pub fn set_parent(span: &Span, parent: Option<&str>) {
        if let Some(parent) = parent {
            let headers = HashMap::from([(TRACEPARENT.to_owned(), parent.to_owned())]);
            // Fails for a span that is not exported.
            let _ = span.set_parent(TraceContextPropagator::new().extract(&headers));
        }
    }

    /// Marks the current span as failed. It needs the field `otel.status_description`.
    pub fn mark_failed(error: &dyn Display) {
        if is_exporting() {
            Span::current().record("otel.status_description", tracing::field::display(error));
        }
    }
}

#[cfg(not(feature = "otlp"))]
mod exported {
    use std::fmt::Display;
    use std::sync::Arc;

    use tracing::Span;

    pub fn current_parent() -> Option<Arc<str>> {
        None
    }

    pub fn set_parent(_: &Span, _: Option<&str>) {}

    pub fn mark_failed(_: &dyn Display) {}
}

pub(crate) use exported::{current_parent, mark_failed, set_parent};

#[cfg(all(test, feature = "otlp"))]
mod tests {
    use opentelemetry::trace::TracerProvider as _;
    use opentelemetry_sdk::trace::SdkTracerProvider;
    use tracing_subscriber::layer::SubscriberExt as _;

    use super::*;

    #[test]
    fn a_valid_parent_continues_its_trace_and_an_invalid_one_is_ignored() {
        const TRACE: &str = "00-4bf92f3577b34da6a3ce929d0e0e4736-";
        let tracer = SdkTracerProvider::default().tracer("test");
        let layer = tracing_opentelemetry::layer().with_tracer(tracer);
        let _exporting = tracing::subscriber::set_default(tracing_subscriber::registry().with(layer));
        assert_eq!(current_parent(), None, "outside of a span");
        for (parent, continues) in [
            ("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01", true),
            ("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-00", true),
            ("00-4BF92F3577B34DA6A3CE929D0E0E4736-00f067aa0ba902b7-01", false),
            ("00-4bf92f3577b34da6a3ce929d0e0e4736-0000000000000000-01", false),
            ("00-4bf92f3577b34da6a3ce929d0e0e4736", false),
            ("the pipeline", false),
            ("", false),
        ] {
            let span = tracing::info_span!("change");
            set_parent(&span, Some(parent));
            let child = span.in_scope(current_parent).unwrap();
            assert_eq!(child.starts_with(TRACE), continues, "{parent}: {child}");
            assert_ne!(*child, *parent, "the child is another span");
            assert_eq!(child.ends_with("-01"), !parent.ends_with("-00"), "{parent}: {child}");
        }
    }
}
