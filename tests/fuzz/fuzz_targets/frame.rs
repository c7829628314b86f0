//! Gives the decoder of native frames arbitrary bytes, as a frame and as its message.
#![no_main]

use seamlog_wire::frame::{Frame, HEADER_LEN};
use seamlog_wire::identity::Hello;
use seamlog_wire::message::{Body, Form};
use seamlog_wire::msg::ToRouter;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    let _ = (ToRouter::decode(input), Hello::decode(input));
    let _ = ToRouter::read(Form::Named, input);
    let _ = Hello::read(Form::Named, input);
    let mut bytes = input.to_vec();
    if bytes.len() >= HEADER_LEN {
        // The fuzzer would never guess the checksum.
        let crc = crc32c::crc32c(&bytes[..HEADER_LEN - 4]);
        let crc = crc32c::crc32c_append(crc, &bytes[HEADER_LEN..]);
        bytes[HEADER_LEN - 4..HEADER_LEN].copy_from_slice(&crc.to_le_bytes());
    }
    if let Ok(frame) = Frame::<ToRouter>::from_bytes(bytes.into()) {
        let again = frame.encode().expect("it was decoded").to_bytes();
        assert_eq!(Frame::from_bytes(again), Ok(frame));
    }
});
