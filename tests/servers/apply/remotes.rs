//! Jobs in clones of their own, while the remote's branch moves.

use std::net::TcpListener;

use super::team::{APPLY, Ended, Team};

/// Returns a team whose repository is the remote, after its first commit.
fn begin(case: &str) -> Option<Team> {
    let mut team = Team::new(case)?;
    team.repository.git(&["remote", "remove", "origin"]);
    team.push(1);
    team.clone_as("first", &[]);
    team.job("first", APPLY).writes(&["web"]);
    Some(team)
}

impl Team {
    /// Commits a new value of `web`.
    fn push(&self, value: u8) -> String {
        self.release("web", &format!("values: {{a: {value}}}"));
        self.repository.commit("Change")
    }

    /// Makes a clone with a detached HEAD, as CI systems do.
    fn clone_as(&self, name: &str, flags: &[&str]) {
        let source = format!("file://{}", self.repository.root.display());
        self.repository.git(&[&["clone", &source, &format!("../{name}")], flags].concat());
        self.git_in(name, "checkout --detach");
    }

    fn git_in(&self, clone: &str, line: &str) -> String {
        let folder = format!("../{clone}");
        self.repository.git(&["-C", &folder].into_iter().chain(line.split(' ')).collect::<Vec<_>>())
    }

    fn job(&mut self, clone: &str, line: &str) -> Ended {
        let remote = self.repository.root.clone();
        self.repository.root.set_file_name(clone);
        let ended = self.run(line);
        self.repository.root = remote;
        ended
    }
}

#[test]
fn an_overtaken_job_succeeds_and_is_followed_without_a_change_of_its_refs() {
    let Some(mut team) = begin("overtaken") else { return };
    team.push(2);
    team.repository.git(&["branch", "merged"]);
    for (name, flags) in [("slow", &[][..]), ("shallow", &["--depth=1"]), ("follow", &[])] {
        team.clone_as(name, flags);
    }
    team.push(3);
    team.clone_as("fast", &["--depth=1"]);
    team.job("fast", APPLY).writes(&["web"]);
    for name in ["slow", "shallow"] {
        let refs = team.git_in(name, "show-ref --head");
        team.job(name, APPLY).gives(0, &["later commit"]).omits("warning").writes_nothing();
        assert_eq!(team.git_in(name, "show-ref --head"), refs);
    }
    team.job("follow", "wait --timeout 0").gives(3, &["It was applied with commit"]);
}

#[test]
fn a_clone_from_before_a_revert_fetches_it_and_fails() {
    let Some(mut team) = begin("old-clone") else { return };
    team.repository.write("a.txt", "new");
    team.repository.commit("Change");
    team.clone_as("old", &[]);
    team.job("old", APPLY).gives(0, &[]);
    team.repository.git(&["revert", "--no-edit", "HEAD"]);
    team.clone_as("new", &[]);
    team.job("new", APPLY).gives(0, &[]);
    team.job("old", "wait --timeout 0").gives(1, &["reverted"]);
}

#[test]
fn a_reset_branch_is_refused_although_the_clone_and_other_refs_keep_the_commit() {
    for branch in ["main", "production"] {
        let Some(mut team) = begin(&format!("reset-{branch}")) else { return };
        let bad = team.push(2);
        team.repository.git(&["branch", "production"]);
        team.repository.git(&["tag", "v2"]);
        team.clone_as("runner", &[]);
        team.job("runner", APPLY).writes(&["web"]);
        team.repository.git(&["update-ref", &format!("refs/heads/{branch}"), &format!("{bad}~")]);
        team.git_in("runner", "checkout HEAD~");
        team.job("runner", APPLY).is_refused(&["was reset", "--allow-other-history"]);
        team.job("runner", "wait --timeout 0").gives(1, &["after a reset"]);
        team.git_in("runner", "fetch");
        team.git_in("runner", "remote set-url origin /no/such/folder");
        team.job("runner", APPLY).is_refused(&["cannot be asked", "was reset"]);
        team.job("runner", &format!("{APPLY} --allow-other-history")).writes(&["web"]);
    }
}

#[test]
fn a_commit_that_its_branch_has_lost_is_not_applied_but_an_unpushed_one_is() {
    let Some(mut team) = begin("dropped") else { return };
    team.push(2);
    team.clone_as("slow", &[]);
    team.repository.git(&["reset", "--hard", "HEAD~"]);
    team.job("slow", APPLY).is_refused(&["no longer on its branch"]);
    team.git_in("slow", "commit --amend --message=Local");
    team.job("slow", APPLY).writes(&["web"]);
}

#[test]
fn a_repeated_job_does_not_bring_a_discarded_commit_back() {
    let Some(mut team) = begin("discarded") else { return };
    let bad = team.push(2);
    team.clone_as("runner", &[]);
    team.clone_as("shallow", &["--depth=1"]);
    team.job("runner", APPLY).writes(&["web"]);
    team.repository.git(&["reset", "--hard", "HEAD~"]);
    team.job("first", &format!("{APPLY} --allow-other-history")).writes(&["web"]);
    team.git_in("runner", "fetch");
    for name in ["runner", "shallow"] {
        team.job(name, APPLY).is_refused(&["no longer on its branch"]);
    }

    // The team takes the reset back.
    team.repository.git(&["reset", "--hard", &bad]);
    team.job("runner", APPLY).writes(&["web"]);
}

#[test]
fn a_silent_remote_delays_a_job_and_its_login_stays_secret() {
    let Some(mut team) = begin("silent") else { return };
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    team.push(2);
    team.clone_as("runner", &[]);
    team.job("runner", APPLY).writes(&["web"]);
    team.git_in("runner", "checkout HEAD~");
    team.git_in("runner", "config protocol.http.allow always");
    team.git_in(
        "runner",
        &format!("remote set-url origin http://ci:hunter@{}/fleet", silent.local_addr().unwrap()),
    );
    team.job("runner", APPLY).gives(0, &["has not finished", "later commit"]).omits("hunter");
    drop(silent);
    team.job("runner", APPLY).gives(0, &["cannot be asked", "later commit"]).omits("hunter");
}

#[test]
fn a_commit_fails_while_its_files_are_as_before_whatever_the_messages_say() {
    let Some(team) = Team::new("request") else { return };
    let merge = |file: &str, text: &str, message: &str| {
        team.repository.git(&["checkout", "-B", "topic"]);
        team.repository.write(file, text);
        team.repository.commit(message);
        team.repository.git(&["checkout", "main"]);
        team.repository.git(&["merge", "--no-ff", "topic", "-m", "Merge"]);
        team.repository.git(&["rev-parse", "HEAD"])
    };
    team.push(1);
    merge("a.txt", "old", "Add");
    team.apply("").gives(0, &[]);
    let change = merge("a.txt", "new", "Change");
    for (file, text, message, is_reverted) in [
        ("a.txt", "old", "Tidy up".to_owned(), true),
        ("a.txt", "new", "Tidy up again".to_owned(), false),
        ("b.txt", "", format!("Revert\n\nThis reverts commit {change}."), false),
    ] {
        merge(file, text, &message);
        team.apply("").gives(0, &[]);
        let ended = team.run(&format!("wait --timeout 0 --commit {change}"));
        if is_reverted {
            ended.gives(1, &["reverted"]);
        } else {
            ended.omits("reverted");
        }
    }
}
