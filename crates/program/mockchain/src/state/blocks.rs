//! Validates blocks.

mod aggregates;
mod exits;
mod payload;
mod sync;
mod xmss;

use bls::Signature;
use eth::{DomainType, Hash32, SignatureBytes, SignedProposal, Slot, epoch_root, signing_root};
use sha2::{Digest, Sha256};

use self::aggregates::Votes;
use self::payload::PayloadPart;
use super::super::contents::{Content, state_root_after};
use super::super::event::Event;
use super::super::finality::Finality;
use super::super::history::Seen;
use super::super::rejection::Rejection;
use super::super::tree::Block;
use super::ChainState;
use super::message::Claim;

/// A signed block that was submitted to the mock chain for validation, with its arrival time.
pub(crate) struct Arrival<'a> {
    pub(crate) at_ns: i64,
    /// When the block's signatures were verified, in nanoseconds since genesis.
    pub(crate) verified_ns: i64,
    pub(crate) signed: &'a SignedProposal,
    pub(crate) content: &'a Content,
    pub(crate) blinded: bool,
}

/// All signatures in a block, each as a `Claim`: the signature with the public keys and signing root to verify it against. They are
/// verified before the rest of the block is checked.
pub(crate) struct BlockClaims {
    block: Claim,
    /// The proposer's RANDAO reveal, a signature over the epoch.
    randao: Claim,
    /// One entry for each attestation in the block, with what is needed to verify its signature. An entry is `None` if that attestation's
    /// bits do not match its committees.
    aggregates: Vec<Option<Claim>>,
    /// One entry for each voluntary exit in the block, with what is needed to verify its signature. An entry is `None` if that exit's
    /// validator is unknown.
    exits: Vec<Option<Claim>>,
    /// The sync aggregate's signature. `None` if it has no signers.
    sync: Option<Claim>,
    /// The signature of each payload attestation in the block. An entry is `None` if the attestation has no signers, or names a position
    /// that is not in the payload committee.
    payload_votes: Vec<Option<Claim>>,
}

pub(crate) struct BlockChecks {
    block: bool,
    randao: bool,
    aggregates: Vec<bool>,
    exits: Vec<bool>,
    sync: bool,
    payload_votes: Vec<bool>,
}

impl BlockClaims {
    /// Returns the block's signatures as one list for verification. The order is: block signature, RANDAO reveal, attestations, exits, sync
    /// aggregate, payload attestations.
    ///
    /// An entry is `None` if there are no keys to verify the signature against. Examples are a sync aggregate without participants, and an
    /// exit of an unknown validator.
    pub(crate) fn list(&self) -> Vec<Option<Claim>> {
        let proposer = [Some(self.block.clone()), Some(self.randao.clone())];
        let operations = self.aggregates.iter().chain(&self.exits).cloned();
        let committees = [self.sync.clone()].into_iter().chain(self.payload_votes.iter().cloned());
        proposer.into_iter().chain(operations).chain(committees).collect()
    }

    /// Converts a flat list of signature verification results into named results for the block signature, the RANDAO reveal, the
    /// attestations and so on. `verified` must have one entry per signature in `self.list()`, in the same order. `None` marks an invalid
    /// signature.
    pub(crate) fn checks(&self, verified: &[Option<Signature>]) -> BlockChecks {
        assert_eq!(verified.len(), self.list().len(), "one result for each claim");
        let mut holds = verified.iter().map(Option::is_some);
        let mut next = || holds.next().unwrap_or(false);
        BlockChecks {
            block: next(),
            randao: next(),
            aggregates: self.aggregates.iter().map(|_| next()).collect(),
            exits: self.exits.iter().map(|_| next()).collect(),
            sync: next(),
            payload_votes: self.payload_votes.iter().map(|_| next()).collect(),
        }
    }
}

impl ChainState {
    /// Whether this block with this signature was accepted before.
    pub(crate) fn knows_block(&self, signed: &SignedProposal) -> bool {
        let proposer = signed.proposal().proposer_index();
        self.history.knows_proposal(signed.slot(), proposer, signed.block_root(), signed.signature())
            && self.tree.block(&signed.block_root()).is_some()
    }

    /// Collects the block's signatures for verification, each as a `Claim` with its public keys and signing root.
    pub(crate) fn block_claims(
        &self,
        signed: &SignedProposal,
        content: &Content,
    ) -> Result<BlockClaims, Rejection> {
        let key = self.key(signed.proposal().proposer_index())?;
        let epoch = self.spec.epoch_of(signed.slot());
        let claim = |object_root, purpose, signature| {
            let root = signing_root(object_root, self.spec.domain(purpose, epoch));
            Claim { keys: vec![key], root, signature }
        };
        let randao_reveal = signed.proposal().randao_reveal().signature().unwrap_or_default();
        Ok(BlockClaims {
            block: claim(signed.block_root(), DomainType::BeaconProposer, signed.signature()),
            randao: claim(epoch_root(epoch), DomainType::Randao, randao_reveal),
            aggregates: content.aggregates.iter().map(|aggregate| self.aggregate_claim(aggregate)).collect(),
            exits: content.exits.iter().map(|exit| self.exit_claim(exit)).collect(),
            sync: self.sync_claim(signed, content),
            payload_votes: self.payload_vote_claims(content),
        })
    }

    /// Validates and adds a block, and returns whether it is new. The slashing rules are checked first, because an otherwise invalid block
    /// can still be slashable.
    pub(crate) fn propose(
        &mut self,
        arrival: &Arrival<'_>,
        checks: &BlockChecks,
    ) -> Result<(Seen, Vec<Event>), Rejection> {
        let signed = arrival.signed;
        let (slot, proposer) = (signed.slot(), signed.proposal().proposer_index());
        if !checks.block {
            return Err(Rejection::WrongSignature(proposer));
        }
        let seen = self.history.proposal(slot, proposer, signed.block_root(), signed.signature())?;
        if seen == Seen::Before && self.tree.block(&signed.block_root()).is_some() {
            return Ok((Seen::Before, Vec::new()));
        }
        let block = self.check_block(arrival, checks)?;
        Ok((Seen::New, self.append(arrival, block)))
    }

    fn check_block(&self, arrival: &Arrival<'_>, checks: &BlockChecks) -> Result<Block, Rejection> {
        let Arrival { at_ns, signed, content, .. } = *arrival;
        let (slot, found) = (signed.slot(), signed.proposal().proposer_index());
        self.check_fork(slot, signed.fork())?;
        self.check_begun(at_ns, slot)?;
        if slot.0.saturating_add(self.spec.slots_per_epoch) < self.slot_at(at_ns).0 {
            return Err(Rejection::TooLate(slot));
        }
        let expected = self.schedule.proposer(slot);
        if found != expected {
            return Err(Rejection::WrongProposer { expected, found });
        }
        if !checks.randao {
            return Err(Rejection::WrongRandao(found));
        }
        let parent = self.check_parent(signed)?;
        let payload = self.check_payload(slot, signed.block_root(), content, checks, parent)?;
        let finality = self.finality_after(parent, slot)?;
        let votes = self.check_aggregates(slot, content, checks, parent, &finality)?;
        self.check_exits(slot, content, checks, parent)?;
        self.check_sync(content, checks)?;
        let header = signed.proposal().header();
        if header.state_root != state_root_after(parent.header.state_root, header) {
            return Err(Rejection::WrongContent("state root"));
        }
        Ok(block(signed, content, parent, finality, votes, payload))
    }

    fn check_parent(&self, signed: &SignedProposal) -> Result<&Block, Rejection> {
        let root = signed.proposal().parent_root();
        let parent = self.tree.block(&root).filter(|parent| parent.header.slot < signed.slot());
        let parent = parent.ok_or(Rejection::WrongParent(root))?;
        let finalized = self.tree.head().finality.finalized;
        let keeps_finality =
            finalized.root.is_zero() || self.tree.checkpoint(&root, finalized.epoch) == Some(finalized);
        if keeps_finality { Ok(parent) } else { Err(Rejection::WrongParent(root)) }
    }

    pub(super) fn finality_after(&self, parent: &Block, slot: Slot) -> Result<Finality, Rejection> {
        let finality = self.tree.finality(&parent.root, self.spec.epoch_of(slot));
        finality.ok_or(Rejection::WrongParent(parent.root))
    }
}

fn block(
    signed: &SignedProposal,
    content: &Content,
    parent: &Block,
    finality: Finality,
    votes: Votes,
    payload: PayloadPart,
) -> Block {
    Block {
        root: signed.block_root(),
        header: *signed.proposal().header(),
        signature: signed.signature(),
        execution_parent: payload.parent,
        execution: payload.own,
        promised: payload.promised,
        payload_positions: payload.positions,
        randao_mix: mix(parent.randao_mix, signed.proposal().randao_reveal().signature().unwrap_or_default()),
        target_votes: votes.targets,
        included: votes.included,
        head_votes: votes.heads,
        sync_positions: content.sync.positions.clone(),
        finality,
        other_fork: None,
    }
}

/// Returns the new RANDAO mix: `mix` XORed with the SHA-256 hash of `reveal`, as in `process_randao` of the consensus specification.
fn mix(mix: Hash32, reveal: SignatureBytes) -> Hash32 {
    let mut mixed = mix.0;
    for (byte, revealed) in mixed.iter_mut().zip(Sha256::digest(reveal.0)) {
        *byte ^= revealed;
    }
    Hash32(mixed)
}
