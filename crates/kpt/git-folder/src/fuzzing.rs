//! The entry for `make fuzz`, which has no server.

use std::sync::Arc;

use crate::blocking::Cancellation;
use crate::objects::Objects;
use crate::packets::Reply;
use crate::{Limits, folder};

/// Reads `bytes` as a list of refs, as a response with a pack, and as a pack. Each object is tried as the commit.
pub fn read_response(bytes: &[u8]) {
    let awaited = Arc::new(());
    let (cancellation, reply) = (Cancellation::with(&awaited), Reply::new(bytes.to_vec(), false));
    let _ = reply.lines(&cancellation, |_| {});
    let pack = reply.into_pack(&cancellation).unwrap_or_else(|_| bytes.to_vec());
    let limits = Limits { size: 1 << 20, files: 100, ..Limits::default() };
    let mut objects = Objects::new(4 << 20);
    let _ = objects.unpack(&pack, &cancellation);
    for id in objects.ids() {
        for path in [&[][..], &["a".to_owned()]] {
            let _ = folder::read(&objects, id, path, limits, &cancellation);
        }
    }
}
