//! The object stores in which a node keeps sealed segments and backups of metad: a folder in every
//! build, and S3, Google Cloud Storage and Azure with the feature `cloud`.
//!
//! This crate moves bytes, and knows neither segments nor names of objects. Its caller checks all
//! that it gets, and limits the time of each call.

#[cfg(feature = "cloud")]
mod cloud;
mod folder;
mod name;
mod url;

pub use url::BucketUrl;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use std::ops::Range;

/// Lets the clients of cloud stores speak TLS 1.2 too, because some stores have nothing newer. Call
/// it before anything else installs the process's default TLS provider, or it does nothing.
///
/// These clients can take only that default. All other connections of segd name their provider and
/// TLS 1.3 themselves.
pub fn allow_tls12() {
    #[cfg(feature = "cloud")]
    let _ = std::sync::Arc::unwrap_or_clone(seamlog_transport::crypto::provider_with_tls12())
        .install_default();
}

/// The content of an object, in pieces of any size. An error ends the put without an object.
pub type Pieces<'a> = BoxStream<'a, Result<Bytes, StoreError>>;

/// One object in a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listed {
    /// The whole name, as for [`ObjectStore::get`].
    pub name: String,
    pub bytes: u64,
}

/// Why a call has failed. No message contains credentials.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StoreError {
    /// The store has no such object. Some stores say the same if the whole bucket is missing.
    #[error("the bucket has no such object")]
    NotFound,
    /// The call says nothing about the object. A put or a deletion may still take effect.
    #[error("{0}")]
    Failed(String),
}

/// A flat space of objects that never change. A name consists of letters, digits and `-`, in parts
/// that `/` separates. A caller may drop each future and stream at any time.
pub trait ObjectStore: Send + Sync + 'static {
    /// Stores an object under a name that was never used. The object is durable when the call
    /// succeeds, and no other call sees a part of it.
    fn put<'a>(
        &'a self,
        name: &'a str,
        pieces: Pieces<'a>,
    ) -> BoxFuture<'a, Result<(), StoreError>>;

    /// Returns these bytes of an object. The answer is shorter, or empty, only if the object ends
    /// before the range does.
    fn get<'a>(
        &'a self,
        name: &'a str,
        bytes: Range<u64>,
    ) -> BoxFuture<'a, Result<Bytes, StoreError>>;

    /// Lists the objects at any depth below `folder`, which ends in `/`, in any order. A folder
    /// without objects is no error, but a missing bucket is.
    fn list<'a>(&'a self, folder: &'a str) -> BoxStream<'a, Result<Listed, StoreError>>;

    /// Deletes an object. It succeeds if there is none.
    fn delete<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<(), StoreError>>;

    /// Returns whether a stranger without credentials can read this object.
    fn is_public<'a>(&'a self, _name: &'a str) -> BoxFuture<'a, bool> {
        Box::pin(std::future::ready(false))
    }
}
