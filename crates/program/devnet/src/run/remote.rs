//! Observes a devnet run on a real chain, by checking which of the cluster's duties its blocks include.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cluster::GroupKey;
use duty::DutyKind;
use eth::{Epoch, PublicKeyBytes, Slot, Spec, ValidatorIndex};
use mockchain::ChainStatus;
use url::Url;

use super::files::FEE_RECIPIENT;
use super::record::{BlockRecord, Due, Fraction, Record};
use crate::Error;
use crate::inclusion::{BeaconNode, ExpectedDuty, Inclusion};

/// The number of slots within which an attestation must be included, or it counts as missed.
pub(super) const LAG: u64 = 4;
/// The text in the devnet's final report that lists what cannot be observed from a real chain's blocks.
pub(super) const NOT_OBSERVED: &str = "aggregates, contributions, builder registrations, which blocks came from builders, and arrival times (not visible in blocks)";
const TIMEOUT: Duration = Duration::from_secs(5);
/// The number of recent slots whose duties and blocks are kept.
const SLOTS_KEPT: u64 = 256;

/// A real chain, seen through its beacon node.
pub(crate) struct Remote {
    node: BeaconNode,
    inclusion: Inclusion,
    own: BTreeMap<ValidatorIndex, GroupKey>,
    /// The voluntary exits that the devnet has requested and expects to see on the chain, each with the slot of the request.
    exits: BTreeSet<(Slot, ValidatorIndex)>,
    status: ChainStatus,
}

impl Remote {
    pub(super) async fn connect(url: Url) -> Result<Remote, Error> {
        let node = BeaconNode::connect(url, TIMEOUT).await?;
        let status = ChainStatus { head: Slot(0), justified: Epoch(0), finalized: Epoch(0) };
        let inclusion = Inclusion::new(node.spec());
        Ok(Remote { node, inclusion, own: BTreeMap::new(), exits: BTreeSet::new(), status })
    }

    /// Looks up the cluster's validators on the chain. Fails unless all of them exist.
    pub(super) async fn with_validators(mut self, keys: &[GroupKey]) -> Result<Remote, Error> {
        let pubkeys: Vec<PublicKeyBytes> = keys.iter().map(|key| key.0).collect();
        let found = self.node.validators(&pubkeys).await?;
        if found.len() < keys.len() {
            let (found, wanted) = (found.len(), keys.len());
            let why = format!(
                "it has only {found} of the {wanted} validators with interop keys; start its chain with all of them, or request fewer"
            );
            return Err(Error::BeaconNode { url: self.url(), why });
        }
        self.own = found.into_iter().map(|(index, pubkey)| (index, GroupKey(pubkey))).collect();
        Ok(self)
    }

    pub(super) fn url(&self) -> Url {
        self.node.url().clone()
    }

    pub(super) fn spec(&self) -> &Spec {
        self.node.spec()
    }

    pub(super) fn status(&self) -> ChainStatus {
        self.status
    }

    pub(super) fn key(&self, validator: ValidatorIndex) -> Option<GroupKey> {
        self.own.get(&validator).copied()
    }

    pub(super) fn expect_exit(&mut self, slot: Slot, validator: ValidatorIndex) {
        self.exits.insert((slot, validator));
    }

    /// Fetches the block of a slot, and the duties of its epoch. A failed request is logged and counts as no block.
    pub(super) async fn observe(&mut self, slot: Slot) {
        let epoch = self.spec().epoch_of(slot);
        if !self.inclusion.has_duties(epoch) {
            match self.node.duties(epoch).await {
                Ok(duties) => self.inclusion.add_duties(duties),
                Err(why) => tracing::warn!(topic = "devnet", %why, "Failed to fetch duties"),
            }
        }
        match self.node.block(slot).await {
            Ok(Some(block)) => self.inclusion.add_block(block),
            Ok(None) => tracing::debug!(topic = "devnet", %slot, "No block in slot"),
            Err(why) => tracing::warn!(topic = "devnet", %slot, %why, "Failed to fetch block"),
        }
        match self.node.status().await {
            Ok(status) => self.status = status,
            Err(why) => tracing::warn!(topic = "devnet", %why, "Failed to fetch finality checkpoints"),
        }
        self.inclusion.forget_before(Slot(slot.0.saturating_sub(SLOTS_KEPT)));
    }

    /// Returns which duties the cluster had in `slot`, and which of them the blocks seen so far have included.
    pub(super) fn record(&self, slot: Slot) -> Record {
        let proposer = self.inclusion.proposer(slot).filter(|duty| self.is_own(duty));
        let attesters = self.inclusion.attesters(slot).filter(|duty| self.is_own(duty));
        let mut due: Vec<Due> = proposer.iter().map(|duty| known(DutyKind::Proposer, duty)).collect();
        due.extend(attesters.map(|duty| known(DutyKind::Attester, &duty)));
        let sync_bits = self.add_sync(slot, &mut due);
        let exits = self.exits.range((slot, ValidatorIndex(0))..=(slot, ValidatorIndex(u64::MAX)));
        due.extend(exits.map(|(_, validator)| {
            let is_included = self.inclusion.has_exit(*validator);
            known(DutyKind::Exit, &ExpectedDuty { validator: *validator, position: 0, is_included })
        }));
        let block = self.inclusion.block(slot).filter(|block| self.own.contains_key(&block.proposer()));
        let block = block.map(|block| BlockRecord {
            blinded: false,
            blobs: block.blobs(),
            fees_right: block.fee_recipient() == FEE_RECIPIENT,
        });
        Record { due, block, sync_bits, right_heads: None, wrong_votes: None, is_timed: false }
    }

    /// Adds one entry to `due`, the list of expected duties with their outcomes, for each of the cluster's sync committee members in
    /// `slot`. Returns the fraction of their signatures that the chain included.
    ///
    /// Only the next slot's block can include these signatures. If that block is missing, or its epoch's duties are unknown, this adds
    /// nothing and returns `None`.
    fn add_sync(&self, slot: Slot, due: &mut Vec<Due>) -> Option<Fraction> {
        let next = Slot(slot.0 + 1);
        self.inclusion.block(next).filter(|_| self.inclusion.has_duties(self.spec().epoch_of(next)))?;
        let mut members: BTreeMap<ValidatorIndex, Fraction> = BTreeMap::new();
        for duty in self.inclusion.sync_signatures(next).filter(|duty| self.is_own(duty)) {
            let bit = Fraction { part: u64::from(duty.is_included), whole: 1 };
            members.entry(duty.validator).or_default().add(bit);
        }
        let mut bits = Fraction::default();
        for (validator, own_bits) in members {
            let duty = ExpectedDuty { validator, position: 0, is_included: own_bits.part > 0 };
            due.push(known(DutyKind::SyncMessage, &duty));
            bits.add(own_bits);
        }
        Some(bits)
    }

    fn is_own(&self, duty: &ExpectedDuty) -> bool {
        self.own.contains_key(&duty.validator)
    }
}

/// Returns the devnet report's record of one duty on an external chain, where the devnet knows only whether a block included the duty's
/// message.
///
/// The record also has a field for when the message reached the chain, but an external beacon node does not reveal that time. The field
/// gets a dummy `Some(0)` if the message was included, and `None` otherwise.
fn known(kind: DutyKind, duty: &ExpectedDuty) -> Due {
    let arrived_ns = duty.is_included.then_some(0);
    Due {
        kind,
        validator: Some(duty.validator),
        begin_ns: None,
        arrived_ns,
        included: Some(duty.is_included),
    }
}

#[cfg(test)]
mod tests;
