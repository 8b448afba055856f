//! The messages of `evaluator.proto` of Porch, and of the gRPC health service.

/// A function and its input.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct EvaluateRequest {
    #[prost(bytes = "vec", tag = "1")]
    pub resource_list: Vec<u8>,
    #[prost(string, tag = "2")]
    pub image: String,
    /// A tag or a constraint for it, which goes before the tag of the image.
    #[prost(string, tag = "3")]
    pub tag: String,
}

/// What a function returned.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct EvaluateResponse {
    #[prost(bytes = "vec", tag = "1")]
    pub resource_list: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    pub log: Vec<u8>,
}

/// Asks for the health of a service; an empty name means the whole server.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct HealthRequest {
    #[prost(string, tag = "1")]
    pub service: String,
}

/// The health of a service.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub(crate) struct HealthResponse {
    #[prost(int32, tag = "1")]
    pub status: i32,
}

/// `HealthResponse::status` of a server that takes requests.
pub(crate) const SERVING: i32 = 1;
