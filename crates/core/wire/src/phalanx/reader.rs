//! Reads and writes the primitives of the fast protocol's messages: varints and byte strings (docs/protocol/fast-wire.md).

use duty::Duty;
use prost::encoding::{decode_varint, encode_varint};

use crate::reject::Reject;

/// The maximum number of unknown trailing bytes that are skipped in a peer's heartbeat (`PeerStatus`) or in its report on its beacon nodes.
/// This leaves room for later protocol versions to add fields.
const EXTENSION: usize = 4096;

/// A cursor that reads the fields of a message in Phalanx's own binary encoding (docs/protocol/fast-wire.md), in order and without copying.
pub(super) struct Reader<'a> {
    rest: &'a [u8],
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

    pub(super) fn count(&mut self) -> Result<usize, Reject> {
        usize::try_from(self.number()?).map_err(|_| self.malformed())
    }

    /// Reads an optional number, as written by [`put_optional`].
    pub(super) fn optional(&mut self) -> Result<Option<u64>, Reject> {
        Ok(self.number()?.checked_sub(1))
    }

    pub(super) fn take(&mut self, length: usize) -> Result<&'a [u8], Reject> {
        let (taken, rest) = self.rest.split_at_checked(length).ok_or_else(|| self.malformed())?;
        self.rest = rest;
        Ok(taken)
    }

    /// Reads a length-prefixed byte string, as written by [`put_sized`].
    pub(super) fn sized(&mut self) -> Result<&'a [u8], Reject> {
        let length = self.count()?;
        self.take(length)
    }

    pub(super) fn rest(&mut self) -> &'a [u8] {
        std::mem::take(&mut self.rest)
    }

    /// Skips any trailing fields that a later protocol version has appended. Fails if they exceed `EXTENSION` bytes.
    pub(super) fn skip_extension(&mut self) -> Result<(), Reject> {
        if self.rest().len() > EXTENSION { Err(self.malformed()) } else { Ok(()) }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    /// Fails if the message has trailing bytes.
    pub(super) fn end(&self) -> Result<(), Reject> {
        if self.is_empty() { Ok(()) } else { Err(self.malformed()) }
    }
}

pub(super) fn put_number(number: u64, out: &mut Vec<u8>) {
    encode_varint(number, out);
}

/// Writes an optional number as a varint: the number plus one, or 0 for `None`.
pub(super) fn put_optional(number: Option<u64>, out: &mut Vec<u8>) {
    put_number(number.map_or(0, |number| number.saturating_add(1)), out);
}

pub(super) fn put_sized(bytes: &[u8], out: &mut Vec<u8>) {
    put_number(bytes.len() as u64, out);
    out.extend_from_slice(bytes);
}

pub(super) fn put_duty(duty: Duty, out: &mut Vec<u8>) {
    out.push(duty.kind.number());
    put_number(duty.slot.0, out);
}
