//! Admits a client that joins, and decides whether the group must rebalance for it.

use super::member::Member;
use super::{Coordinator, Identity, Join, JoinAnswer, Joined, Outcome, Phase};
use kafka_protocol::error::ResponseError;
use seamlog_group::kafka::{KafkaMember, MAX_NAME_BYTES, MAX_ROUND_BYTES};
use seamlog_wire::Tick;
use std::ops::RangeInclusive;

const SESSION_TIMEOUTS_MS: RangeInclusive<u64> = 1_000..=1_800_000;
/// The most protocols that one member may offer.
const MAX_PROTOCOLS: usize = 32;
/// The most ids that wait for their client's second join.
pub(super) const MAX_PROMISED_IDS: usize = 4096;
/// A member id begins with at most this many characters of the instance id or the client id.
const ID_PREFIX_CHARS: usize = 200;
/// The first versions of JoinGroup that know `MemberIdRequired` and `skip_assignment`.
const ID_REQUIRED_VERSION: i16 = 4;
const SKIP_ASSIGNMENT_VERSION: i16 = 9;

/// How the group knows a client that it has admitted.
enum Joiner {
    New,
    /// It is a member, and names its id.
    Known,
    /// It takes the place of the static member with this id.
    Restarted(String),
}

impl Join {
    /// Refuses a join that no group would take.
    pub fn check(&self) -> Outcome<()> {
        if !SESSION_TIMEOUTS_MS.contains(&self.member.session_timeout_ms) {
            return Err(ResponseError::InvalidSessionTimeout);
        }
        let offers = self.member.protocols.len();
        if self.protocol_type.is_empty() || !(1..=MAX_PROTOCOLS).contains(&offers) {
            return Err(ResponseError::InconsistentGroupProtocol);
        }
        // Other clients get these texts, and older versions cannot carry longer ones.
        let names = self.member.protocols.iter().map(|(name, _)| name);
        let mut texts = names
            .chain(&self.member.instance)
            .chain([&self.protocol_type]);
        if texts.any(|text| text.len() > MAX_NAME_BYTES) {
            return Err(ResponseError::InvalidRequest);
        }
        Ok(())
    }

    /// Returns a new member id. It begins with the instance id, if there is one, because a static
    /// member checks the prefix of the leader's id to learn whether it leads.
    fn new_id(&self) -> String {
        let name = self
            .member
            .instance
            .as_ref()
            .unwrap_or(&self.member.client_id);
        let prefix = String::from_iter(name.chars().take(ID_PREFIX_CHARS));
        format!("{prefix}-{:032x}", self.nonce)
    }
}

impl<J, S> Coordinator<J, S> {
    /// Takes a join. Its answer comes in an output, at the latest after the rebalance timeout.
    pub fn join(&mut self, now: Tick, mut join: Join, waiter: J) {
        let joiner = match self.admit(&join) {
            Ok(joiner) => joiner,
            Err(error) => {
                self.output.joins.push((waiter, Err(error)));
                return;
            }
        };
        if join.member.id.is_empty() {
            join.member.id = join.new_id();
            if join.member.instance.is_none() && join.version >= ID_REQUIRED_VERSION {
                let answer = self.promise(now, join.member);
                self.output.joins.push((waiter, answer));
                return;
            }
        }
        let id = join.member.id.clone();
        let at_once = match joiner {
            Joiner::New => {
                self.add(now, join);
                None
            }
            Joiner::Known => self.update(now, join.member),
            Joiner::Restarted(old_id) => self.replace(now, old_id, join),
        };
        match at_once {
            Some(joined) => self
                .output
                .joins
                .push((waiter, Ok(JoinAnswer::Joined(joined)))),
            None => self.wait_for_rebalance(now, &id, waiter),
        }
    }

    /// Estimates the memory of the members and of the promised ids.
    pub fn memory_bytes(&self) -> usize {
        let members = self.members.values().map(|it| &it.stored);
        let sizes = members
            .chain(&self.last_stored.members)
            .map(|it| it.memory_bytes() + it.assignment.len());
        sizes.sum::<usize>() + self.promised.len() * ID_PREFIX_CHARS * size_of::<char>()
    }

    fn admit(&mut self, join: &Join) -> Outcome<Joiner> {
        join.check()?;
        let joiner = self.recognize(&join.member)?;
        let own_id = match &joiner {
            Joiner::New | Joiner::Known => &join.member.id,
            Joiner::Restarted(old_id) => old_id,
        };
        let others = Vec::from_iter(self.members.values().filter(|it| it.stored.id != *own_id));
        let mut offers = join.member.protocols.iter();
        let shares_one = offers.any(|(name, _)| others.iter().all(|it| it.offers(name)));
        if !shares_one || (self.has_members() && join.protocol_type != self.protocol_type) {
            return Err(ResponseError::InconsistentGroupProtocol);
        }
        let taken: usize = others.iter().map(|it| it.stored.memory_bytes()).sum();
        if taken + join.member.memory_bytes() > MAX_ROUND_BYTES {
            return Err(ResponseError::GroupMaxSizeReached);
        }
        Ok(joiner)
    }

    fn recognize(&mut self, client: &KafkaMember) -> Outcome<Joiner> {
        let who = Identity {
            member: client.id.clone(),
            instance: client.instance.clone(),
        };
        if who.member.is_empty() {
            return Ok(self
                .holder_of(&who)
                .cloned()
                .map_or(Joiner::New, Joiner::Restarted));
        }
        if who.instance.is_none() && self.promised.contains_key(&who.member) {
            return Ok(Joiner::New);
        }
        self.find(&who).map(|_| Joiner::Known)
    }

    fn promise(&mut self, now: Tick, client: KafkaMember) -> Outcome<JoinAnswer> {
        if self.promised.len() >= MAX_PROMISED_IDS {
            return Err(ResponseError::CoordinatorLoadInProgress);
        }
        self.promised
            .insert(client.id.clone(), now.after_ms(client.session_timeout_ms));
        Ok(JoinAnswer::UseId(client.id))
    }

    fn add(&mut self, now: Tick, join: Join) {
        self.promised.remove(&join.member.id);
        if !self.has_members() {
            self.protocol_type = join.protocol_type;
            self.leader = Some(join.member.id.clone());
        }
        self.insert(Member::new(now, join.member));
        self.gather_longer(now);
    }

    /// Takes a member's new offers. Returns the answer if the member only repeats its last join.
    fn update(&mut self, now: Tick, client: KafkaMember) -> Option<Joined> {
        let member = self.members.get_mut(&client.id).expect("it was admitted");
        let is_same = member.stored.protocols == client.protocols;
        member.stored.protocols = client.protocols;
        member.stored.session_timeout_ms = client.session_timeout_ms;
        member.stored.rebalance_timeout_ms = client.rebalance_timeout_ms;
        member.seen_at = now;
        let repeats = match self.phase {
            Phase::Syncing => is_same,
            // A leader joins with the same offers when a topic has gained partitions.
            Phase::Stable => is_same && !self.is_leader(&client.id),
            Phase::Empty | Phase::Gathering { .. } | Phase::Joining { .. } => false,
        };
        repeats.then(|| self.joined(client.id))
    }

    /// Fences the old run of a static member, and gives its assignment to the new one (KIP-345).
    /// Returns the answer if the group needs no rebalance.
    fn replace(&mut self, now: Tick, old_id: String, mut join: Join) -> Option<Joined> {
        let old = self.remove(&old_id, ResponseError::FencedInstanceId);
        join.member.assignment = old.expect("each instance is a member").assignment;
        let id = join.member.id.clone();
        let leads = self.is_leader(&old_id);
        self.insert(Member::new(now, join.member));
        if leads {
            self.leader = Some(id.clone());
        }
        if self.phase != Phase::Stable || self.vote() != self.protocol {
            return None;
        }
        self.store_round();
        let mut joined = self.joined(id);
        if join.version >= SKIP_ASSIGNMENT_VERSION {
            joined.skip_assignment = leads;
        } else if leads {
            // The client must not learn that it leads, or it would compute assignments in vain.
            joined.round.leader = Some(old_id);
            joined.round.members.clear();
        }
        Some(joined)
    }

    fn wait_for_rebalance(&mut self, now: Tick, id: &str, waiter: J) {
        let member = self.members.get_mut(id).expect("it was admitted");
        if let Some(earlier) = member.join.replace(waiter) {
            self.output
                .joins
                .push((earlier, Err(ResponseError::RebalanceInProgress)));
        }
        self.start_rebalance(now);
        self.end_joins_if_due(now);
    }

    pub(super) fn joined(&self, member: String) -> Joined {
        let round = if self.is_leader(&member) {
            self.round()
        } else {
            self.round_without_members()
        };
        Joined {
            member,
            round,
            skip_assignment: false,
        }
    }
}
