//! `solar-controller reference`: generates the index, the flags, the metrics and the field tables in docs/ from the code.

mod fields;
mod flags;

use std::path::PathBuf;

use clap::Args;

use crate::manual::{self, PAGES};
use crate::telemetry::metrics;

/// Flags of `reference`.
#[derive(Debug, Args)]
pub struct ReferenceArgs {
    /// The directory to write the pages to
    #[arg(long, value_name = "DIR")]
    pub output_dir: PathBuf,
}

/// Returns the pages with their paths below docs/.
pub fn pages() -> Vec<(&'static str, String)> {
    let with_fields =
        PAGES.iter().filter_map(|page| Some((page.path.strip_prefix("docs/")?, fields::fill(page.text)?)));
    let whole = [
        ("README.md", manual::index()),
        ("reference/flags.md", flags::page()),
        ("reference/metrics.md", metrics::page()),
        ("reference/shared-types.md", fields::shared_types()),
    ];
    whole.into_iter().chain(with_fields).collect()
}

/// Writes the pages into the directory.
///
/// # Errors
/// Names the file that cannot be written.
pub fn run(args: &ReferenceArgs) -> Result<(), String> {
    for (name, page) in pages() {
        let path = args.output_dir.join(name);
        let created = path.parent().map_or(Ok(()), std::fs::create_dir_all);
        created
            .and_then(|()| std::fs::write(&path, page))
            .map_err(|error| format!("cannot write {}: {error}", path.display()))?;
    }
    Ok(())
}
