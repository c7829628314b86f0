//! The router double's groups. All routers share one real coordinator for each group, whose clock
//! moves only at a request.

use super::TOPIC;
use parking_lot::Mutex;
use router_core::group::{Coordinator, Need};
use seamlog_group::admin::{GroupAction, GroupAnswer, GroupRequest};
use seamlog_group::entry::{Action, GroupEntry, MemberId, Subscription};
use seamlog_group::member::{MemberAction, MemberAnswer};
use seamlog_group::state::{ApplyOutcome, Group};
use seamlog_group::view::GroupView;
use seamlog_transport::clock::Clock;
use seamlog_wire::{ErrorCode, TopicId, WireError};
use std::collections::BTreeMap;
use tokio::sync::oneshot;

type Reply = oneshot::Sender<MemberAnswer>;

pub struct Groups {
    /// The one topic that members can read.
    pub topic: Subscription,
    clock: Clock,
    /// The groups that clients have created, by the name of their log.
    groups: Mutex<BTreeMap<String, (Group, Coordinator<Reply>)>>,
    /// The code with which routers refuse members' requests, and how many more.
    refusals: Mutex<(ErrorCode, u32)>,
}

impl Groups {
    pub fn new(ranges: u32) -> Self {
        let (topic, id) = (TOPIC.to_owned(), TopicId(1));
        Groups {
            topic: Subscription { topic, id, ranges },
            clock: Clock::new(),
            groups: Mutex::default(),
            refusals: Mutex::new((ErrorCode::Unavailable, 0)),
        }
    }

    pub fn create(&self, log: String) {
        self.groups.lock().entry(log).or_default();
    }

    pub fn has(&self, log: &str) -> bool {
        self.groups.lock().contains_key(log)
    }

    /// Appends what a member of release 0.3.0 writes.
    pub fn append_old(&self, log: &str, act: Action) {
        let member = MemberId {
            session: 1,
            rejoins: 0,
        };
        let entry = GroupEntry::Member {
            member,
            seq: 0,
            act,
        };
        append(
            &mut self.groups.lock().entry(log.into()).or_default().0,
            &entry,
        );
    }

    /// Makes the routers refuse the next `count` requests of members, except for watches.
    pub fn refuse(&self, code: ErrorCode, count: u32) {
        *self.refusals.lock() = (code, count);
    }

    pub async fn answer(&self, request: &[u8]) -> Result<GroupAnswer, WireError> {
        let request = GroupRequest::decode(request).unwrap();
        if let GroupAction::Member(member) = &request.action
            && !matches!(member.action, MemberAction::Watch { .. })
            && let (code, left @ 1..) = &mut *self.refusals.lock()
        {
            *left -= 1;
            return Err(WireError::retry(*code, "on purpose"));
        }
        let (reply, answer) = oneshot::channel();
        match self.serve(request, reply) {
            Some(answer) => Ok(answer),
            None => Ok(GroupAnswer::Member(answer.await.unwrap())),
        }
    }

    /// Returns `None` for a member, which gets its answer through `reply`.
    fn serve(&self, request: GroupRequest, reply: Reply) -> Option<GroupAnswer> {
        let mut groups = self.groups.lock();
        let (group, coordinator) = groups.get_mut(&request.log.topic).unwrap();
        let mut answers = Vec::new();
        let answer = match request.action {
            GroupAction::Describe => Some(GroupAnswer::Described(GroupView::of(group, &|_| true))),
            GroupAction::Reset { reset, silence } => {
                let busy = GroupAnswer::unless_idle(group, Some(&reset.topic.topic), silence);
                busy.filter(|_| !reset.force).or_else(|| {
                    for entry in reset.entries(group, 0).unwrap() {
                        append(group, &entry);
                    }
                    Some(GroupAnswer::Reset)
                })
            }
            GroupAction::Member(request) => {
                let known = coordinator.member(group, &request.from.id);
                let stored = known.map(|it| it.spec.clone());
                let mut need = Need::of_sdk(request, stored, |_| Some(self.topic.clone()));
                if let Some((_, topics)) = need.wanted() {
                    topics.push(self.topic.clone());
                }
                answers.extend(coordinator.serve(group, need, reply));
                None
            }
            GroupAction::Delete { .. } => panic!("only a real router deletes a group"),
        };
        loop {
            let plan = coordinator.plan(self.clock.now(), group);
            answers.extend(plan.answers);
            if plan.entries.is_empty() {
                break;
            }
            let outcomes = Vec::from_iter(plan.entries.iter().map(|it| append(group, it)));
            coordinator.confirm(self.clock.now(), &outcomes);
        }
        for (reply, answer) in answers {
            drop(reply.send(answer));
        }
        answer
    }
}

fn append(group: &mut Group, entry: &GroupEntry) -> ApplyOutcome {
    group.apply(group.next(), 0, Some(entry))
}
