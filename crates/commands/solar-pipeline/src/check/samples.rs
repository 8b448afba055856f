//! Decides what a response of Prometheus says about a revision.

use http::StatusCode;
use serde_json::Value;
use solar_api::CheckResult;
use solar_core::reporting::condition::fit_text;
use solar_core::reporting::wording::counted;

use super::TestResult;
use super::turn::{Halt, stop};

/// The length to which foreign text is cut.
const MAX_QUOTE: usize = 300;

/// Returns the result in the response to an instant query. Only a wrong query ends the job.
pub(super) fn verdict(status: StatusCode, body: &str) -> Result<TestResult, Halt> {
    let wait = |why: &str| Err(Halt::Wait(format!("Prometheus {why}")));
    let body: Value = serde_json::from_str(body).unwrap_or_default();
    let error = body["error"].as_str().map(|it| format!(": {}", fit_text(it, MAX_QUOTE))).unwrap_or_default();
    match status.as_u16() {
        200 if body["status"] == "success" => {}
        200 => return wait("answers without the result of a query: check --prometheus"),
        300..400 => return wait("redirects the query: give its final address in --prometheus"),
        400 if body["errorType"] == "bad_data" => return stop(format!("Prometheus refuses --query{error}")),
        401 | 403 => return wait(&format!("answers {status}: check --prometheus-token-file")),
        _ => return wait(&format!("answers {status}{error}")),
    }
    // Missing series can turn a sum either way. Prometheus 2 also lists mere hints as warnings.
    let mut warnings = body["warnings"].as_array().into_iter().flatten().filter_map(Value::as_str);
    let warning = warnings.find(|it| !it.starts_with("PromQL info:"));
    if let Some(warning) = warning.or((body["isPartial"] == true).then_some("isPartial")) {
        return wait(&format!("warns that its result may be incomplete: {}", fit_text(warning, MAX_QUOTE)));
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
    let number = |value: &Value| value.as_str()?.parse::<f64>().ok();
    if let Some((labels, _)) = samples.iter().find(|(_, value)| number(value) == Some(0.0)) {
        let labels: Vec<_> =
            labels.iter().copied().flatten().map(|(name, value)| format!("{name}={value}")).collect();
        let series =
            if labels.is_empty() { String::new() } else { format!(" for {{{}}}", labels.join(", ")) };
        let message = fit_text(&format!("The query returned 0{series}"), MAX_QUOTE);
        return Ok(TestResult { result: CheckResult::Failed, message });
    }
    match samples.iter().find(|(_, value)| number(value) != Some(1.0)) {
        Some((_, value)) => wait(&format!(
            "returns {}, which is neither 1 nor 0: compare with `bool`, as in `x < bool 5`",
            fit_text(value.as_str().unwrap_or("a sample"), MAX_QUOTE)
        )),
        None if samples.is_empty() => wait("has no sample for the query"),
        None => Ok(TestResult {
            result: CheckResult::Passed,
            message: format!("The query returned 1 in {}", counted(samples.len(), "sample")),
        }),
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
            let found = format!("{:?}", verdict(StatusCode::from_u16(status).unwrap(), &body.to_string()));
            assert!(found.contains(expected), "{status} {body}: {found}");
        }
    }
}
