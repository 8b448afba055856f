//! The behaviour of a Kubernetes API server, tested only through HTTP requests.
//!
//! Each case is two tests. `embedded` starts an embedded server. `real` uses the kube-apiserver of `test-bed`, or the
//! cluster of the kubeconfig in `BEHAVIOUR_KUBECONFIG`. That cluster needs an administrator in the kubeconfig, the
//! garbage collector and the namespace controller. The cases expect the behaviour of kube-apiserver. Where the embedded
//! server differs on purpose, they check [`case::Case::is_embedded`].
//!
//! Each case has its own namespace and API group, and cleans up even if it fails.

mod admission;
mod applying;
mod builtin;
mod case;
mod concurrency;
mod definitions;
mod deletion;
mod evolution;
mod input;
mod listing;
mod managers;
mod ownership;
mod patching;
mod selecting;
mod status;
mod watching;
