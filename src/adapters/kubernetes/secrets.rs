//! Reads of Secrets that concurrent attempts share.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::{BoxFuture, Shared};
use k8s_openapi::api::core::v1::Secret;
use solar_core::naming::object::ObjectName;
use solar_core::time::moment::Moment;

use super::ApiError;
use super::api::Api;

/// How long after its start other attempts may join a read.
const SHARED_FOR: Duration = Duration::from_secs(1);

type Read = Shared<BoxFuture<'static, Result<Option<Secret>, ApiError>>>;

/// The latest reads of Secrets, with their start. Hundreds of jobs may need the same Secret at the same time. There is no
/// `Debug`, so that no Secret reaches a log.
#[derive(Default)]
pub struct SecretReads(Mutex<HashMap<ObjectName, (Moment, Read)>>);

impl SecretReads {
    /// Returns the Secret, or `None` if it does not exist. It is at most a second older than this call.
    pub async fn get(&self, api: &Api, secret: &ObjectName, now: Moment) -> Result<Option<Secret>, ApiError> {
        let read = {
            let mut reads = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            reads.retain(|_, (began, _)| now.duration_since(*began) < SHARED_FOR);
            let (_, read) = reads.entry(secret.clone()).or_insert_with(|| {
                let (api, secret) = (api.clone(), secret.clone());
                (now, async move { api.get_persistently(&secret).await }.boxed().shared())
            });
            read.clone()
        };
        read.await
    }
}
