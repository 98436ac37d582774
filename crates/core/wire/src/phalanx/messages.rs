//! Encodes and decodes the messages of `/phalanx/consensus/2.0.0`, which only Phalanx nodes support (docs/protocol/fast-wire.md). These are
//! signed consensus votes, which refer to their values by hash, and unsigned messages such as status reports and value requests.

use duty::{
    ConsensusMessage, Duty, DutyKind, MOST_REPORTED_SLASHINGS, PeerMessage, PeerStatus, SyncHead, Value,
};
use eth::{Fork, Proposal, Root, Slot, ValidatorIndex};
use qbft::{Hash, Round, Time, limits};

use super::beacon_report::{put_report, report};
use super::evidence::{put_evidence, read_evidence};
use super::reader::{Reader, put_duty, put_number, put_optional, put_sized};
use crate::charon::{Codec, duty_kind, fork_of_block};
use crate::reject::Reject;

// The first byte of a message is its type.
const VOTE: u8 = 1;
const STATUS: u8 = 2;
const SKIP: u8 = 3;
const VALUE_REQUEST: u8 = 4;
const VALUE: u8 = 5;
const PAYLOAD: u8 = 6;
const SYNC_HEAD: u8 = 7;
const BEACON_NODES: u8 = 8;
const BLOCK_REQUEST: u8 = 9;
const WHOLE_BLOCK: u8 = 10;
const SLASHED: u8 = 11;
const EVIDENCE: u8 = 12;
const KEEPER: u8 = 13;

/// The limit on the keepers' messages in one frame, in bytes. Each counts with [`KEEPER_MESSAGE_OVERHEAD`].
pub const MAX_KEEPER_BYTES: usize = 96 << 10;
pub const KEEPER_MESSAGE_OVERHEAD: usize = 32;

// The flags of a status.
const NEEDS_FULL_BLOCKS: u8 = 1;
const HAS_ECHO: u8 = 2;
const HAS_SLOW_LINES: u8 = 4;
const IS_LEAVING: u8 = 8;
const HAS_NEXT: u8 = 16;

/// Encodes a signed consensus message with its justification. The message names the proposed value, such as a block, only by its hash. If
/// `sends_value` is set, that value is appended in full. Other values that the justification names are not.
pub fn encode_vote(vote: &ConsensusMessage, sends_value: bool) -> Vec<u8> {
    let ConsensusMessage { message, values, .. } = vote;
    let mut out = vec![VOTE];
    put_sized(&message.wire, &mut out);
    put_number(message.justification.len() as u64, &mut out);
    for entry in &message.justification {
        put_sized(&entry.wire, &mut out);
    }
    if sends_value && let Some(value) = values.iter().find(|value| message.value == Some(value.hash)) {
        out.extend_from_slice(&value.bytes);
    }
    out
}

/// Whether the encoded message is a consensus vote, to be decoded with [`Codec::vote`]. Decode all others with [`Codec::peer_message`].
pub fn is_vote(bytes: &[u8]) -> bool {
    bytes.first() == Some(&VOTE)
}

/// Encodes a message that is not a consensus vote, such as a status report or a value request. These messages are not signed.
///
/// `PeerMessage::Payload`, a Gloas block with its execution payload, is written without its blobs. The node that has the blobs publishes
/// them itself.
pub fn encode_message(message: &PeerMessage) -> Vec<u8> {
    let mut out = Vec::with_capacity(64);
    match message {
        PeerMessage::Status(status) => {
            out.push(STATUS);
            put_status(status, &mut out);
        }
        PeerMessage::BeaconNodes(report) => {
            out.push(BEACON_NODES);
            put_report(report, &mut out);
        }
        PeerMessage::Slashed(validators) => {
            out.push(SLASHED);
            let named = validators.iter().take(MOST_REPORTED_SLASHINGS);
            put_number(named.len() as u64, &mut out);
            for validator in named {
                put_number(validator.0, &mut out);
            }
        }
        PeerMessage::Evidence(report) => {
            out.push(EVIDENCE);
            put_evidence(report, &mut out);
        }
        PeerMessage::Skip { duty, round } => {
            out.push(SKIP);
            put_duty(*duty, &mut out);
            put_number(round.number(), &mut out);
        }
        PeerMessage::ValueRequest { duty, hash } => {
            out.push(VALUE_REQUEST);
            put_duty(*duty, &mut out);
            out.extend(hash.0);
        }
        PeerMessage::Value { duty, value } => {
            out.push(VALUE);
            put_duty(*duty, &mut out);
            out.extend(value.hash.0);
            out.extend_from_slice(&value.bytes);
        }
        PeerMessage::Payload(block) => {
            out.push(PAYLOAD);
            put_number(block.fork().number(), &mut out);
            out.extend_from_slice(block.without_blobs().without_attestations().to_ssz());
        }
        PeerMessage::BlockRequest { slot, root } => {
            out.push(BLOCK_REQUEST);
            put_number(slot.0, &mut out);
            out.extend(root.0);
        }
        PeerMessage::WholeBlock(block) => {
            out.push(WHOLE_BLOCK);
            put_number(block.fork().number(), &mut out);
            out.extend_from_slice(block.to_ssz());
        }
        PeerMessage::Keeper { duty, messages } => {
            out.push(KEEPER);
            put_duty(*duty, &mut out);
            put_number(messages.len() as u64, &mut out);
            messages.iter().for_each(|message| put_sized(message, &mut out));
        }
        PeerMessage::SyncHead { slot, head } => {
            out.push(SYNC_HEAD);
            put_number(slot.0, &mut out);
            out.extend(head.root.0);
            put_optional(head.slot.map(|slot| slot.0), &mut out);
        }
    }
    out
}

fn put_status(status: &PeerStatus, out: &mut Vec<u8>) {
    let flag = |is_set: bool, flag: u8| if is_set { flag } else { 0 };
    out.push(
        flag(status.needs_full_blocks, NEEDS_FULL_BLOCKS)
            | flag(status.echo.is_some(), HAS_ECHO)
            | flag(status.has_slow_lines, HAS_SLOW_LINES)
            | flag(status.is_leaving, IS_LEAVING)
            | flag(status.next_in_ms > 0, HAS_NEXT),
    );
    out.extend(std::iter::once(status.sent_at).chain(status.echo).flat_map(|time| time.0.to_le_bytes()));
    put_optional(status.votes_from.map(|slot| slot.0), out);
    let failed = status.failed.iter().take(PeerStatus::MOST_FAILED);
    put_number(failed.len() as u64, out);
    for duty in failed {
        put_duty(*duty, out);
    }
    if status.next_in_ms > 0 {
        out.extend(status.next_in_ms.to_le_bytes());
    }
}

impl Codec {
    /// Decodes and verifies a QBFT vote and the earlier votes that justify it.
    ///
    /// Votes refer to duty data, such as a block, by hash. The result includes the data for this vote only if the sender attached it, and
    /// never the data for the justifying votes.
    ///
    /// # Errors
    /// The first problem found. The caller should drop the vote.
    pub fn vote(&self, bytes: &[u8]) -> Result<ConsensusMessage, Reject> {
        limits::size(bytes.len())?;
        let mut reader = Reader::new("vote", bytes);
        if reader.byte()? != VOTE {
            return Err(reader.malformed());
        }
        let signed = reader.sized()?;
        let count = reader.count()?;
        limits::counts(self.peers.len(), count, 0)?;
        let justification = (0..count).map(|_| reader.sized()).collect::<Result<Vec<_>, _>>()?;
        let (duty, message) = self.justified(signed, &justification)?;
        let values = match reader.rest() {
            [] => Vec::new(),
            value => vec![self.value_of(duty, message.value.ok_or(Reject::ValueHash)?, value)?],
        };
        Ok(ConsensusMessage { duty, message, values })
    }

    /// Decodes a peer message other than a consensus vote, such as a status or a request for a block. Unlike votes, these messages are not
    /// signed by the sending node.
    ///
    /// # Errors
    /// The message is malformed or of an unknown type, or it carries duty data that does not match the hash sent with it.
    pub fn peer_message(&self, bytes: &[u8]) -> Result<PeerMessage, Reject> {
        limits::size(bytes.len())?;
        let reader = &mut Reader::new("message of the fast protocol", bytes);
        let message = match reader.byte()? {
            STATUS => PeerMessage::Status(read_status(reader)?),
            BEACON_NODES => PeerMessage::BeaconNodes(report(reader)?),
            SLASHED => read_slashed(reader)?,
            EVIDENCE => PeerMessage::Evidence(read_evidence(reader)?),
            SKIP => PeerMessage::Skip { duty: read_duty(reader)?, round: read_round(reader)? },
            VALUE_REQUEST => {
                PeerMessage::ValueRequest { duty: read_duty(reader)?, hash: Hash(reader.array()?) }
            }
            VALUE => {
                let duty = read_duty(reader)?;
                let hash = Hash(reader.array()?);
                PeerMessage::Value { duty, value: self.value_of(duty, hash, reader.rest())? }
            }
            PAYLOAD => {
                let fork = fork_of_block(reader.number()?)?;
                if fork < Fork::Gloas {
                    return Err(Reject::Malformed("payload: its fork has no envelopes"));
                }
                PeerMessage::Payload(
                    Proposal::from_slim_ssz(self.spec.preset, fork, false, reader.rest())?.into(),
                )
            }
            BLOCK_REQUEST => {
                PeerMessage::BlockRequest { slot: Slot(reader.number()?), root: Root(reader.array()?) }
            }
            WHOLE_BLOCK => {
                let fork = fork_of_block(reader.number()?)?;
                PeerMessage::WholeBlock(
                    Proposal::from_ssz(self.spec.preset, fork, !fork.has_bls(), reader.rest())?.into(),
                )
            }
            KEEPER => read_keeper(reader)?,
            SYNC_HEAD => PeerMessage::SyncHead {
                slot: Slot(reader.number()?),
                head: SyncHead { root: Root(reader.array()?), slot: reader.optional()?.map(Slot) },
            },
            other => return Err(Reject::FrameType(other)),
        };
        reader.end()?;
        Ok(message)
    }

    fn value_of(&self, duty: Duty, claimed: Hash, bytes: &[u8]) -> Result<Value, Reject> {
        let value = self.value(duty.kind, bytes)?;
        if value.hash == claimed { Ok(value) } else { Err(Reject::ValueHash) }
    }
}

fn read_duty(reader: &mut Reader<'_>) -> Result<Duty, Reject> {
    let kind = duty_kind(reader.byte()?.into())?;
    Ok(Duty::new(Slot(reader.number()?), kind))
}

/// Reads a consensus round, which must be between 1 and `i64::MAX`. Signed consensus messages allow the same range.
fn read_round(reader: &mut Reader<'_>) -> Result<Round, Reject> {
    let round = reader.number()?.cast_signed();
    u64::try_from(round).ok().and_then(Round::new).ok_or(Reject::Round { round, prepared_round: 0 })
}

fn read_keeper(reader: &mut Reader<'_>) -> Result<PeerMessage, Reject> {
    // Keepers also sign the duties that need no consensus.
    let number = reader.byte()?;
    let kind = DutyKind::from_number(number.into()).ok_or(Reject::DutyType(number.into()))?;
    let duty = Duty::new(Slot(reader.number()?), kind);

    let (mut messages, mut bytes) = (Vec::new(), 0);
    for _ in 0..reader.count()? {
        let message = reader.sized()?;
        bytes += message.len() + KEEPER_MESSAGE_OVERHEAD;
        if bytes > MAX_KEEPER_BYTES {
            return Err(Reject::Malformed("keepers' messages: over 64 KiB"));
        }
        messages.push(message.to_vec());
    }
    Ok(PeerMessage::Keeper { duty, messages })
}

fn read_slashed(reader: &mut Reader<'_>) -> Result<PeerMessage, Reject> {
    let count = reader.count()?;
    if count > MOST_REPORTED_SLASHINGS {
        return Err(Reject::TooManyEntries { limit: MOST_REPORTED_SLASHINGS });
    }
    (0..count)
        .map(|_| reader.number().map(ValidatorIndex))
        .collect::<Result<_, _>>()
        .map(PeerMessage::Slashed)
}

/// Decodes the status message in which a peer reports its state, such as its failed duties and whether it is leaving.
///
/// A later release may add flags, duty kinds or trailing fields, so unknown ones are ignored. If this node rejected the message instead, it
/// would conclude that the peer does not support Phalanx's own protocol.
fn read_status(reader: &mut Reader<'_>) -> Result<PeerStatus, Reject> {
    let time = |reader: &mut Reader<'_>| reader.array().map(|bytes| Time(i64::from_le_bytes(bytes)));
    let flags = reader.byte()?;
    let sent_at = time(reader)?;
    let echo = if flags & HAS_ECHO != 0 { Some(time(reader)?) } else { None };
    let votes_from = reader.optional()?.map(Slot);
    let count = reader.count()?;
    if count > PeerStatus::MOST_FAILED {
        return Err(Reject::TooManyEntries { limit: PeerStatus::MOST_FAILED });
    }
    let mut failed = Vec::new();
    for _ in 0..count {
        let kind = DutyKind::from_number(reader.byte()?.into());
        let slot = Slot(reader.number()?);
        if let Some(kind) = kind {
            failed.push(Duty::new(slot, kind));
        }
    }
    let next_in_ms = if flags & HAS_NEXT != 0 { u16::from_le_bytes(reader.array()?) } else { 0 };
    reader.skip_extension()?;
    Ok(PeerStatus {
        votes_from,
        failed,
        needs_full_blocks: flags & NEEDS_FULL_BLOCKS != 0,
        has_slow_lines: flags & HAS_SLOW_LINES != 0,
        is_leaving: flags & IS_LEAVING != 0,
        sent_at,
        echo,
        next_in_ms,
    })
}
