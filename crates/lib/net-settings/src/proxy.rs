//! Chooses the proxy for a request from the variables of the environment.

use std::fmt;
use std::net::IpAddr;

use url::{Host, Url};

/// What separates the entries of `NO_PROXY`.
const SEPARATORS: [char; 4] = [',', ' ', '\t', '\n'];

/// The variables `HTTPS_PROXY`, `HTTP_PROXY`, `ALL_PROXY` and `NO_PROXY`, in upper or lower case.
///
/// Loopback never goes through a proxy. Entries of `NO_PROXY` that cannot be parsed match nothing, as with kubectl.
#[derive(Clone, Default)]
pub struct ProxyRules {
    https: Option<String>,
    http: Option<String>,
    all: Option<String>,
    exceptions: String,
}

/// A proxy variable is not a URL. The error leaves out its value, which may contain a password.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the proxy is not an address such as http://proxy.example.com:3128")]
pub struct InvalidProxy;

impl fmt::Debug for ProxyRules {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ProxyRules").field("exceptions", &self.exceptions).finish_non_exhaustive()
    }
}

impl ProxyRules {
    /// Reads the variables of this process.
    pub fn from_env() -> Self {
        Self::from_variables(|name| std::env::var(name).ok())
    }

    /// Reads the variables with `get`. Upper case takes precedence, and empty values count as absent.
    pub fn from_variables(get: impl Fn(&str) -> Option<String>) -> Self {
        let filled = |name: &str| get(name).filter(|value| !value.trim().is_empty());
        let variable = |name: &str| filled(name).or_else(|| filled(&name.to_ascii_lowercase()));
        Self {
            https: variable("HTTPS_PROXY"),
            http: variable("HTTP_PROXY"),
            all: variable("ALL_PROXY"),
            exceptions: variable("NO_PROXY").unwrap_or_default().to_ascii_lowercase(),
        }
    }

    /// Returns the proxy for `target`, or `None` for a direct connection.
    pub fn proxy_for(&self, target: &Url) -> Result<Option<Url>, InvalidProxy> {
        if self.is_direct(target) { Ok(None) } else { self.proxy_of(target.scheme()) }
    }

    fn proxy_of(&self, scheme: &str) -> Result<Option<Url>, InvalidProxy> {
        let own = if scheme == "https" { &self.https } else { &self.http };
        let Some(proxy) = own.as_deref().or(self.all.as_deref()) else { return Ok(None) };
        let scheme = if proxy.contains("://") { "" } else { "http://" };
        Url::parse(&format!("{scheme}{}", proxy.trim())).map(Some).map_err(|_| InvalidProxy)
    }

    /// Returns the rules as a proxy for reqwest. Requests whose proxy is invalid are sent directly.
    pub fn for_reqwest(self) -> reqwest::Proxy {
        reqwest::Proxy::custom(move |target| self.proxy_for(target).ok().flatten())
    }

    fn is_direct(&self, target: &Url) -> bool {
        let (name, address) = match target.host() {
            Some(Host::Domain(name)) => (name.trim_end_matches('.'), None),
            Some(Host::Ipv4(address)) => ("", Some(IpAddr::from(address))),
            Some(Host::Ipv6(address)) => ("", Some(address.to_canonical())),
            None => return true,
        };
        // A connection to the unspecified address also stays on this machine.
        if is_within(name, "localhost") || address.is_some_and(|it| it.is_loopback() || it.is_unspecified()) {
            return true;
        }
        self.exceptions.split(SEPARATORS).any(|entry| {
            let (host, port) = split_port(entry);
            let has_host = match address {
                _ if host == "*" => true,
                Some(address) => is_in_range(address, host),
                None => is_within(name, host.trim_start_matches("*.").trim_matches('.')),
            };
            has_host && (port.is_none() || port == target.port_or_known_default())
        })
    }
}

/// The rules for a client that only takes fixed proxies and a list of exceptions.
pub struct FixedProxies {
    /// The proxy for HTTPS. It may contain a password.
    pub https: Option<String>,
    /// The proxy for HTTP. It may contain a password.
    pub http: Option<String>,
    /// The hosts that are reached directly, separated by commas.
    pub no_proxy: String,
}

impl FixedProxies {
    /// Returns the settings for a client of `server`. An exception with a port applies to the server, but not to the hosts that it
    /// redirects to.
    pub fn of(rules: &ProxyRules, server: &Url) -> Self {
        let proxy = |scheme| rules.proxy_of(scheme).ok().flatten().map(String::from);
        let own =
            server.host_str().filter(|_| rules.is_direct(server)).map(|host| host.trim_matches(['[', ']']));
        let stated = rules.exceptions.split(SEPARATORS).map(|entry| entry.trim_start_matches("*."));
        let direct = ["localhost", "127.0.0.0/8", "::1"].into_iter().chain(own).chain(stated);
        let no_proxy = direct.filter(|entry| !entry.is_empty()).collect::<Vec<_>>().join(",");
        Self { https: proxy("https"), http: proxy("http"), no_proxy }
    }
}

/// Splits an entry of `NO_PROXY` into its host, without brackets, and its port.
fn split_port(entry: &str) -> (&str, Option<u16>) {
    let split = entry.rsplit_once(':').filter(|(host, _)| host.ends_with(']') || !host.contains(':'));
    let split = split.and_then(|(host, port)| Some((host, Some(port.parse().ok()?))));
    let (host, port) = split.unwrap_or((entry, None));
    (host.trim_matches(['[', ']']), port)
}

/// Returns whether `name` is `domain` or one of its subdomains.
fn is_within(name: &str, domain: &str) -> bool {
    !domain.is_empty() && name.strip_suffix(domain).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
}

/// Returns whether `address` is in `range`, which is a single address or has CIDR notation.
fn is_in_range(address: IpAddr, range: &str) -> bool {
    let Some((network, length)) = range.split_once('/') else { return range.parse() == Ok(address) };
    let common_bits = match (address, network.parse()) {
        (IpAddr::V4(address), Ok(IpAddr::V4(network))) => {
            (address.to_bits() ^ network.to_bits()).leading_zeros()
        }
        (IpAddr::V6(address), Ok(IpAddr::V6(network))) => {
            (address.to_bits() ^ network.to_bits()).leading_zeros()
        }
        _ => return false,
    };
    length.parse().is_ok_and(|length: u32| length <= common_bits)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn proxy(variables: &[(&str, &str)], target: &str) -> Result<Option<String>, InvalidProxy> {
        let get =
            |name: &str| variables.iter().find(|(it, _)| *it == name).map(|(_, value)| (*value).to_owned());
        let found = ProxyRules::from_variables(get).proxy_for(&Url::parse(target).expect("a URL"))?;
        Ok(found.map(String::from))
    }

    #[test]
    fn loopback_and_the_entries_of_no_proxy_are_reached_directly() {
        for (no_proxy, host, is_direct) in [
            ("", "127.0.0.1:5000", true),
            ("", "127.8.0.1", true),
            ("", "[::1]", true),
            ("", "[::ffff:127.0.0.1]", true),
            ("", "0.0.0.0", true),
            ("", "LOCALHOST", true),
            ("", "registry.localhost", true),
            ("", "notlocalhost", false),
            (",, ", "a.example", false),
            ("*", "a.example", true),
            ("*", "192.0.2.1", true),
            ("b.example, A.example,", "a.example", true),
            ("a.example", "x.a.example", true),
            ("a.example", "xa.example", false),
            (".a.example", "x.a.example", true),
            ("*.a.example", "x.a.example", true),
            ("a.example:443", "a.example", true),
            ("a.example:6443", "a.example", false),
            ("192.0.2.1:6443", "192.0.2.1:6443", true),
            ("192.0.2.1", "192.0.2.10", false),
            ("192.0/16,192.0.2.0/24", "192.0.2.10", true),
            ("192.0/16,192.0.2.0/33,192.0.2.128/25", "192.0.2.0", false),
            ("2001:db8::1", "[2001:db8::1]", true),
            ("[2001:db8::1]:6443", "[2001:db8::1]:6443", true),
            ("2001:db8::/32", "[2001:db8::1]", true),
            ("2001:db8::/32", "192.0.2.1", false),
        ] {
            let found = proxy(
                &[("HTTPS_PROXY", "p.example:3128"), ("NO_PROXY", no_proxy)],
                &format!("https://{host}"),
            );
            let expected = (!is_direct).then(|| "http://p.example:3128/".to_owned());
            assert_eq!(found, Ok(expected), "{host} with {no_proxy:?}");
        }
    }

    #[test]
    fn each_scheme_has_its_variable_and_all_proxy_is_the_fallback() {
        let variables =
            [("HTTPS_PROXY", ""), ("https_proxy", "http://s.example"), ("ALL_PROXY", "http://all.example")];
        assert_eq!(proxy(&variables, "https://a.example"), Ok(Some("http://s.example/".into())));
        assert_eq!(proxy(&variables, "http://a.example"), Ok(Some("http://all.example/".into())));
        assert_eq!(proxy(&variables[..2], "http://a.example"), Ok(None));
        assert_eq!(proxy(&[("HTTP_PROXY", "http://[")], "http://a.example"), Err(InvalidProxy));
    }
}
