//! Where a function runner listens.

use std::fmt;
use std::str::FromStr;

use http::Uri;
use http::uri::Scheme;

/// The port on which Porch's function runner listens.
pub const DEFAULT_PORT: u16 = 9445;

/// The address of a function runner: `HOST`, `HOST:PORT`, or `https://HOST:PORT` for TLS.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Address(pub(crate) Uri);

/// A text is no address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("use HOST, HOST:PORT, or https://HOST:PORT for TLS")]
pub struct AddressError;

impl Address {
    /// Whether connections use TLS.
    pub fn uses_tls(&self) -> bool {
        self.0.scheme() == Some(&Scheme::HTTPS)
    }
}

impl FromStr for Address {
    type Err = AddressError;

    fn from_str(text: &str) -> Result<Self, AddressError> {
        let (scheme, authority) = match text.split_once("://") {
            None => (Scheme::HTTP, text),
            Some(("http", authority)) => (Scheme::HTTP, authority),
            Some(("https", authority)) => (Scheme::HTTPS, authority),
            Some(_) => return Err(AddressError),
        };
        let authority = authority.strip_suffix('/').unwrap_or(authority);
        let parsed: http::uri::Authority = authority.parse().map_err(|_| AddressError)?;
        if parsed.host().is_empty() || authority.contains('@') {
            return Err(AddressError);
        }
        let port = match authority[parsed.host().len()..].strip_prefix(':') {
            None => DEFAULT_PORT,
            Some(port) => port.parse().map_err(|_| AddressError)?,
        };
        Uri::builder()
            .scheme(scheme)
            .authority(format!("{}:{port}", parsed.host()))
            .path_and_query("/")
            .build()
            .map(Self)
            .map_err(|_| AddressError)
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.uses_tls() {
            f.write_str("https://")?;
        }
        f.write_str(self.0.authority().map_or("", |authority| authority.as_str()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_has_a_host_and_needs_nothing_else() {
        for (text, expected) in [
            ("function-runner", Some("function-runner:9445")),
            ("function-runner.porch-fn-system:9000", Some("function-runner.porch-fn-system:9000")),
            ("http://127.0.0.1:1/", Some("127.0.0.1:1")),
            ("https://runner.example.com", Some("https://runner.example.com:9445")),
            ("[::1]", Some("[::1]:9445")),
            ("[::1]:80", Some("[::1]:80")),
            ("", None),
            (":9445", None),
            ("host:", None),
            ("host:port", None),
            ("host:70000", None),
            ("host/path", None),
            ("grpc://host", None),
            ("user:secret@host", None),
        ] {
            let shown = text.parse::<Address>().ok().map(|address| address.to_string());
            assert_eq!(shown.as_deref(), expected, "{text:?}");
        }
    }
}
