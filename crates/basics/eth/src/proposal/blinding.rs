//! Blinds a block that a cluster node's own beacon node has built, by removing the payload and blobs.
//!
//! A signature over the blinded block is also valid for the full block. So the other nodes can sign without receiving the payload and
//! blobs.

use super::envelope::{append, offsets};
use super::{OwnPayload, Proposal, payload};
use crate::containers::{mainnet, minimal};
use crate::{Address, Container, DecodeError, Fork, Preset, Root};

/// Describes a self-built payload envelope (Gloas): its root, its fee recipient, and whether it has transactions. The block does not reveal
/// these, so a node that sends a block without its envelope sends this summary too.
///
/// The summary is only that node's claim. It is compared with the actual envelope before the envelope is signed. See
/// [`Proposal::is_blinded_form_of`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EnvelopeSummary {
    /// The hash tree root of the `ExecutionPayloadEnvelope`. The proposer signs this root separately from the block.
    pub root: Root,
    /// The address that receives the payload's fees.
    pub fee_recipient: Address,
    /// Whether the payload has no transactions.
    pub is_empty: bool,
}

/// Evaluates `$code` with `$containers` as an alias for the given preset's Electra container module.
macro_rules! sized {
    ($preset:expr, $containers:ident => $code:expr) => {
        match $preset {
            Preset::Mainnet => {
                use mainnet::electra as $containers;
                $code
            }
            Preset::Minimal => {
                use minimal::electra as $containers;
                $code
            }
        }
    };
}

impl Proposal {
    /// Returns a blinded copy of this block, meaning a copy without the execution payload and blobs. The copy has `is_payload_held` set,
    /// which distinguishes it from a builder's blinded block. From Izar on, it also lacks the attestations.
    ///
    /// Returns `None` if the block is already blinded. Also returns `None` if the payload or blobs are missing, or the number of blobs or
    /// proofs does not fit the commitments. Blinding would hide such a defect from the nodes that validate the block.
    pub fn blind(&self) -> Option<Proposal> {
        if self.blinded() || !self.has_payload() || !self.blobs_fit() || self.parts.lacks_blobs {
            return None;
        }
        let preset = self.preset();
        let fork = self.fork();
        let blinded = match self.envelope_summary() {
            Some(summary) => Proposal::from_held_ssz(
                preset,
                fork,
                &self.slim_block(payload::block(&self.ssz)),
                Some(summary),
            ),
            None => {
                let [start, end, _] = offsets(&mut &self.ssz[..]).ok()?;
                let block = self.ssz.get(start as usize..end as usize)?;
                let transactions_root = self.parts.transactions_root?;
                let ssz = sized!(preset, containers => {
                    containers::BeaconBlock::from_ssz(block).ok()?.blind_with(transactions_root).to_ssz()
                });
                Proposal::from_held_ssz(preset, fork, &ssz, None)
            }
        };
        blinded.ok()
    }

    /// Decodes a blinded block whose execution payload is held by the cluster node that built the block.
    ///
    /// A Gloas block does not reveal its payload envelope's root, its fee recipient or whether it has transactions. The sender supplies
    /// those facts in `summary`.
    ///
    /// # Errors
    /// Fails if `ssz` is invalid, or if a Gloas block commits to an external builder's payload. Also fails if `summary` is `None` from
    /// Gloas on, or `Some` before Gloas.
    pub fn from_held_ssz(
        preset: Preset,
        fork: Fork,
        ssz: &[u8],
        summary: Option<EnvelopeSummary>,
    ) -> Result<Proposal, DecodeError> {
        let mut proposal = Proposal::from_slim_ssz(preset, fork, true, ssz)?;
        let parts = &mut proposal.parts;
        match (fork.has_envelopes(), summary) {
            (true, Some(summary)) if parts.is_self_built => {
                parts.own_payload_root = Some(summary.root);
                parts.fee_recipient = summary.fee_recipient;
                parts.is_payload_empty = summary.is_empty;
                parts.has_payload = true;
            }
            (false, None) => {
                let empty = sized!(preset, containers => containers::BeaconBlock::default().body.execution_payload.transactions.root());
                parts.is_payload_empty = parts.transactions_root == Some(empty);
            }
            _ => return Err(DecodeError::NotOwnPayload),
        }
        proposal.is_payload_held = true;
        Ok(proposal)
    }

    /// Reattaches the payload envelope that `blind` removed (Gloas). A full Gloas proposal stores the envelope next to the block, and a
    /// blinded one has only the block.
    ///
    /// The blobs are not restored. Returns `None` if the envelope does not belong to this block.
    pub fn with_envelope(&self, payload: &OwnPayload) -> Option<Proposal> {
        const FOUR_OFFSETS: usize = 16;
        let envelope = payload.envelope_ssz();
        let middle = FOUR_OFFSETS + self.ssz.len();
        let end = middle + envelope.len();
        let offsets =
            [FOUR_OFFSETS, middle, end, end].map(|offset| u32::try_from(offset).unwrap_or(u32::MAX));
        let mut ssz = Vec::with_capacity(end);
        append(&mut ssz, offsets);
        ssz.extend_from_slice(&self.ssz);
        ssz.extend_from_slice(envelope);
        Proposal::decode(super::Form { blinded: false, ..self.form }, ssz.into())
            .ok()
            .filter(|whole| self.is_blinded_form_of(whole))
    }

    /// True if this is a blinded block whose payload and blobs are held by a node of the cluster, which may be this node or a peer. The
    /// holder is the node whose beacon node built the block.
    ///
    /// False for a full block, and for a blinded block from an external builder.
    pub fn is_payload_held(&self) -> bool {
        self.is_payload_held
    }

    /// Returns the root and fee recipient of the block's self-built payload envelope (Gloas), and whether the payload is empty. These are
    /// still known after `blind` has removed the envelope.
    ///
    /// Returns `None` if the proposal has no self-built envelope, for example before Gloas.
    pub fn envelope_summary(&self) -> Option<EnvelopeSummary> {
        let fee_recipient = self.fee_recipient();
        let is_empty = self.is_payload_empty();
        self.own_payload_root().map(|root| EnvelopeSummary { root, fee_recipient, is_empty })
    }

    /// Returns true if `self` is what `Proposal::blind` makes of the full proposal `whole`. Always false if `self` came from an external
    /// builder.
    ///
    /// Before Gloas, comparing the block roots is enough. From Gloas on, the payload is in a separate envelope, and blinding replaces the
    /// envelope with a summary: its root, its fee recipient, and whether it has transactions. The summary in `self` must then also match
    /// the envelope in `whole`.
    pub fn is_blinded_form_of(&self, whole: &Proposal) -> bool {
        self.is_payload_held
            && !whole.blinded()
            && whole.has_payload()
            && whole.blobs_fit()
            && (self.block_root(), self.envelope_summary()) == (whole.block_root(), whole.envelope_summary())
    }
}
