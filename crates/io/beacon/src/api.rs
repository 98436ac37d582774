//! The parts of the Beacon API that client and server share: header names, limits, JSON envelopes, error bodies.
//!
//! Source: the Beacon API definitions (ethereum/beacon-APIs), `beacon-node-oapi.yaml` and the files it names.

pub mod block;
mod media;
pub mod payment;
mod validator;

pub(crate) use media::{MediaType, negotiate};
pub use validator::{Details, Validator, ValidatorStatus};
pub(crate) use validator::{StakeEntry, ValidatorEntry};

use eth::{Address, Fork, Root, Slot, ValidatorIndex};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The header that gives the fork of the body, in lower case, such as `fulu`.
pub const CONSENSUS_VERSION: &str = "eth-consensus-version";
/// The header that says whether a produced block is blinded: `true` or `false`.
pub const PAYLOAD_BLINDED: &str = "eth-execution-payload-blinded";
/// The header that says who built a produced block's payload: `engine` or `builder`. Only Lodestar uses it.
pub(crate) const PAYLOAD_SOURCE: &str = "eth-execution-payload-source";
/// The header that says whether a produced Gloas block comes with its payload: `true` or `false`.
pub(crate) const PAYLOAD_INCLUDED: &str = "eth-execution-payload-included";
/// The header that says whether a submitted payload comes with its blobs: `true` or `false`.
pub const BLOBS_INCLUDED: &str = "eth-blob-data-included";
/// The HTTP header that gives the URL of a Gloas block's builder. A beacon node sets the header when it returns an unsigned block. This
/// node repeats the header when it submits the signed block.
pub(crate) const BUILDER_URL: &str = "eth-builder-url";
/// The header with the execution payload's value, in Wei, as a decimal number.
pub const PAYLOAD_VALUE: &str = "eth-execution-payload-value";
/// The header with the proposer's consensus layer reward, in Wei, as a decimal number.
pub const BLOCK_VALUE: &str = "eth-consensus-block-value";

/// The maximum body size for a single small item, such as an exit, in bytes.
pub(crate) const ITEM_BODY_MAX: usize = 4 << 10;
/// The maximum body size for a submitted list (attestations, validator ids), in bytes. The largest lists are a whole epoch's selection
/// proofs: 280 bytes of JSON per validator, or 2.8 MB for ten thousand.
pub const LIST_BODY_MAX: usize = 8 << 20;
pub const LIST_ITEMS_MAX: usize = 1 << 16;
/// The maximum body size for a block with its blobs, in JSON or SSZ.
///
/// JSON takes two characters per byte. A block is at most 10 MiB (the network's `MAX_PAYLOAD_SIZE`), or 20 MiB as JSON. A Fulu blob is
/// 131,072 bytes plus 128 proofs of 48 bytes, or 275 kB as JSON. Today's schedule allows 21 blobs (5.5 MiB). This limit allows 72 (18.9
/// MiB), which is Fulu's design goal (EIP-7594).
pub const BLOCK_BODY_MAX: usize = 40 << 20;

/// The Beacon API's plain response envelope: `{"data": …}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Data<T> {
    pub data: T,
}

/// The Beacon API's response envelope for data whose format depends on the fork.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Versioned<T> {
    pub version: Fork,
    pub data: T,
}

/// The Beacon API's response envelope for duties. The duties are valid as long as the dependent root does not change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Dependent<T> {
    /// The block the duties were computed from.
    pub dependent_root: Root,
    /// Whether the beacon node has not yet verified the execution payload of its head.
    #[serde(default, deserialize_with = "eth::optional::or_default")]
    pub execution_optimistic: bool,
    pub data: T,
}

/// The body of a Beacon API error response. `failures` is present only if the request submitted a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErrorBody {
    /// The HTTP status code, repeated in the body.
    pub code: u16,
    #[serde(default, deserialize_with = "eth::optional::or_default")]
    pub message: String,
    #[serde(default, deserialize_with = "eth::optional::or_default", skip_serializing_if = "Vec::is_empty")]
    pub failures: Vec<IndexedFailure>,
}

/// Why one item of a submitted list was refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IndexedFailure {
    /// The item's zero-based index in the submitted list.
    #[serde(deserialize_with = "number_or_text")]
    pub index: usize,
    #[serde(default, deserialize_with = "eth::optional::or_default")]
    pub message: String,
}

/// A beacon node's sync status, as returned by `GET /eth/v1/node/syncing`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Syncing {
    pub head_slot: Slot,
    pub sync_distance: Slot,
    /// Whether the node is syncing, in which case its responses are outdated.
    pub is_syncing: bool,
    /// Whether the execution payload of the head is not yet verified.
    #[serde(default, deserialize_with = "eth::optional::or_default")]
    pub is_optimistic: bool,
    #[serde(default, deserialize_with = "eth::optional::or_default")]
    pub el_offline: bool,
}

/// A beacon node's peer counts, as returned by `GET /eth/v1/node/peer_count`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerCount {
    #[serde(with = "eth::quoted_u64")]
    pub connected: u64,
    #[serde(
        default,
        serialize_with = "eth::quoted_u64::serialize",
        deserialize_with = "eth::optional::or_zero"
    )]
    pub connecting: u64,
    /// The number of known peers that are not connected.
    #[serde(
        default,
        serialize_with = "eth::quoted_u64::serialize",
        deserialize_with = "eth::optional::or_zero"
    )]
    pub disconnected: u64,
    #[serde(
        default,
        serialize_with = "eth::quoted_u64::serialize",
        deserialize_with = "eth::optional::or_zero"
    )]
    pub disconnecting: u64,
}

/// One entry of `POST /eth/v1/validator/prepare_beacon_proposer`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProposerPreparation {
    pub validator_index: ValidatorIndex,
    pub fee_recipient: Address,
}

/// How strictly a beacon node validates a block before broadcasting it. The variants go from weakest to strictest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum BroadcastValidation {
    /// Only the lightweight gossip checks.
    Gossip,
    /// All consensus checks, except for validating the execution payload's transactions.
    Consensus,
    /// The consensus checks, plus a check that the proposer has not signed another block.
    ConsensusAndEquivocation,
}

impl BroadcastValidation {
    pub fn name(self) -> &'static str {
        match self {
            BroadcastValidation::Gossip => "gossip",
            BroadcastValidation::Consensus => "consensus",
            BroadcastValidation::ConsensusAndEquivocation => "consensus_and_equivocation",
        }
    }

    /// Parses a `broadcast_validation` value. An unknown value is not an error, because that would cost the block. It selects the strictest
    /// level instead.
    pub fn of_name(name: &str) -> BroadcastValidation {
        let known = [BroadcastValidation::Gossip, BroadcastValidation::Consensus];
        let known = known.into_iter().find(|level| level.name() == name);
        known.unwrap_or(BroadcastValidation::ConsensusAndEquivocation)
    }
}

/// A block's root, slot and parent, taken from its header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlockSummary {
    /// Hash tree root of the block.
    pub root: Root,
    pub slot: Slot,
    pub parent_root: Root,
    /// Whether the block's execution payload has not been verified yet.
    pub execution_optimistic: bool,
}

/// The data of a `head` event. A `head_v2` event has the same roots under different field names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeadEvent {
    pub slot: Slot,
    pub block: Root,
    /// Whether the new head is the first block of its epoch.
    #[serde(default, deserialize_with = "eth::optional::or_default")]
    pub epoch_transition: bool,
    /// The root of the block that determines the attester duties of the head's epoch. If the head is in epoch 10, this is the last block
    /// before epoch 9. The duties stay valid as long as this root does not change.
    #[serde(default, deserialize_with = "eth::optional::or_default")]
    pub previous_duty_dependent_root: Root,
    /// Attester duties of the next epoch, and proposer duties of the head's epoch, are valid as long as this root does
    /// not change.
    #[serde(default, deserialize_with = "eth::optional::or_default")]
    pub current_duty_dependent_root: Root,
    /// Whether the head's execution payload has not been verified yet.
    #[serde(default, deserialize_with = "eth::optional::or_default")]
    pub execution_optimistic: bool,
}

#[derive(Deserialize)]
struct HeadEventV2 {
    slot: Slot,
    block: Root,
    #[serde(default, deserialize_with = "eth::optional::or_default")]
    epoch_transition: bool,
    #[serde(default, deserialize_with = "eth::optional::or_default")]
    current_epoch_dependent_root: Root,
    #[serde(default, deserialize_with = "eth::optional::or_default")]
    next_epoch_dependent_root: Root,
    #[serde(default, deserialize_with = "eth::optional::or_default")]
    execution_optimistic: bool,
}

impl From<HeadEventV2> for HeadEvent {
    fn from(event: HeadEventV2) -> HeadEvent {
        HeadEvent {
            slot: event.slot,
            block: event.block,
            epoch_transition: event.epoch_transition,
            previous_duty_dependent_root: event.current_epoch_dependent_root,
            current_duty_dependent_root: event.next_epoch_dependent_root,
            execution_optimistic: event.execution_optimistic,
        }
    }
}

impl HeadEvent {
    /// The event topics that announce a new head. Beacon nodes support one or both of them; `head` is deprecated.
    pub const TOPICS: [&str; 2] = ["head_v2", "head"];

    /// Parses the data of a `head` or `head_v2` event.
    ///
    /// # Errors
    /// The data does not match the Beacon API's definition.
    pub fn read(topic: &str, data: &str) -> Result<HeadEvent, serde_json::Error> {
        if topic == "head_v2" {
            return serde_json::from_str::<Data<HeadEventV2>>(data).map(|event| event.data.into());
        }
        serde_json::from_str(data)
    }

    /// Whether a head event's data says that the head's payload is present. Only `head_v2` events report this, so other data yields `None`.
    pub fn has_payload(data: &str) -> Option<bool> {
        let event: Value = serde_json::from_str(data).ok()?;
        match event["data"]["payload_status"].as_str()? {
            "full" => Some(true),
            "empty" => Some(false),
            _ => None,
        }
    }
}

/// Whether an error message means that the beacon node already has the submitted object, or an aggregate with more attesters. Several nodes
/// of a cluster submit the same object, so this counts as success.
///
/// The message is searched for known phrases, ignoring case and everything but letters. The phrases come from beacon nodes
/// (`PriorAttestationKnown`, `BLOCK_ERROR_ALREADY_KNOWN`, `AttestationSupersetKnown`, `duplicate block`) and from the specification's
/// gossip rules (`already seen`, `not the first valid`).
pub(crate) fn is_already_known(message: &str) -> bool {
    if may_be_importing(message) {
        return false;
    }
    const KNOWN: [&str; 9] = [
        "alreadyknown",
        "alreadyseen",
        "alreadybeenseen",
        "notthefirstvalid",
        "priorattestationknown",
        "supersetknown",
        "committeemessageknown",
        "duplicateblock",
        "exiterroralreadyexists",
    ];
    let letters = letters(message);
    KNOWN.iter().any(|known| letters.contains(known))
}

impl IndexedFailure {
    /// Whether the beacon node's rejection of this item is permanent. Other rejections may clear, for example once the beacon node receives
    /// the attested block, or its clock reaches the attestation's slot.
    pub fn is_final(&self) -> bool {
        let letters = letters(&self.message);
        ["signature", "pastslot"].iter().any(|words| letters.contains(words))
    }
}

/// Whether a beacon node's error message suggests that it is already importing the submitted block from the network.
///
/// A match does not prove that the beacon node has this block, because each matched message has other causes too:
///
/// - Lodestar's `REPEAT_PROPOSAL` is also returned for a conflicting block.
/// - Lodestar's `duplicate column index` is returned as soon as one data column has arrived.
/// - `already delivered`, from Flashbots' relay, is returned for the later of two simultaneous requests, but also for a conflicting block.
/// - `not the first valid block` and `already seen sidecar` come from rules in the specification that do not compare block roots.
pub(crate) fn may_be_importing(message: &str) -> bool {
    const REPEATED: [&str; 6] = [
        "repeatproposal",
        "duplicatecolumnindex",
        "alreadydelivered",
        "notthefirstvalidblock",
        "alreadyseensidecar",
        "alreadyseenblobsidecar",
    ];
    let letters = letters(message);
    REPEATED.iter().any(|words| letters.contains(words))
}

pub(crate) fn is_already_exited(message: &str) -> bool {
    const EXITED: [&str; 4] =
        ["alreadyexited", "alreadyinitiatedexit", "alreadysubmittedanexit", "exitinitiated"];
    let letters = letters(message);
    EXITED.iter().any(|exited| letters.contains(exited))
}

fn letters(message: &str) -> String {
    message.chars().filter(char::is_ascii_alphabetic).map(|letter| letter.to_ascii_lowercase()).collect()
}

/// Deserializes a list index from a number or a string, because some beacon nodes send it as a string.
fn number_or_text<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<usize, D::Error> {
    use serde::de::Error;
    match Value::deserialize(deserializer)? {
        Value::Number(number) => number.as_u64().map(|number| number as usize),
        Value::String(text) => text.parse().ok(),
        _ => None,
    }
    .ok_or_else(|| D::Error::custom("expected a list position"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn already_known_is_recognised_in_the_words_of_every_client() {
        for message in [
            "Verification: PriorAttestationKnown { validator_index: ValidatorIndex(3) }",
            "ATTESTATION_ERROR_ATTESTATION_ALREADY_KNOWN",
            "BLOCK_ERROR_ALREADY_KNOWN",
            "block is already known",
            "Verification: AttestationSupersetKnown(0x12)",
            "AggregatorAlreadyKnown(17)",
            "ATTESTATION_ERROR_ATTESTERS_ALREADY_KNOWN",
            "PriorSyncCommitteeMessageKnown { validator_index: 3 }",
            "SYNC_COMMITTEE_MESSAGE_KNOWN",
            "SyncContributionSupersetKnown(0x12)",
            "VOLUNTARY_EXIT_ERROR_ALREADY_EXISTS",
        ] {
            assert!(is_already_known(message), "{message}");
        }
        for message in ["invalid signature", "attester slashed already", "known bad block", "already exited"]
        {
            assert!(!is_already_known(message), "{message}");
        }
    }

    #[test]
    fn a_duplicate_is_recognised_in_each_wording_of_the_specification() {
        for message in [
            "already seen aggregate for this data",
            "already seen aggregate for this epoch and aggregator",
            "already seen attestation for this epoch and validator",
            "already seen contribution for this data",
            "already seen contribution from this aggregator",
            "already seen envelope for this block root from this builder",
            "already seen message from this validator for this slot and subnet",
            "already seen payload attestation from this validator",
            "already seen preferences for this dependent root and proposal slot",
            "already seen voluntary exit for this validator",
        ] {
            assert!(is_already_known(message), "{message}");
        }
        for message in ["dependent block has not been seen", "proposal slot has already started"] {
            assert!(!is_already_known(message) && !may_be_importing(message), "{message}");
        }
        assert!(is_already_exited("validator has already initiated exit"));
    }

    #[test]
    fn a_wording_that_also_fits_a_conflicting_block_is_no_success_by_itself() {
        for message in [
            "block is not the first valid block for this slot and proposer",
            "already seen sidecar for this block root and index",
            "already seen sidecar from this proposer for this slot and index",
            "already seen blob sidecar from this proposer for this slot and index",
        ] {
            assert!(may_be_importing(message) && !is_already_known(message), "{message}");
        }
    }

    #[test]
    fn only_a_known_payload_status_reports_the_heads_payload() {
        let has_payload =
            |status| HeadEvent::has_payload(&format!(r#"{{"data":{{"payload_status":"{status}"}}}}"#));
        assert_eq!(["full", "empty", "pending"].map(has_payload), [Some(true), Some(false), None]);
        assert_eq!([r#"{"slot":"1"}"#, "[]", ""].map(HeadEvent::has_payload), [None; 3]);
    }

    #[test]
    fn an_earlier_exit_is_recognised_in_the_words_of_every_client() {
        for message in [
            "VOLUNTARY_EXIT_ERROR_ALREADY_EXITED",
            "Invalid exit: AlreadyInitiatedExit(7)",
            "validator with index 7 has already submitted an exit, which will take place at epoch: 9",
        ] {
            assert!(is_already_exited(message), "{message}");
        }
        for message in ["VOLUNTARY_EXIT_ERROR_EARLY_EPOCH", "invalid signature", "TooYoungToExit"] {
            assert!(!is_already_exited(message), "{message}");
        }
    }

    #[test]
    fn both_head_events_decode_to_the_same() {
        let root = |byte: u8| Root([byte; 32]);
        let head = format!(
            r#"{{"slot":"10","block":"{}","state":"{}","epoch_transition":false,"previous_duty_dependent_root":"{}","current_duty_dependent_root":"{}","execution_optimistic":false}}"#,
            root(1),
            root(2),
            root(3),
            root(4)
        );
        let head_v2 = format!(
            r#"{{"version":"gloas","data":{{"slot":"10","block":"{}","state":"{}","payload_status":"empty","epoch_transition":false,"current_epoch_dependent_root":"{}","next_epoch_dependent_root":"{}","execution_optimistic":false}}}}"#,
            root(1),
            root(2),
            root(3),
            root(4)
        );
        let event = HeadEvent::read("head", &head).expect("an event");
        assert_eq!(event.previous_duty_dependent_root, root(3));
        assert_eq!(event.current_duty_dependent_root, root(4));
        assert_eq!(HeadEvent::read("head_v2", &head_v2).expect("an event"), event);
    }

    #[test]
    fn an_optional_field_may_be_absent_or_null() {
        fn both<T: serde::de::DeserializeOwned + PartialEq + std::fmt::Debug>(
            mut json: Value,
            optional: &[&str],
        ) {
            let absent: T = serde_json::from_value(json.clone()).expect("the fields may be absent");
            optional.iter().for_each(|field| json[field] = Value::Null);
            assert_eq!(serde_json::from_value::<T>(json).expect("the fields may be null"), absent);
        }
        use serde_json::json;
        both::<Dependent<u8>>(json!({ "dependent_root": Root::ZERO, "data": 1 }), &["execution_optimistic"]);
        both::<ErrorBody>(json!({ "code": 400 }), &["message", "failures"]);
        both::<IndexedFailure>(json!({ "index": 0 }), &["message"]);
        let syncing = json!({ "head_slot": "1", "sync_distance": "0", "is_syncing": false });
        both::<Syncing>(syncing, &["is_optimistic", "el_offline"]);
        both::<PeerCount>(json!({ "connected": "3" }), &["connecting", "disconnected", "disconnecting"]);
        let roots = ["previous_duty_dependent_root", "current_duty_dependent_root"];
        let flags = ["epoch_transition", "execution_optimistic"];
        both::<HeadEvent>(json!({ "slot": "1", "block": Root::ZERO }), &[roots, flags].concat());
    }

    #[test]
    fn failures_are_read_with_numbers_and_with_text() {
        let body = r#"{"code":400,"message":"some failed","failures":[{"index":1,"message":"a"},{"index":"2","message":"b"}]}"#;
        let read: ErrorBody = serde_json::from_str(body).expect("both spellings of a position");
        assert_eq!(read.failures.iter().map(|failure| failure.index).collect::<Vec<_>>(), [1, 2]);
    }
}
