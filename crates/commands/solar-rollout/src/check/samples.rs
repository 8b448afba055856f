//! Decides what a response of Prometheus says about a revision.

use http::StatusCode;
use serde_json::{Map, Value};
use solar_api::CheckResult;
use solar_core::reporting::wording::counted;

use super::TestResult;
use super::headers::Secrets;
use super::turn::{Halt, stop};

/// What each sample must be. Without any bound, it must be 1, and 0 is a failure.
#[derive(Clone, Copy, Debug, Default)]
pub struct Bounds {
    /// A sample that is not less fails.
    pub below: Option<f64>,
    /// A sample that is not greater fails.
    pub above: Option<f64>,
}

impl Bounds {
    pub(super) fn are_given(self) -> bool {
        self.below.or(self.above).is_some()
    }

    /// Refuses bounds that decide the check by themselves.
    pub(super) fn validate(self) -> Result<(), &'static str> {
        if !self.below.iter().chain(&self.above).all(|it| it.is_finite()) {
            return Err("--below and --above must be finite numbers");
        }
        if self.above.zip(self.below).is_some_and(|(above, below)| above >= below) {
            return Err("--above must be less than --below, or no sample could pass");
        }
        Ok(())
    }

    /// Returns whether a sample passes, or `None` if it says nothing.
    #[allow(clippy::float_cmp, reason = "a comparison returns exactly 1 or 0")]
    fn admit(self, value: f64) -> Option<bool> {
        if !self.are_given() {
            return (value == 0.0 || value == 1.0).then_some(value == 1.0);
        }
        let is_within = self.below.is_none_or(|it| value < it) && self.above.is_none_or(|it| value > it);
        // A division by zero proves no success.
        (value.is_finite() || value.is_infinite() && !is_within).then_some(is_within)
    }

    fn words(self) -> String {
        let words = [("above", self.above), ("below", self.below)];
        let given = words.iter().filter_map(|(word, bound)| Some(format!("{word} {}", (*bound)?)));
        given.collect::<Vec<_>>().join(" and ")
    }
}

/// Returns the server's explanation of an error, after a colon. Gateways have their own formats, and a web page explains nothing.
fn explanation(text: &str, json: &Value, secrets: &Secrets) -> String {
    let said = json["error"].as_str().or(json["message"].as_str()).unwrap_or(text).trim();
    if said.is_empty() || said.starts_with('<') {
        String::new()
    } else {
        format!(": {}", secrets.quote(said))
    }
}

/// Returns the result in the response to an instant query. Only a wrong query ends the job.
pub(super) fn verdict(
    status: StatusCode,
    text: &str,
    bounds: Bounds,
    secrets: &Secrets,
) -> Result<TestResult, Halt> {
    let body: Value = serde_json::from_str(text).unwrap_or_default();
    let error = || explanation(text, &body, secrets);
    match status.as_u16() {
        200 if body["status"] == "success" => {}
        200 if body["status"] == "error" => return wait(&format!("answers with an error{}", error())),
        200 => return wait("answers without the result of a query: check --prometheus"),
        300..400 => return wait("redirects the query: give its final address in --prometheus"),
        400 if body["errorType"] == "bad_data" => {
            return stop(format!("Prometheus refuses --query{}", error()));
        }
        401 | 403 => {
            return wait(&format!(
                "answers {status}{}. Check --prometheus-token-file and --prometheus-header-file",
                error()
            ));
        }
        _ => return wait(&format!("answers {status}{}", error())),
    }
    // Missing series can turn a sum either way. Prometheus 2 also lists mere hints as warnings.
    let mut warnings = body["warnings"].as_array().into_iter().flatten().filter_map(Value::as_str);
    let warning = warnings.find(|it| !it.starts_with("PromQL info:"));
    if let Some(warning) = warning.or((body["isPartial"] == true).then_some("isPartial")) {
        return wait(&format!("warns that its result may be incomplete: {}", secrets.quote(warning)));
    }
    let result = &body["data"]["result"];
    let samples: Vec<_> = match body["data"]["resultType"].as_str() {
        Some("scalar") => vec![(None, &result[1])],
        Some("matrix" | "string") => return stop("--query must return an instant vector or a scalar"),
        _ => result
            .as_array()
            .into_iter()
            .flatten()
            .map(|it| (it["metric"].as_object(), &it["value"][1]))
            .collect(),
    };
    judge(&samples, bounds, secrets)
}

fn wait(why: &str) -> Result<TestResult, Halt> {
    Err(Halt::Wait(format!("Prometheus {why}")))
}

/// The labels of a sample, and its value.
type Sample<'a> = (Option<&'a Map<String, Value>>, &'a Value);

/// One sample that fails is a result, whatever the others are. A pass needs all of them.
fn judge(samples: &[Sample<'_>], bounds: Bounds, secrets: &Secrets) -> Result<TestResult, Halt> {
    let number = |(_, value): &Sample<'_>| value.as_str()?.parse::<f64>().ok();
    let first = |passes| samples.iter().find(|it| number(it).and_then(|it| bounds.admit(it)) == passes);
    let describe = |sample: &Sample<'_>| {
        let value = number(sample).map_or("a sample that is no number".to_owned(), |it| it.to_string());
        let labels = sample.0.into_iter().flatten().map(|(name, value)| format!("{name}={value}"));
        match labels.collect::<Vec<_>>().join(", ") {
            labels if labels.is_empty() => value,
            labels => format!("{value} for {{{}}}", secrets.quote(&labels)),
        }
    };
    if let Some(sample) = first(Some(false)) {
        let why =
            if bounds.are_given() { format!(", which is not {}", bounds.words()) } else { String::new() };
        return Ok(TestResult {
            result: CheckResult::Failed,
            message: format!("The query returned {}{why}", describe(sample)),
        });
    }
    let (count, passed) =
        (counted(samples.len(), "sample"), |message| Ok(TestResult { result: CheckResult::Passed, message }));
    match first(None) {
        Some(sample) if bounds.are_given() || number(sample).is_some_and(f64::is_nan) => {
            wait(&format!("returns {}, which is no result", describe(sample)))
        }
        Some(sample) => {
            wait(&format!("returns {}, which is neither 1 nor 0: give --below or --above", describe(sample)))
        }
        None if samples.is_empty() => wait("has no sample for the query"),
        None if bounds.are_given() => passed(format!("The query returned {count} {}", bounds.words())),
        None => passed(format!("The query returned 1 in {count}")),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_complete_answer_of_ones_or_with_a_zero_is_a_result() {
        let of = |kind: &str, result: Value| json!({ "status": "success", "data": { "resultType": kind, "result": result } });
        let vector = |values: &str| {
            of(
                "vector",
                values
                    .split_whitespace()
                    .map(|it| json!({ "metric": { "pod": "a" }, "value": [1, it] }))
                    .collect(),
            )
        };
        let with = |values, field: &str, value| {
            let mut body = vector(values);
            body[field] = value;
            body
        };
        for (status, body, expected) in [
            (200, vector("1 1.0"), "Passed"),
            (200, vector("1 0"), "Failed, message: \"The query returned 0 for {pod="),
            (200, vector("NaN -0"), "Failed"),
            (200, vector("1 NaN"), "Wait"),
            (200, vector("+Inf"), "Wait"),
            (200, vector("0.5"), "Wait"),
            (200, vector(""), "Wait"),
            (200, of("vector", json!([{ "histogram": [1, {}] }])), "Wait"),
            (200, of("scalar", json!([0, "1"])), "Passed"),
            (200, of("scalar", json!([1, "0"])), "Failed"),
            (200, of("string", json!([1, "1"])), "Stopped"),
            (200, of("matrix", json!([])), "Stopped"),
            (200, with("1", "warnings", json!(["a store is down"])), "Wait"),
            (200, with("0", "warnings", json!(["a store is down"])), "Wait"),
            (200, with("1", "warnings", json!(["PromQL info: metric might not be a counter"])), "Passed"),
            (200, with("1", "isPartial", json!(true)), "Wait"),
            (200, json!("<html>Log in"), "Wait"),
            (302, vector("1"), "Wait"),
            (503, vector("0"), "Wait"),
            (400, json!({ "errorType": "bad_data", "error": "parse error" }), "--query: parse error"),
        ] {
            let found = said(status, &body.to_string(), Bounds::default());
            assert!(found.contains(expected), "{status} {body}: {found}");
        }
    }

    fn said(status: u16, body: &str, bounds: Bounds) -> String {
        format!(
            "{:?}",
            verdict(StatusCode::from_u16(status).unwrap(), body, bounds, &Secrets::of(["s3cret"]))
        )
    }

    #[test]
    fn each_sample_must_be_within_the_bounds_and_nan_is_no_result() {
        for (values, above, below, expected) in [
            ("0 0.009", None, Some(0.01), "Passed, message: \"The query returned 2 samples below 0.01"),
            (
                "0 0.01",
                None,
                Some(0.01),
                "Failed, message: \"The query returned 0.01, which is not below 0.01",
            ),
            ("1", None, Some(0.5), "Failed"),
            ("+Inf", None, Some(0.5), "Failed"),
            ("+Inf", Some(0.5), None, "Wait"),
            ("NaN", None, Some(0.5), "Wait"),
            ("NaN", Some(0.5), None, "Wait"),
            ("0.1 NaN", None, Some(0.5), "Wait"),
            ("NaN 0.6", None, Some(0.5), "Failed"),
            ("", None, Some(0.5), "Wait"),
            ("1 2", Some(0.0), None, "Passed"),
            ("1 0", Some(0.0), None, "Failed"),
            ("0", Some(-1.0), Some(1.0), "1 sample above -1 and below 1"),
            ("-1", Some(-1.0), Some(1.0), "Failed"),
        ] {
            let samples: Vec<_> = values.split_whitespace().map(|it| json!({ "value": [1, it] })).collect();
            let body = json!({ "status": "success", "data": { "resultType": "vector", "result": samples } });
            let found = said(200, &body.to_string(), Bounds { below, above });
            assert!(found.contains(expected), "{values}: {found}");
        }
        for (above, below) in [(Some(1.0), Some(1.0)), (Some(f64::NAN), None), (None, Some(f64::INFINITY))] {
            assert!(Bounds { below, above }.validate().is_err());
        }
    }

    #[test]
    fn the_explanation_of_the_server_is_shown_without_secrets() {
        for (status, body, expected) in [
            (401, "no org id\n", "401 Unauthorized: no org id. Check"),
            (403, r#"{"message":"s3cret has expired"}"#, "403 Forbidden: *** has expired"),
            (422, r#"{"error":"too many series"}"#, ": too many series"),
            (400, r#"{"errorType":"bad_data","error":"tenant \u00733cret"}"#, "--query: tenant ***"),
            (502, "<html>s3cret", "502 Bad Gateway\")"),
            (200, r#"{"status":"error","error":"no store"}"#, ": no store"),
            (200, r#"{"status":"success","warnings":["s3cret is down"]}"#, ": *** is down"),
            (
                200,
                r#"{"status":"success","data":{"result":[{"metric":{"a":"s3cret"},"value":[1,"0"]}]}}"#,
                "***",
            ),
        ] {
            let found = said(status, body, Bounds::default());
            assert!(found.contains(expected) && !found.contains("3cret"), "{body}: {found}");
        }
    }
}
