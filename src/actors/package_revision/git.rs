//! Downloads the first files of a PackageRevision from git.

use std::sync::Arc;

use git_folder::{ErrorKind, Login, Source};
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt as _;
use solar_api::names::GIT_CREDENTIALS_LABEL;
use solar_api::{GitPackage, PackageRevision};
use solar_core::naming::object::ObjectName;
use solar_core::package_revision::source::Files;
use solar_core::package_revision::status::PackageProgress;
use solar_core::time::moment::Moment;

use crate::actors::shared::access::{self, AccessError};
use crate::actors::shared::app::App;
use crate::actors::shared::input::Work;
use crate::adapters::git::Downloader;
use crate::adapters::memory::{Need, Reservation};

/// The content of a folder in git.
#[derive(Debug)]
pub struct Fetched {
    pub(super) commit: String,
    pub(super) files: Files,
    /// The links, submodules and files that are not text.
    pub(super) skipped: Vec<String>,
}

/// Why a download has failed.
#[derive(Clone, Debug)]
pub struct Failure {
    pub(super) progress: PackageProgress,
    /// Whether the download is tried again. It needs a timer, because no event announces a corrected Secret or a new tag.
    pub(super) may_pass: bool,
}

/// How far the download for a PackageRevision is.
#[derive(Debug, Default)]
pub(super) enum Download {
    #[default]
    None,
    Done(Fetched),
    /// It is tried again at this moment, if at all.
    Failed(PackageProgress, Option<Moment>),
}

fn refused(cause: String, may_pass: bool) -> Failure {
    Failure { progress: PackageProgress::SourceFailed { cause, is_missing: false }, may_pass }
}

/// Returns the credentials in a Secret that is labelled for git. Any other Secret of the namespace must stay secret.
fn login(name: &ObjectName, secret: &Secret) -> Result<Login, String> {
    if secret.labels().get(GIT_CREDENTIALS_LABEL).is_none_or(|it| it != "true") {
        return Err(format!(
            "Secret {name} may not be used for git: give it the label {GIT_CREDENTIALS_LABEL}=true"
        ));
    }
    let text = |key: &str| {
        Some(
            String::from_utf8_lossy(&secret.data.as_ref()?.get(key)?.0)
                .trim_end_matches(['\r', '\n'])
                .to_owned(),
        )
    };
    match (text("username").zip(text("password")), text("bearerToken")) {
        (Some((username, password)), _) => Ok(Login { username, password }),
        (None, Some(password)) => Ok(Login { username: String::new(), password }),
        (None, None) => Err(format!("Secret {name} needs the keys username and password, or bearerToken")),
    }
}

pub(super) async fn fetch(app: Arc<App>, revision: ObjectName, git: GitPackage) -> Result<Fetched, Failure> {
    const ALLOW: &str = "an administrator can add its host to --git-allowed-hosts";
    const HOSTS: &str = "An administrator lists them in --git-allowed-hosts";
    let Some(client) = &app.git else {
        return Err(refused(format!("no git repository is allowed: {ALLOW}"), false));
    };
    let retrying = |cause| Failure { progress: PackageProgress::Retrying(cause), may_pass: true };
    let mut credentials = None;
    if let Some(name) = git.secret_ref.filter(|it| !it.name.is_empty()).map(|it| revision.sibling(it.name)) {
        credentials = Some(match access::read_secret(&app, &name).await {
            Ok(secret) => login(&name, &secret).map_err(|cause| refused(cause, true))?,
            Err(AccessError::Api(error)) => return Err(retrying(error.to_string())),
            Err(_) => return Err(refused(format!("Secret {name} does not exist: create it"), true)),
        });
    }
    let source = Source { url: git.repo, reference: git.ref_, directory: git.directory };
    let (source, login, cpu) = (&source, credentials.as_ref(), app.cpu);
    let download = |reservation: Reservation| async move {
        Downloader { client, login, cpu, allowance: &reservation.allowance }.download(source).await
    };
    let work = Work { object: &revision, sort: "git", subject: "git", need: Need::Unknown };
    let downloaded = work.run::<PackageRevision, _, _>(&app, download).await;
    let folder =
        downloaded.map_err(|halted| retrying(halted.message))?.map_err(|error| match error.kind {
            ErrorKind::Unavailable => retrying(error.message),
            ErrorKind::Unauthorized | ErrorKind::NotFound => refused(error.message, true),
            ErrorKind::HostNotAllowed => refused(format!("{} {HOSTS}", error.message), false),
            ErrorKind::Invalid | ErrorKind::TooLarge => refused(error.message, false),
        })?;
    let (mut files, mut skipped) = (Files::new(), folder.skipped);
    for (path, content) in folder.package.files() {
        match str::from_utf8(content) {
            Ok(text) => drop(files.insert(path.to_owned(), text.to_owned())),
            // A package without this resource would be wrong.
            Err(_) if krm::holds_resources(path) => {
                return Err(refused(format!("{path:?} is not UTF-8 text: save it as UTF-8"), false));
            }
            Err(_) => skipped.push(path.to_owned()),
        }
    }
    Ok(Fetched { commit: folder.commit, files, skipped })
}
