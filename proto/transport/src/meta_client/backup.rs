//! Fetches a backup of metad's state for a node.

use super::{MetaClient, MetaError};
use futures::future::BoxFuture;
use seamlog_grpc::backups_client::BackupsClient;
use seamlog_grpc::{BackupPart, BackupRequest};
use tonic::{Request, Streaming};

/// The parts of one backup, in order.
pub type BackupParts = Streaming<BackupPart>;

impl MetaClient {
    /// Asks the leader for a backup with a version above `newer_than`. The stream is empty if there
    /// is none. Only a leader with a majority, whose state contains all that this client has seen,
    /// answers.
    pub fn backup(&self, newer_than: u64) -> BoxFuture<'_, Result<BackupParts, MetaError>> {
        Box::pin(async move {
            let attempt = |channel, body| async move {
                let request = self.members.seen.attach(Request::new(body));
                BackupsClient::new(channel).fetch(request).await
            };
            self.call("backup", &BackupRequest { newer_than }, attempt)
                .await
        })
    }
}
