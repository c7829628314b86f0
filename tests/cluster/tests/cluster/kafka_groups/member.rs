//! A Kafka group member that sends only what a test tells it to, and to the router that it names.
//!
//! It speaks the oldest versions, which no current client does. It reads range 0 of the topic
//! `events`, and must be the group's only member. Calls return Kafka's error codes.

use crate::rig::{TIMEOUT, TOPIC, until};
use bytes::{Buf, BufMut, Bytes};
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};

const OFFSET_COMMIT_V2: [i16; 2] = [8, 2];
const OFFSET_FETCH_V1: [i16; 2] = [9, 1];
const FIND_COORDINATOR_V0: [i16; 2] = [10, 0];
const JOIN_GROUP_V0: [i16; 2] = [11, 0];
const HEARTBEAT_V0: [i16; 2] = [12, 0];
const LEAVE_GROUP_V0: [i16; 2] = [13, 0];
const SYNC_GROUP_V0: [i16; 2] = [14, 0];
/// The errors after which a client asks again: the coordinator loads, is away, or is another.
const PASSING: [i16; 3] = [14, 15, 16];
/// No session ends during a test.
const SESSION_TIMEOUT_MS: i32 = 600_000;

/// The fields of a request, in order.
#[derive(Default)]
struct Fields(Vec<u8>);

impl Fields {
    fn raw(mut self, bytes: &[u8]) -> Self {
        self.0.put_slice(bytes);
        self
    }

    fn short(self, value: i16) -> Self {
        self.raw(&value.to_be_bytes())
    }

    fn int(self, value: i32) -> Self {
        self.raw(&value.to_be_bytes())
    }

    fn long(self, value: i64) -> Self {
        self.raw(&value.to_be_bytes())
    }

    fn text(self, text: &str) -> Self {
        self.short(text.len() as i16).raw(text.as_bytes())
    }

    fn nested(self, inner: Fields) -> Self {
        self.int(inner.0.len() as i32).raw(&inner.0)
    }

    /// Adds a list of one topic, up to the index of its one range.
    fn range(self) -> Self {
        self.int(1).text(TOPIC).int(1).int(0)
    }
}

fn take_text(answer: &mut Bytes) -> String {
    let len = answer.get_i16().max(0) as usize;
    String::from_utf8(answer.split_to(len).to_vec()).expect("text")
}

/// A request whose answer has not been read.
pub struct Sent(TcpStream);

impl Sent {
    fn answer(mut self) -> Bytes {
        let mut len = [0; 4];
        self.0.read_exact(&mut len).expect("an answer");
        let mut frame = vec![0; u32::from_be_bytes(len) as usize];
        self.0.read_exact(&mut frame).expect("a whole answer");
        Bytes::from(frame).slice(4..)
    }

    /// Returns what follows the index of the range in the answer.
    fn answer_for_range(self) -> Bytes {
        self.answer().slice(Fields::default().range().0.len()..)
    }

    pub fn commit_code(self) -> i16 {
        self.answer_for_range().get_i16()
    }
}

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
    fn send(&self, [key, version]: [i16; 2], rest: Fields) -> Sent {
        let header = Fields::default().short(key).short(version).int(1);
        let request = header.text("tester").text(self.group).raw(&rest.0);
        let mut stream = TcpStream::connect(self.router).expect("a listener");
        stream.set_read_timeout(Some(TIMEOUT)).expect("a socket");
        let frame = Fields::default().nested(request);
        stream.write_all(&frame.0).expect("sent");
        Sent(stream)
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

    /// Joins as a new member, and assigns the range to itself.
    pub fn join(&mut self) -> i16 {
        let joined = settled(|| {
            let subscription = Fields::default().short(0).int(1).text(TOPIC).int(-1);
            let member = Fields::default().int(SESSION_TIMEOUT_MS).text("");
            let offer = member.text("consumer").int(1).text("range");
            let sent = self.send(JOIN_GROUP_V0, offer.nested(subscription));
            let mut answer = sent.answer();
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

    pub fn send_commit(&self, offset: i64, metadata: &str) -> Sent {
        let range = self.identity().long(-1).range();
        self.send(OFFSET_COMMIT_V2, range.long(offset).text(metadata))
    }

    pub fn commit(&self, offset: i64, metadata: &str) -> i16 {
        settled(|| self.send_commit(offset, metadata).commit_code())
    }

    /// Returns the committed offset, or -1, and its metadata.
    pub fn committed(&self) -> (i64, String) {
        let mut place = (0, String::new());
        let code = settled(|| {
            let sent = self.send(OFFSET_FETCH_V1, Fields::default().range());
            let mut answer = sent.answer_for_range();
            place = (answer.get_i64(), take_text(&mut answer));
            answer.get_i16()
        });
        assert_eq!(code, 0);
        place
    }
}
