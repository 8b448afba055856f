//! Tests how the scripts in `tests/tools` report skipped and failed tests.

use std::process::Command;

/// Runs the ignored tests of this file as `make` does, and returns what the command `last` makes of their output.
fn reported_by(last: &str) -> String {
    let run =
        r#"echo Running skipped of test-bed; "$0" --ignored --show-output skipped:: | ./count-skipped.sh"#;
    let mut command = Command::new("bash");
    command
        .args(["-c", &format!("{{ {run}; }} | {last}")])
        .arg(std::env::current_exe().unwrap())
        .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/tools"));
    String::from_utf8(command.env("TEST_BED", "off").output().unwrap().stdout)
        .unwrap()
        .replace("system::skipped::", "")
}

#[test]
fn a_test_without_its_program_is_not_counted_as_passed() {
    let printed = reported_by("cat");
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
    let printed = reported_by("./failures.sh");
    assert_eq!(
        printed.replace(|it: char| it.is_ascii_digit(), ""),
        "Failed test in skipped: fails\n    tests/test-bed/tests/bed/system/skipped.rs::: the cause of the failure\n"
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
