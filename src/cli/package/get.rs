//! `solar-controller package get`: a package from a git repository.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use allowance::Allowance;
use clap::Args;
use git_folder::{Client, Hosts, Login, Options, Source};
use krm::Upstream;
use solar_core::reporting::escape;
use solar_terminal::say;

use super::{check_output, tell, write_files};
use crate::adapters::cpu::Cpu;
use crate::adapters::git::Downloader;
use crate::cli::args::connection;

/// Flags of `package get`.
#[derive(Args)]
pub struct GetArgs {
    /// REPOSITORY.git/FOLDER@REF, with an optional folder and branch, tag or commit. The variables SOLAR_GIT_USERNAME and
    /// SOLAR_GIT_PASSWORD have the credentials
    #[arg(value_name = "URL")]
    url: String,
    /// An empty or absent folder; by default the name of the package
    #[arg(value_name = "DIR")]
    folder: Option<PathBuf>,
    /// Hosts that may be contacted, separated by commas; all by default
    #[arg(long, env = "SOLAR_GIT_ALLOWED_HOSTS", value_delimiter = ',', value_name = "HOST")]
    git_allowed_hosts: Vec<String>,
    /// PEM file with a certificate authority to trust for git servers, in addition to those of the system
    #[arg(long, env = "SOLAR_GIT_CA_FILE", value_name = "FILE")]
    git_ca_file: Option<PathBuf>,
}

/// The address may contain a password.
impl std::fmt::Debug for GetArgs {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("GetArgs").finish_non_exhaustive()
    }
}

/// Splits an address as `kpt pkg get` does. `//` also ends the repository.
fn source(address: &str) -> Source {
    let host_starts = address.find("://").map_or(0, |at| at + 3);
    let (origin, path) =
        address.split_at(address[host_starts..].find('/').map_or(address.len(), |at| host_starts + at));
    let (path, reference) = path.split_once('@').unwrap_or((path, ""));
    let on_github =
        || path.match_indices('/').nth(2).filter(|_| origin.ends_with("://github.com")).map(|(at, _)| at);
    let on_azure = || {
        let name = path.find("/_git/")? + "/_git/".len();
        Some(name + path[name..].find('/')?)
    };
    let end = path
        .find("//")
        .or_else(|| path.find(".git/").map(|at| at + 4))
        .or_else(on_github)
        .or_else(on_azure)
        .unwrap_or(path.len());
    Source {
        url: format!("{origin}{}", &path[..end]),
        reference: reference.to_owned(),
        directory: format!("/{}", path[end..].trim_matches('/')),
    }
}

pub(super) fn get(args: &GetArgs) -> Result<(), String> {
    let source = source(&args.url);
    let variable = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
    let login = variable("SOLAR_GIT_PASSWORD")
        .map(|password| Login { username: variable("SOLAR_GIT_USERNAME").unwrap_or_default(), password });
    let hosts = if args.git_allowed_hosts.is_empty() {
        Hosts::Any
    } else {
        Hosts::Only(args.git_allowed_hosts.clone())
    };
    // Credentials only travel over TLS.
    let options = Options {
        hosts,
        allows_http: login.is_none(),
        ca_file: args.git_ca_file.clone(),
        ..Options::default()
    };
    let place = format!("{}{}", source.url.trim_end_matches('/').trim_end_matches(".git"), source.directory);
    let folder = args
        .folder
        .clone()
        .unwrap_or_else(|| place.rsplit('/').find(|it| !it.is_empty()).unwrap_or_default().into());
    let download = async {
        let (client, allowance) = (&Client::new(options)?, &Allowance::default());
        Downloader { client, login: login.as_ref(), cpu: Cpu::Threads, allowance }.download(&source).await
    };
    let fetched = connection::runtime()?.block_on(download).map_err(|error| error.to_string())?;
    check_output(&folder, Path::new("-"))?;

    let refuse = |error| format!("cannot write {}: {error}", folder.display());
    let name = std::path::absolute(&folder)
        .map_err(refuse)?
        .file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .into_owned();
    let mut package = fetched.package;
    let reference = if source.reference.is_empty() { fetched.commit.clone() } else { source.reference };
    let upstream =
        Upstream { repo: source.url, directory: source.directory, reference, commit: fetched.commit.clone() };
    package_core::files::clone_of(&mut package, &name, &upstream)
        .map_err(|error| escape::line(&error.to_string()))?;
    fs::create_dir_all(&folder).map_err(refuse)?;
    write_files(&folder, &package.files().collect::<Vec<_>>(), &[])?;
    for path in fetched.executables.iter().map(|path| folder.join(path)) {
        let mode = fs::metadata(&path).map_err(refuse)?.permissions().mode();
        fs::set_permissions(&path, fs::Permissions::from_mode(mode | (mode & 0o444) >> 2)).map_err(refuse)?;
    }
    for path in &fetched.skipped {
        tell(&format!("warning: {} is a link or a submodule, and is left out", escape::line(path)));
    }
    say(&format!(
        "wrote {} files of commit {} to {}",
        package.files().count(),
        fetched.commit,
        folder.display()
    ));
    Ok(())
}

#[cfg(test)]
mod tests {
    #[test]
    fn an_address_has_a_repository_a_folder_and_a_ref() {
        for (address, expected) in [
            ("https://h.example/a/b.git/c/d@c/d/v1", "https://h.example/a/b.git /c/d c/d/v1"),
            ("https://h.example/a/b.git@main", "https://h.example/a/b.git / main"),
            ("https://h.example:1/a/b//c/", "https://h.example:1/a/b /c "),
            ("https://github.com/a/b/c@v1", "https://github.com/a/b /c v1"),
            ("https://h.example/a/_git/b/c@v1", "https://h.example/a/_git/b /c v1"),
            ("https://u:p@h.example/a", "https://u:p@h.example/a / "),
        ] {
            let source = super::source(address);
            assert_eq!(format!("{} {} {}", source.url, source.directory, source.reference), expected);
        }
    }
}
