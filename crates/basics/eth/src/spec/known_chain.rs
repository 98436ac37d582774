//! What is known of a chain without asking a beacon node, and what beacon nodes may add to it.

use serde::{Deserialize, Serialize};

use super::{Difference, Spec};
use crate::{Epoch, FAR_FUTURE_EPOCH};

/// How many announcements are kept of one beacon node. A real one makes a few in a year.
const ANNOUNCEMENTS: usize = 16;

/// A chain's constants and its forks so far, built in or stored. No beacon node changes the constants, or the forks up to
/// `settled`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KnownChain {
    /// The configuration that was followed last. Its forks after `settled` may yet be postponed or dropped.
    pub spec: Spec,
    /// The last epoch whose forks are certain. It follows finality and not the clock, because a beacon node that was not
    /// updated misses a fork, and reports it only afterwards.
    pub settled: Epoch,
    /// The forks after `settled` that the main beacon nodes have scheduled, the oldest first.
    pub announcements: Vec<Announcement>,
}

/// A fork that a main beacon node has scheduled. A schedule alone does not show whether it lacks a fork because it is older or newer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Announcement {
    /// The beacon node's address without its secrets.
    pub beacon_node: String,
    /// The fork's name in lower case.
    pub fork: String,
    /// Its first epoch.
    pub epoch: Epoch,
    /// Whether the beacon node has dropped or moved it since.
    pub is_withdrawn: bool,
}

impl Spec {
    /// The names and epochs of all scheduled forks, in their order, with one that this release does not know.
    pub fn scheduled_forks(&self) -> Vec<(String, Epoch)> {
        let known = self.forks.iter().map(|scheduled| (scheduled.fork.to_string(), scheduled.epoch));
        let newer = self.newer_fork.iter().map(|newer| (newer.name.clone(), newer.epoch));
        known.chain(newer).filter(|(_, epoch)| *epoch != FAR_FUTURE_EPOCH).collect()
    }

    /// The epoch of the last scheduled fork, by which nodes compare their schedules.
    pub fn last_fork_epoch(&self) -> Epoch {
        self.scheduled_forks().into_iter().map(|(_, epoch)| epoch).max().unwrap_or_default()
    }
}

impl KnownChain {
    /// A chain of which no beacon node has told anything yet.
    pub fn new(spec: Spec, settled: Epoch) -> KnownChain {
        KnownChain { spec, settled, announcements: Vec::new() }
    }

    /// Notes which forks the main beacon nodes schedule, and which they no longer do. `names` and `main` are in order of preference, with
    /// `None` for one that does not answer. Returns whether that is news.
    pub fn record_forks(&mut self, names: &[String], main: &[Option<&Spec>]) -> bool {
        let mut received = Vec::new();
        for (name, reported) in names.iter().zip(main) {
            let is_its = |known: &&Announcement| known.beacon_node == *name && known.epoch > self.settled;
            let mut its: Vec<Announcement> = self.announcements.iter().filter(is_its).cloned().collect();
            if let Some(reported) = reported.filter(|reported| self.admit(reported).is_ok()) {
                its.iter_mut().for_each(|known| known.is_withdrawn = true);
                for (fork, epoch) in
                    reported.scheduled_forks().into_iter().filter(|(_, epoch)| *epoch > self.settled)
                {
                    its.retain(|known| (&known.fork, known.epoch) != (&fork, epoch));
                    its.push(Announcement { beacon_node: name.clone(), fork, epoch, is_withdrawn: false });
                }
            }
            received.extend(its.split_off(its.len().saturating_sub(ANNOUNCEMENTS)));
        }
        std::mem::replace(&mut self.announcements, received) != self.announcements
    }

    /// [`KnownChain::follow_at_start`] without the beacon nodes that still schedule a withdrawn fork. They have to be [heard](Self::record_forks)
    /// first.
    pub fn choose(&self, names: &[String], main: &[Option<&Spec>], present: Epoch) -> Option<Spec> {
        // A beacon node that is away stands for the followed forks, which it may be the only one to know.
        let is_current =
            |reported: &Option<&Spec>| !self.has_withdrawn_fork(reported.unwrap_or(&self.spec), names);
        self.follow_at_start(&main.iter().copied().filter(is_current).collect::<Vec<_>>(), present)
    }

    /// A fork is withdrawn when the first main beacon node has dropped or moved it, or most of them have. A single later one may only
    /// have gone back to an older release.
    fn has_withdrawn_fork(&self, spec: &Spec, names: &[String]) -> bool {
        spec.scheduled_forks().into_iter().any(|(fork, epoch)| {
            let withdraws = |name: &String| {
                self.announcements.contains(&Announcement {
                    beacon_node: name.clone(),
                    fork: fork.clone(),
                    epoch,
                    is_withdrawn: true,
                })
            };
            names.first().is_some_and(withdraws)
                || 2 * names.iter().filter(|name| withdraws(name)).count() > names.len()
        })
    }

    /// Checks that a beacon node's configuration has the chain's constants and its settled forks.
    ///
    /// # Errors
    /// The first [`Difference`].
    pub fn admit(&self, reported: &Spec) -> Result<(), Difference> {
        self.spec.require_same(reported, self.settled)
    }

    /// The configuration to follow in the present epoch. `main` has what the beacon nodes say that may teach forks, in order of
    /// preference, with `None` for one that does not answer. Returns `None` if none of them is admitted.
    ///
    /// The forks up to the present stay as they are while one of these beacon nodes confirms them. Of the forks that lie ahead
    /// the newest schedule counts, since beacon nodes are updated one after the other.
    pub fn follow(&self, main: &[Option<&Spec>], present: Epoch) -> Option<Spec> {
        let admitted = || main.iter().flatten().copied().filter(|reported| self.admit(reported).is_ok());
        let confirming = admitted().find(|reported| self.spec.require_same(reported, present).is_ok());
        let first = confirming.or_else(|| admitted().next())?;
        let alike = admitted().filter(|reported| first.require_same(reported, present).is_ok());
        // If each schedules a fork that the other does not, neither is newer, and the order decides.
        let is_newer =
            |reported: &Spec, than: &Spec| than.is_outdated_by(reported) && !reported.is_outdated_by(than);
        let newest =
            alike.fold(first, |newest, reported| if is_newer(reported, newest) { reported } else { newest });
        // A fork is dropped only when all have answered: the one that is away may be the one that knows of it.
        let may_be_missing = confirming.is_some() && main.contains(&None) && is_newer(&self.spec, newest);
        Some(if may_be_missing { with_forks_of(&self.spec, newest) } else { newest.clone() })
    }

    /// The same for a node that starts, and may have missed a fork. A beacon node that was not updated confirms the old forks, so
    /// the first one is believed if it only adds a fork that this release knows.
    pub fn follow_at_start(&self, main: &[Option<&Spec>], present: Epoch) -> Option<Spec> {
        let adds_a_fork = |reported: &&Spec| {
            self.admit(reported).is_ok()
                && reported.check_known(present).is_ok()
                && self.spec.is_outdated_by(reported)
                && !reported.is_outdated_by(&self.spec)
        };
        match main.first().copied().flatten().filter(adds_a_fork) {
            Some(reported) => KnownChain::new(reported.clone(), self.settled).follow(main, present),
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

/// The configuration `reported`, with the forks of `known` and the due times that come with them.
fn with_forks_of(known: &Spec, reported: &Spec) -> Spec {
    Spec {
        forks: known.forks.clone(),
        newer_fork: known.newer_fork.clone(),
        due_gloas: known.due_gloas,
        payload_due_bps: known.payload_due_bps,
        payload_attestation_due_bps: known.payload_attestation_due_bps,
        ..reported.clone()
    }
}
