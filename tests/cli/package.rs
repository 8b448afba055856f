//! `package`: commands for kpt packages in local folders.

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::Path;
use std::process::{Output, Stdio};

use tempfile::TempDir;
use test_bed::function_server::{Health, Server};

use super::{program, text};

const SERVICE: &str = "apiVersion: v1\nkind: Service\nmetadata:\n  name: web # the server\n";

/// Creates a package with these functions, given as YAML.
fn package(functions: &str) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    let shop = folder.path().join("shop");
    fs::create_dir_all(shop.join("sub/empty")).unwrap();
    let kptfile = format!(
        "apiVersion: kpt.dev/v1\nkind: Kptfile\nmetadata:\n  name: shop\npipeline:\n  mutators: # what happens\n{functions}"
    );
    fs::write(shop.join("Kptfile"), kptfile).unwrap();
    fs::write(shop.join("service.yaml"), SERVICE).unwrap();
    fs::write(shop.join("sub/picture.png"), [0, 159, 146, 150]).unwrap();
    fs::set_permissions(shop.join("service.yaml"), fs::Permissions::from_mode(0o640)).unwrap();
    folder
}

const LABELS: &str = "    - image: set-labels:latest\n      configMap: {tier: web}\n";
const FAILS: &str = "    - image: starlark:latest\n      configMap: {source: fail('no way')}\n";

/// Runs `package` with these arguments in a folder.
fn run(folder: &TempDir, arguments: &[&str]) -> Output {
    program().arg("package").args(arguments).current_dir(folder.path()).output().unwrap()
}

fn files(folder: &Path) -> BTreeMap<String, Vec<u8>> {
    let mut files = BTreeMap::new();
    let mut folders = vec![folder.to_owned()];
    while let Some(inner) = folders.pop() {
        for entry in fs::read_dir(inner).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                folders.push(path);
            } else {
                let name = path.strip_prefix(folder).unwrap().to_str().unwrap().to_owned();
                files.insert(name, fs::read(path).unwrap());
            }
        }
    }
    files
}

#[test]
fn render_changes_the_package_and_prints_the_steps() {
    let folder = package(LABELS);
    let shop = folder.path().join("shop");
    let check = run(&folder, &["render", "shop", "--check"]);
    assert_eq!(check.status.code(), Some(1));
    assert_eq!(text(&check.stdout), "would change Kptfile\nwould change service.yaml\n");
    assert_eq!(fs::read_to_string(shop.join("service.yaml")).unwrap(), SERVICE);

    let ran = run(&folder, &["render", "shop", "--results", "results.yaml"]);
    let said = text(&ran.stderr);
    assert!(ran.status.success(), "{said}");
    for line in [
        "Package \"shop\":\n[RUNNING] \"ghcr.io/kptdev/krm-functions-catalog/set-labels:latest\" on package \"shop\"\n",
        "[PASS] \"ghcr.io/kptdev/krm-functions-catalog/set-labels:latest\" in ",
        "\n  [Results]:\n    [info]: set 3 labels in total\n",
        "\nSuccessfully executed 1 function(s) in 1 package(s).\n",
    ] {
        assert!(said.contains(line), "{said}");
    }
    let service = fs::read_to_string(shop.join("service.yaml")).unwrap();
    assert_eq!(service, format!("{SERVICE}  labels:\n    tier: web\nspec:\n  selector:\n    tier: web\n"));
    let mode = fs::metadata(shop.join("service.yaml")).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o640, "{mode:o}");
    let kptfile = fs::read_to_string(shop.join("Kptfile")).unwrap();
    assert!(kptfile.contains("mutators: # what happens") && kptfile.contains("RenderSuccess"), "{kptfile}");
    let results = fs::read_to_string(folder.path().join("results.yaml")).unwrap();
    assert!(results.contains("kind: FunctionResultList") && results.contains("set 3 labels"), "{results}");
    // No temporary file is left.
    assert_eq!(files(&shop).len(), 3);
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 2);

    let again = run(&folder, &["render", "shop", "--check"]);
    assert!(again.status.success(), "{}", text(&again.stdout));
}

#[test]
fn render_into_another_folder_does_not_change_the_package() {
    let folder = package(LABELS);
    let shop = folder.path().join("shop");
    symlink("service.yaml", shop.join("link.yaml")).unwrap();
    let before = files(&shop);
    let ran = run(&folder, &["render", "shop", "--output", "out/shop"]);
    assert!(ran.status.success(), "{}", text(&ran.stderr));
    assert_eq!(files(&shop), before);
    let out = folder.path().join("out/shop");
    assert_eq!(fs::read_link(out.join("link.yaml")).unwrap(), Path::new("service.yaml"));
    assert!(out.join("sub/empty").is_dir());
    let ran = run(&folder, &["render", "shop"]);
    assert!(ran.status.success(), "{}", text(&ran.stderr));
    assert_eq!(files(&out), files(&shop));

    for (output, expected) in [
        ("out/shop", "out/shop is not empty: choose a folder that is empty or absent"),
        ("shop/sub/out", "shop/sub/out is inside the package: choose a folder outside of it"),
    ] {
        let ran = run(&folder, &["render", "shop", "--output", output]);
        assert_eq!((ran.status.code(), text(&ran.stderr)), (Some(1), format!("error: {expected}\n")));
    }
}

#[test]
fn an_edit_during_a_render_is_not_overwritten() {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let server = runtime.block_on(Server::start(Health::Serving));
    let folder = package(&format!("{LABELS}    - image: example.com/echo:v1\n"));
    let service = folder.path().join("shop/service.yaml");
    let edited = SERVICE.replace("web", "edited");
    for output in [&[][..], &["--output", "out"]] {
        fs::write(&service, SERVICE).unwrap();
        // The second function cannot answer as long as the test holds this lock.
        let lock = server.requests.lock().unwrap();
        let mut command = program();
        command
            .args(["package", "render", "shop", "--function-runner-address", &server.address])
            .args(output);
        let mut child = command.current_dir(folder.path()).stderr(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(child.stderr.take().unwrap()).lines().map(Result::unwrap);
        assert!(lines.any(|line| line.starts_with("[RUNNING] \"example.com/echo:v1\"")));
        fs::write(&service, &edited).unwrap();
        drop(lock);
        let expected =
            "error: service.yaml has changed while the functions ran, so nothing is written: render again";
        assert_eq!(lines.last().as_deref(), Some(expected));
        assert_eq!(child.wait().unwrap().code(), Some(1));
        assert_eq!(fs::read_to_string(&service).unwrap(), edited);
        assert!(!folder.path().join("out").exists());
    }
}

#[test]
fn results_that_are_probably_not_wanted_cause_a_warning() {
    for (function, expected) in [
        (
            "set-namespace:latest\n      configMap: {name: x}\n",
            "set-namespace:latest reports an error, but has not failed",
        ),
        (
            "ensure-name-substring:latest\n      configMap: {prepend: x}\n",
            "warning: a function has moved the Kptfile",
        ),
    ] {
        let ran = run(&package(&format!("    - image: {function}")), &["render", "shop"]);
        assert!(ran.status.success() && text(&ran.stderr).contains(expected), "{}", text(&ran.stderr));
    }
}

#[test]
fn files_without_resources_can_have_any_size() {
    let folder = package(LABELS);
    let archive = fs::File::create(folder.path().join("shop/backup.tar")).unwrap();
    // A sparse file, larger than the memory of any machine.
    archive.set_len(1 << 40).unwrap();
    let ran = run(&folder, &["render", "shop"]);
    assert!(ran.status.success(), "{}", text(&ran.stderr));
    assert_eq!(archive.metadata().unwrap().len(), 1 << 40);
}

#[test]
fn a_failure_prints_one_sentence_and_exits_with_1() {
    let folder = package(&format!("{LABELS}{FAILS}"));
    let ran = run(&folder, &["render", "shop", "--results", "/dev/stdout"]);
    let said = text(&ran.stderr);
    assert_eq!(ran.status.code(), Some(1));
    assert!(said.contains("    [error]: fail: no way\n") && said.contains("\n  Exit code: 1\n"), "{said}");
    let last = said.lines().last().unwrap();
    assert_eq!(last, "error: shop: starlark:latest failed in package `shop`: fail: no way");
    assert!(text(&ran.stdout).contains("exitCode: 1"), "{}", text(&ran.stdout));
    let shop = folder.path().join("shop");
    assert_eq!(fs::read_to_string(shop.join("service.yaml")).unwrap(), SERVICE);
    assert!(fs::read_to_string(shop.join("Kptfile")).unwrap().contains("RenderFailed"));

    let ran = run(&folder, &["render", "nowhere"]);
    assert_eq!(ran.status.code(), Some(1));
    assert!(text(&ran.stderr).starts_with("error: cannot read nowhere: "), "{}", text(&ran.stderr));
    fs::remove_file(shop.join("Kptfile")).unwrap();
    let ran = run(&folder, &["render", "shop"]);
    assert_eq!(
        (ran.status.code(), text(&ran.stderr)),
        (Some(1), "error: shop: there is no Kptfile\n".into())
    );
}

#[test]
fn no_file_is_written_through_a_link_out_of_the_package() {
    let program = "    - image: starlark:latest\n      configMap:\n        source: |\n          \
                   items = ctx.resource_list['items']\n          \
                   items[1]['metadata']['annotations']['internal.config.kubernetes.io/path'] = 'link/x.yaml'\n";
    let folder = package(program);
    let outside = folder.path().join("outside");
    fs::create_dir(&outside).unwrap();
    symlink(&outside, folder.path().join("shop/link")).unwrap();
    let ran = run(&folder, &["render", "shop"]);
    let expected = "error: cannot write link/x.yaml, because link is a link or a special file";
    assert_eq!(text(&ran.stderr).lines().last(), Some(expected));
    assert_eq!(fs::read_dir(&outside).unwrap().count(), 0);
    assert_eq!(fs::read_to_string(folder.path().join("shop/service.yaml")).unwrap(), SERVICE);
}

#[test]
fn a_full_disk_changes_no_file() {
    let folder = package(LABELS);
    let shop = folder.path().join("shop");
    let config = format!(
        "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: long\ndata:\n  a: {}\n",
        "x".repeat(5000)
    );
    fs::write(shop.join("long.yaml"), config).unwrap();
    let before = files(&shop);
    // The file size limit is 512 or 1024 bytes, depending on the shell. Without the trap, SIGXFSZ would kill
    // the process.
    let command = format!(
        "trap '' XFSZ; ulimit -f 1; exec {} package render shop",
        env!("CARGO_BIN_EXE_solar-controller")
    );
    let ran =
        std::process::Command::new("sh").args(["-c", &command]).current_dir(folder.path()).output().unwrap();
    assert_eq!(ran.status.code(), Some(1));
    let last = text(&ran.stderr).lines().last().unwrap_or_default().to_owned();
    assert!(last.starts_with("error: cannot write ") && last.contains("File too large"), "{last}");
    assert_eq!(files(&shop), before);
}

#[test]
fn upgrade_keeps_local_changes_and_reports_lost_ones() {
    let folder = tempfile::tempdir().unwrap();
    for (version, replicas, image) in
        [("original", 1, "web:1"), ("upstream", 2, "web:2"), ("local", 3, "web:1")]
    {
        let package = folder.path().join(version);
        fs::create_dir(&package).unwrap();
        let kptfile = "apiVersion: kpt.dev/v1\nkind: Kptfile\nmetadata:\n  name: shop\n";
        fs::write(package.join("Kptfile"), kptfile).unwrap();
        let deployment = format!(
            "apiVersion: apps/v1\nkind: Deployment\nmetadata:\n  name: web\nspec:\n  image: {image}\n  \
             replicas: {replicas} # {version}\n"
        );
        fs::write(package.join("web.yaml"), deployment).unwrap();
    }
    let script = folder.path().join("upstream/new.sh");
    fs::write(&script, "#!/bin/sh\n").unwrap();
    fs::set_permissions(&script, fs::Permissions::from_mode(0o750)).unwrap();
    let upgrade = |more: &[&str]| {
        let versions = ["--original", "original", "--upstream", "upstream", "--local", "local"];
        run(&folder, &[&["upgrade"], &versions[..], more].concat())
    };
    let ran = upgrade(&["--output", "merged"]);
    let said = text(&ran.stderr);
    assert!(ran.status.success(), "{said}");
    assert!(
        said.contains("warning: web.yaml: Deployment `web`: the local change of `spec.replicas`"),
        "{said}"
    );
    let merged = fs::read_to_string(folder.path().join("merged/web.yaml")).unwrap();
    assert!(merged.contains("image: web:2\n  replicas: 2"), "{merged}");
    let mode = fs::metadata(folder.path().join("merged/new.sh")).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o750, "{mode:o}");

    let ran = upgrade(&["--output", "other", "--strategy", "fast-forward"]);
    let said = text(&ran.stderr);
    assert_eq!(ran.status.code(), Some(1));
    assert!(said.starts_with("error: local: these files were changed locally: web.yaml"), "{said}");
    assert!(!folder.path().join("other").exists());
    let ran = upgrade(&["--output", "other", "--strategy", "mine"]);
    assert!(ran.status.code() == Some(2) && text(&ran.stderr).contains("resource-merge"));
}

#[test]
fn a_new_package_can_be_rendered() {
    let folder = tempfile::tempdir().unwrap();
    let ran = run(&folder, &["init", "apps/web"]);
    let files = ["Kptfile", "README.md", "package-context.yaml"];
    let expected = files.map(|name| format!("wrote apps/web/{name}\n")).concat();
    assert_eq!((ran.status.code(), text(&ran.stdout)), (Some(0), expected));
    let ran = run(&folder, &["render", "apps/web"]);
    assert!(ran.status.success(), "{}", text(&ran.stderr));
    let ran = run(&folder, &["init", "apps/web"]);
    assert_eq!((ran.status.code(), text(&ran.stdout)), (Some(0), String::new()));
}

#[test]
fn a_function_reads_a_resource_list_from_stdin_and_prints_one() {
    let function = |name: &str, input: &str| {
        let mut command = program();
        command.args(["package", "function", name]);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().unwrap();
        // The process may end before it has read everything.
        let _ = child.stdin.take().unwrap().write_all(input.as_bytes());
        let output = child.wait_with_output().unwrap();
        (output.status.code().unwrap(), text(&output.stdout), text(&output.stderr))
    };
    let list = |config: &str| {
        format!(
            "apiVersion: config.kubernetes.io/v1\nkind: ResourceList\nitems:\n- apiVersion: v1\n  kind: ConfigMap\n  \
             metadata:\n    name: a # b\nfunctionConfig:\n  apiVersion: v1\n  kind: ConfigMap\n  metadata:\n    name: c\n  \
             data:\n    {config}\n"
        )
    };
    let (code, printed, _) = function("set-namespace", &list("namespace: x"));
    assert_eq!(code, 0);
    assert!(printed.contains("    name: a # b\n    namespace: x\n"), "{printed}");
    assert!(printed.contains("results:\n- message: namespace [default] updated to \"x\""), "{printed}");

    let (code, printed, said) = function("starlark", &list("source: fail('no')"));
    assert_eq!((code, &*said), (1, "error: failed to evaluate function: error: function failure\n"));
    assert!(printed.contains("message: 'fail: no'"), "{printed}");

    let (code, printed, said) = function("no-op", "kind: Nothing");
    assert_eq!((code, &*printed), (1, ""));
    assert!(said.starts_with("error: the input is not a ResourceList: "), "{said}");
    let (code, _, said) = function("no-such", "");
    assert!(code == 2 && said.contains("[possible values: apply-replacements, "), "{said}");
}

#[test]
fn functions_that_are_not_built_in_run_in_the_function_runner() {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let server = runtime.block_on(Server::start(Health::Serving));
    let render = |image: &str, address: &str| {
        let folder = package(&format!("{LABELS}    - image: {image}\n"));
        let output = run(&folder, &["render", "shop", "--function-runner-address", address]);
        let said = text(&output.stderr).lines().last().unwrap_or_default().to_owned();
        (said, fs::read_to_string(folder.path().join("shop/service.yaml")).unwrap())
    };
    let (said, service) = render("example.com/echo:v2", &server.address);
    assert_eq!(said, "Successfully executed 2 function(s) in 1 package(s).");
    assert!(service.contains("tier: web"), "{service}");
    {
        let requests = server.requests.lock().unwrap();
        assert_eq!(requests[0].0.image, "example.com/echo:v2");
        let list = String::from_utf8(requests[0].0.resource_list.clone()).unwrap();
        assert!(list.starts_with("apiVersion: config.kubernetes.io/v1\nkind: ResourceList\n"), "{list}");
    }
    for (image, expected) in [
        ("status-5:v1", "status-5:v1 failed in package `shop`: the function runner does not know this image"),
        ("status-13:v1", "status-13:v1 failed in package `shop`: the words of the runner"),
        ("garbage:v1", "garbage:v1 failed in package `shop`: "),
    ] {
        let (said, service) = render(image, &server.address);
        assert!(said.starts_with(&format!("error: shop: {expected}")), "{said}");
        assert_eq!(service, SERVICE, "{image}");
    }
    let address = format!("127.0.0.1:{}", test_bed::free_port());
    let (said, _) = render("echo:v1", &address);
    assert!(
        said.starts_with(&format!("error: shop: echo:v1 is not available: function runner {address}: ")),
        "{said}"
    );
}

#[test]
fn a_function_cannot_overwrite_a_file_that_was_not_read() {
    let source = "ctx.resource_list['items'][1]['metadata']['annotations']['internal.config.kubernetes.io/path'] = 'sub/picture.png'";
    let folder =
        package(&format!("    - image: starlark:latest\n      configMap:\n        source: {source}\n"));
    let ran = run(&folder, &["render", "shop"]);
    assert!(
        !ran.status.success() && text(&ran.stderr).contains("would overwrite `sub/picture.png`"),
        "{ran:?}"
    );
    assert_eq!(files(&folder.path().join("shop"))["sub/picture.png"], [0, 159, 146, 150]);
}

#[test]
fn check_accepts_a_package_that_was_rendered_once() {
    let folder = package("    - image: set-namespace:latest\n      configMap: {namespace: web}\n");
    let succeeds = |more: &[&str]| run(&folder, &[&["render", "shop"], more].concat()).status.success();
    assert_eq!([succeeds(&["--check"]), succeeds(&[]), succeeds(&["--check"])], [false, true, true]);
}
