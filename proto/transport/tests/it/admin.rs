//! Tests which error an admin call returns when metad refuses its retry as a conflict.

use crate::world::{World, any_port};
use axum::routing::any;
use seamlog_transport::Role;
use seamlog_transport::grpc::{GrpcConfig, GrpcServer};
use seamlog_transport::meta_client::{
    MetaClient, MetaClientConfig, MetaError, MetaMember, RETRY_KEY,
};
use seamlog_wire::admin::request::DeleteTopic;
use seamlog_wire::{Certainty, WireError};
use std::future::pending;
use std::sync::{Arc, Mutex};
use tonic::service::Routes;
use tonic::{Code, Status};

fn no_outcome() -> Status {
    Status::aborted("the log is slow")
}

fn conflict() -> Status {
    let mut status = Status::failed_precondition("a conflicting change is in progress");
    status.metadata_mut().insert(RETRY_KEY, 1.into());
    status
}

/// Returns the error of one admin call. A fake metad sends `answers`, and then only conflicts.
async fn error_after(answers: Vec<Status>, call_timeout_ms: u64) -> MetaError {
    let world = World::new();
    let answers = Arc::new(Mutex::new(answers.into_iter()));
    let answer = any(async move || {
        let status = answers.lock().unwrap().next().unwrap_or_else(conflict);
        status.into_http::<axum::body::Body>()
    });
    let routes = axum::Router::new().route("/seamlog.v1.Admin/Call", answer);
    let tls = world.member("metad-1", Role::Metad);
    let grpc = GrpcConfig::default();
    let server = GrpcServer::bind(any_port(), &tls, grpc.clone()).await;
    let server = server.unwrap();
    let member = MetaMember {
        name: "metad-1".into(),
        addr: server.local_addr().unwrap().to_string(),
    };
    tokio::spawn(server.serve(Routes::from(routes), pending()));
    let config = MetaClientConfig {
        settle_ms: 0,
        attempt_timeout_ms: call_timeout_ms,
        call_timeout_ms,
        ..MetaClientConfig::default()
    };
    let tls = world.member("ops", Role::Client);
    let client = MetaClient::new(&[member], &tls, &grpc, config).unwrap();
    let name = "orders".to_owned();
    client.admin(DeleteTopic { name }).await.unwrap_err()
}

/// Regression: the client reported a definite failure after its first attempt had got no answer.
#[tokio::test]
async fn a_change_outwaits_the_conflict_with_its_own_attempt() {
    let applied = Status::not_found("no such topic");
    let answers = vec![no_outcome(), conflict(), conflict(), applied];
    let error = error_after(answers, 60_000).await;
    assert_eq!(error.code(), Some(Code::NotFound), "{error}");

    let error = WireError::from(error_after(vec![no_outcome()], 3_000).await);
    assert_eq!(error.certainty, Certainty::Indeterminate, "{error}");
}

/// metad counts a topic against its creator's quota of ranges while it commits the creation.
#[tokio::test]
async fn a_final_refusal_is_definite_only_for_the_first_attempt() {
    let refusal = || Status::invalid_argument("the quota of ranges is used up");
    for (answers, certainty) in [
        (vec![refusal()], Certainty::Definite),
        (vec![no_outcome(), refusal()], Certainty::Indeterminate),
    ] {
        let error = WireError::from(error_after(answers, 60_000).await);
        assert_eq!(error.certainty, certainty, "{error}");
    }
}

#[tokio::test]
async fn a_conflict_with_another_change_is_definite() {
    let error = error_after(Vec::new(), 60_000).await;
    assert!(error.is_temporary(), "{error}");
    assert_eq!(WireError::from(error).certainty, Certainty::Definite);
}
