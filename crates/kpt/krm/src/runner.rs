//! The interface to functions that are not built in.

use std::pin::Pin;

/// The input of a function.
#[derive(Debug, Clone, Copy)]
pub struct FunctionRequest<'r> {
    /// The image with registry and tag, such as `ghcr.io/kptdev/krm-functions-catalog/kubeconform:latest`.
    pub image: &'r str,
    /// The `tag` in the Kptfile: a tag, a version constraint such as `~1.2`, or an empty string.
    pub tag: &'r str,
    /// A ResourceList with the resources and the configuration, as YAML.
    pub resource_list: &'r str,
}

/// The output of a function.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FunctionOutput {
    /// A ResourceList with the resources and the results, as YAML.
    pub resource_list: String,
    /// The log.
    pub log: String,
}

/// Why a function failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FunctionError {
    /// The function ran and failed.
    Failed {
        /// The exit code, which is not 0.
        exit_code: i32,
        /// The output. Its results contain the reason.
        output: FunctionOutput,
    },
    /// The function does not exist.
    Unknown,
    /// The function is temporarily unavailable. A retry may succeed.
    Unavailable(String),
}

impl FunctionError {
    /// Returns the error of a function that has no results, only a log.
    pub fn failed(log: String) -> Self {
        Self::Failed { exit_code: 1, output: FunctionOutput { log, ..FunctionOutput::default() } }
    }
}

/// Runs functions that are not built in.
///
/// [`render`](crate::render) calls it on its own thread and waits for the result. Async clients must block that thread.
pub trait FunctionRunner: Send + Sync {
    /// Runs a function.
    fn run(&self, request: FunctionRequest<'_>) -> Result<FunctionOutput, FunctionError>;

    /// Runs a function, but returns [`FunctionError::Unavailable`] as soon as `cancelled` completes.
    ///
    /// The default implementation ignores `cancelled` and waits for the function.
    fn run_until(
        &self,
        request: FunctionRequest<'_>,
        cancelled: Pin<Box<dyn Future<Output = ()> + Send>>,
    ) -> Result<FunctionOutput, FunctionError> {
        drop(cancelled);
        self.run(request)
    }
}
