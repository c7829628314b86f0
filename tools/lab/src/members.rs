//! Adds and removes metad members while the cluster runs.

use crate::files::write_toml;
use crate::{Lab, LabRole, Progress, ScaleReport, ready};
use anyhow::{Context, Result, ensure};

impl Lab {
    /// Starts one more member, waits until it votes, and returns its name. If it fails to start, it
    /// stays in the cluster until [`Lab::remove_member`].
    pub async fn add_member(&self, progress: &Progress) -> Result<String> {
        let _lock = self.lock()?;
        self.add_member_locked(progress).await
    }

    /// Removes the member `name`, stops it, and deletes its data and certificate. Fails if it is
    /// unknown or the only one, or if metad refuses.
    pub async fn remove_member(&self, name: &str, progress: &Progress) -> Result<()> {
        let _lock = self.lock()?;
        self.remove_member_locked(name, progress).await
    }

    /// Adds members, or removes the newest ones, until there are `count`, and notes their names in
    /// `report`. A failure undoes nothing. The caller holds the lab's lock.
    pub(crate) async fn scale_members(
        &self,
        count: u32,
        report: &mut ScaleReport,
        progress: &Progress,
    ) -> Result<()> {
        let members = Vec::from_iter(
            self.topology()?
                .of(LabRole::Metad)
                .map(|member| member.name()),
        );
        for _ in members.len()..count as usize {
            report.added.push(self.add_member_locked(progress).await?);
        }
        for name in members.into_iter().skip(count as usize).rev() {
            self.remove_member_locked(&name, progress).await?;
            report.removed.push(name);
        }
        Ok(())
    }

    async fn add_member_locked(&self, progress: &Progress) -> Result<String> {
        let mut topology = self.topology()?;
        topology.grow(self, LabRole::Metad, topology.count(LabRole::Metad) + 1)?;
        let added = &topology.services[topology.services.len() - 1..];
        let name = added[0].name();
        let addr = added[0].dial_addr().to_string();
        if topology.etcd.is_none() {
            self.operator()?.add_member(&name, &addr).await?;
        }
        write_toml(&self.topology_file(), &topology)?;
        self.write_service_files(&topology)?;
        self.create_network(&topology)?;
        let started = self.processes_of(added);
        started.iter().try_for_each(|process| process.start())?;
        self.probe()?
            .await_ready(&started, ready::TIMEOUT, progress)
            .await?;
        self.write_client_file()?;
        Ok(name)
    }

    async fn remove_member_locked(&self, name: &str, progress: &Progress) -> Result<()> {
        let topology = self.topology()?;
        let member = topology
            .of(LabRole::Metad)
            .find(|member| member.name() == name)
            .cloned();
        let member = member.context(format!("{name} is no metad member: see `seam dev status`"))?;
        ensure!(
            topology.count(LabRole::Metad) > 1,
            "{name} is the only member: add another one first"
        );
        progress.show(&format!("removing {name}"));
        if topology.etcd.is_none() {
            self.operator()?.remove_member(name).await?;
        }
        progress.clear();
        self.delete_services(&[member])?;
        self.write_service_files(&self.topology()?)
    }
}
