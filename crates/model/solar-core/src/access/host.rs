//! Normalises and validates the hosts of registries.

use std::net::Ipv6Addr;

use url::{Position, Url};

/// Docker Hub. All of its hostnames are normalised to this one.
pub const DOCKER_HUB: &str = "docker.io";
const DOCKER_HUB_ALIASES: [&str; 5] =
    ["docker.io", "index.docker.io", "registry-1.docker.io", "index.docker.io/v1", "index.docker.io/v2"];

const SCHEMES: [&str; 3] = ["oci://", "https://", "http://"];
/// Default ports, which are removed: HTTPS, and HTTP for registries without TLS.
const DEFAULT_PORTS: [&str; 2] = ["443", "80"];

/// Why a registry's hostname is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HostError {
    /// The hostname is empty.
    #[error("the hostname is empty")]
    Empty,
    /// The scheme is not `oci`, `https` or `http`, or does not stand at the beginning.
    #[error("the hostname {host:?} contains a scheme: use host and port only")]
    Scheme {
        /// The hostname.
        host: String,
    },
    /// The hostname contains a path.
    #[error("the hostname {host:?} contains a path: use host and port only")]
    Path {
        /// The hostname.
        host: String,
    },
    /// No repository can begin with the path of the hostname.
    #[error(
        "the path {path:?} is not valid: use letters and digits, with slashes, dots, dashes or underscores between them"
    )]
    InvalidPath {
        /// The path.
        path: String,
    },
    /// The hostname contains white space or control characters.
    #[error("the hostname {host:?} contains white space")]
    WhiteSpace {
        /// The hostname.
        host: String,
    },
    /// The hostname contains a user or password, which is not repeated here.
    #[error("the hostname contains a user or password before an @: use host and port only")]
    UserInfo,
    /// The port is not a number from 1 to 65535.
    #[error("the hostname {host:?} has no valid port after its last colon")]
    Port {
        /// The hostname.
        host: String,
    },
    /// Any other syntax error.
    #[error("the hostname {host:?} is neither a domain name nor an IP address")]
    Syntax {
        /// The hostname.
        host: String,
    },
}

/// Returns the normal form of a registry's host. Hosts are compared, named and looked up in this form.
///
/// It has no scheme (`oci`, `https`, `http`), no trailing slashes and no port 443 or 80, and its letters are lower
/// case. IPv6 addresses are in brackets and in their shortest form. All names of Docker Hub become one. Both default
/// ports are removed because the host does not tell whether the registry speaks HTTP or HTTPS. A host without a dot
/// stays as it is.
///
/// The function is total and idempotent: text that is not a host is returned in lower case, and [`validate`] refuses
/// it.
pub fn normalise(host: &str) -> String {
    let lower = undecorated(host).to_lowercase();
    let host = undecorated(&lower);
    if DOCKER_HUB_ALIASES.contains(&host) {
        return DOCKER_HUB.to_owned();
    }
    if host.contains('/') {
        return host.to_owned();
    }
    let (name, port) = split_port(host);
    let name = normal_name(name);
    match port.filter(|port| !DEFAULT_PORTS.contains(port)) {
        None if DOCKER_HUB_ALIASES.contains(&name.as_str()) => DOCKER_HUB.to_owned(),
        None => name,
        Some(port) => format!("{name}:{port}"),
    }
}

/// Returns a normalised host as charts name it. A name without a dot gets its default port back, or Flux would take it for
/// a part of a repository on Docker Hub.
pub fn for_flux(host: &str, plain_http: bool) -> String {
    let named_locally = host != "localhost" && !host.contains(['.', ':']);
    let port = match (named_locally, plain_http) {
        (false, _) => "",
        (true, false) => ":443",
        (true, true) => ":80",
    };
    format!("{host}{port}")
}

/// Returns `url` without a login or a query, which may contain a token.
pub fn shown(url: &Url) -> String {
    format!("{}://{}", url.scheme(), &url[Position::BeforeHost..Position::AfterPath])
}

/// Splits an OCI repository into its normalised host and the path.
///
/// `oci://` and trailing slashes are removed. The text before the first slash is the host, even without a dot or port.
/// A text without a slash is a host with an empty path.
pub fn split_repository(repository: &str) -> (String, String) {
    let bare = undecorated(repository);
    let (host, rest) = bare.split_once('/').unwrap_or((bare, ""));
    (normalise(host), rest.trim_matches('/').to_owned())
}

/// Checks whether `host` is a host with an optional port. Everything that [`normalise`] removes is allowed.
pub fn validate(host: &str) -> Result<(), HostError> {
    let bare = undecorated(host);
    let text = || bare.to_owned();
    if bare.is_empty() {
        return Err(HostError::Empty);
    }
    if bare.contains('@') {
        return Err(HostError::UserInfo);
    }
    if bare.contains("://") {
        return Err(HostError::Scheme { host: text() });
    }
    if bare.contains(char::is_whitespace) {
        return Err(HostError::WhiteSpace { host: text() });
    }
    if bare.contains('/') && !DOCKER_HUB_ALIASES.contains(&bare.to_lowercase().as_str()) {
        return Err(HostError::Path { host: text() });
    }
    check_authority(bare.split('/').next().unwrap_or(bare)).map_err(|fault| match fault {
        Fault::Port => HostError::Port { host: text() },
        Fault::Name => HostError::Syntax { host: text() },
    })
}

enum Fault {
    Port,
    Name,
}

fn check_authority(authority: &str) -> Result<(), Fault> {
    let (name, port) = split_port(authority);
    if let Some(port) = port {
        let number = port.bytes().all(|b| b.is_ascii_digit()).then(|| port.parse::<u16>().ok()).flatten();
        number.filter(|number| *number > 0).ok_or(Fault::Port)?;
    }
    if name.parse::<Ipv6Addr>().is_ok() {
        return Ok(());
    }
    match url::Host::parse(name) {
        Ok(url::Host::Domain(domain))
            if !domain.strip_suffix('.').unwrap_or(&domain).split('.').all(is_label) =>
        {
            Err(Fault::Name)
        }
        Ok(_) => Ok(()),
        Err(_) => Err(Fault::Name),
    }
}

/// Returns whether `label` can be a DNS label. Underscores are allowed because internal hosts use them.
fn is_label(label: &str) -> bool {
    !label.is_empty() && label.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_'))
}

/// Removes surrounding white space, schemes and trailing slashes, even repeated ones.
fn undecorated(text: &str) -> &str {
    let mut text = text;
    loop {
        let bare = text.trim();
        let rest = SCHEMES.iter().find_map(|scheme| strip_prefix_ignoring_case(bare, scheme));
        let rest = rest.unwrap_or_else(|| bare.trim_end_matches('/'));
        if rest.len() == text.len() {
            return text;
        }
        text = rest;
    }
}

fn strip_prefix_ignoring_case<'a>(text: &'a str, prefix: &str) -> Option<&'a str> {
    let head = text.get(..prefix.len())?;
    head.eq_ignore_ascii_case(prefix).then(|| &text[prefix.len()..])
}

/// Splits an authority into name and port. More than one colon outside brackets means an IPv6 address without a port.
fn split_port(authority: &str) -> (&str, Option<&str>) {
    if let Some(close) = authority.rfind(']') {
        let (name, rest) = authority.split_at(close + 1);
        return match rest.strip_prefix(':') {
            Some(port) => (name, Some(port)),
            None if rest.is_empty() => (name, None),
            None => (authority, None),
        };
    }
    match authority.split_once(':') {
        Some((name, port)) if !port.contains(':') => (name, Some(port)),
        _ => (authority, None),
    }
}

/// Returns the name as a URL library would send it, or unchanged if it is not a valid host.
fn normal_name(name: &str) -> String {
    let bare = name.strip_prefix('[').and_then(|name| name.strip_suffix(']')).unwrap_or(name);
    if let Ok(address) = bare.parse::<Ipv6Addr>() {
        return format!("[{address}]");
    }
    match url::Host::parse(name) {
        Ok(host) => host.to_string(),
        Err(_) => name.to_owned(),
    }
}
