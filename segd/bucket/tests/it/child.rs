//! Runs a test in a process of its own, which alone can give it an environment. That process logs
//! at all levels, and its output must contain no secret.

use std::process::Command;

/// Each secret in these tests contains it.
pub const SECRET: &str = "hunter2";
const CASE: &str = "SEAM_TEST_CASE";

/// In a child, starts its log and returns the name of its case.
pub fn case() -> Option<String> {
    let case = std::env::var(CASE).ok()?;
    tracing_subscriber::fmt()
        .with_max_level(tracing::Level::TRACE)
        .init();
    tracing::trace!("the child starts");
    Some(case)
}

/// Runs the current test again, in a child that `prepare` sets up.
pub fn run(case: &str, prepare: impl FnOnce(&mut Command) -> &mut Command) {
    let thread = std::thread::current();
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args([thread.name().unwrap(), "--exact", "--nocapture"]);
    let output = prepare(&mut command).env(CASE, case).output().unwrap();
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    print!("{text}");
    assert!(text.contains("ok. 1 passed"), "{case}: the child failed");
    assert!(!text.contains("panicked"), "{case}: a thread panicked");
    assert!(text.contains("TRACE"), "{case}: the log is off");
    assert!(!text.contains(SECRET), "{case}: the output has a secret");
}
