//! Folders with Chart.yaml, and values files.

use serde_json::{Value, json};
use test_support::repository::{config_map, release};

use super::{Team, objects, version};
use crate::cli::text;

#[test]
fn a_chart_gives_the_objects_of_helm_template_with_its_dependencies_and_without_ignored_files() {
    let Some(team) = Team::new() else { return };
    team.chart("../remote", "remote", "");
    team.output("helm", &["package", "../remote", "--destination", ".."]);
    let repository = format!("oci://{}/others", team.registry);
    team.output(
        "helm",
        &[
            "push",
            "../remote-1.0.0.tgz",
            &repository,
            "--plain-http",
            "--username=solar",
            "--password=solar-dev",
        ],
    );
    team.chart("lib/inner", "inner", "");
    team.write("lib/common/charts/inner-1.0.0.tgz", "an outdated archive");
    team.chart(
        "lib/common",
        "common",
        "dependencies: [{name: inner, version: 1.x, repository: 'file://../inner'}]",
    );
    let dependencies = format!(
        "dependencies:
- {{name: common, version: 1.0.0, repository: 'file://../../lib/common'}}
- {{name: remote, version: 1.x, repository: '{repository}'}}"
    );
    team.chart("apps/store", "Shop", &dependencies);
    team.write(
        "apps/store/Chart.lock",
        format!("dependencies: [{{name: remote, version: 1.0.0, repository: '{repository}'}}]"),
    );
    team.output("mkdir", &["apps/store/charts"]);
    team.output("cp", &["../remote-1.0.0.tgz", "apps/store/charts"]);
    team.write(".gitignore", "remote-*.tgz\nlocal.yaml\n");
    team.write("apps/store/.helmignore", "draft.yaml\n");
    for ignored in ["local", "draft"] {
        team.write(&format!("apps/store/templates/{ignored}.yaml"), config_map(ignored, ""));
    }
    team.write("shared/linked.yaml", config_map("linked", ""));
    team.link("apps/store/templates/linked.yaml", "../../../shared/linked.yaml");
    team.name("shop", "apps/store", json!({}));
    team.commit("Begin");

    let (built, _) = team.build();
    assert_eq!(built[0]["spec"]["chart"]["url"], format!("oci://{}/charts/fleet/shop/shop", team.registry));
    assert_eq!(built[0]["spec"]["uniqueName"], "shop");
    let rendered = team.render(&built[0], &json!({})).unwrap();
    let names: Vec<_> = rendered.iter().map(|it| it["metadata"]["name"].as_str().unwrap()).collect();
    assert_eq!(names, ["Shop", "common", "inner", "linked", "remote"]);
    assert_eq!(
        team.git(&["status", "--porcelain", "--ignored"]).lines().count(),
        2,
        "the checkout has changed"
    );

    team.output("rm", &["-r", "apps/store/charts"]);
    assert_eq!(team.build().0, built, "the login and --plain-http reach the dependency");
}

#[test]
fn a_dependency_is_fetched_from_its_repository_in_the_version_of_chart_lock() {
    let Some(team) = Team::new() else { return };
    team.chart("../remote", "remote", "");
    team.write("../remote/templates/map.yaml", config_map("remote", "version: {{ .Chart.Version | quote }}"));
    for version in ["1.0.0", "1.1.0"] {
        team.output("helm", &["package", "../remote", "--version", version, "--destination", "../served"]);
    }
    team.output("helm", &["repo", "index", "../served"]);
    let repository = format!("http://{}", serve(team.outside.path().join("served")));
    team.chart(
        "app",
        "app",
        &format!("dependencies: [{{name: remote, version: 1.x, repository: '{repository}'}}]"),
    );
    team.name("app", "app", json!({}));
    let refused = team.try_build(&["-f", "fleet"]);
    assert!(
        text(&refused.stderr).contains("app/Chart.yaml: the dependency remote: \"1.x\" is a range"),
        "{refused:?}"
    );

    team.write(
        "app/Chart.lock",
        format!("dependencies: [{{name: remote, version: 1.0.0, repository: '{repository}'}}]"),
    );
    team.output("helm", &["repo", "add", "needed", &repository]);
    team.output("cp", &["-r", "../served", "../gone"]);
    team.output(
        "helm",
        &["repo", "add", "gone", &format!("http://{}", serve(team.outside.path().join("gone")))],
    );
    team.output("rm", &["-r", "../gone"]);
    let rendered = team.render(&team.build().0[0], &json!({})).unwrap();
    assert_eq!(rendered[1]["data"]["version"], "1.0.0");
}

/// Serves the files in `folder` until the test process ends, and returns the address.
#[allow(clippy::disallowed_methods, reason = "Helm runs in real time")]
pub fn serve(folder: std::path::PathBuf) -> String {
    use std::io::{BufRead as _, BufReader, Write as _};
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let head: Vec<_> = BufReader::new(&stream)
                .lines()
                .map_while(Result::ok)
                .take_while(|it| !it.is_empty())
                .collect();
            let path = head.first().and_then(|it| it.split(' ').nth(1)).unwrap_or_default();
            let file = std::fs::read(folder.join(path.trim_start_matches('/')));
            let (status, body) = file.map_or((404, Vec::new()), |body| (200, body));
            let head =
                format!("HTTP/1.1 {status} -\r\nContent-Length: {}\r\nConnection: close\r\n\r\n", body.len());
            let _ = stream.write_all(&[head.as_bytes(), &body].concat());
        }
    });
    address
}

#[test]
fn only_the_content_decides_the_version_and_a_second_run_uploads_nothing() {
    let Some(team) = Team::new() else { return };
    team.chart("one/chart", "chart", "");
    team.write("one/plain/a.yaml", config_map("a", "") + "---\n" + &config_map("b", ""));
    let name =
        |folder: &str| ["chart", "plain"].map(|it| team.name(it, &format!("{folder}/{it}"), json!({})));
    name("one");
    let charts = |(built, said): (Vec<Value>, String), pushed: usize| {
        assert!(said.contains(&format!("Built 2 charts, and pushed {pushed} ")), "{said}");
        built.iter().map(|it| it["spec"].clone()).collect::<Vec<_>>()
    };
    let first = charts(team.build(), 2);

    team.output("mv", &["one", "two"]);
    team.output("touch", &["-d", "2001-01-01", "two/chart/Chart.yaml"]);
    team.output("chmod", &["755", "two/chart/templates/map.yaml"]);
    team.write(
        "two/plain/a.yaml",
        format!("\u{feff}# A comment.\n{}", config_map("b", "")).replace('\n', "\r\n"),
    );
    team.write(
        "two/plain/sub/z.json",
        json!({ "kind": "ConfigMap", "apiVersion": "v1", "metadata": { "name": "a" }, "data": {} })
            .to_string(),
    );
    name("two");
    assert_eq!(charts(team.build(), 0), first);

    team.write("two/chart/release.yaml", release("other", json!({ "chart": { "url": "file://." } })));
    assert_eq!(charts(team.build(), 0), first, "a Release is no part of its chart");

    team.write("two/chart/values.yaml", "a: 1");
    let changed = charts(team.build(), 1);
    assert!(changed[0] != first[0] && changed[1] == first[1], "{changed:?}");
}

#[test]
fn a_tag_with_another_content_is_an_error_and_never_moves() {
    let Some(team) = Team::new() else { return };
    team.chart("app", "app", "");
    team.name("app", "app", json!({}));
    let built = team.build().0.remove(0);
    let replace = |with: &str| {
        team.output("helm", &["package", with, "--version", version(&built), "--destination", "../forged"]);
        let (archive, to) = (
            format!("../forged/app-{}.tgz", version(&built)),
            format!("oci://{}/charts/fleet/app", team.registry),
        );
        team.output(
            "helm",
            &["push", &archive, &to, "--plain-http", "--username=solar", "--password=solar-dev"],
        );
    };
    team.chart("../other", "app", "");
    team.write("../other/templates/map.yaml", config_map("forged", ""));
    replace("../other");
    let ran = team.try_build(&["-f", "fleet"]);
    assert!(
        ran.stdout.is_empty() && text(&ran.stderr).contains("has another content than its name says"),
        "{ran:?}"
    );
    assert_eq!(team.render(&built, &json!({})).unwrap()[0]["metadata"]["name"], "forged");
}

#[test]
fn values_files_as_people_save_them_give_what_helm_gives() {
    let Some(team) = Team::new() else { return };
    team.chart("app", "app", "");
    team.write("app/values.yaml", "kept: 1\nremoved: 1\n");
    let files = [
        "# Only a comment.\n",
        "",
        "\u{feff}base: &base {a: 1, b: [1, 2]}\r\nother:\r\n  <<: *base\r\n  b: [3]\r\ntext: |\r\n  one\r\n  two\r\n",
        "---\nremoved: null\nbase: {c: yes, d: 010, e: '1.10', f: 1.10, g: 2001-01-01}\n",
        "{\"json\": {\"a\": 1e3}}",
    ];
    let paths: Vec<_> = (0..files.len()).map(|at| format!("values/{at}.yaml")).collect();
    paths.iter().zip(files).for_each(|(path, content)| team.write(&format!("fleet/{path}"), content));
    team.write("../last.yaml", "base: {a: 2}");
    let chart = json!({ "url": "oci://registry.example/app", "version": "1.x" });
    team.write(
        "fleet/app.yaml",
        release("app", json!({ "chart": chart, "valuesFiles": paths, "values": { "base": { "a": 2 } } })),
    );

    let (built, _) = team.build();
    let [built] = &built[..] else { panic!("a values file was printed: {built:?}") };
    assert_eq!((&built["spec"]["chart"], &built["spec"]["uniqueName"]), (&chart, &Value::Null));
    team.write("../merged.json", built["spec"]["values"].to_string());
    let all = paths
        .iter()
        .map(|path| format!("fleet/{path}"))
        .chain(["../last.yaml".to_owned()])
        .collect::<Vec<_>>()
        .join(",");
    let [ours, theirs] = ["../merged.json", &all]
        .map(|files| objects(&team.output("helm", &["template", "app", "--values", files])));
    assert_eq!(ours, theirs);
    assert!(ours[0]["data"]["values"].as_str().unwrap().contains(r#""text":"one\ntwo\n""#), "{ours:?}");
}
