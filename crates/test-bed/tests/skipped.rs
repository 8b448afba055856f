//! The scripts in `tests/tools` count a test that did not run as skipped, and name one that failed.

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
fn the_summary_names_a_failed_test_with_its_place_and_its_cause() {
    let lane =
        r#"{ echo Running skipped of test-bed; "$0" --ignored --show-output | "$1/count-skipped.sh"; }"#;
    let mut command = Command::new("bash");
    command
        .args(["-c", &format!(r#"{lane} | sed 's/^/others  /' | "$1/failures.sh""#)])
        .arg(std::env::current_exe().unwrap())
        .arg(concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/tools"));
    let printed = String::from_utf8(command.env("TEST_BED", "off").output().unwrap().stdout).unwrap();
    assert_eq!(
        printed.replace(|it: char| it.is_ascii_digit(), ""),
        "Failed test in skipped: fails\n    crates/test-bed/tests/skipped.rs::: the cause of the failure\n"
    );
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
