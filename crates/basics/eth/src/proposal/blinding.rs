//! A block without the payload and the blobs that its proposer's own beacon node has built. The signature is the same as for the whole
//! block, so only the node that built the block needs them.

use super::envelope::{append, offsets};
use super::{OwnPayload, Proposal, payload};
use crate::containers::{mainnet, minimal};
use crate::fork::BlockForm;
use crate::{Address, Container, DecodeError, Fork, Preset, Root};

/// What a node says of the payload envelope that it holds (Gloas). The block does not show these fields. They are compared with the
/// envelope before the envelope is signed, see [`Proposal::is_blinded_form_of`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EnvelopeSummary {
    /// Root of the envelope.
    pub root: Root,
    /// Where the payload's fees go.
    pub fee_recipient: Address,
    /// Whether the payload has no transactions.
    pub is_empty: bool,
}

/// Runs the code with `$containers` as the module of the preset's containers.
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
    /// The block without payload and blobs, marked as one whose payload a node holds. `None` if it is blinded already, or if its payload or
    /// blobs could not be published: blinding would hide that from those who check it.
    pub fn blind(&self) -> Option<Proposal> {
        if self.blinded() || !self.has_payload() || !self.blobs_fit() || self.parts.lacks_blobs {
            return None;
        }
        let preset = self.preset();
        let fork = self.fork();
        let blinded = match self.envelope_summary() {
            Some(summary) => Proposal::from_held_ssz(preset, fork, payload::block(&self.ssz), Some(summary)),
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

    /// Decodes what [`Proposal::to_ssz`] and [`Proposal::envelope_summary`] return for a block whose payload a node holds.
    ///
    /// # Errors
    /// The bytes are invalid, the summary is missing from Gloas on or present before, or a builder has the payload.
    pub fn from_held_ssz(
        preset: Preset,
        fork: Fork,
        ssz: &[u8],
        summary: Option<EnvelopeSummary>,
    ) -> Result<Proposal, DecodeError> {
        let mut proposal = Proposal::from_ssz(preset, fork, true, ssz)?;
        let parts = &mut proposal.parts;
        match (fork.blocks()? == BlockForm::Gloas, summary) {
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

    /// This block with the envelope that a node has held, without blobs (Gloas). `None` if the envelope is not this block's.
    pub fn with_envelope(&self, payload: &OwnPayload) -> Option<Proposal> {
        const FOUR_OFFSETS: usize = 16;
        let envelope = payload.envelope().to_ssz();
        let middle = FOUR_OFFSETS + self.ssz.len();
        let end = middle + envelope.len();
        let offsets =
            [FOUR_OFFSETS, middle, end, end].map(|offset| u32::try_from(offset).unwrap_or(u32::MAX));
        let mut ssz = Vec::with_capacity(end);
        append(&mut ssz, offsets);
        ssz.extend_from_slice(&self.ssz);
        ssz.extend(envelope);
        Proposal::from_ssz(self.preset(), self.fork(), false, &ssz)
            .ok()
            .filter(|whole| self.is_blinded_form_of(whole))
    }

    /// Whether the block is blinded, and its payload is with the node that built it and not with a builder.
    pub fn is_payload_held(&self) -> bool {
        self.is_payload_held
    }

    /// The summary of the proposer's own payload envelope (Gloas), whether the envelope is here or held by a node.
    pub fn envelope_summary(&self) -> Option<EnvelopeSummary> {
        let fee_recipient = self.fee_recipient();
        let is_empty = self.is_payload_empty();
        self.own_payload_root().map(|root| EnvelopeSummary { root, fee_recipient, is_empty })
    }

    /// Whether `whole` is this block with the payload that a node holds, and all that was said of the payload is true.
    pub fn is_blinded_form_of(&self, whole: &Proposal) -> bool {
        self.is_payload_held
            && !whole.blinded()
            && whole.has_payload()
            && whole.blobs_fit()
            && (self.block_root(), self.envelope_summary()) == (whole.block_root(), whole.envelope_summary())
    }
}
