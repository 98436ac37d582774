//! Changes of the fee recipient: nodes and beacon nodes learn of them at different moments.

use duty::{Input, PartialSet, Signed, ValidatorConfig};
use eth::{Address, Epoch, Slot};

use super::fake::keys;
use super::{Node, World};
use crate::checker::Invariant;

/// The number of full epochs for which a previous fee recipient stays valid (docs/protocol/registrations.md).
const GRACE_EPOCHS: u64 = 2;

/// A new fee recipient of all validators, and the epoch of the change.
pub(super) type FeeChange = (Address, Epoch);

impl Node {
    pub(super) fn latest_recipient(&self) -> Address {
        self.fee_changes.last().map_or(self.fee_recipient, |(address, _)| *address)
    }

    pub(super) fn validator(&self) -> ValidatorConfig {
        let mut validator = ValidatorConfig::paying(self.fee_recipient);
        self.fee_changes.iter().for_each(|(address, epoch)| validator.change_to(*address, *epoch));
        validator
    }

    /// Whether a block of the epoch may pay the address. The engine's own rule is not used, since it is what is being checked.
    fn may_pay(&self, address: Address, epoch: Epoch) -> bool {
        let addresses = self.fee_changes.iter().map(|(address, _)| *address);
        let ends = self.fee_changes.iter().map(|(_, changed)| changed.0 + GRACE_EPOCHS);
        let mut valid = std::iter::once(self.fee_recipient).chain(addresses).zip(ends.chain([u64::MAX]));
        valid.any(|(valid, last)| valid == address && epoch.0 <= last)
    }
}

impl World {
    /// The operators change the fee recipient at one node. The others learn of it as the next slot begins, or when they start.
    pub(crate) fn change_fee_recipient(&mut self, node: usize, address: Address) {
        self.fee_changes.push((address, self.spec.epoch_of(self.slot())));
        if self.nodes[node].engine.is_some() {
            self.learn_fee_changes(node);
        }
    }

    /// The node takes the changes that it does not know yet. For it they count from now.
    pub(super) fn learn_fee_changes(&mut self, node: usize) {
        let epoch = self.spec.epoch_of(self.slot());
        let it = &mut self.nodes[node];
        let updates = &self.fee_changes[it.fee_changes.len()..];
        if updates.is_empty() {
            return;
        }
        it.fee_changes.extend(updates.iter().map(|(address, _)| (*address, epoch)));
        let validator = it.validator();
        let changed = keys(self.settings.validators).map(|key| (key, validator.clone())).collect();
        self.step(node, Input::FeeRecipients(changed));
    }

    /// Updates the fee recipient of the node's beacon nodes. They switch in the first, second or third epoch after a change, so some pay
    /// the previous recipient for as long as that is allowed. A beacon node that pays a stranger keeps doing so.
    pub(crate) fn send_recipient_to_beacon(&mut self, node: usize) {
        let epoch = self.spec.epoch_of(self.slot());
        let it = &mut self.nodes[node];
        let delay = node as u64 % (GRACE_EPOCHS + 1);
        let Some((reported, _)) = self.fee_changes.iter().rfind(|(_, changed)| changed.0 + delay < epoch.0)
        else {
            return;
        };
        let first = it.fee_recipient;
        let is_ours = |paid| paid == first || self.fee_changes.iter().any(|(address, _)| *address == paid);
        it.beacons_mut()
            .filter(|beacon| is_ours(beacon.fee_recipient))
            .for_each(|beacon| beacon.fee_recipient = *reported);
    }

    /// Whether the node may sign that the proposer of the slot is paid at that address.
    pub(super) fn is_recipient(&self, node: usize, address: Address, slot: Slot) -> bool {
        self.nodes[node].may_pay(address, self.spec.epoch_of(slot))
    }

    /// Builders pay what a proposer's preferences say.
    pub(super) fn check_preferences(&mut self, node: usize, set: &PartialSet) {
        for partial in set.partials.values() {
            let Signed::ProposerPreferences(preferences) = &partial.signed else { return };
            let is_ours = self.is_recipient(node, preferences.fee_recipient, preferences.proposal_slot);
            self.checks.ensure(is_ours, Invariant::FeesGoToTheCluster, || {
                format!("node {node} signed {preferences:?}")
            });
        }
    }
}
