//! Answers DescribeAcls, CreateAcls and DeleteAcls from metad's list of ACLs (ADR 72).

use super::{LIMIT, admit_changes, check_count, commit, refusal_of};
use crate::refusal::{Refusal, require, status};
use crate::requests::context::Context;
use kafka_protocol::ResponseError::InvalidRequest;
use kafka_protocol::messages::create_acls_response::AclCreationResult;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::delete_acls_response::DeleteAclsFilterResult;
use kafka_protocol::messages::{
    CreateAclsRequest, CreateAclsResponse, DeleteAclsRequest, DeleteAclsResponse,
    DescribeAclsRequest, DescribeAclsResponse,
};
use router_kafka_core::acls;
use router_service::Session;
use seamlog_wire::access::Resource;
use seamlog_wire::admin::request::ListAcls;
use seamlog_wire::policy::{Acl, AclFilter, Operation, PolicyChange};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;

pub async fn describe(cx: &Context, request: DescribeAclsRequest) -> DescribeAclsResponse {
    let acls = match require(&cx.session, Operation::Describe, Resource::Cluster) {
        Ok(()) => list(&cx.session, acls::filter_in(request), LIMIT).await,
        Err(refusal) => Err(refusal),
    };
    let (code, message) = status(&acls);
    DescribeAclsResponse::default()
        .with_error_code(code)
        .with_error_message(message)
        .with_resources(acls::described(acls.unwrap_or_default()))
}

pub async fn create(cx: &Context, request: CreateAclsRequest) -> CreateAclsResponse {
    let admitted = admit_changes(&cx.session, request.creations.len());
    let acls = Vec::from_iter(request.creations.iter().map(|acl| {
        admitted.clone()?;
        acls::acl_of(acl, cx.session.certificate_names())
            .map_err(|why| Refusal::new(InvalidRequest, why))
    }));
    let changes = Vec::from_iter(acls.iter().flatten().cloned().map(PolicyChange::AddAcl));
    let added = commit(&cx.session, changes, LIMIT).await;
    let results = acls.into_iter().map(|acl| {
        let (code, message) = status(&acl.and(added.clone()));
        AclCreationResult::default()
            .with_error_code(code)
            .with_error_message(message)
    });
    CreateAclsResponse::default().with_results(results.collect())
}

pub async fn delete(cx: &Context, request: DeleteAclsRequest) -> DeleteAclsResponse {
    let removed = remove(&cx.session, &request.filters).await;
    let (code, message) = status(&removed);
    let removed = removed.unwrap_or_else(|_| vec![Vec::new(); request.filters.len()]);
    let results = removed.into_iter().map(|acls| {
        DeleteAclsFilterResult::default()
            .with_error_code(code)
            .with_error_message(message.clone())
            .with_matching_acls(acls.into_iter().map(acls::deleted).collect())
    });
    DeleteAclsResponse::default().with_filter_results(results.collect())
}

/// Removes all selected ACLs or none. Returns each under the first filter that selects it.
async fn remove(session: &Session, filters: &[DeleteAclsFilter]) -> Result<Vec<Vec<Acl>>, Refusal> {
    admit_changes(session, filters.len())?;
    let began = Instant::now();
    let left = || LIMIT.saturating_sub(began.elapsed());
    let mut all = BTreeSet::new();
    let mut by_filter = Vec::new();
    for filter in filters {
        let mut acls = list(session, acls::filter_of(filter), left()).await?;
        acls.retain(|acl| all.insert(acl.clone()));
        check_count(all.len())?;
        by_filter.push(acls);
    }
    let changes = Vec::from_iter(all.into_iter().map(PolicyChange::RemoveAcl));
    commit(session, changes, left()).await?;
    Ok(by_filter)
}

async fn list(
    session: &Session,
    filter: Option<AclFilter>,
    limit: Duration,
) -> Result<Vec<Acl>, Refusal> {
    let Some(filter) = filter else {
        return Ok(Vec::new());
    };
    let acls = session.call_metad(ListAcls { filter }, limit).await;
    acls.map_err(refusal_of)
}
