//! Decides whether a starting node runs, whether it first switches to a new cluster lock from a cluster change, and which checks it must
//! pass before signing. The node and the simulator share this code.
//!
//! A starting node calls these functions in order, and then runs the duty engine:
//!
//! 1. `first_action` decides whether to refuse to run, to switch to the new lock, or to run with the current one.
//! 2. `FirstUse::at` applies only to new key shares from a resharing that have signed nothing yet. It makes the node wait until the old
//!    shares' last duties are over.
//! 3. `Precautions::of` decides whether to run the doppelganger check, and whether to ask the peers if the slashing DB is missing
//!    signatures.

use eth::{Epoch, Spec};
use qbft::Time;

use crate::node_state::{NodeState, Phase, UnusedShares, Watch};

/// What a starting node does before it loads its key shares.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FirstAction {
    /// The node refuses to start, because its operator has left the cluster. It only moves its key shares to an archive directory.
    Refuse,
    /// A cluster change has produced a new lock. The node first switches to that lock, and then runs.
    Switch,
    /// The node runs with its current cluster lock, because there is no newer one or it is too early to switch.
    Run,
}

/// The state, at startup, of a new cluster lock that is on disk but has not yet replaced the node's current one.
#[derive(Clone, Copy, Debug)]
pub struct PendingLock {
    /// The last epoch in which the current key shares may sign, before those of the pending cluster lock take over. `None` if that lock
    /// only adds validators, so that the current shares do not expire.
    pub last_epoch: Option<Epoch>,
    /// Whether all operators have finished the key ceremony that created the new cluster lock. Until then, the peers may still need
    /// messages from this node.
    pub is_ceremony_over: bool,
}

/// Decides what a starting node does first. It refuses to run if its operator has left the cluster. Otherwise it either switches to `next`,
/// the new cluster lock from a cluster change, or runs with its current lock.
///
/// `now` is the current epoch, or `None` while the chain's constants are not known.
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

/// Whether a starting node may begin to sign with its new key shares, or must wait. After a resharing, all nodes move to their new shares
/// at an agreed time. A node that starts before that time waits.
///
/// Until their first use, a file in the data directory marks the shares as unused. That file can spare the node its usual startup check, in
/// which it asks its peers for signatures that its slashing DB lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FirstUse {
    /// The node must wait until the given time, when the whole cluster starts using the new key shares. They stay marked as unused on disk,
    /// so the wait resumes after a restart.
    WaitUntil(Time),
    /// The node may start signing with the new key shares, but must first durably delete the file that marks them as unused.
    ///
    /// While that file exists, a starting node can skip asking its peers whether its slashing DB is missing signatures. Skipping the check
    /// is safe only until the shares first sign.
    Begin {
        /// If set, the node may sign duties after this time without first asking its peers whether its slashing DB is missing signatures.
        /// Skipping that check is safe because the new key shares have never signed.
        ///
        /// The value depends on when the node starts, relative to the shares' first slot:
        ///
        /// - Before the slot: the node's start time.
        /// - During the slot: just before the slot began, so that the node can still perform the slot's duties.
        /// - After the slot: `None`, because another process could have signed with the shares by then.
        trusted_since: Option<Time>,
    },
}

impl FirstUse {
    /// Decides whether a starting node may use its new key shares yet. After a resharing, the old shares sign up to an agreed last slot. If
    /// that slot's duties are not over at `now`, the node must wait.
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

/// The inputs from which [`Precautions::of`] chooses the node's startup checks: the flags `--trust-ledger` and `--doppelganger-epochs`, and
/// whether this is the first start after a resharing.
#[derive(Clone, Copy, Debug)]
pub struct Circumstances {
    /// Whether the operator has passed `--trust-ledger`, to start signing without asking the peers whether the slashing DB is missing
    /// signatures. Ignored after a restore from backup or a migration from Charon.
    pub operator_trusts_ledger: bool,
    /// The number of epochs that the doppelganger check lasts (`--doppelganger-epochs`). Zero skips the check.
    pub doppelganger_epochs: u64,
    /// Whether this is the first start with new key shares.
    pub has_new_shares: bool,
    /// Whether the node may assume that its new key shares have never signed.
    ///
    /// True if this is the node's first start with these shares, and their first valid slot has not ended. At any later time, another
    /// process might have used the shares for earlier slots.
    pub are_shares_unused: bool,
}

/// The checks that a starting node runs before it signs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Precautions {
    /// Whether the node trusts its slashing ledger from the start. It then skips the rollback check, which asks the peers whether the
    /// ledger is missing signatures.
    pub trusts_ledger: bool,
    /// Whether the node runs the doppelganger check before it signs, and why. The check watches the chain for another signer of the same
    /// validators.
    pub watch: Watch,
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
