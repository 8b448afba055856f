//! A test that did not run is counted as skipped by `tests/tools/count-skipped.sh`.

use std::process::Command;

#[test]
fn a_test_without_its_program_is_not_counted_as_passed() {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/tools/count-skipped.sh");
    let mut command = Command::new("bash");
    command
        .args(["-c", r#""$0" --ignored --show-output | "$1""#])
        .arg(std::env::current_exe().unwrap())
        .arg(script);
    let printed = String::from_utf8(command.env("TEST_BED", "off").output().unwrap().stdout).unwrap();
    for expected in [
        "test needs_nothing ... ok\n",
        "test needs_helm ... ignored, TEST_BED=off disables helm\n",
        "test needs_the_shared_cluster ... ignored, ",
        "test needs_the_shared_cluster_too ... ignored, ",
        "test fails ... FAILED\n",
        "the cause of the failure",
        "test result: FAILED. 1 passed; 1 failed; 3 ignored; ",
    ] {
        assert!(printed.contains(expected), "{expected:?} is missing in {printed:?}");
    }
    assert!(!printed.contains("chatter"), "{printed:?}");
}

#[test]
#[ignore = "run by another test"]
fn needs_nothing() {
    println!("chatter");
}

#[test]
#[ignore = "run by another test"]
fn needs_helm() {
    assert!(test_bed::tool("helm").is_none());
}

#[test]
#[ignore = "run by another test"]
fn needs_the_shared_cluster() {
    assert!(test_bed::Cluster::shared().is_none());
}

#[test]
#[ignore = "run by another test"]
fn needs_the_shared_cluster_too() {
    needs_the_shared_cluster();
}

#[test]
#[ignore = "run by another test"]
fn fails() {
    panic!("the cause of the failure");
}
