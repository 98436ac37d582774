//! The requests with which a node looks for a second signer in recent blocks. Like other observations, they go only to the healthiest
//! endpoint, and a rejection does not affect its health.

use std::collections::BTreeSet;

use eth::{BeaconBlockHeader, Epoch, Root, Slot, ValidatorIndex};
use serde::Deserialize;

use super::Client;
use super::call::{Call, Limits, json_body};
use super::parts::query_in_parts;
use crate::api::block::Block;
use crate::error::Error;

#[derive(Clone, Debug, Deserialize)]
pub struct SignedHeader {
    pub message: BeaconBlockHeader,
    /// The signature, not verified.
    pub signature: eth::collection::ByteList<2264>,
}

impl Client {
    /// Fetches the signed header of the block with this ID, such as a root or `head`, and the root that the beacon node gives for it.
    ///
    /// # Errors
    /// The request fails, or the beacon node does not have the block.
    pub async fn signed_header(&self, id: impl std::fmt::Display) -> Result<(Root, SignedHeader), Error> {
        #[derive(Deserialize)]
        struct Entry {
            root: Root,
            header: SignedHeader,
        }

        let call = self.get("block_header", format!("/eth/v1/beacon/headers/{id}"), Limits::HEADER);
        self.observe(call).await.map(|Entry { root, header }| (root, header))
    }

    /// Fetches the contents of the block with this root.
    ///
    /// # Errors
    /// The request fails, or the beacon node does not have the block.
    pub async fn contents_of(&self, root: Root) -> Result<Block, Error> {
        self.observe_with(self.blinded_block_call(root), super::read::block).await
    }

    /// Fetches the slots in which these validators attest in `epoch`, which may be the previous one.
    ///
    /// # Errors
    /// The request fails.
    pub async fn attester_slots(
        &self,
        epoch: Epoch,
        indices: &[ValidatorIndex],
    ) -> Result<BTreeSet<Slot>, Error> {
        #[derive(Deserialize)]
        struct Entry {
            slot: Slot,
        }

        // Some beacon nodes reject an empty list.
        if indices.is_empty() {
            return Ok(BTreeSet::new());
        }

        let path = format!("/eth/v1/validator/duties/attester/{epoch}");
        let config = &self.inner.config;
        let send = |part| {
            self.observe(Call::post_json(config, "attester_duties", &path, json_body(&part), Limits::DUTIES))
        };
        let parts: Vec<Vec<Entry>> = query_in_parts(indices, usize::MAX, send).await?;
        Ok(parts.into_iter().flatten().map(|entry| entry.slot).collect())
    }

    /// Sends each request of the block search once, for the epoch before the head's.
    ///
    /// # Errors
    /// One of the requests fails.
    pub async fn test_block_search(&self, validator: ValidatorIndex, spec: &eth::Spec) -> Result<(), Error> {
        let (root, head) = self.signed_header("head").await?;
        if head.message.slot > Slot(0) {
            self.contents_of(root).await?;
        }

        // Lodestar drops the previous epoch's duties during an epoch's last slot.
        let soon = Slot(head.message.slot.0.saturating_add(2));
        let epoch = Epoch(spec.epoch_of(soon).0.saturating_sub(1));
        self.attester_slots(epoch, &[validator]).await?;
        self.committees(epoch, spec.first_slot(epoch)).await.map(drop)
    }
}
