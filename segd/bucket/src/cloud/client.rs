//! The part of a cloud store that runs on the store's own async runtime. The first call builds the
//! client, so that bad settings fail calls and not the node's start.

use super::explain;
use super::provider::{Location, Variables};
use crate::StoreError;
use bytes::Bytes;
use futures::TryStreamExt;
use object_store::path::Path;
use object_store::{GetOptions, ObjectStore};
use std::ops::Range;
use tokio::sync::OnceCell;

/// A byte position beyond the end of any object. Servers refuse a range that does not fit into a
/// signed number.
const BEYOND_ALL: u64 = 1 << 62;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Signing {
    Signed,
    /// The requests carry no credentials.
    Unsigned,
}

pub(super) struct Client {
    pub location: Location,
    variables: Variables,
    signed: OnceCell<Box<dyn ObjectStore>>,
    unsigned: OnceCell<Box<dyn ObjectStore>>,
}

impl Client {
    pub(super) fn new(location: Location) -> Self {
        Self {
            variables: location.provider.variables(),
            location,
            signed: OnceCell::new(),
            unsigned: OnceCell::new(),
        }
    }

    /// Each call tries to build the client until one succeeds, since a missing file may appear.
    pub(super) async fn store(&self, signing: Signing) -> Result<&dyn ObjectStore, StoreError> {
        let cell = match signing {
            Signing::Signed => &self.signed,
            Signing::Unsigned => &self.unsigned,
        };
        let build = || async {
            self.check_endpoints()?;
            let built = self.location.build(&self.variables, signing);
            built.map_err(|error| self.failed(&error))
        };
        Ok(cell.get_or_try_init(build).await?.as_ref())
    }

    /// Refuses an endpoint that is malformed or has credentials. The libraries would log the
    /// credentials, and say little about a malformed address.
    fn check_endpoints(&self) -> Result<(), StoreError> {
        for (name, value) in &self.variables {
            let ends = [
                "_ENDPOINT",
                "_ENDPOINT_URL",
                "_ENDPOINT_URL_S3",
                "_BASE_URL",
            ];
            // A variable such as AWS_USE_DUALSTACK_ENDPOINT is a flag, not an address.
            let is_address = ends.iter().any(|end| name.ends_with(end)) && !name.contains("_USE_");
            let has_scheme = value.starts_with("https://") || value.starts_with("http://");
            if is_address && (!has_scheme || value.contains(['@', '?', '#', ' '])) {
                return Err(StoreError::Failed(format!(
                    "{name} is no plain address: write https://host[:port], without credentials"
                )));
            }
        }
        Ok(())
    }

    pub(super) fn failed(&self, error: &object_store::Error) -> StoreError {
        StoreError::Failed(explain::explain(
            error,
            self.location.provider,
            &self.variables,
        ))
    }

    pub(super) async fn get(
        &self,
        signing: Signing,
        path: &Path,
        bytes: Range<u64>,
    ) -> Result<Bytes, StoreError> {
        let start = bytes.start.min(BEYOND_ALL - 1);
        let end = bytes.end.min(BEYOND_ALL);
        // HTTP has no empty range, and the answer must still say whether the object exists.
        let options = GetOptions::new().with_range(Some(start..end.max(start + 1)));
        let answer = match self.store(signing).await?.get_opts(path, options).await {
            Ok(answer) => answer,
            Err(error) if explain::starts_beyond_end(&error) => return Ok(Bytes::new()),
            Err(error) if explain::lacks_object(&error) => return Err(StoreError::NotFound),
            Err(error) => return Err(self.failed(&error)),
        };
        if bytes.is_empty() {
            return Ok(Bytes::new());
        }
        // The library has checked that this is the part of the asked range that the object has.
        let length = (answer.range.end - answer.range.start) as usize;
        let wrong_length = || {
            StoreError::Failed(format!(
                "the bucket announced {length} bytes and sent another number; check any proxy"
            ))
        };
        let mut body = answer.into_stream().map_err(|error| self.failed(&error));
        let mut content = Vec::with_capacity(length);
        while let Some(piece) = body.try_next().await? {
            if piece.len() > length - content.len() {
                return Err(wrong_length());
            }
            content.extend_from_slice(&piece);
        }
        if content.len() < length {
            return Err(wrong_length());
        }
        Ok(content.into())
    }
}
