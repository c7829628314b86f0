//! A worker in a consumer group that stops cleanly. At SIGTERM or Ctrl-C it finishes its record,
//! commits and leaves, so the other workers take over at once and repeat nothing. Run the example
//! `produce` first, and then any number of these:
//!
//! ```sh
//! cargo run --example worker
//! ```
//!
//! It finds the cluster as `seam` does: by `SEAM_CONFIG`, `SEAM_ROUTERS` or `.seam/client.toml`.

use seamlog::{Client, ClientConfig, ConsumedRecord};
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};

const TOPIC: &str = "example-orders";
const GROUP: &str = "example-shipping";

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let client = Client::connect(ClientConfig::from_env()?).await?;
    // From here on, a signal waits until the loop asks for it.
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut member = client.consumer(TOPIC).group(GROUP).build().await?;
    loop {
        // A signal cancels only the wait for a record, which loses nothing. The work stays outside
        // the `select!`, because `close` commits every record that `next` has returned.
        let next = tokio::select! {
            biased;
            _ = terminate.recv() => break,
            _ = interrupt.recv() => break,
            next = member.next() => next,
        };
        match next.ok_or("the member has stopped")? {
            Ok(order) => ship(&order).await,
            Err(error) if error.is_passing() => eprintln!("{error}"),
            Err(error) => return Err(error.into()),
        }
    }
    member.close().await?;
    Ok(())
}

async fn ship(order: &ConsumedRecord) {
    // This stands for a call to another service.
    tokio::time::sleep(Duration::from_millis(20)).await;
    let value = String::from_utf8_lossy(order.value.as_deref().unwrap_or_default());
    println!("shipped {value}");
}
