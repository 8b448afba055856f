//! The remaining steps, which the user must take.

use std::path::Path;

use solar_explain::escape::word;
use solar_terminal::program::program_name;

use crate::accounts::ACCOUNTS;
use crate::files::FOLDER;
use crate::private::REGISTRY_CONFIG;
use crate::{Ci, Job};

/// Returns the lines to print. `keys` names the files in `folder` with signing keys.
pub(crate) fn lines(job: &Job<'_>, folder: &Path, keys: &[String], branch: &str) -> Vec<String> {
    let (program, file) = (program_name(), |name: &str| folder.join(name).display().to_string());
    let flags = [
        job.kubeconfig.map(|it| format!(" --kubeconfig {}", word(&it.to_string_lossy()))),
        job.context.map(|it| format!(" --context {}", word(it))),
    ];
    let flags: String = flags.into_iter().flatten().collect();
    let mut steps = Vec::new();
    if !keys.is_empty() {
        let start =
            "Back up the signing key. Without it, a new management cluster cannot update your clusters:";
        steps.push((start.to_owned(), keys.iter().map(|it| file(it)).collect()));
    }
    let start = match job.ci.map(|(ci, _)| ci) {
        Some(Ci::Github) => format!("On GitHub, create these environments for the branch {branch} only, with these secrets"),
        Some(Ci::Gitlab) => "On GitLab, add a GITLAB_TOKEN that may write comments, and these protected variables of the type File".to_owned(),
        None => "Give your pipeline these logins".to_owned(),
    };
    let [apply, follow] = match job.ci {
        Some(_) => ["environment fleet", "environment fleet-follow"],
        None => ["for `apply`", "for `wait`"],
    };
    let secrets = [
        (apply, "KUBECONFIG", format!("{}.kubeconfig", ACCOUNTS[0])),
        (apply, "REGISTRY_CONFIG", REGISTRY_CONFIG.to_owned()),
        (follow, "KUBECONFIG", format!("{}.kubeconfig", ACCOUNTS[1])),
    ];
    let secrets = secrets.map(|(user, variable, name)| format!("{user}, {variable}: {}", file(&name)));
    let server = job.address.server.as_deref().map(solar_process::without_credentials).unwrap_or_default();
    steps.push((format!("{start}. The jobs must be able to reach {server}:"), secrets.to_vec()));
    if job.has_private_ca {
        let start = "Let the controller, the clusters and the pipeline trust the registry's CA:";
        steps.push((start.to_owned(), vec![format!("{program} docs init#a-private-ca")]));
    }
    let connect = format!(
        "{program} connect {}/NAME --cluster-context CONTEXT --label ring=canary --output {FOLDER}/targets{flags}",
        job.namespace
    );
    steps.push(("Connect each cluster, with the label only for the canaries:".to_owned(), vec![connect]));
    steps.push((
        format!("Add your Releases to {FOLDER}/, commit, push, and check the result:"),
        vec![format!("{program} doctor{flags}")],
    ));
    let numbered =
        steps.into_iter().zip(1..).flat_map(|((start, details), number): ((String, Vec<String>), u8)| {
            [format!("{number}. {start}")]
                .into_iter()
                .chain(details.into_iter().map(|it| format!("     {it}")))
        });
    [String::new(), "Remaining steps:".to_owned()].into_iter().chain(numbered).collect()
}
