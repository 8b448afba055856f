//! A login that travels in a chart. The first kube-apiserver is the target cluster and its first management cluster. The test
//! stands in for Flux and the kubelet.

use std::fs;

use solar_api::names::{LOGIN_ANNOTATION, REVOKED_ANNOTATION};
use solar_cluster::login::{Login, PrivateKey, seal};
use solar_controller::agent::token::Token;
use solar_core::naming::object::ObjectName;

use super::connect::{FLEET, SOURCE, Site};
use super::upgrades::assert_says;
use super::*;

const SECRET: &str = "/api/v1/namespaces/flux-system/secrets/solar-agent";

/// A connected cluster, whose agent runs with the role from `connect`.
struct Edge {
    site: Site,
    agent: Process,
}

impl Edge {
    fn start(case: &str) -> Option<Self> {
        let site = Site::start(case, "reader")?;
        site.apply("--duration=2h");
        site.kubectl(r#"patch target edge -n fleet --type=merge -p {"spec":{"reportInterval":"1s"}}"#);
        let path = |name| site.0.path(name).display().to_string();
        let agent =
            Process::new(Path::new(env!("CARGO_BIN_EXE_solar-controller")), &site.0.path("agent.log")).args(
                [
                    "agent".to_owned(),
                    "fleet/edge".to_owned(),
                    format!("--management-kubeconfig={}", path("mounted")),
                    format!("--kubeconfig={}", path("pod")),
                ],
            );
        let edge = Self { site, agent };
        let mut of_pod: Value = serde_saphyr::from_str(&edge.stored("kubeconfig")).unwrap();
        of_pod["users"][0]["user"]["token"] =
            edge.site.kubectl("create token solar-agent -n flux-system").trim().into();
        fs::write(edge.site.0.path("pod"), of_pod.to_string()).unwrap();
        edge.mount();
        edge.agent.start();
        edge.until("the agent reports a key", || report(&edge.site)["agentKey"].is_string());
        Some(edge)
    }

    fn until(&self, what: &str, level: impl FnMut() -> bool) {
        assert!(
            test_bed::wait_until(what, level).is_ok(),
            "timed out waiting until {what}\n{}",
            self.agent.log()
        );
    }

    fn stored(&self, entry: &str) -> String {
        let secret = self.site.0.get(SECRET).unwrap();
        String::from_utf8(STANDARD.decode(secret["data"][entry].as_str().unwrap()).unwrap()).unwrap()
    }

    /// Copies the Secret to the agent's file.
    fn mount(&self) {
        fs::write(self.site.0.path("mounting"), self.stored("kubeconfig")).unwrap();
        fs::rename(self.site.0.path("mounting"), self.site.0.path("mounted")).unwrap();
    }

    fn offer(&self, sealed: &str) {
        let artifact = json!({ "metadata": { LOGIN_ANNOTATION: sealed } });
        self.site.0.patch(SOURCE, &json!({ "status": { "artifact": artifact } }));
    }

    /// Offers a login, and waits until the agent tells `hub` that it ignores it.
    fn ignores(&self, hub: &Site, sealed: &str, why: &str) {
        self.offer(sealed);
        self.until(why, || report(hub)["ignoredLogin"].as_str().is_some_and(|it| it.contains(why)));
    }

    fn reports_to(&self, hub: &Site) {
        let last = report(hub)["observedAt"].take();
        self.until("the next report arrives", || report(hub)["observedAt"] != last);
    }
}

fn report(hub: &Site) -> Value {
    hub.0.get(&format!("{FLEET}/targetreports/edge")).unwrap()["spec"].take()
}

/// Creates the account on `hub`, and returns a login that is later than `earlier`.
fn login(edge: &Edge, hub: &Site, earlier: Option<&Login>) -> Login {
    let issued = |login: &Login| {
        let kubeconfig = json!({ "users": [{ "user": { "token": login.token } }] });
        Token::of_kubeconfig(&kubeconfig.to_string()).unwrap().validity.issued
    };
    let mut found = None;
    edge.until("a later token is issued", || {
        let mut command = program();
        let output = command
            .args(["agent-account", "fleet/edge", "--kubeconfig"])
            .arg(hub.0.path("kubeconfig"))
            .output();
        let kubeconfig: Value = serde_saphyr::from_slice(&output.unwrap().stdout).unwrap();
        let login = found.insert(Login {
            address: serde_json::from_value(kubeconfig["clusters"][0]["cluster"].clone()).unwrap(),
            token: kubeconfig["users"][0]["user"]["token"].as_str().unwrap().to_owned(),
        });
        Some(issued(login)) > earlier.map(issued)
    });
    found.unwrap()
}

fn sealed(login: &Login, key: &Value) -> String {
    seal(login, &ObjectName::new("fleet", "edge"), key.as_str().unwrap()).unwrap()
}

#[test]
fn an_agent_only_moves_with_a_later_login_that_works_even_if_its_own_is_dead() {
    let (Some(edge), Some(new)) = (Edge::start("login-old"), Site::start("login-new", "reader")) else {
        return;
    };
    let (old, first) = (&edge.site, edge.stored("kubeconfig"));
    let key = report(old)["agentKey"].take();
    let spec = json!({ "renderRegistryRef": { "name": "charts" }, "reportInterval": "1s" });
    let target = json!({ "apiVersion": "solar.opendefense.cloud/v1alpha1", "kind": "Target", "metadata": { "name": "edge" }, "spec": spec });
    new.0.ensure(&format!("{FLEET}/targets"), &target);
    let to_old = login(&edge, old, None);
    let to_new = login(&edge, &new, Some(&to_old));

    let mut other_ca = to_new.address.clone();
    other_ca.certificate_authority_data.clone_from(&to_old.address.certificate_authority_data);
    edge.ignores(old, "v1:garbage", "needs a newer agent");
    edge.ignores(old, &sealed(&to_new, &PrivateKey::generate().public().into()), "another key");
    edge.ignores(
        old,
        &sealed(&Login { address: other_ca, token: to_new.token.clone() }, &key),
        "certificate",
    );
    new.kubectl("delete targetreport edge -n fleet");
    edge.ignores(old, &sealed(&to_new, &key), "cannot write TargetReport");
    assert!(edge.stored("kubeconfig") == first, "a login that does not work was stored");

    // The agent tries the last offer again, leaves a management cluster that works, and does not wait for the kubelet.
    login(&edge, &new, None);
    edge.reports_to(&new);
    assert_eq!(
        (report(&new)["agentKey"].take(), report(&new)["ignoredLogin"].take()),
        (key.clone(), Value::Null)
    );
    let moved = edge.stored("kubeconfig");
    assert_eq!(Token::of_kubeconfig(&moved).unwrap().validity.lifetime().as_hours(), 2, "--duration stays");

    edge.agent.kill();
    edge.agent.start();
    for earlier in [&to_new, &to_old] {
        edge.ignores(&new, "v1:garbage", "needs a newer agent");
        edge.offer(&sealed(earlier, &key));
        edge.until("the offer is judged", || report(&new)["ignoredLogin"].is_null());
        edge.reports_to(&new);
        assert!(edge.stored("kubeconfig") == moved, "an old login was taken");
    }

    // The agent starts while its management cluster is gone.
    edge.mount();
    edge.agent.kill();
    drop(new);
    let back = login(&edge, old, Some(&to_new));
    edge.offer(&sealed(&back, &key));
    edge.agent.start();
    edge.reports_to(old);

    // A restore gives the account another uid, so the API server refuses the token.
    edge.mount();
    old.kubectl("delete serviceaccount solar-agent-edge -n fleet");
    edge.until("the token is refused", || refusal(&old.0.path("mounted"), "get target edge").is_some());
    let restored = login(&edge, old, Some(&back));
    edge.offer(&sealed(&restored, &key));
    edge.until("the login is stored", || {
        edge.stored("kubeconfig") != fs::read_to_string(old.0.path("mounted")).unwrap()
    });
    edge.reports_to(old);
    assert_eq!(report(old)["agentKey"], key);

    let (log, identity) =
        (edge.agent.log(), serde_json::from_str::<Value>(&edge.stored("identity")).unwrap());
    assert!(log.contains("took the login"), "{log}");
    // All tokens begin with these letters.
    assert!(
        !log.contains("eyJ") && !log.contains(identity["privateKey"].as_str().unwrap()),
        "the log has a secret"
    );
}

#[test]
fn the_key_outlives_connect_but_not_a_revocation() {
    let Some(edge) = Edge::start("login-key") else { return };
    let (site, target) = (&edge.site, format!("{FLEET}/targets/edge"));
    let (key, identity) = (report(site)["agentKey"].take(), edge.stored("identity"));
    let offer = || site.kubectl(&format!("annotate target edge -n fleet {LOGIN_ANNOTATION}=v1:any"));
    let annotation = |name: &str| site.0.get(&target).unwrap()["metadata"]["annotations"][name].take();

    offer();
    assert_says(site.connect("--duration=3h"), true, "gets a token");
    assert!(edge.stored("identity") == identity, "connect has changed the key");
    assert_eq!(annotation(LOGIN_ANNOTATION), Value::Null);

    let other = format!("connect fleet/copy --cluster-kubeconfig {}", site.0.path("kubeconfig").display());
    edge.until("the cluster still reports", || {
        site.solar(&other).1.contains("fleet/edge, which still gets reports")
    });

    offer();
    assert_says(site.solar("agent-account fleet/edge --revoke"), true, "is deleted");
    assert_eq!((report(site)["agentKey"].take(), annotation(LOGIN_ANNOTATION)), (Value::Null, Value::Null));
    assert!(annotation(REVOKED_ANNOTATION).as_str().unwrap().parse::<jiff::Timestamp>().is_ok());
    edge.until("the cluster is silent", || site.solar(&other).1.contains("formerNames"));
    edge.until("the token is refused", || {
        refusal(&site.0.path("mounted"), "get target edge").is_some_and(|it| !it.contains("orbidden"))
    });

    site.apply("");
    edge.mount();
    edge.until("the agent reports a key", || report(site)["agentKey"].is_string());
    assert_ne!(report(site)["agentKey"], key);

    site.kubectl("delete target edge -n fleet");
    let (_, status) = site.solar("status");
    assert!(
        status.contains("fleet/solar-agent-edge") && status.contains("agent-account fleet/edge --revoke"),
        "{status}"
    );
    assert_says(site.solar("agent-account fleet/edge --revoke"), true, "TargetReport fleet/edge is deleted");
    assert!(!site.solar("status").1.contains("fleet/edge"));
}
