//! Answers DescribeClientQuotas from the router's copy of the quotas, and passes AlterClientQuotas
//! to metad.

use super::{LIMIT, admit_changes, commit};
use crate::refusal::{Refusal, forbidden, status};
use kafka_protocol::ResponseError::InvalidRequest;
use kafka_protocol::messages::alter_client_quotas_response::{EntityData, EntryData};
use kafka_protocol::messages::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, DescribeClientQuotasRequest,
    DescribeClientQuotasResponse,
};
use router_kafka_core::quotas;
use router_service::Session;
use seamlog_wire::access::Resource;

pub fn describe(
    session: &Session,
    request: &DescribeClientQuotasRequest,
) -> DescribeClientQuotasResponse {
    let entries = session
        .describe_policy(|policy| quotas::described(request, policy.quotas()))
        .map_err(|error| forbidden(error, Resource::Cluster))
        .and_then(|found| found.map_err(|why| Refusal::new(InvalidRequest, why)));
    let (code, message) = status(&entries);
    DescribeClientQuotasResponse::default()
        .with_error_code(code)
        .with_error_message(message)
        .with_entries(entries.ok())
}

pub async fn alter(
    session: &Session,
    request: AlterClientQuotasRequest,
) -> AlterClientQuotasResponse {
    let admitted = admit_changes(session, request.entries.len());
    let checked = Vec::from_iter(request.entries.iter().map(|entry| {
        admitted.clone()?;
        quotas::changes(entry, session.certificate_names())
            .map_err(|why| Refusal::new(InvalidRequest, why))
    }));
    let mut changes = Vec::from_iter(checked.iter().flatten().flatten().cloned());
    if request.validate_only {
        changes.clear();
    }
    let committed = commit(session, changes, LIMIT).await;
    let results = request
        .entries
        .into_iter()
        .zip(checked)
        .map(|(entry, checked)| {
            let (code, message) = status(&checked.and(committed.clone()));
            let entity = entry.entity.into_iter().map(|it| {
                EntityData::default()
                    .with_entity_type(it.entity_type)
                    .with_entity_name(it.entity_name)
            });
            EntryData::default()
                .with_error_code(code)
                .with_error_message(message)
                .with_entity(entity.collect())
        });
    AlterClientQuotasResponse::default().with_entries(results.collect())
}
