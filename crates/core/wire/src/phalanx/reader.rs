//! The parts of the fast protocol's messages: numbers as varints, and bytes (docs/protocol/fast-wire.md).

use duty::Duty;
use prost::encoding::{decode_varint, encode_varint};

use crate::reject::Reject;

/// The most bytes that a later version may append to a status or a report.
const EXTENSION: usize = 4096;

/// Reads the parts of a message from its beginning, without copying.
pub(super) struct Reader<'a> {
    rest: &'a [u8],
    /// What the message is called when it is refused.
    name: &'static str,
}

impl<'a> Reader<'a> {
    pub(super) fn new(name: &'static str, bytes: &'a [u8]) -> Reader<'a> {
        Reader { rest: bytes, name }
    }

    pub(super) fn malformed(&self) -> Reject {
        Reject::Malformed(self.name)
    }

    pub(super) fn byte(&mut self) -> Result<u8, Reject> {
        self.array().map(|[byte]| byte)
    }

    pub(super) fn array<const N: usize>(&mut self) -> Result<[u8; N], Reject> {
        let (array, rest) = self.rest.split_first_chunk().ok_or_else(|| self.malformed())?;
        self.rest = rest;
        Ok(*array)
    }

    pub(super) fn number(&mut self) -> Result<u64, Reject> {
        decode_varint(&mut self.rest).map_err(|_| self.malformed())
    }

    /// A number that is used as a length or a count.
    pub(super) fn count(&mut self) -> Result<usize, Reject> {
        usize::try_from(self.number()?).map_err(|_| self.malformed())
    }

    /// Reads what [`put_optional`] writes.
    pub(super) fn optional(&mut self) -> Result<Option<u64>, Reject> {
        Ok(self.number()?.checked_sub(1))
    }

    pub(super) fn take(&mut self, length: usize) -> Result<&'a [u8], Reject> {
        let (taken, rest) = self.rest.split_at_checked(length).ok_or_else(|| self.malformed())?;
        self.rest = rest;
        Ok(taken)
    }

    /// Reads what [`put_sized`] writes.
    pub(super) fn sized(&mut self) -> Result<&'a [u8], Reject> {
        let length = self.count()?;
        self.take(length)
    }

    pub(super) fn rest(&mut self) -> &'a [u8] {
        std::mem::take(&mut self.rest)
    }

    /// Ignores what a later version has appended.
    pub(super) fn skip_extension(&mut self) -> Result<(), Reject> {
        if self.rest().len() > EXTENSION { Err(self.malformed()) } else { Ok(()) }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    /// Refuses a message that goes on after its last part.
    pub(super) fn end(&self) -> Result<(), Reject> {
        if self.is_empty() { Ok(()) } else { Err(self.malformed()) }
    }
}

pub(super) fn put_number(number: u64, out: &mut Vec<u8>) {
    encode_varint(number, out);
}

/// Writes the number plus one, or 0 for none.
pub(super) fn put_optional(number: Option<u64>, out: &mut Vec<u8>) {
    put_number(number.map_or(0, |number| number.saturating_add(1)), out);
}

/// Writes bytes behind their length.
pub(super) fn put_sized(bytes: &[u8], out: &mut Vec<u8>) {
    put_number(bytes.len() as u64, out);
    out.extend_from_slice(bytes);
}

pub(super) fn put_duty(duty: Duty, out: &mut Vec<u8>) {
    out.push(duty.kind.number());
    put_number(duty.slot.0, out);
}
