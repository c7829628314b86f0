//! A local cluster for one test. Dropping it removes the cluster, and fails the test if anything is
//! left. The next test removes what a killed test has left.
//!
//! A `line` is the arguments of a command, separated by spaces. A `pattern` is a process name, a
//! role or `all`.

use super::{TIMEOUT, array, assert_contains, find, footprint::Footprint, permit::Permit, threads};
use seam_lab::{Lab, LabRole, Process, ProcessState, Progress, Signal};
use seamlog::{Client, ClientConfig};
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

/// The start of the names of the tests' directories. The pid of the test follows.
const DIR_PREFIX: &str = "cluster-test-";

/// Holds the tests' directories. It is on the disk of the build, because a tmpfs ignores syncs.
const PARENT_DIR: &str = env!("CARGO_TARGET_TMPDIR");

pub struct Cluster {
    /// Controls the cluster's processes, links and disks.
    pub lab: Lab,
    /// Finds the cluster's processes, namespaces and mounts in the operating system.
    pub footprint: Footprint,
    /// The scratch directory. The cluster's directory is inside it.
    dir: tempfile::TempDir,
    _permit: Permit,
}

impl Cluster {
    /// Waits for a [`Permit`], and creates only the scratch directory. Dropping removes any cluster
    /// directly inside it.
    pub fn not_started() -> Self {
        let _permit = Permit::acquire();
        fs::create_dir_all(PARENT_DIR).expect("a directory");
        remove_abandoned();
        let prefix = format!("{DIR_PREFIX}{}-", std::process::id());
        let dir = tempfile::TempDir::with_prefix_in(prefix, PARENT_DIR).expect("a directory");
        Cluster {
            lab: Lab::at(&dir.path().join("cluster")).expect("a path"),
            footprint: Footprint {
                root: dir.path().to_owned(),
                netns: None,
            },
            dir,
            _permit,
        }
    }

    /// Starts a cluster with these flags of `seam dev up`, and waits until it is ready.
    pub fn up(flags: &str) -> Self {
        Cluster::up_with(flags, &[])
    }

    /// Like [`Cluster::up`], with extra environment variables for the services.
    pub fn up_with(flags: &str, environment: &[(&str, &str)]) -> Self {
        let mut cluster = Cluster::not_started();
        let count = threads::of_this_test();
        println!("To run this test with the same threads again, set SEAM_THREADS={count}.");
        // Two routers show all that three do, and leave the cores to other tests.
        let routers = if flags.contains("--router") {
            ""
        } else {
            "--router 2"
        };
        let flags = format!("{} {routers} {flags}", threads::flags(count));
        // A child starts the cluster, because this process cannot move into its network.
        let mut up = cluster.command(&format!("dev up --any-kafka-port {flags}"));
        stdout_of(up.envs(environment.to_vec()).output().expect("seam runs"));
        cluster.footprint.netns = cluster.lab.topology().expect("a cluster").netns;
        cluster
    }

    /// A directory that is deleted after the test. Commands run in it.
    pub fn scratch(&self) -> &Path {
        self.dir.path()
    }

    /// Returns a command for this cluster. `name` is a program of this build, or an absolute path.
    pub fn program(&self, name: impl AsRef<Path>, line: &str) -> Command {
        let mut command = Command::new(programs().join(name));
        command
            .args(line.split_whitespace())
            .current_dir(self.scratch())
            .stdin(Stdio::null())
            .env("SEAM_DEV_DIR", self.lab.root())
            .env("SEAM_CONFIG", self.lab.client_file());
        command
    }

    /// Returns a `seam` command for this cluster, not yet started.
    pub fn command(&self, line: &str) -> Command {
        self.program("seam", line)
    }

    /// Runs `seam` with `input` on its standard input. The command may fail.
    pub fn run(&self, line: &str, input: &str) -> Output {
        println!("seam {line}");
        let path = self.scratch().join("stdin");
        fs::write(&path, input).expect("written");
        let input = fs::File::open(path).expect("readable");
        self.command(line).stdin(input).output().expect("seam runs")
    }

    /// Runs `seam`, which must succeed, and returns its standard output.
    pub fn seam(&self, line: &str) -> String {
        self.feed(line, "")
    }

    /// Like [`Cluster::seam`], for binary output.
    pub fn seam_bytes(&self, line: &str) -> Vec<u8> {
        stdout_of(self.run(line, ""))
    }

    /// Like [`Cluster::seam`], with `input` on standard input.
    pub fn feed(&self, line: &str, input: &str) -> String {
        String::from_utf8(stdout_of(self.run(line, input))).expect("text")
    }

    /// Runs `seam` with `--json`, and parses its output.
    pub fn json(&self, line: &str) -> Value {
        serde_json::from_str(&self.seam(&format!("{line} --json"))).expect("JSON")
    }

    /// Asserts that `seam` fails with all `expected` texts on standard error.
    #[track_caller]
    pub fn refuses(&self, line: &str, expected: &[&str]) {
        let output = self.run(line, "");
        assert!(!output.status.success(), "`seam {line}` should fail");
        assert_contains(&String::from_utf8_lossy(&output.stderr), expected);
    }

    /// Runs `loadgen`, which must succeed, and returns its JSON report.
    pub fn loadgen(&self, line: &str) -> Value {
        let mut loadgen = self.program("loadgen", &format!("{line} --wait 1m --json report.json"));
        stdout_of(loadgen.output().expect("loadgen is built"));
        let report = fs::read(self.scratch().join("report.json")).expect("a report");
        serde_json::from_slice(&report).expect("JSON")
    }

    /// Returns all rolls of the topic `events` from `seam roll explain`, oldest first.
    pub fn explained(&self) -> Vec<Value> {
        array(&self.json("roll explain events --last 0")).to_vec()
    }

    /// Requests a roll of the topic `events` every few seconds until `look` returns a value, and
    /// panics after [`TIMEOUT`]. One request is not enough if the primary was about to roll by
    /// itself.
    pub async fn roll_until<T>(&self, look: impl Fn() -> Option<T>) -> T {
        let mut next_request = Instant::now();
        let ask_and_look = async || {
            if Instant::now() >= next_request {
                self.seam("roll events --no-wait");
                next_request = Instant::now() + Duration::from_secs(5);
            }
            look()
        };
        find("a manual roll", ask_and_look).await
    }

    /// Sends SIGKILL and waits for the exit. Panics if no matching process is alive.
    pub fn kill(&self, pattern: &str) {
        self.lab.signal(pattern, Signal::Kill).expect("killed");
    }

    /// Sends SIGSTOP and waits until the processes are frozen.
    pub fn pause(&self, pattern: &str) {
        self.lab.signal(pattern, Signal::Pause).expect("paused");
    }

    /// Sends SIGCONT and waits until the processes run.
    pub fn resume(&self, pattern: &str) {
        self.lab.signal(pattern, Signal::Resume).expect("resumed");
    }

    /// Restarts processes one by one, and waits until they are ready.
    pub async fn restart(&self, pattern: &str) {
        self.lab.restart(pattern).await.expect("restarted");
    }

    /// Stops all processes, and then starts them together with their data.
    pub async fn stop_and_start(&self) {
        self.lab.stop().expect("stopped");
        let started = self.lab.start(TIMEOUT, &Progress::silent()).await;
        started.expect("started");
    }

    /// Asserts that every process is in `state`.
    pub fn assert_all(&self, state: ProcessState) {
        for process in self.lab.processes().expect("a cluster") {
            assert_eq!(process.state().ok(), Some(state), "{}", process.name);
        }
    }

    /// Reads the cluster's `client.toml`.
    pub fn settings(&self) -> ClientConfig {
        ClientConfig::load(self.lab.client_file()).expect("seam dev up wrote it")
    }

    /// Returns the paths of that client's certificates.
    pub fn client_files(&self) -> seamlog::TlsPaths {
        self.settings().tls.files().expect("it names files").clone()
    }

    /// Returns a new client with its own connections. Needs a tokio runtime.
    pub fn client(&self) -> Client {
        Client::new(self.settings()).expect("valid settings")
    }

    fn services(&self, pattern: &str) -> Vec<seam_lab::Service> {
        let processes = self.lab.select(pattern).expect("known").into_iter();
        processes.filter_map(|process| process.service).collect()
    }

    /// Returns the QUIC or gRPC address on which the service `name` listens.
    pub fn addr(&self, name: &str) -> String {
        self.services(name)[0].listen.to_string()
    }

    /// Sums a metric over the matching services and over the series that contain the text `label`
    /// (all for ""); 0 if there are none. `name` lacks the program's prefix and `_total`. Panics if
    /// a service does not answer.
    pub fn metric(&self, pattern: &str, name: &str, label: &str) -> f64 {
        let mut sum = 0.0;
        for service in self.services(pattern) {
            let name = match service.role {
                LabRole::Metad => format!("seam_metad_{name}"),
                role => format!("{role}_{name}"),
            };
            let page = service.scrape_metrics(TIMEOUT).expect("metrics");
            for (series, value) in page.lines().filter_map(|line| line.rsplit_once(' ')) {
                let base = series.split_once('{').map_or(series, |(base, _)| base);
                if base.trim_end_matches("_total") == name && series.contains(label) {
                    sum += value.parse::<f64>().expect("a number");
                }
            }
        }
        sum
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        let processes = self.lab.processes().unwrap_or_default();
        let logs: Vec<_> = processes.iter().map(Process::log_tail).collect();
        let left = [wipe_clusters(self.scratch()), self.footprint.all()].concat();
        if std::thread::panicking() {
            // A second panic would abort the program and hide the first.
            eprintln!("{}\nleft behind: {left:#?}", logs.join("\n"));
        } else {
            assert!(left.is_empty(), "left behind: {left:#?}");
        }
    }
}

/// A child process that is killed when this is dropped.
pub struct Background(pub Child);

impl Background {
    pub fn start(command: &mut Command) -> Self {
        Background(command.spawn().expect("the program starts"))
    }

    pub fn signal(&self, signal: rustix::process::Signal) {
        let pid = rustix::process::Pid::from_child(&self.0);
        rustix::process::kill_process(pid, signal).expect("the program is running");
    }

    /// Closes standard input and waits for the exit. Returns `None` if a signal ended the process.
    pub fn exit_code(&mut self) -> Option<i32> {
        self.0.wait().expect("a child").code()
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

fn programs() -> PathBuf {
    seam_lab::program_dir().expect("the test has a path")
}

/// Wipes every cluster directly inside `dir`, and returns the errors. Never panics.
fn wipe_clusters(dir: &Path) -> Vec<String> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let labs = entries.flat_map(|entry| Lab::at(&entry.path()));
    labs.filter(|lab| lab.topology_file().exists())
        .filter_map(|lab| Some(format!("{lab:?}: {:#}", lab.wipe().err()?)))
        .collect()
}

/// Removes the clusters and directories of tests whose process is gone, as far as possible.
fn remove_abandoned() {
    // Without the lock, a test could delete the pid files of processes that another is stopping.
    let lock = fs::File::open(PARENT_DIR).expect("a directory");
    lock.lock().expect("locked");
    for entry in fs::read_dir(PARENT_DIR).into_iter().flatten().flatten() {
        if let Some(rest) = entry.file_name().to_string_lossy().strip_prefix(DIR_PREFIX)
            && let Some((pid, _)) = rest.split_once('-')
            && !Path::new("/proc").join(pid).exists()
        {
            eprintln!("{}", wipe_clusters(&entry.path()).join("\n"));
            let _ = fs::remove_dir_all(entry.path());
        }
    }
}

/// Asserts that a program has succeeded, and returns its standard output.
fn stdout_of(output: Output) -> Vec<u8> {
    let [stdout, stderr] = [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
    let status = output.status;
    assert!(status.success(), "{status}: {stderr}{stdout:.8000}");
    output.stdout
}
