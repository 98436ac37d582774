//! Waits for the moment at which the node restarts for a new fork schedule. `reconfiguration::switch::ForkRestart` has the rule.

use eth::Spec;
use reconfiguration::switch::ForkRestart;

use super::ChainClient;

impl ChainClient {
    /// Waits until the node should restart to follow the new fork schedule.
    pub(crate) async fn wait_for_restart(self, schedule: Spec) {
        let turn = self.config.turn;
        let mut restart = ForkRestart::new(turn.me, turn.nodes, &self.config.spec, &schedule);
        if restart.is_urgent(self.current_slot()) {
            return;
        }

        tracing::info!(topic = "app", "Fork schedule changed, will restart when no block proposal is due");
        loop {
            let slot = self.quiet_moment().await;
            if restart.is_due(slot, &self.state.proposals.lock()) {
                return;
            }
        }
    }
}
