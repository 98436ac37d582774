//! What a recording says, in JSON: a header, then a line for each input. Peers' messages and values are the wire's bytes,
//! blocks and aggregates are SSZ, in hexadecimal.
//!
//! These names and the Beacon API's are in files on many disks. They do not follow names in other crates, and every line
//! that a release ever wrote must still be read: what is new gets a default, what is gone stays readable.

use std::collections::{BTreeMap, BTreeSet};

use duty::beacon_nodes::{BeaconRules, Role};
use duty::{ClientQuery, Head, Protocol};
use eth::{
    Address, AggregatorQuery, AttestationData, AttesterDuty, BeaconCommitteeSelection, CommitteeIndex, Epoch,
    Genesis, PayloadAttestationMessage, PublicKeyBytes, Root, SignatureBytes, SignedBuilderRequestAuth,
    SignedProposerPreferences, SignedVoluntaryExit, SingleAttestation, Slot, SubcommitteeIndex,
    SyncCommitteeMessage, SyncCommitteeSelection, ValidatorIndex,
};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

/// The first line: the engine whose inputs follow.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Header {
    pub(super) format: u32,
    pub(super) version: String,
    pub(super) me: u8,
    pub(super) takes_builders: bool,
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(super) min_bid_gwei: u64,
    /// Whether the engine trusted its ledger at once: a file that begins while the node runs has an engine that has asked
    /// its peers already.
    #[serde(default)]
    pub(super) trusts_ledger: bool,
    /// The epochs of a doppelganger check that had not ended when the file began.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(super) doppelganger_epochs: u64,
    /// Whether that check follows a restore.
    #[serde(default, skip_serializing_if = "is_false")]
    pub(super) is_restored: bool,
    /// The newest protocol that the engine speaks. Recordings of releases before the fast protocol lack this field and the next.
    #[serde(default = "charon", skip_serializing_if = "is_charon", with = "ProtocolNames")]
    pub(super) protocol: Protocol,
    #[serde(default, skip_serializing_if = "is_false")]
    pub(super) needs_full_blocks: bool,
    /// Recordings of releases that took the first answer of any beacon node lack this field.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(super) beacon_nodes: BeaconNodes,
    /// When the engine started, nanoseconds since genesis.
    pub(super) began_ns: i64,
    /// The number of the first job after this line.
    pub(super) next_job: u64,
    pub(super) genesis: Genesis,
    pub(super) spec: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) cluster: Option<Cluster>,
    /// In place of `cluster` in format 2: the whole lock.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) lock: Option<Box<RawValue>>,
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

/// The engine's [`BeaconRules`].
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

/// What an engine has to know of its cluster.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Cluster {
    /// The nodes' public keys, by operator.
    pub(super) peers: Vec<Bytes>,
    pub(super) threshold: usize,
    /// With their fee recipients.
    pub(super) validators: Vec<(PublicKeyBytes, Address)>,
}

/// Each further line: an input, and when it came.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Entry {
    /// Nanoseconds since genesis.
    pub(super) at: i64,
    /// Inputs left out before this one.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(super) lost: u64,
    pub(super) input: Line,
}

fn is_zero<N: Default + PartialEq>(number: &N) -> bool {
    *number == N::default()
}

/// A byte string.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Bytes(#[serde(with = "const_hex")] pub(crate) Vec<u8>);

/// A duty: its slot, and the number of its kind.
pub(super) type DutyName = (Slot, u8);

/// A validator, its fee recipient, and the former ones with their last epochs.
pub(super) type Recipients = (PublicKeyBytes, Address, Vec<(Address, Epoch)>);

/// One input.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Line {
    Tick,
    Leave,
    FeeRecipients(Vec<Recipients>),
    Builders(cluster::builders::BuilderList),
    Brake {
        slashed: BTreeSet<ValidatorIndex>,
        acknowledged: BTreeSet<ValidatorIndex>,
    },
    SharesContradicted(bool),
    TakesBuilders(bool),
    DoubtedPeers(BTreeSet<u8>),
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
        /// The block with its payload, if the value has it blinded, and how many bytes of blobs and proofs are left out at its end.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        whole_block: Option<(Bytes, usize)>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        committed_by_parent: Option<eth::Hash32>,
    },
    /// An input from another beacon node than the first, a failed request that has named its beacon node, or a consensus message that
    /// another peer than its signer delivered.
    From {
        source: u8,
        input: Box<Line>,
    },
    Liveness {
        epoch: Epoch,
        live: Option<Vec<PublicKeyBytes>>,
    },
    WallTime(i64),
    FetchFailed(DutyName),
    /// A sync status that admits nothing.
    HeadSlot(Slot),
    /// Any other sync status.
    SyncStatus {
        head_slot: Slot,
        #[serde(default, skip_serializing_if = "is_false")]
        syncing: bool,
        #[serde(default, skip_serializing_if = "is_false")]
        no_execution: bool,
    },
    SyncStatusFailed,
    /// The letters of the consensus client and of the execution client.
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
        /// Set in place of `known` for an unverified block. Older recordings lack this field and the next.
        #[serde(default, skip_serializing_if = "is_false")]
        optimistic: bool,
        /// Whether a known block is of the duty's own slot.
        #[serde(default, skip_serializing_if = "is_false")]
        of_slot: bool,
        /// This and the next are those of [`duty::BlockPosition`].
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
    /// A consensus message in Charon's encoding, which has all values that it names.
    Consensus(Bytes),
    /// Any other consensus message: in the encoding of the fast protocol, and beside it the values that came with it.
    Vote {
        vote: Bytes,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        values: Vec<Bytes>,
    },
    /// A peer and its status. Each peer sends one every second, so the line has no names.
    Status(u8, Bytes),
    /// A peer and the report of its beacon nodes.
    BeaconReport(u8, Bytes),
    /// Any other message of the fast protocol.
    Message {
        from: u8,
        message: Bytes,
    },
    Partials {
        from: u8,
        set: Bytes,
        /// Since format 3: what stands for each signature, in the order of the validators' keys. The set is then as the
        /// first peer would send it, with zeros for signatures: so it is the same for all peers, and packed once.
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
        /// Older recordings lack this field and the next, and have the doubt added to `ahead_ns`.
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

/// A watermark: source and target epochs of an attestation, slot of a block.
pub(super) type Mark = (Option<(Epoch, Epoch)>, Option<Slot>);

/// What the ledger granted; the rest of the request it refused.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Granted(pub(crate) Vec<PublicKeyBytes>);

/// The duties of an epoch.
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
    /// Kinds of duties, by their numbers.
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
    /// Not in older recordings, whose engine took every head for verified.
    #[serde(rename = "optimistic", default, skip_serializing_if = "is_false")]
    is_optimistic: bool,
}

/// The fields have names, but older recordings have them in this order without.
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

/// A submission.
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
