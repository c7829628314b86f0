//! Escapes control characters in text logs. Many errors quote a peer, such as its reason to close a
//! QUIC connection, and a line break there would let a stranger forge a line of the audit log.

use std::fmt;
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::fmt::format::{DefaultFields, FormatFields, Writer};

pub(super) struct OneLine;

impl<'w> FormatFields<'w> for OneLine {
    fn format_fields<R: RecordFields>(&self, mut writer: Writer<'w>, fields: R) -> fmt::Result {
        let mut text = String::new();
        DefaultFields::new().format_fields(Writer::new(&mut text), fields)?;
        for it in text.chars() {
            if it.is_control() {
                write!(writer, "{}", it.escape_default())?;
            } else {
                writer.write_char(it)?;
            }
        }
        Ok(())
    }
}
