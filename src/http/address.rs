//! Addresses to listen on.

use std::fmt;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs as _};
use std::str::FromStr;

use tokio::net::TcpListener;

/// An address to listen on, or none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListenAddress {
    /// As the user wrote it.
    text: String,
    /// What it stands for; the first address that can be listened on is used. Empty if the server is off.
    resolved: Vec<SocketAddr>,
}

impl ListenAddress {
    /// The server does not run.
    pub fn off() -> Self {
        Self { text: "off".to_owned(), resolved: Vec::new() }
    }

    /// A port of the loopback interface; 0 picks a free one.
    pub fn loopback(port: u16) -> Self {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        Self { text: address.to_string(), resolved: vec![address] }
    }

    /// A port of all interfaces. The IPv6 socket accepts IPv4 connections as well, where the machine has IPv6.
    pub fn all_interfaces(port: u16) -> Self {
        let resolved = vec![(Ipv6Addr::UNSPECIFIED, port).into(), (Ipv4Addr::UNSPECIFIED, port).into()];
        Self { text: format!(":{port}"), resolved }
    }

    /// Whether the server does not run.
    pub fn is_off(&self) -> bool {
        self.resolved.is_empty()
    }

    /// Whether only this machine can connect.
    pub fn is_loopback(&self) -> bool {
        self.resolved.iter().all(|address| address.ip().is_loopback())
    }

    /// Whether two servers cannot listen on both addresses.
    pub fn overlaps(&self, other: &Self) -> bool {
        let overlap = |one: &SocketAddr, two: &SocketAddr| {
            let shares_ip = one.ip() == two.ip() || one.ip().is_unspecified() || two.ip().is_unspecified();
            one.port() != 0 && one.port() == two.port() && shares_ip
        };
        self.resolved.iter().any(|one| other.resolved.iter().any(|two| overlap(one, two)))
    }
}

impl fmt::Display for ListenAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl FromStr for ListenAddress {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let form =
            "write it like 127.0.0.1:8080, localhost:8080, [::1]:8080 or :8080; port 0 picks a free one";
        let (host, port) = text.rsplit_once(':').ok_or(form)?;
        let port = port.parse().map_err(|_| "the port must be a number from 0 to 65535")?;
        if host.is_empty() {
            return Ok(Self::all_interfaces(port));
        }
        let resolved = text.to_socket_addrs().map_err(|error| format!("{error}: {form}"))?;
        let mut resolved: Vec<_> = resolved.collect();
        resolved.sort_by_key(SocketAddr::is_ipv6);
        Ok(Self { text: text.to_owned(), resolved })
    }
}

/// Listens on the address that `flag` has set.
pub async fn listen(flag: &str, address: &ListenAddress) -> Result<TcpListener, String> {
    let listening = TcpListener::bind(address.resolved.as_slice()).await;
    listening.map_err(|error| {
        format!(
            "cannot listen on {address} ({flag}): {error}; free that port, or choose another one with {flag}"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_a_port_or_a_host_and_a_port() {
        for (text, expected) in [
            (":8081", &["[::]:8081", "0.0.0.0:8081"][..]),
            ("127.0.0.2:0", &["127.0.0.2:0"]),
            ("[::1]:80", &["[::1]:80"]),
        ] {
            let address: ListenAddress = text.parse().unwrap();
            let resolved: Vec<String> = address.resolved.iter().map(ToString::to_string).collect();
            assert_eq!(
                (resolved, address.to_string()),
                (expected.iter().map(ToString::to_string).collect(), text.into())
            );
        }
        // Some clients try IPv4 only.
        let localhost: ListenAddress = "localhost:80".parse().unwrap();
        assert_eq!(localhost.resolved.first(), Some(&"127.0.0.1:80".parse().unwrap()));
    }
}
