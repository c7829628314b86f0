//! Small steps and assertions that the tests share.

use bytes::Bytes;
use seamlog::{Ack, Certainty, ErrorCode, Peer, Record, SendError};
use seamlog::{Consumer, ConsumerBuilder, Producer, ProducerBuilder};
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};

/// The limit for every wait. It allows for a busy machine.
pub const PATIENCE: Duration = Duration::from_secs(30);

/// Awaits `call`, and panics with the caller's location if that takes longer than [`PATIENCE`].
#[track_caller]
pub fn in_time<T>(call: impl Future<Output = T>) -> impl Future<Output = T> {
    let caller = std::panic::Location::caller();
    async move {
        let result = tokio::time::timeout(PATIENCE, call).await;
        result.unwrap_or_else(|_| panic!("the wait at {caller} timed out"))
    }
}

/// Returns the value of the numbered record `n`: a text such as "record 000042".
pub fn number(n: u32) -> Bytes {
    Bytes::from(format!("record {n:06}"))
}

pub fn peer(name: &str, addr: std::net::SocketAddr) -> Peer {
    let name = name.to_owned();
    let addr = addr.to_string();
    Peer { name, addr }
}

pub async fn start_producer(builder: ProducerBuilder) -> Producer {
    builder.build().await.unwrap()
}

pub async fn start_consumer(builder: ConsumerBuilder) -> Consumer {
    builder.build().await.unwrap()
}

/// Sends one record without a key, and waits for its outcome. Panics if the producer does not queue
/// it.
pub async fn write(producer: &Producer, value: impl Into<Bytes>) -> Result<Ack, SendError> {
    producer.send(Record::new(value)).await.unwrap().await
}

#[track_caller]
pub fn assert_failed(error: &SendError, code: ErrorCode, certainty: Certainty) {
    assert_eq!((error.code, error.certainty), (code, certainty), "{error}");
}

/// Creates a runtime whose tasks run only during its `block_on`.
pub fn own_runtime() -> Runtime {
    Builder::new_current_thread().enable_all().build().unwrap()
}
