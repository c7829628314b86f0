//! Encodes the messages between processes in their two forms: positional, or with named fields
//! (ADR 81).
//!
//! A reader accepts both forms. A writer names the fields of all messages that may grow. The impls
//! of [`Body`] are not generic, so the compiler builds each codec once, in this crate.

mod layout_0_2;
pub(crate) mod watch;

use crate::codec::{self, CodecError, MESSAGE_VERSION};
use crate::{backup, copies, fetch, identity, msg, report, routers, space};
use layout_0_2::Layout;

/// The first byte of a named message inside gRPC. A positional one has [`MESSAGE_VERSION`].
const NAMED: u8 = MESSAGE_VERSION + 1;

/// How a message is encoded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Form {
    /// Postcard, in the layout of release 0.2. It is cheap, and cannot gain a field.
    #[default]
    Positional,
    /// Named fields, as [`codec::store`] writes them. A reader skips those that it does not know.
    Named,
}

impl Form {
    /// Returns the form that the first byte of a message inside gRPC names, and the other bytes.
    fn split(bytes: &[u8]) -> Result<(Form, &[u8]), CodecError> {
        match bytes {
            [MESSAGE_VERSION, body @ ..] => Ok((Form::Positional, body)),
            _ => Ok((Form::Named, codec::body(bytes, NAMED)?)),
        }
    }
}

/// A value that travels as the message of a frame, or as a field of a gRPC message.
pub trait Body: Sized {
    /// Appends the value to `out` in `form`, and returns the form that it has used.
    ///
    /// A value with a field or variant that release 0.2 lacks is always named.
    fn write(&self, form: Form, out: &mut Vec<u8>) -> Form;

    /// Decodes what [`Self::write`] appended. Refuses trailing bytes.
    fn read(form: Form, bytes: &[u8]) -> Result<Self, CodecError>;

    /// Encodes the value for gRPC, after a byte that names its form.
    fn encode(&self, form: Form) -> Vec<u8> {
        let mut bytes = vec![MESSAGE_VERSION];
        if self.write(form, &mut bytes) == Form::Named {
            bytes[0] = NAMED;
        }
        bytes
    }

    /// Decodes what [`Self::encode`] wrote, in either form.
    fn decode(bytes: &[u8]) -> Result<Self, CodecError> {
        let (form, body) = Form::split(bytes)?;
        Self::read(form, body)
    }
}

macro_rules! bodies {
    ($($type:ty,)*) => {$(
        impl Body for $type {
            fn write(&self, form: Form, out: &mut Vec<u8>) -> Form {
                let start = out.len();
                if form == Form::Positional && self.put(out).is_some() {
                    return Form::Positional;
                }
                out.truncate(start);
                out.extend_from_slice(&codec::store(self));
                Form::Named
            }

            fn read(form: Form, bytes: &[u8]) -> Result<Self, CodecError> {
                match form {
                    Form::Positional => layout_0_2::read_all(bytes, <Self as Layout>::take),
                    Form::Named => codec::load(bytes),
                }
            }
        }
    )*};
}

bodies! {
    msg::ToRouter,
    msg::FromRouter,
    msg::ToSegd,
    msg::FromSegd,
    msg::Peer,
    fetch::Fetch,
    fetch::Fetched,
    backup::BackupMessage,
    identity::Hello,
    identity::Admission,
    identity::HistoryPoint,
    routers::RouterHeartbeat,
    report::Report,
    space::SpaceReport,
    copies::Inventory,
    Vec<copies::CopyOrder>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde::{Deserialize, Serialize};

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    enum Grown {
        NewVariant,
        Open { new_field: bool, from: u64 },
    }

    layout_0_2::enums! { Grown { 0 Open { from; new_field } } }
    bodies! { Grown, }

    #[test]
    fn a_message_that_has_grown_keeps_its_layout_and_loses_nothing() {
        let open = |new_field| Grown::Open { new_field, from: 7 };
        let as_before = open(false).encode(Form::Positional);
        assert_eq!(as_before, [MESSAGE_VERSION, 0, 7]);
        assert_eq!(Grown::decode(&as_before), Ok(open(false)));
        for new in [open(true), Grown::NewVariant] {
            let bytes = new.encode(Form::Positional);
            assert_eq!((bytes[0], Grown::decode(&bytes)), (NAMED, Ok(new)));
        }
    }
}
