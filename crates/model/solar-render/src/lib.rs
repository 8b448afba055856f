//! Renders Helm charts for releases and bootstraps. Equal inputs give equal bytes.
//!
//! [`render`] turns the spec of a RenderTask into a [`RenderedChart`]: its files, the packaged chart, and the
//! annotations for the OCI manifest. [`TargetKeys`] signs it. This crate does no I/O and reads no clock.
//!
//! # User input is never evaluated
//! The templates are constant files of this crate (`templates/`), so all charts of a kind have the same templates. User
//! input only appears as data in Chart.yaml and values.yaml, where all strings are in quotes or in literal blocks. The
//! templates print strings with `quote`, and never use `tpl` or `toYaml`.
//!
//! # Values keep their meaning
//! The values of a release and the userdata of a Target are stored in values.yaml as *JSON strings* (`valuesJSON`,
//! `userdataJSON`). Helm would change structured values: it turns numbers into 64-bit floats, drops null values when
//! merging, and formats them again. The values of a release stay text until Flux reads them from a ConfigMap, because
//! Helm upgrades objects with merge patches, where a new null removes the field. The text is valid JSON, and YAML 1.1 and 1.2 read it the same way: strings
//! and keys are in double quotes, characters that YAML rejects or folds are escaped, and floats have a decimal point
//! and a signed exponent.
//!
//! Flux reads numbers as 64-bit floats, so integers beyond 2^53 are an error. Floats are already
//! 64-bit floats in the input and keep their value, but not their notation: `1.0` may become `1`.
//!
//! A values template is shipped unchanged in the same ConfigMap. If both exceed its limit of 1 MiB, the values become
//! `spec.values` of the HelmRelease, like the userdata.
//!
//! # Stable bytes
//! If the bytes of a chart change, [`TEMPLATE_VERSION`](solar_core::charts::content::TEMPLATE_VERSION) must change, too. The
//! golden tests check the bytes.

mod bootstrap;
mod certificate;
mod chart;
mod check;
mod data_file;
mod error;
pub mod folder;
mod helm_storage;
pub mod limits;
mod package;
mod read;
mod record;
mod release;
mod resources;
mod signing;
mod source;
mod text;
mod values_json;
mod values_template;

use solar_api::{RenderTaskSpec, RenderTaskType};

pub use bootstrap::render_bootstrap;
pub use chart::RenderedChart;
pub use error::RenderError;
pub use package::{ChartFiles, unpack};
pub use read::{
    BootstrapContent, BootstrapRecord, ReleaseContent, WorkloadContent, accepts_mirror,
    is_of_another_program, read_bootstrap, read_record, read_release, read_workload,
};
pub use record::record_of_manifest;
pub use release::render_release;
pub use resources::{render_package, render_resources};
pub use signing::{Envelope, InvalidKeys, TRUST_POLICY, TargetKeys};
pub use values_template::check_values;

/// Renders the chart for a RenderTask. All errors are caused by the input.
pub fn render(spec: &RenderTaskSpec) -> Result<RenderedChart, RenderError> {
    let missing = |kind: &str| {
        RenderError(format!("spec.type is {kind} but spec.{kind} is missing: set it, or correct spec.type"))
    };
    match spec.type_ {
        RenderTaskType::Release => render_release(spec.release.as_ref().ok_or_else(|| missing("release"))?),
        RenderTaskType::Bootstrap => {
            render_bootstrap(spec.bootstrap.as_ref().ok_or_else(|| missing("bootstrap"))?)
        }
    }
}
