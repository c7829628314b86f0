//! The cluster to which a process belongs, and the gRPC header that names it (ADR 45).
//!
//! Certificates and addresses do not tell clusters apart, and each cluster counts its ids from 1.
//! A process therefore keeps the first cluster that it learns of, and refuses all others.

use seamlog_wire::identity::ClusterId;
use thiserror::Error;
use tokio::sync::watch;
use tonic::Request;
use tonic::metadata::MetadataMap;

/// The gRPC metadata key under which a call or an answer names its cluster, as a decimal number.
const KEY: &str = "seam-cluster";

/// A peer has named another cluster than ours.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("this process belongs to {ours}, and its peer to {theirs}")]
pub struct OtherCluster {
    pub ours: ClusterId,
    pub theirs: ClusterId,
}

/// What a process knows about its cluster. At first it knows nothing. Clones share the knowledge.
#[derive(Clone, Debug, Default)]
pub struct KnownCluster {
    /// Never changes once it is set.
    id: watch::Sender<Option<ClusterId>>,
    /// The format level. It is 0 until a watch has told it.
    pub(crate) level: watch::Sender<u32>,
}

impl KnownCluster {
    /// Returns the cluster, or `None` until the process has learned it.
    pub fn id(&self) -> Option<ClusterId> {
        *self.id.borrow()
    }

    /// Waits until the process has learned its cluster.
    pub async fn learned(&self) -> ClusterId {
        drop(self.id.subscribe().wait_for(Option::is_some).await);
        self.id().expect("the wait ends only with an id")
    }

    /// Fails if both this process and the peer know their clusters, and these differ.
    pub fn check(&self, theirs: Option<ClusterId>) -> Result<(), OtherCluster> {
        match self.id().zip(theirs) {
            Some((ours, theirs)) if ours != theirs => Err(OtherCluster { ours, theirs }),
            Some(_) | None => Ok(()),
        }
    }

    /// Like [`Self::check`], but a process that knows no cluster yet adopts `theirs`.
    pub fn learn(&self, theirs: Option<ClusterId>) -> Result<(), OtherCluster> {
        self.id.send_if_modified(|id| {
            let before = *id;
            *id = before.or(theirs);
            *id != before
        });
        self.check(theirs)
    }

    /// Notes the cluster's format level. Keeps the higher one, because a member of metad may lag.
    pub fn note_level(&self, level: u32) {
        self.level
            .send_if_modified(|known| std::mem::replace(known, level.max(*known)) < level);
    }

    /// Returns the cluster's format level, or 0 until a watch has told it.
    pub fn level(&self) -> u32 {
        *self.level.borrow()
    }

    /// Waits until the cluster has this format level or a higher one.
    pub async fn reached(&self, level: u32) {
        drop(self.level.subscribe().wait_for(|it| *it >= level).await);
    }

    /// Names the cluster in the headers of a gRPC call or answer, if the process knows it.
    pub fn name_in(&self, headers: &mut MetadataMap) {
        if let Some(id) = self.id() {
            headers.insert(KEY, id.0.into());
        }
    }

    /// Wraps `message` in a gRPC request that names the cluster.
    pub fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        self.name_in(request.metadata_mut());
        request
    }
}

/// Returns the cluster that gRPC `headers` name; `None` if the header is missing or no number.
pub fn cluster_named_in(headers: &MetadataMap) -> Option<ClusterId> {
    headers.get(KEY)?.to_str().ok()?.parse().ok().map(ClusterId)
}
