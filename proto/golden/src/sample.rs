//! Makes up values of any type, by playing a deserializer that answers whatever the type asks for.
//!
//! Every option is set and every list has one element. Numbers and texts derive from the names of
//! their fields, so the bytes change even if two fields of one type trade places.

use seamlog_wire::mix::Fnv;
use serde::de::value::{Error, StrDeserializer};
use serde::de::{self, DeserializeOwned, DeserializeSeed, Deserializer, Visitor};
use std::collections::{BTreeMap, BTreeSet};

/// Names of fields or variants.
pub type Names = &'static [&'static str];

/// Returns values of `T` in which each variant of each enum occurs. Each value comes with the name
/// of the first variant that no earlier value had. Lists in `empty_fields` stay empty.
pub fn all<T: DeserializeOwned>(empty_fields: Names) -> Vec<(String, T)> {
    let mut maker = Maker {
        empty_fields,
        ..Maker::default()
    };
    let mut values = Vec::new();
    while values.is_empty() || maker.turns.values().any(|(taken, all)| taken < all) {
        let value = T::deserialize(&mut maker);
        let value = value.unwrap_or_else(|why| panic!("no {}: {why}", std::any::type_name::<T>()));
        if maker.new_variant.is_some() || values.is_empty() {
            values.push((maker.new_variant.take().unwrap_or_default(), value));
        }
    }
    values
}

#[derive(Default)]
struct Maker {
    /// The fields whose lists stay empty.
    empty_fields: Names,
    /// The fields and variants that lead to the part being made.
    path: Vec<String>,
    /// For each path that leads to an enum: how often it was made, and its number of variants.
    turns: BTreeMap<Vec<String>, (usize, usize)>,
    /// The variants made so far, as `Enum::Variant`.
    seen: BTreeSet<String>,
    /// The first variant in the current value that no earlier value had.
    new_variant: Option<String>,
}

impl Maker {
    fn number(&self) -> u64 {
        Fnv::default().write(self.path.concat().as_bytes()).finish()
    }

    fn name(&self) -> &str {
        self.path.last().map_or("", String::as_str)
    }

    fn below<T>(&mut self, name: String, make: impl FnOnce(&mut Self) -> T) -> T {
        self.path.push(name);
        let made = make(self);
        self.path.pop();
        made
    }

    fn parts(&mut self, names: impl IntoIterator<Item: ToString>) -> Parts<'_> {
        let names = Vec::from_iter(names.into_iter().map(|name| name.to_string()));
        Parts(self, names.into_iter())
    }
}

/// Declares methods that take a visitor last. Each row has the name, the further parameters and
/// the body.
macro_rules! answers {
    ($self:ident, $visitor:ident; $($method:ident($($name:tt: $type:ty),*) => $body:expr;)*) => {$(
        fn $method<V>($self, $($name: $type,)* $visitor: V) -> Result<V::Value, Error>
        where
            V: Visitor<'de>,
        {
            $body
        }
    )*};
}

impl<'de> Deserializer<'de> for &mut Maker {
    type Error = Error;

    answers! { self, to;
        deserialize_any() => to.visit_u64(self.number() % 30_000 + 300);
        deserialize_u8() => to.visit_u8(self.number() as u8);
        deserialize_bool() => to.visit_bool(self.number() & 0x100 == 0);
        deserialize_string() => to.visit_str(self.name());
        deserialize_byte_buf() => to.visit_bytes(self.name().as_bytes());
        deserialize_unit() => to.visit_unit();
        deserialize_option() => to.visit_some(self);
        deserialize_newtype_struct(_: &str) => to.visit_newtype_struct(self);
        deserialize_tuple(len: usize) => to.visit_seq(self.parts(0..len));
        deserialize_tuple_struct(_: &str, len: usize) => to.visit_seq(self.parts(0..len));
        deserialize_struct(_: &str, fields: Names) => to.visit_seq(self.parts(fields));
        deserialize_map() => to.visit_map(self.parts(["key"]));
        deserialize_seq() => {
            let len = usize::from(!self.empty_fields.contains(&self.name()));
            to.visit_seq(self.parts(0..len))
        };
        deserialize_enum(name: &str, variants: Names) => {
            let (taken, all) = self.turns.entry(self.path.clone()).or_insert((0, variants.len()));
            let variant = variants[*taken % *all];
            *taken += 1;
            let label = format!("{name}::{variant}");
            if self.seen.insert(label.clone()) {
                self.new_variant.get_or_insert(label);
            }
            self.below(variant.to_owned(), |maker| to.visit_enum(maker))
        };
    }

    serde::forward_to_deserialize_any! {
        i8 i16 i32 i64 i128 u16 u32 u64 u128 f32 f64 char str bytes unit_struct identifier
        ignored_any
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}

impl<'de> de::EnumAccess<'de> for &mut Maker {
    type Error = Error;
    type Variant = Self;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self), Error> {
        Ok((
            seed.deserialize(StrDeserializer::<Error>::new(self.name()))?,
            self,
        ))
    }
}

impl<'de> de::VariantAccess<'de> for &mut Maker {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        Ok(())
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, Error> {
        seed.deserialize(self)
    }

    answers! { self, to;
        tuple_variant(len: usize) => to.visit_seq(self.parts(0..len));
        struct_variant(fields: Names) => to.visit_seq(self.parts(fields));
    }
}

/// Makes one element of a list, struct or map for each remaining name.
struct Parts<'a>(&'a mut Maker, std::vec::IntoIter<String>);

impl<'de> de::SeqAccess<'de> for Parts<'_> {
    type Error = Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, Error> {
        let make = |name| self.0.below(name, |maker| seed.deserialize(maker));
        self.1.next().map(make).transpose()
    }
}

impl<'de> de::MapAccess<'de> for Parts<'_> {
    type Error = Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, Error> {
        de::SeqAccess::next_element_seed(self, seed)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Error> {
        self.0
            .below("value".to_owned(), |maker| seed.deserialize(maker))
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn nested_variants_are_covered() {
        use std::ops::Bound;
        let values = super::all::<Result<u8, Vec<Bound<u64>>>>(&[]);
        let labels = Vec::from_iter(values.into_iter().map(|(label, _)| label));
        assert_eq!(
            labels,
            [
                "Result::Ok",
                "Result::Err",
                "Bound::Included",
                "Bound::Excluded"
            ]
        );
    }
}
