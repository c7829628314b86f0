//! Computes each node's *standing*: a summary of all that the leader must know about the node to
//! judge its copies. While no standing changes, the findings about an unchanged segment stay true.

use super::Copies;
use super::inventory::NodeInventory;
use super::spread::has_room_to_spread;
use super::zones::zones_of_nodes;
use crate::location::{Location, ZoneId};
use crate::planner::{Context, Nodes, SessionId};
use seamlog_wire::NodeId;
use seamlog_wire::space::SpaceLevel;
use std::collections::BTreeMap;

/// While only heartbeats arrive and change nothing, the leader reuses the standings for this time
/// multiplied by the number of nodes. Otherwise the leader's work would grow with the square of
/// that number.
const RECOMPUTE_US_PER_NODE: u64 = 50;

/// Whether the leader can count on a node's copies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Presence {
    /// The node works, and has listed all its copies on this session.
    Present(SessionId),
    /// The node is not known to have failed, and the leader waits for its list of copies.
    #[default]
    Unknown,
    /// The node is dead or silent, its disk failed, or its list is overdue. It may return soon.
    Away,
    /// The node has been away for `away_ms` but not yet `outage_ms`, while over a third of the
    /// nodes are absent. The leader replaces it only for segments with fewer than two other holders
    /// left.
    InOutage,
    /// The leader has stopped waiting for the node, and gives its segments to other nodes.
    Gone,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Standing {
    pub presence: Presence,
    /// The cluster's uptime when a leader first found the node not `Present`. `None` while it is.
    pub absent_since_ms: Option<u64>,
    /// An operator has ordered the node's removal.
    pub leaving: bool,
    /// metad has promised that the node may be stopped or wiped.
    pub reserved: bool,
    pub location: Location,
    /// The node works, and is not draining, leaving or reserved. Its list may still be on its way.
    pub in_service: bool,
    /// The node's disk is low or full, or its sealed segments leave no room to spread others.
    pub lacks_room: bool,
}

impl Standing {
    pub fn is_present(&self) -> bool {
        matches!(self.presence, Presence::Present(_))
    }

    pub fn is_unknown(&self) -> bool {
        self.presence == Presence::Unknown
    }

    /// Returns whether the node is present, and neither leaving nor reserved. Only then may it get
    /// new copies, or its copies justify dropping others.
    pub fn is_dependable(&self) -> bool {
        self.is_present() && !self.leaving && !self.reserved
    }
}

impl Copies {
    /// Returns the node's standing as of the last update, or an `Unknown` one if it has none.
    pub(super) fn standing(&self, node: NodeId) -> Standing {
        self.standings.get(&node).copied().unwrap_or_default()
    }

    /// Returns for how many more milliseconds the leader waits for an absent node before it gives
    /// the node's segments to others. `None` if it does not wait.
    pub fn patience_left_ms(&self, cx: Context<'_>, node: NodeId) -> Option<u64> {
        let standing = Some(self.standing(node)).filter(|it| !it.leaving)?;
        let patience_ms = match standing.presence {
            Presence::Away => cx.timing.repair.away_ms,
            Presence::InOutage => cx.timing.repair.outage_ms,
            Presence::Present(_) | Presence::Unknown | Presence::Gone => return None,
        };
        let ends_ms = standing.absent_since_ms?.saturating_add(patience_ms);
        Some(ends_ms.saturating_sub(cx.uptime_ms()))
    }

    /// Returns the inventory of a node that is present.
    pub(super) fn present_inventory(&self, node: NodeId) -> Option<&NodeInventory> {
        let inventory = self.inventories.get(&node);
        inventory.filter(|_| self.standing(node).is_present())
    }

    /// Notes an input, which is a heartbeat of this node or, with `None`, anything else.
    pub fn note_input(&mut self, heartbeat_of: Option<NodeId>) {
        match heartbeat_of {
            Some(node) => _ = self.heard.insert(node),
            None => self.standings_at = None,
        }
    }

    /// Returns whether the standings are recent, and no heartbeat has changed its sender's.
    fn standings_hold(&mut self, cx: Context<'_>, nodes: &Nodes) -> bool {
        let heard = std::mem::take(&mut self.heard);
        let lasts_us = RECOMPUTE_US_PER_NODE * self.standings.len() as u64;
        let is_same = |id: NodeId| {
            let old = self.standings.get(&id);
            old.is_some_and(|old| *old == self.observe(cx, nodes, id, old.location.zone))
        };
        self.standings_at
            .is_some_and(|at| cx.now < at.after_us(lasts_us))
            && heard.into_iter().all(is_same)
    }

    /// Recomputes all standings, and asks for a scan of all segments if one has changed. Lets all
    /// failed repairs retry at once if a node has become present. Forgets the nodes that the
    /// cluster has removed, and returns them.
    pub fn update_standings(&mut self, cx: Context<'_>, nodes: &Nodes) -> Vec<NodeId> {
        if self.standings_hold(cx, nodes) {
            return Vec::new();
        }
        self.standings_at = Some(cx.now);
        let ids = zones_of_nodes(cx.meta).into_iter();
        let mut standings: BTreeMap<_, _> = ids
            .map(|(id, zone)| (id, self.observe(cx, nodes, id, zone)))
            .collect();
        self.end_waits(cx, &mut standings);
        if standings == self.standings {
            return Vec::new();
        }
        let arrived = |(id, new): (&NodeId, &Standing)| {
            new.is_present() && new.presence != self.standing(*id).presence
        };
        if standings.iter().any(arrived) {
            self.retry_all_repairs();
        }
        self.scan_due = true;
        let in_service = standings.values().filter(|node| node.in_service);
        self.zones_in_service = in_service.map(|node| node.location.zone).collect();
        let mut removed = Vec::new();
        for node in std::mem::replace(&mut self.standings, standings).into_keys() {
            if cx.meta.node(node).is_none() {
                self.forget_inventory(node);
                removed.push(node);
            }
        }
        removed
    }

    /// Returns the node's standing, with `Away` for an absence of any length.
    fn observe(&self, cx: Context<'_>, nodes: &Nodes, id: NodeId, zone: ZoneId) -> Standing {
        let failed = nodes.is_lost(cx, id) || nodes.is_silent(cx, id);
        let mut standing = Standing {
            leaving: cx.meta.is_leaving(id),
            reserved: cx.meta.reservation(id).is_some(),
            location: Location {
                zone,
                host: nodes.host_of(id),
            },
            in_service: !failed && !cx.meta.nodes[&id].draining && !cx.meta.is_departing(id),
            lacks_room: nodes.space_level(cx, id) != SpaceLevel::Ok
                || self.inventories.get(&id).is_some_and(|it| {
                    !has_room_to_spread(cx.meta.holdings.by_node.get(id).bytes, it.disk_bytes)
                }),
            ..Standing::default()
        };
        let session = nodes.health(cx, id).open_session();
        if let Some(inventory) = self.inventories.get(&id)
            && Some(inventory.incarnation) == cx.meta.incarnation(id)
            && Some(inventory.session) == session
            && inventory.complete
            && !failed
        {
            standing.presence = Presence::Present(inventory.session);
            return standing;
        }
        let old = self.standings.get(&id);
        let uptime_ms = cx.uptime_ms();
        let committed = cx.meta.departures.absent_since_ms.get(&id).copied();
        let since_ms = old
            .map_or(committed, |old| old.absent_since_ms)
            .unwrap_or(uptime_ms);
        standing.absent_since_ms = Some(since_ms);
        // A node that keeps crashing must not hold up all repairs at each start.
        let was_away = old.is_some_and(|old| !old.is_present() && !old.is_unknown());
        let overdue = uptime_ms.saturating_sub(since_ms) >= cx.timing.repair.inventory_wait_ms;
        if failed || was_away || overdue {
            standing.presence = Presence::Away;
        }
        standing
    }

    /// Marks the nodes that have been away for too long. When many nodes go together, they usually
    /// return together, and copying all their data would swamp the others.
    fn end_waits(&self, cx: Context<'_>, standings: &mut BTreeMap<NodeId, Standing>) {
        let settings = &cx.timing.repair;
        let uptime_ms = cx.uptime_ms();
        let away_ms = |node: &Standing| {
            let since_ms = node.absent_since_ms.filter(|_| !node.is_unknown());
            since_ms.map(|since_ms| uptime_ms.saturating_sub(since_ms))
        };
        let counts = |node: &&Standing| !node.leaving && away_ms(node) < Some(settings.outage_ms);
        let counted = || standings.values().filter(counts);
        let outage = counted().filter_map(away_ms).count() * 3 > counted().count();
        for node in standings.values_mut() {
            match away_ms(node).filter(|ms| *ms >= settings.away_ms) {
                Some(ms) if outage && ms < settings.outage_ms => node.presence = Presence::InOutage,
                Some(_) => node.presence = Presence::Gone,
                None => {}
            }
        }
    }
}
