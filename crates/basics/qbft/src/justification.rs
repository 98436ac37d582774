//! Validates the justifications that consensus messages carry as proof (algorithm 4 of the IBFT paper). A message without a valid
//! justification is dropped before any rule sees it.

use crate::quorum::PeerSet;
use crate::{Config, FaultKind, Hash, Kind, Message, Round, limits};

/// Checks that `message` has the fields and the supporting messages (its justification) that its kind requires. For example, a PRE_PREPARE
/// must come from the round's leader, and after round 1 it must carry a quorum of ROUND_CHANGEs.
///
/// Signatures are not checked here. The caller of the instance has already verified them.
pub(crate) fn validate(config: &Config, message: &Message) -> Result<(), FaultKind> {
    if message.justification.len() > limits::max_justifications(config.peers) {
        return Err(FaultKind::TooManyJustifications);
    }
    match message.kind {
        Kind::PrePrepare => validate_pre_prepare(config, message),
        Kind::Prepare | Kind::Commit => named_value(message).map(|_| ()),
        Kind::RoundChange => {
            check(justifies_round_change(config, message), FaultKind::UnjustifiedRoundChange)
        }
        Kind::Decided => validate_decided(config, message),
    }
}

fn validate_pre_prepare(config: &Config, message: &Message) -> Result<(), FaultKind> {
    let value = named_value(message)?;
    check(message.source == config.leader(message.round), FaultKind::NotLeader)?;
    check(
        message.round == Round::FIRST || justifies_pre_prepare(config, message, value),
        FaultKind::UnjustifiedPrePrepare,
    )
}

/// Whether a PRE_PREPARE after round 1 is justified (JustifyPrePrepare in the IBFT paper). Either no value was prepared and the leader may
/// choose freely (J1), or it proposes the highest prepared value (J2).
///
/// The justification is a quorum of ROUND_CHANGEs for the round. If any of them has a prepared value, it must also contain a quorum of
/// PREPAREs that proves the highest prepared round and value among them.
fn justifies_pre_prepare(config: &Config, message: &Message, value: Hash) -> bool {
    let (round_changes, prepares): (Vec<&Message>, Vec<&Message>) =
        message.justification.iter().partition(|entry| entry.kind == Kind::RoundChange);
    let fits = |entry: &Message| entry.round == message.round && is_consistent(entry);
    if !is_quorum(config, round_changes.iter().copied(), fits) {
        return false;
    }
    let Some(first) = prepares.first() else {
        return round_changes.iter().all(|entry| entry.prepared_round == 0);
    };
    let proven = first.round.number();
    is_quorum_of_prepares(config, prepares.iter().copied(), proven, value)
        && round_changes.iter().all(|entry| entry.prepared_round <= proven)
        && round_changes
            .iter()
            .any(|entry| (entry.prepared_round, entry.prepared_value) == (proven, Some(value)))
}

/// Whether a ROUND_CHANGE is justified: it either has no prepared value, or carries the quorum of PREPAREs for that value
/// (JustifyRoundChange in the IBFT paper, applied to one message).
fn justifies_round_change(config: &Config, message: &Message) -> bool {
    is_consistent(message)
        && match message.prepared_value {
            None => message.justification.is_empty(),
            Some(value) => {
                is_quorum_of_prepares(config, message.justification.iter(), message.prepared_round, value)
            }
        }
}

/// Whether a ROUND_CHANGE's fields are consistent. It must be for a round after the first, and have either both an earlier prepared round
/// and a prepared value, or neither.
fn is_consistent(round_change: &Message) -> bool {
    let is_prepared = round_change.prepared_round > 0;
    round_change.round > Round::FIRST
        && round_change.prepared_round < round_change.round.number()
        && round_change.prepared_value != Some(Hash::ZERO)
        && round_change.prepared_value.is_some() == is_prepared
}

fn validate_decided(config: &Config, message: &Message) -> Result<(), FaultKind> {
    let value = named_value(message)?;
    let is_commit = |entry: &Message| {
        entry.kind == Kind::Commit && entry.round == message.round && entry.value == Some(value)
    };
    check(is_quorum(config, message.justification.iter(), is_commit), FaultKind::UnjustifiedDecided)
}

fn is_quorum_of_prepares<'a>(
    config: &Config,
    entries: impl Iterator<Item = &'a Message>,
    round: u64,
    value: Hash,
) -> bool {
    is_quorum(config, entries, |entry| {
        entry.kind == Kind::Prepare && entry.round.number() == round && entry.value == Some(value)
    })
}

/// Whether the entries come from a quorum of distinct peers and all satisfy `fits`. A single invalid entry makes the result false.
fn is_quorum<'a>(
    config: &Config,
    mut entries: impl Iterator<Item = &'a Message>,
    fits: impl Fn(&Message) -> bool,
) -> bool {
    let mut peers = PeerSet::default();
    let mut count = 0;
    entries.all(|entry| {
        count += 1;
        entry.justification.is_empty()
            && config.has(entry.source)
            && peers.insert(entry.source)
            && fits(entry)
    }) && count >= config.quorum()
}

fn named_value(message: &Message) -> Result<Hash, FaultKind> {
    message.value.filter(|value| *value != Hash::ZERO).ok_or(FaultKind::NoValue)
}

fn check(holds: bool, kind: FaultKind) -> Result<(), FaultKind> {
    if holds { Ok(()) } else { Err(kind) }
}
