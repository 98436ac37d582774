//! Validates a block's payload or, since Gloas, its payload bid and the payload attestations for the previous slot.

use eth::containers::gloas::SignedExecutionPayloadBid;
use eth::{Address, Container, DomainType, Fork, Root, Slot, signing_root};

use super::super::super::builders::Builder;
use super::super::super::contents::{Content, Payload, PayloadContent, PayloadPlan, PayloadVotes};
use super::super::super::rejection::Rejection;
use super::super::super::tree::{Block, ExecutionBlock, Promised};
use super::super::ChainState;
use super::super::message::Claim;
use super::BlockChecks;

/// The payload-related data from a validated beacon block.
///
/// - `own`: the execution payload's block hash and number.
/// - `parent`: the same for the payload that it builds on.
/// - `promised`: the expected contents of the payload, which is published after the beacon block. `None` before Gloas.
/// - `positions`: the payload timeliness committee members whose votes on the previous slot's payload are in this block, by committee
///   position. Empty before Gloas.
pub(super) struct PayloadPart {
    pub(super) parent: ExecutionBlock,
    pub(super) own: ExecutionBlock,
    pub(super) promised: Option<Promised>,
    pub(super) positions: Vec<usize>,
}

impl ChainState {
    pub(super) fn check_payload(
        &self,
        slot: Slot,
        root: Root,
        content: &Content,
        checks: &BlockChecks,
        parent: &Block,
    ) -> Result<PayloadPart, Rejection> {
        let wrong = |what| Err(Rejection::WrongContent(what));
        let whole = match &content.payload {
            PayloadContent::Whole(whole) => whole,
            PayloadContent::Promised { bid, votes } => {
                let positions = self.check_payload_votes(slot, votes, checks, parent)?;
                return Ok(PayloadPart { positions, ..self.check_bid(slot, root, bid, parent)? });
            }
        };
        match () {
            () if whole.payload
                != self.payload_on(parent.execution, parent, slot, whole.payload.fee_recipient) =>
            {
                wrong("payload")
            }
            () if whole.block_hash != whole.computed_block_hash => wrong("payload's block hash"),
            () if !whole.blobs_belong => wrong("blobs or their commitments or proofs"),
            () => Ok(PayloadPart {
                parent: parent.execution,
                own: ExecutionBlock { hash: whole.block_hash, number: whole.payload.block_number },
                promised: None,
                positions: Vec::new(),
            }),
        }
    }

    /// Returns the execution payload that extends the execution block `built_on` in `slot`. Only the fee recipient can be chosen freely.
    /// Every other field has exactly one valid value.
    pub(in crate::state) fn payload_on(
        &self,
        built_on: ExecutionBlock,
        parent: &Block,
        slot: Slot,
        fee_recipient: Address,
    ) -> Payload {
        let since_genesis = slot.0.saturating_mul(self.spec.slot_duration_ms) / 1000;
        Payload {
            parent_hash: built_on.hash,
            fee_recipient,
            prev_randao: parent.randao_mix,
            block_number: built_on.number + 1,
            timestamp: self.spec.genesis.genesis_time.saturating_add(since_genesis),
        }
    }

    /// Validates a bid, like the spec's `process_execution_payload_bid`. The bid may build on the parent block's payload, if that has
    /// arrived. It may also skip that payload, and build on the same execution block as the parent did.
    fn check_bid(
        &self,
        slot: Slot,
        root: Root,
        bid: &SignedExecutionPayloadBid,
        parent: &Block,
    ) -> Result<PayloadPart, Rejection> {
        let full = parent.has_payload().then_some(parent.execution);
        let empty = parent.promised.is_some().then_some(parent.execution_parent);
        let built_on =
            full.into_iter().chain(empty).find(|block| block.hash == bid.message.parent_block_hash);
        let built_on = built_on.ok_or(Rejection::WrongContent("payload's parent"))?;
        let builder = Builder::with_index(bid.message.builder_index).filter(|_| self.scenario.builder);
        let payload = PayloadPlan {
            fork: self.fork_of(slot),
            slot,
            parent_root: parent.root,
            payload: self.payload_on(built_on, parent, slot, bid.message.fee_recipient),
            filling: self.filling(self.messages.built_by(slot, root).unwrap_or(0), builder.is_some()),
            builder,
        };
        let commitments = bid.message.blob_kzg_commitments.to_vec();
        if commitments.len() > self.scenario.blobs.max(1) {
            return Err(Rejection::WrongContent("number of blobs"));
        }
        if payload.bid(commitments.clone(), self.builder_domain(slot)) != *bid {
            return Err(Rejection::WrongContent("bid"));
        }
        Ok(PayloadPart {
            parent: built_on,
            own: ExecutionBlock { hash: bid.message.block_hash, number: payload.payload.block_number },
            promised: Some(Promised { payload, commitments, arrived_ns: None }),
            positions: Vec::new(),
        })
    }

    /// Returns the signing domain for builders in `slot`. A proposer also uses it to sign a self-built payload.
    pub(in crate::state) fn builder_domain(&self, slot: Slot) -> eth::Domain {
        self.spec.domain(DomainType::BeaconBuilder, self.spec.epoch_of(slot))
    }

    /// Validates a block's payload attestations (`process_payload_attestation`). Returns the committee positions that attested.
    fn check_payload_votes(
        &self,
        slot: Slot,
        votes: &[PayloadVotes],
        checks: &BlockChecks,
        parent: &Block,
    ) -> Result<Vec<usize>, Rejection> {
        let wrong = Err(Rejection::WrongContent("payload attestation"));
        let mut positions = Vec::new();
        for (position, vote) in votes.iter().enumerate() {
            let is_of_parent = vote.data.beacon_block_root == parent.root && vote.data.slot.0 + 1 == slot.0;
            if !is_of_parent || checks.payload_votes.get(position) != Some(&true) {
                return wrong;
            }
            positions.extend(&vote.positions);
        }
        Ok(positions)
    }

    /// Returns what is needed to verify each aggregated payload attestation in a block: the signature, the signers' public keys and the
    /// signing root.
    ///
    /// There is one entry per aggregate. The entry is `None` if the aggregate is malformed: its slot is before Gloas, it has no signers, or
    /// a signer is unknown.
    pub(super) fn payload_vote_claims(&self, content: &Content) -> Vec<Option<Claim>> {
        let PayloadContent::Promised { votes, .. } = &content.payload else { return Vec::new() };
        let claim = |votes: &PayloadVotes| {
            let slot = votes.data.slot;
            if self.fork_of(slot) < Fork::Gloas || votes.positions.is_empty() {
                return None;
            }
            let committee = self.schedule.payload_committee(slot);
            let member =
                |position: &usize| committee.get(*position).and_then(|member| self.key(*member).ok());
            let domain = self.spec.domain(DomainType::PtcAttester, self.spec.epoch_of(slot));
            Some(Claim {
                keys: votes.positions.iter().map(member).collect::<Option<_>>()?,
                root: signing_root(votes.data.root(), domain),
                signature: votes.signature,
            })
        };
        votes.iter().map(claim).collect()
    }
}
