//! Prints all records of a topic from the start, and stops at its end. Run the example `produce`
//! first, and then:
//!
//! ```sh
//! cargo run --example consume
//! ```
//!
//! It finds the cluster as `seam` does: by `SEAM_CONFIG`, `SEAM_ROUTERS` or `.seam/client.toml`.

use seamlog::{Client, ClientConfig, ReadFrom};

const TOPIC: &str = "example-orders";

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let client = Client::connect(ClientConfig::from_env()?).await?;

    // Without `follow(false)`, the consumer would wait for new records at the end.
    let builder = client.consumer(TOPIC).from(ReadFrom::Earliest);
    let mut consumer = builder.follow(false).build().await?;
    while let Some(next) = consumer.next().await {
        match next {
            Ok(record) => {
                let value = String::from_utf8_lossy(record.value.as_deref().unwrap_or_default());
                println!("range {}, offset {}: {value}", record.range, record.offset);
            }
            // The consumer goes on after such an error, for example past deleted records.
            Err(error) if error.is_passing() => eprintln!("{error}"),
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}
