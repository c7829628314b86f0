//! Creates, starts, stops and deletes a whole cluster.

use crate::process::program;
use crate::{ClusterOptions, Lab, LabRole, Process, Progress, Shutdown, Topology};
use crate::{files, netns, ports};
use anyhow::{Result, bail, ensure};
use std::time::Duration;

impl Lab {
    /// Creates the cluster's directory, topology and network, or checks that the stopped cluster in
    /// the directory fits `options`. Starts no process. Invalid options leave nothing behind.
    pub fn prepare(&self, options: &ClusterOptions) -> Result<()> {
        for role in [LabRole::Metad, LabRole::Segd, LabRole::Router] {
            program(role)?;
        }
        if options.netns {
            netns::require_root_and(&netns::TOOLS)?;
        }
        if options.disks {
            program(LabRole::Baddisk)?;
            netns::require_root_and(&[("nsenter", "util-linux"), ("unshare", "util-linux")])?;
        }
        let planned = Topology::plan(self, options)?;
        self.check_overrides(&options.set)?;
        self.create_dirs()?;
        let _lock = self.lock()?;
        if !self.topology_file().exists() {
            files::write_toml(&self.topology_file(), &planned)?;
        }
        self.ensure_stopped()?;
        let mut topology = self.topology()?;
        if let Some(conflict) = topology.conflict_with(options) {
            bail!(
                "{} holds a stopped cluster made {conflict}: start it without that flag (`seam dev \
                 scale` changes its size), use another --dir, or run `seam dev down --wipe`",
                self.root.display()
            );
        }
        if !options.set.is_empty() {
            topology.overrides = planned.overrides;
            files::write_toml(&self.topology_file(), &topology)?;
        }
        if let Some(place) = &options.bucket {
            let url = self.bucket_url(&topology, place.as_deref())?;
            self.check_bucket("--bucket", &url)?;
            topology.bucket = Some(url);
            files::write_toml(&self.topology_file(), &topology)?;
        }
        // The relay, which delays connections to metad, needs its RTT file. An old value stays.
        self.set_rtt(self.rtt())?;
        self.create_network(&topology)
    }

    /// Fails if a service is alive. The baddisk processes and the relay do not count: they outlive
    /// a crash.
    fn ensure_stopped(&self) -> Result<()> {
        for process in self.processes()? {
            let dir = self.root.display();
            let name = &process.name;
            let state = process.state()?;
            ensure!(
                matches!(process.role, LabRole::Baddisk | LabRole::Relay) || !state.is_alive(),
                "a cluster runs in {dir} ({name} is {state}): use it, change its size with \
                 `seam dev scale`, start what has crashed with `seam dev restart NAME`, stop it \
                 with `seam dev down`, or use another --dir"
            );
        }
        Ok(())
    }

    /// Starts a prepared cluster, waits up to `timeout` until it is ready, and writes
    /// `client.toml`. Refuses a cluster that is running. On failure it stops all processes again; a
    /// caller that cancels the future must call [`Lab::stop`].
    ///
    /// With network namespaces, call [`Lab::enter_network`] first.
    pub async fn start(&self, timeout: Duration, progress: &Progress) -> Result<()> {
        let _lock = self.lock()?;
        self.ensure_stopped()?;
        let _claim = self.claim_usual_kafka_addr()?;
        let topology = self.topology()?;
        let processes = self.processes()?;
        for relay in processes.iter().filter(|it| it.role == LabRole::Relay) {
            relay.stop()?;
        }
        if topology.netns.is_none() {
            for addr in topology.addresses() {
                ports::ensure_free(addr)?;
            }
        }
        self.write_service_files(&topology)?;
        let started = async {
            for process in &processes {
                if !process.state()?.is_alive() {
                    process.start()?;
                }
            }
            let probe = self.probe()?;
            probe.await_ready(&processes, timeout, progress).await?;
            self.write_client_file()
        };
        started.await.map_err(|error| {
            progress.show("stopping the processes that were started");
            match stop_all(&processes) {
                Ok(_) => error,
                Err(left) => error.context(left),
            }
        })
    }

    /// Stops all processes and keeps their data. Returns the name of each process that was alive,
    /// and how it ended.
    pub fn stop(&self) -> Result<Vec<(String, Shutdown)>> {
        let processes = self.processes()?;
        let _lock = self.lock()?;
        self.console().stop()?;
        stop_all(&processes)
    }

    /// Like [`Lab::stop`], and then deletes the cluster's network and all its files. A bucket
    /// stays, unless it is [`Lab::own_bucket_dir`].
    pub fn wipe(&self) -> Result<Vec<(String, Shutdown)>> {
        let prefix = self.topology()?.netns;
        let _lock = self.lock()?;
        self.console().stop()?;
        let stopped = stop_all(&self.processes()?)?;
        prefix.as_deref().map_or(Ok(()), netns::remove)?;
        self.remove_own_bucket()?;
        self.remove_files()?;
        Ok(stopped)
    }
}

/// Stops `processes` in reverse order, neighbours of the same role in parallel. Continues past a
/// process that cannot be stopped, and fails at the end. Returns the same as [`Lab::stop`].
pub fn stop_all(processes: &[Process]) -> Result<Vec<(String, Shutdown)>> {
    let (mut stopped, mut errors) = (Vec::new(), Vec::new());
    for tier in processes.chunk_by(|a, b| a.role == b.role).rev() {
        std::thread::scope(|scope| {
            let threads: Vec<_> = tier.iter().map(|one| scope.spawn(|| one.stop())).collect();
            for (Process { name, .. }, thread) in tier.iter().zip(threads) {
                match thread.join().expect("stopping a process does not panic") {
                    Ok(Shutdown::NotRunning(_)) => {}
                    Ok(shutdown) => stopped.push((name.clone(), shutdown)),
                    Err(error) => errors.push(format!("cannot stop {name}: {error:#}")),
                }
            }
        });
    }
    ensure!(errors.is_empty(), errors.join("\n"));
    Ok(stopped)
}
