//! Tests `/metrics`, `/healthz`, `/readyz` and `/status` over plain HTTP.

use crate::soon;
use seamlog_service::metrics::{Registry, serve_health, serve_metrics};
use std::net::SocketAddr;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

fn any_port() -> SocketAddr {
    ([127, 0, 0, 1], 0).into()
}

async fn get(addr: SocketAddr, path: &str) -> String {
    let mut tcp = tokio::net::TcpStream::connect(addr).await.unwrap();
    let request = format!("GET {path} HTTP/1.1\r\nhost: here\r\nconnection: close\r\n\r\n");
    tcp.write_all(request.as_bytes()).await.unwrap();
    let mut answer = String::new();
    soon("an answer", tcp.read_to_string(&mut answer))
        .await
        .unwrap();
    answer
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metrics_health_and_status_are_served() {
    let registry = Registry::new("seam_test");
    let rolls = registry.counter("rolls", "Rolls done");
    let server = serve_metrics(any_port(), registry, || "{\"node\":\"segd-1\"}".to_owned())
        .await
        .unwrap();
    rolls.inc();
    let metrics = get(server.local_addr(), "/metrics").await;
    assert!(
        metrics.contains("\nseam_test_rolls_total 1\n") && metrics.contains("openmetrics"),
        "{metrics}"
    );
    assert!(get(server.local_addr(), "/healthz").await.ends_with("ok\n"));
    let status = get(server.local_addr(), "/status").await;
    assert!(
        status.contains("application/json") && status.ends_with("{\"node\":\"segd-1\"}"),
        "{status}"
    );
    assert!(
        get(server.local_addr(), "/else")
            .await
            .starts_with("HTTP/1.1 404")
    );
    let taken = serve_metrics(server.local_addr(), Registry::new("x"), String::new)
        .await
        .unwrap_err()
        .to_string();
    assert!(taken.contains(&server.local_addr().to_string()), "{taken}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_process_that_does_no_work_is_not_healthy() {
    let health = || Err("not registered".to_owned());
    let server = serve_health(
        any_port(),
        Registry::new("x"),
        health,
        || Ok(()),
        String::new,
    )
    .await
    .unwrap();
    let told = get(server.local_addr(), "/healthz").await;
    assert!(
        told.starts_with("HTTP/1.1 503") && told.ends_with("not registered\n"),
        "{told}"
    );
}

/// A thousand silent connections once left a node no descriptor for its segment files.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn silent_connections_are_bounded_and_keep_no_scraper_out() {
    let server = serve_metrics(any_port(), Registry::new("x"), String::new);
    let server = server.await.unwrap();
    let mut silent = Vec::new();
    for _ in 0..100 {
        silent.push(
            tokio::net::TcpStream::connect(server.local_addr())
                .await
                .unwrap(),
        );
    }
    assert!(get(server.local_addr(), "/healthz").await.ends_with("ok\n"));
    for tcp in &mut silent[..60] {
        let read = soon("the close", tcp.read(&mut [0])).await;
        assert_eq!(read.unwrap_or(0), 0);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_healthy_process_says_whether_it_is_ready() {
    for expected in [Ok(()), Err("it lacks copies".to_owned())] {
        let told = expected.clone();
        let health = || Ok("ok".to_owned());
        let ready = move || told.clone();
        let server = serve_health(any_port(), Registry::new("x"), health, ready, String::new)
            .await
            .unwrap();
        let answer = seamlog_service::ready::ask(&server.local_addr().to_string()).await;
        assert_eq!(answer.unwrap(), expected);
    }
    assert!(seamlog_service::ready::ask("no-port").await.is_err());
}
