//! What is known of a chain without asking a beacon node, and what beacon nodes may add to it.

use super::{Difference, Spec};
use crate::Epoch;

/// A chain's constants and its forks so far, built in or stored. No beacon node changes the constants, or the forks up to
/// `settled`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KnownChain {
    /// The configuration that was followed last. Its forks after `settled` may yet be postponed or dropped.
    pub spec: Spec,
    /// The last epoch whose forks are certain. It follows finality and not the clock, because a beacon node that was not
    /// updated misses a fork, and reports it only afterwards.
    pub settled: Epoch,
}

impl KnownChain {
    /// Checks that a beacon node's configuration has the chain's constants and its settled forks.
    ///
    /// # Errors
    /// The first [`Difference`].
    pub fn admit(&self, told: &Spec) -> Result<(), Difference> {
        self.spec.require_same(told, self.settled)
    }

    /// The configuration to follow in the present epoch. `main` has what the beacon nodes say that may teach forks, in order of
    /// preference, with `None` for one that does not answer. Returns `None` if none of them is admitted.
    ///
    /// The forks up to the present stay as they are while one of these beacon nodes confirms them. Of the forks that lie ahead
    /// the newest schedule counts, since beacon nodes are updated one after the other.
    pub fn follow(&self, main: &[Option<&Spec>], present: Epoch) -> Option<Spec> {
        let admitted = || main.iter().flatten().copied().filter(|told| self.admit(told).is_ok());
        let confirming = admitted().find(|told| self.spec.require_same(told, present).is_ok());
        let first = confirming.or_else(|| admitted().next())?;
        let alike = admitted().filter(|told| first.require_same(told, present).is_ok());
        // If each schedules a fork that the other does not, neither is newer, and the order decides.
        let is_newer = |told: &Spec, than: &Spec| than.is_outdated_by(told) && !told.is_outdated_by(than);
        let newest = alike.fold(first, |newest, told| if is_newer(told, newest) { told } else { newest });
        // A fork is dropped only when all have answered: the one that is away may be the one that knows of it.
        let may_be_missing = confirming.is_some() && main.contains(&None) && is_newer(&self.spec, newest);
        Some(if may_be_missing { with_forks_of(&self.spec, newest) } else { newest.clone() })
    }

    /// The same for a node that starts, and may have missed a fork. A beacon node that was not updated confirms the old forks, so
    /// the first one is believed if it only adds a fork that this release knows.
    pub fn follow_at_start(&self, main: &[Option<&Spec>], present: Epoch) -> Option<Spec> {
        let adds_a_fork = |told: &&Spec| {
            self.admit(told).is_ok()
                && told.check_known(present).is_ok()
                && self.spec.is_outdated_by(told)
                && !told.is_outdated_by(&self.spec)
        };
        match main.first().copied().flatten().filter(adds_a_fork) {
            Some(told) => KnownChain { spec: told.clone(), settled: self.settled }.follow(main, present),
            None => self.follow(main, present),
        }
    }

    /// Makes the forks certain that the chain has finalized. An unknown fork never becomes certain: the release that knows it
    /// has to learn it anew.
    pub fn settle(&mut self, finalized: Epoch, present: Epoch) {
        let last_known = self.spec.newer_fork.as_ref().map(|newer| Epoch(newer.epoch.0.saturating_sub(1)));
        self.settled = self.settled.max(finalized.min(present).min(last_known.unwrap_or(present)));
    }
}

/// The configuration `told`, with the forks of `known` and the due times that come with them.
fn with_forks_of(known: &Spec, told: &Spec) -> Spec {
    Spec {
        forks: known.forks.clone(),
        newer_fork: known.newer_fork.clone(),
        due_gloas: known.due_gloas,
        payload_due_bps: known.payload_due_bps,
        payload_attestation_due_bps: known.payload_attestation_due_bps,
        ..told.clone()
    }
}
