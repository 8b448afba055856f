//! Cleans up after the test process, even if it is killed.

use std::io::Write as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

/// Reads commands until the pipe closes, which means that the test process has ended. Then it kills the remaining
/// processes and removes the folder, unless a test has failed.
const SCRIPT: &str = r#"
trap '' INT TERM HUP PIPE
pids= kept=
while read -r command what; do
    case $command in
    watch) pids="$pids $what " ;;
    forget) pids=$(echo "$pids" | sed "s/ $what / /") ;;
    keep) kept=yes ;;
    esac
done
for pid in $pids; do kill -9 "$pid"; done
[ -n "$kept" ] || rm -rf "$1" || { sleep 1; rm -rf "$1"; }
"#;

struct Guardian {
    shell: Mutex<Child>,
    folder: PathBuf,
}

fn guardian() -> &'static Guardian {
    static GUARDIAN: OnceLock<Guardian> = OnceLock::new();
    GUARDIAN.get_or_init(|| {
        let folder = tempfile::Builder::new().prefix("test-bed-").tempdir().expect("a folder").keep();
        let shell = Command::new("sh")
            .args(["-c", SCRIPT, "guardian"])
            .arg(&folder)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            // Signals to the process group of the tests must not reach the guardian.
            .process_group(0)
            .spawn()
            .expect("sh runs");
        let previous = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |info| {
            previous(info);
            send("keep", 0);
            eprintln!("the logs of the servers are in {}", root_folder().display());
        }));
        Guardian { shell: Mutex::new(shell), folder }
    })
}

fn send(verb: &str, pid: u32) {
    let mut shell: MutexGuard<'_, Child> = guardian().shell.lock().unwrap_or_else(PoisonError::into_inner);
    let pipe = shell.stdin.as_mut().expect("a pipe");
    // This fails only if the guardian was killed by hand.
    writeln!(pipe, "{verb} {pid}").ok();
}

fn root_folder() -> &'static Path {
    &guardian().folder
}

/// Kills the process when the tests end.
pub(crate) fn watch(pid: u32) {
    send("watch", pid);
}

/// Must be called after a process was waited for, because its PID may be reused.
pub(crate) fn forget(pid: u32) {
    send("forget", pid);
}

/// Creates a folder that is removed after the tests, unless one fails.
pub fn folder(name: &str) -> PathBuf {
    tempfile::Builder::new()
        .prefix(&format!("{name}-"))
        .tempdir_in(root_folder())
        .expect("a folder in the folder of the tests")
        .keep()
}
