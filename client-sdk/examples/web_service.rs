//! A web service that writes each order to a topic, and answers once the order is stored. At
//! SIGTERM it finishes the requests that it has begun. Run the example `produce` first, and then:
//!
//! ```sh
//! cargo run --example web_service 127.0.0.1:3000
//! curl --data 'two apples' http://127.0.0.1:3000/orders/customer-1
//! ```
//!
//! It finds the cluster as `seam` does: by `SEAM_CONFIG`, `SEAM_ROUTERS` or `.seam/client.toml`.

use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::{Router, routing::post};
use seamlog::{Ack, Certainty, Client, ClientConfig, ErrorCode, Producer, Record, SendError};
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};

const TOPIC: &str = "example-orders";
/// How long a request waits for the cluster.
const DEADLINE: Duration = Duration::from_secs(10);

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let addr = std::env::args()
        .nth(1)
        .ok_or("give the address to listen on")?;
    let client = Client::connect(ClientConfig::from_env()?).await?;
    // All requests share one producer, and so their records share batches.
    let producer = client.producer(TOPIC).deadline(DEADLINE).build().await?;
    let routes = Router::new().route("/orders/{customer}", post(order));

    let mut terminate = signal(SignalKind::terminate())?;
    let listener = TcpListener::bind(addr).await?;
    println!("listening on {}", listener.local_addr()?);
    axum::serve(listener, routes.with_state(producer.clone()))
        .with_graceful_shutdown(async move { _ = terminate.recv().await })
        .await?;

    // The buffer may still hold the records of callers that have hung up.
    if let Err(failed) = producer.close().await {
        eprintln!("since the start, {failed}");
    }
    Ok(())
}

async fn order(
    State(producer): State<Producer>,
    Path(customer): Path<String>,
    body: Bytes,
) -> (StatusCode, String) {
    // `submit` fails at once when the buffer is full, where `send` would let requests pile up.
    match producer.submit(Record::new(body).key(customer)).await {
        Ok(Ack { range, offset, .. }) => (
            StatusCode::CREATED,
            format!("range {range}, offset {offset}\n"),
        ),
        Err(error) => (status_of(&error), format!("{error}\n")),
    }
}

/// Tells the caller whether it can safely send the order again.
fn status_of(error: &SendError) -> StatusCode {
    if error.certainty == Certainty::Indeterminate {
        StatusCode::GATEWAY_TIMEOUT
    } else if error.retryable {
        StatusCode::SERVICE_UNAVAILABLE
    } else if error.code == ErrorCode::BatchTooLarge {
        StatusCode::PAYLOAD_TOO_LARGE
    } else {
        StatusCode::INTERNAL_SERVER_ERROR
    }
}
