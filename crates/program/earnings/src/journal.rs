//! An in-memory journal of how this node's recent attestations, sync committee messages and block proposals went. For example, it records
//! which peers were online, and why a duty was missed.
//!
//! The chain reports a duty's reward only later. The journal is then used to explain any lost reward.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

use cluster::GroupKey;
use duty::{Content, Duty, DutyKind, EngineEvent, Input, Reason, Tally};
use eth::{BuilderBid, Epoch, Slot, Spec, ValidatorIndex};
use parking_lot::Mutex;
use qbft::{Hash, PeerIndex};

/// For how many epochs the node keeps its in-memory observations of duties. An attestation's reward is known two epochs after its own epoch
/// starts. The other three epochs leave time to retry fetching the rewards.
const EPOCHS: u64 = 5;

/// This node's observations of recent duties, used to explain lost rewards. The runtime writes to it while the rewards collector reads.
#[derive(Debug, Default)]
pub struct Journal {
    seen: Mutex<Seen>,
    /// How many partial attestation signatures each operator has contributed since the last `take_signatures`.
    signatures: Mutex<Signatures>,
    connected: Mutex<BTreeSet<PeerIndex>>,
}

/// What this node saw while performing the duties in a range of epochs, such as which peers were connected and why duties were missed.
#[derive(Clone, Debug, Default)]
pub struct Seen {
    /// What this node saw of each duty. The `Arc` lets the task that fetches rewards take a snapshot without copying the entries.
    pub(super) duties: BTreeMap<Duty, Arc<SeenDuty>>,
    /// The slots in which the cluster's validators must propose, each with its validator. Covers only the epochs whose duties a beacon node
    /// has reported.
    pub(super) proposers: BTreeMap<Epoch, BTreeMap<Slot, ValidatorIndex>>,
    /// The slots without a block, as found when fetching the rewards of the last few epochs. They show which attestations could not have
    /// been included in time.
    pub(super) empty_slots: BTreeSet<Slot>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct SeenDuty {
    /// The nodes that were online when the duty began: this node itself, and every peer connected to it at that time.
    pub(super) present: Option<BTreeSet<PeerIndex>>,
    /// The validators that have completed or missed this duty. A validator that signs several messages for the duty appears once for each,
    /// such as once per subcommittee for sync contributions. A `Vec` keeps this compact, because a large cluster has a hundred thousand
    /// entries.
    pub(super) ended: Vec<ShortKey>,
    pub(super) missed: BTreeMap<GroupKey, Miss>,
    /// The payload value in Gwei of each candidate block that this node fetched.
    pub(super) offers: BTreeMap<Hash, u64>,
    /// The Gloas builder bids of the candidate blocks that this node fetched, keyed by the hash that identifies the block in the cluster's
    /// consensus.
    ///
    /// Only includes bids that promise a payment inside the execution payload. Unlike a payment from the builder's stake, the protocol does
    /// not enforce such a promise.
    pub(super) promises: BTreeMap<Hash, BuilderBid>,
    pub(super) decided: Option<Hash>,
    /// The consensus leader that chose the decided block.
    pub(crate) author: Option<PeerIndex>,
}

/// A 64-bit hash of a validator's public key, which takes a sixth of the key's memory. If two validators' hashes collide, one validator's
/// lost reward could be attributed to the wrong cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ShortKey(u64);

impl ShortKey {
    pub(super) fn of(key: &GroupKey) -> ShortKey {
        ShortKey(BuildHasherDefault::<DefaultHasher>::default().hash_one(key))
    }
}

#[derive(Clone, Debug)]
pub(super) struct Miss {
    pub(super) reason: Reason,
    /// The operators whose partial signatures were missing. `None` if no particular operator is to blame: either no operator signed at all,
    /// or the peers had no chance to sign, for example because the block was late.
    pub(super) absent: Option<Vec<PeerIndex>>,
}

/// Counts of the cluster's attestations, and of how many of them each operator contributed a partial signature to. The operators'
/// participation rates are computed from these.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Signatures {
    /// For each epoch: the number of attestations that a quorum of operators signed, and how many of them each operator signed, by peer
    /// index.
    pub(super) epochs: BTreeMap<Epoch, (usize, Vec<usize>)>,
}

impl Signatures {
    /// Adds the attestations of a finished duty to each operator's participation count. An attestation that fewer than a quorum of
    /// operators signed is skipped. It may have failed before signing began, in which case a missing signature is not the operator's fault.
    fn count(&mut self, tally: &Tally, spec: &Spec) {
        if tally.partials.is_empty() {
            return;
        }
        let mut ranked = tally.partials.clone();
        ranked.sort_unstable_by(|one, other| other.cmp(one));
        let complete = ranked[qbft::quorum(ranked.len()) - 1];
        let empty = || (0, vec![0; ranked.len()]);
        let (attestations, signed) = self.epochs.entry(spec.epoch_of(tally.duty.slot)).or_insert_with(empty);
        *attestations += complete;
        signed.iter_mut().zip(&tally.partials).for_each(|(sum, partials)| *sum += complete.min(*partials));
        while self.epochs.len() > EPOCHS as usize {
            self.epochs.pop_first();
        }
    }
}

impl Seen {
    /// Returns the cluster's proposers in this epoch by slot, if a beacon node has reported them.
    pub fn proposers(&self, epoch: Epoch) -> Option<BTreeMap<Slot, ValidatorIndex>> {
        self.proposers.get(&epoch).cloned()
    }
}

impl Journal {
    /// Records the parts of a duty engine event that can later explain a lost reward: which peers were connected, which value was decided,
    /// why a duty was missed, and who signed. Other events are ignored.
    pub fn note_event(&self, event: &EngineEvent, me: PeerIndex, now: Slot, spec: &Spec) {
        match event {
            EngineEvent::Expected { duty, .. } => self.note(*duty, now, spec, |seen| {
                seen.present
                    .get_or_insert_with(|| self.connected.lock().iter().copied().chain([me]).collect());
            }),
            EngineEvent::Decided { duty, value, .. } => {
                self.note(*duty, now, spec, |seen| seen.decided = Some(*value))
            }
            EngineEvent::BlockChosen { duty, leader } => {
                self.note(*duty, now, spec, |seen| seen.author = Some(*leader))
            }
            EngineEvent::Over(report) => self.note(report.duty, now, spec, |seen| {
                let miss = report.missed.map(|reason| {
                    let reports = reason.peers_could_sign() && !report.participants.is_empty();
                    Miss { reason, absent: reports.then(|| report.absent.clone()) }
                });
                seen.ended.push(ShortKey::of(&report.key));
                if let Some(miss) = miss {
                    // A validator may hold several positions in the sync committee.
                    seen.missed.entry(report.key).or_insert(miss);
                }
            }),
            EngineEvent::Closed(tally) => {
                if let Some(seen) = self.seen.lock().duties.get_mut(&tally.duty).and_then(Arc::get_mut) {
                    seen.ended.shrink_to_fit();
                }
                if tally.duty.kind == DutyKind::Attester {
                    self.signatures.lock().count(tally, spec)
                }
            }
            _ => {}
        }
    }

    /// Records two kinds of duty engine input: what each fetched candidate block would pay, and the cluster's proposer duties. Other inputs
    /// are ignored.
    pub fn happened(&self, input: &Input, now: Slot, spec: &Spec) {
        match input {
            Input::Fetched { duty, value, info } if duty.kind == DutyKind::Proposer => {
                self.note(*duty, now, spec, |seen| {
                    seen.offers.extend(info.payload_gwei.map(|gwei| (value.hash, gwei)));
                    if let Content::Proposer { proposal, .. } = &value.content
                        && let Some(bid) = proposal.builder_bid()
                        && bid.promised_gwei > 0
                    {
                        seen.promises.insert(value.hash, *bid);
                    }
                });
            }
            Input::Resolved(duties) if !duties.unknown.contains(&DutyKind::Proposer) => {
                let proposers = &mut self.seen.lock().proposers;
                proposers.insert(
                    duties.epoch,
                    duties.proposers.iter().map(|it| (it.slot, it.validator)).collect(),
                );
                proposers.retain(|epoch, _| epoch.0 + EPOCHS > spec.epoch_of(now).0);
            }
            _ => {}
        }
    }

    /// Records the slots of `epoch` that have no block. When the epoch's attestation rewards become known an epoch later, these slots show
    /// which attestations could not have been included in time.
    pub fn note_empty_slots(&self, epoch: Epoch, empty: impl Iterator<Item = Slot>, spec: &Spec) {
        let known = &mut self.seen.lock().empty_slots;
        known.retain(|slot| spec.epoch_of(*slot) != epoch && spec.epoch_of(*slot).0 + EPOCHS > epoch.0);
        known.extend(empty);
    }

    /// Updates the set of connected peers. It is recorded when each duty begins, so that the operators who were offline can be named if the
    /// duty loses rewards.
    pub fn set_connected(&self, connected: &BTreeSet<PeerIndex>) {
        self.connected.lock().clone_from(connected);
    }

    /// Returns a snapshot of what this node observed about the duties of `epoch` and of the epoch before. The earlier epoch is included
    /// because attestation rewards are paid one epoch later.
    pub fn seen(&self, epoch: Epoch, spec: &Spec) -> Seen {
        let slots = spec.first_slot(Epoch(epoch.0.saturating_sub(1)))..spec.first_slot(Epoch(epoch.0 + 1));
        let seen = self.seen.lock();
        let duties = seen.duties.iter().filter(|(duty, _)| slots.contains(&duty.slot));
        Seen {
            duties: duties.map(|(duty, seen)| (*duty, Arc::clone(seen))).collect(),
            proposers: seen.proposers.clone(),
            empty_slots: seen.empty_slots.clone(),
        }
    }

    /// Returns two facts for judging whether the cluster's block in `slot` paid enough. Each is `None` if unknown.
    ///
    /// 1. The consensus leader who chose the block.
    /// 2. The value, in Gwei, of the block that this node fetched for the slot. If the node fetched several, the lowest value is used, so
    ///    that an inflated value cannot make the chosen block look underpaid.
    ///
    /// A block's value normally comes from the beacon node. But the beacon node may overrate a bid that promises a payment which the
    /// protocol does not enforce. The value of a block with such a bid comes from `worth_gwei`.
    pub fn proposal(
        &self,
        slot: Slot,
        worth_gwei: impl Fn(&BuilderBid) -> u64,
    ) -> (Option<PeerIndex>, Option<u64>) {
        // `worth_gwei` checks signatures, for which the runtime must not wait.
        let seen = self.seen.lock().duties.get(&Duty::new(slot, DutyKind::Proposer)).cloned();
        let Some(seen) = seen else { return (None, None) };
        let mut offers = seen.offers.clone();
        offers.extend(seen.promises.iter().map(|(hash, bid)| (*hash, worth_gwei(bid))));
        (seen.author, offers.into_values().min())
    }

    /// Returns the operators' participation counts since the previous call, and resets them.
    ///
    /// For each epoch, the result has the number of attestations that a quorum of operators signed, and how many of those each operator
    /// signed.
    pub fn take_signatures(&self) -> Signatures {
        std::mem::take(&mut self.signatures.lock())
    }

    fn note(&self, duty: Duty, now: Slot, spec: &Spec, note: impl FnOnce(&mut SeenDuty)) {
        if !matches!(duty.kind, DutyKind::Attester | DutyKind::SyncMessage | DutyKind::Proposer) {
            return;
        }
        let duties = &mut self.seen.lock().duties;
        if !duties.contains_key(&duty) {
            // How far ahead duties may be is bounded by the engine.
            duties.retain(|duty, _| duty.slot.0 + EPOCHS * spec.slots_per_epoch > now.0);
        }
        note(Arc::make_mut(duties.entry(duty).or_default()));
    }
}

#[cfg(test)]
mod tests {
    use eth::{Root, SignatureBytes};

    use super::*;

    #[test]
    fn an_own_block_with_a_promise_counts_for_what_the_cluster_trusts() {
        let bid = BuilderBid {
            value_gwei: 1,
            promised_gwei: 999,
            root: Root([1; 32]),
            signature: SignatureBytes::ZERO,
        };
        let seen = SeenDuty {
            offers: [(Hash([1; 32]), 1_000), (Hash([2; 32]), 50)].into(),
            promises: [(Hash([1; 32]), bid)].into(),
            ..SeenDuty::default()
        };
        let journal = Journal::default();
        journal.seen.lock().duties.insert(Duty::new(Slot(3), DutyKind::Proposer), Arc::new(seen));
        assert_eq!(journal.proposal(Slot(3), |bid| bid.value_gwei + 30), (None, Some(31)));
        assert_eq!(journal.proposal(Slot(3), |bid| bid.value_gwei + 999), (None, Some(50)));
    }
}
