//! Writes ten orders to a topic, which it creates if needed, and prints where each one landed.
//! Start a cluster with `seam dev up`, and then run:
//!
//! ```sh
//! cargo run --example produce
//! ```
//!
//! It finds the cluster as `seam` does: by `SEAM_CONFIG`, `SEAM_ROUTERS` or `.seam/client.toml`.

use seamlog::{Ack, Client, ClientConfig, Record, TopicOptions};

const TOPIC: &str = "example-orders";

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let client = Client::connect(ClientConfig::from_env()?).await?;
    let options = TopicOptions::new().ranges(2);
    client
        .admin()
        .create_topic_if_missing(TOPIC, options)
        .await?;
    let producer = client.producer(TOPIC).build().await?;

    // `send` waits only for room in the buffer, so the records can share batches.
    let mut pending = Vec::new();
    for order in 1..=10 {
        // Records with the same key go to the same range, and stay in order there.
        let record = Record::new(format!("order {order}")).key(format!("customer-{}", order % 4));
        pending.push((order, producer.send(record).await?));
    }
    for (order, ack) in pending {
        let Ack { range, offset, .. } = ack.await?;
        println!("order {order} is in range {range} at offset {offset}");
    }
    producer.close().await?;
    Ok(())
}
