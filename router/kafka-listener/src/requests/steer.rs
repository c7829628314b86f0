//! The shell around a connection's [`Steering`]. It supplies the metadata, waits, and counts.

use super::context::Context;
use crate::metrics::SteeringMetrics;
use kafka_protocol::ResponseError;
use router_kafka_core::produce::Failure;
use router_kafka_core::steering::{Elsewhere, HOLD_MS, Steering};
use router_service::Session;
use seamlog_wire::RangeId;
use std::time::Duration;

pub struct Steer {
    steering: Steering,
    metrics: SteeringMetrics,
}

impl Steer {
    pub fn new(session: &Session, metrics: SteeringMetrics) -> Self {
        let steering = Steering::new(session.clock().now(), session.broker_history());
        Steer { steering, metrics }
    }

    /// Prepares for the request in `cx`.
    pub fn begin(&mut self, cx: &Context) -> &mut Self {
        let now = cx.session.clock().now();
        let history = cx.session.broker_history();
        self.steering.begin(now, history, &cx.client_id);
        self
    }

    /// Fails if an idempotent producer should resend its batch to the new leader of `range`.
    pub fn check_leader(&mut self, session: &Session, range: RangeId) -> Result<(), Failure> {
        if self.steering.refuses(|| session.range_facts(range)) {
            self.metrics.refused.inc();
            let message = "another router now leads this partition";
            return Err(Failure::new(ResponseError::NotLeaderOrFollower, message));
        }
        Ok(())
    }

    /// Waits if a batch without idempotence could overtake those at the earlier leader of `range`.
    pub async fn await_earlier_leader(&mut self, session: &Session, range: RangeId) {
        if self.steering.holds(range, || session.range_facts(range)) {
            self.metrics.held.inc();
            tokio::time::sleep(Duration::from_millis(HOLD_MS)).await;
        }
    }

    /// Returns where a consumer in `rack` should read `range`, or `None` if it should do so here.
    pub fn place_fetch(
        &mut self,
        session: &Session,
        range: RangeId,
        rack: &str,
    ) -> Option<Elsewhere> {
        let facts = || session.range_facts(range);
        let elsewhere = self.steering.place_fetch(range, rack, facts)?;
        match elsewhere {
            Elsewhere::NotLeader => self.metrics.refused.inc(),
            Elsewhere::PreferredReplica(_) => self.metrics.redirected.inc(),
        };
        Some(elsewhere)
    }
}
