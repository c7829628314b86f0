//! Counts a client's requests against its principal's quota (ADR 73).

use super::client::Client;
use super::meter::Meter;
use super::quotas::{REQUEST_BYTES, Traffic};
use seamlog_transport::pool::Share;
use std::sync::Arc;

/// Proves that one call was counted against a client's quota. A session's reads and look-ups at
/// nodes require it as an argument, so no listener can skip the quota.
pub struct Paid(());

impl Client {
    /// Waits until the principal's quota allows another call, and counts it.
    pub async fn pay_for_call(&self) -> Paid {
        self.requests.pass(REQUEST_BYTES).await;
        Paid(())
    }

    /// Returns a meter that tells how long the client should pause its reads of topics.
    pub fn fetch_meter(&self) -> Meter {
        self.meter(Traffic::Read, &self.shares.reads)
    }

    /// Waits until a coordinator may write `bytes` to a group's log for the client.
    pub async fn wait_for_group_quota(&self, bytes: usize) {
        let meter = self.meter(Traffic::GroupWrite, &self.shares.kafka);
        meter.pass(bytes).await;
    }

    /// Returns the meter for requests and for the work that they cause. Without it, a flood of
    /// queries would take the processors that a quota keeps free.
    pub fn requests(&self) -> &Meter {
        &self.requests
    }

    pub(super) fn meter(&self, traffic: Traffic, memory: &Arc<Share>) -> Meter {
        Meter::new(&self.tenants, &self.principal.user, traffic, memory)
    }
}
