//! A Kafka group member that sends only what a test tells it to, and to the router that it names.
//!
//! It speaks the oldest versions, which no current client does. It reads range 0 of the topic
//! `events`, and must be the group's only member. Calls return Kafka's error codes.

use crate::rig::kafka::{Connection, Fields, take_text};
use crate::rig::{TOPIC, until};
use bytes::Buf;
use std::net::SocketAddr;

const OFFSET_COMMIT_V2: [i16; 2] = [8, 2];
const OFFSET_FETCH_V1: [i16; 2] = [9, 1];
const FIND_COORDINATOR_V0: [i16; 2] = [10, 0];
const JOIN_GROUP_V0: [i16; 2] = [11, 0];
const HEARTBEAT_V0: [i16; 2] = [12, 0];
const LEAVE_GROUP_V0: [i16; 2] = [13, 0];
const SYNC_GROUP_V0: [i16; 2] = [14, 0];
const DELETE_GROUPS_V0: [i16; 2] = [42, 0];
/// The errors after which a client asks again: the coordinator loads, is away, or is another.
const PASSING: [i16; 3] = [14, 15, 16];
/// No session ends during a test.
const SESSION_TIMEOUT_MS: i32 = 600_000;

/// Repeats `ask` while its error is a passing one.
fn settled(mut ask: impl FnMut() -> i16) -> i16 {
    let mut code = 0;
    until("a coordinator", || {
        code = ask();
        !PASSING.contains(&code)
    });
    code
}

#[derive(Clone)]
pub struct Member {
    /// The router that gets the requests.
    pub router: SocketAddr,
    pub id: String,
    group: &'static str,
    generation: i32,
}

impl Member {
    /// Returns a client that has not joined yet.
    pub fn new(router: SocketAddr, group: &'static str) -> Self {
        Member {
            router,
            id: String::new(),
            group,
            generation: -1,
        }
    }

    /// Sends a request that consists of the group's name and `rest`.
    fn send(&self, api: [i16; 2], rest: Fields) -> Connection {
        Connection::to(self.router).send(api, self.body(rest))
    }

    fn body(&self, rest: Fields) -> Fields {
        Fields::default().text(self.group).raw(&rest.0)
    }

    fn identity(&self) -> Fields {
        Fields::default().int(self.generation).text(&self.id)
    }

    /// Returns the port of the router that this member's router takes for the coordinator.
    pub fn coordinator_port(&self) -> u16 {
        let mut answer = self.send(FIND_COORDINATOR_V0, Fields::default()).answer();
        assert_eq!(answer.get_i16(), 0);
        let _broker = (answer.get_i32(), take_text(&mut answer));
        answer.get_i32() as u16
    }

    fn send_join(&self, id: &str) -> Connection {
        let subscription = Fields::default().short(0).int(1).text(TOPIC).int(-1);
        let member = Fields::default().int(SESSION_TIMEOUT_MS).text(id);
        let offer = member.text("consumer").int(1).text("range");
        self.send(JOIN_GROUP_V0, offer.nested(subscription))
    }

    /// Sends a new member's join, and behind it this member's heartbeat and leave.
    pub fn send_behind_a_join(&self) -> Connection {
        self.send_join("")
            .send(HEARTBEAT_V0, self.body(self.identity()))
            .send(LEAVE_GROUP_V0, self.body(Fields::default().text(&self.id)))
    }

    /// Joins as a new member, and assigns the range to itself.
    pub fn join(&mut self) -> i16 {
        self.join_as("")
    }

    pub fn join_as(&mut self, id: &str) -> i16 {
        let joined = settled(|| {
            let mut answer = self.send_join(id).answer();
            let code = answer.get_i16();
            self.generation = answer.get_i32();
            let _protocol_and_leader = (take_text(&mut answer), take_text(&mut answer));
            self.id = take_text(&mut answer);
            code
        });
        if joined != 0 {
            return joined;
        }
        let assignment = Fields::default().short(0).range().int(-1);
        let sync = self.identity().int(1).text(&self.id).nested(assignment);
        self.send(SYNC_GROUP_V0, sync).answer().get_i16()
    }

    pub fn heartbeat(&self) -> i16 {
        settled(|| self.send(HEARTBEAT_V0, self.identity()).answer().get_i16())
    }

    pub fn leave(&self) -> i16 {
        let id = || Fields::default().text(&self.id);
        settled(|| self.send(LEAVE_GROUP_V0, id()).answer().get_i16())
    }

    pub fn delete_group(&self) -> i16 {
        settled(|| {
            let groups = Fields::default().int(1).text(self.group);
            let answer = Connection::to(self.router)
                .send(DELETE_GROUPS_V0, groups)
                .answer();
            answer.slice(answer.len() - 2..).get_i16()
        })
    }

    pub fn send_commit(&self, offset: i64, metadata: &str) -> Connection {
        let range = self.identity().long(-1).range();
        self.send(OFFSET_COMMIT_V2, range.long(offset).text(metadata))
    }

    pub fn commit(&self, offset: i64, metadata: &str) -> i16 {
        settled(|| self.send_commit(offset, metadata).commit_code())
    }

    /// Returns the committed offset, or -1, and its metadata.
    pub fn committed(&self) -> (i64, String) {
        self.committed_in(0)
    }

    pub fn committed_in(&self, index: i32) -> (i64, String) {
        let mut place = (0, String::new());
        let code = settled(|| {
            let range = Fields::default().int(1).text(TOPIC).int(1).int(index);
            let mut sent = self.send(OFFSET_FETCH_V1, range);
            let mut answer = sent.answer_for_range();
            place = (answer.get_i64(), take_text(&mut answer));
            answer.get_i16()
        });
        assert_eq!(code, 0);
        place
    }
}
