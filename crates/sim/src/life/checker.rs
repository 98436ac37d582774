//! What has to hold in the life of a cluster.

use super::world::{Machine, World};

/// What has to hold in the life of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Invariant {
    /// Old and new shares never both reach a threshold in one epoch.
    OneThreshold,
    /// No honest ledger has another end than the true one.
    TrueEnd,
    /// Of some lock with all paid validators, a threshold of shares can be had. They are enough for an exit.
    KeysExist,
    /// After the faults, a node with ended shares knows that if one of its peers was there.
    EndIsLearned,
    /// After the faults, a restored node that knows its end has the latest lock if one of its peers has the parcel.
    NodeCatchesUp,
    /// In the end the cluster attests, unless too many of its latest shares are lost.
    ClusterAttests,
}

fn require(holds: bool, invariant: Invariant) -> Result<(), Invariant> {
    holds.then_some(()).ok_or(invariant)
}

impl World {
    fn has_threshold(&self, lock: usize) -> bool {
        let holders = self.locks[lock].operators.iter().filter(|operator| self.can_get(**operator, lock));
        holders.count() >= self.locks[lock].threshold()
    }

    pub(super) fn check_safety(&mut self) -> Result<(), Invariant> {
        require(self.attesting.difference(&self.revived).count() <= 1, Invariant::OneThreshold)?;
        self.counts.excused += u64::from(self.attesting.len() > 1);
        let is_true = |machine: &Machine| {
            machine.signer.promised().is_none_or(|last| Some(last) == self.last_epoch(machine.lock))
        };
        require(self.honest().all(is_true), Invariant::TrueEnd)?;
        let mut paid =
            (0..self.locks.len()).rev().filter(|lock| self.locks[*lock].generation.validators >= self.paid);
        require(paid.any(|lock| self.has_threshold(lock)), Invariant::KeysExist)
    }

    pub(super) fn check_nodes_have_learned(&self) -> Result<(), Invariant> {
        for own in self.honest().filter(|machine| machine.lock != self.latest()) {
            for peer in self.honest().filter(|peer| {
                peer.operator != own.operator && self.locks[own.lock].operators.contains(&peer.operator)
            }) {
                require(
                    !peer.witnessed.contains(&own.lock) || own.ends.last_epoch().is_some(),
                    Invariant::EndIsLearned,
                )?;
                let parcel =
                    peer.parcels.get(&(own.operator, self.latest())).zip(own.ends.end().and(own.secret));
                require(
                    !parcel.is_some_and(|(parcel, secret)| parcel.content().contains(&secret)),
                    Invariant::NodeCatchesUp,
                )?;
            }
        }
        Ok(())
    }

    pub(super) fn check_cluster_attests(&self) -> Result<(), Invariant> {
        let attests = self.attesting.contains(&self.shares(self.latest()))
            || !self.attesting.is_disjoint(&self.revived);
        require(attests || !self.has_threshold(self.latest()), Invariant::ClusterAttests)
    }
}
