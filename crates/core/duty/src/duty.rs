//! Defines a duty: a kind of work that the cluster performs in a given slot.

use std::fmt;

use eth::Slot;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum DutyKind {
    Proposer = 1,
    Attester = 2,
    /// Not a validator duty. Labels the BLS signatures that nodes exchange during a key ceremony.
    Signature = 3,
    Exit = 4,
    BuilderRegistration = 6,
    Randao = 7,
    /// Sign the selection proof that determines attestation aggregators.
    PrepareAggregator = 8,
    Aggregator = 9,
    /// Sign the head block as a sync committee member.
    SyncMessage = 10,
    /// Sign the selection proof that determines sync committee aggregators.
    PrepareSyncContribution = 11,
    SyncContribution = 12,
    /// Agree on the versions and protocols that the peers have in common.
    InfoSync = 13,
    /// Attest to whether the payload of the slot's block came in time (Gloas).
    PayloadAttestation = 14,
    /// Publish proposer preferences for builders (Gloas).
    ProposerPreferences = 15,
    /// Sign the payload of a block that the proposer built itself (Gloas).
    Payload = 16,
    /// Sign the authorisations that prove to builders that a request for a payload comes from the proposer (Gloas).
    BuilderRequests = 17,
}

impl DutyKind {
    /// All duty kinds, ordered by wire number.
    pub const ALL: [DutyKind; 16] = [
        DutyKind::Proposer,
        DutyKind::Attester,
        DutyKind::Signature,
        DutyKind::Exit,
        DutyKind::BuilderRegistration,
        DutyKind::Randao,
        DutyKind::PrepareAggregator,
        DutyKind::Aggregator,
        DutyKind::SyncMessage,
        DutyKind::PrepareSyncContribution,
        DutyKind::SyncContribution,
        DutyKind::InfoSync,
        DutyKind::PayloadAttestation,
        DutyKind::ProposerPreferences,
        DutyKind::Payload,
        DutyKind::BuilderRequests,
    ];

    /// Returns the number that identifies this kind on the wire.
    pub const fn number(self) -> u8 {
        self as u8
    }

    /// Returns the kind that `number` stands for in peer-to-peer messages, or `None` if the number is deprecated or unknown.
    pub fn from_number(number: i64) -> Option<DutyKind> {
        DutyKind::ALL.into_iter().find(|kind| i64::from(kind.number()) == number)
    }

    /// Returns the name that appears in operators' dashboards.
    pub const fn name(self) -> &'static str {
        match self {
            DutyKind::Proposer => "proposer",
            DutyKind::Attester => "attester",
            DutyKind::Signature => "signature",
            DutyKind::Exit => "exit",
            DutyKind::BuilderRegistration => "builder_registration",
            DutyKind::Randao => "randao",
            DutyKind::PrepareAggregator => "prepare_aggregator",
            DutyKind::Aggregator => "aggregator",
            DutyKind::SyncMessage => "sync_message",
            DutyKind::PrepareSyncContribution => "prepare_sync_contribution",
            DutyKind::SyncContribution => "sync_contribution",
            DutyKind::InfoSync => "info_sync",
            DutyKind::PayloadAttestation => "payload_attestation",
            DutyKind::ProposerPreferences => "proposer_preferences",
            DutyKind::Payload => "execution_payload_envelope",
            DutyKind::BuilderRequests => "builder_preferences",
        }
    }

    /// Whether the cluster agrees on a value before it signs.
    pub const fn has_consensus(self) -> bool {
        matches!(
            self,
            DutyKind::Proposer
                | DutyKind::Attester
                | DutyKind::Aggregator
                | DutyKind::SyncContribution
                | DutyKind::InfoSync
                | DutyKind::PayloadAttestation
        )
    }
}

impl DutyKind {
    /// Whether signing two different messages for the duty is slashable. If so, the node needs the slashing DB's permission to sign.
    pub const fn is_slashable(self) -> bool {
        matches!(self, DutyKind::Proposer | DutyKind::Attester)
    }

    /// Whether Phalanx's own consensus protocol (`Protocol::Fast`) runs round 1 of this duty without a leader, with each node voting for
    /// its own value. True for attestations and payload attestations, because beacon nodes with the same view of the chain return the same
    /// data for them.
    pub const fn is_leaderless_at_first(self) -> bool {
        matches!(self, DutyKind::Attester | DutyKind::PayloadAttestation)
    }

    /// Whether nodes exchange partial signatures for this kind of duty in normal operation. False for `Signature` (key ceremonies only),
    /// `BuilderRegistration` (signed in advance) and `InfoSync` (nothing to sign).
    pub const fn is_signed(self) -> bool {
        !matches!(self, DutyKind::Signature | DutyKind::BuilderRegistration | DutyKind::InfoSync)
    }
}

impl fmt::Display for DutyKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Identifies a duty by slot and kind. One duty covers all of the cluster's validators that have this work in this slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Duty {
    pub slot: Slot,
    pub kind: DutyKind,
}

impl Duty {
    pub const fn new(slot: Slot, kind: DutyKind) -> Duty {
        Duty { slot, kind }
    }

    /// Returns by how many positions the order of consensus leaders is rotated for this duty, so that nodes take turns at leading. It is
    /// the slot plus `DutyKind::number` (docs/protocol/wire.md 4.4).
    pub const fn leader_offset(self) -> u64 {
        self.slot.0.wrapping_add(self.kind.number() as u64)
    }
}

impl fmt::Display for Duty {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.slot, self.kind)
    }
}
