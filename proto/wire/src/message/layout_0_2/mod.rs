//! The positional layouts of release 0.2, which never change. Their bytes are postcard.
//!
//! A row lists the fields that a type had in that release, and numbers its variants. Nothing here
//! depends on how the type is declared today:
//!
//! - A new field does not compile until its row names it after a semicolon: `{ old, old; new }`.
//!   It is read as its default, and any other value has no layout.
//! - A new variant needs no row, and has no layout.
//!
//! Release 0.3 sends all of these until metad has told it the format level. Once that release is no
//! longer supported, only the rows of the frames that go with each batch need to remain.

mod frames;
mod metadata;

use crate::codec::{self, CodecError};

/// The most elements for which a list reserves room before it has read them.
const MAX_RESERVED: usize = 64;

/// A type that release 0.2 sends.
pub(super) trait Layout: Sized {
    /// Appends the value. Returns `None`, with a part of it appended, if it has no layout.
    fn put(&self, out: &mut Vec<u8>) -> Option<()>;

    /// Removes a value from the start of `from`. Returns `None` if the bytes are malformed.
    fn take(from: &mut &[u8]) -> Option<Self>;
}

/// Decodes `bytes` with `take`, which must use them all.
pub(super) fn read_all<T>(
    bytes: &[u8],
    take: impl FnOnce(&mut &[u8]) -> Option<T>,
) -> Result<T, CodecError> {
    let mut rest = bytes;
    let Some(value) = take(&mut rest) else {
        let at = bytes.len() - rest.len();
        let why = format!("a value near byte {at} is unknown or incomplete");
        return Err(CodecError::Malformed(why));
    };
    codec::nothing_left(rest)?;
    Ok(value)
}

macro_rules! structs {
    ($($type:ident { $($field:tt),* $(; $($new:ident),+)? })*) => {$(
        impl Layout for $type {
            fn put(&self, out: &mut Vec<u8>) -> Option<()> {
                $($($crate::codec::is_default(&self.$new).then_some(())?;)+)?
                $(self.$field.put(out)?;)*
                Some(())
            }

            #[allow(clippy::init_numbered_fields, reason = "newtypes have rows too")]
            fn take(from: &mut &[u8]) -> Option<Self> {
                Some(Self { $($field: Layout::take(from)?,)* $($($new: Default::default(),)+)? })
            }
        }
    )*};
}
use structs;

macro_rules! enums {
    ($($type:ident { $(
        $number:literal $variant:ident
        $(($inner:ident))? $({ $($field:ident),* $(; $($new:ident),+)? })?
    ),+ $(,)? })*) => {$(
        impl Layout for $type {
            fn put(&self, out: &mut Vec<u8>) -> Option<()> {
                match self {
                    $(Self::$variant $(($inner))? $({ $($field,)* $($($new,)+)? })? => {
                        $($($($crate::codec::is_default($new).then_some(())?;)+)?)?
                        out.push($number);
                        $($inner.put(out)?;)?
                        $($($field.put(out)?;)*)?
                        Some(())
                    })+
                    #[allow(unreachable_patterns, reason = "only some enums have grown")]
                    _ => None,
                }
            }

            fn take(from: &mut &[u8]) -> Option<Self> {
                match <u8 as Layout>::take(from)? {
                    $($number => {
                        $(let $inner = Layout::take(from)?;)?
                        Some(Self::$variant $(($inner))? $({
                            $($field: Layout::take(from)?,)* $($($new: Default::default(),)+)?
                        })?)
                    })+
                    _ => None,
                }
            }
        }
    )*};
}
pub(super) use enums;

macro_rules! primitives {
    ($($type:ty),*) => {$(
        impl Layout for $type {
            fn put(&self, out: &mut Vec<u8>) -> Option<()> {
                postcard::to_extend(self, out).expect("a Vec can grow");
                Some(())
            }

            fn take(from: &mut &[u8]) -> Option<Self> {
                let (value, rest) = postcard::take_from_bytes(from).ok()?;
                *from = rest;
                Some(value)
            }
        }
    )*};
}

primitives!(bool, u8, u16, u32, u64, u128, usize, i16, i32, String);

impl<T: Layout> Layout for Option<T> {
    fn put(&self, out: &mut Vec<u8>) -> Option<()> {
        self.is_some().put(out)?;
        self.iter().try_for_each(|value| value.put(out))
    }

    fn take(from: &mut &[u8]) -> Option<Self> {
        if bool::take(from)? {
            T::take(from).map(Some)
        } else {
            Some(None)
        }
    }
}

impl<T: Layout> Layout for Vec<T> {
    fn put(&self, out: &mut Vec<u8>) -> Option<()> {
        self.len().put(out)?;
        self.iter().try_for_each(|value| value.put(out))
    }

    fn take(from: &mut &[u8]) -> Option<Self> {
        let len = usize::take(from)?;
        let mut list = Vec::with_capacity(len.min(MAX_RESERVED));
        for _ in 0..len {
            list.push(T::take(from)?);
        }
        Some(list)
    }
}

impl<T: Layout> Layout for [T; 3] {
    fn put(&self, out: &mut Vec<u8>) -> Option<()> {
        self.iter().try_for_each(|value| value.put(out))
    }

    fn take(from: &mut &[u8]) -> Option<Self> {
        Some([T::take(from)?, T::take(from)?, T::take(from)?])
    }
}

impl<T: Layout> Layout for Box<T> {
    fn put(&self, out: &mut Vec<u8>) -> Option<()> {
        T::put(self, out)
    }

    fn take(from: &mut &[u8]) -> Option<Self> {
        T::take(from).map(Box::new)
    }
}

impl<A: Layout, B: Layout> Layout for (A, B) {
    fn put(&self, out: &mut Vec<u8>) -> Option<()> {
        self.0.put(out)?;
        self.1.put(out)
    }

    fn take(from: &mut &[u8]) -> Option<Self> {
        Some((A::take(from)?, B::take(from)?))
    }
}
