//! Disk faults: power loss, and a disk that ignores syncs, fails, is full or is slow.

use super::Attempt;
use super::observe::{head, node_name};
use anyhow::Result;
use seam_lab::{DiskFault, DiskReply, Lab};
use seamlog::unstable::SegmentStatus;
use std::time::Duration;

/// How long a disk ignores syncs before it loses power. The records acknowledged in this time
/// survive only on the other replicas.
const LYING_TIME: Duration = Duration::from_millis(800);
pub const SLOW: DiskFault = DiskFault::Slow(Duration::from_millis(100));
pub const NEARLY_FULL: DiskFault = DiskFault::Full {
    free_bytes: 1_000_000,
};

impl Attempt<'_> {
    /// Kills `victim` and discards its unsynced data, or a random part of it if there is a `seed`.
    /// If nothing was lost, marks the attempt as missed, so that it is repeated.
    pub(super) fn power_loss(&mut self, victim: &str, seed: Option<u64>) -> Result<()> {
        let replies = self.hit(victim, |lab| lab.power_loss(victim, seed))?;
        let lost: u64 = replies.iter().map(DiskReply::lost_bytes).sum();
        let kept = seed.map(|seed| format!(", others kept by seed {seed}"));
        self.note(format!("{victim}: {lost} unsynced bytes lost") + &kept.unwrap_or_default());
        if lost == 0 {
            self.outcome.missed = Some(format!("{victim} had no unsynced data"));
        }
        Ok(())
    }

    /// Applies [`Self::power_loss`] to the head's primary, and waits for the recovery and a new
    /// ack.
    pub(super) async fn primary_loses_power(&mut self, seed: Option<u64>) -> Result<()> {
        let primary = &self.aim_at_head().await?[0];
        self.power_loss(primary, seed)?;
        self.await_recovery().await?;
        self.survive().await
    }

    /// Makes the primary's disk ignore syncs and then lose power. The node stays down until no open
    /// segment is on it, because it would answer a recovery without knowing what it has lost.
    pub(super) async fn lying_disk(&mut self) -> Result<()> {
        let primary = &self.aim_at_head().await?[0];
        self.hit(primary, |lab| lab.break_disk(primary, DiskFault::Lie))?;
        self.await_ack(self.outcome.time.effective_us).await?;
        tokio::time::sleep(LYING_TIME).await;
        self.power_loss(primary, None)?;
        self.survive().await?;
        let moved = self.await_segments("a head without the victim", |all| {
            let open = all
                .iter()
                .filter(|segment| segment.state == SegmentStatus::Open);
            let mut replicas = open.flat_map(|segment| &segment.replicas);
            (head(all).is_some() && replicas.all(|id| node_name(*id) != *primary)).then_some(())
        });
        moved.await
    }

    /// Applies `fault` to the primary's disk for `--pause`, and heals it. Restarts the node after
    /// a failing disk, because its own restarts come later with each round.
    pub(super) async fn bad_disk(&mut self, fault: DiskFault) -> Result<()> {
        let primary = &self.aim_at_head().await?[0];
        self.hit(primary, |lab| lab.break_disk(primary, fault))?;
        self.hold(Lab::heal).await?;
        if !matches!(fault, DiskFault::Slow(_) | DiskFault::Full { .. }) {
            self.lab.restart(primary).await?;
        }
        Ok(())
    }
}
