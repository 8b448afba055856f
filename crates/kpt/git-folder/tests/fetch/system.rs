//! Fetches from a real git server.

use std::fmt::Write;
use std::time::Duration;

use git_folder::{Client, Error, ErrorKind, Folder, Hosts, Limits, Login, Options, Source};
use test_bed::git::GitServer;

fn options(server: &GitServer) -> Options {
    Options { hosts: Hosts::Only(vec![server.host()]), ca_file: Some(server.ca_file()), ..Options::default() }
}

fn source(url: &str, reference: &str, directory: &str) -> Source {
    Source { url: url.into(), reference: reference.into(), directory: directory.into() }
}

fn login(username: &str, password: &str) -> Login {
    Login { username: username.into(), password: password.into() }
}

async fn fetch(server: &GitServer, reference: &str, directory: &str) -> Result<Folder, Error> {
    Client::new(options(server))?.fetch(&source(&server.url(), reference, directory), None).await
}

#[track_caller]
fn assert_fails(result: Result<Folder, Error>, kind: ErrorKind, text: &str) {
    let error = result.map(|folder| folder.commit).unwrap_err();
    assert!(error.kind == kind && error.message.contains(text), "{error:?}");
    assert!(!error.message.contains("s3cret") && !error.message.contains(char::is_control), "{error:?}");
}

/// Returns text that compresses to about half its length.
fn noise(length: usize, mut state: u64) -> String {
    let mut text = String::new();
    while text.len() < length {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        writeln!(text, "{:08x}", state >> 32).unwrap();
    }
    text
}

/// Writes a tree without git's checks. Entries are a mode, a name and an object ID.
fn tree(server: &GitServer, entries: &[(&str, &[u8], &str)]) -> String {
    let mut content = Vec::new();
    for (mode, name, id) in entries {
        content.extend([mode.as_bytes(), b" ", name, b"\0"].concat());
        content.extend((0..40).step_by(2).map(|at| u8::from_str_radix(&id[at..at + 2], 16).unwrap()));
    }
    server.git_with_input(&["hash-object", "-w", "-t", "tree", "--literally", "--stdin"], &content)
}

async fn fetch_tree(server: &GitServer, tree: &str) -> Result<Folder, Error> {
    let commit = server.git(&["commit-tree", "-m", "Tree", tree]);
    server.git(&["update-ref", "refs/heads/tree", &commit]);
    fetch(server, "tree", "").await
}

#[tokio::test]
async fn branches_tags_full_refs_and_commit_ids_resolve_in_both_protocol_versions() {
    let Some(server) = GitServer::start() else { return };
    let first = server.commit(&[("pkg/a", "1")]);
    server.tag("light");
    server.git(&["tag", "--message=Release", "annotated"]);
    server.git(&["branch", "old"]);
    server.git(&["update-ref", "refs/pull/1/head", "HEAD"]);
    let unnamed = server.commit(&[("pkg/a", "2")]);
    let last = server.commit(&[("pkg/a", "3")]);
    server.git(&["update-ref", &format!("refs/heads/{unnamed}"), &last]);
    for _ in 0..2 {
        for (reference, commit, content) in [
            ("", &last, b"3"),
            ("main", &last, b"3"),
            ("old", &first, b"1"),
            ("light", &first, b"1"),
            ("annotated", &first, b"1"),
            ("refs/tags/annotated", &first, b"1"),
            ("refs/pull/1/head", &first, b"1"),
            (&unnamed, &unnamed, b"2"),
        ] {
            let folder = fetch(&server, reference, "pkg").await.unwrap();
            assert_eq!(
                (&folder.commit, &folder.files["a"].content[..]),
                (commit, &content[..]),
                "{reference}"
            );
        }
        assert_fails(fetch(&server, "ligh", "pkg").await, ErrorKind::NotFound, "Ref `ligh` not found");
        assert_fails(fetch(&server, &"1".repeat(40), "pkg").await, ErrorKind::NotFound, "the commit");
        server.use_protocol_v0();
    }
}

#[tokio::test]
async fn the_tag_of_the_nearest_directory_takes_precedence_as_in_kpt() {
    let Some(server) = GitServer::start() else { return };
    for name in ["refs/tags/v1", "refs/heads/v1", "refs/tags/a/v1", "refs/tags/a/b/v1"] {
        let commit = server.commit(&[("a/b/file", name)]);
        server.git(&["update-ref", name, &commit]);
        assert_eq!(fetch(&server, "v1", "/a/b/").await.unwrap().commit, commit, "{name}");
    }
}

#[tokio::test]
async fn the_same_client_sees_a_moved_tag() {
    let Some(server) = GitServer::start() else { return };
    let client = Client::new(options(&server)).unwrap();
    for content in ["old", "new"] {
        let commit = server.commit(&[("pkg/a", content)]);
        server.tag("v1");
        let folder = client.fetch(&source(&server.url(), "v1", "pkg"), None).await.unwrap();
        assert_eq!((folder.commit, &folder.files["a"].content[..]), (commit, content.as_bytes()));
    }
}

#[tokio::test]
async fn files_arrive_exactly_and_links_and_submodules_are_skipped() {
    let Some(server) = GitServer::start() else { return };
    // Git stores similar files as deltas.
    let (long, longer) = (noise(9000, 1), noise(9900, 1));
    let files =
        [("pkg/a", &*long), ("pkg/sub/b", &longer), ("pkg/empty", ""), ("pkg/run", "x"), ("out/c", "y")];
    let first = server.commit(&files);
    server.link("pkg/link", "../out");
    server.git(&["update-index", "--chmod=+x", "pkg/run"]);
    server.git(&["update-index", "--add", "--cacheinfo", "160000", &first, "pkg/sub/module"]);
    server.commit(&[]);

    let folder = fetch(&server, "", "pkg").await.unwrap();
    let found = folder.files.iter().map(|(path, file)| (&**path, &*file.content, file.is_executable));
    let expected: [(_, &[u8], _); 4] = [
        ("a", long.as_bytes(), false),
        ("empty", b"", false),
        ("run", b"x", true),
        ("sub/b", longer.as_bytes(), false),
    ];
    assert!(found.eq(expected));
    assert_eq!(folder.skipped, ["link", "sub/module"]);
    for root in ["", "/", "."] {
        assert_eq!(fetch(&server, "", root).await.unwrap().files.len(), files.len());
    }
    for directory in ["pkg/link", "pkg/sub/module", "pkg/a"] {
        assert_fails(fetch(&server, "", directory).await, ErrorKind::NotFound, "a link or a submodule");
    }
}

#[tokio::test]
async fn a_missing_repository_default_branch_or_directory_is_named() {
    let Some(server) = GitServer::start() else { return };
    assert_fails(fetch(&server, "", "").await, ErrorKind::NotFound, "no default branch");
    server.commit(&[("pkg/a", "1")]);
    assert_fails(fetch(&server, "", "pkg/b").await, ErrorKind::NotFound, "Directory `pkg/b` not found");
    let other = source(&format!("https://{}/other.git", server.host()), "", "");
    let result = Client::new(options(&server)).unwrap().fetch(&other, None).await;
    assert_fails(result, ErrorKind::NotFound, "other.git` not found");
}

#[tokio::test]
async fn only_the_right_password_or_token_is_accepted() {
    let Some(server) = GitServer::start() else { return };
    server.commit(&[("a", "1")]);
    let (client, source) = (Client::new(options(&server)).unwrap(), source(&server.url(), "", ""));
    for username in ["me", ""] {
        server.require_login(username, "right");
        client.fetch(&source, Some(&login(username, "right"))).await.unwrap();
        let wrong = client.fetch(&source, Some(&login(username, "s3cret"))).await;
        assert_fails(wrong, ErrorKind::Unauthorized, "rejects the login");
        assert_fails(client.fetch(&source, None).await, ErrorKind::Unauthorized, "requires a login");
    }
}

#[tokio::test]
async fn redirects_reach_only_allowed_hosts_and_carry_no_login() {
    let (Some(first), Some(second)) = (GitServer::start(), GitServer::start()) else { return };
    let commit = second.commit(&[("pkg/a", "1")]);
    first.redirect_to(&second.url());
    let bundle = [first.ca_file(), second.ca_file()].map(|path| std::fs::read(path).unwrap()).concat();
    std::fs::write(first.ca_file(), bundle).unwrap();
    let (source, login) = (source(&first.url(), "", "pkg"), login("me", "s3cret"));

    let result = Client::new(options(&first)).unwrap().fetch(&source, Some(&login)).await;
    assert!(!result.as_ref().unwrap_err().message.contains(&second.host()), "it may contain the login");
    assert_fails(result, ErrorKind::HostNotAllowed, "git ls-remote");
    let result = Client::new(options(&first)).unwrap().fetch(&source, None).await;
    assert_fails(result, ErrorKind::HostNotAllowed, &second.host());
    assert_eq!(second.requests(), []);

    let hosts = Hosts::Only(vec![first.host(), second.host()]);
    let client = Client::new(Options { hosts, ..options(&first) }).unwrap();
    assert_eq!(client.fetch(&source, Some(&login)).await.unwrap().commit, commit);
    assert!(first.requests().last().unwrap().is_some() && second.requests().iter().all(Option::is_none));

    second.redirect_to(&first.url());
    assert_fails(client.fetch(&source, None).await, ErrorKind::Unavailable, "more than 5 times");
}

#[tokio::test]
async fn invalid_sources_are_refused_before_any_request() {
    let Some(server) = GitServer::start() else { return };
    let (client, url, host) = (Client::new(options(&server)).unwrap(), server.url(), server.host());
    for invalid in [
        source(&format!("https://me:s3cret@{host}/repo.git"), "", ""),
        source(&format!("https://s3cret@{host}/repo.git"), "", ""),
        source(&format!("{url}?token=s3cret"), "", ""),
        source(&format!("http://{host}/repo.git"), "", ""),
        source(&format!("ssh://{host}/repo.git"), "", ""),
        source(&format!("s3cret@{host}:repo.git"), "", ""),
        source(&url, "a\nb", ""),
        source(&url, "", "a/../b"),
    ] {
        assert_fails(client.fetch(&invalid, None).await, ErrorKind::Invalid, "");
        assert!(!format!("{invalid:?} {:?}", login("s3cret", "s3cret")).contains("s3cret"));
    }
    let result = Client::new(Options::default()).unwrap().fetch(&source(&url, "", ""), None).await;
    assert_fails(result, ErrorKind::HostNotAllowed, &host);
    assert_eq!(server.requests(), []);
}

#[tokio::test]
async fn an_unknown_ca_is_refused_until_the_ca_file_contains_it() {
    let (Some(server), Some(other)) = (GitServer::start(), GitServer::start()) else { return };
    server.commit(&[("a", "1")]);
    let client = Client::new(Options { ca_file: Some(other.ca_file()), ..options(&server) }).unwrap();
    let source = source(&server.url(), "", "");
    assert_fails(client.fetch(&source, None).await, ErrorKind::Unavailable, "invalid peer certificate");
    std::fs::copy(server.ca_file(), other.ca_file()).unwrap();
    client.fetch(&source, None).await.unwrap();
}

#[tokio::test]
async fn filters_leave_out_other_directories_and_history_is_never_downloaded() {
    let Some(server) = GitServer::start() else { return };
    server.commit(&[("a/pkg/file", &noise(400_000, 1))]);
    let names: Vec<_> = noise(4500, 2).lines().map(|name| format!("many/{name}")).collect();
    server.commit(&names.iter().map(|name| (&**name, "")).collect::<Vec<_>>());
    server.commit(&[("a/pkg/file", "small"), ("a/large", &noise(100_000, 3))]);
    for (setting, value, expected) in [
        ("uploadpack.allowFilter", "true", 0..2000),
        ("uploadpackfilter.tree.allow", "false", 3000..10_000),
        ("uploadpackfilter.allow", "false", 50_000..100_000),
        ("uploadpack.allowFilter", "false", 50_000..100_000),
    ] {
        server.git(&["config", setting, value]);
        let before = server.bytes_sent();
        assert_eq!(fetch(&server, "main", "a/pkg").await.unwrap().files["file"].content, b"small");
        let sent = server.bytes_sent() - before;
        assert!(expected.contains(&sent), "{sent} bytes with {setting}={value}");
    }
}

#[tokio::test]
async fn each_limit_on_size_is_enforced() {
    let Some(server) = GitServer::start() else { return };
    let text = noise(9000, 1);
    server.commit(&[("pkg/a", &text), ("pkg/b", &text), ("zeros/a", &"0".repeat(1 << 20))]);
    let exact = Limits { download: 20_000, files: 2, size: 18_000, ..Limits::default() };
    let fetch = async |limits, directory| {
        let client = Client::new(Options { limits, ..options(&server) }).unwrap();
        client.fetch(&source(&server.url(), "", directory), None).await
    };
    fetch(exact, "pkg").await.unwrap();
    assert_fails(
        fetch(Limits { download: 2048, ..exact }, "pkg").await,
        ErrorKind::TooLarge,
        "exceeds 2 KiB",
    );
    assert_fails(fetch(Limits { files: 1, ..exact }, "pkg").await, ErrorKind::TooLarge, "1 files");
    assert_fails(fetch(Limits { size: 17_999, ..exact }, "pkg").await, ErrorKind::TooLarge, "17999 bytes");
    assert_fails(fetch(exact, "zeros").await, ErrorKind::TooLarge, "inflate");
}

#[tokio::test]
async fn a_silent_server_exceeds_the_time_limit() {
    fn send<T: Send>(future: T) -> T {
        future
    }
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let source = source(&format!("http://{}/repo.git", listener.local_addr().unwrap()), "", "");
    let limits = Limits { time: Duration::from_millis(50), ..Limits::default() };
    let client =
        Client::new(Options { hosts: Hosts::Any, allows_http: true, ca_file: None, limits }).unwrap();
    let result = tokio::time::timeout(Duration::from_secs(10), send(client.fetch(&source, None))).await;
    assert_fails(result.unwrap(), ErrorKind::Unavailable, "longer than 0.05 s");
}

#[tokio::test]
async fn repeated_and_deep_subtrees_are_refused() {
    let Some(server) = GitServer::start() else { return };
    let mut wide = tree(&server, &[]);
    for _ in 0..17 {
        wide = tree(&server, &[("40000", b"a", &wide), ("40000", b"b", &wide)]);
    }
    assert_fails(fetch_tree(&server, &wide).await, ErrorKind::TooLarge, "40000 subdirectories");
    server.commit(&[(&format!("{}file", "d/".repeat(65)), "")]);
    assert_fails(fetch(&server, "", "").await, ErrorKind::TooLarge, "64 levels");
}

#[tokio::test]
async fn unsafe_and_duplicate_names_are_refused() {
    let Some(server) = GitServer::start() else { return };
    let blob = server.git(&["hash-object", "-w", "--stdin"]);
    for name in [&b".."[..], b".", b".GiT", b".git. ", b"GIT~1", b"a/b", b"a\\b", b"a\nb", b"\xff", b"twice"]
    {
        let tree = tree(&server, &[("100644", name, &blob), ("100644", b"twice", &blob)]);
        assert_fails(fetch_tree(&server, &tree).await, ErrorKind::Invalid, "unsafe or duplicate name");
    }
    fetch_tree(&server, &tree(&server, &[("100644", b".gitignore", &blob)])).await.unwrap();
}
