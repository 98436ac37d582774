//! Decides three things when a node starts: whether the node runs, whether it switches to its next lock, and which checks it must pass
//! before signing. The node and the simulator share this code.
//!
//! A starting node calls these functions in order, and then runs the duty engine:
//!
//! 1. `first_action` decides whether to refuse to run, to switch to the next lock, or to run with the current lock.
//! 2. `FirstUse::at` applies only to key shares that have signed nothing yet. It decides whether the node must wait before using them.
//! 3. `Precautions::of` chooses the checks to pass before signing: the rollback check and the doppelganger check.

use eth::{Epoch, Spec};
use qbft::Time;

use crate::node_state::{NodeState, Phase, UnusedShares, Watch};

/// What a starting node does before it loads its key shares.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FirstAction {
    /// The operator has left the cluster, so the node archives its key shares and does not run.
    Refuse,
    /// A cluster change has produced a new lock. The node first switches to that lock, and then runs.
    Switch,
    /// The node runs with its current lock.
    Run,
}

/// The state of the cluster lock that a node has yet to switch to, as found at startup.
#[derive(Clone, Copy, Debug)]
pub struct PendingLock {
    /// The last epoch of the old shares; `None` if the lock only adds validators.
    pub last_epoch: Option<Epoch>,
    /// Whether the lock's ceremony is over for all operators. Until then, the peers may still need messages from this node.
    pub is_ceremony_over: bool,
}

/// Decides what a starting node does first: refuse to run, switch to its next lock, or run with its current lock. `now` is the current
/// epoch, or `None` while the chain's constants are not known.
pub fn first_action(
    has_left: bool,
    phase: Phase,
    next: Option<PendingLock>,
    now: Option<Epoch>,
) -> FirstAction {
    if has_left {
        return FirstAction::Refuse;
    }
    let Some(next) = next else { return FirstAction::Run };
    let is_due = match next.last_epoch {
        // While the current epoch is unknown, the old shares do not count as expired.
        Some(last) => now.is_some_and(|epoch| epoch > last),
        // The next lock only adds validators, so the present shares do not expire. Wait only for the end of the ceremony, because the peers
        // may need this node's messages until then.
        None => next.is_ceremony_over,
    };
    // An interrupted switch leaves a mix of old and new files, so it must be finished before the node can run.
    if is_due || phase == Phase::Switching { FirstAction::Switch } else { FirstAction::Run }
}

/// What a starting node does if a marker file says that its key shares have signed nothing yet. Such shares need no rollback check, which
/// asks the peers whether the slashing ledger is missing signatures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FirstUse {
    /// Wait until the given time, when the peers restart with the new key shares. The file that marks the shares as unused is kept, so that
    /// this node resumes the wait if it restarts earlier.
    WaitUntil(Time),
    /// The node starts using the key shares. First it must durably delete the file that marks them as unused. Otherwise, a later start
    /// would still treat the shares as unused, and would skip the rollback check.
    Begin {
        /// If `Some`, the node trusts its slashing ledger from this time on, without asking its peers whether the ledger is missing
        /// signatures. See [`UnusedShares::trusted_since`].
        trusted_since: Option<Time>,
    },
}

impl FirstUse {
    /// Decides whether a starting node may use its new key shares `now`. If not, the node has to wait until the cluster switches to them.
    pub fn at(shares: UnusedShares, now: Time, spec: &Spec) -> FirstUse {
        let moment = shares.switch_time(spec);
        if now < moment {
            return FirstUse::WaitUntil(moment);
        }
        // If the node starts in time for the first slot of the new key shares, `trusted_since` is set. The node then skips the rollback
        // check.
        FirstUse::Begin { trusted_since: shares.trusted_since(now, spec) }
    }
}

/// The operator's settings, and whether the key shares are new. [`Precautions::of`] uses these inputs to choose the node's startup checks.
#[derive(Clone, Copy, Debug)]
pub struct Circumstances {
    /// Whether the operator has passed `--trust-ledger`.
    pub operator_trusts_ledger: bool,
    /// The number of epochs that the doppelganger check lasts (`--doppelganger-epochs`). Zero skips the check.
    pub doppelganger_epochs: u64,
    /// Whether this is the first start with new key shares.
    pub has_new_shares: bool,
    /// Whether it is certain that the new key shares have never signed. True if this is the node's first start with these shares, and their
    /// first slot has not ended.
    pub are_shares_unused: bool,
}

/// The checks that a starting node runs before it signs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Precautions {
    /// Whether the node trusts its slashing ledger from the start. It then skips the rollback check, which asks the peers whether the
    /// ledger is missing signatures.
    pub trusts_ledger: bool,
    /// The decision about the doppelganger check, which watches the chain for another signer.
    pub watch: Watch,
    /// Whether the node starts from a restored backup.
    pub is_restored: bool,
}

impl Precautions {
    /// Decides which checks the starting node runs before it signs: the rollback check, which detects an outdated slashing ledger, and the
    /// doppelganger check.
    pub fn of(node_state: NodeState, circumstances: Circumstances) -> Precautions {
        // The ledger is complete if the operator says so, or if the key shares have signed nothing yet.
        let is_ledger_presumed_complete =
            circumstances.operator_trusts_ledger || circumstances.are_shares_unused;
        // If the node was restored from a backup or has replaced Charon, its ledger is incomplete. The rollback check then always runs.
        let trusts_ledger = is_ledger_presumed_complete && node_state.can_trust_ledger();
        let watch = node_state.watch(circumstances.doppelganger_epochs, circumstances.has_new_shares);
        Precautions { trusts_ledger, watch, is_restored: node_state.is_restored() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn switches(phase: Phase, last_epoch: Option<u64>, is_ceremony_over: bool, now: Option<u64>) -> bool {
        let next = PendingLock { last_epoch: last_epoch.map(Epoch), is_ceremony_over };
        first_action(false, phase, Some(next), now.map(Epoch)) == FirstAction::Switch
    }

    #[test]
    fn a_start_switches_to_new_shares_only_if_the_old_ones_are_known_to_be_over() {
        let switches_in = |now| switches(Phase::NextLock, Some(9), true, now);
        assert_eq!([None, Some(8), Some(9), Some(10)].map(switches_in), [false, false, false, true]);
    }

    #[test]
    fn a_start_finishes_a_switch_and_takes_more_validators_after_their_ceremony() {
        assert!(switches(Phase::Switching, Some(9), false, None));
        assert_eq!(
            [true, false].map(|is_over| switches(Phase::NextLock, None, is_over, None)),
            [true, false]
        );
    }

    #[test]
    fn a_node_that_has_left_neither_switches_nor_runs() {
        let next = PendingLock { last_epoch: None, is_ceremony_over: true };
        assert_eq!(first_action(true, Phase::NextLock, Some(next), None), FirstAction::Refuse);
        assert_eq!(first_action(false, Phase::Settled, None, None), FirstAction::Run);
    }
}
