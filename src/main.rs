//! The binary `solar-controller`: sets up the process and runs [`solar_controller::cli`].

use std::process::ExitCode;

use mimalloc::MiMalloc;

// Reconciles allocate many short-lived objects. With 10,000 Targets glibc's allocator needs a third more CPU time.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

/// The limit for open files that the process asks for. A higher limit slows down child processes that close every
/// possible file descriptor.
#[cfg(unix)]
const OPEN_FILES: u64 = 65_536;

/// The commit for `--version`. Only this file reads it: with a build script, each commit would recompile the library.
const COMMIT: Option<&str> = option_env!("SOLAR_BUILD_COMMIT");

fn main() -> ExitCode {
    // A huge page stays resident as long as any object in it is in use, which doubles the memory of an idle controller.
    // The call fails on kernels without huge pages, which is harmless.
    #[cfg(target_os = "linux")]
    let _ = rustix::thread::disable_transparent_huge_pages(true);
    #[cfg(unix)]
    raise_open_files();
    solar_controller::cli::run(solar_controller::cli::parse(COMMIT))
}

/// Raises the soft limit for open files as far as the hard limit allows. On many machines it is only 1,024.
#[cfg(unix)]
fn raise_open_files() {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let wanted = maximum.map_or(OPEN_FILES, |maximum| maximum.min(OPEN_FILES));
    if current.is_some_and(|current| current < wanted) {
        // If this fails, the process merely gets fewer connections.
        let _ = setrlimit(Resource::Nofile, Rlimit { current: Some(wanted), maximum });
    }
}
