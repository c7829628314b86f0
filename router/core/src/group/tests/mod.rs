//! Runs coordinators against a log in memory, on a clock that the tests move.

mod leases;
mod moves;
mod offsets;

use super::*;
use seamlog_group::entry::Subscription;
use seamlog_group::member::{Assignment, Caller, Refusal};
use seamlog_group::membership::{MemberKind, MemberSpec, RangeKey};
use seamlog_wire::{Offset, TopicId};

const SESSION_MS: u64 = 9_000;
const REBALANCE_MS: u64 = 5_000;
const TOPIC: TopicId = TopicId(7);

fn topic() -> Subscription {
    Subscription {
        topic: "t".into(),
        id: TOPIC,
        ranges: 2,
    }
}

fn range(range: u32) -> RangeKey {
    RangeKey {
        topic: TOPIC,
        range,
    }
}

fn spec(id: &str, kind: MemberKind) -> MemberSpec {
    MemberSpec {
        id: id.into(),
        instance: None,
        kind,
        client_id: id.into(),
        client_host: String::new(),
        session_timeout_ms: SESSION_MS,
        rebalance_timeout_ms: (kind == MemberKind::Kafka).then_some(REBALANCE_MS),
        assignor: None,
        names: ["t".to_owned()].into(),
        pattern: None,
    }
}

fn call(id: &str, epoch: u64, action: Action) -> Call {
    let from = Caller {
        id: id.into(),
        instance: None,
        epoch,
    };
    Call {
        from,
        wanted: None,
        action,
    }
}

fn join(spec: MemberSpec) -> Call {
    let mut join = call(&spec.id, 0, Action::Join);
    join.from.instance.clone_from(&spec.instance);
    join.wanted = Some((spec, vec![topic()]));
    join
}

fn heartbeat(id: &str, epoch: u64) -> Call {
    release(id, epoch, &[])
}

fn release(id: &str, epoch: u64, ranges: &[u32]) -> Call {
    let ranges = ranges.iter().copied().map(range).collect();
    call(id, epoch, Action::Heartbeat(Released::These(ranges)))
}

fn refused(why: Refusal) -> MemberAnswer {
    MemberAnswer::Refused(why)
}

/// Returns the index of each range, and whether it is revoked.
fn ranges(assignment: &Assignment) -> Vec<(u32, bool)> {
    let all = assignment.ranges.iter();
    all.map(|it| (it.key.range, it.is_revoked)).collect()
}

#[derive(Default)]
struct Router {
    coordinator: Coordinator<&'static str>,
    /// The state as far as this router has read.
    group: Group,
}

/// Two routers. Each reads the log only when it writes, or when a test tells it to.
#[derive(Default)]
struct World {
    now: Tick,
    log: Vec<GroupEntry>,
    routers: [Router; 2],
    removals: Vec<(String, Removal)>,
}

impl World {
    /// Returns a world in which `a` of this `kind` has joined at router 0, and its assignment.
    fn with(kind: MemberKind) -> (World, Assignment) {
        let mut world = World::default();
        let first = world.assigned(0, join(spec("a", kind)));
        assert_eq!(ranges(&first), [(0, false), (1, false)]);
        (world, first)
    }

    fn read(&mut self, router: usize) -> Vec<ApplyOutcome> {
        let group = &mut self.routers[router].group;
        let unread = self.log[group.next().0 as usize..].iter();
        Vec::from_iter(unread.map(|entry| {
            let entry = GroupEntry::decode(&entry.encode()).expect("it is an entry");
            let outcome = group.apply(group.next(), 1, Some(&entry));
            group.assert_invariants();
            outcome
        }))
    }

    fn plan(&mut self, router: usize) -> Cycle<&'static str> {
        let Router { coordinator, group } = &mut self.routers[router];
        coordinator.plan(self.now, group)
    }

    fn append(&mut self, router: usize, entries: Vec<GroupEntry>) {
        if entries.is_empty() {
            return;
        }
        self.read(router);
        self.log.extend(entries);
        let outcomes = self.read(router);
        let removed = self.routers[router]
            .coordinator
            .confirm(self.now, &outcomes);
        self.removals.extend(removed);
    }

    /// Runs cycles until the router has nothing to write, and returns their answers.
    fn settle(&mut self, router: usize) -> Vec<(&'static str, MemberAnswer)> {
        let mut all = Vec::new();
        loop {
            let Cycle { entries, answers } = self.plan(router);
            all.extend(answers);
            if entries.is_empty() {
                return all;
            }
            self.append(router, entries);
        }
    }

    fn ask(&mut self, router: usize, call: Call) -> MemberAnswer {
        self.routers[router].coordinator.take(call, "call");
        let mut answers = self.settle(router).into_iter();
        answers.find(|it| it.0 == "call").expect("it ends").1
    }

    fn assigned(&mut self, router: usize, call: Call) -> Assignment {
        match self.ask(router, call) {
            MemberAnswer::Assigned(assignment) => assignment,
            other => panic!("{other:?}"),
        }
    }

    /// Lets `ms` pass, in which only `router` acts, at its deadlines.
    fn pass(&mut self, router: usize, ms: u64) {
        let end = self.now.after_ms(ms);
        self.read(router);
        self.settle(router);
        while let Some(due) = self.routers[router].coordinator.deadline()
            && due <= end
        {
            assert!(due > self.now, "the coordinator would spin");
            self.now = due;
            self.settle(router);
        }
        self.now = end;
    }

    fn committed(&mut self, index: u32) -> Option<u64> {
        self.read(0);
        let commit = self.routers[0].group.commit_of("t", TOPIC, index);
        commit.map(|(Offset(offset), _)| offset)
    }
}
