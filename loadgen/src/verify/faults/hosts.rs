//! Faults of a host that runs metad's leader, the head's primary and, if the cluster has several
//! routers, one of them. The range then needs an election before its recovery.

use super::Attempt;
use anyhow::Result;
use seam_lab::{Direction, Lab, Signal};

impl Attempt<'_> {
    /// Kills the host's processes, and waits for the recovery and a new ack.
    pub(super) async fn kill_host(&mut self, choice: usize) -> Result<()> {
        self.hit_host(choice, |lab, name| lab.signal(name, Signal::Kill).map(drop))
            .await?;
        self.await_recovery().await?;
        self.survive().await
    }

    /// Freezes the host's processes for the hold time.
    pub(super) async fn pause_host(&mut self, choice: usize) -> Result<()> {
        let names = self
            .hit_host(choice, |lab, name| {
                lab.signal(name, Signal::Pause).map(drop)
            })
            .await?;
        self.hold(|lab| {
            names
                .iter()
                .try_for_each(|name| lab.signal(name, Signal::Resume).map(drop))
        })
        .await?;
        self.expect_takeover().await
    }

    /// Drops all packets of the host's processes for the hold time.
    pub(super) async fn cut_host(&mut self, choice: usize) -> Result<()> {
        self.hit_host(choice, |lab, name| lab.cut(name, &[], Direction::Both))
            .await?;
        self.hold(Lab::heal).await?;
        self.expect_takeover().await
    }

    /// Applies `action` to each process of the host, and returns their names. `choice` picks the
    /// router. The leader comes first, so that it cannot react to the loss of the primary.
    async fn hit_host(
        &mut self,
        choice: usize,
        action: fn(&Lab, &str) -> Result<()>,
    ) -> Result<Vec<String>> {
        let routers = self.lab.select("router")?;
        let leader = self.injector.client.operator().status().await?.leader;
        let mut names = vec![leader, self.aim_at_head().await?.remove(0)];
        if routers.len() > 1 {
            names.push(routers[choice % routers.len()].name.clone());
        }
        let started_us = self.now_us();
        for name in &names {
            action(self.lab, name)?;
        }
        for name in &names {
            self.record_hit(name, started_us);
        }
        Ok(names)
    }
}
