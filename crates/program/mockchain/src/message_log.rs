//! The message log: accepted messages with their arrival times, and the reasons for rejections.

mod outcome;
mod received;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use eth::{AttestationData, CommitteeIndex, Epoch, Root, Slot, SubcommitteeIndex, ValidatorIndex};

pub use outcome::{
    AggregateOutcome, AttesterOutcome, ContributionOutcome, PayloadOutcome, PayloadVoterOutcome, SlotOutcome,
    SyncMemberOutcome, WrongVotes,
};
pub use received::{
    Aggregated, Attested, Contributed, Exited, PayloadVoted, Preferred, Proposed, Registered, Revealed,
    SyncSigned,
};

use super::rejection::Rejection;

/// The number of recent rejections that are kept as text. All rejections are counted.
const REJECTIONS_KEPT: usize = 64;

/// The chain's record of accepted messages, by duty. Only the first arrival of each message is recorded.
#[derive(Clone, Debug, Default)]
pub struct MessageLog {
    pub(crate) attestations: BTreeMap<(Slot, ValidatorIndex), Attested>,
    /// All attestations with valid signatures, also the refused ones.
    pub(crate) votes: BTreeMap<Slot, BTreeSet<(ValidatorIndex, AttestationData)>>,
    pub(crate) proposals: BTreeMap<Slot, Proposed>,
    /// When each produced block was ready, in nanoseconds after its slot's start. Keyed by slot, block root, and the number of the beacon
    /// node that built it.
    pub(crate) builds: BTreeMap<(Slot, Root, u8), i64>,
    pub(crate) aggregates: BTreeMap<(Slot, CommitteeIndex, ValidatorIndex), Aggregated>,
    pub(crate) sync_messages: BTreeMap<(Slot, ValidatorIndex), SyncSigned>,
    pub(crate) contributions: BTreeMap<(Slot, SubcommitteeIndex, ValidatorIndex), Contributed>,
    pub(crate) registrations: BTreeMap<(Epoch, ValidatorIndex), Registered>,
    pub(crate) exits: BTreeMap<ValidatorIndex, Exited>,
    pub(crate) payloads: BTreeMap<Slot, Revealed>,
    pub(crate) payload_votes: BTreeMap<(Slot, ValidatorIndex), PayloadVoted>,
    pub(crate) preferences: BTreeMap<Slot, Preferred>,
    pub(crate) builder_requests: BTreeSet<(Slot, Vec<u8>)>,
    pub(crate) counts: Counts,
    pub(crate) rejections: VecDeque<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// The number of signatures verified, including those nested in messages and blocks.
    pub signatures_checked: u64,
    pub signatures_wrong: u64,
    /// The number of duplicate messages. These are expected, because every node of a cluster submits the same messages.
    pub duplicates: u64,
    pub slashable: u64,
    /// The number of validly signed attestations whose source or target is on a simulated non-canonical branch, which only faulty mock
    /// beacon nodes follow. All of them are rejected.
    pub other_fork: u64,
    /// The number of messages rejected for any reason, including slashable ones.
    pub rejected: u64,
}

impl MessageLog {
    /// Returns the counts since genesis of verified signatures, and of duplicate, slashable and rejected messages.
    pub fn counts(&self) -> Counts {
        self.counts
    }

    /// Returns a description of each message that the chain recently rejected, with the reason.
    pub fn rejections(&self) -> impl Iterator<Item = &str> {
        self.rejections.iter().map(String::as_str)
    }

    pub fn attestation(&self, slot: Slot, validator: ValidatorIndex) -> Option<&Attested> {
        self.attestations.get(&(slot, validator))
    }

    /// Returns the log entry for the signed block that the mock chain accepted for `slot`, if any.
    pub fn proposal(&self, slot: Slot) -> Option<&Proposed> {
        self.proposals.get(&slot)
    }

    pub fn aggregates(
        &self,
        slot: Slot,
        committee: CommitteeIndex,
    ) -> impl Iterator<Item = (ValidatorIndex, &Aggregated)> {
        let of_committee = (slot, committee, ValidatorIndex(0))..=(slot, committee, ValidatorIndex(u64::MAX));
        self.aggregates.range(of_committee).map(|((.., aggregator), aggregated)| (*aggregator, aggregated))
    }

    pub fn sync_message(&self, slot: Slot, validator: ValidatorIndex) -> Option<&SyncSigned> {
        self.sync_messages.get(&(slot, validator))
    }

    pub fn contributions(
        &self,
        slot: Slot,
        part: SubcommitteeIndex,
    ) -> impl Iterator<Item = (ValidatorIndex, &Contributed)> {
        let of_part = (slot, part, ValidatorIndex(0))..=(slot, part, ValidatorIndex(u64::MAX));
        self.contributions.range(of_part).map(|((.., aggregator), contributed)| (*aggregator, contributed))
    }

    pub fn registrations(&self, epoch: Epoch) -> impl Iterator<Item = (ValidatorIndex, &Registered)> {
        let of_epoch = (epoch, ValidatorIndex(0))..=(epoch, ValidatorIndex(u64::MAX));
        self.registrations.range(of_epoch).map(|((_, validator), registered)| (*validator, registered))
    }

    pub fn exits(&self) -> impl Iterator<Item = (ValidatorIndex, &Exited)> {
        self.exits.iter().map(|(validator, exited)| (*validator, exited))
    }

    /// Returns the payload of the slot's block, if it arrived separately from the block (Gloas).
    pub fn payload(&self, slot: Slot) -> Option<&Revealed> {
        self.payloads.get(&slot)
    }

    pub fn payload_vote(&self, slot: Slot, validator: ValidatorIndex) -> Option<&PayloadVoted> {
        self.payload_votes.get(&(slot, validator))
    }

    pub fn preferences(&self, slot: Slot) -> Option<&Preferred> {
        self.preferences.get(&slot)
    }

    /// Returns the `data` field of each `BuilderRequestAuth` that the slot's proposer signed to authenticate itself to a builder. The field
    /// holds a value agreed with that builder, or else the builder's host name.
    pub fn builder_requests(&self, slot: Slot) -> impl Iterator<Item = &[u8]> {
        self.builder_requests.iter().filter(move |(of, _)| *of == slot).map(|(_, data)| data.as_slice())
    }

    pub(crate) fn has_built(&self, node: u8, slot: Slot, block: Root) -> bool {
        self.builds.contains_key(&(slot, block, node))
    }

    pub(crate) fn built_by(&self, slot: Slot, block: Root) -> Option<u8> {
        self.builds.range((slot, block, 0)..=(slot, block, u8::MAX)).next().map(|((.., node), _)| *node)
    }

    /// When the first block of a slot was ready at any beacon node.
    pub(crate) fn first_build_ns(&self, slot: Slot) -> Option<i64> {
        let of_slot = self.builds.range((slot, Root::ZERO, 0)..).take_while(|((of, ..), _)| *of == slot);
        of_slot.map(|(_, ready_ns)| *ready_ns).min()
    }

    pub(crate) fn is_live(&self, validator: ValidatorIndex, mut slots: std::ops::Range<u64>) -> bool {
        slots.any(|slot| {
            let slot = Slot(slot);
            self.attestation(slot, validator).is_some()
                || self.sync_message(slot, validator).is_some()
                || self.proposal(slot).is_some_and(|proposed| proposed.proposer == validator)
        })
    }

    pub(crate) fn rejected(&mut self, what: &str, rejection: &Rejection) {
        self.counts.rejected += 1;
        self.counts.slashable += u64::from(rejection.is_slashable());
        self.rejections.push_back(format!("{what}: {rejection}"));
        if self.rejections.len() > REJECTIONS_KEPT {
            self.rejections.pop_front();
        }
    }

    pub(crate) fn forget_before(&mut self, slot: Slot, epoch: Epoch) {
        let first = ValidatorIndex(0);
        self.attestations = self.attestations.split_off(&(slot, first));
        self.votes = self.votes.split_off(&slot);
        self.proposals = self.proposals.split_off(&slot);
        self.builds = self.builds.split_off(&(slot, Root::ZERO, 0));
        self.aggregates = self.aggregates.split_off(&(slot, CommitteeIndex(0), first));
        self.sync_messages = self.sync_messages.split_off(&(slot, first));
        self.contributions = self.contributions.split_off(&(slot, SubcommitteeIndex(0), first));
        self.registrations = self.registrations.split_off(&(epoch, first));
        self.payloads = self.payloads.split_off(&slot);
        self.payload_votes = self.payload_votes.split_off(&(slot, first));
        self.preferences = self.preferences.split_off(&slot);
    }
}
