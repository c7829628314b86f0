//! Reads MessagePack in the one shape that [`crate::codec::store`] writes for each type.
//!
//! rmp-serde accepts every shape for every type, so the compiler builds its whole decoder for each
//! struct, list and field name. That slows the project's cold build. This reader only
//! walks lists, structs and enums. rmp and rmp-serde still parse all bytes.

use rmp::{Marker, decode};
use serde::Deserialize;
use serde::de::{self, DeserializeSeed, Deserializer, Error as _, IgnoredAny, Visitor};
use std::fmt::Display;

/// The deepest nesting that the reader accepts, so that bad bytes cannot overflow the stack.
const DEPTH_MAX: usize = 32;

type Error = de::value::Error;
type Result<T> = std::result::Result<T, Error>;

pub struct TypedReader<'de> {
    /// The bytes that the reader has not read yet.
    pub rest: &'de [u8],
    /// The number of lists, maps and variants that the reader is inside.
    depth: usize,
}

#[cold]
fn expected(what: &str, why: &dyn Display) -> Error {
    Error::custom(format_args!("expected {what}: {why}"))
}

impl<'de> TypedReader<'de> {
    pub fn new(rest: &'de [u8]) -> Self {
        TypedReader { rest, depth: 0 }
    }

    fn peek(&self) -> Option<Marker> {
        self.rest.first().copied().map(Marker::from_u8)
    }

    /// Has rmp-serde read the next value.
    #[inline(never)]
    fn value<T: Deserialize<'de>>(&mut self) -> Result<T> {
        let mut decoder = rmp_serde::Deserializer::new(&mut self.rest);
        decoder.set_max_depth(DEPTH_MAX);
        T::deserialize(&mut decoder).map_err(Error::custom)
    }

    fn skip(&mut self) -> Result<()> {
        self.value::<IgnoredAny>().map(drop)
    }

    fn unsigned(&mut self) -> Result<u64> {
        decode::read_int(&mut self.rest).map_err(|why| expected("a number", &why))
    }

    fn signed(&mut self) -> Result<i64> {
        decode::read_int(&mut self.rest).map_err(|why| expected("a number", &why))
    }

    fn nil(&mut self) -> Result<()> {
        decode::read_nil(&mut self.rest).map_err(|why| expected("nil", &why))
    }

    fn take(&mut self, len: u32) -> Result<&'de [u8]> {
        let taken = self.rest.split_off(..len as usize);
        taken.ok_or_else(|| Error::custom("the bytes end within a value"))
    }

    fn text(&mut self) -> Result<&'de str> {
        let len = decode::read_str_len(&mut self.rest).map_err(|why| expected("text", &why))?;
        str::from_utf8(self.take(len)?).map_err(|why| expected("text", &why))
    }

    fn binary(&mut self) -> Result<&'de [u8]> {
        let len = decode::read_bin_len(&mut self.rest).map_err(|why| expected("bytes", &why))?;
        self.take(len)
    }

    fn list(&mut self) -> Result<Items<'_, 'de>> {
        let len = decode::read_array_len(&mut self.rest).map_err(|why| expected("a list", &why))?;
        self.enter(len)
    }

    fn map(&mut self) -> Result<Items<'_, 'de>> {
        let len = decode::read_map_len(&mut self.rest).map_err(|why| expected("a map", &why))?;
        self.enter(len)
    }

    /// Enters a variant. It is its name alone, or a map from its name to its one item.
    fn variant(&mut self) -> Result<Items<'_, 'de>> {
        if self.peek() == Some(Marker::FixMap(1)) {
            self.map()
        } else {
            self.enter(0)
        }
    }

    fn enter(&mut self, left: u32) -> Result<Items<'_, 'de>> {
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return Err(Error::custom("the values are nested too deeply"));
        }
        // serde reserves memory for the claimed items, and each takes at least one byte.
        if left as usize > self.rest.len() {
            return Err(Error::custom("the bytes end within a list or a map"));
        }
        Ok(Items { reader: self, left })
    }
}

/// The contents of a list, a map or a variant.
struct Items<'a, 'de> {
    reader: &'a mut TypedReader<'de>,
    left: u32,
}

impl<'de> Items<'_, 'de> {
    fn next(&mut self) -> Option<&mut TypedReader<'de>> {
        self.left = self.left.checked_sub(1)?;
        Some(self.reader)
    }

    fn variant_data(&mut self) -> Result<&mut TypedReader<'de>> {
        self.next()
            .ok_or_else(|| Error::custom("a variant lacks its data"))
    }

    fn leave(self) -> Result<()> {
        self.reader.depth -= 1;
        match self.left {
            0 => Ok(()),
            left => Err(Error::custom(format_args!("{left} items are too many"))),
        }
    }
}

/// Implements methods of `Deserializer` that read one value: `methods => visit(read);`.
macro_rules! single_values {
    ($($($method:ident)+ => $visit:ident($read:ident);)+) => {$($(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
            visitor.$visit(self.$read()?)
        }
    )+)+};
}

/// Implements methods of `Deserializer` that read [`Items`]: `method(arguments) => visit(enter);`.
/// They are never inlined, so that a crate reuses those that its dependencies have compiled.
macro_rules! containers {
    ($($method:ident($($unused:ty),*) => $visit:ident($enter:ident);)+) => {$(
        #[inline(never)]
        fn $method<V: Visitor<'de>>(self, $(_: $unused,)* visitor: V) -> Result<V::Value> {
            let mut items = self.$enter()?;
            let value = visitor.$visit(&mut items)?;
            items.leave()?;
            Ok(value)
        }
    )+};
}

impl<'de> Deserializer<'de> for &mut TypedReader<'de> {
    type Error = Error;

    single_values! {
        deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 => visit_u64(unsigned);
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 => visit_i64(signed);
        deserialize_u128 => visit_u128(value);
        deserialize_i128 => visit_i128(value);
        deserialize_f32 deserialize_f64 => visit_f64(value);
        deserialize_bool => visit_bool(value);
        deserialize_char deserialize_identifier deserialize_string => visit_str(text);
        deserialize_str => visit_borrowed_str(text);
        deserialize_bytes deserialize_byte_buf => visit_borrowed_bytes(binary);
    }

    containers! {
        deserialize_seq() => visit_seq(list);
        deserialize_tuple(usize) => visit_seq(list);
        deserialize_tuple_struct(&str, usize) => visit_seq(list);
        deserialize_map() => visit_map(map);
        deserialize_struct(&str, &[&str]) => visit_map(map);
        deserialize_enum(&str, &[&str]) => visit_enum(variant);
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        if self.peek() != Some(Marker::Null) {
            return visitor.visit_some(self);
        }
        self.nil()?;
        visitor.visit_none()
    }

    fn deserialize_unit<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.nil()?;
        visitor.visit_unit()
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value> {
        self.list()?.leave()?;
        visitor.visit_unit()
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.skip()?;
        visitor.visit_unit()
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        let mut decoder = rmp_serde::Deserializer::new(&mut self.rest);
        decoder.set_max_depth(DEPTH_MAX);
        decoder.deserialize_any(visitor).map_err(Error::custom)
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}

impl<'de> de::SeqAccess<'de> for Items<'_, 'de> {
    type Error = Error;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>> {
        match self.next() {
            Some(reader) => Ok(Some(seed.deserialize(reader)?)),
            None => Ok(None),
        }
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.left as usize)
    }
}

impl<'de> de::MapAccess<'de> for Items<'_, 'de> {
    type Error = Error;

    fn next_key_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>> {
        de::SeqAccess::next_element_seed(self, seed)
    }

    fn next_value_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<T::Value> {
        seed.deserialize(&mut *self.reader)
    }
}

impl<'de> de::EnumAccess<'de> for &mut Items<'_, 'de> {
    type Error = Error;
    type Variant = Self;

    fn variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<(T::Value, Self)> {
        Ok((seed.deserialize(&mut *self.reader)?, self))
    }
}

impl<'de> de::VariantAccess<'de> for &mut Items<'_, 'de> {
    type Error = Error;

    fn unit_variant(self) -> Result<()> {
        self.next().map_or(Ok(()), TypedReader::nil)
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value> {
        seed.deserialize(self.variant_data()?)
    }

    fn tuple_variant<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value> {
        self.variant_data()?.deserialize_seq(visitor)
    }

    fn struct_variant<V: Visitor<'de>>(self, _: &[&str], visitor: V) -> Result<V::Value> {
        self.variant_data()?.deserialize_map(visitor)
    }
}
