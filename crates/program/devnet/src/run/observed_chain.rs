//! A common interface to the embedded chain and a real chain, for observing the cluster's duties during a run.

use cluster::GroupKey;
use eth::{Slot, Spec, ValidatorIndex};
use mockchain::{ChainStatus, Endpoint};
use url::Url;

use super::embedded::{ChainChecks, Embedded};
use super::record::Record;
use super::remote::Remote;
use super::timing::Moments;

/// The chain that a devnet runs on: the embedded chain, or a real one behind a beacon node.
pub(super) enum ObservedChain {
    Embedded(Box<Embedded>),
    Remote(Box<Remote>),
}

impl ObservedChain {
    pub(super) fn url(&self) -> Url {
        match self {
            ObservedChain::Embedded(chain) => chain.url(),
            ObservedChain::Remote(remote) => remote.url(),
        }
    }

    /// Returns one list of beacon node URLs for each of the cluster's nodes.
    ///
    /// On the embedded chain, each node has its own mock beacon nodes. On a real chain, every node gets the same single URL.
    pub(super) fn beacon_nodes(&self, nodes: u8) -> Vec<Vec<Url>> {
        match self {
            ObservedChain::Embedded(chain) => chain
                .beacon_nodes
                .iter()
                .map(|endpoints| endpoints.iter().map(Endpoint::url).collect())
                .collect(),
            ObservedChain::Remote(remote) => vec![vec![remote.url()]; usize::from(nodes)],
        }
    }

    /// Returns the embedded mock chain, or `None` if the devnet uses a remote chain. Request counts are only available from the embedded
    /// chain.
    pub(super) fn embedded(&mut self) -> Option<&mut Embedded> {
        match self {
            ObservedChain::Embedded(chain) => Some(chain),
            ObservedChain::Remote(_) => None,
        }
    }

    pub(super) fn spec(&self) -> Spec {
        match self {
            ObservedChain::Embedded(chain) => chain.spec(),
            ObservedChain::Remote(remote) => remote.spec().clone(),
        }
    }

    pub(super) fn key(&self, validator: ValidatorIndex) -> Option<GroupKey> {
        match self {
            ObservedChain::Embedded(chain) => chain.key(validator),
            ObservedChain::Remote(remote) => remote.key(validator),
        }
    }

    /// Returns the number of slots to wait before counting a slot's duties as done or missed. This leaves time for blocks to include the
    /// duties' messages.
    pub(super) fn lag(&self) -> u64 {
        match self {
            ObservedChain::Embedded(_) => super::embedded::LAG,
            ObservedChain::Remote(_) => super::remote::LAG,
        }
    }

    /// Returns report text that lists what a real chain's blocks do not reveal, such as aggregation duties and arrival times. `None` for
    /// the mock chain, which sees every message.
    pub(super) fn not_observed(&self) -> Option<&'static str> {
        match self {
            ObservedChain::Embedded(_) => None,
            ObservedChain::Remote(_) => Some(super::remote::NOT_OBSERVED),
        }
    }

    /// Records that a validator's exit was submitted in this slot, so that the report expects it.
    pub(super) fn expect_exit(&mut self, slot: Slot, validator: ValidatorIndex) {
        match self {
            ObservedChain::Embedded(chain) => chain.expect_exit(slot, validator),
            ObservedChain::Remote(remote) => remote.expect_exit(slot, validator),
        }
    }

    /// Computes which validators must aggregate sync committee messages in the slot. This is done in advance because it is slow for large
    /// committees. Does nothing on a real chain.
    pub(super) async fn prepare(&mut self, slot: Slot) {
        if let ObservedChain::Embedded(chain) = self {
            chain.find_contributors(slot).await;
        }
    }

    /// On a real chain, fetches the block of a slot that just ended, the duties of its epoch and the current finality checkpoints. Does
    /// nothing on the embedded chain.
    pub(super) async fn observe(&mut self, slot: Slot) {
        if let ObservedChain::Remote(remote) = self {
            remote.observe(slot).await;
        }
    }

    pub(super) fn record(&self, slot: Slot) -> Record {
        match self {
            ObservedChain::Embedded(chain) => chain.record(slot),
            ObservedChain::Remote(remote) => remote.record(slot),
        }
    }

    /// Returns the arrival times of a completed slot's messages. Empty on a real chain, which does not expose them.
    pub(super) fn moments(&self, slot: Slot) -> Moments {
        match self {
            ObservedChain::Embedded(chain) => chain.moments(slot),
            ObservedChain::Remote(_) => Moments::default(),
        }
    }

    pub(super) fn status(&self) -> ChainStatus {
        match self {
            ObservedChain::Embedded(chain) => chain.status(),
            ObservedChain::Remote(remote) => remote.status(),
        }
    }

    pub(super) fn checks(&self) -> Option<ChainChecks> {
        match self {
            ObservedChain::Embedded(chain) => Some(chain.checks()),
            ObservedChain::Remote(_) => None,
        }
    }

    pub(super) async fn stop(self) {
        if let ObservedChain::Embedded(chain) = self {
            chain.stop().await;
        }
    }
}
