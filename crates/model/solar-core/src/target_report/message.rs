//! Shortens the messages of clusters for people. The TargetReport keeps the whole text.

/// How Helm's client says that the time for an installation is over.
const TIMEOUTS: [&str; 2] = [
    "client rate limiter Wait returned an error: context deadline exceeded",
    "client rate limiter Wait returned an error: rate: Wait(n=1) would exceed context deadline",
];

/// Returns `message` without the words that Flux, Helm and client-go put around its cause.
pub(super) fn unwrapped(message: &str) -> String {
    let mut message =
        TIMEOUTS.iter().fold(message.to_owned(), |text, it| text.replace(it, "Helm has timed out"));
    // Flux writes: Helm ACTION failed for release NAMESPACE/NAME with chart NAME@VERSION: CAUSE
    for (action, kept) in [
        ("install", ""),
        ("upgrade", ""),
        ("uninstall", "Helm uninstall failed: "),
        ("test", "Helm test failed: "),
    ] {
        let start = message.find(&format!("Helm {action} failed for release "));
        if let Some((start, (wrapping, _))) = start.and_then(|at| Some((at, message[at..].split_once(": ")?)))
        {
            let end = start + wrapping.len() + ": ".len();
            message.replace_range(start..end, kept);
        }
    }
    message
}

/// Returns the cause in a sentence of [`Chart::describe_problem`](super::Chart::describe_problem), for a text that already says that
/// a Target fails. Other sentences stay whole.
pub(crate) fn without_subject(sentence: &str) -> &str {
    let rest = ["It fails on the cluster", "It is unhealthy on the cluster"]
        .iter()
        .find_map(|it| sentence.strip_prefix(it));
    rest.map(|it| it.trim_start_matches([':', ' '])).filter(|it| !it.is_empty()).unwrap_or(sentence)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_cause_and_the_advice_of_the_agent_remain() {
        let upgrade =
            "Helm upgrade failed for release web/bootstrap-app-app with chart app@1.0.0+04b9e6b1c46d:";
        for (message, expected) in [
            (
                format!("{upgrade} cannot patch \"web\": field is immutable"),
                "cannot patch \"web\": field is immutable",
            ),
            (
                format!("Deployment web/a crashes. {upgrade} {}", TIMEOUTS[0]),
                "Deployment web/a crashes. Helm has timed out",
            ),
            (
                "Helm uninstall failed for release a/b with chart c@1: hook".to_owned(),
                "Helm uninstall failed: hook",
            ),
            ("Helm upgrade failed for release web/cut".to_owned(), "Helm upgrade failed for release web/cut"),
            ("größer: 1".to_owned(), "größer: 1"),
        ] {
            assert_eq!(unwrapped(&message), expected);
        }
    }

    #[test]
    fn a_sentence_only_loses_its_subject_if_a_cause_follows() {
        for (sentence, expected) in [
            ("It fails on the cluster: out of memory", "out of memory"),
            ("It is unhealthy on the cluster: Deployment a crashes", "Deployment a crashes"),
            ("It fails on the cluster", "It fails on the cluster"),
            ("It is suspended on the cluster: by hand", "It is suspended on the cluster: by hand"),
        ] {
            assert_eq!(without_subject(sentence), expected);
        }
    }
}
