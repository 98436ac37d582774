//! Fetches the block headers that the duty engine needs to validate attestation data or a block before the cluster agrees on it.

use std::ops::ControlFlow;

use beacon::api::BlockSummary;
use beacon::client::Client;
use duty::chain::{BlockCheck, BlockHeader, HeaderQuery, prefers_header};
use duty::{BeaconNodeId, Duty, Input};
use eth::Root;

use super::ChainClient;

impl ChainClient {
    /// Asks the beacon nodes whether they know `block` and have verified it, and where it lies relative to their head. Returns the result
    /// as an `Input::BlockChecked` for the duty engine.
    ///
    /// The engine needs this to validate what a consensus leader proposes for `duty`. `block` is either the head that a proposed
    /// attestation votes for, or the parent of a proposed block.
    pub(crate) async fn check_block(self, duty: Duty, block: Root) -> Input {
        let client = self.retrying_client().noting_source();
        let mut check = BlockCheck::new(duty, block, &self.config.spec);
        loop {
            match check.on_header(fetch_header(&client, check.query()).await) {
                ControlFlow::Continue(next) => check = next,
                ControlFlow::Break((status, position)) => {
                    return Input::BlockChecked {
                        duty,
                        block,
                        source: client.source().map(BeaconNodeId),
                        status,
                        position,
                    };
                }
            }
        }
    }
}

/// Fetches a block header. Returns `None` if there is no such block or the request fails.
pub(super) async fn fetch_header(client: &Client, query: HeaderQuery) -> Option<BlockHeader> {
    let summary = match query {
        HeaderQuery::Root(root) => {
            client.block_header(root, |summary| prefers_header(&header_of_summary(summary))).await
        }
        HeaderQuery::Slot(slot) => client.block_if_shown(slot).await,
        HeaderQuery::Head => client.head().await.map(Some),
    };
    summary.ok().flatten().as_ref().map(header_of_summary)
}

fn header_of_summary(
    &BlockSummary { root, slot, parent_root, execution_optimistic }: &BlockSummary,
) -> BlockHeader {
    BlockHeader { root, slot, parent_root, is_optimistic: execution_optimistic }
}
