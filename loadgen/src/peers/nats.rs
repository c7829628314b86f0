//! A JetStream stream in files. Each record is published at once, without waiting for earlier acks.

use super::{Peer, PeerConsumer, PeerProducer, PeerUrl, Queued};
use anyhow::{Result, anyhow};
use async_nats::jetstream::{self, consumer::push::OrderedConfig};
use futures::{FutureExt, StreamExt};

pub async fn open(url: &PeerUrl, name: String) -> Result<Peer> {
    let mut options = async_nats::ConnectOptions::new();
    if let Some((user, password)) = url
        .addr
        .rsplit_once('@')
        .and_then(|it| it.0.split_once(':'))
    {
        options = options.user_and_password(user.to_owned(), password.to_owned());
    }
    let client = options.connect(&url.addr).await?;
    let context = jetstream::new(client.clone());
    let stream = context.create_stream(jetstream::stream::Config {
        name: name.clone(),
        num_replicas: url.replicas.into(),
        ..Default::default()
    });
    let consumer = OrderedConfig {
        deliver_subject: client.new_inbox(),
        ..Default::default()
    };
    let consumer = stream.await?.create_consumer(consumer).await?;
    let records = consumer.messages().await?.map(|message| {
        let message = message?;
        let sequence = message.info().map_err(|why| anyhow!(why))?.stream_sequence;
        Ok((sequence - 1, message.message.payload))
    });

    let (producer, mut queue) = tokio::sync::mpsc::unbounded_channel::<Queued>();
    let (publisher, subject) = (context.clone(), async_nats::Subject::from(name.clone()));
    tokio::spawn(async move {
        while let Some((value, ack)) = queue.recv().await {
            let published = publisher.publish(subject.clone(), value).await;
            tokio::spawn(async move {
                let acked = async { published?.await }.await;
                let _ = ack.send(acked.map(|it| it.sequence - 1).map_err(|it| it.to_string()));
            });
        }
    });
    let (replicas, majority) = (url.replicas, url.replicas / 2 + 1);
    Ok(Peer {
        name: format!("NATS {}", client.server_info().version),
        durability: format!(
            "received by {majority} of {replicas} replicas; on disk only with sync_interval: always"
        ),
        producer: PeerProducer(producer),
        consumer: PeerConsumer(records.boxed()),
        deletion: async move { Ok(context.delete_stream(name).await.map(drop)?) }.boxed(),
    })
}
