//! Exchanges heartbeats with the other routers that serve Kafka clients (ADR 58).
//!
//! Each router dials all others, and both ends of a connection send heartbeats. A router that
//! starts is therefore seen at once, and one that stops says so by closing its connections.

use router_service::BrokerList;
use seamlog_transport::quic::{self, Connection, Dialer, code};
use seamlog_transport::stream::{FrameReader, FrameWriter, StreamError};
use seamlog_wire::frame::Frame;
use seamlog_wire::message::Form;
use seamlog_wire::routers::{RouterHeartbeat, RouterView};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(250);
/// A router closes a connection after it has sent this many heartbeats and received none. It counts
/// rounds and not time, so a router that is held up itself blames no other.
const SILENT_ROUNDS: u32 = 8;
const DIAL_TIMEOUT: Duration = Duration::from_secs(3);
/// The pause after a failed dial. A router that returns does not wait for it, because it dials too.
const DIAL_PAUSE: Duration = Duration::from_secs(1);

/// Keeps a connection to each other registered router, until the task is aborted.
pub async fn dial_peers(list: Arc<BrokerList>, routers: Dialer) {
    list.until_registered().await;
    let mut registry = list.registry();
    let mut dialers = BTreeMap::new();
    loop {
        let mut peers = registry.borrow_and_update().clone().unwrap_or_default();
        peers.retain(|peer| peer.name != list.own_name());
        let mut earlier = std::mem::take(&mut dialers);
        for peer in peers {
            let key = (peer.id, peer.addr.clone());
            let dialer = earlier.remove(&key).unwrap_or_else(|| {
                let dialing = dial(list.clone(), routers.clone(), peer);
                AbortOnDropHandle::new(seamlog_work::spawn(dialing))
            });
            dialers.insert(key, dialer);
        }
        drop(earlier);
        registry.changed().await.expect("the list keeps the sender");
    }
}

async fn dial(list: Arc<BrokerList>, routers: Dialer, peer: RouterView) {
    let mut has_warned = false;
    loop {
        match routers.connect(&peer.addr, &peer.name, DIAL_TIMEOUT).await {
            Ok((connection, _guard)) => {
                has_warned = false;
                serve(&list, &connection).await;
                sleep(HEARTBEAT_INTERVAL).await;
            }
            Err(error) => {
                if !std::mem::replace(&mut has_warned, true) {
                    tracing::warn!(
                        router = %peer.name,
                        %error,
                        "another router does not answer; start it, check its setting advertise, \
                         or forget it with `seam routers remove`"
                    );
                }
                sleep(DIAL_PAUSE).await;
            }
        }
    }
}

/// Counts the peer as live from its first heartbeat on. Closes the connection when the peer falls
/// silent or this router stops.
pub(super) async fn serve(list: &BrokerList, connection: &Connection) {
    let silent_rounds = AtomicU32::new(0);
    let ended = tokio::select! {
        biased;
        () = list.stop().cancelled() => Ok(()),
        ended = receive(list, connection, &silent_rounds) => ended,
        ended = send(list, connection, &silent_rounds) => ended,
    };
    let addr = connection.remote_address();
    tracing::debug!(%addr, ?ended, "the heartbeats with another router have ended");
    quic::close(connection, code::DONE, "the heartbeats have ended");
}

async fn send(
    list: &BrokerList,
    connection: &Connection,
    silent_rounds: &AtomicU32,
) -> Result<(), StreamError> {
    list.until_registered().await;
    let mut changes = list.versions.topic_changes();
    let mut writer = FrameWriter::new(connection.open_uni().await?);
    while silent_rounds.fetch_add(1, Ordering::Relaxed) < SILENT_ROUNDS {
        let mut round = std::pin::pin!(sleep(HEARTBEAT_INTERVAL));
        loop {
            let heartbeat = Frame::new(RouterHeartbeat::Serving {
                name: list.own_name().to_owned(),
                version: list.versions.own(),
                contacts: list.contacts(),
                zone: Some(list.own_zone().to_owned()),
            });
            writer.write(&heartbeat.form(Form::Named)).await?;
            tokio::select! {
                biased;
                () = &mut round => break,
                Ok(()) = changes.changed() => {}
            }
        }
    }
    Ok(())
}

async fn receive(
    list: &BrokerList,
    connection: &Connection,
    silent_rounds: &AtomicU32,
) -> Result<(), StreamError> {
    let mut reader = FrameReader::new(connection.accept_uni().await?);
    let mut link = None;
    let peer = list.versions.peer();
    while let Some(frame) = reader.read::<RouterHeartbeat>().await? {
        let RouterHeartbeat::Serving {
            name,
            version,
            contacts,
            zone,
        } = frame.msg;
        peer.note(version);
        silent_rounds.store(0, Ordering::Relaxed);
        link.get_or_insert_with(|| list.link(name, zone.clone()))
            .note_heartbeat(contacts, zone);
    }
    Ok(())
}
