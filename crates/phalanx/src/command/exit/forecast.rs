//! What an operator is told before an exit is signed.

use cluster::GroupKey;
use staking::chain_view::ChainView;

/// Lines that warn of what delays the exits of these validators, and say until when the nodes must run and when and where the
/// money arrives. What the beacon node does not tell is named as unknown.
pub(crate) async fn forecast(chain: &ChainView, keys: &[GroupKey]) -> Vec<String> {
    staking::validator_status::exit_forecast(
        &crate::terminal::waiting_for_chain(chain.facts_for_exits()).await,
        keys,
    )
}
