//! Builds execution payloads from Gloas on, when they are published separately from their blocks.
//!
//! Mock payloads are deterministic: the parent, the fee recipient and the builder determine everything else. So the mock chain validates a
//! submitted payload by rebuilding it and comparing the two.

use eth::collection::{ProgressiveBytes, ProgressiveList};
use eth::containers::gloas::{
    self, ExecutionPayload, ExecutionPayloadBid, SELF_BUILD, SignedExecutionPayloadBid,
};
use eth::containers::{heze, izar};
use eth::{
    Container, Domain, Fork, Hash32, KzgCommitment, PayloadEnvelope, Root, SignatureBytes, Slot, signing_root,
};

use super::Payload;
use super::blobs::noise;
use super::transfer::Transfer;
use crate::builders::Builder;
use crate::constants::{BASE_FEE_PER_GAS_WEI, GAS_LIMIT};

/// The transaction in a builder's payload. It is never executed.
const TRANSACTION: &[u8] = b"a transaction that only its builder knows";

/// The parameters for a payload's filler content (transactions and extra data), in any fork.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Filling {
    /// The number of the beacon node that built the payload. It makes payloads differ, as they always do between real beacon nodes.
    pub(crate) node: u8,
    /// The total size of the payload's filler transactions, in KiB.
    pub(crate) kib: usize,
}

impl Filling {
    pub(super) fn extra_data(self) -> Vec<u8> {
        if self.node == 0 { Vec::new() } else { vec![self.node] }
    }

    /// Generates the payload's filler transactions of 1 KiB each. If `by_builder` is true, appends a fixed dummy transaction that stands in
    /// for the builder's private order flow.
    pub(super) fn transactions(
        self,
        payload: &Payload,
        by_builder: bool,
    ) -> impl Iterator<Item = Vec<u8>> + use<> {
        let seed = (payload.block_number << 8 | u64::from(self.node)) << 16;
        let public = (1..=self.kib as u64).map(move |number| noise(seed | number, 1024));
        public.chain(by_builder.then(|| TRANSACTION.to_vec()))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PayloadPlan {
    pub(crate) fork: Fork,
    pub(crate) slot: Slot,
    pub(crate) parent_root: Root,
    pub(crate) payload: Payload,
    pub(crate) filling: Filling,
    /// The payload's builder, or `None` if the proposer's beacon node builds the payload.
    pub(crate) builder: Option<Builder>,
}

impl PayloadPlan {
    /// Returns the bid that commits the block to this payload. For a builder's payload, the bid is signed with that builder's key. For a
    /// self-built payload, the signature is the point at infinity.
    pub(crate) fn bid(&self, commitments: Vec<KzgCommitment>, domain: Domain) -> SignedExecutionPayloadBid {
        let payload = self.payload();
        let message = ExecutionPayloadBid {
            parent_block_hash: payload.parent_hash,
            parent_block_root: self.parent_root,
            block_hash: payload.block_hash,
            prev_randao: payload.prev_randao,
            fee_recipient: payload.fee_recipient,
            gas_limit: payload.gas_limit,
            builder_index: self.builder_index(),
            slot: self.slot,
            value: self.builder.map_or(0, |builder| builder.value_gwei(self.slot)),
            execution_payment: self.builder.map_or(0, |builder| builder.promised_gwei(self.slot)),
            blob_kzg_commitments: commitments.into(),
            execution_requests_root: match self.fork {
                Fork::Gloas => gloas::ExecutionRequests::default().root(),
                Fork::Heze => heze::ExecutionRequests::default().root(),
                _ => izar::ExecutionRequests::default().root(),
            },
        };
        let signature = if let Some(builder) = self.builder {
            let root = signing_root(message.root(), domain);
            SignatureBytes(builder.secret().sign(root.as_bytes()).to_bytes())
        } else {
            SignatureBytes::INFINITY
        };
        SignedExecutionPayloadBid { message, signature }
    }

    pub(crate) fn envelope(&self, block_root: Root) -> PayloadEnvelope {
        let envelope = self.gloas_envelope(block_root);
        match self.fork {
            Fork::Gloas => PayloadEnvelope::Gloas(envelope),
            Fork::Heze => PayloadEnvelope::Heze(envelope.upgrade()),
            _ => PayloadEnvelope::Izar(izar_envelope(envelope)),
        }
    }

    pub(super) fn gloas_envelope(&self, block_root: Root) -> gloas::ExecutionPayloadEnvelope {
        gloas::ExecutionPayloadEnvelope {
            payload: self.payload(),
            execution_requests: Default::default(),
            builder_index: self.builder_index(),
            beacon_block_root: block_root,
            parent_beacon_block_root: self.parent_root,
        }
    }

    /// Returns the transfer with which the builder pays the proposer, if there is one. It is the payload's last transaction.
    pub(crate) fn transfer(&self) -> Option<Transfer> {
        let gwei = self.builder?.transferred_gwei(self.slot)?;
        Some(Transfer { nonce: self.slot.0, to: self.payload.fee_recipient, gwei })
    }

    fn builder_index(&self) -> u64 {
        self.builder.map_or(SELF_BUILD, Builder::index)
    }

    fn payload(&self) -> ExecutionPayload {
        let transactions = self.filling.transactions(&self.payload, self.builder.is_some());
        let transactions = transactions.chain(self.transfer().map(Transfer::to_bytes));
        let transactions: Vec<ProgressiveBytes> =
            transactions.map(|bytes| bytes.try_into().expect("it is short")).collect();
        let mut payload = ExecutionPayload {
            parent_hash: self.payload.parent_hash,
            fee_recipient: self.payload.fee_recipient,
            prev_randao: self.payload.prev_randao,
            block_number: self.payload.block_number,
            gas_limit: GAS_LIMIT,
            timestamp: self.payload.timestamp,
            extra_data: self.filling.extra_data().try_into().expect("it is short"),
            base_fee_per_gas: BASE_FEE_PER_GAS_WEI.into(),
            transactions: ProgressiveList::from(transactions),
            slot_number: self.slot.0,
            ..Default::default()
        };
        // There is no execution layer. The block hash is the root of the payload without its hash.
        payload.block_hash = Hash32(payload.root().0);
        payload
    }
}

pub(super) fn izar_envelope(envelope: gloas::ExecutionPayloadEnvelope) -> izar::ExecutionPayloadEnvelope {
    envelope.upgrade::<heze::ExecutionRequests>().upgrade()
}
