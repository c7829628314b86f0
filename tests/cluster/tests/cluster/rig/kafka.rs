//! Sends Kafka requests that a test writes field by field, in the versions without tagged fields.

use super::{TIMEOUT, TOPIC};
use bytes::{Buf, BufMut, Bytes};
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};

/// The fields of a request, in order.
#[derive(Default)]
pub struct Fields(pub Vec<u8>);

impl Fields {
    pub fn raw(mut self, bytes: &[u8]) -> Self {
        self.0.put_slice(bytes);
        self
    }

    pub fn short(self, value: i16) -> Self {
        self.raw(&value.to_be_bytes())
    }

    pub fn int(self, value: i32) -> Self {
        self.raw(&value.to_be_bytes())
    }

    pub fn long(self, value: i64) -> Self {
        self.raw(&value.to_be_bytes())
    }

    pub fn text(self, text: &str) -> Self {
        self.short(text.len() as i16).raw(text.as_bytes())
    }

    pub fn nested(self, inner: Fields) -> Self {
        self.int(inner.0.len() as i32).raw(&inner.0)
    }

    /// Adds a list of one topic, up to the index of its one range.
    pub fn range(self) -> Self {
        self.int(1).text(TOPIC).int(1).int(0)
    }
}

pub fn take_text(answer: &mut Bytes) -> String {
    let len = answer.get_i16().max(0) as usize;
    String::from_utf8(answer.split_to(len).to_vec()).expect("text")
}

pub struct Connection(TcpStream);

impl Connection {
    pub fn to(router: SocketAddr) -> Self {
        let stream = TcpStream::connect(router).expect("a listener");
        stream.set_read_timeout(Some(TIMEOUT)).expect("a socket");
        Connection(stream)
    }

    /// Sends a request as the client `tester`, and does not wait for the answer.
    pub fn send(mut self, [key, version]: [i16; 2], body: Fields) -> Self {
        let header = Fields::default().short(key).short(version).int(1);
        let frame = Fields::default().nested(header.text("tester").raw(&body.0));
        self.0.write_all(&frame.0).expect("sent");
        self
    }

    /// Returns the next answer without its header.
    pub fn answer(&mut self) -> Bytes {
        let mut len = [0; 4];
        self.0.read_exact(&mut len).expect("an answer");
        let mut frame = vec![0; u32::from_be_bytes(len) as usize];
        self.0.read_exact(&mut frame).expect("a whole answer");
        Bytes::from(frame).slice(4..)
    }

    /// Returns what follows the index of the range in the answer.
    pub fn answer_for_range(&mut self) -> Bytes {
        self.answer().slice(Fields::default().range().0.len()..)
    }

    pub fn commit_code(&mut self) -> i16 {
        self.answer_for_range().get_i16()
    }
}
