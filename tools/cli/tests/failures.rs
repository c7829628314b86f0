//! When `seam dev up` fails, it names the failed process, shows the end of its log, and leaves
//! nothing running. Shell scripts stand in for the services, because scripts can fail on demand.

use parking_lot::{Mutex, MutexGuard};
use rustix::process::{Pid, Signal, kill_process};
use std::process::{Command, Stdio};
use std::{fs, os::unix::fs::PermissionsExt, path::PathBuf, time::Duration};

const TIMEOUT: Duration = Duration::from_secs(30);

/// Serializes the tests. If one thread forks while another writes a program, running that program
/// fails with `ETXTBSY`.
static SERIAL: Mutex<()> = Mutex::new(());

/// A directory with a copy of `seam` and scripts in place of the services.
struct FakeServices {
    dir: tempfile::TempDir,
    /// Keeps the other tests waiting until this value is dropped.
    _serial: MutexGuard<'static, ()>,
}

impl FakeServices {
    /// `metad` is the body of metad's script. The other services only sleep.
    fn new(metad: &str) -> Self {
        let _serial = SERIAL.lock();
        let dir = tempfile::tempdir().expect("a temporary directory");
        fs::copy(env!("CARGO_BIN_EXE_seam"), dir.path().join("seam")).expect("copied");
        for (name, script) in [
            ("metad", metad),
            ("segd", "exec sleep 600"),
            ("router", "exec sleep 600"),
        ] {
            let path = dir.path().join(name);
            fs::write(&path, format!("#!/bin/sh\n{script}\n")).expect("written");
            fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).expect("made executable");
        }
        FakeServices { dir, _serial }
    }

    fn seam(&self, line: &str) -> Command {
        let mut seam = Command::new(self.dir.path().join("seam"));
        seam.args(line.split(' ')).env("SEAM_DEV_DIR", self.root());
        seam.stdin(Stdio::null()).stderr(Stdio::piped());
        seam
    }

    /// Asserts that the command fails with all `expected` texts and leaves nothing running. Returns
    /// its standard error.
    fn assert_fails(&self, line: &str, expected: &[&str]) -> String {
        let output = self.seam(line).output().expect("seam runs");
        let error = String::from_utf8(output.stderr).expect("text");
        let has_all = expected.iter().all(|part| error.contains(part));
        assert!(!output.status.success() && has_all, "{line}: {error}");
        self.assert_nothing_runs();
        error
    }

    fn root(&self) -> PathBuf {
        self.dir.path().join("cluster")
    }

    /// Every process that `seam` starts inherits `SEAM_DEV_DIR`.
    fn assert_nothing_runs(&self) {
        let root = self.root().display().to_string();
        for process in fs::read_dir("/proc").expect("/proc").flatten() {
            let environment = fs::read_to_string(process.path().join("environ"));
            let is_ours = environment.is_ok_and(|text| text.contains(&root));
            assert!(!is_ours, "{process:?} is still running");
        }
    }
}

#[test]
fn a_service_that_exits_is_named_with_the_end_of_its_log() {
    let fake = FakeServices::new("echo 'listen: address is bad' >&2; exit 3");
    let error = fake.assert_fails("dev up", &["listen: address is bad"]);
    // All members exit, and scheduling decides which one is noticed first.
    let named = (1..=3).any(|member| error.contains(&format!("metad-{member} ended")));
    assert!(named, "{error}");
}

#[test]
fn a_cluster_that_is_not_ready_in_time_is_taken_down() {
    let fake = FakeServices::new("echo 'no peers' >&2; exec sleep 600");
    let expected = ["not ready after 1s", "metad elects a leader", "no peers"];
    fake.assert_fails("dev up --timeout 1s", &expected);
    let status = fake.seam("dev status --json").output().expect("seam runs");
    let status = String::from_utf8(status.stdout).expect("text");
    assert!(status.contains("stopped") && !status.contains("running"));
    assert!(!fake.root().join("client.toml").exists());
}

#[test]
fn an_interrupt_takes_down_what_was_started() {
    let fake = FakeServices::new("exec sleep 600");
    let mut up = fake.seam("dev up --timeout 10m").spawn().expect("started");
    let last_pid_file = fake.root().join("run/router-2.pid");
    assert!(seam_lab::wait_until(TIMEOUT, || last_pid_file.exists()));
    kill_process(Pid::from_child(&up), Signal::INT).expect("sent");
    let has_exited = || up.try_wait().expect("a child").is_some();
    assert!(seam_lab::wait_until(TIMEOUT, has_exited));
    let output = up.wait_with_output().expect("output");
    assert_eq!(output.status.code(), Some(130), "the status for Ctrl-C");
    assert!(String::from_utf8_lossy(&output.stderr).contains("interrupted"));
    fake.assert_nothing_runs();
}

#[test]
fn a_missing_service_is_named_with_the_way_to_build_it() {
    let fake = FakeServices::new("exit 0");
    fs::remove_file(fake.dir.path().join("segd")).expect("removed");
    fake.assert_fails("dev up", &["segd is missing", "cargo build --release"]);
    assert!(!fake.root().exists());
}

/// A value with a leading minus must reach our parser, and not be taken for a flag.
#[test]
fn invalid_flags_get_advice_and_create_nothing() {
    let fake = FakeServices::new("exit 0");
    for (line, advice) in [
        ("dev up --metad 2", "--metad must be odd"),
        ("dev up --segd 0", "--segd must be 1 to"),
        ("dev up --metad-rtt 2h", "is more than"),
        ("dev up --metad-rtt -5ms", "write 20ms, 30s, 10m"),
        ("dev rtt -5ms", "write 20ms, 30s, 10m"),
        ("consume events --from -5x", "earliest, latest, an offset"),
    ] {
        fake.assert_fails(line, &[advice]);
        assert!(!fake.root().exists(), "{line} created the directory");
    }
}
