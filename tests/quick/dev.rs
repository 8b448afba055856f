//! One run of `dev`, as README starts it.

use test_support::program::program;

#[test]
fn dev_with_exit_when_ready_succeeds_when_every_target_is_ready() {
    // Uses a hostname as address, and a flag of `run`.
    let ran = program()
        .args([
            "dev",
            "--exit-when-ready",
            "--api-address",
            "localhost:0",
            "--registry-address",
            "127.0.0.1:0",
            "--metrics-bind-address",
            "localhost:0",
        ])
        .output()
        .unwrap();
    let printed = String::from_utf8_lossy(&ran.stdout);
    assert!(ran.status.success(), "{printed}\n{}", String::from_utf8_lossy(&ran.stderr));
    assert!(printed.contains("All 4 Targets are ready"), "{printed}");
    assert!(printed.contains("Their Releases are installed on 4 simulated clusters"), "{printed}");
    for target in ["edge-1", "edge-2", "lab", "staging"] {
        assert!(printed.contains(&format!("fleet/bootstrap-{target}:v0.0.1")), "{printed}");
    }
}
