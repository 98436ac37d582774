//! The values of one consensus instance, apart from the votes that name them by their hashes.

use std::collections::{BTreeMap, BTreeSet};

use qbft::{Hash, Kind, Message, PeerIndex};

use crate::{DutyFault, Reason, Value};

/// Bytes of values that one peer may have named in duties that are not decided: two messages of the largest size. An honest
/// peer needs more only if its blocks take many megabytes and no duty is decided.
pub const MOST_NAMED_BYTES: usize = 2 * qbft::limits::MAX_BYTES;

/// A peer that has named more than it may, and the limit that it broke.
pub(crate) type Excess = (PeerIndex, DutyFault);

/// The values that the messages of one instance name, and whether this node accepts them.
#[derive(Debug)]
pub(crate) struct ValueStore {
    entries: BTreeMap<Hash, Entry>,
    /// What each peer has named so far, so that no peer can fill the memory.
    named: BTreeMap<PeerIndex, Named>,
    peers: usize,
}

#[derive(Debug, Default)]
struct Entry {
    /// `None` while only votes for the value have arrived.
    value: Option<Value>,
    status: ValueStatus,
    /// The nodes that have proposed the value or voted for it.
    supporters: BTreeSet<PeerIndex>,
    /// The peers that have delivered a message which names the value while the value was missing, the first one first.
    senders: Vec<PeerIndex>,
    /// The peer that first signed the hash of the missing value. It is charged for the value when that arrives.
    namer: Option<PeerIndex>,
    /// The first leader that this node has seen propose the value. Later leaders may be bound to propose it again.
    proposer: Option<PeerIndex>,
    /// Whether a quorum had prepared the value before this node saw a leader propose it.
    is_inherited: bool,
}

#[derive(Debug, Default)]
struct Named {
    values: usize,
    /// The size of the encodings. The decoded values take as much again.
    bytes: usize,
}

/// Whether this node accepts a value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ValueStatus {
    /// The consensus instance has not requested a verdict on the value.
    #[default]
    NotRequested,
    /// This node cannot judge the value yet.
    Waiting,
    /// The ledger is checking the value.
    Consulting,
    /// This node may send a PREPARE for the value.
    Accepted,
    /// This node sends no PREPARE for the value now.
    Refused(Reason),
}

impl ValueStore {
    pub(crate) fn new(peers: usize) -> ValueStore {
        ValueStore { entries: BTreeMap::new(), named: BTreeMap::new(), peers }
    }

    /// Keeps those of `values` for which `namer` returns the peer that has named them. `spent` has the bytes that each peer has named in
    /// all duties.
    ///
    /// A value is charged to the peer that signed its hash. The sender of the message may have attached any values, and must not be
    /// able to use up an honest peer's allowance.
    pub(crate) fn keep(
        &mut self,
        values: Vec<Value>,
        namer: impl Fn(&Hash) -> Option<PeerIndex>,
        mut spent: BTreeMap<PeerIndex, usize>,
    ) -> Result<(), Excess> {
        for value in values {
            let Some(signer) = namer(&value.hash) else { continue };
            if self.get(&value.hash).is_some() {
                continue;
            }
            let is_new = !self.entries.contains_key(&value.hash);
            if is_new && self.has_named_too_many(signer) {
                return Err((signer, DutyFault::TooManyValues));
            }
            let spent = spent.entry(signer).or_default();
            *spent += value.bytes.len();
            if *spent > MOST_NAMED_BYTES {
                return Err((signer, DutyFault::TooLargeValues));
            }
            let named = self.named.entry(signer).or_default();
            named.values += usize::from(is_new);
            named.bytes += value.bytes.len();
            self.hold(value);
        }
        Ok(())
    }

    /// Notes the values that the message names and this node lacks, together with the peer that delivered the message.
    pub(crate) fn note_missing(&mut self, sender: PeerIndex, message: &Message) -> Result<(), Excess> {
        // An old peer may pass on a Byzantine peer's vote with a stray hash. Nobody needs that value, and it must not count against a limit.
        let votes = with_justification(message).filter(|vote| !has_stray_hash(vote));
        for (signer, hash) in votes.flat_map(|vote| hashes(vote).map(|hash| (vote.source, hash))) {
            if !self.entries.contains_key(&hash) {
                if self.has_named_too_many(signer) {
                    return Err((signer, DutyFault::TooManyValues));
                }
                self.named.entry(signer).or_default().values += 1;
            }
            let entry = self.entries.entry(hash).or_default();
            if entry.value.is_none() && !entry.senders.contains(&sender) {
                entry.senders.push(sender);
                entry.namer.get_or_insert(signer);
            }
        }
        Ok(())
    }

    /// Whether the peer has named twice as many values as there are peers. An honest peer names one value in a round, and that many
    /// rounds pass only if Byzantine peers lead them in turn.
    fn has_named_too_many(&self, signer: PeerIndex) -> bool {
        self.named.get(&signer).is_some_and(|named| named.values >= 2 * self.peers)
    }

    /// Keeps a value without charging any peer for it.
    pub(crate) fn hold(&mut self, value: Value) {
        self.entries.entry(value.hash).or_default().value.get_or_insert(value);
    }

    /// Whether this node has every value that the message and its justification name.
    pub(crate) fn holds_all_of(&self, message: &Message) -> bool {
        names(message).all(|(_, hash)| self.get(&hash).is_some())
    }

    /// Whether votes have named the value, but the value itself has not arrived.
    pub(crate) fn is_missing(&self, hash: &Hash) -> bool {
        self.entries.get(hash).is_some_and(|entry| entry.value.is_none())
    }

    /// The peers that have delivered votes for a missing value.
    pub(crate) fn senders(&self, hash: &Hash) -> Vec<PeerIndex> {
        self.entries.get(hash).iter().flat_map(|entry| &entry.senders).copied().collect()
    }

    /// The peer that has first named a value which was missing.
    pub(crate) fn namer(&self, hash: &Hash) -> Option<PeerIndex> {
        self.entries.get(hash)?.namer
    }

    pub(crate) fn note_proposer(&mut self, hash: &Hash, leader: PeerIndex) {
        if let Some(entry) = self.entries.get_mut(hash) {
            entry.proposer.get_or_insert(leader);
        }
    }

    /// The first leader that this node has seen propose the value.
    pub(crate) fn proposer(&self, hash: &Hash) -> Option<PeerIndex> {
        self.entries.get(hash)?.proposer
    }

    /// The leader that has chosen the value. `None` if this node has seen only leaders that were bound to it.
    pub(crate) fn author(&self, hash: &Hash) -> Option<PeerIndex> {
        self.entries.get(hash).filter(|entry| !entry.is_inherited)?.proposer
    }

    /// Notes who supports which value in the message and in its justification. True if a value that is still to be judged has
    /// become vouched for, or backed by a quorum.
    pub(crate) fn note_supporters(&mut self, message: &Message) -> bool {
        let enough = [qbft::faults(self.peers) + 1, qbft::quorum(self.peers)];
        let mut has_changed = false;
        for vote in with_justification(message).filter(|vote| usize::from(vote.source.0) < self.peers) {
            if let Some(entry) = vote.value.and_then(|hash| self.entries.get_mut(&hash)) {
                let is_new = entry.supporters.insert(vote.source);
                has_changed |= is_new && enough.contains(&entry.supporters.len()) && entry.is_open();
            }
        }
        self.note_inheritance(message);
        has_changed
    }

    fn note_inheritance(&mut self, message: &Message) {
        let is_for_value = |vote: &&Message| vote.kind == qbft::Kind::Prepare && vote.value == message.value;
        let prepared: BTreeSet<PeerIndex> =
            message.justification.iter().filter(is_for_value).map(|vote| vote.source).collect();
        if let Some(entry) = message.value.and_then(|hash| self.entries.get_mut(&hash)) {
            entry.is_inherited |= entry.proposer.is_none() && prepared.len() >= qbft::quorum(self.peers);
        }
    }

    /// Whether f + 1 nodes have proposed the value or voted for it, so that an honest node has accepted it.
    pub(crate) fn is_vouched_for(&self, hash: &Hash) -> bool {
        self.entries.get(hash).is_some_and(|entry| entry.supporters.len() > qbft::faults(self.peers))
    }

    /// Whether a quorum has proposed the value or voted for it, so that later leaders may be bound to it.
    pub(crate) fn is_backed_by_quorum(&self, hash: &Hash) -> bool {
        self.entries.get(hash).is_some_and(|entry| entry.supporters.len() >= qbft::quorum(self.peers))
    }

    pub(crate) fn get(&self, hash: &Hash) -> Option<&Value> {
        self.entries.get(hash)?.value.as_ref()
    }

    /// The values that have arrived.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Value> {
        self.entries.values().filter_map(|entry| entry.value.as_ref())
    }

    /// Drops all values but the decided one, and charges no peer for them any more.
    pub(crate) fn keep_only(&mut self, decided: Hash) {
        self.entries.retain(|hash, _| *hash == decided);
        self.named.clear();
    }

    /// How many bytes of values each peer has named.
    pub(crate) fn named_bytes(&self) -> impl Iterator<Item = (PeerIndex, usize)> {
        self.named.iter().map(|(peer, named)| (*peer, named.bytes))
    }

    /// The values that a message of this node names: those that it has, and the hashes of those that it lacks.
    pub(crate) fn named_by(&self, draft: &qbft::Draft) -> (Vec<Value>, Vec<Hash>) {
        let own = [draft.value, draft.prepared_value].into_iter().flatten();
        let named: BTreeSet<Hash> = own.chain(draft.justification.iter().flat_map(hashes)).collect();
        let held = named.iter().filter_map(|hash| self.get(hash).cloned()).collect();
        (held, named.into_iter().filter(|hash| self.get(hash).is_none()).collect())
    }

    /// Makes the value one of those to judge, unless it has been before.
    pub(crate) fn mark_for_validation(&mut self, hash: &Hash) {
        if self.status(hash) == Some(ValueStatus::NotRequested) {
            self.set_status(hash, ValueStatus::Waiting);
        }
    }

    pub(crate) fn status(&self, hash: &Hash) -> Option<ValueStatus> {
        self.entries.get(hash).map(|entry| entry.status)
    }

    pub(crate) fn set_status(&mut self, hash: &Hash, status: ValueStatus) {
        if let Some(entry) = self.entries.get_mut(hash) {
            entry.status = status;
        }
    }

    /// The values to judge again: those that could not be judged, and those that were refused for a temporary reason.
    pub(crate) fn open(&self) -> Vec<Hash> {
        self.entries.iter().filter(|(_, entry)| entry.is_open()).map(|(hash, _)| *hash).collect()
    }

    /// The value, if it has arrived and is to be judged again.
    pub(crate) fn get_open(&self, hash: &Hash) -> Option<&Value> {
        self.entries.get(hash).filter(|entry| entry.is_open())?.value.as_ref()
    }
}

impl Entry {
    fn is_open(&self) -> bool {
        match self.status {
            ValueStatus::Waiting => true,
            ValueStatus::Refused(reason) => is_temporary(reason),
            ValueStatus::NotRequested | ValueStatus::Consulting | ValueStatus::Accepted => false,
        }
    }
}

/// Whether the reason may be gone at the next check, because it depends on what this node knows and not only on the value.
fn is_temporary(reason: Reason) -> bool {
    matches!(
        reason,
        Reason::CheckpointsDiffer
            | Reason::OmitsValidators
            | Reason::ForeignValidator
            | Reason::WrongCommittee
            | Reason::WrongProposer
            | Reason::ParentUnknown
            | Reason::StaleParent
            | Reason::ParentPayloadDropped
            | Reason::PaysTooLittle
            | Reason::HeadUnknown
            | Reason::PayloadDiffers
            | Reason::LedgerUnavailable
            | Reason::NotAnAggregator
            | Reason::ThinAggregate
    )
}

fn with_justification(message: &Message) -> impl Iterator<Item = &Message> {
    std::iter::once(message).chain(&message.justification)
}

/// Whether the message's signer has put a hash into a field that its vote does not use, in the message or in its justification. No honest
/// node does. Old peers get no message without all its values, so such a vote would keep every justification that contains it from them.
pub(crate) fn signer_names_stray_value(message: &Message) -> bool {
    with_justification(message).any(|vote| vote.source == message.source && has_stray_hash(vote))
}

fn has_stray_hash(vote: &Message) -> bool {
    let unused = match vote.kind {
        Kind::RoundChange if vote.prepared_round == 0 => [vote.value, vote.prepared_value],
        Kind::RoundChange => [vote.value, None],
        _ => [None, vote.prepared_value],
    };
    unused.into_iter().flatten().any(|hash| hash != Hash::ZERO)
}

/// The peer that has signed the hash in the message or in its justification.
pub(crate) fn namer_in(message: &Message, hash: &Hash) -> Option<PeerIndex> {
    names(message).find(|(_, named)| named == hash).map(|(signer, _)| signer)
}

/// Each hash in the message and its justification, with the peer that signed it.
fn names(message: &Message) -> impl Iterator<Item = (PeerIndex, Hash)> {
    with_justification(message).flat_map(|vote| hashes(vote).map(|hash| (vote.source, hash)))
}

/// The hashes in a message, without its justification.
fn hashes(message: &Message) -> impl Iterator<Item = Hash> {
    let named = [message.value, message.prepared_value].into_iter().flatten();
    named.filter(|hash| *hash != Hash::ZERO)
}
