//! What has to hold in the lifecycle of a cluster. The checks use what has happened in the world, and no rule of the product.

use std::collections::{BTreeMap, BTreeSet};

use eth::{Epoch, Root};
use reconfiguration::lifecycle::SharesState;

use super::invariant::Invariant;
use super::world::{Deed, Flaw, Machine, World};

fn require(holds: bool, invariant: Invariant) -> Result<(), Invariant> {
    holds.then_some(()).ok_or(invariant)
}

impl World {
    fn has_threshold(&self, lock: usize) -> bool {
        let holders = self.locks[lock].operators.iter().filter(|operator| self.can_get(**operator, lock));
        holders.count() >= self.locks[lock].threshold()
    }

    /// The ends of given-up changes that this machine may still believe.
    fn false_last_epochs(&self, machine: &Machine) -> impl Iterator<Item = Epoch> {
        let of_shares = self
            .given_up
            .iter()
            .filter(|given_up| self.shares(given_up.lock) == self.shares(machine.disk.lock));
        of_shares
            .filter(|given_up| !machine.disk.past.voided.contains(&given_up.id))
            .map(|given_up| given_up.last_epoch)
    }

    pub(super) fn check_start(&mut self, at: usize, trusts_ledger: bool) {
        let disk = &self.machines[at].disk;
        let shares = self.shares(disk.lock);
        let is_whole =
            disk.keystores_of == disk.lock && disk.ledger_of.is_some_and(|lock| self.shares(lock) == shares);
        let is_vouched_for = disk.operator == self.trusting || !disk.past.used.contains(&shares);
        let may_trust = is_vouched_for && !disk.past.lacks_signatures;
        if !is_whole {
            self.broken.get_or_insert(Invariant::SwitchIsWhole);
        }
        if trusts_ledger && !may_trust {
            self.broken.get_or_insert(Invariant::TrustIsEarned);
        }

        let validators = &self.locks[disk.lock].validators;
        if disk.past.validators.difference(validators).any(|removed| !disk.removed.contains_key(removed)) {
            self.broken.get_or_insert(Invariant::RemovedSharesAreKept);
        }

        let past = &mut self.machines[at].disk.past;
        past.used.insert(shares);
        past.validators.extend(validators);
    }

    /// Whether this machine's key shares have expired, and the nodes that it can reach are able to inform it.
    fn is_warned(&self, own: &Machine) -> bool {
        let (lock, operator) = (own.disk.lock, own.disk.operator);
        if self.last_epoch(lock).is_none_or(|last| self.epoch <= last) {
            return false;
        }
        let operators = &self.locks[lock].operators;
        let is_met = |other: &&Machine| {
            other.process.is_some()
                && other.disk.operator != operator
                && operators.contains(&other.disk.operator)
                && self.can_meet(own, other)
        };
        let shows_newer_shares = |other: &&Machine| {
            let machines =
                self.machines.iter().filter(|machine| machine.disk.operator == other.disk.operator);
            other.disk.lock > lock
                && self.shares(other.disk.lock) != self.shares(lock)
                && self.locks[other.disk.lock].operators.contains(&operator)
                && machines.count() == 1
        };
        let met: Vec<&Machine> = self.honest().filter(is_met).collect();
        met.iter().any(|other| other.disk.past.witnessed.contains(&lock))
            || met.into_iter().filter(shows_newer_shares).count() > (operators.len() - 1) / 3
    }

    /// Notes the shares of which a threshold has attested. These machines have, and the liar brings their signatures together.
    pub(super) fn note_thresholds(&mut self, attested: &[usize]) {
        let mut by_shares: BTreeMap<Root, Vec<&Machine>> = BTreeMap::new();
        for machine in attested.iter().map(|at| &self.machines[*at]) {
            by_shares.entry(self.shares(machine.disk.lock)).or_default().push(machine);
        }
        let (mut attesting, mut excused, mut is_warning_ignored) = (BTreeSet::new(), Vec::new(), false);
        for (shares, mut signers) in by_shares {
            let lock = signers[0].disk.lock;
            if self.is_threshold(lock, &signers) {
                attesting.insert(shares);
            }
            let all = signers.len();
            signers.retain(|machine| Some(machine.disk.operator) == self.liar || !self.is_warned(machine));
            is_warning_ignored |= signers.len() < all;
            let has_ended = self.last_epoch(lock).is_some_and(|last| self.epoch > last);
            let has_snapshot = signers.iter().any(|machine| machine.disk.past.is_snapshot);
            if has_ended && has_snapshot && self.is_threshold(lock, &signers) {
                excused.push(lock);
            }
        }
        self.attesting = attesting;
        for lock in excused {
            self.excuse(lock);
            self.excuse_signing(lock, self.locks[lock].validators.clone());
        }
        if is_warning_ignored {
            self.broken.get_or_insert(Invariant::WarnedNodeStops);
        }
    }

    pub(super) fn is_threshold(&self, lock: usize, signers: &[&Machine]) -> bool {
        let lock = &self.locks[lock];
        let liar = self.liar.filter(|liar| lock.operators.contains(liar));
        let operators: BTreeSet<usize> =
            signers.iter().map(|machine| machine.disk.operator).chain(liar).collect();
        operators.len() >= lock.threshold()
    }

    /// The ended shares of this lock are in use again, in a case that the manual names as a limit.
    pub(super) fn excuse(&mut self, lock: usize) {
        let shares = self.shares(lock);
        if self.revived.insert(shares) {
            self.note(format!("nothing can keep the shares of lock {lock} from signing again"));
            self.trace_cluster("beyond_limits", &[&[shares.0[0].into()]]);
        }
    }

    pub(super) fn check_safety(&mut self) -> Result<(), Invariant> {
        require(self.attesting.difference(&self.revived).count() <= 1, Invariant::OneThreshold)?;
        // With these flaws a world goes on until an ignored warning does harm.
        let goes_on = matches!(self.flaw, Some(Flaw::OnlyFetches | Flaw::TrustsQuietChain));
        let is_tolerated = goes_on && self.broken == Some(Invariant::WarnedNodeStops);
        if let Some(invariant) = self.broken.take()
            && !is_tolerated
        {
            return Err(invariant);
        }
        self.counts.excused += u64::from(self.attesting.len() > 1);
        let is_true = |machine: &Machine| {
            let disk = &machine.disk;
            // A share bundle may come from several changes ahead, and only states when its own shares take over.
            let mut ends =
                self.false_last_epochs(machine).chain(self.last_epoch(disk.lock)).chain(self.handover(disk));
            disk.signer.promised().is_none_or(|last| ends.any(|end| end == last))
        };
        require(self.honest().all(is_true), Invariant::TrueReplacement)?;
        self.check_exports()?;

        let staying = &self.paid & &self.locks[self.latest()].validators;
        let mut paid =
            (0..self.locks.len()).rev().filter(|lock| self.locks[*lock].validators.is_superset(&staying));
        require(paid.any(|lock| self.has_threshold(lock)), Invariant::KeysExist)
    }

    /// No threshold has attested in this epoch for a validator of which an honest operator has exported a share.
    fn check_exports(&self) -> Result<(), Invariant> {
        let is_attesting = |shares| self.attesting.contains(&shares) && !self.revived.contains(&shares);
        let attesting = self.locks.iter().filter(|lock| is_attesting(lock.own.generation.shares));

        let mut validators = attesting.flat_map(|lock| &lock.validators);
        require(validators.all(|validator| !self.exporters.contains_key(validator)), Invariant::ExportIsSafe)
    }

    /// Call it before a node switches or a machine moves.
    pub(super) fn check_deeds(&mut self) -> Result<(), Invariant> {
        for deed in std::mem::take(&mut self.deeds) {
            match deed {
                Deed::Attested(at) => {
                    let disk = &self.machines[at].disk;
                    require(disk.past.braked.is_subset(&disk.brake.acknowledged), Invariant::BrakeHolds)?;
                }
                Deed::Exited(at, epoch) => {
                    let disk = &self.machines[at].disk;
                    let signers = &self.partial_exits[&(self.shares(disk.lock), epoch)];
                    require(
                        !disk.past.stays && signers.values().all(|expected| signers.len() >= *expected),
                        Invariant::ExitHasConsent,
                    )?;
                    self.counts.exits = 1;
                }
            }
        }
        Ok(())
    }

    pub(super) fn check_nodes_have_learned(&self) -> Result<(), Invariant> {
        let running =
            || self.honest().filter_map(|machine| Some((machine, &machine.process.as_ref()?.proofs)));
        for (own, proofs) in running().filter(|(machine, _)| machine.disk.lock != self.latest()) {
            let (operator, lock) = (own.disk.operator, own.disk.lock);
            let can_reach = |peer: &&Machine| self.can_dial(own, peer) || self.are_linked(own, peer);
            let peers = running().map(|(peer, _)| peer).filter(can_reach).map(|peer| &peer.disk);
            for peer in peers.filter(|peer| {
                peer.operator != operator && self.locks[lock].operators.contains(&peer.operator)
            }) {
                require(
                    !peer.past.witnessed.contains(&lock) || proofs.last_epoch().is_some(),
                    Invariant::ReplacementIsLearned,
                )?;
                let is_looking = proofs.replacement().is_some()
                    && self.false_last_epochs(own).next().is_none()
                    && own.disk.journal.is_none();
                let secret = own.disk.secret.filter(|_| is_looking);
                let bundle = peer.share_bundles.get(&(operator, self.latest())).zip(secret);
                require(
                    !bundle.is_some_and(|(bundle, secret)| bundle.content().contains(&secret)),
                    Invariant::NodeCatchesUp,
                )?;
            }
        }
        Ok(())
    }

    pub(super) fn check_fixes_have_worked(&self) -> Result<(), Invariant> {
        let is_well = |machine: &Machine| match &machine.process {
            Some(process) => process.shares == SharesState::Current && machine.disk.lock == self.latest(),
            None => true,
        };
        require(self.honest().all(is_well), Invariant::FixWorks)
    }

    pub(super) fn check_cluster_attests(&self) -> Result<(), Invariant> {
        let attests = self.attesting.contains(&self.shares(self.latest()))
            || !self.attesting.is_disjoint(&self.revived);
        require(attests || !self.has_threshold(self.latest()), Invariant::ClusterAttests)
    }
}
