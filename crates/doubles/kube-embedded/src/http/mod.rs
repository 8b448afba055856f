//! The HTTP API: from a request to its response.

pub(crate) mod accept;
mod body;
mod dispatch;
mod exchange;
mod handle;
pub(crate) mod input;
mod path;
mod protobuf;
mod query;
pub(crate) mod render;
mod serve;
mod service;

pub(crate) use self::serve::serve;
pub use self::{body::ResponseBody, exchange::TransportError, service::EmbeddedService};
