//! Stores each block proposal's timings in the earnings database. Also warns if one node leads more than its share of block proposals.
//!
//! The nodes take turns as QBFT leader, and the leader supplies the cluster's block. A node leads out of turn when the scheduled leader's
//! round fails.

use std::sync::Arc;

use diagnosis::BlockSteps;
use duty::{Lead, LeaderShare};
use earnings::{FileError, HistoryFile, Reader};
use qbft::PeerIndex;
use store::clock::unix_now;

use crate::chain::ChainClient;

pub(crate) struct BlockLog {
    pub(super) chain: ChainClient,
    pub(super) file: HistoryFile,
    pub(super) names: Arc<dyn Fn() -> Vec<String> + Send + Sync>,
}

impl BlockLog {
    /// Saves the timelines of recent block proposals to the earnings database, once per slot. A timeline shows when each step happened,
    /// such as requesting and receiving the block. It is saved again if it has changed since the last save. Never returns.
    pub(crate) async fn run(self) {
        let mut stored: Vec<BlockSteps> = Vec::new();
        loop {
            self.chain.quiet_moment().await;
            let recent = self.chain.config.status.read(BlockSteps::recent);
            stored.retain(|steps| recent.iter().any(|other| other.slot == steps.slot));

            for steps in recent {
                if stored.contains(&steps) {
                    continue;
                }
                let previous = stored.iter().rfind(|other| other.slot == steps.slot);
                match self.store(steps.clone(), previous).await {
                    Ok(()) => stored.push(steps),
                    // The earnings collector reports history file errors to the operator.
                    Err(error) => {
                        tracing::debug!(topic = "tracker", slot = steps.slot, %error, "Failed to save block timings")
                    }
                }
            }
        }
    }

    async fn store(&self, steps: BlockSteps, previous: Option<&BlockSteps>) -> Result<(), FileError> {
        let is_out_of_turn = previous.is_none() && steps.leader != steps.turn;
        let affects_summary = steps.is_lost != previous.is_some_and(|previous| previous.is_lost);
        let file = self.file.clone();
        let store = move || {
            file.store_steps(&steps)?;
            if is_out_of_turn {
                Reader::open(file.path(), unix_now())?.latest_steps(LeaderShare::BLOCKS)
            } else {
                Ok(Vec::new())
            }
        };

        let latest = tokio::task::spawn_blocking(store).await.map_err(std::io::Error::from)??;
        self.compare_leaders(&latest);

        if affects_summary {
            super::summary::rebuild(&self.chain, &self.file, |_, note| note).await?;
        }
        Ok(())
    }

    fn compare_leaders(&self, latest: &[BlockSteps]) {
        let peers = self.chain.config.status.read(|state| state.peer_names.clone());
        let takes_bids = self.chain.config.builders.are_wanted() || self.chain.is_gloas();
        let Some(LeaderShare { leader, led, turns, blocks }) = skewed_share(latest, &peers, takes_bids)
        else {
            return;
        };

        self.chain.config.metrics.skewed_share(leader);
        let peer = (self.names)().into_iter().nth(leader.0.into()).unwrap_or_default();
        tracing::warn!(
            topic = "qbft", %peer, led, turns, blocks,
            help = "the beacon nodes of earlier leaders may be slow, or this peer may be withholding its votes for their blocks. Compare \
                the operators' builder settings and check the logs for skipped rounds",
            "One node is leading more than its share of block proposals, which lets it choose the builders"
        );
    }
}

/// Detects a node that leads QBFT for more blocks than the leader rotation assigns to it. This matters because the leader chooses the
/// block. `latest` lists the cluster's blocks, newest first.
///
/// Only the newest block's leader is checked, and only if that block was assigned to another node. The result is `Some` if the leader has
/// led at least 1.5 times as many blocks as it was assigned, and at least two more.
///
/// A block is ignored if its actual or assigned leader is no longer in `peers`.
///
/// Without bids, a leader has no builder to choose, and a slow one is skipped on purpose. Caplin, for one, holds back each block for a second
/// or more.
fn skewed_share(latest: &[BlockSteps], peers: &[String], takes_bids: bool) -> Option<LeaderShare> {
    let position = |name: &Option<String>| {
        let (position, _) = (0..=u8::MAX).zip(peers).find(|(_, peer)| name.as_ref() == Some(peer))?;
        Some(PeerIndex(position))
    };
    let leads = latest
        .iter()
        .filter_map(|steps| Some(Lead { turn: position(&steps.turn)?, leader: position(&steps.leader)? }));
    LeaderShare::if_skewed(&leads.collect::<Vec<_>>()).filter(|_| takes_bids)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_leaders_count_at_their_present_positions_and_only_with_bids() {
        let latest = [("a", "b"), ("former", "b"), ("a", "b")].map(|(turn, leader)| BlockSteps {
            turn: Some(turn.into()),
            leader: Some(leader.into()),
            ..BlockSteps::default()
        });
        let expected = LeaderShare { leader: PeerIndex(0), led: 2, turns: 0, blocks: 2 };
        let peers = ["b", "a"].map(String::from);

        assert_eq!(skewed_share(&latest, &peers, true), Some(expected));
        assert_eq!(skewed_share(&latest, &peers, false), None);
    }
}
