//! The fields of a block that show whom it pays.

use eth::containers::gloas::SignedExecutionPayloadBid;
use eth::{Address, BuilderBid, Hash32, ValidatorIndex};
use serde::{Deserialize, Deserializer};

/// What a block of the chain says about its fees.
#[derive(Clone, Debug, Deserialize)]
#[serde(try_from = "Signed")]
pub struct BlockPayment {
    /// The validator that has proposed it.
    pub proposer: ValidatorIndex,
    /// Its payload, or the promise of one.
    #[serde(rename = "terms")]
    pub kind: PaymentKind,
}

/// How a block pays.
#[derive(Clone, Debug)]
pub enum PaymentKind {
    /// Before Gloas the block has its payload.
    Payload(Payload),
    /// From Gloas on it has a bid.
    Bid(Bid),
}

/// A payload, without the fields that pay nobody.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct Payload {
    /// Who gets the priority fees. A builder usually names itself.
    pub fee_recipient: Address,
    /// The payload before it.
    pub parent_hash: Hash32,
    /// Its own hash.
    pub block_hash: Hash32,
    /// Its transactions. A builder usually pays the proposer with the last one.
    #[serde(deserialize_with = "transactions")]
    pub transactions: Vec<Vec<u8>>,
    /// What the beacon chain pays out in it.
    pub withdrawals: Vec<Withdrawal>,
}

/// A payment from the beacon chain.
#[derive(Clone, Debug, Deserialize)]
pub struct Withdrawal {
    /// Who gets it.
    pub address: Address,
    /// In Gwei.
    #[serde(deserialize_with = "quoted")]
    pub amount: u64,
}

/// A bid, without the fields that pay nobody.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct Bid {
    /// Whom the builder pays.
    pub fee_recipient: Address,
    /// The payload that the block builds on.
    pub parent_block_hash: Hash32,
    /// The promised payload.
    pub block_hash: Hash32,
    /// The builder, or [`eth::containers::gloas::SELF_BUILD`].
    #[serde(deserialize_with = "quoted")]
    pub builder_index: u64,
    /// What the beacon chain takes from the builder's stake for the fee recipient, in Gwei.
    #[serde(deserialize_with = "quoted")]
    pub value: u64,
    /// What the builder has promised beyond that, in Gwei. The chain does not enforce it.
    #[serde(default, deserialize_with = "eth::optional::or_zero")]
    pub execution_payment: u64,
    /// What shows who has signed the bid. `None` for an own payload, or if the beacon node has left out a field of the bid.
    #[serde(skip)]
    pub signed: Option<BuilderBid>,
}

#[derive(Deserialize)]
struct Signed {
    message: Message,
}

#[derive(Deserialize)]
struct Message {
    proposer_index: ValidatorIndex,
    body: Body,
}

#[derive(Deserialize)]
struct Body {
    execution_payload: Option<Payload>,
    signed_execution_payload_bid: Option<serde_json::Value>,
}

impl TryFrom<Signed> for BlockPayment {
    type Error = &'static str;

    fn try_from(
        Signed { message: Message { proposer_index, body } }: Signed,
    ) -> Result<BlockPayment, &'static str> {
        let kind = match (body.signed_execution_payload_bid, body.execution_payload) {
            (Some(signed), _) => PaymentKind::Bid(read_bid(&signed).ok_or("the block's bid is malformed")?),
            (None, Some(payload)) => PaymentKind::Payload(payload),
            (None, None) => return Err("the block has neither a payload nor a bid"),
        };
        Ok(BlockPayment { proposer: proposer_index, kind })
    }
}

/// The signature covers every field of the bid, but the payment can be checked without the other fields.
fn read_bid(signed: &serde_json::Value) -> Option<Bid> {
    let bid = Bid::deserialize(signed.get("message")?).ok()?;
    let whole = SignedExecutionPayloadBid::deserialize(signed).ok();
    Some(Bid { signed: whole.and_then(|whole| whole.of_builder()), ..bid })
}

fn quoted<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
    // Every number of the Beacon API is read like an index.
    ValidatorIndex::deserialize(deserializer).map(|number| number.0)
}

fn transactions<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Vec<u8>>, D::Error> {
    let all = Vec::<String>::deserialize(deserializer)?.into_iter().map(const_hex::decode);
    all.collect::<Result<_, _>>().map_err(serde::de::Error::custom)
}
