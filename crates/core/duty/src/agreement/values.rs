//! Stores the values of one consensus instance, separately from the votes, which refer to them by hash.

use std::collections::{BTreeMap, BTreeSet};

use qbft::{Hash, Kind, Message, PeerIndex};

use crate::{DutyFault, Reason, Value};

/// The maximum bytes of consensus values, such as proposed blocks, that this node stores on behalf of one peer, across all undecided
/// duties. A value counts against the first peer that signed a consensus message with its hash.
///
/// The quota fits two messages of the maximum size. An honest peer would exceed it only if very large blocks piled up because consensus had
/// stalled.
pub const MOST_NAMED_BYTES: usize = 2 * qbft::limits::MAX_BYTES;

/// The error for a peer that has brought too many distinct values (such as blocks) into consensus, or too many bytes of them. A value
/// counts against the first peer that signs its hash. Holds the peer and the limit that it exceeded.
pub(crate) type Excess = (PeerIndex, DutyFault);

/// The values that one consensus instance's messages refer to, and whether this node accepts each of them.
#[derive(Debug)]
pub(crate) struct ValueStore {
    entries: BTreeMap<Hash, Entry>,
    /// For each peer, the number and total size of the consensus values (such as blocks) that it introduced, by being the first to sign a
    /// message with their hash. Both totals are limited, so that no peer can exhaust this node's memory.
    named: BTreeMap<PeerIndex, Named>,
    peers: usize,
}

#[derive(Debug, Default)]
struct Entry {
    /// The data proposed for consensus, such as a block. `None` while this node knows only its hash, from consensus messages.
    value: Option<Value>,
    status: ValueStatus,
    supporters: BTreeSet<PeerIndex>,
    /// The peers that sent a consensus message with the hash of `value` before this node had the data itself, in order of arrival.
    senders: Vec<PeerIndex>,
    /// The peer whose memory quota (`MOST_NAMED_BYTES`) is charged for `value` when it arrives. This is the first peer that signed a
    /// consensus message containing the value's hash, while this node lacked the value itself.
    namer: Option<PeerIndex>,
    /// The first leader that this node saw propose the value. QBFT may require later leaders to propose it again.
    proposer: Option<PeerIndex>,
    /// True if the first proposal that this node saw for the value already carried a quorum of PREPAREs from an earlier round. QBFT makes a
    /// leader propose such a value again, so the leader in the `proposer` field may not be the one that chose it.
    is_inherited: bool,
}

#[derive(Debug, Default)]
struct Named {
    values: usize,
    /// The total encoded size of the consensus values (such as blocks) that one peer introduced, by being the first to sign a message with
    /// their hash. It counts towards that peer's memory quota, `MOST_NAMED_BYTES`. Each value is also stored decoded, so actual memory use
    /// is about twice this.
    bytes: usize,
}

/// How far this node has got in validating a consensus value, such as a proposed block, and whether it may vote for it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ValueStatus {
    /// QBFT has not yet asked this node to validate the candidate data, such as a block.
    #[default]
    NotRequested,
    /// This node cannot validate the proposed data yet, because it is waiting for information, such as a beacon node's response.
    Waiting,
    /// The slashing protection database is checking whether the proposed block or attestation data is safe to sign.
    Consulting,
    /// This node may send a PREPARE for the value.
    Accepted,
    /// This node has rejected the value, at least for now, and sends no PREPARE for it.
    Refused(Reason),
}

impl ValueStore {
    pub(crate) fn new(peers: usize) -> ValueStore {
        ValueStore { entries: BTreeMap::new(), named: BTreeMap::new(), peers }
    }

    /// Stores the values attached to a consensus message, such as blocks, and charges each one to a peer's memory quota. Fails, naming the
    /// peer, if a quota would be exceeded.
    ///
    /// `namer` picks the peer to charge for a hash: a peer that signed a vote for that hash. A value without such a peer is ignored. So a
    /// peer pays only for values that it voted for, and the message's sender cannot use up that peer's quota by attaching other values.
    ///
    /// `spent` holds the bytes that each peer has already used, across all duties.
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

    /// Records each value (such as a block) that `message` refers to by hash, but that this node does not have. Also notes that the peer
    /// `sender` sent the hash.
    ///
    /// Each peer may introduce only a limited number of new hashes. A new hash counts against the peer that signed it. That is the
    /// message's own signer or, for a vote embedded in the justification, that vote's signer. Fails, naming the peer, if the peer exceeds
    /// its limit.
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

    /// Whether `signer` has already introduced as many values (such as blocks) into this duty's consensus as a peer may. A peer introduces
    /// a value by being the first to sign a message that contains the value's hash.
    ///
    /// The limit is twice the number of nodes. An honest peer introduces at most one value per round. So it could reach the limit only
    /// after that many rounds, which would take a succession of Byzantine leaders.
    fn has_named_too_many(&self, signer: PeerIndex) -> bool {
        self.named.get(&signer).is_some_and(|named| named.values >= 2 * self.peers)
    }

    /// Stores a consensus value without checking or updating the per-peer memory limits. Use it for data from the local beacon node, or for
    /// the decided value; `keep` applies the limits to other values from peers.
    pub(crate) fn hold(&mut self, value: Value) {
        self.entries.entry(value.hash).or_default().value.get_or_insert(value);
    }

    /// Whether this node has the full data, such as a block, for every hash in this consensus message. That includes the hashes in its QBFT
    /// justification, the earlier votes attached to it as evidence.
    pub(crate) fn holds_all_of(&self, message: &Message) -> bool {
        names(message).all(|(_, hash)| self.get(&hash).is_some())
    }

    /// Whether votes refer to the value, but the value itself has not arrived.
    pub(crate) fn is_missing(&self, hash: &Hash) -> bool {
        self.entries.get(hash).is_some_and(|entry| entry.value.is_none())
    }

    /// Returns the peers that sent a consensus message with this hash while this node lacked the value itself, in order of arrival.
    pub(crate) fn senders(&self, hash: &Hash) -> Vec<PeerIndex> {
        self.entries.get(hash).iter().flat_map(|entry| &entry.senders).copied().collect()
    }

    /// Returns the peer whose memory quota (`MOST_NAMED_BYTES`) is charged when the value with this `hash`, such as a block, arrives.
    ///
    /// Consensus votes carry only a hash, so they can arrive before the value does. The result is the signer of the first such vote.
    /// Returns `None` if no vote arrived ahead of the value.
    pub(crate) fn namer(&self, hash: &Hash) -> Option<PeerIndex> {
        self.entries.get(hash)?.namer
    }

    pub(crate) fn note_proposer(&mut self, hash: &Hash, leader: PeerIndex) {
        if let Some(entry) = self.entries.get_mut(hash) {
            entry.proposer.get_or_insert(leader);
        }
    }

    /// Returns the first consensus round leader that this node saw propose the data (such as a block) with this `hash`.
    pub(crate) fn proposer(&self, hash: &Hash) -> Option<PeerIndex> {
        self.entries.get(hash)?.proposer
    }

    /// Returns the consensus round leader that originally chose the data (such as a block) with this `hash`.
    ///
    /// QBFT requires later leaders to re-propose data that a quorum has prepared. Returns `None` if the first proposal that this node saw
    /// was such a re-proposal, or if it has seen none.
    pub(crate) fn author(&self, hash: &Hash) -> Option<PeerIndex> {
        self.entries.get(hash).filter(|entry| !entry.is_inherited)?.proposer
    }

    /// Records which nodes have proposed or voted for which consensus value, according to the message and the votes attached to it.
    ///
    /// Returns true if the caller should validate a value again, because its number of supporters has just reached one of two levels: f +
    /// 1, which includes an honest node, or a quorum. With such support, this node may accept a value that differs from its beacon node's
    /// view.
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

    /// Whether f + 1 nodes have proposed or voted for the data (such as a block) with this `hash`, where f is the number of faulty nodes
    /// tolerated. If so, at least one honest node has accepted it.
    pub(crate) fn is_vouched_for(&self, hash: &Hash) -> bool {
        self.entries.get(hash).is_some_and(|entry| entry.supporters.len() > qbft::faults(self.peers))
    }

    pub(crate) fn supporters(&self, hash: &Hash) -> impl Iterator<Item = PeerIndex> {
        self.entries.get(hash).into_iter().flat_map(|entry| entry.supporters.iter().copied())
    }

    /// Whether a quorum of nodes has proposed the value or voted for it. Such a value may have been prepared, in which case QBFT requires
    /// later leaders to propose it again.
    pub(crate) fn is_backed_by_quorum(&self, hash: &Hash) -> bool {
        self.entries.get(hash).is_some_and(|entry| entry.supporters.len() >= qbft::quorum(self.peers))
    }

    pub(crate) fn get(&self, hash: &Hash) -> Option<&Value> {
        self.entries.get(hash)?.value.as_ref()
    }

    /// Iterates over the consensus values that this node has in full, from peers or its own beacon node. Values known only by hash are left
    /// out.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Value> {
        self.entries.values().filter_map(|entry| entry.value.as_ref())
    }

    /// Drops all candidate values except the one that consensus decided. This duty then no longer counts towards any peer's memory limit.
    pub(crate) fn keep_only(&mut self, decided: Hash) {
        self.entries.retain(|hash, _| *hash == decided);
        self.named.clear();
    }

    /// Returns how many bytes of each peer's memory quota (`MOST_NAMED_BYTES`) this duty uses. A consensus value, such as a block, is
    /// charged to the first peer that signed a message containing the value's hash.
    pub(crate) fn named_bytes(&self) -> impl Iterator<Item = (PeerIndex, usize)> {
        self.named.iter().map(|(peer, named)| (*peer, named.bytes))
    }

    /// Looks up the data, such as blocks, for every hash in `draft`, a consensus message that this node is about to send. Returns the data
    /// that this node has, and the hashes for which it has none.
    pub(crate) fn named_by(&self, draft: &qbft::Draft) -> (Vec<Value>, Vec<Hash>) {
        let own = [draft.value, draft.prepared_value].into_iter().flatten();
        let named: BTreeSet<Hash> = own.chain(draft.justification.iter().flat_map(hashes)).collect();
        let held = named.iter().filter_map(|hash| self.get(hash).cloned()).collect();
        (held, named.into_iter().filter(|hash| self.get(hash).is_none()).collect())
    }

    /// Marks the proposed consensus value with this hash as waiting for this node's validity check. Does nothing if the hash is unknown, or
    /// if the check was already requested.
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

    /// Returns the hashes of the consensus values (such as blocks) whose validity is still open: this node could not check them yet, or
    /// rejected them for a temporary reason. They must be validated again.
    pub(crate) fn open(&self) -> Vec<Hash> {
        self.entries.iter().filter(|(_, entry)| entry.is_open()).map(|(hash, _)| *hash).collect()
    }

    /// Returns the consensus value with this hash, if this node has the value and its validation is not settled. The caller should then
    /// rerun the validation.
    ///
    /// A validation is not settled if it lacked some information, such as a beacon node's response, or ended in a temporary rejection
    /// (`is_temporary`).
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

/// Whether a value that was rejected for `reason` may pass when it is validated again. These reasons depend on what this node knows at the
/// time, and not only on the value.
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

/// Whether the message's signer put a hash in a field that this kind of message does not use, such as `prepared_value` in a COMMIT. No
/// honest node sends such a stray hash. The same signer's messages in the justification are checked too.
///
/// A stray hash matters when this node forwards the message as justification to peers that use Charon's protocol. Those peers require the
/// full value, such as a block, for every hash in a message. A stray hash may match no value, so the message could not be forwarded.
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

/// Returns the peer whose memory quota is charged for the value (such as a block) with this `hash`. That peer is the signer of the first
/// vote in `message` that contains `hash`. The message's own vote comes first, followed by the votes in its QBFT justification.
///
/// The signer is charged rather than the sender, because the sender may only be passing on another peer's vote.
pub(crate) fn namer_in(message: &Message, hash: &Hash) -> Option<PeerIndex> {
    names(message).find(|(_, named)| named == hash).map(|(signer, _)| signer)
}

/// Returns each value hash in the message and its justification, with the signer of the vote that contains the hash.
fn names(message: &Message) -> impl Iterator<Item = (PeerIndex, Hash)> {
    with_justification(message).flat_map(|vote| hashes(vote).map(|hash| (vote.source, hash)))
}

/// Returns the value hashes in the message itself. Hashes in the message's justification are not included.
fn hashes(message: &Message) -> impl Iterator<Item = Hash> {
    let named = [message.value, message.prepared_value].into_iter().flatten();
    named.filter(|hash| *hash != Hash::ZERO)
}
