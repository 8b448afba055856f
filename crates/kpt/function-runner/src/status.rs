//! What a gRPC status means for a rendering.

use std::error::Error;

use krm::FunctionError;
use tonic::{Code, Status};

/// Returns the error for a status. After `Failed`, the same input fails again. `Unavailable` is about the runner.
pub(crate) fn error_of(status: &Status) -> FunctionError {
    let cause = innermost(status);
    match status.code() {
        Code::NotFound => FunctionError::Unknown,
        // The connection failed. A status that the runner sent has no source.
        _ if status.source().is_some() => FunctionError::Unavailable(cause),
        Code::Unimplemented => FunctionError::Unavailable(
            "the server is not a function runner: it does not know the service".into(),
        ),
        Code::Unavailable
        | Code::Cancelled
        | Code::DeadlineExceeded
        | Code::Unauthenticated
        | Code::PermissionDenied => FunctionError::Unavailable(cause),
        _ => FunctionError::failed(cause),
    }
}

/// The last cause, which says most. Those before only say that there was an error.
fn innermost(status: &Status) -> String {
    let mut text = status.message().to_owned();
    let mut source = status.source();
    while let Some(error) = source {
        text = error.to_string();
        source = error.source();
    }
    if text.is_empty() { status.code().description().to_owned() } else { text }
}
