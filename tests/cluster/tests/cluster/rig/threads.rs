//! Chooses the threads of a test's nodes and routers. By default a machine with two cores runs only
//! the single-threaded runtime, and a larger one only the threaded one. The tests cover both.

use std::process::Command;
use std::sync::LazyLock;

/// The names of all tests in this program, sorted.
static TESTS: LazyLock<Vec<String>> = LazyLock::new(|| {
    let program = std::env::current_exe().expect("the test has a path");
    let list = Command::new(program).arg("--list").output();
    let list = String::from_utf8(list.expect("the program lists its tests").stdout).expect("text");
    let names = list.lines().filter_map(|line| line.strip_suffix(": test"));
    names.map(str::to_owned).collect()
});

/// Returns `limits.threads` for the calling test: 4 for every second test of the list, and 1 for
/// the others. `SEAM_THREADS` sets it for all tests.
pub fn of_this_test() -> usize {
    if let Ok(threads) = std::env::var("SEAM_THREADS") {
        return threads.parse().expect("SEAM_THREADS is a number");
    }
    let thread = std::thread::current();
    let position = TESTS.iter().position(|it| Some(&**it) == thread.name());
    [4, 1][position.expect("the test's own thread starts its cluster") % 2]
}

/// Returns the flags of `seam dev up` that give each node and router so many threads.
pub fn flags(threads: usize) -> String {
    format!("--set segd.limits.threads={threads} --set router.limits.threads={threads}")
}
