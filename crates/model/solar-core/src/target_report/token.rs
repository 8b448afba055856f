//! When the token of an agent is renewed, and when its expiry is announced.

use std::fmt;

use jiff::{SignedDuration, Timestamp};

use crate::naming::fit::fit;
use crate::naming::object::ObjectName;

/// The annotation of a TargetReport with the [`Validity`] of its agent's token.
pub const TOKEN_ANNOTATION: &str = "solar.opendefense.cloud/token-validity";
/// How long before its expiry a token is announced.
const NOTICE: SignedDuration = SignedDuration::from_hours(30 * 24);
/// The longest name of an object.
const MAX_NAME: usize = 253;

/// Returns the ServiceAccount whose tokens the agent of `target` uses.
pub fn agent_account(target: &ObjectName) -> ObjectName {
    target.sibling(fit(&format!("solar-agent-{}", target.name), MAX_NAME))
}

/// The period in which a token is valid. Its text is `ISSUED/EXPIRES`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Validity {
    /// The start.
    pub issued: Timestamp,
    /// The end.
    pub expires: Timestamp,
}

impl Validity {
    /// Parses the value of [`TOKEN_ANNOTATION`].
    pub fn parse(text: &str) -> Option<Self> {
        let (issued, expires) = text.split_once('/')?;
        Some(Self { issued: issued.parse().ok()?, expires: expires.parse().ok()? })
    }

    /// Returns its length.
    pub fn lifetime(self) -> SignedDuration {
        self.expires.duration_since(self.issued)
    }

    /// Returns whether a tenth of it has passed, so that the token has to be renewed. An outage may then last the rest.
    pub fn is_due(self, now: Timestamp) -> bool {
        now.duration_since(self.issued) >= self.lifetime() / 10
    }

    /// Returns whether the renewal is overdue: 30 days are left, or a third of a short lifetime.
    pub fn is_expiring(self, now: Timestamp) -> bool {
        self.expires.duration_since(now) <= NOTICE.min(self.lifetime() / 3)
    }

    /// Returns what to tell about an expiring token.
    pub fn warning(self) -> String {
        format!(
            "The agent's token is only valid until {}, and was not renewed: run `solar-controller connect` again",
            self.expires
        )
    }
}

impl fmt::Display for Validity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.issued, self.expires)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_renewed_long_before_its_expiry_is_announced() {
        let day = |days: i64| Timestamp::UNIX_EPOCH + SignedDuration::from_hours(24 * days);
        for (lifetime, age, is_due, is_expiring) in [
            (365, 36, false, false),
            (365, 37, true, false),
            (365, 334, true, false),
            (365, 335, true, true),
            (365, 400, true, true),
            (6, 0, false, false),
            (6, 1, true, false),
            (6, 3, true, false),
            (6, 4, true, true),
        ] {
            let validity = Validity { issued: day(0), expires: day(lifetime) };
            let found = (validity.is_due(day(age)), validity.is_expiring(day(age)));
            assert_eq!(found, (is_due, is_expiring), "day {age} of {lifetime}");
            assert_eq!(Validity::parse(&validity.to_string()), Some(validity));
        }
    }
}
