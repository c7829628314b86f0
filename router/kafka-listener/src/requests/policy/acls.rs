//! Answers DescribeAcls, CreateAcls and DeleteAcls from metad's list of rules (ADR 72).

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
use seamlog_wire::admin::request::ListRules;
use seamlog_wire::policy::{Operation, PolicyChange, Rule, RuleFilter};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;

pub async fn describe(cx: &Context, request: DescribeAclsRequest) -> DescribeAclsResponse {
    let rules = match require(&cx.session, Operation::Describe, Resource::Cluster) {
        Ok(()) => list(&cx.session, acls::filter_in(request), LIMIT).await,
        Err(refusal) => Err(refusal),
    };
    let (code, message) = status(&rules);
    DescribeAclsResponse::default()
        .with_error_code(code)
        .with_error_message(message)
        .with_resources(acls::described(rules.unwrap_or_default()))
}

pub async fn create(cx: &Context, request: CreateAclsRequest) -> CreateAclsResponse {
    let admitted = admit_changes(&cx.session, request.creations.len());
    let rules = Vec::from_iter(request.creations.iter().map(|acl| {
        admitted.clone()?;
        acls::rule_of(acl).map_err(|why| Refusal::new(InvalidRequest, why))
    }));
    let changes = Vec::from_iter(rules.iter().flatten().cloned().map(PolicyChange::AddRule));
    let added = commit(&cx.session, changes, LIMIT).await;
    let results = rules.into_iter().map(|rule| {
        let (code, message) = status(&rule.and(added.clone()));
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
    let results = removed.into_iter().map(|rules| {
        DeleteAclsFilterResult::default()
            .with_error_code(code)
            .with_error_message(message.clone())
            .with_matching_acls(rules.into_iter().map(acls::deleted).collect())
    });
    DeleteAclsResponse::default().with_filter_results(results.collect())
}

/// Removes all selected rules or none. Returns each under the first filter that selects it.
async fn remove(
    session: &Session,
    filters: &[DeleteAclsFilter],
) -> Result<Vec<Vec<Rule>>, Refusal> {
    admit_changes(session, filters.len())?;
    let began = Instant::now();
    let left = || LIMIT.saturating_sub(began.elapsed());
    let (mut all, mut by_filter) = (BTreeSet::new(), Vec::new());
    for filter in filters {
        let mut rules = list(session, acls::filter_of(filter), left()).await?;
        rules.retain(|rule| all.insert(rule.clone()));
        check_count(all.len())?;
        by_filter.push(rules);
    }
    let changes = Vec::from_iter(all.into_iter().map(PolicyChange::RemoveRule));
    commit(session, changes, left()).await?;
    Ok(by_filter)
}

async fn list(
    session: &Session,
    filter: Option<RuleFilter>,
    limit: Duration,
) -> Result<Vec<Rule>, Refusal> {
    let Some(filter) = filter else {
        return Ok(Vec::new());
    };
    let rules = session.call_metad(ListRules { filter }, limit).await;
    rules.map_err(refusal_of)
}
