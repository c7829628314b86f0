//! Where a node's settings come from: the file, `--set`, the certificate and the machine.

#![allow(clippy::unwrap_used)]

use rustix::process::{Pid, Signal, kill_process};
use seamlog_service::settings::SettingsArgs;
use seamlog_transport::Role;
use seamlog_transport::pki::DevCa;
use segd::SegdConfig;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::{Duration, Instant};

const SHORT: &str = "
advertise = 'host'
data_dir = 'data'
metrics_listen = '127.0.0.1:0'
metad = [{ name = 'metad-1', addr = '127.0.0.1:1' }]
tls = { ca = 'pki/ca.crt', cert = 'pki/segd-7.crt', key = 'pki/segd-7.key' }
";
/// With these keys, relative paths start at the working directory.
const LONG: &str = "id = 7\nname = 'segd-7'\nzone = 'rack'\nlisten = '127.0.0.1:7777'\n";

/// A working directory with the file `etc/segd.toml`.
struct Host(tempfile::TempDir);

impl Host {
    fn with(settings: &str) -> Host {
        let host = Host(tempfile::tempdir().unwrap());
        fs::create_dir(host.path("etc")).unwrap();
        fs::write(host.path("etc/segd.toml"), settings).unwrap();
        host
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn issue(&self, folder: &str) {
        let ca = DevCa::create(self.path(folder)).unwrap();
        ca.issue("segd-7", Role::Segd).unwrap();
    }

    fn load(&self, set: &[&str]) -> Result<SegdConfig, String> {
        let args = SettingsArgs {
            config: self.path("etc/segd.toml"),
            set: set.iter().map(|text| text.parse().unwrap()).collect(),
            check_config: false,
        };
        args.load::<SegdConfig>().map_err(|why| why.to_string())
    }

    fn start(&self, flags: &str) -> Process {
        let child = Command::new(env!("CARGO_BIN_EXE_segd"))
            .args(["--config", "etc/segd.toml", "--set", "listen=127.0.0.1:0"])
            .args(["--set", "advertise=host:1"])
            .args(["--set", "limits.journal_file_bytes=21MiB"])
            .args(flags.split_whitespace())
            .envs([("SEAM_LOG", "info"), ("SEAM_LOG_FORMAT", "json")])
            .current_dir(self.0.path())
            .stderr(fs::File::create(self.path("log")).unwrap())
            .spawn();
        Process(child.unwrap())
    }

    fn log(&self) -> String {
        fs::read_to_string(self.path("log")).unwrap()
    }

    #[track_caller]
    fn until(&self, mut holds: impl FnMut() -> bool) {
        let deadline = Instant::now() + Duration::from_secs(60);
        while !holds() {
            assert!(Instant::now() < deadline, "timed out:\n{}", self.log());
            std::thread::sleep(Duration::from_millis(10));
        }
    }

    fn exit_code(&self, mut process: Process) -> Option<i32> {
        self.until(|| process.0.try_wait().unwrap().is_some());
        process.0.wait().unwrap().code()
    }
}

/// A child process that is killed when this value is dropped.
struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

#[test]
fn a_short_file_takes_the_rest_from_the_certificate_and_the_machine() {
    let host = Host::with(SHORT);
    host.issue("etc/pki");
    let config = host.load(&[]).unwrap();
    assert_eq!((config.name.as_str(), config.id), ("segd-7", 7));
    let host_name = fs::read_to_string("/proc/sys/kernel/hostname").unwrap();
    assert_eq!([&config.zone, &config.host], [host_name.trim(); 2]);
    assert_eq!(host.load(&["host=7"]).unwrap().zone, "7");
    let too_long = host.load(&[&format!("host={}", "x".repeat(256))]);
    assert!(too_long.unwrap_err().contains("at most 255 bytes"));
    assert_eq!(config.listen.to_string(), "0.0.0.0:7001");
    assert_eq!(config.data_dir, host.path("etc/data"));
    for (flag, dialed) in [
        ("listen=0.0.0.0:9", "host:9"),
        ("advertise=other:8", "other:8"),
        ("advertise=10.0.0.1", "10.0.0.1:7001"),
        ("advertise=fd00::1", "[fd00::1]:7001"),
        ("advertise=[fd00::1]", "[fd00::1]:7001"),
        ("advertise=[fd00::1]:8", "[fd00::1]:8"),
    ] {
        assert_eq!(host.load(&[flag]).unwrap().advertised(), dialed);
    }
}

#[test]
fn a_flag_replaces_the_files_value_and_answers_for_its_mistakes() {
    let host = Host::with(&format!("{LONG}{SHORT}"));
    host.issue("etc/pki");
    let set = [
        "zone=a",
        "zone=1.10",
        "limits.memory_bytes=64GiB",
        "data_dir=own",
    ];
    let config = host.load(&set).unwrap();
    assert_eq!(config.zone, "1.10");
    assert_eq!(config.limits.memory_bytes, 64 << 30);
    assert_eq!(config.data_dir, Path::new("own"));

    let wrong = [
        "zoen=a",
        "limits.stop_ms=soon",
        "limits.threads=9999",
        "metad.0.addr=a:1",
        "advertise=",
    ];
    let why = host.load(&wrong).unwrap_err();
    for flag in wrong {
        let (key, _) = flag.split_once('=').unwrap();
        assert!(why.contains(&format!("\n--set {key}: ")), "{why}");
    }
}

#[test]
fn a_node_does_not_start_empty_if_its_path_could_also_mean_its_data() {
    let host = Host::with(&format!("{LONG}{SHORT}"));
    host.issue("pki");
    host.issue("etc/pki");
    let node = host.start("");
    host.until(|| host.path("data/format").exists());
    drop(node);

    fs::write(host.path("etc/segd.toml"), SHORT).unwrap();
    assert_eq!(host.exit_code(host.start("")), Some(1));
    assert!(host.log().contains("write the absolute path"));
    assert!(!host.path("etc/data").exists());

    fs::rename(host.path("data"), host.path("etc/data")).unwrap();
    fs::write(host.path("etc/segd.toml"), format!("{LONG}{SHORT}")).unwrap();
    assert_eq!(host.exit_code(host.start("")), Some(1));
    assert!(host.log().contains("write the absolute path"));
    assert!(!host.path("data").exists());
}

#[test]
fn a_node_waits_for_a_certificate_that_comes_late_and_in_parts() {
    let host = Host::with(SHORT);
    let _node = host.start("");
    host.until(|| host.log().ends_with('\n'));
    let line: serde_json::Value = serde_json::from_str(&host.log()).unwrap();
    assert_eq!(line["level"], "WARN");
    assert!(line["fields"]["why"].to_string().contains("etc/pki/ca.crt"));

    host.issue("new");
    let key = fs::read(host.path("new/segd-7.key")).unwrap();
    fs::write(host.path("new/segd-7.key"), "").unwrap();
    fs::rename(host.path("new"), host.path("etc/pki")).unwrap();
    host.until(|| host.log().contains("is not usable"));
    assert!(!host.path("etc/data").exists());
    fs::write(host.path("etc/pki/segd-7.key"), key).unwrap();
    host.until(|| host.path("etc/data").exists());
}

#[test]
fn a_retired_key_gets_one_warning_and_a_misspelt_one_is_an_error() {
    let old = "limits.input_queue = 1\nlimits.disk_trend_ms = 1";
    let host = Host::with(&format!("{old}{SHORT}"));
    let flags = "--set limits.disk_trend_ms=5m --set grpc.stream_window_bytes=1MiB";
    let assert_warned = || {
        let log = host.log();
        assert_eq!(log.matches("is retired").count(), 3, "{log}");
        for source in [
            "etc/segd.toml:1: limits.input_queue: ",
            "--set limits.disk_trend_ms: ",
            "--set grpc.stream_window_bytes: ",
        ] {
            assert!(log.contains(source), "{log}");
        }
    };
    // A node that waits for its certificate reads its settings again and again.
    let node = host.start(flags);
    host.until(|| host.log().contains("waiting for the certificate"));
    host.issue("etc/pki");
    host.until(|| host.path("etc/data").exists());
    drop(node);
    assert_warned();

    let check = host.start(&format!("{flags} --check-config"));
    assert_eq!(host.exit_code(check), Some(0));
    assert_warned();

    // Only a router ever had the last key.
    for flag in [
        "limits.input_qeue=1",
        "input_queue=1",
        "limits.client_acks=1",
    ] {
        let why = host.load(&[flag]).unwrap_err();
        assert!(why.contains("there is no such setting"), "{why}");
    }
}

#[test]
fn a_signal_a_check_and_another_mistake_do_not_wait_for_the_certificate() {
    let host = Host::with(SHORT);
    for flags in ["--check-config", "--set colour=1"] {
        assert_eq!(host.exit_code(host.start(flags)), Some(1));
        assert!(host.log().contains("tls.cert: cannot read"));
    }
    let node = host.start("");
    host.until(|| host.log().contains("waiting for the certificate"));
    kill_process(Pid::from_child(&node.0), Signal::TERM).unwrap();
    assert_eq!(host.exit_code(node), Some(0));
}
