//! A Redis stream, from version 7 on. Its entries have the ids `0-1`, `0-2` and so on.

use super::{Peer, PeerConsumer, PeerProducer, PeerUrl};
use anyhow::{Context, Result};
use futures::FutureExt;
use redis::streams::StreamReadReply;
use std::collections::HashMap;

pub async fn open(url: &PeerUrl, name: String) -> Result<Peer> {
    let client = redis::Client::open(format!("redis://{}", url.addr))?;
    // `XREAD` blocks until records arrive, so the consumer gets its own connection and no timeout.
    let config = redis::AsyncConnectionConfig::new().set_response_timeout(None);
    let connect = || client.get_multiplexed_async_connection_with_config(&config);
    let (mut admin, writer, reader) = (connect().await?, connect().await?, connect().await?);
    let mut question = redis::pipe();
    question.cmd("INFO").arg("server");
    question.cmd("CONFIG").arg(&["GET", "append*"]);
    let (info, settings): (redis::InfoDict, HashMap<String, String>) =
        question.query_async(&mut admin).await?;
    let setting = |key| settings.get(key).map(String::as_str);
    let durability = match (setting("appendonly"), setting("appendfsync")) {
        (Some("yes"), Some("always")) => "on disk (fdatasync) at 1 server before the ack",
        (Some("yes"), _) => "in a file of 1 server before the ack, not yet on disk",
        _ => "in the memory of 1 server",
    };

    let key = name.clone();
    let producer = PeerProducer::batching(move |values| {
        let (mut batch, mut writer) = (redis::pipe(), writer.clone());
        for value in values {
            batch.cmd("XADD").arg(&[&key, "0-*", "v"]).arg(&value[..]);
        }
        async move {
            let ids: Vec<String> = batch.query_async(&mut writer).await?;
            ids.iter().map(|id| offset_of(id)).collect()
        }
    });
    let key = name.clone();
    let consumer = PeerConsumer::fetching(move |next| {
        let (mut read, mut reader) = (redis::cmd("XREAD"), reader.clone());
        read.arg(&["BLOCK", "0", "STREAMS", &key, &format!("0-{next}")]);
        async move {
            let reply: StreamReadReply = read.query_async(&mut reader).await?;
            let entries = reply.keys.into_iter().flat_map(|stream| stream.ids);
            let records = entries.map(|entry| {
                let value: Vec<u8> = entry.get("v").context("an entry has no value")?;
                Ok((offset_of(&entry.id)?, value.into()))
            });
            records.collect()
        }
    });
    let version: String = info.get("redis_version").unwrap_or_default();
    Ok(Peer {
        name: format!("Redis {version}"),
        durability: durability.to_owned(),
        producer,
        consumer,
        deletion: async move { Ok(redis::Cmd::del(name).exec_async(&mut admin).await?) }.boxed(),
    })
}

fn offset_of(id: &str) -> Result<u64> {
    Ok(id.trim_start_matches("0-").parse::<u64>()? - 1)
}
