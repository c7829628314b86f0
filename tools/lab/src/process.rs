//! Finds, starts and stops the processes of a cluster. The state of a process comes from its pid
//! file and `/proc`; the process itself is never asked. Beside the services there are helpers: the
//! *relay* delays connections to metad, and a *disk* is a baddisk process, which serves a data
//! directory that can be made to fail.

use crate::files::{self, cannot};
use crate::{Lab, LabRole, LogReader, Service, identity::UniqueProcess, netns, wait_until};
use anyhow::{Context, Result, bail, ensure};
use rustix::process::Signal;
use serde::Serialize;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{ffi::OsString, fmt, fs::File, time::Duration};

/// How long a new process may take to write its pid file.
const LAUNCH_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a process may take to exit after SIGTERM, before it gets SIGKILL.
const STOP_TIMEOUT: Duration = Duration::from_secs(15);
/// How long SIGKILL, SIGSTOP and SIGCONT may take to have their effect.
const SIGNAL_TIMEOUT: Duration = Duration::from_secs(30);
/// The number of log lines that an error shows.
const LOG_TAIL_LINES: usize = 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum ProcessState {
    Running,
    /// Frozen by SIGSTOP.
    Paused,
    /// Shut down on request, or never started. There is no pid file.
    Stopped,
    /// Killed, or exited by itself. The pid file is still there.
    Crashed,
}

impl ProcessState {
    /// Whether the process is running or paused.
    pub fn is_alive(self) -> bool {
        matches!(self, Self::Running | Self::Paused)
    }
}

impl fmt::Display for ProcessState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// The result of stopping a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shutdown {
    /// There was nothing to stop: the process was already stopped or crashed.
    NotRunning(ProcessState),
    /// The process exited after SIGTERM.
    Clean,
    /// The process outlived SIGTERM by 15 seconds and got SIGKILL.
    Forced,
}

/// One process of a cluster, running or not.
#[derive(Clone, Debug)]
pub struct Process {
    /// Such as `segd-3`, `disk-segd-3` or `relay`.
    pub name: String,
    pub role: LabRole,
    /// The entry in the topology. `None` for the relay, the console and disks.
    pub service: Option<Service>,
    lab: Lab,
}

impl Lab {
    /// Returns a handle that starts metad, segd and routers from the folder `programs`, such as
    /// that of another release. Fails if the folder lacks one of them.
    pub fn with_programs(&self, programs: &Path) -> Result<Lab> {
        for path in ["metad", "segd", "router"].map(|name| programs.join(name)) {
            ensure!(
                path.is_file(),
                "{} is missing: name a folder such as target/release",
                path.display()
            );
        }
        let programs = Some(std::path::absolute(programs)?);
        Ok(Lab {
            programs,
            ..self.clone()
        })
    }

    /// Returns every process, disks and relay included, in start order.
    pub fn processes(&self) -> Result<Vec<Process>> {
        let topology = self.topology()?;
        let mut all = self.processes_of(&topology.services);
        if topology.has_relay() {
            all.push(self.process("relay".into(), LabRole::Relay, None));
        }
        all.sort_by_key(|process| process.role);
        Ok(all)
    }

    /// Returns the processes of `services`, each preceded by its disk process if it has one.
    pub(crate) fn processes_of(&self, services: &[Service]) -> Vec<Process> {
        let mut all = Vec::new();
        for service in services {
            let process = self.process(service.name(), service.role, Some(service));
            all.extend(process.disk());
            all.push(process);
        }
        all
    }

    pub(crate) fn process(
        &self,
        name: String,
        role: LabRole,
        service: Option<&Service>,
    ) -> Process {
        Process {
            name,
            role,
            service: service.cloned(),
            lab: self.clone(),
        }
    }

    /// Returns the processes that match a name, a role or `all`, in start order. `all` leaves out
    /// the relay and the disks. Fails if nothing matches.
    pub fn select(&self, pattern: &str) -> Result<Vec<Process>> {
        let mut found = self.processes()?;
        let names: Vec<_> = found.iter().map(|process| process.name.clone()).collect();
        found.retain(|Process { name, service, .. }| {
            let role = name.rsplit_once('-').map(|(role, _)| role);
            name == pattern || role == Some(pattern) || (pattern == "all" && service.is_some())
        });
        ensure!(
            !found.is_empty(),
            "no process is called {pattern:?}: use all, a role (metad, segd, router), or one of {}",
            names.join(" ")
        );
        Ok(found)
    }

    /// Returns the CPU time that the selected processes have used since they started. Fails
    /// if one of them does not run.
    pub fn processor_time(&self, pattern: &str) -> Result<Duration> {
        let time = |process: Process| {
            let time = process.live()?.and_then(|live| live.processor_time());
            time.with_context(|| format!("{} does not run", process.name))
        };
        self.select(pattern)?.into_iter().map(time).sum()
    }
}

impl Process {
    fn pid_file(&self) -> PathBuf {
        self.lab.root.join(format!("run/{}.pid", self.name))
    }

    /// The process that serves this service's data directory, in a cluster with `--disks`.
    pub(crate) fn disk(&self) -> Option<Process> {
        self.service.as_ref().filter(|service| service.disk)?;
        let name = format!("disk-{}", self.name);
        Some(self.lab.process(name, LabRole::Baddisk, None))
    }

    /// Returns a reader at the start of the file that gets the process's output.
    pub fn log(&self) -> LogReader {
        let path = self.lab.root.join(format!("logs/{}.log", self.name));
        LogReader { path, position: 0 }
    }

    /// Returns the log's path and last lines, for an error message. An unreadable log has no lines.
    pub fn log_tail(&self) -> String {
        let mut log = self.log();
        let lines = log.last_lines(LOG_TAIL_LINES).unwrap_or_default();
        let path = log.path.display();
        format!("the end of {path}:\n  {}", lines.join("\n  "))
    }

    /// Reads the current state. Fails if the pid file is unreadable.
    pub fn state(&self) -> Result<ProcessState> {
        let identity = UniqueProcess::load(&self.pid_file())?;
        Ok(identity.map_or(ProcessState::Stopped, |identity| identity.state()))
    }

    /// Returns the pid if the process is running or paused.
    pub fn pid(&self) -> Result<Option<u32>> {
        Ok(self.live()?.map(|identity| identity.pid()))
    }

    fn live(&self) -> Result<Option<UniqueProcess>> {
        Ok(UniqueProcess::load(&self.pid_file())?.filter(|identity| identity.state().is_alive()))
    }

    /// Starts the process as a daemon, and blocks until its pid file exists and, for a disk, until
    /// it is mounted. Does not wait for a service to be ready. Fails if the process is already
    /// alive, exits at once, or has a disk that is not running.
    pub(crate) fn start(&self) -> Result<()> {
        let name = &self.name;
        let pid_file = self.pid_file();
        if let Some(pid) = self.pid()? {
            bail!("{name} is already running, with pid {pid}");
        }
        let mut command = Command::new(program("seam")?);
        command.args(["dev-exec", "--pid-file"]).arg(&pid_file);
        let socket = self.add_command_line(command.arg("--"))?;
        let awaited: Vec<_> = socket.into_iter().chain([pid_file]).collect();
        awaited.iter().try_for_each(|file| files::remove(file))?;

        let path = self.log().path;
        let log = File::options().create(true).append(true).open(&path);
        let log = log.context(cannot("write", &path))?;
        command.current_dir("/").stdin(Stdio::null());
        command.stdout(log.try_clone()?).stderr(log);
        let mut child = command.spawn().context(format!("cannot start {name}"))?;
        // Reap the child, so that it does not stay a zombie for as long as this program runs.
        let exit = std::thread::spawn(move || child.wait());
        let launched = || exit.is_finished() || awaited.iter().all(|file| file.exists());
        if !wait_until(LAUNCH_TIMEOUT, launched) || exit.is_finished() {
            bail!("{name} ended right after its start\n{}", self.log_tail());
        }
        Ok(())
    }

    /// Appends the program and its arguments. For a disk, returns the path of its control socket.
    fn add_command_line(&self, command: &mut Command) -> Result<Option<PathBuf>> {
        let (lab, name) = (&self.lab, &self.name);
        if self.role == LabRole::Console {
            lab.add_console_arguments(command.arg(program("seam")?));
            return Ok(None);
        }
        if let Some(owner) = name.strip_prefix("disk-") {
            // The mount namespace ends with its last process, so nothing is ever left mounted.
            command.args(["unshare", "--mount", "--propagation", "private"]);
            let socket = lab.root.join(format!("run/{owner}.disk"));
            command.arg(program(self.role)?);
            command
                .arg("--files")
                .arg(lab.root.join("disks").join(owner));
            command.arg("--at").arg(lab.data_dir(owner));
            command.arg("--control").arg(&socket);
            return Ok(Some(socket));
        }
        // nsenter executes the rest of the command line under the same pid.
        if let Some(netns) = self.service.as_ref().and_then(|own| own.netns.as_ref()) {
            command.args(["nsenter", &netns::net_flag(&netns::path(netns))]);
        }
        if let Some(disk) = self.disk() {
            let pid = disk.pid()?.context(disk.not_running())?;
            command.args(["nsenter", &format!("--mount=/proc/{pid}/ns/mnt")]);
        }
        match (&self.service, &lab.programs) {
            (Some(_), Some(dir)) => command.arg(dir.join(self.role.to_string())),
            (Some(_), None) => command.arg(program(self.role)?),
            (None, _) => command.arg(program("seam")?).arg("dev-relay"),
        };
        command.arg("--config").arg(lab.config_file(name));
        Ok(None)
    }

    /// Sends SIGTERM, then SIGKILL if needed, waits for the exit and deletes the pid file.
    pub(crate) fn stop(&self) -> Result<Shutdown> {
        let mut shutdown = Shutdown::NotRunning(self.state()?);
        if let Some(identity) = self.live()? {
            identity.signal(Signal::TERM)?;
            // A paused process handles SIGTERM only when it continues.
            identity.signal(Signal::CONT)?;
            shutdown = Shutdown::Clean;
            if !identity.wait_for(ProcessState::Crashed, STOP_TIMEOUT) {
                shutdown = Shutdown::Forced;
                identity.signal(Signal::KILL)?;
                self.await_state(&identity, ProcessState::Crashed)?;
            }
        }
        files::remove(&self.pid_file())?;
        Ok(shutdown)
    }

    /// Sends `signal`, blocks until it has taken effect, and returns the pid. Fails if the process
    /// is not alive.
    pub(crate) fn signal(&self, signal: crate::Signal) -> Result<u32> {
        let (signal, state) = match signal {
            crate::Signal::Kill => (Signal::KILL, ProcessState::Crashed),
            crate::Signal::Pause => (Signal::STOP, ProcessState::Paused),
            crate::Signal::Resume => (Signal::CONT, ProcessState::Running),
        };
        let identity = self.live()?.context(self.not_running())?;
        ensure!(identity.signal(signal)?, self.not_running());
        self.await_state(&identity, state)?;
        Ok(identity.pid())
    }

    fn await_state(&self, identity: &UniqueProcess, state: ProcessState) -> Result<()> {
        let name = &self.name;
        let pid = identity.pid();
        ensure!(
            identity.wait_for(state, SIGNAL_TIMEOUT),
            "{name} (pid {pid}) did not react to a signal in {SIGNAL_TIMEOUT:?}: it is blocked in \
             the kernel, perhaps on a disk"
        );
        Ok(())
    }

    fn not_running(&self) -> String {
        let name = &self.name;
        format!("{name} is not running: `seam dev restart {name}` starts it")
    }
}

/// Leaves the terminal's session, raises the descriptor limit, writes `pid_file`, and replaces this
/// process with `command`. Returns only on failure. This is `seam dev-exec`.
///
/// The new process writes its own pid file. If the parent did, a parent killed at the wrong moment
/// would leave a process that nobody can find.
pub fn daemonize(pid_file: &Path, command: &[OsString]) -> Result<()> {
    rustix::process::setsid().context("cannot leave the terminal's session")?;
    seamlog_service::descriptors::raise_limit();
    let identity =
        UniqueProcess::of(std::process::id()).context("cannot read /proc: is it mounted?")?;
    files::write_atomically(pid_file, &identity.encode())?;
    let (program, arguments) = command.split_first().context("no program to run")?;
    Err(Command::new(program).args(arguments).exec()).context(cannot("run", program.as_ref()))
}

/// The directory in which the cluster's programs are looked up: that of the current executable.
/// For a test it is `SEAM_PROGRAMS`, or else that of Cargo's profile, such as `target/debug`.
pub fn program_dir() -> Result<PathBuf> {
    let executable = std::env::current_exe().context("cannot read /proc: is it mounted?")?;
    let dir = program_dir_of(&executable);
    let is_test = executable.parent() != Some(dir);
    match std::env::var_os("SEAM_PROGRAMS").filter(|_| is_test) {
        Some(named) => std::fs::canonicalize(&named).context(cannot("find", named.as_ref())),
        None => Ok(dir.to_owned()),
    }
}

/// Returns the directory of this executable, or that of its profile if it is a test, which Cargo
/// puts into `build/PACKAGE/HASH/out`.
pub fn program_dir_of(executable: &Path) -> &Path {
    match Vec::from_iter(executable.ancestors().skip(1))[..] {
        [out, _, _, build, profile, ..] if out.ends_with("out") && build.ends_with("build") => {
            profile
        }
        [dir, ..] => dir,
        [] => executable,
    }
}

/// Returns the path of the program `name`. Fails if it has not been built.
pub fn program(name: impl fmt::Display) -> Result<PathBuf> {
    let path = program_dir()?.join(name.to_string());
    ensure!(
        path.is_file(),
        "{} is missing: run `cargo build --release` in the root of the project",
        path.display()
    );
    Ok(path)
}
