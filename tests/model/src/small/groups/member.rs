//! A member of the SDK or of KIP-848. It has one request under way.
//!
//! It commits its term as the offset, so each commit shows in which term its member has read.

use super::{MOVING, RANGES, SESSION_MS, THIRD_MS, key_of, topic};
use crate::small::explore::only_if;
use router_core::group::{Action, Call, Released};
use seamlog_group::kafka::{PendingCommits, RangeCommit, TopicCommits};
use seamlog_group::member::{Assignment, Caller, MemberAnswer, Refusal};
use seamlog_group::membership::{MemberKind, MemberSpec};
use seamlog_group::state::Group;
use seamlog_wire::txn::{Instance, Origin};
use seamlog_wire::{Offset, ProducerId, Tick};

pub const IDS: [&str; 2] = ["0", "1"];
pub const PRODUCER: Instance = Instance {
    id: ProducerId(1),
    epoch: 0,
};

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub enum Life {
    /// It may join at any time.
    New,
    Running,
    Paused,
    Dead,
}

/// Those with a number act on [`MOVING`], in that term.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Ask {
    Join,
    /// The SDK lists the ranges that it releases, and a Kafka client those that it has.
    Heartbeat([bool; RANGES]),
    Commit(u64),
    Seek(u64),
    Pending(u64),
    Leave,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Request {
    /// Tells the request from its repetitions. It is 0 in a duplicate.
    pub id: u32,
    pub member: usize,
    pub kind: MemberKind,
    pub epoch: u64,
    pub ask: Ask,
}

#[derive(Clone, Copy)]
pub struct Hold {
    pub term: u64,
    pub is_revoked: bool,
}

#[derive(Clone, Copy)]
pub struct Member {
    pub index: usize,
    pub kind: MemberKind,
    pub life: Life,
    pub router: usize,
    /// It is 0 while the member must join.
    pub epoch: u64,
    pub held: [Option<Hold>; RANGES],
    /// The terms that the member has given up since its last assignment.
    pub released: [Option<u64>; RANGES],
    /// The request under way, and when the member sent it.
    pub waiting: Option<(Request, Tick)>,
    /// Where the log ended when the member sent that request.
    pub asked_at: Offset,
    /// Whether it has had no answer since the last tick.
    pub is_due: bool,
    /// For a Kafka client, by when it needs its next answer.
    pub lease: Tick,
    /// Whether a Kafka client has missed that time since its join.
    pub has_lapsed: bool,
}

impl Member {
    pub fn new(index: usize, kind: MemberKind) -> Self {
        Member {
            index,
            kind,
            life: Life::New,
            router: index,
            epoch: 0,
            held: [None; RANGES],
            released: [None; RANGES],
            waiting: None,
            asked_at: Offset(0),
            is_due: true,
            lease: Tick(0),
            has_lapsed: false,
        }
    }

    pub fn request(&self, id: u32, ask: Ask) -> Request {
        Request {
            id,
            member: self.index,
            kind: self.kind,
            epoch: self.epoch,
            ask,
        }
    }

    /// Whether `group` has an entry for this member that is newer than its latest request.
    pub fn is_logged_in(&self, group: &Group) -> bool {
        let mut members = group.membership().members().values();
        members.any(|it| it.spec.id == IDS[self.index] && it.last_seen >= self.asked_at)
    }

    pub fn heartbeat(&mut self) -> Option<Ask> {
        Some(match self.kind {
            _ if self.epoch == 0 => Ask::Join,
            MemberKind::Sdk => Ask::Heartbeat(self.released.map(|it| it.is_some())),
            MemberKind::Kafka => Ask::Heartbeat(self.held.map(|it| it.is_some())),
        })
    }

    pub fn release(&mut self) -> Option<Ask> {
        only_if(self.held.iter().flatten().any(|it| it.is_revoked))?;
        for (held, released) in self.held.iter_mut().zip(&mut self.released) {
            *released = (held.take_if(|it| it.is_revoked).map(|it| it.term)).or(*released);
        }
        self.heartbeat()
    }

    pub fn leave(&mut self) -> Option<Ask> {
        only_if(self.epoch > 0)?;
        let epoch = self.epoch;
        self.end();
        self.epoch = epoch;
        Some(Ask::Leave)
    }

    /// Returns its term in [`MOVING`], also after its lease.
    pub fn term(&self) -> Option<u64> {
        self.held[MOVING].map(|it| it.term)
    }

    pub fn pass(&mut self, from: Life, to: Life) -> Option<()> {
        only_if(std::mem::replace(&mut self.life, to) == from)
    }

    pub fn turn(&mut self) {
        self.router = 1 - self.router;
        self.waiting = None;
    }

    pub fn end(&mut self) {
        self.life = Life::Dead;
        self.start_again();
    }

    fn start_again(&mut self) {
        *self = Member {
            life: self.life,
            router: self.router,
            ..Member::new(self.index, self.kind)
        };
    }

    pub fn tick(&mut self, now: Tick) {
        self.is_due = true;
        self.has_lapsed |= self.kind == MemberKind::Kafka && self.epoch > 0 && now >= self.lease;
    }

    /// Whether G2 forbids its eviction. A router answers a Kafka client from memory, so the client
    /// cannot know whether an eviction is under way after a lapse.
    pub fn is_protected(&self, now: Tick) -> bool {
        now < self.lease && !self.has_lapsed
    }

    pub fn hear(&mut self, request: Request, answer: &MemberAnswer) {
        let Some((_, sent_at)) = self.waiting.take_if(|it| it.0 == request) else {
            return;
        };
        match answer {
            MemberAnswer::Assigned(assignment) => {
                self.take(assignment);
                self.renew(sent_at);
            }
            MemberAnswer::Unchanged { .. } => self.renew(sent_at),
            MemberAnswer::Refused(Refusal::UnknownMember | Refusal::FencedEpoch) => {
                self.start_again();
            }
            MemberAnswer::Done | MemberAnswer::Refused(Refusal::NotOwner) => {}
            MemberAnswer::Refused(other) => panic!("protocol: a member gets {other:?}"),
        }
    }

    /// A router logs a Kafka client's heartbeat only after a third of the timeout.
    fn renew(&mut self, sent_at: Tick) {
        self.is_due = false;
        self.lease = sent_at.after_ms(match self.kind {
            MemberKind::Sdk => SESSION_MS,
            MemberKind::Kafka => SESSION_MS - THIRD_MS,
        });
    }

    fn take(&mut self, assignment: &Assignment) {
        assert!(assignment.epoch >= self.epoch, "G1: an epoch has fallen");
        for (range, held) in self.held.iter_mut().enumerate() {
            let owned = assignment.ranges.iter().find(|it| it.key == key_of(range));
            let is_resumed = owned.is_some_and(|it| Some(it.term) == self.released[range]);
            assert!(!is_resumed, "G1: a member gets a term that it has released");
            let hold = |term, is_revoked| Hold { term, is_revoked };
            *held = match self.kind {
                MemberKind::Sdk => owned.map(|it| hold(it.term, it.is_revoked)),
                MemberKind::Kafka => {
                    let told = owned.filter(|it| !it.is_revoked || it.term > self.epoch);
                    (told.map(|it| hold(it.term, false))).or(held.map(|it| hold(it.term, true)))
                }
            };
        }
        self.released = [None; RANGES];
        self.epoch = assignment.epoch;
    }
}

impl Request {
    pub fn call(&self) -> Call {
        let keys = |listed: [bool; RANGES]| (0..RANGES).filter(move |it| listed[*it]).map(key_of);
        let action = match (self.ask, self.kind) {
            (Ask::Join, _) => Action::Join,
            (Ask::Heartbeat(listed), MemberKind::Sdk) => {
                Action::Heartbeat(Released::These(keys(listed).collect()))
            }
            (Ask::Heartbeat(listed), MemberKind::Kafka) => {
                Action::Heartbeat(Released::AllBut(keys(listed).collect()))
            }
            (Ask::Commit(term), _) => Action::Commit(vec![commits(term)]),
            (Ask::Seek(term), _) => Action::Seek(commits(term)),
            (Ask::Pending(term), _) => Action::Pending(PendingCommits {
                by: PRODUCER,
                origin: Origin::Counted(1),
                number: None,
                topics: vec![commits(term)],
            }),
            (Ask::Leave, _) => Action::Leave { returns: false },
        };
        Call {
            from: Caller {
                id: IDS[self.member].into(),
                instance: None,
                epoch: self.epoch,
            },
            wanted: (self.ask == Ask::Join).then(|| (self.spec(), vec![topic()])),
            action,
        }
    }

    fn spec(&self) -> MemberSpec {
        MemberSpec {
            id: IDS[self.member].into(),
            instance: None,
            kind: self.kind,
            client_id: String::new(),
            client_host: String::new(),
            session_timeout_ms: SESSION_MS,
            rebalance_timeout_ms: (self.kind == MemberKind::Kafka).then_some(THIRD_MS),
            assignor: None,
            names: Default::default(),
            pattern: None,
        }
    }
}

fn commits(term: u64) -> TopicCommits {
    let commit = RangeCommit {
        range: MOVING as u32,
        offset: Some(Offset(term)),
        metadata: String::new(),
    };
    TopicCommits::new(topic(), vec![commit])
}
