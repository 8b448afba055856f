//! Invalid flags and configurations are rejected with the reason and what to do.

use std::net::TcpListener;

use test_support::program::program;

fn run_and_fail(arguments: &[&str], code: i32) -> String {
    let ran = program().arg("run").args(arguments).env("HOME", "/nonexistent").output().unwrap();
    let said = String::from_utf8_lossy(&ran.stderr).into_owned();
    assert_eq!(ran.status.code(), Some(code), "{arguments:?}: {said}");
    said
}

#[test]
fn an_invalid_value_is_rejected_with_the_flag_and_what_to_do() {
    for (arguments, says) in [
        (&["--render-timeout", "0s"][..], "'--render-timeout <DURATION>': it must be more than zero"),
        (&["--render-requeue-delay", "0s"], "'--render-requeue-delay <DURATION>': it must be more than zero"),
        (&["--takeover-wait", "soon"], "\"soon\" is not a duration: write it like 90s, 5m or 1h30m"),
        (&["--shutdown-grace=-1s"], "\"-1s\" is less than zero"),
        (&["--controllers", "Target"], "Target, RenderTask and RenderArtifact run only together"),
        (&["--controllers", "Pod"], "invalid value 'Pod' for '--controllers <KIND>'"),
        (
            &["--controllers", "Pod"],
            "possible values: Target, RenderTask, RenderArtifact, ComponentVersion, Registry",
        ),
        (&["--watch-namespace", "Fleet"], "\"Fleet\" is not a namespace: lower case letters"),
        (&["--watch-namespace", ""], "\"\" is not a namespace"),
        (
            &["--health-bind-address", "8081"],
            "write it like 127.0.0.1:8080, localhost:8080, [::1]:8080 or :8080",
        ),
        (&["--metrics-bind-address", ":http"], "the port must be a number from 0 to 65535"),
        (&["--health-bind-address", ":8080"], "are both :8080: give each its own port, or off"),
        (&["--debug-bind-address", ":8082"], "give a loopback address such as 127.0.0.1:8082"),
        (&["--log-format", "xml"], "possible values: text, json"),
        (
            &["--lease-renew-deadline", "15s"],
            "--lease-renew-deadline 15s must be shorter than --lease-duration 15s",
        ),
        (&["--lease-retry-period", "6s"], "at most half of --lease-renew-deadline"),
        (&["--lease-duration", "2500ms"], "must be in whole seconds"),
        (&["--leader-election-name", "Me"], "lower-case letters"),
        (&["--leader-elect=perhaps"], "--leader-elect"),
        (&["--exit-when-ready"], "unexpected argument '--exit-when-ready'"),
    ] {
        let said = run_and_fail(arguments, 2);
        assert!(said.contains(says), "{arguments:?}: {said}");
    }
}

#[test]
fn an_environment_variable_is_validated_like_its_flag() {
    let ran = program().arg("run").env("SOLAR_RENDER_TIMEOUT", "0s").output().unwrap();
    let said = String::from_utf8_lossy(&ran.stderr).into_owned();
    assert_eq!(ran.status.code(), Some(2), "{said}");
    assert!(said.contains("--render-timeout"), "{said}");
}

#[test]
fn a_port_in_use_is_reported_with_its_flag() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let flags = ["--health-bind-address", "--metrics-bind-address", "--debug-bind-address"];
    for flag in flags {
        let arguments = flags.map(|other| [other, if other == flag { &address } else { "off" }]);
        let said = run_and_fail(&arguments.concat(), 1);
        assert!(said.contains(&format!("cannot listen on {address} ({flag})")), "{said}");
        assert!(said.contains(&format!("choose another one with {flag}")), "{said}");
    }
    // Also if the port is requested on every address.
    let said =
        run_and_fail(&["--health-bind-address", &format!(":{}", taken.local_addr().unwrap().port())], 1);
    assert!(said.contains("(--health-bind-address)"), "{said}");
}

#[test]
fn a_missing_cluster_configuration_is_reported_with_what_to_do() {
    let off = ["--health-bind-address=off", "--metrics-bind-address=off", "--debug-bind-address=off"];
    let said = run_and_fail(&off, 1);
    assert!(said.contains("~/.kube/config") && said.contains("--kubeconfig"), "{said}");
    let said = run_and_fail(&[&off[..], &["--kubeconfig", "/nonexistent/kubeconfig"]].concat(), 1);
    let wanted = "the kubeconfig cannot be used (--kubeconfig /nonexistent/kubeconfig): failed to read kubeconfig from \
                  \"/nonexistent/kubeconfig\": No such file";
    assert!(said.contains(wanted), "{said}");
    let ran = program().arg("run").args(off).env("KUBERNETES_SERVICE_HOST", "10.0.0.1").output().unwrap();
    let said = String::from_utf8_lossy(&ran.stderr).into_owned();
    assert_eq!(ran.status.code(), Some(1));
    assert!(said.contains("the service account of this pod cannot be used"), "{said}");
}
