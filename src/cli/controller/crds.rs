//! `solar-controller crds`: the custom resource definitions.

use std::fs;
use std::path::PathBuf;

use clap::Args;
use solar_terminal::say;

/// Flags of `crds`.
#[derive(Debug, Args)]
pub struct CrdsArgs {
    /// Write each definition to a file of its own in this directory, instead of printing it
    #[arg(long, value_name = "DIR")]
    pub output_dir: Option<PathBuf>,
    /// Write JSON schemas for editors and kubeconform to this directory, instead of CRDs. They include the fields that only `build`
    /// reads
    #[arg(long, value_name = "DIR", conflicts_with = "output_dir")]
    pub json_schema: Option<PathBuf>,
    /// Print or write only the optional CRDs for kpt packages. Do not install them in a cluster that runs Porch
    #[arg(long)]
    pub packages: bool,
}

/// Prints the definitions, or writes them to the directory.
///
/// # Errors
/// Names the file or directory that cannot be written.
pub fn run(args: &CrdsArgs) -> Result<(), String> {
    let files = match (args.json_schema.is_some(), args.packages) {
        (false, false) => solar_api::crd_files(),
        (false, true) => solar_api::package_crd_files(),
        (true, false) => Ok(solar_api::json_schema_files()),
        (true, true) => Ok(solar_api::package_json_schema_files()),
    };
    let files = files.map_err(|error| error.to_string())?;
    let output = args.json_schema.as_ref().or(args.output_dir.as_ref());
    if let Some(directory) = output {
        fs::create_dir_all(directory)
            .map_err(|error| format!("cannot create {}: {error}", directory.display()))?;
    }
    for (name, yaml) in files {
        match output {
            None => say(&format!("---\n{}", yaml.trim_end())),
            Some(directory) => {
                let path = directory.join(name);
                fs::write(&path, yaml)
                    .map_err(|error| format!("cannot write {}: {error}", path.display()))?;
            }
        }
    }
    Ok(())
}
