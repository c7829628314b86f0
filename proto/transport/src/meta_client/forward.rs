//! Lets a router make admin calls in the name of a client (ADR 51).
//!
//! A header of the call holds the client's names. It holds no role, so a router cannot pose as a
//! node or a member.

use super::{MetaClient, MetaError, traced};
use seamlog_grpc::AdminMessage;
use seamlog_wire::access::{Principal, Role};
use seamlog_wire::admin::AdminRequest;
use seamlog_wire::codec;
use seamlog_wire::policy::CertificateNames;
use std::sync::Arc;
use std::time::Duration;
use tonic::metadata::{MetadataMap, MetadataValue};
use tonic::{Request, Status};

/// The gRPC metadata key under which a router names its client.
const CLIENT_KEY: &str = "seam-client-bin";
/// The key of the client's principal by its certificate's subject. The first header has the one by
/// its common name, so metad chooses by its own policy, which may be newer than the router's.
const SUBJECT_KEY: &str = "seam-subject-bin";

/// The gRPC metadata key under which an admin call names the newest format level that its sender
/// knows. Release 0.1.0 names none.
pub const LEVEL_KEY: &str = "seam-known-level";

/// Returns the newest format level that the sender of an admin call with these `headers` knows.
pub fn level_named_in(headers: &MetadataMap) -> u32 {
    let text = headers.get(LEVEL_KEY).and_then(|value| value.to_str().ok());
    text.and_then(|text| text.parse().ok())
        .unwrap_or(codec::FIRST_LEVEL)
}

impl MetaClient {
    /// Returns a clone whose admin and status calls name `client`, and end after `limit`.
    pub fn on_behalf_of(&self, client: &Principal, limit: Duration) -> MetaClient {
        let mut clone = self.within(limit);
        clone.forwards_for = Some(client.clone());
        clone
    }

    /// Asks for admin answers that a release which knows no format level above `level` can decode.
    #[must_use]
    pub fn knowing(mut self, level: u32) -> MetaClient {
        self.config.release.newest_level = level.min(self.config.release.newest_level);
        self
    }

    /// Returns a clone whose calls end after `limit`.
    ///
    /// The limit is at most this client's own, and at least that of one attempt: a shorter one
    /// would make all clones treat a healthy leader as failed.
    pub fn within(&self, limit: Duration) -> MetaClient {
        let own_limit = Duration::from_millis(self.config.call_timeout_ms);
        let limit = limit.max(self.config.attempt_timeout()).min(own_limit);
        let mut clone = self.clone();
        clone.config.call_timeout_ms = limit.as_millis() as u64;
        clone
    }

    /// Like [`Self::admin`] and [`Self::create_topic`], but returns the answer encoded.
    pub async fn admin_encoded(&self, request: AdminRequest) -> Result<AdminMessage, MetaError> {
        if let AdminRequest::Change(change) = &request
            && let Some((name, new)) = change.new_topic()
        {
            let topic = self.create_topic(name, new).await?;
            return Ok(AdminMessage::pack(&topic));
        }
        self.send_admin(request, &mut false).await
    }

    /// Wraps `message` in a request to metad's admin service.
    pub(super) fn admin_call<T>(&self, message: T) -> Request<T> {
        let mut call = self.members.seen.attach(traced(message));
        call.metadata_mut()
            .insert(LEVEL_KEY, self.config.release.newest_level.into());
        if let Some(client) = &self.forwards_for {
            name_client(call.metadata_mut(), client);
        }
        call
    }
}

fn name_client(headers: &mut MetadataMap, client: &Principal) {
    let names: Vec<&str> = client.names.iter().map(|name| &**name).collect();
    let user = client.user_by(CertificateNames::CommonName);
    let encoded = codec::encode(&(&*client.name, names, &**user));
    headers.insert_bin(CLIENT_KEY, MetadataValue::from_bytes(&encoded));
    if let Some(users) = &client.certificate {
        let subject = MetadataValue::from_bytes(users.by_subject.as_bytes());
        headers.insert_bin(SUBJECT_KEY, subject);
    }
}

/// Returns the client that a call's `headers` name, if any. The caller must check that the sender
/// may forward calls. Fails with `InvalidArgument` if the header is malformed.
pub fn client_named_in(headers: &MetadataMap) -> Result<Option<Principal>, Status> {
    let Some(value) = headers.get_bin(CLIENT_KEY) else {
        return Ok(None);
    };
    let decoded =
        codec::decode::<(String, Vec<String>, String)>(&value.to_bytes().unwrap_or_default());
    // metad logs the name, so a line break in it could forge a line.
    let decoded = decoded
        .ok()
        .filter(|(name, _, user)| !name.chars().chain(user.chars()).any(char::is_control));
    let malformed =
        |key| Status::invalid_argument(format!("the header {key} is malformed; check the router"));
    let (name, names, user) = decoded.ok_or_else(|| malformed(CLIENT_KEY))?;
    let client = Principal {
        name: name.into(),
        names: names.into_iter().map(Arc::<str>::from).collect(),
        role: Role::Client,
        user: user.into(),
        certificate: None,
    };
    let Some(subject) = headers.get_bin(SUBJECT_KEY) else {
        return Ok(Some(client));
    };
    let subject = subject.to_bytes().ok();
    let subject = subject.as_deref().and_then(|it| str::from_utf8(it).ok());
    let subject = subject.filter(|it| !it.contains(char::is_control));
    let subject = subject.ok_or_else(|| malformed(SUBJECT_KEY))?;
    Ok(Some(client.with_subject(subject)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_header_carries_all_names_but_no_role_and_no_line_break() {
        let principal = |name: &str, role| Principal {
            name: name.into(),
            names: [name, "db.example.com"].map(Arc::<str>::from).into(),
            role,
            user: "User:billing".into(),
            certificate: None,
        };
        let mut headers = MetadataMap::new();
        assert_eq!(client_named_in(&headers).unwrap(), None);
        name_client(&mut headers, &principal("billing", Role::Metad));
        let named = client_named_in(&headers).unwrap();
        assert_eq!(named, Some(principal("billing", Role::Client)));
        let guest = Principal::client("a").with_subject("User:CN=a,OU=guests");
        let by_subject = Principal {
            user: "User:CN=a,OU=guests".into(),
            ..guest.clone()
        };
        name_client(&mut headers, &by_subject);
        assert_eq!(client_named_in(&headers).unwrap(), Some(guest));
        name_client(&mut headers, &principal("two\nlines", Role::Client));
        assert!(client_named_in(&headers).is_err());
        headers.insert_bin(CLIENT_KEY, MetadataValue::from_bytes(b"junk"));
        assert!(client_named_in(&headers).is_err());
    }
}
