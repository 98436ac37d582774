//! What the tasks that send and check fee recipients share with the requests for blocks.

use std::collections::{BTreeMap, BTreeSet};

use cluster::GroupKey;
use duty::ValidatorConfig;
use eth::{Address, Epoch, Root, Slot};
use parking_lot::Mutex;

use super::ChainClient;

/// An event stream that breaks again within this many slots is flapping.
const FLAPPING_SLOTS: u64 = 2;

/// Whether a beacon node has acknowledged the fee recipients.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Acknowledged {
    No,
    AsBefore,
    AfterOutage,
}

#[derive(Default)]
pub(super) struct Fees {
    /// The beacon nodes, by position, to which fee recipients are being sent.
    sending: Mutex<BTreeSet<usize>>,
    /// The beacon nodes that have not acknowledged the latest fee recipients.
    lacking: Mutex<BTreeSet<usize>>,
    /// The beacon nodes whose event stream has broken since they last acknowledged the fee recipients, as it does when they restart.
    disconnected: Mutex<BTreeSet<usize>>,
    /// The slot in which each beacon node's event stream last broke.
    last_breaks: Mutex<BTreeMap<usize, Slot>>,
    /// Each beacon node's count of recoveries when it last acknowledged them.
    recoveries: Mutex<BTreeMap<usize, u64>>,
    /// The epoch of the latest builder registrations, and the beacon nodes at which these have been repeated.
    registered: Mutex<Option<(Epoch, BTreeSet<usize>)>>,
    unchecked_blocks: Mutex<BTreeMap<Slot, Root>>,
    /// The validators whose fee recipient is not the one in the cluster lock.
    changed: Mutex<BTreeMap<GroupKey, ValidatorConfig>>,
    /// The recent Gloas slots whose block this node requested although no proposer preferences had been published.
    without_preferences: Mutex<BTreeSet<Slot>>,
}

impl ChainClient {
    /// Returns false if fee recipients are already being sent to this beacon node.
    pub(crate) fn begin_sending_fees(&self, position: usize) -> bool {
        self.state.fees.sending.lock().insert(position)
    }

    pub(crate) fn end_sending_fees(&self, position: usize) {
        self.state.fees.sending.lock().remove(&position);
    }

    pub(crate) fn note_fees_acknowledged(&self, position: usize, is_acknowledged: bool) -> Acknowledged {
        let fees = &self.state.fees;
        let mut lacking = fees.lacking.lock();
        let acknowledged = if is_acknowledged {
            fees.disconnected.lock().remove(&position);
            let recoveries = self.config.client.recoveries_at(position);
            let has_recovered =
                fees.recoveries.lock().insert(position, recoveries).is_some_and(|known| known != recoveries);
            if lacking.remove(&position) || has_recovered {
                Acknowledged::AfterOutage
            } else {
                Acknowledged::AsBefore
            }
        } else {
            lacking.insert(position);
            Acknowledged::No
        };
        self.config.metrics.unacknowledged_fees(lacking.len());
        acknowledged
    }

    /// A stream that keeps breaking, as it does behind some proxies, says nothing about restarts.
    pub(super) fn note_disconnected(&self, position: usize, now: Slot) {
        let fees = &self.state.fees;
        let last_break = fees.last_breaks.lock().insert(position, now);
        if last_break.is_none_or(|last| last.0 + FLAPPING_SLOTS < now.0) {
            fees.disconnected.lock().insert(position);
        }
    }

    pub(crate) fn may_lack_fees(&self, position: usize) -> bool {
        let fees = &self.state.fees;
        let is_lacking = fees.lacking.lock().contains(&position);
        is_lacking || fees.disconnected.lock().contains(&position)
    }

    pub(crate) fn note_registration(&self, epoch: Epoch) {
        *self.state.fees.registered.lock() = Some((epoch, BTreeSet::new()));
    }

    /// Returns true once for each beacon node and round of registrations, as long as the node registers with builders.
    pub(crate) fn take_repeated_registration(&self, position: usize) -> bool {
        let now = self.config.spec.epoch_of(self.current_slot());
        let mut registered = self.state.fees.registered.lock();
        registered.as_mut().is_some_and(|(epoch, repeated)| epoch.0 + 1 >= now.0 && repeated.insert(position))
    }

    /// Queues on-chain blocks of the cluster for the check that they paid the right address.
    pub(crate) fn check_fees_of(&self, blocks: impl IntoIterator<Item = (Slot, Root)>) {
        self.state.fees.unchecked_blocks.lock().extend(blocks);
    }

    pub(crate) fn take_unchecked_blocks(&self) -> BTreeMap<Slot, Root> {
        std::mem::take(&mut self.state.fees.unchecked_blocks.lock())
    }

    /// Records changed fee recipients for the later check that each block paid the right address. Also remembers each validator's previous
    /// recipients, because a block may be checked after the address that it paid is no longer valid for new blocks.
    pub(crate) fn note_fee_recipients(&self, changed: &BTreeMap<GroupKey, ValidatorConfig>) {
        let mut known = self.state.fees.changed.lock();
        for (key, mut recipients) in changed.clone() {
            if let Some(earlier) = known.remove(&key) {
                for (address, last) in earlier.previous_recipients {
                    recipients.honour(address, last);
                }
            }
            known.insert(key, recipients);
        }
    }

    /// The addresses that the validator's block in `slot` may pay.
    pub(crate) fn allowed_recipients(&self, key: &GroupKey, slot: Slot) -> Option<Vec<Address>> {
        match self.state.fees.changed.lock().get(key) {
            Some(changed) => Some(changed.recipients_in(self.config.spec.epoch_of(slot))),
            None => Some(vec![
                self.config.fee_recipients.get(key).copied().or_else(|| self.joining_recipient(key))?,
            ]),
        }
    }

    /// Remembers `slot` if the cluster has published no proposer preferences for it. Call this when requesting the slot's block.
    ///
    /// Without preferences, the beacon node builds a block with the wrong fee recipient, and the proposal is missed. The report of the miss
    /// should name the missing preferences as the cause. By the time of that report the slot's preferences are pruned anyway, so their
    /// absence has to be noted now.
    pub(crate) fn note_lack_of_preferences(&self, slot: Slot) {
        if self.config.preferences.preferred().latest(slot).is_none()
            && self.xmss_preferences(slot..=slot).is_empty()
        {
            let mut slots = self.state.fees.without_preferences.lock();
            slots.retain(|earlier| earlier.0 + 2 * self.config.spec.slots_per_epoch > slot.0);
            slots.insert(slot);
        }
    }

    pub(crate) fn lacked_preferences(&self, slot: Slot) -> bool {
        self.state.fees.without_preferences.lock().contains(&slot)
    }
}
