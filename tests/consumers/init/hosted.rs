//! `init` with private images, clouds, proxies and limited registries. Servers on loopback stand in for the services.

use std::collections::BTreeMap;
use std::convert::Infallible;

use bytes::Bytes;
use http::request::Parts;
use http::{Response, StatusCode};
use http_body_util::{BodyExt as _, Full};
use oci_embedded::{Access, RegistryStore};
use oci_registry::Transport as _;
use test_bed::Behaviour;
use tokio::runtime::Runtime;

use super::*;

const AZURE_USER: &str = "00000000-0000-0000-0000-000000000000";

/// Serves `answer` until the runtime is dropped. Returns it with the address.
fn serve<F>(answer: impl Fn(Parts, Bytes) -> F + Clone + Send + Sync + 'static) -> (Runtime, String)
where
    F: Future<Output = Response<Bytes>> + Send + 'static,
{
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0")).unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let connect = move || {
        let answer = answer.clone();
        move |request: http_server::Request| {
            let answer = answer.clone();
            async move {
                let (head, body) = request.into_parts();
                let body = body.collect().await.unwrap().to_bytes();
                Ok::<_, Infallible>(answer(head, body).await.map(Full::new))
            }
        }
    };
    runtime.spawn(http_server::serve(
        listener,
        http_server::Limits::default(),
        connect,
        std::future::pending(),
    ));
    (runtime, address)
}

fn refusal() -> Response<Bytes> {
    let response = Response::builder()
        .status(StatusCode::UNAUTHORIZED)
        .header("www-authenticate", "Basic realm=\"test\"");
    response.body(Bytes::new()).unwrap()
}

fn with_pods() -> Option<User> {
    let users = ["solar:", "reader:"].map(|it| EXAMPLE_USERS.replace("solar:", it)).concat();
    User::on(Cluster::builder().with_pods(), Registry::builder(Generation::Three).htpasswd(&users).start()?)
}

#[test]
fn private_images_get_the_pull_login_and_another_image_upgrades_the_controller() {
    let Some(user) = with_pods() else { return };
    let init = |tag: &str, more: &str| {
        format!(
            "{INIT} {LOGINS} --image $REGISTRY/controller:{tag} --ci github --pipeline-image $REGISTRY/tools:1 {more}"
        )
    };
    let revisions = || user.run("kubectl get secrets -n solar-system -l owner=helm -o name").lines().count();
    user.run("echo 'podLabels: {team: platform}' > ../values.yaml");
    user.says(
        &init("2", "--values ../values.yaml"),
        &["The controller runs.", "repository secret IMAGE_PASSWORD"],
    );
    user.says(
        "kubectl get secret -n solar-system $(kubectl get pods -n solar-system -o jsonpath='{.items[0].spec.imagePullSecrets[0].name}') \
         -o jsonpath='{.data.*}' | base64 -d | jq -r '.auths[env.REGISTRY].username'",
        &["reader"],
    );
    assert!(user.read("secrets/image-user") == "reader" && user.read("secrets/image-password") == PASSWORD);
    user.says("actionlint && grep -c secrets.IMAGE_PASSWORD .github/workflows/fleet.yaml", &["3"]);
    user.says(&init("2", "--values ../values.yaml"), &["Kept the controller"]);
    user.says(&init("1", "--dry-run"), &["Would upgrade the controller"]);
    assert_eq!(revisions(), 1);
    user.says(&init("2", "--pull-config ../wrong.json"), &["Secret solar-system/pull-127-0-0-1-"]);

    // The earlier Pods stay ready, and do not hide the crash.
    user.cluster.kubelet().set(&format!("{}/controller:bad", user.registry.host()), Behaviour::Crashing);
    for _ in 0..2 {
        let (code, said) = user.attempt(&init("bad", ""));
        assert!(code == Some(1) && said.contains("crashes"), "{said}");
    }
    user.says(&init("1", ""), &["Upgraded the controller", "The controller runs."]);
    user.says(
        "kubectl get deployments -n solar-system -o yaml",
        &["controller:1", "team: platform", "imagePullSecrets"],
    );
    assert_eq!(revisions(), 3);

    let chart = concat!(env!("CARGO_MANIFEST_DIR"), "/deploy/helm/solar-controller");
    user.run(&format!(
        "helm package {chart} --version 99.0.0 -d .. && helm upgrade solar-controller ../*.tgz -n solar-system --reuse-values"
    ));
    let (code, said) = user.attempt(&init("3", ""));
    assert!(code == Some(1) && said.contains("carries the lower version") && revisions() == 4, "{said}");
    assert!(!user.printed.borrow().contains(PASSWORD));
}

#[test]
fn a_wrong_address_stops_init_and_the_right_one_reaches_the_pipeline() {
    let Some(user) = with_pods() else { return };
    let (_proxy, address) = serve(|_, _| async { refusal() });
    let init = format!("{INIT} {IMAGE} {LOGINS}");
    user.changes_nothing(
        &format!("{init} --server https://127.0.0.1:{}", test_bed::free_port()),
        1,
        "cannot be reached",
    );
    user.run("kubectl get serviceaccount default || kubectl create serviceaccount default");
    user.changes_nothing(
        &format!("{init} --server http://{address}"),
        1,
        "refuses the token of a ServiceAccount",
    );
    user.run(&init);
    let server = user.cluster.url().replace("127.0.0.1", "localhost");
    user.says(&format!("{init} --server {server}"), &[&format!("fleet/targets --server {server}")]);
    user.says(&init, &[&format!("reach {server}:")]);
    for account in ["solar-apply", "solar-follow"] {
        assert!(user.read(&format!("secrets/{account}.kubeconfig")).contains(&server));
        user.run(&format!("kubectl get releases --kubeconfig ../secrets/{account}.kubeconfig"));
    }
}

#[test]
fn a_registry_that_limits_the_depth_gets_a_flat_fleet_with_flat_folders() {
    let Some(user) = with_pods() else { return };
    let transport = RegistryStore::new(oci_embedded::Behaviour::default(), Access::Open).transport("http");
    let (_registry, host) = serve(move |head: Parts, body| {
        let transport = transport.clone();
        async move {
            let name =
                ["/manifests/", "/blobs/", "/tags/"].iter().find_map(|it| head.uri.path().split_once(it));
            if name.is_some_and(|(name, _)| name.matches('/').count() > "/v2/a/b".matches('/').count()) {
                return refusal();
            }
            transport.send(http::Request::from_parts(head, body), usize::MAX).await.unwrap()
        }
    });
    let init = format!("{INIT} {IMAGE} --registry {host}/charts");
    user.says(&format!("{init} && cat fleet/registry.yaml"), &["layout: flat"]);
    let release = test_support::repository::release(
        "web",
        json!({ "chart": { "url": "file://../web" }, "targetNamespace": "web" }),
    );
    fs::write(user.home.join("checkout/fleet/web.yaml"), release).unwrap();
    user.run("helm create web && git add . && git commit --message Begin");
    user.run(&format!(
        "solar-controller apply -R -f fleet/ -n fleet --push oci://{host}/charts/apps --plain-http"
    ));
    user.says("kubectl get release web -n fleet -o yaml", &["/charts/apps_fleet_web_web"]);
    // A fleet that runs is only warned.
    let advice = "`layout: flat` in fleet/registry.yaml";
    user.run("sed -i /layout:/d fleet/registry.yaml");
    assert!(user.attempt(&init).1.contains("move-a-registry"));
    user.run("sed -i 's/namespace: fleet/namespace: second/' fleet/registry.yaml");
    user.changes_nothing(&format!("{init} -n second --signing-key ../secrets/signing.key"), 1, advice);
}

/// Answers as GitHub and the clouds document it. The first segment of the path is the host. Each token is only good for the next step.
fn cloud(head: &Parts, body: &[u8]) -> Option<Value> {
    let form: BTreeMap<_, _> = url::form_urlencoded::parse(body).collect();
    let has = |pairs: &[(&str, &str)]| {
        pairs.iter().all(|(key, value)| form.get(*key).is_some_and(|it| it.contains(value)))
    };
    let header =
        |name: &str, part: &str| head.headers.get(name).is_some_and(|it| it.to_str().unwrap().contains(part));
    let (is_valid, answer) = match head.uri.path().split('/').nth(1)? {
        "github" => (
            header("authorization", "Bearer job"),
            json!({ "value": head.uri.query()?.split_once("audience=")?.1 }),
        ),
        "sts.eu-west-1.amazonaws.com" => {
            let keys =
                json!({ "AccessKeyId": "KEY", "SecretAccessKey": "secret", "SessionToken": "session" });
            (
                has(&[
                    ("Action", "AssumeRoleWithWebIdentity"),
                    ("RoleArn", "arn:aws:iam::"),
                    ("WebIdentityToken", "sts.amazonaws.com"),
                ]) && header("accept", "application/json"),
                json!({ "AssumeRoleWithWebIdentityResponse": { "AssumeRoleWithWebIdentityResult": { "Credentials": keys } } }),
            )
        }
        "api.ecr.eu-west-1.amazonaws.com" => (
            header("authorization", "AWS4-HMAC-SHA256 Credential=KEY/")
                && header("authorization", "/eu-west-1/ecr/aws4_request")
                && header("x-amz-security-token", "session")
                && header("x-amz-target", "GetAuthorizationToken"),
            json!({ "authorizationData": [{ "authorizationToken": STANDARD.encode("AWS:fresh") }] }),
        ),
        "sts.googleapis.com" => (
            has(&[
                ("grant_type", "token-exchange"),
                ("audience", "//iam.googleapis.com/projects/"),
                ("subject_token", "sts.googleapis.com"),
            ]),
            json!({ "access_token": "federated" }),
        ),
        "iamcredentials.googleapis.com" => (
            header("authorization", "Bearer federated")
                && serde_json::from_slice::<Value>(body).ok()?["scope"].is_array(),
            json!({ "accessToken": "fresh" }),
        ),
        "login.microsoftonline.com" => (
            has(&[
                ("grant_type", "client_credentials"),
                ("client_assertion", "api://AzureADTokenExchange"),
                ("scope", "/.default"),
            ]),
            json!({ "access_token": "entra" }),
        ),
        _ => (
            head.uri.path().ends_with("/oauth2/exchange")
                && has(&[("grant_type", "access_token"), ("access_token", "entra")]),
            json!({ "refresh_token": "fresh" }),
        ),
    };
    is_valid.then_some(answer)
}

#[test]
fn the_tokens_of_clouds_reach_neither_the_clusters_nor_the_saved_secrets() {
    let Some(user) = Registry::builder(Generation::Three)
        .start()
        .and_then(|it| User::on(Cluster::builder().with_pods(), it))
    else {
        return;
    };
    let (_clouds, address) = serve(|head, body| async move {
        cloud(&head, &body).map_or_else(refusal, |it| Response::new(it.to_string().into()))
    });
    let host = user.registry.host();
    for (provider, username, ci) in [
        ("aws", "AWS", "github"),
        ("gcp", "oauth2accesstoken", "github"),
        ("azure", AZURE_USER, "github"),
        ("aws", "AWS", "gitlab"),
    ] {
        let namespace = format!("{provider}-{ci}");
        let login = json!({ "auths": { &host: { "username": username, "password": "short-lived" } } });
        fs::write(user.home.join("token.json"), login.to_string()).unwrap();
        let enter = format!("git init --quiet ../{namespace} && cd ../{namespace}");
        let init = format!(
            "{enter} && {INIT} {IMAGE} -n {namespace} --registry-config ../token.json --pull-config ../token.json --ci {ci} \
             --pipeline-image $REGISTRY/tools:1"
        );
        user.says(
            &init,
            &[
                "The push login expires",
                "kubectl apply -f registry-login/controller.yaml",
                "need a lasting login",
                "an identity there that may pull",
            ],
        );
        user.says(&init, &["Kept the controller"]);
        let registry = user.read(&format!("{namespace}/fleet/registry.yaml"));
        assert!(
            registry.contains(&format!("targetProvider: {provider}"))
                && registry.contains("signingSecretRef"),
            "{registry}"
        );
        assert!(
            !registry.contains("targetPullSecretName")
                && !user.home.join("secrets/registry-config.json").exists()
        );
        let secrets = user.run(&format!(
            "kubectl get secrets -n {namespace} --no-headers -o custom-columns=:.metadata.name,:.type"
        ));
        assert!(!secrets.contains("dockerconfigjson") && secrets.contains("charts-push"), "{secrets}");
        let recipe =
            solar_input::objects(&user.read(&format!("{namespace}/registry-login/controller.yaml"))).unwrap();
        assert!(
            recipe.len() == 3 && recipe.iter().all(|it| it["metadata"]["namespace"] == *namespace),
            "{recipe:?}"
        );

        let (script, setup) = if ci == "github" {
            user.run(&format!("{enter} && actionlint"));
            let workflow: Value =
                serde_saphyr::from_str(&user.read(&format!("{namespace}/.github/workflows/fleet.yaml")))
                    .unwrap();
            let job = &workflow["jobs"]["apply"];
            assert!(
                job["permissions"]["id-token"] == "write" && job["container"]["credentials"].is_null(),
                "{job}"
            );
            let setup =
                "ACTIONS_ID_TOKEN_REQUEST_URL='https://github/token?a=b' ACTIONS_ID_TOKEN_REQUEST_TOKEN=job"
                    .to_owned();
            (job["steps"][1]["run"].as_str().unwrap().to_owned(), setup)
        } else {
            let job = serde_saphyr::from_str::<Value>(&user.read(&format!("{namespace}/.gitlab-ci.yml")))
                .unwrap()["apply"]
                .take();
            let lines: Vec<_> = job["script"].as_array().unwrap().iter().filter_map(Value::as_str).collect();
            (lines.join("\n"), format!("ID_TOKEN={}", job["id_tokens"]["ID_TOKEN"]["aud"]))
        };
        // Amazon's addresses follow from the name of the registry.
        let real = if provider == "aws" { "1.dkr.ecr.eu-west-1.amazonaws.com" } else { &host };
        let job = format!(
            "set -eo pipefail; {enter}; sed -i 's/^registry={host}$/registry={real}/' registry-login/pipeline.sh
             curl() {{ command curl \"${{@/#https:\\/\\//http://{address}/}}\"; }}; export -f curl
             solar-controller() {{ jq -r '.auths[\"{real}\"] | if .auth then .auth | @base64d else .username + \":\" + .password end' \"${{@: -1}}\"; }}
             export {setup} CLUSTER_LOGIN=any KUBECONFIG=~/job.kubeconfig RUNNER_TEMP=~ TMPDIR=~
             {script}"
        );
        assert_eq!(user.run(&job).trim(), format!("{username}:fresh"), "{namespace}");
    }
}
