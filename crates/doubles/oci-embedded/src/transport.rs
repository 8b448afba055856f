//! Clients without sockets.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use oci_registry::{RegistryClient, Timeouts, Transport, TransportError};

use super::RegistryStore;
use super::exchange::Cut;

/// Passes requests directly to a store, with the name of a client.
#[derive(Clone)]
pub struct StoreTransport {
    store: RegistryStore,
    actor: String,
}

impl StoreTransport {
    pub(super) fn new(store: RegistryStore, actor: String) -> Self {
        Self { store, actor }
    }
}

#[async_trait]
impl Transport for StoreTransport {
    async fn send(
        &self,
        request: http::Request<Bytes>,
        limit: usize,
    ) -> Result<http::Response<Bytes>, TransportError> {
        let result = self.store.exchange(&self.actor, request).await;
        let response = result.map_err(|Cut| TransportError::Disconnected("connection reset".into()))?;
        if response.status().is_success() && response.body().len() > limit {
            return Err(TransportError::TooLarge);
        }
        Ok(response.map(|body| body.slice(..body.len().min(limit))))
    }
}

/// Several registries, selected by the host of a request.
#[derive(Clone)]
pub struct Hosts {
    /// Registries by `host[:port]`. Several hosts may lead to the same registry.
    pub stores: BTreeMap<String, RegistryStore>,
    /// The registry for all other hosts.
    pub fallback: RegistryStore,
}

impl Hosts {
    /// Returns a client for all these registries, with the default timeouts.
    pub fn client(&self, actor: &str) -> RegistryClient {
        let transport = ByHost { hosts: self.clone(), actor: actor.to_owned() };
        RegistryClient::new(Arc::new(transport), Timeouts::default())
    }
}

struct ByHost {
    hosts: Hosts,
    actor: String,
}

#[async_trait]
impl Transport for ByHost {
    async fn send(
        &self,
        request: http::Request<Bytes>,
        limit: usize,
    ) -> Result<http::Response<Bytes>, TransportError> {
        let host = request.uri().authority().map_or("", http::uri::Authority::as_str);
        let store = self.hosts.stores.get(host).unwrap_or(&self.hosts.fallback);
        store.transport(&self.actor).send(request, limit).await
    }
}
