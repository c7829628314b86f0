//! Answers DescribeUserScramCredentials from the router's copy of the users, and passes
//! AlterUserScramCredentials to metad. All changes of one user apply together, or none does.

use super::{LIMIT, admit_changes, commit};
use crate::refusal::{Refusal, forbidden, status};
use kafka_protocol::ResponseError::{
    DuplicateResource, ResourceNotFound, UnacceptableCredential, UnsupportedSaslMechanism,
};
use kafka_protocol::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;
use kafka_protocol::messages::alter_user_scram_credentials_response as altered;
use kafka_protocol::messages::describe_user_scram_credentials_response::{
    CredentialInfo, DescribeUserScramCredentialsResult,
};
use kafka_protocol::messages::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse,
    DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
};
use kafka_protocol::protocol::StrBytes;
use router_service::Session;
use seamlog_transport::scram;
use seamlog_wire::access::Resource;
use seamlog_wire::policy::{Policy, PolicyChange, ScramHash, check_user_name};
use std::collections::BTreeMap;

/// Kafka's number for each mechanism.
const MECHANISMS: [(i8, ScramHash); 2] = [(1, ScramHash::Sha256), (2, ScramHash::Sha512)];

/// The number of a mechanism, and its new credential. `None` deletes the old one.
type Edit = (i8, Option<ScramCredentialUpsertion>);

pub fn describe(
    session: &Session,
    request: DescribeUserScramCredentialsRequest,
) -> DescribeUserScramCredentialsResponse {
    let mut times = BTreeMap::<StrBytes, u32>::new();
    for user in request.users.into_iter().flatten() {
        *times.entry(user.name).or_default() += 1;
    }
    let results = session.describe_policy(|policy| {
        if times.is_empty() {
            times.extend(policy.users().keys().map(|name| (name.clone().into(), 1)));
        }
        Vec::from_iter(
            times
                .into_iter()
                .map(|(name, times)| describe_one(policy, name, times)),
        )
    });
    let results = results.map_err(|error| forbidden(error, Resource::Cluster));
    let (code, message) = status(&results);
    DescribeUserScramCredentialsResponse::default()
        .with_error_code(code)
        .with_error_message(message)
        .with_results(results.unwrap_or_default())
}

fn describe_one(policy: &Policy, name: StrBytes, times: u32) -> DescribeUserScramCredentialsResult {
    let user = match times {
        1 => policy.user(&name).ok_or_else(missing),
        _ => Err(repeated()),
    };
    let credentials = MECHANISMS.into_iter().filter_map(|(number, hash)| {
        let iterations = user.as_ref().ok()?.verifier(hash)?.iterations as i32;
        Some(
            CredentialInfo::default()
                .with_mechanism(number)
                .with_iterations(iterations),
        )
    });
    let (code, message) = status(&user);
    DescribeUserScramCredentialsResult::default()
        .with_user(name)
        .with_error_code(code)
        .with_error_message(message)
        .with_credential_infos(credentials.collect())
}

pub async fn alter(
    session: &Session,
    request: AlterUserScramCredentialsRequest,
) -> AlterUserScramCredentialsResponse {
    let admitted = admit_changes(session, request.deletions.len() + request.upsertions.len());
    let mut edits = BTreeMap::<StrBytes, Vec<Edit>>::new();
    for it in request.deletions {
        edits.entry(it.name).or_default().push((it.mechanism, None));
    }
    for it in request.upsertions {
        edits
            .entry(it.name.clone())
            .or_default()
            .push((it.mechanism, Some(it)));
    }
    let checked = Vec::from_iter(edits.iter().map(|(name, edits)| {
        admitted.clone()?;
        changes(session, name, edits)
    }));
    let all = Vec::from_iter(checked.iter().flatten().flatten().cloned());
    let committed = commit(session, all, LIMIT).await;
    let results = edits.into_keys().zip(checked).map(|(name, checked)| {
        let (code, message) = status(&checked.and(committed.clone()));
        altered::AlterUserScramCredentialsResult::default()
            .with_user(name)
            .with_error_code(code)
            .with_error_message(message)
    });
    AlterUserScramCredentialsResponse::default().with_results(results.collect())
}

fn changes(session: &Session, name: &str, edits: &[Edit]) -> Result<Vec<PolicyChange>, Refusal> {
    check_user_name(name).map_err(|why| Refusal::new(UnacceptableCredential, why.to_string()))?;
    let old = session.describe_policy(|policy| policy.user(name).cloned());
    let old = old.map_err(|error| forbidden(error, Resource::Cluster))?;
    let mut changes = BTreeMap::new();
    for (number, new) in edits {
        let Some((_, hash)) = MECHANISMS.into_iter().find(|it| it.0 == *number) else {
            let why = "choose SCRAM-SHA-256 or SCRAM-SHA-512";
            return Err(Refusal::new(UnsupportedSaslMechanism, why));
        };
        if new.is_none() && old.as_ref().and_then(|it| it.verifier(hash)).is_none() {
            return Err(missing());
        }
        let verifier = new.as_ref().map(|it| {
            Box::new(scram::verifier(
                hash,
                &it.salted_password,
                &it.salt,
                it.iterations as u32,
            ))
        });
        let change = PolicyChange::SetVerifier {
            name: name.to_owned(),
            hash,
            verifier,
        };
        let is_hashed = new
            .iter()
            .all(|it| it.salted_password.len() == hash.bytes());
        if !is_hashed || change.check(session.certificate_names()).is_err() {
            let why = "salt the password with 1 to 64 bytes, in 4,096 to 16,384 iterations";
            return Err(Refusal::new(UnacceptableCredential, why));
        }
        if changes.insert(number, change).is_some() {
            return Err(repeated());
        }
    }
    Ok(changes.into_values().collect())
}

fn missing() -> Refusal {
    Refusal::new(ResourceNotFound, "there is no such credential")
}

fn repeated() -> Refusal {
    Refusal::new(DuplicateResource, "the request names this more than once")
}
