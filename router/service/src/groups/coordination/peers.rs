//! Lets all Kafka clients of a group follow a new or deleted topic at once.
//!
//! Otherwise the first one to send a heartbeat would get all ranges of a new topic, and each
//! further heartbeat would move some of them.

use super::subscription::Patterns;
use crate::session::handle::Session;
use seamlog_group::entry::{GroupEntry, Subscription};
use seamlog_group::membership::{Change, Claim, Member, Membership};
use seamlog_group::state::Group;
use seamlog_wire::Tick;
use std::collections::{BTreeMap, BTreeSet};

/// The session and the time of each client's latest heartbeat, by member id.
#[derive(Default)]
pub struct Peers(BTreeMap<String, (Session, Tick)>);

/// Whether the `topics` that a client has resolved may show a change that concerns the others too.
/// `known` is that client's member.
pub fn has_news(group: &Membership, known: Option<&Member>, topics: &[Subscription]) -> bool {
    let mut ids = topics.iter().map(|it| &it.id);
    match known {
        Some(member) => !ids.eq(&member.topics),
        None => ids.any(|id| !group.topics().contains_key(id)),
    }
}

impl Peers {
    pub fn hear(&mut self, id: &str, client: &Session, group: &Membership) {
        if self.0.len() > 2 * group.members().len() {
            let ids = BTreeSet::from_iter(group.members().values().map(|it| &it.spec.id));
            self.0.retain(|id, _| ids.contains(id));
        }
        let heard = (client.clone(), client.clock().now());
        self.0.insert(id.to_owned(), heard);
    }

    /// Returns the entries that give each member the topics that its next heartbeat would find. An
    /// entry shows its member alive, so a member that has fallen silent gets none.
    pub async fn updates(&self, patterns: &mut Patterns, state: &Group) -> Vec<GroupEntry> {
        let group = state.membership();
        let mut entries = Vec::new();
        for (&member, known) in group.members().iter().filter(|(_, it)| !it.is_away) {
            let spec = &known.spec;
            if let Some((client, heard_at)) = self.0.get(&spec.id)
                && client.clock().now() < heard_at.after_ms(spec.session_timeout_ms / 3)
                && let Ok(topics) = patterns.resolve(client, spec, group, Some(known)).await
                && !group.is_current(known, spec, &topics)
            {
                let epoch = known.epoch;
                let change = Change::Update {
                    by: Claim { member, epoch },
                    updated: known.updated,
                    spec: spec.clone(),
                    topics,
                };
                if state.refusal_of_membership(&change).is_none() {
                    entries.push(GroupEntry::Membership(change));
                }
            }
        }
        entries
    }
}
