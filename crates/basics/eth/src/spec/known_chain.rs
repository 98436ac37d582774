//! The chain configuration that a node knows independently of its beacon nodes, and the rules for learning new forks from them.

use serde::{Deserialize, Serialize};

use super::{Difference, Spec};
use crate::{Epoch, FAR_FUTURE_EPOCH};

/// The maximum number of scheduled forks that are remembered per beacon node. A real beacon node schedules only a few per year.
const ANNOUNCEMENTS: usize = 16;

/// This node's own record of the chain's constants and fork schedule, either built in or stored on disk.
///
/// Beacon nodes may add, move or cancel forks whose epoch is later than `settled`, a finalized epoch. Everything else is fixed. A beacon
/// node's configuration is rejected if it differs in a constant, or in a fork up to `settled`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KnownChain {
    /// The chain configuration that this node used most recently. Forks scheduled after the finalized epoch `self.settled` may still be
    /// postponed or cancelled.
    pub spec: Spec,
    /// A finalized epoch. Forks up to this epoch are permanent: no beacon node's configuration can add, move or remove one.
    ///
    /// Using the current epoch would be too strict. If a beacon node is upgraded only after a fork has activated, it starts to report a new
    /// fork with a past epoch. This node must still be able to accept that fork.
    pub settled: Epoch,
    /// The forks after the epoch `self.settled` that this node's beacon nodes have scheduled, including forks that were later withdrawn.
    /// Backup beacon nodes are left out.
    ///
    /// There is one entry per beacon node, fork and activation epoch. Among one beacon node's entries, the most recently reported come
    /// last.
    pub announcements: Vec<Announcement>,
}

/// Records that a beacon node has scheduled a fork. Records are kept only for this node's main beacon nodes, not for its backups.
///
/// If a beacon node's schedule later omits the fork, the record shows that the fork was cancelled. Otherwise that would look the same as a
/// beacon node that never knew of the fork.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Announcement {
    /// The beacon node's URL, with any secrets removed.
    pub beacon_node: String,
    /// The fork's name in lower case.
    pub fork: String,
    /// The fork's activation epoch.
    pub epoch: Epoch,
    /// Whether the beacon node has since cancelled or rescheduled the fork.
    pub is_withdrawn: bool,
}

impl Spec {
    /// Returns the names and epochs of all scheduled forks in order, including the first fork that this release does not know.
    pub fn scheduled_forks(&self) -> Vec<(String, Epoch)> {
        let known = self.forks.iter().map(|scheduled| (scheduled.fork.to_string(), scheduled.epoch));
        let newer = self.newer_fork.iter().map(|newer| (newer.name.clone(), newer.epoch));
        known.chain(newer).filter(|(_, epoch)| *epoch != FAR_FUTURE_EPOCH).collect()
    }

    /// Returns the epoch of the last scheduled fork. Nodes use it to compare their fork schedules.
    pub fn last_fork_epoch(&self) -> Epoch {
        self.scheduled_forks().into_iter().map(|(_, epoch)| epoch).max().unwrap_or_default()
    }
}

impl KnownChain {
    /// Creates this node's record of the chain's constants and fork schedule, starting from `spec`.
    ///
    /// `settled` is a finalized epoch. A configuration that a beacon node reports later is rejected if its forks up to that epoch differ
    /// from those in `spec`.
    pub fn new(spec: Spec, settled: Epoch) -> KnownChain {
        KnownChain { spec, settled, announcements: Vec::new() }
    }

    /// Records which forks each beacon node has scheduled. If it no longer reports a fork recorded earlier, that fork is marked as
    /// cancelled or rescheduled. Returns true if anything changed.
    ///
    /// `names` lists this node's main beacon nodes (not the backup ones) in order of preference. `main[i]` is the configuration reported by
    /// `names[i]`, or `None` if it did not respond.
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

    /// Chooses a chain configuration from those that the beacon nodes report in the current epoch, `present`. Call
    /// [`record_forks`](Self::record_forks) first, so that cancelled and moved forks are known.
    ///
    /// `names` lists the main beacon nodes in order of preference. `main[i]` is the configuration from `names[i]`, or `None` if that beacon
    /// node did not respond.
    ///
    /// A configuration is ignored if it belongs to another chain. It is also ignored if it schedules a fork that the first beacon node, or
    /// a majority of `names`, has cancelled or moved. [`KnownChain::follow_at_start`] chooses among the rest. Returns `None` if none is
    /// left.
    pub fn choose(&self, names: &[String], main: &[Option<&Spec>], present: Epoch) -> Option<Spec> {
        // A beacon node that is away stands for the followed forks, which it may be the only one to know.
        let is_current =
            |reported: &Option<&Spec>| !self.has_withdrawn_fork(reported.unwrap_or(&self.spec), names);
        self.follow_at_start(&main.iter().copied().filter(is_current).collect::<Vec<_>>(), present)
    }

    /// Returns true if `spec` still schedules a fork that has been cancelled or moved. `names` lists the main beacon nodes in order of
    /// preference.
    ///
    /// A beacon node that drops a fork from its schedule may just have been downgraded. So the fork counts as cancelled or moved only if
    /// the most preferred beacon node has dropped it, or if a majority of `names` have.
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

    /// Checks that a beacon node's configuration has this chain's constants, and the same forks up to the finalized epoch `self.settled`.
    ///
    /// # Errors
    /// The first [`Difference`].
    pub fn admit(&self, reported: &Spec) -> Result<(), Difference> {
        self.spec.require_same(reported, self.settled)
    }

    /// Chooses the chain configuration that replaces the stored one, `self.spec`, in the current epoch, `present`. `main` has each main
    /// beacon node's configuration in order of preference, or `None` if that beacon node did not respond.
    ///
    /// 1. Ignore the configurations whose constants or finalized forks differ from the stored ones. Return `None` if none is left.
    /// 2. Take the first configuration that also matches the stored forks up to `present`. Failing that, take the first one left.
    /// 3. Switch to a later configuration if it has the same forks plus a future one, because beacon nodes are upgraded one at a time.
    ///
    /// A beacon node that did not respond may be the only one that knows of a future fork. So if a response is missing, and the chosen
    /// schedule differs from the stored one only by omitting future forks, the stored schedule is kept.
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
        // Drop a fork only if all beacon nodes responded: an offline one may be the only one that knows of it.
        let may_be_missing = confirming.is_some() && main.contains(&None) && is_newer(&self.spec, newest);
        Some(if may_be_missing { with_forks_of(&self.spec, newest) } else { newest.clone() })
    }

    /// Like `follow`, chooses the chain configuration for the current epoch, `present`, but allows for a fork that activated while this
    /// node was stopped. `main` has the main beacon nodes' configurations in order of preference. Returns `None` if none has the stored
    /// constants and finalized forks.
    ///
    /// `follow` prefers a beacon node that agrees with the stored past forks. After a missed fork, that would be an outdated beacon node.
    /// So if the first beacon node has all the stored forks and more, its schedule is treated as the stored one.
    ///
    /// If that schedule has an active fork that this release does not know, the result is simply that of `follow`.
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

    /// Makes the fork schedule permanent up to the epoch `finalized`. From then on, a beacon node that reports different forks for those
    /// epochs is rejected.
    ///
    /// `finalized` comes from beacon nodes, so it is capped at the current epoch, `present`.
    ///
    /// The permanent part also ends before any fork that this Phalanx release does not know. Otherwise, once Phalanx is upgraded to support
    /// that fork, it would reject the beacon nodes that report the fork.
    pub fn settle(&mut self, finalized: Epoch, present: Epoch) {
        let last_known = self.spec.newer_fork.as_ref().map(|newer| Epoch(newer.epoch.0.saturating_sub(1)));
        self.settled = self.settled.max(finalized.min(present).min(last_known.unwrap_or(present)));
    }
}

/// Returns the configuration that a beacon node has `reported`, but with the fork schedule that this node already has in `known`. This
/// keeps a scheduled fork that the beacon node has not heard of.
///
/// The deadlines that Gloas introduces, such as `payload_due_bps`, also come from `known`.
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
