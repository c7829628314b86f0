//! Steps of the old segment's replicas: a message arrives, or a journal write completes.

use super::Step;
use crate::ghost::Breach;
use crate::layout::{OLD, PRIMARY_NODE, START};
use crate::message::Msg;
use crate::shared::Shared;
use crate::site::{Completion, Site};
use seamlog_wire::msg::SealEntry;
use seamlog_wire::{Epoch, NodeId};
use segd_core::replica::{Stored, WriteRequest};

impl Step<'_> {
    /// Delivers `msg` to the replica on `node` and sends its answer, if any.
    pub(super) fn tell_site(&mut self, node: NodeId, msg: Msg) {
        match msg {
            Msg::Replicate(epoch, base, records, seal) => {
                let request = WriteRequest {
                    epoch,
                    start: START,
                    base,
                    next: base.plus(records.len()),
                    seal,
                };
                let site = self.site_mut(node);
                if let Some(stored) = site.edit(|site| site.write(request, records)) {
                    self.send_stored(node, epoch, stored);
                }
            }
            Msg::Fence { epoch } => {
                let agent = self.layout.node_of(epoch);
                let tail = self.site_mut(node).edit(|site| site.fence(epoch, agent));
                if let Some(tail) = tail {
                    self.send(Msg::Promised { node, epoch, tail });
                }
            }
            Msg::Decided { decision } | Msg::Recorded(_, decision) => {
                self.site_mut(node).edit(|site| site.decide(decision));
                self.note_decided(OLD, decision);
            }
            other => unreachable!("a replica received {other:?}"),
        }
    }

    /// Returns the old segment's replica on `node`, with its journal queue and disk.
    pub(super) fn site_mut(&mut self, node: NodeId) -> &mut Shared<Site> {
        &mut self.state.sites[node.0 as usize - 1]
    }

    /// Sends an ack. A fenced replica must not send one to the primary (invariant R8).
    fn send_stored(&mut self, node: NodeId, epoch: Epoch, stored: Stored) {
        if epoch == Epoch::PRIMARY && self.state.site(node).machine.epoch() > Epoch::PRIMARY {
            self.breaks(Breach::FencedAck);
        }
        self.send(Msg::Stored {
            node,
            epoch,
            end: stored.durable_end,
            sealed: stored.sealed,
        });
    }

    /// Completes the write at index `nth` of the node's journal queue, and sends the answers. A
    /// promise on the old primary's node also stops that primary.
    pub(super) fn synced(&mut self, node: NodeId, nth: usize) {
        let done = self.site_mut(node).edit(|site| site.synced(nth));
        match done {
            Completion::Stored {
                epoch,
                stored,
                valid_vote,
                vote,
            } => {
                self.note_vote(node, valid_vote);
                if let Some(stored) = stored {
                    self.send_stored(node, epoch, stored);
                }
                if let Some(seal) = vote {
                    self.send(Msg::SealHeld(OLD, node, seal));
                }
            }
            Completion::Promised(answer) => {
                // A primary stops when its own replica is fenced.
                if let (PRIMARY_NODE, Some(writer)) = (node, &mut self.state.writer) {
                    writer.edit(|writer| writer.machine.end());
                }
                if let Some((epoch, tail)) = answer {
                    self.send(Msg::Promised { node, epoch, tail });
                }
            }
            Completion::Nothing => {}
        }
    }

    /// If `seal` is set, records for the property checks that `node` stored it before any fence.
    /// Sends nothing.
    pub(super) fn note_vote(&mut self, node: NodeId, seal: Option<SealEntry>) {
        if let Some(seal) = seal {
            self.ghost(|ghost| ghost.votes.insert((OLD, node, seal)));
        }
    }
}
