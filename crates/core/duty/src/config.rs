//! The engine's configuration: the cluster, its validators and the chain parameters.

use std::collections::BTreeMap;

use bls::ShareIndex;
use cluster::GroupKey;
use cluster::builders::BuilderList;
use eth::{Address, Epoch, Fork, Spec};
use qbft::PeerIndex;

use crate::ConsensusRules;
use crate::beacon_nodes::BeaconRules;

#[derive(Clone, Debug)]
pub struct Config {
    pub spec: Spec,
    /// This node's operator index.
    pub me: PeerIndex,
    /// The number of operators, including this one.
    pub peers: usize,
    /// The number of partial signatures needed for a group signature.
    pub threshold: usize,
    /// The QBFT settings: who leads each round, how long rounds last, and how proposals are sent between nodes.
    pub rules: ConsensusRules,
    /// The role of each of this node's beacon nodes, and how many of them must agree on the source and target checkpoints.
    pub beacon_nodes: BeaconRules,
    pub validators: BTreeMap<GroupKey, ValidatorConfig>,
    /// Whether the cluster accepts builder blocks, and therefore registers with builders.
    pub takes_builders: bool,
    /// The minimum acceptable builder bid from Gloas on, in Gwei.
    pub min_bid_gwei: u64,
    /// The builders that the operators have agreed on. The node updates the list with [`Input::Builders`](crate::Input::Builders).
    pub builders: BuilderList,
    /// Identifies this process. Must be random, or at least never reused by another process.
    pub nonce: [u8; 16],
}

impl Config {
    /// Whether the operators have agreed on a non-empty list of builders, and `fork` is Gloas or later. If so, this node accepts builder
    /// bids even if its own `builder-api` setting is off.
    pub(crate) fn lists_builders(&self, fork: Fork) -> bool {
        fork >= Fork::Gloas && !self.builders.builders.is_empty()
    }

    pub(crate) fn takes_builders_in(&self, fork: Fork) -> bool {
        self.takes_builders || self.lists_builders(fork)
    }
}

/// A validator's current and previous fee recipients, which proposed blocks are checked against.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ValidatorConfig {
    pub fee_recipient: Address,
    /// Previous fee recipients, each with the last epoch in which a block may still pay it.
    pub previous_recipients: Vec<(Address, Epoch)>,
}

/// How many full epochs a previous fee recipient stays valid. Nodes and beacon nodes switch at different times, and builders learn the
/// recipient up to an epoch in advance.
const PREVIOUS_RECIPIENT_EPOCHS: u64 = 2;

impl ValidatorConfig {
    /// Creates the config for a validator whose blocks may pay only `fee_recipient`, with an empty list of previous recipients.
    pub fn paying(fee_recipient: Address) -> ValidatorConfig {
        ValidatorConfig { fee_recipient, previous_recipients: Vec::new() }
    }

    /// Changes the fee recipient as of `epoch`. The previous one stays valid for a grace period.
    pub fn change_to(&mut self, fee_recipient: Address, epoch: Epoch) {
        let previous = std::mem::replace(&mut self.fee_recipient, fee_recipient);
        self.previous_recipients.push((previous, Epoch(epoch.0.saturating_add(PREVIOUS_RECIPIENT_EPOCHS))));
        self.previous_recipients.retain(|(address, last)| *address != fee_recipient && *last >= epoch);
    }

    /// Accepts the address `published` as an additional fee recipient when this validator's blocks are validated, until the end of `epoch`.
    ///
    /// Use this for an address that the validator has already announced to builders in its proposer preferences. The builders' bids will
    /// pay that address even if the fee recipient has changed since.
    pub fn honour(&mut self, published: Address, epoch: Epoch) {
        if !self.recipients_in(epoch).contains(&published) {
            self.previous_recipients.push((published, epoch));
        }
    }

    /// Returns the fee recipients that are valid for this validator's blocks in `epoch`. These are the current one and any recently
    /// replaced ones, which stay valid while nodes and builders catch up with a change.
    pub fn recipients_in(&self, epoch: Epoch) -> Vec<Address> {
        let previous = self.previous_recipients.iter().filter(|(_, last)| *last >= epoch);
        previous.map(|(address, _)| *address).chain([self.fee_recipient]).collect()
    }
}

/// Returns a peer's share index, which the cluster files define as its position plus one.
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
