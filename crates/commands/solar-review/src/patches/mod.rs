//! Applies the patches of a Release to the objects of its chart.
//!
//! `plan` shows exact objects, so it runs kustomize as Flux does. `export` only needs their images and must work without kustomize,
//! so it uses [`estimate()`].

mod estimate;
mod kustomize;

pub use self::estimate::estimate;
pub(crate) use self::kustomize::apply;
