//! Adopts the cluster's `builder-api` setting if this node's operator has not set the flag. The node turns the setting on once more than
//! half of all operators have enabled it explicitly.
//!
//! If an operator has enabled the setting explicitly, but too few nodes have it on to sign a builder's block, the status lists the nodes
//! that have it off. That does not apply from Gloas on if the cluster has a builder list, which enables bids on every node.

use std::sync::atomic::Ordering;

use duty::{BuilderStance, Input};
use eth::{Epoch, Fork};
use qbft::PeerIndex;
use wire::charon::PeerInfo;

use super::Runtime;

impl Runtime {
    pub(super) fn note_builder_setting(&mut self, peer: PeerIndex, info: &PeerInfo) {
        let stance = if info.follows_on_builders {
            BuilderStance::Followed(info.builder_api)
        } else {
            BuilderStance::Chosen(info.builder_api)
        };
        self.parts.status.update(|state| _ = state.builders.peers.insert(peer, info.builder_api));

        let was_on = self.parts.builder_setting.is_on();
        self.parts.builder_setting.note_peer(peer, stance);
        let is_on = self.parts.builder_setting.is_on();
        if is_on == was_on {
            return;
        }

        tracing::info!(
            topic = "app",
            builder_api = is_on,
            "--builder-api is not set, using the cluster's setting"
        );
        self.parts.chain.config.builders.are_wanted.store(is_on, Ordering::Relaxed);
        self.parts.host.set_takes_builders(is_on);
        self.step(Input::TakesBuilders(is_on));

        let data = self.parts.data.clone();
        let chain = self.parts.chain.clone();
        self.tasks.spawn_blocking(move || {
            if let Err(error) = store::builders::write_learned_setting(&data, chain.config.builders.are_wanted()) {
                tracing::warn!(topic = "app", %error, "Failed to save the cluster's --builder-api setting, so it will be lost on restart");
            }
        });
    }

    pub(super) fn show_nodes_that_block_builders(&self, epoch: Epoch) {
        let mut blocking = self.parts.builder_setting.blocking_nodes(self.parts.engine.threshold());
        // From Gloas on, the cluster's list switches bids on at every node.
        let has_list = !self.parts.chain.config.builders.list.borrow().builders.is_empty();
        let uses_list = has_list && self.parts.spec.fork_at(epoch) >= Fork::Gloas;
        if uses_list {
            blocking.clear();
        }

        self.parts.status.update(|state| {
            state.builders.blocking = blocking;
            state.builders.is_off = !uses_list && !self.parts.builder_setting.is_on();
        });
    }
}
