//! Steps over the fields of a request by their layout, and counts its items.

use super::{BadRequest, MAX_ITEMS, MAX_REPEATED_BYTES, MAX_TEXT_BYTES};
use crate::apis::Field;

pub(super) struct Walk<'a> {
    rest: &'a [u8],
    version: i16,
    /// In a flexible version, lengths are varints and each struct ends with tagged fields.
    is_flexible: bool,
    items: usize,
    last_text_bytes: usize,
    /// The sum, over all arrays, of the count times the size of the string before it.
    repeated_bytes: usize,
}

impl<'a> Walk<'a> {
    pub fn new(rest: &'a [u8], version: i16, is_flexible: bool) -> Self {
        Walk {
            rest,
            version,
            is_flexible,
            items: 0,
            last_text_bytes: 0,
            repeated_bytes: 0,
        }
    }

    /// Walks from the header's client id to the end of the body. Returns the number of items.
    pub fn request(mut self, body: &[Field]) -> Result<usize, BadRequest> {
        // The client id has a plain length in flexible versions too.
        let client_id = self.short_length()?;
        self.skip(client_id)?;
        self.tagged_fields()?;
        self.fields(body)?;
        Ok(self.items)
    }

    fn fields(&mut self, fields: &[Field]) -> Result<(), BadRequest> {
        fields.iter().try_for_each(|field| self.field(field))?;
        self.tagged_fields()
    }

    fn field(&mut self, field: &Field) -> Result<(), BadRequest> {
        match *field {
            Field::Fixed(bytes) => self.skip(bytes),
            Field::Text => self.text(),
            Field::Blob => self.length().and_then(|bytes| self.skip(bytes)),
            Field::Array(item) => (0..self.array()?).try_for_each(|_| self.field(item)),
            Field::Structs(fields) => (0..self.array()?).try_for_each(|_| self.fields(fields)),
            Field::Since(first, field) if self.version >= first => self.field(field),
            Field::Until(last, field) if self.version <= last => self.field(field),
            Field::Since(..) | Field::Until(..) => Ok(()),
        }
    }

    fn text(&mut self) -> Result<(), BadRequest> {
        let bytes = if self.is_flexible {
            self.length()?
        } else {
            self.short_length()?
        };
        if bytes > MAX_TEXT_BYTES {
            return Err(BadRequest::LongText);
        }
        self.last_text_bytes = bytes;
        self.skip(bytes)
    }

    fn tagged_fields(&mut self) -> Result<(), BadRequest> {
        if self.is_flexible {
            let count = self.varint()?;
            for _ in 0..self.count(count)? {
                let (_tag, bytes) = (self.varint()?, self.varint()?);
                self.skip(bytes)?;
            }
        }
        Ok(())
    }

    fn array(&mut self) -> Result<usize, BadRequest> {
        let count = self.length()?;
        self.repeated_bytes += self.count(count)? * self.last_text_bytes;
        if self.repeated_bytes > MAX_REPEATED_BYTES {
            return Err(BadRequest::LongText);
        }
        Ok(count)
    }

    /// Adds `count` items, each of which takes at least one byte, and returns `count`.
    fn count(&mut self, count: usize) -> Result<usize, BadRequest> {
        if count > self.rest.len() {
            return Err(BadRequest::Length);
        }
        self.items += count;
        if self.items > MAX_ITEMS {
            return Err(BadRequest::TooManyItems);
        }
        Ok(count)
    }

    /// Reads a length or a count. A null has the length 0.
    fn length(&mut self) -> Result<usize, BadRequest> {
        if self.is_flexible {
            return Ok(self.varint()?.saturating_sub(1));
        }
        plain_length(i32::from_be_bytes(self.take()?))
    }

    fn short_length(&mut self) -> Result<usize, BadRequest> {
        plain_length(i16::from_be_bytes(self.take()?).into())
    }

    /// Refuses more than 32 bits, because the decoder would drop the others.
    fn varint(&mut self) -> Result<usize, BadRequest> {
        let mut value = 0u64;
        for shift in [0, 7, 14, 21, 28] {
            let [byte] = self.take::<1>()?;
            value |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                let value = u32::try_from(value).map_err(|_| BadRequest::Length)?;
                return Ok(value as usize);
            }
        }
        Err(BadRequest::Length)
    }

    pub fn take<const BYTES: usize>(&mut self) -> Result<[u8; BYTES], BadRequest> {
        let (taken, rest) = self
            .rest
            .split_first_chunk::<BYTES>()
            .ok_or(BadRequest::Length)?;
        self.rest = rest;
        Ok(*taken)
    }

    fn skip(&mut self, bytes: usize) -> Result<(), BadRequest> {
        self.rest = self.rest.get(bytes..).ok_or(BadRequest::Length)?;
        Ok(())
    }
}

fn plain_length(length: i32) -> Result<usize, BadRequest> {
    match length {
        -1 => Ok(0),
        _ => usize::try_from(length).map_err(|_| BadRequest::Length),
    }
}
