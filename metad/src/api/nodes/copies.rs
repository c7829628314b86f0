//! Carries the inventories of one session to the planner, and the planner's orders back.
//!
//! An inventory lists a node's copies of segments, and an order tells it to fetch or delete one.

use crate::api::status::{bad_request, read_failed, rejection};
use crate::engine::Engine;
use bytes::Bytes;
use metad_core::{Answer, Input, InventoryPage, SessionId};
use seamlog_grpc::HeartbeatRequest;
use seamlog_wire::copies::CopyOrder;
use seamlog_wire::message::{Body, Form};
use seamlog_wire::{Incarnation, NodeId};
use std::sync::Arc;
use tonic::Status;

/// Gives the planner the inventory of the session's heartbeat `number`, counted from 0, and returns
/// the encoded `Vec<CopyOrder>`. Before it returns a `DeleteSpare`, which deletes a copy on a node
/// that is not a holder, it waits for proof that this member still leads.
///
/// Fails without that proof, or if the inventory does not parse or the planner refuses it. The
/// session must then end, so that the node lists all copies again.
pub async fn exchange(
    engine: &Arc<Engine>,
    session: SessionId,
    number: u64,
    beat: &HeartbeatRequest,
) -> Result<Bytes, Status> {
    // Without an inventory the node has listed nothing, so none of its copies count.
    let inventory = match &beat.inventory[..] {
        [] => Default::default(),
        bytes => Body::decode(bytes)
            .map_err(|why| bad_request(engine, format!("cannot read the inventory: {why}")))?,
    };
    let page = InventoryPage {
        node: NodeId(beat.node_id),
        incarnation: Incarnation(beat.incarnation),
        session,
        number,
        inventory,
    };
    let orders = match engine.ask(|reply| Input::Inventory(page, reply)).await {
        Answer::Orders(orders) => orders,
        answer => return Err(rejection(engine, answer)),
    };
    // A newer leader may need that copy again. A discarded segment is gone under every leader.
    if orders
        .iter()
        .any(|order| matches!(order, CopyOrder::DeleteSpare { .. }))
    {
        let barrier = engine.log().barrier().await;
        barrier.map_err(|why| read_failed(engine, &why))?;
    }
    Ok(orders.encode(Form::Named).into())
}
