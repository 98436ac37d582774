//! A node that decides at once and remembers what it was given.

use std::sync::Arc;
use std::time::Duration;

use beacon::server::{ApiError, Backend, ProposalRequest};
use eth::containers::gloas::SELF_BUILD;
use eth::containers::minimal::{fulu, gloas};
use eth::{
    AggregatorQuery, Attestation, AttestationData, BeaconCommitteeSelection, CommitteeIndex, Container as _,
    Epoch, Fork, Genesis, OwnPayload, PayloadAttestationData, PayloadAttestationMessage, PayloadSignature,
    Preset, Proposal, Root, SignedAggregateAndProof, SignedContributionAndProof, SignedProposal,
    SignedProposerPreferences, SignedVoluntaryExit, SingleAttestation, Slot, Spec, SubcommitteeIndex,
    SyncCommitteeContribution, SyncCommitteeMessage, SyncCommitteeSelection, ValidatorIndex, Version,
};
use futures::future::BoxFuture;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;

pub(crate) fn spec(fork: Fork) -> Spec {
    let genesis = Genesis {
        genesis_time: 0,
        genesis_validators_root: Root::ZERO,
        genesis_fork_version: Version([0, 0, 0, 1]),
    };
    Spec::local(Preset::Minimal, genesis, 6_000, fork)
}

/// A clock that stands until it is set.
#[derive(Clone, Debug)]
pub(crate) struct TestClock(Arc<watch::Sender<i64>>);

impl TestClock {
    pub(crate) fn new(now_ns: i64) -> TestClock {
        TestClock(Arc::new(watch::Sender::new(now_ns)))
    }

    pub(crate) fn set(&self, now_ns: i64) {
        self.0.send_replace(now_ns);
    }
}

impl validator_client::Clock for TestClock {
    fn now_ns(&self) -> i64 {
        *self.0.borrow()
    }

    fn until(&self, time_ns: i64) -> BoxFuture<'_, ()> {
        Box::pin(async move { drop(self.0.subscribe().wait_for(|now| *now >= time_ns).await) })
    }
}

#[derive(Debug, Default)]
pub(crate) struct Seen {
    pub(crate) attestations: Vec<SingleAttestation>,
    /// Whether the node never says what to attest to.
    pub(crate) is_undecided: bool,
    published: usize,
    /// The slots of the attester selection proofs that the mock node received for combining.
    pub(crate) selections: Vec<Slot>,
    pub(crate) aggregated: Vec<CommitteeIndex>,
    /// The slots of the sync committee selection proofs that the mock node received for combining.
    pub(crate) sync_selections: Vec<Slot>,
    /// Whether too few peers have sent their selection proofs.
    pub(crate) lacks_sync_selections: bool,
    /// Each with the number of attestations that were published before.
    pub(crate) sync_messages: Vec<(ValidatorIndex, usize)>,
    pub(crate) sync_blocks: Vec<Root>,
    pub(crate) contributions: usize,
    /// The head that the mock node returns. `is_optimistic` sets whether that head is optimistic.
    pub(crate) head: Root,
    pub(crate) is_optimistic: bool,
    pub(crate) head_queries: usize,
    /// The head that the cluster's sync committee members sign in place of the local one.
    pub(crate) cluster_head: Option<Root>,
    /// The slot and local head of each request for the head that the sync committee members sign.
    pub(crate) local_heads: Vec<(Slot, Root)>,
    pub(crate) contributed_blocks: Vec<Root>,
    pub(crate) reveals: Vec<Slot>,
    pub(crate) blocks: Vec<ValidatorIndex>,
    pub(crate) is_gloas: bool,
    /// Whether a node has blinded the block, and holds its payload.
    pub(crate) blinds: bool,
    /// The decided payload, which is not handed out with its block.
    payload: Option<OwnPayload>,
    pub(crate) payloads: Vec<PayloadSignature>,
    pub(crate) payload_votes: Vec<PayloadAttestationMessage>,
    pub(crate) preferences: Vec<SignedProposerPreferences>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct FakeNode(Arc<Mutex<Seen>>);

impl FakeNode {
    pub(crate) fn seen(&self) -> MutexGuard<'_, Seen> {
        self.0.lock()
    }
}

fn none<T>() -> Result<T, ApiError> {
    Err(ApiError::not_found("there is none"))
}

impl validator_client::Node for FakeNode {
    async fn head(&self) -> Result<Root, ApiError> {
        let mut seen = self.seen();
        seen.head_queries += 1;
        if seen.is_optimistic { Err(validator_client::optimistic_head()) } else { Ok(seen.head) }
    }

    async fn sync_head(&self, slot: Slot, local: Root) -> Root {
        let mut seen = self.seen();
        seen.local_heads.push((slot, local));
        seen.cluster_head.unwrap_or(local)
    }

    async fn attestations_published(&self, _: Slot) {
        // Peers take longer than signing.
        tokio::time::sleep(Duration::from_millis(10)).await;
        let seen = &mut *self.seen();
        seen.published = seen.attestations.len();
    }
}

impl Backend for FakeNode {
    async fn attestation_data(&self, slot: Slot, _: CommitteeIndex) -> Result<AttestationData, ApiError> {
        // A decision takes longer than signing.
        tokio::time::sleep(Duration::from_millis(20)).await;
        if self.seen().is_undecided {
            return std::future::pending().await;
        }
        let mut data = AttestationData { slot, ..AttestationData::default() };
        data.target.epoch = Epoch(slot.0 / 8);
        Ok(data)
    }

    async fn submit_attestations(&self, items: Vec<SingleAttestation>) -> Vec<Result<(), ApiError>> {
        let verdicts = vec![Ok(()); items.len()];
        self.seen().attestations.extend(items);
        verdicts
    }

    async fn propose(&self, request: ProposalRequest) -> Result<Proposal, ApiError> {
        let mut seen = self.seen();
        seen.reveals.push(request.slot);
        if seen.is_gloas {
            let mut contents = gloas::BlockContents::default();
            (contents.block.slot, contents.block.proposer_index) = (request.slot, ValidatorIndex(2));
            contents.block.body.signed_execution_payload_bid.message.builder_index = SELF_BUILD;
            let envelope = &mut contents.execution_payload_envelope;
            contents.block.body.signed_execution_payload_bid.message.execution_requests_root =
                envelope.execution_requests.root();
            (envelope.builder_index, envelope.beacon_block_root) = (SELF_BUILD, contents.block.root());
            envelope.payload.slot_number = request.slot.0;
            let proposal = Proposal::new(Fork::Gloas, &contents).expect("Gloas' container");
            seen.payload = proposal.own_payload();
            return Ok(if seen.blinds {
                proposal.blind().expect("it is sound")
            } else {
                proposal.without_payload()
            });
        }
        let mut contents = fulu::BlockContents::default();
        (contents.block.slot, contents.block.proposer_index) = (request.slot, ValidatorIndex(2));
        contents.block.body.randao_reveal = request.randao_reveal;
        let proposal = Proposal::new(Fork::Fulu, &contents).expect("Fulu's container");
        Ok(if seen.blinds { proposal.blind().expect("it is sound") } else { proposal })
    }

    async fn submit_block(&self, block: SignedProposal) -> Result<(), ApiError> {
        self.seen().blocks.push(block.proposal().proposer_index());
        Ok(())
    }

    async fn aggregate(&self, _: Slot, _: Root, committee: CommitteeIndex) -> Result<Attestation, ApiError> {
        self.seen().aggregated.push(committee);
        none()
    }

    async fn submit_aggregates(&self, items: Vec<SignedAggregateAndProof>) -> Vec<Result<(), ApiError>> {
        vec![none(); items.len()]
    }

    async fn contribution(
        &self,
        slot: Slot,
        subcommittee: SubcommitteeIndex,
        block: Root,
    ) -> Result<SyncCommitteeContribution, ApiError> {
        self.seen().contributed_blocks.push(block);
        let signature = eth::SignatureBytes::ZERO;
        let contribution =
            SyncCommitteeContribution::new(Preset::Minimal, slot, block, subcommittee, &[0], signature);
        Ok(contribution.expect("a subcommittee has places"))
    }

    async fn submit_contributions(
        &self,
        items: Vec<SignedContributionAndProof>,
    ) -> Vec<Result<(), ApiError>> {
        self.seen().contributions += items.len();
        vec![Ok(()); items.len()]
    }

    async fn submit_sync_messages(&self, items: Vec<SyncCommitteeMessage>) -> Vec<Result<(), ApiError>> {
        let mut seen = self.seen();
        let before = seen.published;
        seen.sync_blocks.extend(items.iter().map(|message| message.beacon_block_root));
        seen.sync_messages.extend(items.iter().map(|message| (message.validator_index, before)));
        vec![Ok(()); items.len()]
    }

    async fn committee_selections(
        &self,
        items: Vec<BeaconCommitteeSelection>,
    ) -> Result<Vec<BeaconCommitteeSelection>, ApiError> {
        self.seen().selections.extend(items.iter().map(|item| item.slot));
        Ok(items)
    }

    async fn sync_selections(
        &self,
        items: Vec<SyncCommitteeSelection>,
    ) -> Result<Vec<SyncCommitteeSelection>, ApiError> {
        let mut seen = self.seen();
        seen.sync_selections.extend(items.iter().map(|item| item.slot));
        if seen.lacks_sync_selections {
            return Err(ApiError::new(503, duty::Reason::SelectionsMissing.code(), ""));
        }
        Ok(items)
    }

    async fn are_aggregators(&self, _: Vec<AggregatorQuery>) -> Result<Vec<bool>, ApiError> {
        none()
    }

    async fn submit_exit(&self, _: SignedVoluntaryExit) -> Result<(), ApiError> {
        none()
    }

    async fn payload(&self, _: Slot, block: Root) -> Result<OwnPayload, ApiError> {
        let payload = self.seen().payload.clone().filter(|payload| payload.block_root() == block);
        payload.map_or_else(none, Ok)
    }

    async fn submit_payload(&self, payload: PayloadSignature) -> Result<(), ApiError> {
        assert!(!self.seen().blocks.is_empty(), "the block comes first");
        self.seen().payloads.push(payload);
        Ok(())
    }

    /// There is a block in odd slots only.
    async fn payload_attestation_data(&self, slot: Slot) -> Result<Option<PayloadAttestationData>, ApiError> {
        let data = PayloadAttestationData { slot, payload_present: true, ..Default::default() };
        Ok((!slot.0.is_multiple_of(2)).then_some(data))
    }

    async fn submit_payload_attestations(
        &self,
        items: Vec<PayloadAttestationMessage>,
    ) -> Vec<Result<(), ApiError>> {
        let verdicts = vec![Ok(()); items.len()];
        self.seen().payload_votes.extend(items);
        verdicts
    }

    async fn submit_preferences(&self, items: Vec<SignedProposerPreferences>) -> Vec<Result<(), ApiError>> {
        let verdicts = vec![Ok(()); items.len()];
        self.seen().preferences.extend(items);
        verdicts
    }
}
