//! Parsers for the values of flags.

use std::ffi::OsStr;
use std::time::Duration;

use clap::builder::TypedValueParser;
use clap::error::ErrorKind;
use clap::{Arg, Command};
use solar_core::access::hostname::Hostname;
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

/// Parses the address of a registry. Unlike clap's own errors, its error does not repeat the value, which may have a password.
#[derive(Clone)]
pub(crate) struct Unquoted {
    /// Removes the scheme, or refuses the text.
    pub address: fn(&str) -> Option<&str>,
    pub error: &'static str,
}

impl TypedValueParser for Unquoted {
    type Value = Hostname;

    fn parse_ref(&self, _: &Command, _: Option<&Arg>, value: &OsStr) -> Result<Hostname, clap::Error> {
        let hostname = value.to_str().and_then(self.address).map(Hostname::parse);
        let hostname = hostname.filter(|it| it.validate().is_ok());
        hostname.ok_or_else(|| clap::Error::raw(ErrorKind::ValueValidation, self.error))
    }
}
