//! What the watch has learned about the cluster's format level.

use super::MetaClient;
use tokio::sync::watch;
use tonic::Status;

/// The gRPC metadata key that marks the refusal of a release which does not know the format level.
pub const WRONG_RELEASE_KEY: &str = "seam-wrong-release";

#[derive(Default)]
pub(super) struct KnownLevel {
    level: watch::Sender<u32>,
    /// Why metad refuses this release; empty while it does not.
    refusal: watch::Sender<String>,
}

impl KnownLevel {
    /// Keeps the higher level, because a member may lag.
    pub fn note(&self, level: u32) {
        self.level
            .send_if_modified(|known| std::mem::replace(known, level.max(*known)) < level);
    }

    /// Wakes [`MetaClient::release_refused`] if `status` refuses this release.
    pub fn note_failure(&self, status: &Status) {
        if status.metadata().contains_key(WRONG_RELEASE_KEY) {
            self.refusal.send_replace(status.message().to_owned());
        }
    }
}

impl MetaClient {
    /// Follows the cluster's format level. It only rises, and is 0 until a watch has told it.
    pub fn format_level(&self) -> watch::Receiver<u32> {
        self.members.level.level.subscribe()
    }

    /// Waits until metad refuses a watch because this release does not know the cluster's format
    /// level. Returns the reason with its remedy. The process must then stop.
    pub async fn release_refused(&self) -> String {
        let mut refusal = self.members.level.refusal.subscribe();
        let why = refusal.wait_for(|why| !why.is_empty()).await;
        why.expect("the client keeps the sender").clone()
    }
}
