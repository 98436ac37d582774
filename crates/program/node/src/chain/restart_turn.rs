//! Times the restart that a node needs when its beacon nodes report a new fork schedule. The cluster's nodes restart in turn, and try to
//! avoid block proposals. `reconfiguration::switch::ForkRestart` decides the slot.

use eth::Spec;
use reconfiguration::switch::ForkRestart;

use super::ChainClient;

impl ChainClient {
    /// Waits until the node should restart to adopt `schedule`, a new fork schedule from its beacon nodes. That is normally the node's turn
    /// in the cluster's staggered restart, with no block proposal due. Returns immediately if the schedule change is about to take effect.
    pub(crate) async fn wait_for_restart(self, schedule: Spec) {
        let turn = self.config.turn;
        let mut restart = ForkRestart::new(turn.me, turn.nodes, &self.config.spec, &schedule);
        if restart.is_urgent(self.current_slot()) {
            return;
        }

        tracing::info!(topic = "app", "Fork schedule changed, will restart when no block proposal is due");
        loop {
            let slot = self.quiet_moment().await;
            if restart.is_due(slot, &self.proposals()) {
                return;
            }
        }
    }
}
