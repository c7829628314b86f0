//! The newest point of metad's history that this process knows. The client names it in its calls,
//! and a member whose state does not contain it refuses them.
//!
//! A lineage is the cluster's history since it was last bootstrapped, anew or again from a backup.

use super::MetaClient;
use crate::cluster::KnownCluster;
use seamlog_wire::identity::HistoryPoint;
use seamlog_wire::message::{Body, Form};
use tokio::sync::watch;
use tonic::Request;
use tonic::metadata::MetadataValue;

/// The gRPC metadata key under which a caller names the newest [`HistoryPoint`] that it has seen.
pub const HISTORY_POINT_KEY: &str = "seam-seen-bin";

pub(super) struct Seen {
    /// The cluster of `point`. A client of the SDK knows its cluster, but no point.
    pub cluster: KnownCluster,
    /// `None` until the process learns of any history. It never changes its lineage afterwards.
    point: watch::Sender<Option<HistoryPoint>>,
    /// A point of a later lineage, once a member has shown one.
    successor: watch::Sender<Option<HistoryPoint>>,
}

impl Seen {
    pub fn new(cluster: KnownCluster) -> Seen {
        Seen {
            cluster,
            point: Default::default(),
            successor: Default::default(),
        }
    }

    /// See [`MetaClient::note_seen`].
    pub fn note(&self, new: HistoryPoint) -> bool {
        if self.cluster.learn(Some(new.cluster)).is_err() {
            return false;
        }
        let mut fits = false;
        self.point.send_modify(|point| {
            let known = point.get_or_insert(new);
            fits = new.same_lineage(known);
            if fits && new.version > known.version {
                *known = new;
            } else if new.succeeds(known) {
                self.successor.send_replace(Some(new));
            }
        });
        fits
    }

    /// Adds the cluster and the point to `request`, as far as they are known.
    pub fn attach<T>(&self, mut request: Request<T>) -> Request<T> {
        self.cluster.name_in(request.metadata_mut());
        if let Some(point) = *self.point.borrow() {
            let value = MetadataValue::from_bytes(&point.encode(Form::Named));
            request.metadata_mut().insert_bin(HISTORY_POINT_KEY, value);
        }
        request
    }
}

impl MetaClient {
    /// Returns the cluster that this client names in its calls, and learns from their answers.
    pub fn cluster(&self) -> &KnownCluster {
        &self.members.seen.cluster
    }

    /// Returns the newest point that this client was told or has watched; `None` before the first.
    pub fn seen(&self) -> Option<HistoryPoint> {
        *self.members.seen.point.borrow()
    }

    /// Notes a point that was stored earlier or came with an answer, and keeps the higher version.
    /// Returns false if it belongs to another lineage or cluster than the first point; the caller
    /// must then ignore the answer. A later lineage also wakes [`Self::bootstrapped_again`].
    pub fn note_seen(&self, point: HistoryPoint) -> bool {
        self.members.seen.note(point)
    }

    /// Waits until a member shows that the cluster was bootstrapped again, and returns a point of
    /// the new lineage. Nothing that the process has learned from metad holds any longer, so it
    /// must start again.
    pub async fn bootstrapped_again(&self) -> HistoryPoint {
        let mut successor = self.members.seen.successor.subscribe();
        let point = successor.wait_for(Option::is_some).await;
        point
            .ok()
            .and_then(|point| *point)
            .expect("the client keeps the sender")
    }
}
