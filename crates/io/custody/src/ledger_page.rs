//! Exports the signing histories in the slashing protection database in pages. A running node needs the database before it signs a block or
//! an attestation, so one long read would delay its duties.

use cluster::GroupKey;
use eth::{Epoch, PublicKeyBytes, Root};
use serde::{Deserialize, Serialize};
use slashing::{
    AttestationEpochs, Handover, Ledger, SignedAttestation, SignedBlock, Store, ValidatorHistory, Watermark,
};

/// The maximum number of validators in one page of an export of the slashing protection database.
const VALIDATORS: usize = 100;

/// How much of each validator's signing history is read from the slashing protection database. The variants' names are serialised and sent
/// between processes, so they must not change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Detail {
    /// Only the highest source epoch, target epoch and slot. That is enough for slashing protection, because an importer signs nothing
    /// below these values.
    Highest,
    /// Every signed block and attestation that the slashing protection database keeps for the validator.
    All,
}

/// A request for one page of signing histories.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PageRequest {
    /// The last validator of the previous page, or `None` for the first page.
    pub after: Option<PublicKeyBytes>,
    /// How much of each validator's signing history to return: all records, or only the highest epochs and slot.
    pub detail: Detail,
}

/// One page of an export of the slashing protection database. It holds the signing histories of a range of validators, and the database's
/// network.
///
/// If new key shares are to replace the node's current ones, the database also stores the last epoch in which the current ones may sign.
/// Every page then includes that epoch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    /// The genesis validators root, which identifies the ledger's network.
    pub genesis_validators_root: Root,
    /// If new key shares are replacing this node's current ones, the last epoch in which the current shares may sign, and the number of
    /// slots per epoch. Otherwise `None`.
    handover: Option<(Epoch, u64)>,
    /// The histories, sorted by public key. The list is empty if the requested page lies beyond the last validator.
    pub histories: Vec<ValidatorHistory>,
}

impl Page {
    /// Reads the requested page of signing histories from the ledger.
    pub fn of<S: Store>(ledger: &Ledger<S>, request: PageRequest) -> Page {
        let histories = ledger.export_after(request.after.map(GroupKey)).take(VALIDATORS);
        Page {
            genesis_validators_root: ledger.genesis_validators_root(),
            handover: ledger.handover().map(|handover| (handover.last_epoch, handover.slots_per_epoch)),
            histories: match request.detail {
                Detail::Highest => histories.map(|history| highest(&history)).collect(),
                Detail::All => histories.collect(),
            },
        }
    }

    /// Returns the last epoch in which this node's key shares may sign before new shares take over. Returns `None` if the exported slashing
    /// protection database stores no such epoch.
    pub fn handover(&self) -> Option<Handover> {
        self.handover.map(|(last_epoch, slots_per_epoch)| Handover { last_epoch, slots_per_epoch })
    }
}

/// The highest source, target and slot in a history.
pub fn watermark(history: &ValidatorHistory) -> Watermark {
    let attestations = || history.signed_attestations.iter();
    let source = attestations().map(|attestation| attestation.source_epoch).max();
    let target = attestations().map(|attestation| attestation.target_epoch).max();
    Watermark {
        vote: source.zip(target).map(|(source, target)| AttestationEpochs { source, target }),
        block: history.signed_blocks.iter().map(|block| block.slot).max(),
    }
}

/// Reduces a history to its highest source epoch, target epoch and slot.
fn highest(history: &ValidatorHistory) -> ValidatorHistory {
    let Watermark { vote, block } = watermark(history);
    let attestation = |AttestationEpochs { source, target }| SignedAttestation {
        source_epoch: source,
        target_epoch: target,
        signing_root: None,
    };
    ValidatorHistory {
        pubkey: history.pubkey,
        signed_blocks: block.map(|slot| SignedBlock { slot, signing_root: None }).into_iter().collect(),
        signed_attestations: vote.map(attestation).into_iter().collect(),
    }
}
