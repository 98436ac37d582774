//! The JSON schema of a recording, the file that `phalanx replay` reads. It has a header, then one line per input of the duty engine, such
//! as a peer message or a beacon node response. Peer messages and the values proposed in consensus are stored as hex wire bytes, and blocks
//! and aggregates as hex SSZ.
//!
//! These field names, and the Beacon API's, appear in existing recordings, so they do not follow renames in other crates. Every line that
//! any release has written must stay readable: give new fields a default, and keep parsing removed ones.

use std::collections::{BTreeMap, BTreeSet};

use cluster::GroupKey;
use duty::beacon_nodes::{BeaconRules, Role};
use duty::{ClientQuery, Evidence, Head, Protocol};
use eth::{
    Address, AggregatorQuery, AttestationData, AttesterDuty, BeaconCommitteeSelection, CommitteeIndex, Epoch,
    Genesis, PayloadAttestationMessage, PublicKeyBytes, Root, SignatureBytes, SignedBuilderRequestAuth,
    SignedProposerPreferences, SignedVoluntaryExit, SingleAttestation, Slot, SubcommitteeIndex,
    SyncCommitteeMessage, SyncCommitteeSelection, ValidatorIndex,
};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::duty_name::DutyName;
use super::keeper::Report;
use super::sightings::{Included, Searched};

/// The first line of a recording, which describes the engine whose inputs follow.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Header {
    pub(super) format: u32,
    pub(super) version: String,
    pub(super) me: u8,
    pub(super) takes_builders: bool,
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(super) min_bid_gwei: u64,
    /// Whether a replay of this recording skips the startup check in which the peers confirm that the slashing protection database is up to
    /// date.
    ///
    /// True if the recorded node skipped the check. Also true if the recording file begins in the middle of a run, as after a file
    /// rotation. The replay then assumes that the check has passed, even if it was still pending.
    #[serde(default)]
    pub(super) trusts_ledger: bool,
    /// The configured length of the doppelganger check, in epochs. Zero if the node ran no such check, or had begun signing before this
    /// recording file began.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(super) doppelganger_epochs: u64,
    /// True if the node was restored from a backup. Replay needs this to reproduce a running doppelganger check, which follows stricter
    /// rules after a restore.
    #[serde(default, skip_serializing_if = "is_false")]
    pub(super) is_restored: bool,
    /// Whether restored key shares start in doubt. Recordings without this field have an unknown liveness in place of the doubt.
    #[serde(default, skip_serializing_if = "is_false")]
    pub(super) doubts_shares: bool,
    #[serde(default, skip_serializing_if = "is_false")]
    pub(super) has_ceremony_keys: bool,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) barred: BTreeSet<GroupKey>,
    /// The validators that the doppelganger check covers, unless it covers all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) unchecked: Option<BTreeSet<GroupKey>>,
    #[serde(default, skip_serializing_if = "is_false")]
    pub(super) checks_gaps: bool,
    /// The last epoch in which the node had attested when this recording file began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) last_attested: Option<Epoch>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) watched: Option<Epoch>,
    /// The newest consensus protocol that the node supports: Charon's, or Phalanx's own (`Fast`). Recordings from releases that had only
    /// Charon's lack this field and `needs_full_blocks`.
    #[serde(default = "charon", skip_serializing_if = "is_charon", with = "ProtocolNames")]
    pub(super) protocol: Protocol,
    #[serde(default, skip_serializing_if = "is_false")]
    pub(super) needs_full_blocks: bool,
    /// The role of each beacon node (main, fallback or spare), and the rules for how many must agree on the source and target checkpoints.
    /// Recordings from older releases omit this field, because those releases simply used the first response from any beacon node.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(super) beacon_nodes: BeaconNodes,
    /// When the engine started, nanoseconds since genesis.
    pub(super) began_ns: i64,
    /// The ID that the duty engine was going to give its next background job, such as a signature verification, when this recording file
    /// began. A replay numbers its jobs from this ID, so that they match the IDs in the recorded results.
    pub(super) next_job: u64,
    pub(super) genesis: Genesis,
    pub(super) spec: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) cluster: Option<Cluster>,
    /// The whole cluster lock. Only recordings in the older format 2 have it. Newer ones store just the cluster details in the `cluster`
    /// field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) lock: Option<Box<RawValue>>,
}

impl Header {
    pub(super) fn start_state(&self) -> duty::StartState {
        duty::StartState {
            trusts_ledger: self.trusts_ledger,
            doppelganger_epochs: self.doppelganger_epochs,
            unchecked: self.unchecked.clone(),
            barred: self.barred.clone(),
            is_restored: self.is_restored,
            are_shares_confirmed: !self.doubts_shares,
            has_ceremony_keys: self.has_ceremony_keys,
            checks_gaps: self.checks_gaps,
            last_attested: self.last_attested,
            watched: self.watched,
            peer_memory: None,
        }
    }
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Protocol")]
enum ProtocolNames {
    #[serde(rename = "charon")]
    Charon,
    #[serde(rename = "fast")]
    Fast,
}

fn charon() -> Protocol {
    Protocol::Charon
}

fn is_charon(protocol: &Protocol) -> bool {
    *protocol == Protocol::Charon
}

/// The recorded form of [`BeaconRules`]: each beacon node's role (main, fallback or spare), and how many must agree on an attestation's
/// source and target.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct BeaconNodes {
    roles: Vec<RoleName>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    quorum: Option<u8>,
    #[serde(default, skip_serializing_if = "is_false")]
    two_clients: bool,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct RoleName(#[serde(with = "RoleNames")] Role);

#[derive(Serialize, Deserialize)]
#[serde(remote = "Role")]
enum RoleNames {
    #[serde(rename = "main")]
    Main,
    #[serde(rename = "fallback")]
    Fallback,
    #[serde(rename = "spare")]
    Spare,
}

impl BeaconNodes {
    pub(super) fn of(BeaconRules { roles, quorum, two_clients }: &BeaconRules) -> BeaconNodes {
        BeaconNodes {
            roles: roles.iter().copied().map(RoleName).collect(),
            quorum: *quorum,
            two_clients: *two_clients,
        }
    }

    pub(super) fn rules(&self) -> BeaconRules {
        let roles = self.roles.iter().map(|role| role.0).collect();
        BeaconRules { roles, quorum: self.quorum, two_clients: self.two_clients }
    }
}

/// The cluster parameters stored in a duty trace. `phalanx replay` needs them to recreate the duty engine before feeding it the recorded
/// inputs.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Cluster {
    /// The nodes' public keys, by operator.
    pub(super) peers: Vec<Bytes>,
    pub(super) threshold: usize,
    pub(super) validators: Vec<(PublicKeyBytes, Address)>,
}

/// A line of a duty trace after the header: one input of the duty engine, and when it arrived.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Entry {
    /// When the input arrived, in nanoseconds since genesis.
    pub(super) at: i64,
    /// The number of duty engine inputs that were dropped, instead of recorded, since the previous line was written.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(super) lost: u64,
    pub(super) input: Line,
}

fn is_zero<N: Default + PartialEq>(number: &N) -> bool {
    *number == N::default()
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Bytes(#[serde(with = "const_hex")] pub(crate) Vec<u8>);

/// A validator's public key, its fee recipient, and its previous fee recipients. Each previous recipient comes with the last epoch in which
/// a block may still pay it.
pub(super) type Recipients = (PublicKeyBytes, Address, Vec<(Address, Epoch)>);

/// The recorded form of one event that was fed to the duty engine, such as a timer tick, a peer's message or a beacon node's response.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Line {
    Tick,
    Leave,
    FeeRecipients(Vec<Recipients>),
    Joined(Vec<(PublicKeyBytes, eth::Address)>),
    Revealed(Slot, GroupKey, Root),
    Prefer(eth::ProposerPreferences),
    Keeper(Vec<Report>),
    Builders(cluster::builders::BuilderList),
    Brake {
        slashed: BTreeSet<ValidatorIndex>,
        acknowledged: BTreeSet<ValidatorIndex>,
        #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
        evidence: BTreeSet<Evidence>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        acknowledged_until: Option<Slot>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        bars_released_in: Option<Slot>,
    },
    SharesContradicted(bool),
    TakesBuilders(bool),
    GathersProofs(bool),
    DoubtedPeers(BTreeSet<u8>),
    SharesConfirmed(bool),
    Slashed(BTreeSet<ValidatorIndex>),
    Resolved(Box<Duties>),
    ResolveFailed(Epoch),
    Head(#[serde(with = "HeadNames")] Head),
    Fetched {
        duty: DutyName,
        value: Bytes,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        payload_gwei: Option<u64>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        consensus_gwei: Option<u64>,
        #[serde(default, skip_serializing_if = "is_false")]
        optimistic: bool,
        /// If `value` is a blinded block: the SSZ of the unblinded block, cut off before its blob proofs and blobs, and the number of bytes
        /// cut off. A replay fills those bytes with zeros.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        whole_block: Option<(Bytes, usize)>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        committed_by_parent: Option<eth::Hash32>,
    },
    /// Wraps an input to record where it came from. `source` is the index of a beacon node or a peer. An input without this wrapper is read
    /// as follows:
    ///
    /// - A failed fetch is attributed to no particular beacon node.
    /// - Any other beacon node input came from beacon node 0.
    /// - A consensus message came directly from the peer that signed it.
    From {
        source: u8,
        input: Box<Line>,
    },
    Liveness {
        epoch: Epoch,
        live: Option<BTreeSet<GroupKey>>,
        #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
        inactive: BTreeSet<GroupKey>,
    },
    BlocksSearched(Option<Searched>),
    Balances(Vec<(GroupKey, u64)>),
    AttestationSighted(Included),
    BlockSighted(Slot, Root),
    SightingVerified(Evidence, bool),
    WallTime(i64),
    FetchFailed(DutyName),
    /// A beacon node reported that it is healthy and synced, with its head at this slot. Any other sync status is recorded as `SyncStatus`.
    HeadSlot(Slot),
    /// The sync status of a beacon node that is syncing or has no working execution client. A healthy beacon node's status is recorded as
    /// `HeadSlot` instead.
    SyncStatus {
        head_slot: Slot,
        #[serde(default, skip_serializing_if = "is_false")]
        syncing: bool,
        #[serde(default, skip_serializing_if = "is_false")]
        no_execution: bool,
    },
    SyncStatusFailed,
    /// The two-letter codes of a beacon node's consensus client and execution client.
    Clients(Option<String>, Option<String>),
    #[serde(rename = "surveyed")]
    CheckpointsPolled {
        slot: Slot,
        data: Option<AttestationData>,
    },
    HeadPayload {
        duty: DutyName,
        block: Root,
        hash: eth::Hash32,
        present: Option<bool>,
    },
    BlockChecked {
        duty: DutyName,
        block: Root,
        known: bool,
        /// True if the beacon node has the block but has only imported it optimistically. This variant's `known` field is then false. Older
        /// recordings have neither this field nor the `of_slot` field below.
        #[serde(default, skip_serializing_if = "is_false")]
        optimistic: bool,
        /// True if the beacon node knows `block`, and that block was proposed in the slot of this line's `duty`.
        #[serde(default, skip_serializing_if = "is_false")]
        of_slot: bool,
        /// How many blocks a proposed block would orphan. When `duty` is a block proposal, `block` is the proposed block's parent. The
        /// count is then the number of blocks that the beacon node has verified after `block` and before the duty's slot. For other duties
        /// it is 0.
        ///
        /// The count is capped at 2, because validation treats all higher counts the same.
        #[serde(default, skip_serializing_if = "is_zero")]
        later_blocks: u8,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        checkpoint: Option<Root>,
    },
    Published {
        duty: DutyName,
        #[serde(rename = "seats")]
        assignments: Vec<(PublicKeyBytes, SubcommitteeIndex)>,
        accepted: bool,
    },
    /// A consensus message in Charon's encoding, which embeds all the proposed values, such as blocks, that the message refers to.
    Consensus(Bytes),
    /// A recorded consensus message that Charon's encoding cannot represent, stored in Phalanx's own wire format instead. `values` holds
    /// the proposed values, such as blocks, that were attached to the message.
    ///
    /// There are two such cases:
    ///
    /// - The message refers to a value without attaching it.
    /// - An attached block is in Phalanx's own form for a locally built block without its payload. An ordinary blinded block from a builder
    ///   does not need this variant.
    Vote {
        vote: Bytes,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        values: Vec<Bytes>,
    },
    /// A peer's index and its status message. Each peer sends one every second, so the fields are unnamed to save space.
    Status(u8, Bytes),
    /// A peer's index and its encoded report on its own beacon nodes, such as their clients, health and checkpoints.
    BeaconReport(u8, Bytes),
    /// The raw bytes of a peer's message in Phalanx's own (fast) protocol. Used for message types that no other `Line` variant covers.
    Message {
        from: u8,
        message: Bytes,
    },
    Partials {
        from: u8,
        set: Bytes,
        /// An 8-byte hash of each partial signature, concatenated in validator key order. Hashes suffice for a replay, because the duty
        /// engine only compares signatures for equality. Present from recording format 3 on.
        ///
        /// If the hashes are present, the `set` field (the encoded partial signatures) has placeholders: all-zero signatures, and share
        /// index 1. That makes it identical for all peers, so it compresses well.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        marks: Option<Bytes>,
    },
    Connected(u8),
    Disconnected(u8),
    #[serde(rename = "peer_told")]
    PeerReported {
        peer: u8,
        plural: bool,
    },
    PeerClock {
        peer: u8,
        ahead_ns: i64,
        /// The margin of error of `ahead_ns`, the measured offset of the peer's clock. The margin is half the measurement's round trip
        /// time.
        ///
        /// The next field, `wall_ahead_ns`, is how far this machine's system time was ahead of the node's own monotonic clock at the
        /// measurement.
        ///
        /// Older recordings lack both fields, which then default to 0. In those recordings, `ahead_ns` already allows for the margin.
        #[serde(default, skip_serializing_if = "is_zero")]
        doubt_ns: i64,
        #[serde(default, skip_serializing_if = "is_zero")]
        wall_ahead_ns: i64,
    },
    #[serde(rename = "ask")]
    Query {
        request: u64,
        #[serde(with = "QueryNames")]
        #[serde(rename = "question")]
        query: ClientQuery,
    },
    Submit {
        request: u64,
        submission: Box<SubmissionLine>,
    },
    Consulted {
        duty: DutyName,
        value: Root,
        refused: Vec<(PublicKeyBytes, String)>,
    },
    Permitted {
        duty: DutyName,
        permit: Result<Granted, String>,
    },
    Verified {
        job: u64,
        good: Vec<bool>,
    },
    Combined {
        job: u64,
        outcomes: Vec<(Option<SignatureBytes>, Vec<u8>)>,
    },
    #[serde(rename = "hello")]
    WatermarkQuery {
        from: u8,
        id: u64,
        #[serde(rename = "hello")]
        query: Bytes,
    },
    #[serde(rename = "witnessed")]
    WatermarkReply {
        from: u8,
        #[serde(rename = "testimony")]
        reply: Bytes,
    },
    #[serde(rename = "witness_unsupported")]
    WatermarksUnsupported(u8),
    FastForwarded(Result<Vec<(PublicKeyBytes, Mark, Mark)>, String>),
}

fn is_false(flag: &bool) -> bool {
    !flag
}

/// The recorded form of a validator's watermark: its highest signed source and target epochs, and its highest signed block slot. The first
/// part is `None` if no attestation is known, and the second if no block is known.
pub(super) type Mark = (Option<(Epoch, Epoch)>, Option<Slot>);

/// The validators that the slashing protection database permitted to sign. It refused the others in the request.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Granted(pub(crate) Vec<PublicKeyBytes>);

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Duties {
    pub(super) epoch: Epoch,
    pub(super) attester_root: Root,
    pub(super) attesters: Vec<AttesterDuty>,
    pub(super) proposer_root: Root,
    pub(super) proposers: Vec<(Slot, PublicKeyBytes, ValidatorIndex)>,
    pub(super) sync_members: Vec<(PublicKeyBytes, ValidatorIndex, Vec<SubcommitteeIndex>)>,
    pub(super) validators: Vec<(ValidatorIndex, PublicKeyBytes)>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) payload_committee: Vec<(Slot, PublicKeyBytes, ValidatorIndex)>,
    /// The kinds of duty, such as attester or proposer, for which the beacon node failed to return the epoch's assignments. Each is stored
    /// as its `DutyKind` number.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) unknown: Vec<u8>,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Head")]
struct HeadNames {
    #[serde(rename = "slot")]
    slot: Slot,
    #[serde(rename = "root")]
    root: Root,
    #[serde(rename = "previous")]
    previous_dependent_root: Root,
    #[serde(rename = "current")]
    current_dependent_root: Root,
    /// Whether the head is optimistic. Missing in older recordings, whose engine treated every head as verified.
    #[serde(rename = "optimistic", default, skip_serializing_if = "is_false")]
    is_optimistic: bool,
}

/// Defines how a validator client's query (`ClientQuery`) is serialised in a duty trace. Older traces store each variant's fields without
/// names, so the fields must stay in the order declared here.
#[derive(Serialize, Deserialize)]
#[serde(remote = "ClientQuery")]
enum QueryNames {
    #[serde(rename = "attestation_data")]
    AttestationData {
        #[serde(rename = "slot")]
        slot: Slot,
        #[serde(rename = "committee")]
        committee: CommitteeIndex,
    },
    #[serde(rename = "block")]
    Block {
        #[serde(rename = "slot")]
        slot: Slot,
        #[serde(rename = "randao_reveal")]
        randao_reveal: SignatureBytes,
    },
    #[serde(rename = "aggregate")]
    Aggregate {
        #[serde(rename = "slot")]
        slot: Slot,
        #[serde(rename = "data_root")]
        data_root: Root,
        #[serde(rename = "committee")]
        committee: CommitteeIndex,
    },
    #[serde(rename = "contribution")]
    Contribution {
        #[serde(rename = "slot")]
        slot: Slot,
        #[serde(rename = "subcommittee")]
        subcommittee: SubcommitteeIndex,
        #[serde(rename = "block")]
        block: Root,
    },
    #[serde(rename = "committee_selections")]
    CommitteeSelections(Vec<BeaconCommitteeSelection>),
    #[serde(rename = "sync_selections")]
    SyncSelections(Vec<SyncCommitteeSelection>),
    #[serde(rename = "aggregators")]
    Aggregators(Vec<AggregatorQuery>),
    #[serde(rename = "payload")]
    Payload {
        #[serde(rename = "slot")]
        slot: Slot,
        #[serde(rename = "block")]
        block: Root,
    },
    #[serde(rename = "payload_attestation_data")]
    PayloadAttestationData {
        #[serde(rename = "slot")]
        slot: Slot,
    },
    #[serde(rename = "sync_head")]
    SyncHead {
        #[serde(rename = "slot")]
        slot: Slot,
        #[serde(rename = "local")]
        local: Root,
    },
}

/// Signed messages from the validator client, such as attestations or a block, in the form in which the duty trace stores them for `phalanx
/// replay`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum SubmissionLine {
    Attestations(Vec<SingleAttestation>),
    Block { fork: u64, blinded: bool, ssz: Bytes },
    Aggregates(Vec<Bytes>),
    SyncMessages(Vec<SyncCommitteeMessage>),
    Contributions(Vec<Bytes>),
    Exit(SignedVoluntaryExit),
    Payload { slot: Slot, root: Root, signature: SignatureBytes },
    PayloadAttestations(Vec<PayloadAttestationMessage>),
    Preferences(Vec<SignedProposerPreferences>),
    BuilderRequests(Vec<SignedBuilderRequestAuth>),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_of_the_rollback_check_keep_the_names_that_old_files_have() {
        let bytes = || Bytes(vec![1, 2]);
        let [query, reply, unsupported] = [
            Line::WatermarkQuery { from: 1, id: 7, query: bytes() },
            Line::WatermarkReply { from: 1, reply: bytes() },
            Line::WatermarksUnsupported(1),
        ]
        .map(|line| serde_json::to_value(line).expect("JSON"));
        let hex = serde_json::to_value(bytes()).expect("JSON");
        assert_eq!(query, serde_json::json!({ "hello": { "from": 1, "id": 7, "hello": hex } }));
        assert_eq!(reply, serde_json::json!({ "witnessed": { "from": 1, "testimony": hex } }));
        assert_eq!(unsupported, serde_json::json!({ "witness_unsupported": 1 }));
    }
}
