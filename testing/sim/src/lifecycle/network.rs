//! Simulates how nodes exchange replacement proofs and share bundles, and how the liar tampers with them.

use eth::Epoch;
use reconfiguration::share_bundle::{Label, ShareBundle};
use reconfiguration::{Body, Evidence, Id, SignedMessage};

use super::disk::{NextDirectory, hash};
use super::world::{Flaw, KEYS, Machine, World};

impl World {
    pub(super) fn talk_all(&mut self) {
        let running = self.running();
        for &requester in &running {
            let first = self.random.below(running.len());
            running[first..]
                .iter()
                .chain(&running[..first])
                .for_each(|requested| self.talk(requester, *requested));
            // Anybody can keep the reports of a change that was given up, and send them at any time.
            if !self.is_helped && !self.given_up.is_empty() && self.random.one_in(8) {
                let reports = self.given_up[self.random.below(self.given_up.len())].reports.clone();
                self.learn(requester, &Evidence { reports, removals: Vec::new() });
            }
        }
    }

    /// Whether one node can send requests to the other, over their regular connection or a recovery link.
    fn can_reach(&self, own: &Machine, other: &Machine) -> bool {
        let (Some(own_process), Some(other_process)) = (&own.process, &other.process) else { return false };
        let has_same_shares = self.shares(own.disk.lock) == self.shares(other.disk.lock);
        if own.disk.operator == other.disk.operator
            || (!has_same_shares && self.flaw == Some(Flaw::NeverVisits))
        {
            return false;
        }
        let only_fetches = self.flaw == Some(Flaw::OnlyFetches);
        if (has_same_shares || !only_fetches) && self.are_linked(own, other) {
            return true;
        }
        let is_peer = self.locks[own.disk.lock].operators.contains(&other.disk.operator);
        let is_removed = || {
            !only_fetches
                && own_process
                    .proofs
                    .recently_removed_nodes(self.epoch)
                    .contains(&KEYS[other.disk.operator].1)
        };
        self.can_dial(own, other)
            && (is_peer || is_removed())
            && other_process.proofs.nodes().contains(&KEYS[own.disk.operator].1)
    }

    fn talk(&mut self, requester: usize, requested: usize) {
        if !self.can_reach(&self.machines[requester], &self.machines[requested]) {
            return;
        }
        self.give_proofs(requester, requested);
        let (own, other) = (&self.machines[requester], &self.machines[requested]);
        let (Some(own_process), Some(other_process)) = (&own.process, &other.process) else { return };
        let (operator, lock, peer) = (own.disk.operator, own.disk.lock, other.disk.operator);
        let mut evidence = other_process.proofs.evidence(&own_process.proofs.locks_to_query());
        // A removed operator neither receives nor serves share bundles.
        if !self.locks[lock].operators.contains(&peer) {
            return self.learn(requester, &evidence);
        }
        let mut offered: Vec<ShareBundle> = other
            .disk
            .share_bundles
            .range((operator, 0)..(operator + 1, 0))
            .map(|(_, bundle)| bundle.clone())
            .collect();
        let wanted = own
            .disk
            .own_locks()
            .filter(|lock| !other.is_failing && other.disk.own_locks().any(|taken| taken == *lock));
        let given: Vec<_> = wanted
            .filter_map(|lock| {
                Some(((operator, lock), own.disk.share_bundles.get(&(operator, lock))?.clone()))
            })
            .collect();
        if Some(peer) == self.liar {
            evidence = Evidence { reports: self.lie(peer, lock, &mut offered), removals: Vec::new() };
        }
        self.machines[requested].disk.share_bundles.extend(given);
        self.learn(requester, &evidence);
        let (generation, labels) =
            (self.generation(lock), offered.iter().map(ShareBundle::label).collect::<Vec<Label>>());
        let Some(process) = &mut self.machines[requester].process else { return };
        process.has_bundle_at_peer |= !offered.is_empty();
        let chosen = generation.choose(&labels, &process.proofs).ok().flatten();
        offered
            .iter()
            .filter(|bundle| Some(bundle.label().generation) == chosen)
            .for_each(|bundle| self.adopt(requester, bundle));
    }

    fn give_proofs(&mut self, requester: usize, requested: usize) {
        let (own, other) = (&self.machines[requester], &self.machines[requested]);
        let (Some(own_process), Some(other_process)) = (&own.process, &other.process) else { return };
        if Some(own.disk.operator) == self.liar || self.flaw == Some(Flaw::OnlyFetches) {
            return;
        }
        if let Some(proofs) = own_process.proofs.proofs_for(&other_process.proofs.locks_to_query()) {
            self.learn(requested, &proofs);
        }
    }

    /// Makes the liar withhold the newest share bundles and corrupt others. It occasionally reports a premature lock replacement, sometimes
    /// in the names of other operators.
    fn lie(&mut self, liar: usize, lock: usize, offered: &mut Vec<ShareBundle>) -> Vec<SignedMessage> {
        offered.truncate(if self.is_quiet { 0 } else { self.random.below(offered.len() + 1) });
        if let Some(last) = offered.pop_if(|_| self.random.one_in(40)) {
            let damaged =
                String::from_utf8_lossy(&last.to_json()).replace("\"validators\":", "\"validators\":1");
            offered.extend(ShareBundle::parse(damaged.as_bytes()));
        }
        let (lies, forges) = (self.random.one_in(100), self.random.one_in(2));
        let named =
            self.locks[lock].positions().filter(|(_, operator)| lies && (forges || *operator == liar));
        let body = Body::Changed { id: Id(hash(lock + 1)), last_epoch: Some(Epoch(1)) };
        named
            .map(|(position, _)| SignedMessage::sign(hash(lock), position, body.clone(), &KEYS[liar].0))
            .collect()
    }

    pub(super) fn learn(&mut self, at: usize, evidence: &Evidence) {
        let machine = &mut self.machines[at];
        let Some(process) = &mut machine.process else { return };
        if process.proofs.take_evidence(evidence) == Ok(true) && !machine.is_failing {
            machine.disk.store_proofs(&process.proofs);
        }
    }

    pub(super) fn adopt(&mut self, at: usize, bundle: &ShareBundle) {
        let machine = &mut self.machines[at];
        let (disk, Some(process), offered) = (&mut machine.disk, &machine.process, bundle.label().generation)
        else {
            return;
        };
        let is_settled = disk.next.is_none() && disk.journal.is_none();
        let opens = is_settled && disk.secret.is_some_and(|secret| bundle.content().contains(&secret));
        if opens
            && !machine.is_failing
            && offered.replaces(&self.locks[disk.lock].own.generation, process.proofs.last_epoch())
        {
            let (operator, lock) = (disk.operator, offered.lock.0[0].into());
            disk.next = Some(NextDirectory {
                lock,
                previous: disk.lock,
                is_recovered: true,
                ..NextDirectory::default()
            });
            self.counts.share_bundles += 1;
            self.note(format!("operator {operator} takes its parcel of lock {lock}"));
        }
    }
}
