//! Tracks the cluster's format level, as metad's watch reports it, and whether metad refuses this
//! release because it does not know that level.

use super::MetaClient;
use tokio::sync::watch;
use tonic::Status;

/// The gRPC metadata key that marks the refusal of a release which does not know the format level.
pub const WRONG_RELEASE_KEY: &str = "seam-wrong-release";

#[derive(Default)]
pub(super) struct LevelRefusal {
    /// Why metad refuses this release; empty while it does not.
    refusal: watch::Sender<String>,
}

impl LevelRefusal {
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
        self.cluster().level.subscribe()
    }

    /// Waits until metad refuses a watch because this release does not know the cluster's format
    /// level. Returns the reason with its remedy. The process must then stop.
    pub async fn release_refused(&self) -> String {
        let mut refusal = self.members.level.refusal.subscribe();
        let why = refusal.wait_for(|why| !why.is_empty()).await;
        why.expect("the client keeps the sender").clone()
    }
}
