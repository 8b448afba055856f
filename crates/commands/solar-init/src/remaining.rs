//! The remaining steps, which the user must take.

use std::path::Path;

use solar_explain::escape::word;
use solar_terminal::program::program_name;

use crate::accounts::{self, ACCOUNTS};
use crate::files::FOLDER;
use crate::private::{IMAGE_CONFIG, IMAGE_PASSWORD, IMAGE_USER, REGISTRY_CONFIG};
use crate::{Ci, Job, cloud};

/// What `init` has saved.
pub(crate) struct Saved<'a> {
    pub folder: &'a Path,
    /// The names of the files with signing keys.
    pub keys: &'a [String],
    /// The address in the kubeconfigs.
    pub server: &'a str,
    /// Whether the push login expires, so that the checkout has recipes instead.
    pub has_recipes: bool,
    /// Whether there is a login for the pipeline's image.
    pub has_image_login: bool,
    /// The `targetProvider` of the Registry.
    pub provider: Option<&'a str>,
}

/// Returns the lines to print.
pub(crate) fn lines(
    job: &Job<'_>,
    Saved { folder, keys, server, has_recipes, has_image_login, provider }: &Saved<'_>,
) -> Vec<String> {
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
    if *has_recipes {
        let start = format!(
            "The push login expires within hours. Put your identities in the cloud into {} and {}, and have External Secrets renew the \
             controller's login:",
            cloud::FOR_CONTROLLER,
            cloud::FOR_PIPELINE
        );
        steps.push((start, vec![format!("kubectl apply -f {}{flags}", cloud::FOR_CONTROLLER)]));
    }
    let start = match job.ci.map(|(ci, _)| ci) {
        Some(Ci::Github) => "On GitHub, create these environments for the default branch only, with these secrets. A private repository \
            needs a paid plan for that".to_owned(),
        Some(Ci::Gitlab) => "On GitLab, add a GITLAB_TOKEN that may write comments, and these protected variables of the type File".to_owned(),
        None => "Give your pipeline these logins".to_owned(),
    };
    let [apply, follow] = match job.ci {
        Some(_) => ["environment fleet", "environment fleet-follow"],
        None => ["for `apply`", "for `wait`"],
    };
    let secrets = [
        Some((apply, "KUBECONFIG", accounts::file(ACCOUNTS[0]))),
        (!has_recipes).then(|| (apply, "REGISTRY_CONFIG", REGISTRY_CONFIG.to_owned())),
        Some((follow, "KUBECONFIG", accounts::file(ACCOUNTS[1]))),
    ];
    let secrets = secrets
        .into_iter()
        .flatten()
        .map(|(user, variable, name)| format!("{user}, {variable}: {}", file(&name)));
    steps.push((format!("{start}. The jobs must be able to reach {server}:"), secrets.collect()));
    steps.extend(job.ci.map(|(ci, image)| {
        let login = format!("Give all jobs the login for their image {image}:");
        match ci {
            _ if !has_image_login => (
                format!("If {image} is private, the jobs need a lasting login to pull it:"),
                vec![format!("{program} docs init#private-images")],
            ),
            Ci::Github => (
                login,
                vec![
                    format!("repository variable IMAGE_USER: {}", file(IMAGE_USER)),
                    format!("repository secret IMAGE_PASSWORD: {}", file(IMAGE_PASSWORD)),
                ],
            ),
            Ci::Gitlab => {
                (login, vec![format!("unprotected variable DOCKER_AUTH_CONFIG: {}", file(IMAGE_CONFIG))])
            }
        }
    }));
    if job.has_private_ca {
        let start = "Let the controller, the clusters and the pipeline trust the registry's CA:";
        steps.push((start.to_owned(), vec![format!("{program} docs init#a-private-ca")]));
    }
    steps.extend(provider.map(|it| {
        let start = format!("The Registry has `targetProvider: {it}`, so give Flux on each cluster an identity there that may pull:");
        (start, vec![format!("{program} docs registries#tokens-of-cloud-registries")])
    }));
    let connect = format!(
        "{program} connect {}/NAME --cluster-context CONTEXT --label ring=canary --output {FOLDER}/targets{}{flags}",
        job.namespace, job.server_flags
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
