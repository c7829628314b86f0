//! Network faults: cut links and lost packets. Each is healed after a while, and the victim rejoins
//! a cluster that has continued without it.

use super::Attempt;
use anyhow::Result;
use lab::{Direction, Lab};

/// The share of packets lost on every link. With more, TCP gives up and the link is in effect cut.
const LOSS_PERCENT: f64 = 10.0;

impl Attempt<'_> {
    /// Cuts the primary off from all peers, and expects another node to take over.
    pub(super) async fn isolate_primary(&mut self, direction: Direction) -> Result<()> {
        let primary = &self.aim_at_head().await?[0];
        self.hit(primary, |lab| lab.cut(primary, &[], direction))?;
        self.hold(Lab::heal).await?;
        self.expect_takeover().await
    }

    /// Cuts the primary off from some peers, both ways. `peers` gets the followers' names and
    /// returns the patterns to cut.
    pub(super) async fn cut_primary_from(
        &mut self,
        peers: fn(&[String]) -> Vec<String>,
    ) -> Result<()> {
        let replicas = self.aim_at_head().await?;
        let (primary, peers) = (&replicas[0], peers(&replicas[1..]));
        self.hit(primary, |lab| lab.cut(primary, &peers, Direction::Both))?;
        self.hold(Lab::heal).await
    }

    /// Isolates metad's leader until a roll shows that there is a new one.
    pub(super) async fn cut_metad_leader(&mut self) -> Result<()> {
        let leader = self.injector.client.admin().status().await?.leader;
        self.aim_at_head().await?;
        self.hit(&leader, |lab| lab.cut(&leader, &[], Direction::Both))?;
        self.survive().await?;
        self.await_roll().await.map(drop)
    }

    /// Drops a share of the packets on every link for the hold time.
    pub(super) async fn lose_packets(&mut self) -> Result<()> {
        self.hit("all", |lab| lab.lose_packets("all", LOSS_PERCENT))?;
        self.hold(Lab::heal).await
    }

    /// Pauses and resumes the primary while packets are lost. The loss lasts until the repair.
    pub(super) async fn pause_primary_during_loss(&mut self) -> Result<()> {
        self.lab.lose_packets("all", LOSS_PERCENT)?;
        self.pause_primary().await?;
        self.await_ack(self.now_us()).await
    }
}
