//! Accepts connections and dispatches their streams. Routers may open bidirectional streams
//! (append, tail, query), and other nodes may open unidirectional ones, and bidirectional
//! ones for their repairs.

use crate::process::inbox::NodeEvent;
use crate::serve::appends;
use crate::serve::context::StreamContext;
use crate::serve::delivery::TailShares;
use crate::serve::fetches;
use crate::serve::tails;
use crate::serve::times;
use seamlog_transport::quic::{
    self, Accepted, Acceptor, Connection, Greeter, RecvStream, SendStream, code,
};
use seamlog_transport::stream::{FrameReader, FrameWriter};
use seamlog_wire::access::{Action, Principal, Resource, permit};
use seamlog_wire::frame::Frame;
use seamlog_wire::message::Form;
use seamlog_wire::msg::{FromSegd, Peer, ToSegd};
use seamlog_wire::{NodeId, SegmentId};
use segd_core::io::Input;
use std::time::Duration;

/// Serves each incoming connection on its own task, until the endpoint closes.
pub async fn accept_loop(mut acceptor: Acceptor, greeter: Greeter, shared: StreamContext) {
    while let Some(accepted) = acceptor.accept().await {
        seamlog_work::spawn(serve_connection(accepted, greeter.clone(), shared.clone()));
    }
}

/// Serves the one protocol that the peer may speak. That permission covers all its streams.
async fn serve_connection(accepted: Accepted, greeter: Greeter, shared: StreamContext) {
    let (connection, principal) = (accepted.connection, accepted.principal);
    let refuse = |why| quic::close(&connection, code::NOT_AUTHORIZED, why);
    let may = |action| permit(&principal, action, Resource::Cluster).is_ok();
    if may(Action::UseSegments) {
        let serving = serve_router(connection.clone(), principal, shared);
        greeter.serve_service(&connection, serving).await;
    } else if may(Action::ActAsNode) {
        match node_of(&principal) {
            Some(node) => {
                let serving = serve_node(connection.clone(), node, shared);
                greeter.serve_service(&connection, serving).await;
            }
            None => refuse("a segd certificate must have exactly one name segd-<id>"),
        }
    } else if may(Action::ActAsMember) {
        // `metad --force-new-cluster` may know no cluster, and checks the one that the answer
        // names.
        while let Ok((send, recv)) = connection.accept_bi().await {
            shared.meta_backup.serve(send, recv).await;
        }
    } else {
        shared.counters.not_authorized.inc();
        refuse("segd serves routers, metad and other segd nodes only");
    }
}

async fn serve_router(connection: Connection, router: Principal, shared: StreamContext) {
    let mut streams = quic::IncomingStreams::new(connection, shared.max_streams);
    let shares = TailShares::new(&shared.tail_pool, &router.name);
    while let Some((send, recv, open)) = streams.accept().await {
        let router = router.clone();
        let shares = shares.clone();
        let shared = shared.clone();
        seamlog_work::spawn(async move {
            router_stream(&router, send, recv, &shares, shared).await;
            drop(open);
        });
    }
}

async fn serve_node(connection: Connection, node: NodeId, shared: StreamContext) {
    let incoming = &shared.health.reach.incoming;
    incoming.send_modify(|open| *open += 1);
    let messages = async {
        while let Ok(recv) = connection.accept_uni().await {
            seamlog_work::spawn(peer_stream(node, recv, shared.clone()));
        }
    };
    let requests = async {
        while let Ok((send, recv)) = connection.accept_bi().await {
            let writer = FrameWriter::new(send);
            let reader = FrameReader::new(recv);
            seamlog_work::spawn(fetches::serve(node, writer, reader, shared.clone()));
        }
    };
    tokio::join!(messages, requests);
    incoming.send_modify(|open| *open -= 1);
}

/// Finds the node id among a certificate's names, the only trusted source of a peer's identity.
/// Returns `None` unless they name exactly one node.
pub fn node_of(principal: &Principal) -> Option<NodeId> {
    let names = principal.names.iter();
    let mut ids = names.filter_map(|name| name.strip_prefix("segd-")?.parse::<u32>().ok());
    let id = ids.next()?;
    ids.all(|other| other == id).then_some(NodeId(id))
}

async fn peer_stream(from: NodeId, recv: RecvStream, shared: StreamContext) {
    let mut reader = FrameReader::new(recv);
    loop {
        match reader.read::<Peer>().await {
            Ok(Some(frame)) => {
                let bytes = frame.payload.len();
                let input = Input::Peer {
                    from,
                    segment: frame.segment,
                    msg: frame.msg,
                    payload: frame.payload,
                    trace: frame.trace,
                };
                if !shared.pass_on(input, bytes).await {
                    return;
                }
            }
            Ok(None) => return,
            Err(error) => return shared.count_bad_frame(&error, from),
        }
    }
}

async fn router_stream(
    router: &Principal,
    send: SendStream,
    recv: RecvStream,
    shares: &TailShares,
    shared: StreamContext,
) {
    let mut reader = FrameReader::new(recv);
    match reader.read::<ToSegd>().await {
        Ok(Some(frame)) => match frame.msg {
            ToSegd::AppendOpen => {
                appends::serve(frame.segment, frame.form, send, reader, shared).await
            }
            ToSegd::TailOpen { .. } => {
                let request = tails::TailRequest::of(&frame).expect("the frame opens a tail");
                tails::serve(request, FrameWriter::new(send), reader, shares, shared).await;
            }
            ToSegd::Committed => tails::committed(frame.segment, frame.form, send, shared).await,
            ToSegd::Ping => answer_ping(frame.form, send, &shared).await,
            ToSegd::Gauge => answer_gauge(frame.segment, frame.form, send, &shared).await,
            ToSegd::Producers => answer_producers(frame.segment, frame.form, send, &shared).await,
            ToSegd::FindTime { offsets, target_ms } => {
                let message = match times::find(frame.segment, offsets, target_ms, &shared).await {
                    Ok(hint) => FromSegd::TimeFound { hint },
                    Err(error) => FromSegd::Error { error },
                };
                answer(frame.form, send, message).await;
            }
            ToSegd::Append { .. } | ToSegd::Resume { .. } | ToSegd::TailCredit { .. } => {
                shared.counters.bad_frames.inc();
                reader.stop(code::BAD_FRAME);
            }
        },
        Ok(None) => {}
        Err(error) => shared.count_bad_frame(&error, router),
    }
}

async fn answer_ping(form: Form, send: SendStream, shared: &StreamContext) {
    let three_heartbeats = Duration::from_millis(shared.limits.heartbeat_ms.saturating_mul(3));
    let keeps_up = shared.health.keeps_up(three_heartbeats);
    answer(form, send, FromSegd::Pong { keeps_up }).await;
}

async fn answer_gauge(segment: SegmentId, form: Form, send: SendStream, shared: &StreamContext) {
    let (reply, gauge) = tokio::sync::oneshot::channel();
    // A full queue drops the question, because appends need its places more.
    let _ = shared
        .inbox
        .network
        .try_send(NodeEvent::Gauge(segment, reply));
    let (gauge, bytes) = gauge.await.ok().flatten().unzip();
    answer(form, send, FromSegd::Gauge { gauge, bytes }).await;
}

async fn answer_producers(
    segment: SegmentId,
    form: Form,
    send: SendStream,
    shared: &StreamContext,
) {
    let (reply, all) = tokio::sync::oneshot::channel();
    let question = NodeEvent::Producers(segment, reply);
    let _ = shared.inbox.network.try_send(question);
    let all = all.await.ok().flatten();
    answer(form, send, FromSegd::Producers { all }).await;
}

async fn answer(form: Form, send: SendStream, message: FromSegd) {
    let mut writer = FrameWriter::new(send);
    if writer.write(&Frame::new(message).form(form)).await.is_ok() {
        let _ = writer.finish(); // This fails only if the router has left.
    }
}
