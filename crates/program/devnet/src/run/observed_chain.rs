//! The chain of a run, and what it shows of the cluster's duties.

use cluster::GroupKey;
use eth::{Slot, Spec, ValidatorIndex};
use mockchain::{ChainStatus, Endpoint};
use url::Url;

use super::embedded::{ChainChecks, Embedded};
use super::record::Record;
use super::remote::Remote;
use super::timing::Moments;

/// The embedded chain, or a real one behind a beacon node.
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

    /// The beacon nodes of each node. On a real chain they share one.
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

    /// The embedded chain, which alone counts requests.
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

    /// The key of a validator of the cluster.
    pub(super) fn key(&self, validator: ValidatorIndex) -> Option<GroupKey> {
        match self {
            ObservedChain::Embedded(chain) => chain.key(validator),
            ObservedChain::Remote(remote) => remote.key(validator),
        }
    }

    /// Slots until the duties of a slot count.
    pub(super) fn lag(&self) -> u64 {
        match self {
            ObservedChain::Embedded(_) => super::embedded::LAG,
            ObservedChain::Remote(_) => super::remote::LAG,
        }
    }

    /// The duties that this chain does not show, as text.
    pub(super) fn not_observed(&self) -> Option<&'static str> {
        match self {
            ObservedChain::Embedded(_) => None,
            ObservedChain::Remote(_) => Some(super::remote::NOT_OBSERVED),
        }
    }

    /// Expects an exit that is submitted in this slot.
    pub(super) fn expect_exit(&mut self, slot: Slot, validator: ValidatorIndex) {
        match self {
            ObservedChain::Embedded(chain) => chain.expect_exit(slot, validator),
            ObservedChain::Remote(remote) => remote.expect_exit(slot, validator),
        }
    }

    /// Computes what is expected of a slot, as far as that takes time.
    pub(super) async fn prepare(&mut self, slot: Slot) {
        if let ObservedChain::Embedded(chain) = self {
            chain.find_contributors(slot).await;
        }
    }

    /// Reads the data of a completed slot that is not available later.
    pub(super) async fn observe(&mut self, slot: Slot) {
        if let ObservedChain::Remote(remote) = self {
            remote.observe(slot).await;
        }
    }

    /// The duties of a completed slot.
    pub(super) fn record(&self, slot: Slot) -> Record {
        match self {
            ObservedChain::Embedded(chain) => chain.record(slot),
            ObservedChain::Remote(remote) => remote.record(slot),
        }
    }

    /// When the messages of a completed slot arrived. A real chain does not show that.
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
