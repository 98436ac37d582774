//! Forecasts how long a voluntary exit will take, and when and where the funds will arrive. The operator sees this before signing the exit.

use cluster::GroupKey;
use staking::chain_view::ChainView;

/// Returns lines that describe what delays these validators' exits, how long the nodes must keep running, and when and where the funds
/// arrive. Anything that the beacon node does not report is shown as unknown.
pub(crate) async fn forecast(chain: &ChainView, keys: &[GroupKey]) -> Vec<String> {
    staking::validator_status::exit_forecast(
        &crate::terminal::waiting_for_chain(chain.facts_for_exits()).await,
        keys,
    )
}
