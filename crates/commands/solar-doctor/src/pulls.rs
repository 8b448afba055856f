//! Decides whether a failed fetch means that the cluster cannot pull, or only that it has no chart yet.

/// The words of Flux for failures that come before the registry's answer.
const BEFORE_AN_ANSWER: [&str; 7] = [
    "failed to get credential",
    "failed to generate transport",
    "failed to get proxy",
    "dial tcp",
    "x509: ",
    "tls: ",
    "HTTP response to HTTPS client",
];

/// Returns whether Flux's `message` about a failed fetch of the bootstrap chart shows that the cluster cannot pull.
///
/// Until the Target `has_chart`, a refusal proves nothing: many registries also refuse a valid login for an unknown repository.
pub fn cannot_pull(message: &str, has_chart: bool) -> bool {
    has_chart || BEFORE_AN_ANSWER.iter().any(|it| message.contains(it))
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_refusal_only_counts_once_there_is_a_chart() {
        for (message, has_chart, expected) in [
            ("GET https://r.example/v2/a/tags/list: DENIED: requested access is denied", false, false),
            ("GET https://r.example/v2/a/tags/list: DENIED: requested access is denied", true, true),
            ("GET https://r.example/v2/a/tags/list: NAME_UNKNOWN: repository name not known", false, false),
            ("failed to get credential: secrets \"charts-pull\" not found", false, true),
            ("Get \"https://r.example/v2/\": dial tcp: lookup r.example: no such host", false, true),
            ("tls: failed to verify certificate: x509: certificate signed by unknown authority", false, true),
        ] {
            assert_eq!(super::cannot_pull(message, has_chart), expected, "{message}");
        }
    }
}
