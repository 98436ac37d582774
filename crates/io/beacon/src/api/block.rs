//! A partial view of a beacon block, with just the fields that show which duties were performed.

use eth::{
    Address, AttestationData, CommitteeIndex, Hash32, Root, SignatureBytes, SignedVoluntaryExit, Slot,
    ValidatorIndex,
};
use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer, Serialize};

/// A block from the Beacon API, of any fork since Electra, reduced to the fields that show which duties were performed.
#[derive(Debug, Deserialize)]
pub struct Block {
    message: Message,
}

impl Block {
    pub fn slot(&self) -> Slot {
        self.message.slot
    }

    /// Returns the block's post-state root. It identifies the block, because the state commits to the block.
    pub fn state_root(&self) -> Option<Root> {
        self.message.state_root
    }

    pub fn proposer(&self) -> ValidatorIndex {
        self.message.proposer_index
    }

    pub fn fee_recipient(&self) -> Address {
        match &self.message.body.payload {
            Payload::Inside { execution_payload, .. } => execution_payload.fee_recipient,
            Payload::Beside { signed_execution_payload_bid, .. } => {
                signed_execution_payload_bid.message.fee_recipient
            }
        }
    }

    pub fn blobs(&self) -> usize {
        match &self.message.body.payload {
            Payload::Inside { blob_kzg_commitments, .. } => blob_kzg_commitments.len(),
            Payload::Beside { signed_execution_payload_bid, .. } => {
                signed_execution_payload_bid.message.blob_kzg_commitments.len()
            }
        }
    }

    /// Returns the block's execution payload bid, or `None` before Gloas.
    pub fn bid(&self) -> Option<&Bid> {
        match &self.message.body.payload {
            Payload::Inside { .. } => None,
            Payload::Beside { signed_execution_payload_bid, .. } => {
                Some(&signed_execution_payload_bid.message)
            }
        }
    }

    /// Returns whether each member of the previous slot's payload committee attested, in committee order. Empty if the block has no payload
    /// attestations.
    pub fn payload_votes(&self) -> Vec<bool> {
        let Payload::Beside { payload_attestations, .. } = &self.message.body.payload else {
            return Vec::new();
        };
        let votes = payload_attestations.iter().map(|votes| bits(&votes.aggregation_bits));
        let either = |one: Vec<bool>, other: Vec<bool>| {
            one.into_iter().zip(other).map(|(one, other)| one || other).collect()
        };
        votes.reduce(either).unwrap_or_default()
    }

    pub fn exits(&self) -> impl Iterator<Item = ValidatorIndex> + '_ {
        self.message.body.voluntary_exits.iter().map(|exit| exit.message.validator_index)
    }

    /// Returns whether each sync committee member signed the parent block, in committee order.
    pub fn sync_bits(&self) -> Vec<bool> {
        bits(&self.message.body.sync_aggregate.sync_committee_bits)
    }

    pub fn attestations(&self) -> &[Attestation] {
        &self.message.body.attestations
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Committee {
    pub index: CommitteeIndex,
    pub slot: Slot,
    /// The committee's members, in the order of an attestation's aggregation bits.
    pub validators: Vec<ValidatorIndex>,
}

/// An aggregate attestation in a block. Its attesters may come from several committees.
#[derive(Debug, Deserialize)]
pub struct Attestation {
    data: AttestationData,
    signature: Signatures,
    #[serde(deserialize_with = "hex")]
    aggregation_bits: Vec<u8>,
    #[serde(deserialize_with = "hex")]
    committee_bits: Vec<u8>,
}

/// The signatures in a block's attestation.
#[derive(Debug, Deserialize)]
#[serde(untagged)]
pub enum Signatures {
    /// The attesters' aggregate, before Izar.
    Bls(SignatureBytes),
    /// One for each attester, ordered by validator index.
    Xmss(Vec<eth::izar::XmssSignature>),
}

impl Attestation {
    pub fn slot(&self) -> Slot {
        self.data.slot
    }

    pub fn data(&self) -> AttestationData {
        self.data
    }

    pub fn signature(&self) -> &Signatures {
        &self.signature
    }

    /// Returns the indices of the committees that the attestation covers, in ascending order.
    pub fn committees(&self) -> impl Iterator<Item = CommitteeIndex> {
        let bits = bits(&self.committee_bits).into_iter().enumerate();
        bits.filter(|(_, is_set)| *is_set).map(|(index, _)| CommitteeIndex(index as u64))
    }

    /// Returns the validators that attested, or `None` if one of the attestation's committees is missing from `known`.
    pub fn voters(&self, known: &[Committee]) -> Option<Vec<ValidatorIndex>> {
        let find = |index| known.iter().find(|known| (known.slot, known.index) == (self.slot(), index));
        let committees: Vec<&Committee> = self.committees().map(find).collect::<Option<_>>()?;
        let members = committees.into_iter().flat_map(|committee| &committee.validators);
        Some(members.zip(self.votes()).filter(|(_, voted)| *voted).map(|(voter, _)| *voter).collect())
    }

    /// Returns the number of aggregation bits, which is the total length of the attestation's committees.
    pub fn member_count(&self) -> u64 {
        let last = self.aggregation_bits.iter().rposition(|byte| *byte != 0);
        last.map_or(0, |last| 8 * last as u64 + u64::from(self.aggregation_bits[last].ilog2()))
    }

    pub fn has_vote(&self, position: u64) -> bool {
        position < self.member_count()
            && self.aggregation_bits[(position / 8) as usize] >> (position % 8) & 1 == 1
    }

    /// Returns the aggregation bits: whether each member attested, one committee after another.
    pub fn votes(&self) -> Vec<bool> {
        without_delimiter(bits(&self.aggregation_bits))
    }
}

#[derive(Debug, Deserialize)]
struct Message {
    slot: Slot,
    proposer_index: ValidatorIndex,
    #[serde(default, deserialize_with = "root_if_valid")]
    state_root: Option<Root>,
    body: Body,
}

#[derive(Debug, Deserialize)]
struct Body {
    attestations: Vec<Attestation>,
    /// Izar removes the next two, and the payload attestations.
    #[serde(default, deserialize_with = "eth::optional::or_default")]
    voluntary_exits: Vec<SignedVoluntaryExit>,
    #[serde(default, deserialize_with = "eth::optional::or_default")]
    sync_aggregate: SyncAggregate,
    #[serde(flatten)]
    payload: Payload,
}

/// The payload-related fields of a block body. Before Gloas, a block contains its execution payload, or the payload header if it is
/// blinded. From Gloas on, it contains a bid.
#[derive(Debug, Deserialize)]
#[serde(untagged)]
enum Payload {
    Beside {
        signed_execution_payload_bid: SignedBid,
        #[serde(default, deserialize_with = "eth::optional::or_default")]
        payload_attestations: Vec<PayloadVotes>,
    },
    Inside {
        #[serde(alias = "execution_payload_header")]
        execution_payload: ExecutionPayload,
        blob_kzg_commitments: Vec<IgnoredAny>,
    },
}

/// A Gloas execution payload bid, reduced to the fields that are needed to check duties.
#[derive(Debug, Deserialize)]
pub struct Bid {
    pub parent_block_hash: Hash32,
    pub block_hash: Hash32,
    fee_recipient: Address,
    blob_kzg_commitments: Vec<IgnoredAny>,
}

#[derive(Debug, Deserialize)]
struct SignedBid {
    message: Bid,
}

#[derive(Debug, Deserialize)]
struct PayloadVotes {
    #[serde(deserialize_with = "hex")]
    aggregation_bits: Vec<u8>,
}

#[derive(Debug, Default, Deserialize)]
struct SyncAggregate {
    #[serde(deserialize_with = "hex")]
    sync_committee_bits: Vec<u8>,
}

#[derive(Debug, Deserialize)]
struct ExecutionPayload {
    fee_recipient: Address,
}

/// Deserializes an optional state root, and treats a malformed one as `None`. That is safe because Phalanx uses these roots only as cache
/// keys.
pub(crate) fn root_if_valid<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Root>, D::Error> {
    Ok(Option::<String>::deserialize(deserializer)?.and_then(|text| text.parse().ok()))
}

fn hex<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u8>, D::Error> {
    let text = String::deserialize(deserializer)?;
    const_hex::decode(text).map_err(serde::de::Error::custom)
}

fn bits(bytes: &[u8]) -> Vec<bool> {
    bytes.iter().flat_map(|byte| (0..8).map(move |bit| byte >> bit & 1 == 1)).collect()
}

/// Strips the delimiter (the last set bit) and the padding after it from an SSZ bitlist.
fn without_delimiter(mut bits: Vec<bool>) -> Vec<bool> {
    let end = bits.iter().rposition(|bit| *bit).unwrap_or(0);
    bits.truncate(end);
    bits
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duties_are_read_from_json() {
        let signature = const_hex::encode_prefixed([7; 96]);
        let block = serde_json::json!({ "signature": "0x", "message": {
            "slot": "9", "proposer_index": "3", "state_root": "0x",
            "body": {
                "graffiti": "0x",
                "attestations": [{
                    "data": AttestationData { slot: Slot(8), ..AttestationData::default() },
                    "aggregation_bits": "0x2d", "committee_bits": "0x05", "signature": signature,
                }],
                "voluntary_exits": [
                    { "message": { "epoch": "1", "validator_index": "6" }, "signature": signature },
                ],
                "sync_aggregate": { "sync_committee_bits": "0x01000080", "sync_committee_signature": "0x" },
                "execution_payload": {
                    "fee_recipient": "0xabababababababababababababababababababab", "gas_used": "1",
                },
                "blob_kzg_commitments": ["0x01", "0x02"],
            },
        } });
        let block: Block = serde_json::from_value(block).expect("a block");
        assert_eq!((block.slot(), block.proposer()), (Slot(9), ValidatorIndex(3)));
        assert_eq!((block.blobs(), block.fee_recipient()), (2, Address([0xAB; 20])));
        assert_eq!(block.exits().collect::<Vec<_>>(), [ValidatorIndex(6)]);
        let signed = block.sync_bits().into_iter().enumerate().filter(|(_, signed)| *signed);
        assert_eq!(signed.map(|(position, _)| position).collect::<Vec<_>>(), [0, 31]);
        let [attestation] = block.attestations() else { panic!("one attestation") };
        assert_eq!(attestation.slot(), Slot(8));
        assert_eq!(attestation.committees().collect::<Vec<_>>(), [CommitteeIndex(0), CommitteeIndex(2)]);
        assert_eq!(attestation.votes(), [true, false, true, true, false]);
        assert!(block.bid().is_none() && block.payload_votes().is_empty());
    }

    #[test]
    fn a_block_of_gloas_promises_its_payload() {
        let bid = |recipient: &str| {
            serde_json::json!({ "signature": "0x", "message": {
                "parent_block_hash": const_hex::encode_prefixed([1; 32]),
                "block_hash": const_hex::encode_prefixed([2; 32]),
                "fee_recipient": recipient, "value": "0", "blob_kzg_commitments": ["0x01"],
            } })
        };
        let votes =
            |bits: &str| serde_json::json!({ "aggregation_bits": bits, "data": {}, "signature": "0x" });
        let block = serde_json::json!({ "signature": "0x", "message": {
            "slot": "17", "proposer_index": "3",
            "body": {
                "attestations": [], "voluntary_exits": [],
                "sync_aggregate": { "sync_committee_bits": "0x00000000" },
                "signed_execution_payload_bid": bid("0xabababababababababababababababababababab"),
                "payload_attestations": [votes("0x0100"), votes("0x0280")],
            },
        } });
        let block: Block = serde_json::from_value(block).expect("a block");
        assert_eq!((block.blobs(), block.fee_recipient()), (1, Address([0xAB; 20])));
        let bid = block.bid().expect("a bid");
        assert_eq!((bid.parent_block_hash, bid.block_hash), (Hash32([1; 32]), Hash32([2; 32])));
        let voted = block.payload_votes().into_iter().enumerate().filter(|(_, voted)| *voted);
        assert_eq!(voted.map(|(position, _)| position).collect::<Vec<_>>(), [0, 1, 15]);
    }
}
