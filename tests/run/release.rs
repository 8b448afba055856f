//! The release workflow. Only GitHub can run all of it; these tests run the scripts that need nothing else.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use serde_json::Value;

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// All steps of all jobs.
fn steps() -> Vec<Value> {
    let text = fs::read_to_string(root().join(".github/workflows/release.yaml")).unwrap();
    let workflow: Value = serde_saphyr::from_str(&text).unwrap();
    let jobs = workflow["jobs"].as_object().unwrap().values();
    jobs.flat_map(|job| job["steps"].as_array().unwrap().clone()).collect()
}

/// Runs the script of a step as GitHub does.
fn run(step: &str, folder: &Path, environment: &[(&str, &str)]) -> Output {
    let steps = steps();
    let step = steps.iter().find(|found| found["name"] == step).expect(step);
    let mut bash = Command::new("bash");
    bash.args(["--noprofile", "--norc", "-eo", "pipefail", "-c", step["run"].as_str().unwrap()]);
    bash.current_dir(folder).envs(environment.iter().copied()).output().unwrap()
}

#[test]
fn actions_are_pinned_by_major_version_or_hash() {
    let steps = steps();
    let actions: Vec<&str> = steps.iter().filter_map(|step| step["uses"].as_str()).collect();
    assert!(actions.len() > 5);
    for action in actions {
        let (_, version) = action.split_once('@').expect(action);
        let is_major = version.strip_prefix('v').is_some_and(|major| major.parse::<u32>().is_ok());
        let is_hash = version.len() == 40 && version.chars().all(|digit| digit.is_ascii_hexdigit());
        assert!(is_major || is_hash, "{action}");
    }
}

#[test]
fn a_tag_must_name_the_version_of_the_program() {
    let tag = concat!("v", env!("CARGO_PKG_VERSION"));
    for (tag, is_valid) in [(tag, true), ("v99.0.0", false)] {
        let output = run("Check the version", root(), &[("GITHUB_REF_NAME", tag)]);
        assert_eq!(output.status.success(), is_valid, "{tag}: {output:?}");
    }
}

#[test]
fn an_archive_contains_the_program_and_its_license() {
    let folder = tempfile::tempdir().unwrap();
    let file = |name: &str| folder.path().join(name);
    fs::create_dir_all(file("target/dist")).unwrap();
    for name in ["target/dist/solar-controller", "LICENSE", "README.md"] {
        fs::write(file(name), name).unwrap();
    }
    let output =
        run("Pack the program", folder.path(), &[("GITHUB_REF_NAME", "v1.2.3"), ("TARGET", "linux-arm64")]);
    assert!(output.status.success(), "{output:?}");
    let name = "solar-controller-1.2.3-linux-arm64";
    let archive = format!("{name}.tar.gz");
    let list = Command::new("tar").arg("-tzf").arg(file("dist").join(&archive)).output().unwrap();
    let mut packed: Vec<String> = String::from_utf8(list.stdout).unwrap().lines().map(Into::into).collect();
    packed.sort();
    let expected = ["", "LICENSE", "README.md", "solar-controller"].map(|file| format!("{name}/{file}"));
    assert_eq!(packed, expected);
    let sum = fs::read_to_string(file("dist").join(format!("{archive}.sha256"))).unwrap();
    assert!(sum.len() > 64 && sum.trim_end().ends_with(&archive), "{sum}");
}

#[test]
fn all_published_names_come_from_the_repository_of_the_workflow() {
    let folder = tempfile::tempdir().unwrap();
    let repository = ("GITHUB_REPOSITORY", "Acme/Solar");
    assert!(
        run(
            "Derive the names",
            folder.path(),
            &[repository, ("GITHUB_OUTPUT", "names"), ("GITHUB_REF_NAME", "v1.2.3")]
        )
        .status
        .success()
    );
    let names = fs::read_to_string(folder.path().join("names")).unwrap();
    assert_eq!(names, "image=ghcr.io/acme/solar\ncharts=ghcr.io/acme/solar/charts\nversion=1.2.3\n");

    let values = "deploy/helm/solar-controller/values.yaml";
    fs::create_dir_all(folder.path().join(values).parent().unwrap()).unwrap();
    fs::copy(root().join(values), folder.path().join(values)).unwrap();
    let variables = [
        repository,
        ("IMAGE", "ghcr.io/acme/solar"),
        ("GITHUB_SERVER_URL", "https://git.example.com"),
        ("GITHUB_REF_NAME", "v1.2.3"),
    ];
    assert!(run("Point the chart at the image and the runbooks", folder.path(), &variables).status.success());
    let values: Value =
        serde_saphyr::from_str(&fs::read_to_string(folder.path().join(values)).unwrap()).unwrap();
    assert_eq!(values["image"]["repository"], "ghcr.io/acme/solar");
    assert_eq!(values["metrics"]["runbookBaseURL"], "https://git.example.com/Acme/Solar/blob/v1.2.3/docs");
}

#[test]
fn both_images_are_published_for_both_architectures_under_the_names_that_the_programs_know() {
    let folder = tempfile::tempdir().unwrap();
    for file in ["controller/a", "controller/b", "pipeline/c", "pipeline/d"] {
        let file = folder.path().join("digests").join(file);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, "").unwrap();
    }
    let echo = r#"() { [ "$3" = inspect ] && echo sha256:all || echo "$@"; }"#;
    let variables = [
        ("BASH_FUNC_docker%%", echo),
        ("BASH_FUNC_cosign%%", echo),
        ("IMAGE", "r/s"),
        ("GITHUB_REF_NAME", "v1"),
    ];
    let expected = "buildx imagetools create -t r/s:1 r/s@sha256:a r/s@sha256:b\nsign --yes --recursive r/s@sha256:all\n\
                    buildx imagetools create -t r/s/pipeline:1 r/s/pipeline@sha256:c r/s/pipeline@sha256:d\n\
                    sign --yes --recursive r/s/pipeline@sha256:all\n";
    assert_eq!(
        String::from_utf8(run("Publish and sign the images", folder.path(), &variables).stdout).unwrap(),
        expected
    );
    let builds: Vec<_> =
        steps().iter().map(Value::to_string).filter(|it| it.contains("SOLAR_BUILD_COMMIT")).collect();
    let names = [
        "outputs.image }}:${{ needs.names.outputs.version",
        "outputs.image }}/pipeline:${{ needs.names.outputs.version",
    ];
    assert!(
        builds.len() == 2 && builds.iter().all(|it| names.iter().all(|name| it.contains(name))),
        "{builds:?}"
    );
}

#[test]
fn actionlint_passes_all_workflows() {
    let Some(actionlint) = test_bed::tool("actionlint") else { return };
    for folder in [".github/workflows", "examples/repository/.github/workflows"] {
        let files = fs::read_dir(root().join(folder)).unwrap().map(|it| it.unwrap().path());
        let output = Command::new(&actionlint).args(files).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stdout));
    }
}

#[test]
fn make_image_builds_one_image_for_several_platforms() {
    let folder = tempfile::tempdir().unwrap();
    let both = "--platform linux/amd64,linux/arm64";
    for (tool, parts) in [
        ("docker", ["buildx build", both, "--push"]),
        ("podman", ["--manifest", both, "manifest push --all"]),
    ] {
        let tool = folder.path().join(tool);
        std::os::unix::fs::symlink("/bin/echo", &tool).unwrap();
        let mut make = Command::new("make");
        make.args(["--silent", "image", "IMAGE=r.example/c:1", "PLATFORM=linux/amd64,linux/arm64"]);
        let output =
            make.arg(format!("CONTAINER_TOOL={}", tool.display())).current_dir(root()).output().unwrap();
        let said = String::from_utf8(output.stdout).unwrap();
        assert!(output.status.success() && parts.iter().all(|it| said.contains(it)), "{said}");
    }
}

#[test]
fn make_image_only_pushes_to_a_registry_that_the_user_names() {
    for (image, is_pushed) in [
        ("registry.example.com/platform/solar-controller:1", true),
        ("localhost:5000/solar-controller", true),
        ("acme/solar-controller:1.0", false),
        ("solar-controller", false),
        ("", false),
    ] {
        let mut make = Command::new("make");
        make.args([
            "--silent",
            "--no-print-directory",
            "image",
            "CONTAINER_TOOL=echo",
            "SOLAR_BUILD_COMMIT=0123abcd",
            &format!("IMAGE={image}"),
        ]);
        let output = make.current_dir(root()).output().unwrap();
        let commands = format!(
            "build --file deploy/Dockerfile --platform linux/amd64 --build-arg SOLAR_BUILD_COMMIT=0123abcd --tag {image} .\npush {image}\n"
        );
        let expected = (is_pushed, if is_pushed { commands } else { String::new() });
        assert_eq!((output.status.success(), String::from_utf8(output.stdout).unwrap()), expected, "{image}");
    }
}

#[test]
fn make_image_never_pushes_the_controller_as_the_image_for_pipelines() {
    let make = |tool: &str| {
        let mut make = Command::new("make");
        make.args([
            "--silent",
            "image",
            "STAGE=pipeline",
            "IMAGE=registry.example.com/tools:1",
            "CARGO=false",
            tool,
        ]);
        let output = make.current_dir(root()).output().unwrap();
        (output.status.success(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
    };
    let (is_pushed, said) = make("CONTAINER_TOOL=echo");
    assert!(is_pushed && said.contains(" --target pipeline "), "{said}");
    let (is_pushed, said) = make("CONTAINER_TOOL=crane");
    assert!(!is_pushed && said.contains("needs docker or podman"), "{said}");

    let dockerfile = fs::read_to_string(root().join("deploy/Dockerfile")).unwrap();
    let (earlier, last) = dockerfile.rsplit_once("\nFROM ").unwrap();
    assert!(earlier.contains(" AS pipeline\n") && last.contains("distroless"), "{dockerfile}");
}
