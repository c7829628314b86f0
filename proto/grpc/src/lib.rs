//! gRPC messages and services of the control plane, generated from `proto/seamlog.proto`.

#![allow(clippy::all, missing_docs)]

use seam_wire::codec;
use serde::{Deserialize, Serialize, de::DeserializeOwned};

tonic::include_proto!("seamlog.v1");

impl AdminMessage {
    /// Encodes a request or an answer of `seam_wire::admin`.
    pub fn pack(value: &impl Serialize) -> Self {
        let body = codec::encode(value);
        AdminMessage { body: body.into() }
    }

    /// Decodes the body. Fails with `InvalidArgument` unless it is exactly one `T`.
    pub fn unpack<T: DeserializeOwned>(&self) -> Result<T, tonic::Status> {
        codec::decode(&self.body).map_err(|why| {
            tonic::Status::invalid_argument(format!(
                "cannot decode the admin message ({why}); use the same release for client and metad"
            ))
        })
    }
}
