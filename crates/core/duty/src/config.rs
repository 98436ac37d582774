//! What an engine has to know of its cluster and of the chain.

use std::collections::BTreeMap;

use bls::ShareIndex;
use cluster::GroupKey;
use cluster::builders::BuilderList;
use eth::{Address, Epoch, Fork, Spec};
use qbft::PeerIndex;

use crate::ConsensusRules;
use crate::beacon_nodes::BeaconRules;

/// What an engine has to know from the start.
#[derive(Clone, Debug)]
pub struct Config {
    /// The chain.
    pub spec: Spec,
    /// This node among the operators.
    pub me: PeerIndex,
    /// How many operators there are.
    pub peers: usize,
    /// Partial signatures that make a group signature.
    pub threshold: usize,
    /// How the cluster agrees.
    pub rules: ConsensusRules,
    /// This node's beacon nodes.
    pub beacon_nodes: BeaconRules,
    /// The cluster's validators.
    pub validators: BTreeMap<GroupKey, ValidatorConfig>,
    /// Whether the cluster takes blocks of builders, and so registers with them.
    pub takes_builders: bool,
    /// The least that a builder's bid has to pay from Gloas on, in Gwei.
    pub min_bid_gwei: u64,
    /// The builders on which the operators have agreed. A node tells them with [`Input::Builders`](crate::Input::Builders).
    pub builders: BuilderList,
    /// Names this process: random, or at least never used by another.
    pub nonce: [u8; 16],
    /// Whether the operator vouches that the ledger is the one that was written last.
    pub trusts_ledger: bool,
    /// Epochs in a row in which no validator may have attested before this node signs. Zero unless a doppelganger check is pending.
    pub doppelganger_epochs: u64,
}

impl Config {
    /// Whether the cluster has listed builders that count in this fork. Then every node takes bids, whatever its own setting.
    pub(crate) fn lists_builders(&self, fork: Fork) -> bool {
        fork >= Fork::Gloas && !self.builders.builders.is_empty()
    }

    /// Whether this node takes blocks of builders in this fork.
    pub(crate) fn takes_builders_in(&self, fork: Fork) -> bool {
        self.takes_builders || self.lists_builders(fork)
    }
}

/// What an engine has to know of a validator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ValidatorConfig {
    /// Where its fees go.
    pub fee_recipient: Address,
    /// Where they went before, each with the last epoch in which a block may still pay it.
    pub previous_recipients: Vec<(Address, Epoch)>,
}

/// Full epochs in which a former fee recipient stays valid. Nodes and beacon nodes switch at different moments, and builders receive the
/// recipient up to an epoch ahead.
const PREVIOUS_RECIPIENT_EPOCHS: u64 = 2;

impl ValidatorConfig {
    /// A validator whose fee recipient has not changed.
    pub fn paying(fee_recipient: Address) -> ValidatorConfig {
        ValidatorConfig { fee_recipient, previous_recipients: Vec::new() }
    }

    /// Changes the fee recipient in that epoch.
    pub fn change_to(&mut self, fee_recipient: Address, epoch: Epoch) {
        let previous = std::mem::replace(&mut self.fee_recipient, fee_recipient);
        self.previous_recipients.push((previous, Epoch(epoch.0.saturating_add(PREVIOUS_RECIPIENT_EPOCHS))));
        self.previous_recipients.retain(|(address, last)| *address != fee_recipient && *last >= epoch);
    }

    /// Lets blocks pay this address until the end of that epoch, because published proposer preferences name it.
    pub fn honour(&mut self, published: Address, epoch: Epoch) {
        if !self.recipients_in(epoch).contains(&published) {
            self.previous_recipients.push((published, epoch));
        }
    }

    /// The addresses that a block of the epoch may pay.
    pub fn recipients_in(&self, epoch: Epoch) -> Vec<Address> {
        let previous = self.previous_recipients.iter().filter(|(_, last)| *last >= epoch);
        previous.map(|(address, _)| *address).chain([self.fee_recipient]).collect()
    }
}

/// The share of a peer: by convention of the cluster files its position plus one.
pub(crate) fn share_of(peer: PeerIndex) -> ShareIndex {
    ShareIndex::new(peer.0.saturating_add(1)).expect("a position plus one is not zero")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_previous_fee_recipient_stays_valid_for_two_full_epochs() {
        let [first, second, third] = [1, 2, 3].map(|byte| Address([byte; 20]));
        let mut validator = ValidatorConfig::paying(first);
        validator.change_to(second, Epoch(10));
        validator.change_to(third, Epoch(12));
        assert_eq!(validator.recipients_in(Epoch(12)), [first, second, third]);
        assert_eq!(validator.recipients_in(Epoch(13)), [second, third]);
        assert_eq!(validator.recipients_in(Epoch(15)), [third]);
        validator.change_to(third, Epoch(15));
        assert_eq!(validator, ValidatorConfig::paying(third), "nothing is kept that is over");
    }
}
