//! The recipes that renew a push login which expires.

use solar_core::access::cloud::Cloud;

use crate::Job;
use crate::cluster::OWN_API;
use crate::files::scalar;

/// The recipe for the controller. It is outside the fleet's folder, because the pipeline may not apply it.
pub(crate) const FOR_CONTROLLER: &str = "registry-login/controller.yaml";
/// The script with which a job logs in.
pub(crate) const FOR_PIPELINE: &str = "registry-login/pipeline.sh";

/// Returns the audience of the CI's token that `cloud` exchanges for a login.
pub(crate) fn audience(cloud: Cloud) -> &'static str {
    match cloud {
        Cloud::Amazon => "sts.amazonaws.com",
        Cloud::Google => "sts.googleapis.com",
        Cloud::Azure => "api://AzureADTokenExchange",
    }
}

/// Returns the paths and the texts of both recipes. The controller's renews the Secret `secret`, and leaves the Registry to its own file.
pub(crate) fn files(job: &Job<'_>, cloud: Cloud, secret: &str) -> [(&'static str, String); 2] {
    let [amazon, google, azure] = job.carried.recipes;
    let ([controller, pipeline], example) = match cloud {
        Cloud::Amazon => (amazon, "123456789012.dkr.ecr.eu-west-1.amazonaws.com"),
        Cloud::Google => (google, "europe-docker.pkg.dev"),
        Cloud::Azure => (azure, "example.azurecr.io"),
    };
    let host = &*job.registry.host;
    let region = host.split('.').nth(3).filter(|_| Cloud::of_host(host).is_some()).unwrap_or("eu-west-1");
    let controller =
        controller.split("---\n").filter(|it| !it.contains(OWN_API)).collect::<Vec<_>>().join("---\n");
    let controller = controller
        .replace("namespace: fleet", &format!("namespace: {}", scalar(job.namespace)))
        .replace("target: {name: charts-push}", &format!("target: {{name: {}}}", scalar(secret)))
        .replace("region: eu-west-1", &format!("region: {region}"));
    [(FOR_CONTROLLER, controller.replace(example, host)), (FOR_PIPELINE, pipeline.replace(example, host))]
}
