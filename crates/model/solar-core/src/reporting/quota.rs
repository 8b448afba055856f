//! ResourceQuotas in messages of the API server.

/// Returns the name of the ResourceQuota that `message` reports as exceeded. The API server has no code for this.
pub fn exceeded_in(message: &str) -> Option<&str> {
    let (_, rest) = message.split_once("exceeded quota: ")?;
    rest.split([',', ':', ';', ' ']).next()
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_quota_is_found_in_the_message_of_the_api_server() {
        for (message, expected) in [
            ("x is forbidden: exceeded quota: q.1, requested: count/rendertasks=1, used: 12", Some("q.1")),
            ("create RenderTask a/b: forbidden: exceeded quota: charts: it has to allow it", Some("charts")),
            ("the registry answered 403 (QUOTA_EXCEEDED): quota exceeded", None),
        ] {
            assert_eq!(super::exceeded_in(message), expected);
        }
    }
}
