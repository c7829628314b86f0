//! Serves one node's session: it answers the node's heartbeats in order, and tells the planner when
//! the stream breaks.

use crate::api::access::check_node;
use crate::api::status::{bad_request, not_leader, rejection};
use crate::engine::Engine;
use crate::process::metrics::GaugeGuard;
use metad_core::{Answer, Heartbeat, Input, SessionId};
use seamlog_grpc::{FullDisk, HeartbeatRequest, HeartbeatResponse};
use seamlog_wire::access::Principal;
use seamlog_wire::message::Body;
use seamlog_wire::meta::{MAX_HOST_BYTES, NodeState};
use seamlog_wire::{Incarnation, NodeId};
use std::sync::Arc;
use tokio::sync::mpsc;
use tonic::{Status, Streaming};

/// Capacity of a session's answer channel. A node sends a heartbeat only after the previous answer.
pub const ANSWER_CAPACITY: usize = 2;

/// Answers each heartbeat from `beats` on `answers` until the session ends. If the node disconnects
/// or closes the stream, tells the planner that the session broke. If this member stops leading or
/// refuses a heartbeat, it sends an error status instead, which does not count as a break.
pub async fn serve(
    engine: Arc<Engine>,
    principal: Principal,
    mut beats: Streaming<HeartbeatRequest>,
    answers: mpsc::Sender<Result<HeartbeatResponse, Status>>,
) {
    let _open = GaugeGuard::new(&engine.metrics.sessions);
    let session = SessionId(engine.unique_number());
    let clock = engine.node_clocks.of(session.0);
    let mut leads = engine.leads.subscribe();
    for number in 0.. {
        let beat = tokio::select! {
            beat = beats.message() => beat,
            () = answers.closed() => break,
            () = async { drop(leads.wait_for(|leads| !leads).await) } => {
                // Sending fails only if the node has disconnected.
                let _ = answers.send(Err(not_leader(&engine))).await;
                return;
            }
        };
        let Ok(Some(beat)) = beat else { break };
        clock.note(&principal.name, &beat);
        let answer = answer_heartbeat(&engine, &principal, session, number, beat).await;
        let refused = answer.is_err();
        if answers.send(answer).await.is_err() {
            break;
        }
        if refused {
            return;
        }
    }
    engine.metrics.sessions_broken.inc();
    tracing::info!(%principal, "the session broke");
    engine.handle(Input::SessionBroken { session });
}

async fn answer_heartbeat(
    engine: &Arc<Engine>,
    principal: &Principal,
    session: SessionId,
    number: u64,
    beat: HeartbeatRequest,
) -> Result<HeartbeatResponse, Status> {
    check_node(engine, principal, NodeId(beat.node_id))?;
    if number == 0 {
        if beat.host.len() > MAX_HOST_BYTES {
            let why = format!("the name of a host may have at most {MAX_HOST_BYTES} bytes");
            return Err(bad_request(engine, why));
        }
        let node = NodeId(beat.node_id);
        let process = Incarnation(beat.incarnation);
        engine.handle(Input::Host(node, process, beat.host.clone()));
    }
    let space = match &beat.space[..] {
        [] => Default::default(),
        bytes => Body::decode(bytes)
            .map_err(|why| bad_request(engine, format!("bad report of disk space: {why}")))?,
    };
    let heartbeat = Heartbeat {
        space,
        node: NodeId(beat.node_id),
        incarnation: Incarnation(beat.incarnation),
        free_bytes: beat.free_bytes,
        write_bytes_per_s: beat.write_bytes_per_s,
        disk_failed: beat.disk_failed,
        disk_wait_ms: beat.disk_wait_ms,
        session,
        round_trip_us: beat.round_trip_us,
        journal_end: beat.journal_end,
        stopping: beat.stopping,
    };
    let time = engine.node_clocks.cluster_time();
    let answer = engine.ask(|reply| Input::Heartbeat(heartbeat, reply)).await;
    let space = space_news(engine);
    match answer {
        Answer::Heartbeat { known: true } => Ok(HeartbeatResponse {
            known: true,
            heartbeat_ms: engine.node_heartbeat_ms,
            cluster_unix_ms: time.unix_ms,
            time_agreed: time.agreed,
            full_disks: space.full_disks,
            full_topic_ids: space.full_topic_ids,
            wants_head_sizes: space.wants_head_sizes,
            orders: crate::api::nodes::copies::exchange(engine, session, number, &beat).await?,
            // This comes last, so that it sees the copies which the heartbeat has listed.
            ..start_or_stop_news(engine, &beat)
        }),
        Answer::Heartbeat { known } => Ok(HeartbeatResponse {
            known,
            ..Default::default()
        }),
        answer => Err(rejection(engine, answer)),
    }
}

/// Returns an answer with only the fields that a starting or stopping node waits for.
fn start_or_stop_news(engine: &Engine, beat: &HeartbeatRequest) -> HeartbeatResponse {
    if !beat.starting && !beat.stopping {
        return HeartbeatResponse::default();
    }
    let (guard, node) = (engine.lock(), NodeId(beat.node_id));
    let planner = guard.planner();
    let meta = guard.meta();
    let others = meta.nodes().filter(|other| other.id != node);
    let peers = others
        .filter(|other| other.state != NodeState::Dead)
        .count();
    HeartbeatResponse {
        filling: beat.starting && planner.is_still_filling(guard.now, meta, node),
        peers: peers as u32,
        handing_over: beat.stopping && planner.is_handing_over(guard.now, meta, node),
        ..Default::default()
    }
}

/// Returns an answer with only the fields about full disks and quotas of stored bytes.
fn space_news(engine: &Engine) -> HeartbeatResponse {
    let guard = engine.lock();
    let full = guard.planner().full_disks(guard.now, guard.meta());
    let storage = guard.planner().storage();
    HeartbeatResponse {
        full_disks: Vec::from_iter(full.iter().map(|node| FullDisk { node_id: node.0 })),
        full_topic_ids: Vec::from_iter(storage.full_topics().iter().map(|topic| topic.0)),
        wants_head_sizes: !storage.uses().is_empty(),
        ..Default::default()
    }
}
