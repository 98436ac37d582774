//! Asks the keeper (the process that holds the key shares) to update the validator client's proposer config file, and reports the result in
//! `phalanx status`.

use std::time::Duration;

use diagnosis::facts::ProposerConfigState;
use tokio::time::Instant;

use crate::chain::ChainClient;
use crate::keeper::link::Link;
use crate::keeper::proposer_config::{NodeFacts, scheduled_gas_limit};
use crate::keeper::request::{Request, Response};

const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// How long `phalanx status` advises restarting the validator client after its proposer config file (fee recipients and gas limits) was
/// rewritten. The advice has a time limit because the node cannot detect the restart. If the client keeps sending outdated settings, a
/// separate check reports that.
const RESTART_REMINDER: Duration = Duration::from_secs(3_600);

/// Periodically asks the keeper (the process that holds the key shares) to update the validator client's proposer config file, and records
/// the result for `phalanx status`. Runs until the task is aborted.
///
/// `relies_on_client` is true if the node is configured to depend on an external validator client for signing.
pub(crate) async fn follow(chain: ChainClient, keeper: Link, relies_on_client: bool) {
    let spec = &chain.config.spec;
    let mut rewritten_at = None;

    loop {
        // A client may also sign beside the node's own signers.
        let has_client = relies_on_client || chain.has_client_sent_settings();
        let scheduled_gas_limit = scheduled_gas_limit(spec, &chain.config.preferences.schedule());
        let request = Request::UpdateProposerConfig(NodeFacts { has_client, scheduled_gas_limit });

        if let Ok(Response::ProposerConfig(outcome)) = keeper.request(request).await {
            // Without Gloas, the node overrides all of the client's proposer settings.
            if outcome.is_rewritten && spec.fork_epoch(eth::Fork::Gloas).is_some() {
                rewritten_at = Some(Instant::now());
            }
            let state = match outcome.problem {
                Some(problem) => ProposerConfigState::Problem { cause: problem.cause, help: problem.help },
                None if rewritten_at.is_some_and(|at| at.elapsed() < RESTART_REMINDER) => {
                    ProposerConfigState::Rewritten
                }
                None => ProposerConfigState::Fine,
            };
            chain.config.status.update(|observed| observed.proposer_config = state);
        }

        let next = if has_client { store::ticks::next } else { store::ticks::next_seldom };
        next(POLL_INTERVAL).await;
    }
}
