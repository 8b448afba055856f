//! The forms of names, labels and other texts that the API server checks.

use solar_core::naming::{labels, object};

/// A form of text. Lengths are in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Form {
    /// A DNS name of at most this length.
    Subdomain(usize),
    /// One part of a DNS name.
    DnsLabel,
    /// Anything that can be a part of a URL's path.
    Segment,
    PortName,
    LabelKey,
    LabelValue,
    /// A key of a ConfigMap or a Secret.
    FileName,
}

impl Form {
    pub fn allows(self, text: &str) -> bool {
        match self {
            Self::Subdomain(most) => text.len() <= most && object::is_domain_name(text),
            Self::DnsLabel => object::is_dns_label(text),
            Self::Segment => !text.contains(['/', '%']),
            Self::PortName => {
                text.len() <= 15
                    && object::is_dns_label(text)
                    && text.contains(char::is_alphabetic)
                    && !text.contains("--")
            }
            Self::LabelKey => labels::is_key(text),
            Self::LabelValue => !text.is_empty() && labels::is_value(text),
            Self::FileName => {
                text.len() <= 253 && text.chars().all(|it| it.is_ascii_alphanumeric() || "-_.".contains(it))
            }
        }
    }

    /// Returns the rest of a sentence about a field that breaks it.
    pub fn demand(self) -> String {
        let (what, most, signs) = match self {
            Self::Segment => return "must not contain `/` or `%`".to_owned(),
            Self::Subdomain(most) => {
                ("name", most, "lowercase letters and digits, with `-` or `.` between them")
            }
            Self::DnsLabel => ("name", 63, "lowercase letters and digits, with `-` between them"),
            Self::PortName => ("port name", 15, "lowercase letters, digits and `-`, but not only digits"),
            Self::LabelKey => (
                "key",
                63,
                "letters and digits, with `-`, `_` or `.` between them, after an optional DOMAIN/",
            ),
            Self::LabelValue => ("label value", 63, "letters and digits, with `-`, `_` or `.` between them"),
            Self::FileName => ("key", 253, "letters, digits, `-`, `_` and `.`"),
        };
        format!("is no valid {what}: use up to {most} characters, which are {signs}")
    }
}

pub(super) fn is_quantity(text: &str) -> bool {
    const UNITS: [&str; 16] =
        ["", "n", "u", "m", "k", "M", "G", "T", "P", "E", "Ki", "Mi", "Gi", "Ti", "Pi", "Ei"];
    let unit = text.trim().trim_start_matches(|it: char| it.is_ascii_digit() || "+-.".contains(it));
    UNITS.contains(&unit) || unit.strip_prefix(['e', 'E']).is_some_and(|it| it.parse::<i64>().is_ok())
}

/// Go skips line breaks, and ignores the unused bits at the end.
pub(super) fn is_base64(text: &str) -> bool {
    let text = text.replace(['\r', '\n'], "");
    text.len().is_multiple_of(4)
        && text.trim_end_matches('=').bytes().all(|it| it.is_ascii_alphanumeric() || b"+/".contains(&it))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_form_ends_where_the_api_server_ends_it() {
        let long = "a".repeat(64);
        for (form, allowed, refused) in [
            (Form::Subdomain(64), ["1.a-b", &*long], ["a..b", "a-.b"]),
            (Form::DnsLabel, ["1a", &long[1..]], ["a.b", &*long]),
            (Form::PortName, ["9a", &long[..15]], ["a--b", &long[..16]]),
            (Form::LabelKey, ["A_b", "a.b/C"], ["A.b/c", "a/"]),
            (Form::LabelValue, ["1.0_A", &long[1..]], ["a_", "ä"]),
            (Form::Segment, ["system:A_b", "a b"], ["a/b", "a%"]),
        ] {
            let found = [allowed, refused].map(|texts| texts.map(|it| form.allows(it)));
            assert_eq!(found, [[true; 2], [false; 2]], "{form:?}");
        }
    }
}
