//! Network faults: cut links and lost packets. Each is healed after the hold time (`--pause`) or
//! by the repair that follows every fault. The victim then rejoins a cluster that has continued
//! without it. "The primary" is that of the loaded topic's head.

use super::Attempt;
use anyhow::Result;
use seam_lab::{Direction, Lab};

/// The share of packets lost on every link. With more, TCP gives up and the link is in effect cut.
const LOSS_PERCENT: f64 = 10.0;

impl Attempt<'_> {
    /// Drops all the primary's packets in `direction` for the hold time. Then `verify`, but not
    /// `soak`, waits until its segment is sealed.
    pub(super) async fn isolate_primary(&mut self, direction: Direction) -> Result<()> {
        let primary = &self.aim_at_head().await?[0];
        self.hit(primary, |lab| lab.cut(primary, &[], direction))?;
        self.hold(Lab::heal).await?;
        self.expect_takeover().await
    }

    /// Cuts the primary off from some peers, both ways, for the hold time. `peers` gets the
    /// followers' names and returns the process names or roles to cut.
    pub(super) async fn cut_primary_from(
        &mut self,
        peers: fn(&[String]) -> Vec<String>,
    ) -> Result<()> {
        let replicas = self.aim_at_head().await?;
        let primary = &replicas[0];
        let peers = peers(&replicas[1..]);
        self.hit(primary, |lab| lab.cut(primary, &peers, Direction::Both))?;
        self.hold(Lab::heal).await
    }

    /// Isolates metad's leader, and waits for an ack and for a roll, which needs a new leader. The
    /// cut lasts until the repair.
    pub(super) async fn cut_metad_leader(&mut self) -> Result<()> {
        let leader = self.injector.client.operator().status().await?.leader;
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

    /// Pauses and resumes the primary while packets are lost, and waits for a new ack. The loss
    /// lasts until the repair.
    pub(super) async fn pause_primary_during_loss(&mut self) -> Result<()> {
        self.lab.lose_packets("all", LOSS_PERCENT)?;
        self.pause_primary().await?;
        self.await_ack(self.now_us()).await
    }
}
