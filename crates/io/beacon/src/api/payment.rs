//! A partial view of a beacon block, with just the fields that show who gets paid.

use eth::containers::gloas::SignedExecutionPayloadBid;
use eth::{Address, BuilderBid, Hash32, ValidatorIndex};
use serde::{Deserialize, Deserializer};

/// The payment details of a block on the chain: its proposer, and where its fees go.
#[derive(Clone, Debug, Deserialize)]
#[serde(try_from = "Signed")]
pub struct BlockPayment {
    pub proposer: ValidatorIndex,
    /// The part of the block that determines the proposer's payment. It holds the execution payload before Gloas, and the payload bid from
    /// Gloas on.
    #[serde(rename = "terms")]
    pub kind: PaymentKind,
}

/// The source of a block's payment to its proposer: the execution payload before Gloas, and the bid from Gloas on.
#[derive(Clone, Debug)]
pub enum PaymentKind {
    /// Before Gloas, the proposer is paid within the block's execution payload: through priority fees, or by a transaction from the
    /// builder.
    Payload(Payload),
    /// From Gloas on, the builder pays the proposer as promised in the block's bid. A block with a self-built payload has a bid too.
    Bid(Bid),
}

/// An execution payload, reduced to the fields that are needed to check payments.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct Payload {
    /// The address that receives the priority fees. A builder usually sets its own address.
    pub fee_recipient: Address,
    pub parent_hash: Hash32,
    pub block_hash: Hash32,
    /// The encoded transactions. A builder usually pays the proposer in the last one.
    #[serde(deserialize_with = "transactions")]
    pub transactions: Vec<Vec<u8>>,
    pub withdrawals: Vec<Withdrawal>,
}

#[derive(Clone, Debug, Deserialize)]
pub struct Withdrawal {
    pub address: Address,
    /// The amount withdrawn, in Gwei.
    #[serde(deserialize_with = "quoted")]
    pub amount: u64,
}

/// A Gloas execution payload bid, reduced to the fields that are needed to check payments.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct Bid {
    pub fee_recipient: Address,
    pub parent_block_hash: Hash32,
    pub block_hash: Hash32,
    /// The builder's index, or [`eth::containers::gloas::SELF_BUILD`] for a self-built payload.
    #[serde(deserialize_with = "quoted")]
    pub builder_index: u64,
    /// The amount that the beacon chain transfers from the builder's stake to the fee recipient, in Gwei.
    #[serde(deserialize_with = "quoted")]
    pub value: u64,
    /// The amount that the builder promises to pay on top of `value`, in Gwei. The chain does not enforce it.
    #[serde(default, deserialize_with = "eth::optional::or_zero")]
    pub execution_payment: u64,
    /// The data needed to verify who signed the bid. `None` for a self-built payload, or if the beacon node omitted a field of the bid.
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

/// Parses a signed execution payload bid. If only fields that do not affect the payment are missing, the bid is still returned. Its
/// `Bid::signed` field is then `None`, because verifying the signature needs every field.
fn read_bid(signed: &serde_json::Value) -> Option<Bid> {
    let bid = Bid::deserialize(signed.get("message")?).ok()?;
    let whole = SignedExecutionPayloadBid::deserialize(signed).ok();
    Some(Bid { signed: whole.and_then(|whole| whole.message.of_builder(whole.signature)), ..bid })
}

fn quoted<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
    // Every number of the Beacon API is read like an index.
    ValidatorIndex::deserialize(deserializer).map(|number| number.0)
}

fn transactions<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Vec<u8>>, D::Error> {
    let all = Vec::<String>::deserialize(deserializer)?.into_iter().map(const_hex::decode);
    all.collect::<Result<_, _>>().map_err(serde::de::Error::custom)
}
