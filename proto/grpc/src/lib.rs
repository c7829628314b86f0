//! gRPC messages and services of the control plane, generated from `proto/seamlog.proto`.
//!
//! The repository holds the generated code, so that no build has to compile the generator. After a
//! change to the `.proto` file, run `UPDATE_CODE=1 cargo test -p codegen`.

#![allow(clippy::all, missing_docs)]

use seamlog_wire::admin::AdminRequest;
use seamlog_wire::codec;
use serde::{Deserialize, Serialize, de::DeserializeOwned};

include!("generated.rs");

/// The largest size of an admin message before compression.
const MAX_ADMIN_BYTES: u32 = 128 << 20;
/// The largest admin request, both before and after compression.
pub const MAX_REQUEST_BYTES: u32 = 1 << 20;

/// Estimates the most memory that an admin request of `sent_bytes` takes once it is decoded. LZ4
/// expands 256 times at most, and a server keeps a few copies.
pub fn request_memory_bytes(sent_bytes: usize) -> usize {
    4 * sent_bytes
        .saturating_mul(256)
        .min(MAX_REQUEST_BYTES as usize)
}

impl AdminMessage {
    /// Encodes a request or an answer of `seamlog_wire::admin`. The bytes name their fields, so
    /// that a client can read the answers of later releases.
    pub fn pack(value: &impl Serialize) -> Self {
        let body = codec::store_compressed(value);
        AdminMessage { body: body.into() }
    }

    /// Decodes the body. Fails with `InvalidArgument` unless it is exactly one `T`.
    pub fn unpack<T: DeserializeOwned>(&self) -> Result<T, tonic::Status> {
        self.unpack_at_most(MAX_ADMIN_BYTES)
    }

    /// Like [`Self::pack`]. It is not generic, so only this crate compiles the large encoder.
    pub fn pack_request(request: &AdminRequest) -> Self {
        Self::pack(request)
    }

    /// Like [`Self::unpack`], for a request of at most [`MAX_REQUEST_BYTES`].
    pub fn unpack_request(&self) -> Result<AdminRequest, tonic::Status> {
        self.unpack_at_most(MAX_REQUEST_BYTES)
    }

    /// Like [`Self::unpack`], and also fails if the body expands to more than `max_bytes`.
    pub fn unpack_at_most<T: DeserializeOwned>(&self, max_bytes: u32) -> Result<T, tonic::Status> {
        let value = match self.body.first_chunk().copied().map(u32::from_le_bytes) {
            Some(bytes) if bytes <= max_bytes => codec::load_compressed(&self.body),
            Some(bytes) => {
                return Err(tonic::Status::invalid_argument(format!(
                    "cannot decode the admin message: it claims {bytes} bytes, and the limit is \
                     {max_bytes}; ask for less in one call"
                )));
            }
            None => Err(codec::CodecError::Malformed("bad length".to_owned())),
        };
        value.map_err(|why| {
            tonic::Status::invalid_argument(format!(
                "cannot decode the admin message ({why}); use the same release for client and metad"
            ))
        })
    }
}

impl Release {
    /// Returns the release of this program.
    pub fn this() -> Self {
        Release {
            version: codec::RELEASE.to_owned(),
            oldest_level: codec::OLDEST_LEVEL,
            newest_level: codec::NEWEST_LEVEL,
        }
    }

    /// Returns whether the release can work in a cluster with this format level.
    pub fn knows(&self, level: u32) -> bool {
        (self.oldest_level..=self.newest_level).contains(&level)
    }
}
