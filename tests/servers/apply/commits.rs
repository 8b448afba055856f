//! Which checkouts may follow the recorded commit.

use test_support::repository::config_map;

use super::team::{TARGET, Team, manifest};

/// Returns a team that has applied two commits. The second changes `web`, and adds `db`.
fn after_two_commits(case: &str) -> Option<Team> {
    let team = Team::new(case)?;
    team.release("web", "values: {a: 1}");
    team.merge().gives(0, &[]);
    team.release("web", "values: {a: 2}");
    team.release("db", "");
    team.merge().gives(0, &[]);
    Some(team)
}

#[test]
fn an_old_job_writes_nothing_and_succeeds() {
    let Some(team) = after_two_commits("old") else { return };
    let later = team.repository.git(&["rev-parse", "--short=7", "HEAD"]);
    team.repository.git(&["checkout", "HEAD~"]);
    for flags in ["", "--overwrite"] {
        team.apply(flags).gives(0, &["later commit", later.trim()]).writes_nothing();
    }
}

#[test]
fn a_rewritten_history_needs_its_flag_once_and_a_shallow_clone_is_told_to_fetch() {
    let Some(mut team) = after_two_commits("history") else { return };
    team.repository.git(&["reset", "--hard", "HEAD~"]);
    team.release("web", "values: {a: 3}");
    team.merge().is_refused(&["--allow-other-history"]);
    team.apply("--allow-other-history").writes(&["web", "db"]);

    team.release("web", "values: {a: 4}");
    team.repository.commit("Go on");
    let source = format!("file://{}", team.repository.root.display());
    team.repository.git(&["clone", "--depth=1", &source, "../shallow"]);
    team.repository.root.set_file_name("shallow");
    team.repository.git(&["remote", "set-url", "origin", "git@git.test:team/fleet"]);
    team.apply("").is_refused(&["git fetch --unshallow"]);
    team.repository.git(&["fetch", "--unshallow", &source]);
    team.apply("").writes(&["web"]);
}

#[test]
fn files_outside_a_commit_need_a_flag_only_once_the_set_has_a_commit() {
    let Some(team) = Team::new("dirty") else { return };
    let without_git = |flags| {
        team.repository.output("mv", &[".git", "../hidden"]);
        let ended = team.apply(flags);
        team.repository.output("mv", &["../hidden", ".git"]);
        ended
    };
    team.repository.git(&["remote", "remove", "origin"]);
    team.release("web", "values: {a: 1}");
    without_git("").writes(&["web"]);
    team.repository.commit("Begin");
    team.release("web", "values: {a: 2}");
    team.apply("").writes(&["web"]);
    team.merge().writes(&[]);

    team.repository.write("plan.md", "Jobs leave such files behind.");
    team.apply("").writes(&[]);
    team.release("db", "");
    team.apply("").is_refused(&["fleet/db.yaml", "--allow-dirty"]);
    team.remove("db");
    team.release("web", "values: {a: 3}");
    team.apply("").is_refused(&["uncommitted", "--allow-dirty"]);
    without_git("").is_refused(&["no git checkout", "--allow-dirty"]);
    without_git("--allow-dirty").writes(&["web"]);
    team.apply("").is_refused(&["--allow-dirty"]);
}

#[test]
fn only_a_file_that_the_build_depends_on_is_uncommitted() {
    let Some(team) = Team::new("unread") else { return };
    let (repository, flags) = (&team.repository, team.push_flags());
    for (path, text) in [
        ("lib/values.yaml", "a: 1\n".to_owned()),
        ("lib/other.yaml", "a: 2\n".to_owned()),
        ("lib/README.md", String::new()),
    ] {
        repository.write(&format!("../{path}"), text);
    }
    for line in ["init", "add .", "commit --message=Begin"] {
        repository.git(&["-C", "../lib"].into_iter().chain(line.split(' ')).collect::<Vec<_>>());
    }
    repository.git(&["submodule", "add", repository.outside.path().join("lib").to_str().unwrap()]);
    for path in ["plain/a.yaml", "plain/b.yaml", "built/listed.yaml", "built/unlisted.yaml", "shared/a.yaml"]
    {
        repository.write(path, config_map(&path.replace('/', "-"), ""));
    }
    for path in ["fleet/README.md", "plain/README.md", "tools/setup.sh"] {
        repository.write(path, "Text\n");
    }
    repository.write("built/kustomization.yaml", "resources: [listed.yaml]\r\n");
    repository.write("chart/Chart.yaml", "{apiVersion: v2, name: chart, version: 1.0.0}");
    repository.link("chart/templates/a.yaml", "../../shared/a.yaml");
    repository.link("values.yaml", "lib/values.yaml");
    for name in ["plain", "built"] {
        team.write("Release", name, &format!("chart: {{url: 'file://../{name}'}}"));
    }
    team.write("Release", "chart", "chart: {url: 'file://../chart'}, valuesFiles: [../values.yaml]");
    repository.commit("Begin");
    repository.write(".gitattributes", "kustomization.yaml text eol=crlf\n");
    repository.git(&["add", ".gitattributes"]);
    repository.git(&["commit", "--message=Normalize"]);
    team.apply(&flags).gives(0, &["Applied commit"]);

    let unread =
        "for it in */README.md tools/setup.sh built/unlisted.yaml lib/other.yaml; do echo >>$it; done
                  rm fleet/README.md; chmod +x plain/a.yaml; touch built/kustomization.yaml built/new.txt";
    repository.output("sh", &["-ec", unread]);
    team.apply(&flags).gives(0, &["Applied commit"]);
    for (edit, file) in [
        ("echo >>", "built/listed.yaml"),
        ("echo >>", "shared/a.yaml"),
        ("echo >>", "lib/values.yaml"),
        ("echo >", "chart/notes.txt"),
        ("rm", "plain/b.yaml"),
        ("rm", "fleet/plain.yaml"),
        ("rm", "chart/templates/a.yaml"),
        ("ln -sf shared/a.yaml", "values.yaml"),
    ] {
        repository
            .output("sh", &["-ec", &format!("[ ! -e {file} ] || cp -P {file} ../saved; {edit} {file}")]);
        team.apply(&flags).is_refused(&[&format!("but {file} has uncommitted changes")]);
        repository
            .output("sh", &["-c", &format!("rm -f {file}; mv ../saved {file}; mkdir -p chart/templates")]);
    }
    // Any tracked file may have gone into a generated one.
    repository.write(".git/info/exclude", "made.yaml");
    repository.write("made.yaml", manifest("Target", "edge", TARGET));
    team.run("apply -f made.yaml").is_refused(&["has uncommitted changes"]);
}

#[test]
fn one_apply_by_hand_from_a_branch_does_not_jam_the_pipeline() {
    let Some(team) = after_two_commits("hand") else { return };
    team.repository.git(&["checkout", "-b", "urgent"]);
    team.release("web", "values: {a: fix}");
    team.repository.commit("Fix");
    team.run("apply -f fleet/web.yaml").writes(&["web"]);
    team.repository.git(&["checkout", "main"]);
    team.merge().writes(&["web"]).gives(0, &["warning", "by hand"]);
    assert_eq!(team.spec("web")["values"]["a"], 2);
}
