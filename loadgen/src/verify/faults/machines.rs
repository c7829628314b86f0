//! Faults that take a disk or a machine away for good. Each ends by waiting for a new ack, and if
//! it succeeds, leaves the cluster with as many nodes and members as before. The head is the open
//! segment of the loaded topic, and `choice` is any random number.

use super::Attempt;
use anyhow::{Context, Result};
use seam_lab::{LabRole, Progress, ScaleTarget};
use tokio::time::timeout;

impl Attempt<'_> {
    /// Destroys the disk of one of the head's replicas, which `choice` picks, and starts the node
    /// at once. The empty node races with the recovery.
    pub(super) async fn replace_disk(&mut self, choice: usize) -> Result<()> {
        let replicas = self.aim_at_head().await?;
        let victim = &replicas[choice % replicas.len()];
        self.hit(victim, |lab| lab.lose_disk(victim))?;
        self.lab.restart(victim).await?;
        self.survive().await
    }

    /// Adds a node and removes the head's primary. If `is_dead`, kills the primary and destroys its
    /// disk before the removal. Fails if the removal outlasts the injector's timeout.
    pub(super) async fn replace_node(&mut self, is_dead: bool) -> Result<()> {
        let silent = Progress::silent();
        let limit = self.injector.timeout;
        let nodes = self.lab.topology()?.of(LabRole::Segd).count() as u32;
        let scaled = self
            .lab
            .scale(&[ScaleTarget::Segd(nodes + 1)], &silent)
            .await?;
        self.note(format!("added {}", scaled.added.join(" ")));
        let victim = &self.aim_at_head().await?[0];
        match is_dead {
            true => self.hit(victim, |lab| lab.lose_disk(victim))?,
            false => self.record_hit(victim, self.now_us()),
        }
        let removed = timeout(limit, self.lab.remove_node(victim, &silent)).await;
        removed.context(format!("{victim} is not removed after {limit:?}"))??;
        self.survive().await
    }

    /// Destroys the disk of the metad member that `choice` picks, and waits until it votes again.
    pub(super) async fn wipe_member(&mut self, choice: usize) -> Result<()> {
        let victim = &self.pick_member(choice).await?;
        self.hit(victim, |lab| lab.lose_disk(victim))?;
        self.lab.restart(victim).await?;
        self.survive().await
    }

    /// Adds a metad member, removes the old one that `choice` picks, and waits for a roll.
    pub(super) async fn replace_member(&mut self, choice: usize) -> Result<()> {
        let victim = &self.pick_member(choice).await?;
        self.record_hit(victim, self.now_us());
        let added = self.lab.add_member(&Progress::silent()).await?;
        self.note(format!("added {added}"));
        self.lab.remove_member(victim, &Progress::silent()).await?;
        self.aim_at_head().await?;
        self.await_roll().await?;
        self.survive().await
    }

    /// Returns the name of a member. The leader is twice as likely as each of the others.
    async fn pick_member(&self, choice: usize) -> Result<String> {
        let members = self.lab.select("metad")?;
        Ok(match members.get(choice % (members.len() + 1)) {
            Some(member) => member.name.clone(),
            None => self.injector.client.operator().status().await?.leader,
        })
    }
}
