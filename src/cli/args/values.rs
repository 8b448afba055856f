//! Parsers for the values of flags.

use std::time::Duration;

use solar_core::naming::object::is_domain_name;
use solar_terminal::duration;

pub(crate) fn more_than_zero(text: &str) -> Result<Duration, String> {
    match duration(text)? {
        Duration::ZERO => Err("it must be more than zero, such as 2s".to_owned()),
        duration => Ok(duration),
    }
}

/// Parses the name of a namespace, which is a DNS label.
pub(crate) fn namespace(text: &str) -> Result<String, String> {
    if text.len() <= 63 && !text.contains('.') && is_domain_name(text) {
        Ok(text.to_owned())
    } else {
        Err(format!("{text:?} is not a namespace: lower case letters, digits and -, at most 63 characters"))
    }
}

pub(crate) fn label(text: &str) -> Result<(String, String), String> {
    let pair = text.split_once('=').filter(|(key, _)| !key.is_empty());
    pair.map(|(key, value)| (key.into(), value.into())).ok_or_else(|| "write it like ring=canary".to_owned())
}
