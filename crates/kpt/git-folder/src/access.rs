//! Decides which URLs a client may contact.

use url::{Host, Url};

use crate::error::{Error, ErrorKind, printable};
use crate::options::{Hosts, Options};

/// The allowed schemes and hosts.
#[derive(Debug)]
pub(crate) struct Access {
    /// `None` allows every host.
    patterns: Option<Vec<Pattern>>,
    allows_http: bool,
}

impl Access {
    pub(crate) fn new(options: &Options) -> Result<Self, Error> {
        let parse = |entry: &String| {
            Pattern::parse(entry.trim()).ok_or_else(|| {
                ErrorKind::Invalid.because(format!(
                    "Allowed git host `{}` is not valid. Write HOST, HOST:PORT or *.DOMAIN.",
                    printable(entry.rsplit('@').next().unwrap_or_default())
                ))
            })
        };
        let patterns = match &options.hosts {
            Hosts::Any => None,
            Hosts::Only(entries) => Some(entries.iter().map(parse).collect::<Result<_, _>>()?),
        };
        Ok(Self { patterns, allows_http: options.allows_http })
    }

    /// Parses and checks the URL of a repository.
    pub(crate) fn repository(&self, url: &str) -> Result<Url, Error> {
        let is_supported =
            |url: &Url| url.scheme() == "https" || (self.allows_http && url.scheme() == "http");
        let Some(url) = Url::parse(url).ok().filter(is_supported) else {
            return Err(ErrorKind::Invalid.because(
                "The URL of the git repository is not an HTTPS URL. Write it as https://HOST/PATH.",
            ));
        };
        if has_user_info(&url) {
            return Err(ErrorKind::Invalid.because(
                "The URL of the git repository contains a user or a password. Remove it, and give the login separately.",
            ));
        }
        if url.query().is_some() || url.fragment().is_some() {
            return Err(ErrorKind::Invalid
                .because("The URL of the git repository contains `?` or `#`. Remove that part."));
        }
        if !self.allows_host(&url) {
            return Err(ErrorKind::HostNotAllowed.because(format!(
                "Git host `{}` is not allowed. Add it to the allowed hosts, or use another repository.",
                host_of(&url)
            )));
        }
        Ok(url)
    }

    /// Resolves and checks the target of a redirect.
    pub(crate) fn redirect(&self, from: &Url, location: &str) -> Result<Url, Error> {
        let refuse = |target: &str| {
            ErrorKind::Invalid.because(format!(
                "Git host `{}` redirects to {target}. Use the final HTTPS URL of the repository.",
                host_of(from)
            ))
        };
        let url = from.join(location).map_err(|_| refuse("an invalid URL"))?;
        if url.scheme() != "https" && url.scheme() != from.scheme() {
            return Err(refuse("a URL without HTTPS"));
        }
        if has_user_info(&url) {
            return Err(refuse("a URL with a user or a password"));
        }
        if !self.allows_host(&url) {
            return Err(ErrorKind::HostNotAllowed.because(format!(
                "Git host `{}` redirects to `{}`, which is not allowed. Add it to the allowed hosts, or use another repository.",
                host_of(from),
                host_of(&url)
            )));
        }
        Ok(url)
    }

    fn allows_host(&self, url: &Url) -> bool {
        self.patterns.as_ref().is_none_or(|patterns| patterns.iter().any(|pattern| pattern.matches(url)))
    }
}

/// Returns the host of a URL for a message, with its port unless that is the default.
pub(crate) fn host_of(url: &Url) -> String {
    let host = printable(url.host_str().unwrap_or_default());
    url.port().map_or_else(|| host.clone(), |port| format!("{host}:{port}"))
}

fn has_user_info(url: &Url) -> bool {
    !url.username().is_empty() || url.password().is_some()
}

/// An entry of [`Hosts::Only`].
#[derive(Debug)]
struct Pattern {
    /// The host, normalized as in a URL.
    host: String,
    port: Option<u16>,
    is_wildcard: bool,
}

impl Pattern {
    fn parse(entry: &str) -> Option<Self> {
        let (is_wildcard, entry) = entry.strip_prefix("*.").map_or((false, entry), |rest| (true, rest));
        let (host, port) = match entry.rsplit_once(':') {
            Some((host, port)) if !entry.ends_with(']') => (host, Some(port.parse().ok()?)),
            _ => (entry, None),
        };
        let host = Host::parse(host).ok()?;
        let is_valid = if let Host::Domain(name) = &host { !name.contains('*') } else { !is_wildcard };
        is_valid.then(|| Self { host: host.to_string(), port, is_wildcard })
    }

    fn matches(&self, url: &Url) -> bool {
        let prefix = url.host_str().and_then(|host| host.strip_suffix(&self.host));
        let has_host =
            prefix.is_some_and(|it| if self.is_wildcard { it.ends_with('.') } else { it.is_empty() });
        has_host && self.port.map_or(url.port().is_none(), |port| url.port_or_known_default() == Some(port))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn only(entry: &str) -> Result<Access, Error> {
        Access::new(&Options {
            hosts: Hosts::Only(vec![entry.into()]),
            allows_http: true,
            ..Options::default()
        })
    }

    #[test]
    fn an_entry_matches_its_host_and_port_and_nothing_else() {
        for (entry, host, is_allowed) in [
            ("Git.Example", "GIT.example", true),
            ("git.example", "git.example:443", true),
            ("git.example", "git.example:8443", false),
            ("git.example", "xgit.example", false),
            ("git.example", "x.git.example", false),
            ("git.example:443", "git.example", true),
            ("git.example:8443", "git.example", false),
            ("*.git.example", "a.b.git.example", true),
            ("*.git.example", "git.example", false),
            ("*.git.example", "xgit.example", false),
            ("*.git.example", "a.git.example:8443", false),
            ("[2001:DB8::1]", "[2001:db8::1]", true),
            ("[2001:db8::1]:8443", "[2001:db8::1]:8443", true),
        ] {
            let result = only(entry).unwrap().repository(&format!("https://{host}/a.git"));
            assert_eq!(result.is_ok(), is_allowed, "{host} with {entry}");
        }
    }

    #[test]
    fn malformed_entries_are_refused() {
        for entry in ["", "*", "*.", "a.*.example", "https://git.example", "git.example/a", "git.example:x"] {
            assert_eq!(only(entry).unwrap_err().kind, ErrorKind::Invalid, "{entry}");
        }
    }

    #[test]
    fn a_redirect_cannot_leave_https_or_add_a_login() {
        let (access, from) = (only("git.example").unwrap(), Url::parse("https://git.example/a").unwrap());
        assert!(access.redirect(&from, "/b").is_ok());
        for location in ["http://git.example/b", "ssh://git.example/b", "https://me@git.example/b"] {
            assert_eq!(access.redirect(&from, location).unwrap_err().kind, ErrorKind::Invalid, "{location}");
        }
    }
}
