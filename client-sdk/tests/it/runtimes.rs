//! What becomes of a client's work when the application's runtime shuts down.

use crate::double::{Cluster, Failure, FaultPoint, TOPIC};
use crate::helpers::*;
use futures::FutureExt;
use seamlog::{Client, Record};
use seamlog_transport::Role;
use seamlog_transport::pki::DevCa;
use std::time::Duration;
use tokio::runtime::Runtime;

/// Starts a cluster on a runtime of its own.
fn start() -> (Runtime, Cluster) {
    let servers = Runtime::new().unwrap();
    let cluster = servers.block_on(Cluster::start(1, 1));
    (servers, cluster)
}

/// Regression: the abort was a task of the runtime that ends with `main`.
#[test]
fn a_dropped_transaction_aborts_although_its_runtime_ends_next() {
    let (_servers, cluster) = start();
    for (leaks, aborts) in [(false, 1), (true, 2)] {
        own_runtime().block_on(async {
            let mut producer = cluster.client().transactional("job").build().await.unwrap();
            let mut transaction = producer.begin().await.unwrap();
            transaction.send(TOPIC, Record::new("half")).await.unwrap();
            if leaks {
                std::mem::forget(transaction);
            }
        });
        let mut counted = cluster.plan.coordinator.aborts.subscribe();
        let aborted = counted.wait_for(|count| *count == aborts);
        own_runtime().block_on(async { drop(in_time(aborted).await.unwrap()) });
    }
}

/// Regression: calls to metad failed at their deadline, and blamed metad.
#[test]
fn a_client_works_on_one_runtime_after_another() {
    let (_servers, cluster) = start();
    let client = own_runtime().block_on(async { cluster.client() });
    for offset in 0..3 {
        own_runtime().block_on(async {
            client.admin().list_topics().await.unwrap();
            assert_eq!(client.offsets(TOPIC, 0).await.unwrap().latest.0, offset);
            let producer = start_producer(client.producer(TOPIC)).await;
            write(&producer, "x").await.unwrap();
        });
    }
    assert_eq!(client.metrics().stream_failures, 0);
}

#[test]
fn calls_and_producers_survive_the_runtime_of_their_connection() {
    let (_servers, cluster) = start();
    let first = Runtime::new().unwrap();
    let client = first.block_on(Client::connect(cluster.config())).unwrap();
    own_runtime().block_on(async {
        let producer = start_producer(client.producer(TOPIC)).await;
        write(&producer, "before").await.unwrap();
        cluster.inject(&[(FaultPoint::Metad, Failure::Hang)]);
        let admin = client.admin();
        let mut call = Box::pin(admin.list_topics());
        assert!((&mut call).now_or_never().is_none());
        tokio::task::spawn_blocking(|| drop(first)).await.unwrap();
        cluster.inject(&[]);
        in_time(call).await.unwrap();
        write(&producer, "after").await.unwrap();
    });
}

#[test]
fn a_consumer_says_that_its_runtime_has_shut_down() {
    let (_servers, cluster) = start();
    let mut consumer = own_runtime().block_on(async {
        let mut consumer = start_consumer(cluster.client().consumer(TOPIC)).await;
        assert!(consumer.next().now_or_never().is_none());
        consumer
    });
    own_runtime().block_on(async {
        let error = in_time(consumer.next()).await.unwrap().unwrap_err();
        assert!(error.to_string().contains("runtime shut down"), "{error}");
        assert!(consumer.next().await.is_none());
    });
}

#[test]
fn a_client_reloads_its_certificates_on_a_later_runtime() {
    let (_servers, cluster) = start();
    let other = DevCa::create(cluster.dir.path().join("other")).unwrap();
    let files = other.issue("client", Role::Client).unwrap();
    let mut config = cluster.config();
    config.tls = files.clone().into();
    let client = own_runtime().block_on(async { Client::new(config).unwrap() });
    let good = cluster.ca.paths("client");
    for (from, to) in [
        (good.ca, files.ca),
        (good.cert, files.cert),
        (good.key, files.key),
    ] {
        std::fs::copy(from, to).unwrap();
    }
    own_runtime().block_on(async {
        let accepted = async {
            while client.connect_router().await.is_err() {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        };
        in_time(accepted).await;
    });
}

/// A call from another runtime would otherwise use the dead connection until it times out.
#[test]
fn a_connection_counts_as_closed_once_its_runtime_has_shut_down() {
    let (_servers, mut cluster) = start();
    let client = own_runtime()
        .block_on(Client::connect(cluster.config()))
        .unwrap();
    cluster.kill(0);
    own_runtime().block_on(client.connect_router()).unwrap_err();
}
