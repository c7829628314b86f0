//! gRPC messages and services of the control plane, generated from `proto/seamlog.proto`.

#![allow(clippy::all, missing_docs)]

use serde::{Deserialize, Serialize, de::DeserializeOwned};

tonic::include_proto!("seamlog.v1");

impl AdminMessage {
    /// Encodes a request or an answer of `seam_wire::admin`.
    pub fn pack(value: &impl Serialize) -> Self {
        let body = postcard::to_allocvec(value).expect("plain data always encodes");
        AdminMessage { body: body.into() }
    }

    /// Decodes the body. Fails with `InvalidArgument` unless it is exactly one `T`.
    pub fn unpack<T: DeserializeOwned>(&self) -> Result<T, tonic::Status> {
        let Ok((value, [])) = postcard::take_from_bytes(&self.body) else {
            let why = "cannot decode the admin message; use the same release for client and metad";
            return Err(tonic::Status::invalid_argument(why));
        };
        Ok(value)
    }
}
