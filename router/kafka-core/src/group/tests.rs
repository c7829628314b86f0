//! Drives a coordinator with scripted clients and a clock that only the test moves.

use super::join::MAX_PROMISED_IDS;
use super::*;
use kafka_protocol::error::ResponseError as Error;
use seamlog_group::kafka::MAX_ROUND_BYTES;

const SESSION_MS: u64 = 10_000;
const REBALANCE_MS: u64 = 30_000;

/// A client's name. One that begins with `static` is also its instance id.
type Name = &'static str;

struct World {
    group: Coordinator<Name, Name>,
    now: Tick,
    nonce: u128,
    stored: Round,
    /// The member id and the generation that each client was told last.
    told: BTreeMap<Name, (String, i32)>,
    /// The answer to each client's last join and sync, unless it still waits.
    joins: BTreeMap<Name, Outcome<JoinAnswer>>,
    syncs: BTreeMap<Name, Outcome<Bytes>>,
}

fn offers(names: &[&str]) -> Vec<(String, Bytes)> {
    let subscription = Bytes::from_static(b"\0\0\0\0\0\x01\0\x01t");
    Vec::from_iter(
        names
            .iter()
            .map(|&it| (it.to_owned(), subscription.clone())),
    )
}

impl World {
    fn new() -> World {
        World {
            group: Coordinator::new(Tick(0), Round::default()),
            now: Tick(0),
            nonce: 0,
            stored: Round::default(),
            told: BTreeMap::new(),
            joins: BTreeMap::new(),
            syncs: BTreeMap::new(),
        }
    }

    /// Returns a group in generation 1 whose members have not synced. The first one leads.
    fn syncing(names: &[Name]) -> World {
        let mut world = World::new();
        names.iter().for_each(|&name| world.join(name));
        world.pass(500);
        world
    }

    fn stable(names: &[Name]) -> World {
        let mut world = World::syncing(names);
        names.iter().for_each(|&name| world.sync(name));
        world
    }

    fn deliver(&mut self) {
        let output = self.group.take_output();
        if let Some(round) = output.round {
            self.stored = round;
        }
        for (name, answer) in output.joins {
            self.told.extend(match answer.clone() {
                Ok(JoinAnswer::UseId(id)) => Some((name, (id, -1))),
                Ok(JoinAnswer::Joined(it)) => Some((name, (it.member, it.round.generation))),
                Err(_) => None,
            });
            self.joins.insert(name, answer);
        }
        for (name, answer) in output.syncs {
            self.syncs.insert(name, answer.map(|it| it.assignment));
        }
    }

    /// Lets time pass, and ticks only when the coordinator asks for it.
    fn pass(&mut self, ms: u64) {
        let end = self.now.after_ms(ms);
        while let Some(at) = self.group.deadline().filter(|at| *at <= end) {
            self.group.tick(at);
            assert!(self.group.deadline().is_none_or(|next| next > at));
        }
        self.now = end;
        self.deliver();
    }

    /// Lets the rebalance timeout pass, while the heartbeats of `name` get `answer`.
    fn only_heartbeats(&mut self, name: Name, answer: Outcome<()>) {
        for _ in 0..REBALANCE_MS / 1000 {
            assert_eq!(self.heartbeat(name), answer);
            self.pass(1000);
        }
    }

    fn who(&self, name: Name) -> (Identity, i32) {
        let (member, generation) = self.told.get(name).cloned().unwrap_or((String::new(), -1));
        let instance = name.starts_with("static").then(|| name.to_owned());
        (Identity { member, instance }, generation)
    }

    fn join(&mut self, name: Name) {
        self.join_with(name, |_| ());
    }

    fn join_with(&mut self, name: Name, change: impl FnOnce(&mut Join)) {
        let (who, _) = self.who(name);
        let member = KafkaMember {
            id: who.member,
            instance: who.instance,
            client_id: name.into(),
            session_timeout_ms: SESSION_MS,
            rebalance_timeout_ms: REBALANCE_MS,
            protocols: offers(&["range"]),
            ..KafkaMember::default()
        };
        self.nonce += 1;
        let mut join = Join {
            member,
            protocol_type: CONSUMER_PROTOCOL.into(),
            version: 3,
            nonce: self.nonce,
        };
        change(&mut join);
        self.joins.remove(name);
        self.group.join(self.now, join, name);
        self.deliver();
    }

    fn joined(&self, name: Name) -> &Joined {
        let Some(Ok(JoinAnswer::Joined(joined))) = self.joins.get(name) else {
            panic!("{name} has not joined: {:?}", self.joins);
        };
        joined
    }

    /// A leader assigns each member its own name.
    fn sync(&mut self, name: Name) {
        let (who, generation) = self.who(name);
        let members = self.joined(name).round.members.clone().into_iter();
        let assignments = members
            .map(|it| (it.id, Bytes::from(it.client_id)))
            .collect();
        let request = SyncRequest {
            who,
            generation,
            assignments,
            ..SyncRequest::default()
        };
        self.syncs.remove(name);
        self.group.sync(self.now, request, name);
        self.deliver();
    }

    fn heartbeat(&mut self, name: Name) -> Outcome<()> {
        let (who, generation) = self.who(name);
        self.group.heartbeat(self.now, &who, generation)
    }

    fn commit(&mut self, name: Name) -> Outcome<()> {
        let (who, generation) = self.who(name);
        self.group.admit_commit(self.now, &who, generation)
    }

    fn leave(&mut self, name: Name) -> Outcome<()> {
        let (who, _) = self.who(name);
        let outcomes = self.group.leave(self.now, &[who]);
        self.deliver();
        outcomes[0]
    }

    fn take_over(&mut self) {
        self.group = Coordinator::new(self.now, self.stored.clone());
    }
}

#[test]
fn clients_that_start_together_share_the_first_round() {
    let mut world = World::new();
    for name in ["a", "b"] {
        world.join(name);
        world.pass(499);
    }
    assert!(world.joins.is_empty());
    world.pass(1);
    assert!(world.joined("b").round.members.is_empty());
    world.sync("b");
    assert!(world.syncs.is_empty() && world.stored.members.is_empty());
    world.sync("a");
    assert_eq!(world.syncs["b"], Ok(Bytes::from("b")));
    assert_eq!(
        (world.stored.generation, world.stored.members.len()),
        (1, 2)
    );
    assert_eq!(
        world.group.subscriptions(),
        Ok(BTreeSet::from(["t".to_owned()]))
    );
}

#[test]
fn a_promised_id_adds_no_member_until_it_is_used_and_expires() {
    let mut world = World::new();
    for _ in 0..=MAX_PROMISED_IDS {
        world.join_with("a", |it| (it.version, it.member.id) = (4, String::new()));
    }
    assert_eq!(world.joins["a"], Err(Error::CoordinatorLoadInProgress));
    assert!(!world.group.has_members());
    world.pass(SESSION_MS);
    world.join("a");
    assert_eq!(world.joins["a"], Err(Error::UnknownMemberId));
    world.join_with("b", |it| it.version = 4);
    world.join_with("b", |it| it.version = 4);
    world.pass(500);
    assert_eq!(world.joined("b").round.members.len(), 1);
}

#[test]
fn only_the_leader_or_new_metadata_makes_a_members_join_a_rebalance() {
    let mut world = World::stable(&["a", "b"]);
    world.join("b");
    assert_eq!(world.heartbeat("a"), Ok(()));
    world.join("a");
    assert_eq!(world.heartbeat("b"), Err(Error::RebalanceInProgress));

    // A cooperative member joins so when it has given up partitions.
    let mut world = World::stable(&["a", "b"]);
    world.join_with("b", |it| it.member.protocols[0].1.clear());
    world.join("a");
    assert_eq!(world.joined("b").round.generation, 2);
}

#[test]
fn a_waiting_join_outlasts_its_session_and_a_member_that_does_not_join() {
    let mut world = World::stable(&["a"]);
    world.join("b");
    world.only_heartbeats("a", Err(Error::RebalanceInProgress));
    assert_eq!(world.joined("b").round.members.len(), 1);
    assert_eq!(world.heartbeat("a"), Err(Error::UnknownMemberId));
}

#[test]
fn a_leader_that_never_syncs_is_removed() {
    let mut world = World::syncing(&["a", "b"]);
    world.sync("b");
    world.only_heartbeats("a", Ok(()));
    assert_eq!(world.syncs["b"], Err(Error::RebalanceInProgress));
    world.join("b");
    assert_eq!(world.joined("b").round.members.len(), 1);
}

#[test]
fn a_leave_ends_a_waiting_join_and_the_last_one_is_stored() {
    let mut world = World::stable(&["a", "static"]);
    world.join("a");
    assert_eq!(world.leave("a"), Ok(()));
    assert_eq!(world.joins["a"], Err(Error::UnknownMemberId));
    assert_eq!(world.leave("a"), Err(Error::UnknownMemberId));
    // An operator knows only the instance id.
    world.told.clear();
    assert_eq!(world.leave("static"), Ok(()));
    assert_eq!(
        (world.stored.generation, world.stored.members.len()),
        (2, 0)
    );
    assert_eq!(world.group.deadline(), None);
}

#[test]
fn a_static_member_returns_without_a_rebalance_and_fences_its_old_run() {
    for (version, knows_it_leads) in [(5, false), (9, true)] {
        let mut world = World::stable(&["static", "b"]);
        let (old, _) = world.who("static");
        world.join_with("static", |it| {
            (it.version, it.member.id) = (version, String::new())
        });
        let joined = world.joined("static").clone();
        assert_eq!(joined.skip_assignment, knows_it_leads);
        assert_eq!(joined.round.leader == Some(joined.member), knows_it_leads);
        world.take_over();
        world.sync("static");
        assert_eq!(world.syncs["static"], Ok(Bytes::from("static")));
        assert_eq!(world.heartbeat("b"), Ok(()));
        assert_eq!(
            world.group.heartbeat(world.now, &old, 1),
            Err(Error::FencedInstanceId)
        );
    }
}

#[test]
fn a_static_member_that_returns_before_the_assignments_restarts_the_rebalance() {
    let mut world = World::syncing(&["a", "static"]);
    world.sync("static");
    world.join_with("static", |it| it.member.id.clear());
    assert_eq!(world.syncs["static"], Err(Error::FencedInstanceId));
    assert_eq!(world.heartbeat("a"), Err(Error::RebalanceInProgress));
}

#[test]
fn a_successor_does_not_fence_a_static_member_that_returned_during_a_rebalance() {
    let mut world = World::stable(&["static"]);
    world.join("b");
    world.join_with("static", |it| it.member.id.clear());
    world.take_over();
    world.sync("static");
    assert_eq!(world.syncs["static"], Err(Error::IllegalGeneration));
    world.join("static");
    assert_eq!(world.joined("static").round.generation, 2);
}

#[test]
fn a_static_member_that_does_not_join_keeps_its_place_but_not_the_lead() {
    let mut world = World::stable(&["static", "a"]);
    assert_eq!(world.leave("a"), Ok(()));
    world.only_heartbeats("static", Err(Error::RebalanceInProgress));
    world.join("b");
    world.only_heartbeats("static", Err(Error::RebalanceInProgress));
    assert_eq!(world.joined("b").round.members.len(), 2);
}

#[test]
fn a_successor_gives_each_member_one_session() {
    let mut world = World::stable(&["a", "b"]);
    world.pass(SESSION_MS - 1);
    world.take_over();
    world.pass(SESSION_MS - 1);
    assert_eq!(world.heartbeat("a"), Ok(()));
    world.pass(1);
    assert_eq!(world.heartbeat("a"), Err(Error::RebalanceInProgress));
    assert_eq!(world.heartbeat("b"), Err(Error::UnknownMemberId));
}

#[test]
fn a_commit_needs_the_present_assignment_or_an_empty_group() {
    assert_eq!(World::new().commit("stranger"), Ok(()));
    let mut world = World::stable(&["a"]);
    assert_eq!(world.commit("stranger"), Err(Error::UnknownMemberId));
    world.join("b");
    assert_eq!(world.commit("a"), Ok(()));
    world.join("a");
    assert_eq!(world.commit("a"), Err(Error::RebalanceInProgress));
    world.sync("a");
    assert_eq!(world.commit("a"), Ok(()));
    let (who, _) = world.who("a");
    assert_eq!(
        world.group.admit_commit(world.now, &who, 1),
        Err(Error::IllegalGeneration)
    );
}

#[test]
fn the_members_vote_among_the_protocols_that_all_offer() {
    let mut world = World::new();
    world.join_with("a", |it| it.member.protocols = offers(&["x", "y"]));
    for name in ["b", "c"] {
        world.join_with(name, |it| it.member.protocols = offers(&["z", "y", "x"]));
    }
    world.pass(500);
    assert_eq!(world.joined("a").round.protocol.as_deref(), Some("y"));
}

#[test]
fn a_refused_join_does_not_disturb_the_members() {
    let refusal = |change: fn(&mut Join)| {
        let mut world = World::stable(&["a"]);
        world.join_with("b", change);
        assert_eq!(world.heartbeat("a"), Ok(()));
        world.joins["b"].clone().expect_err("a refusal")
    };
    let inconsistent = Error::InconsistentGroupProtocol;
    assert_eq!(
        refusal(|it| it.protocol_type = "connect".into()),
        inconsistent
    );
    assert_eq!(
        refusal(|it| it.member.protocols = offers(&["x"])),
        inconsistent
    );
    assert_eq!(
        refusal(|it| it.member.session_timeout_ms = 999),
        Error::InvalidSessionTimeout
    );
    let too_large = refusal(|it| it.member.protocols[0].1 = vec![0u8; MAX_ROUND_BYTES].into());
    assert_eq!(too_large, Error::GroupMaxSizeReached);
}
