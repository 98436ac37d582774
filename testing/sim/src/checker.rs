//! Checks the invariants after every event, and keeps the history that they need.
//!
//! They are about honest nodes only. All of them hold as long as no more nodes lie than the cluster tolerates. With more liars,
//! those about a single node still hold.

mod agreement;
mod bounds;
mod combination;
mod invariant;
mod lifetimes;
mod slashing;

use std::collections::BTreeSet;

use ::slashing::{Permit, Request, Signable};
use cluster::GroupKey;
use duty::{Assignment, Duty, Engine, Output, PartialSet, Publication, Signed};
use eth::{AttestationData, Epoch, Root, SignatureBytes, Slot, Spec};
use qbft::{Draft, Hash};

use self::agreement::Agreement;
use self::combination::{Combination, items};
use self::lifetimes::Lifetimes;
use self::slashing::{Released, Signature};
use crate::world::client::{ClientAction, share};
use crate::world::cryptography::Cryptography;

pub use self::invariant::{Invariant, Violation};
pub(crate) use self::invariant::{Verdict, ensure};

/// Everything that left the nodes, across all restarts.
#[derive(Debug)]
pub struct Checker {
    peers: usize,
    pub liars: BTreeSet<usize>,
    /// Nodes whose disks were replaced by older ones. Their ledgers lack some of their signatures.
    pub(crate) rolled_back: BTreeSet<usize>,
    /// Nodes that cannot take part for an epoch after a liar has stopped: those that were sent false signatures of their own,
    /// and the flooder itself, whose peers hold too much from it to accept more.
    pub(crate) excluded: BTreeSet<usize>,
    released: Released,
    agreement: Agreement,
    combination: Combination,
    lifetimes: Lifetimes,
    violation: Option<Violation>,
}

impl Checker {
    /// A checker without history.
    pub fn new(peers: usize, cryptography: Cryptography) -> Checker {
        Checker {
            peers,
            liars: BTreeSet::new(),
            rolled_back: BTreeSet::new(),
            excluded: BTreeSet::new(),
            released: Released::default(),
            agreement: Agreement::default(),
            combination: Combination::new(cryptography),
            lifetimes: Lifetimes::default(),
            violation: None,
        }
    }

    /// The first broken invariant.
    pub fn violation(&self) -> Option<&Violation> {
        self.violation.as_ref()
    }

    pub fn is_published(&self, duty: Duty, assignment: impl Into<Assignment>) -> bool {
        self.publishers(duty, assignment) > 0
    }

    pub fn publishers(&self, duty: Duty, assignment: impl Into<Assignment>) -> usize {
        self.combination.publishers(duty, assignment.into())
    }

    pub(crate) fn has_published(&self, node: usize, duty: Duty, assignment: Assignment) -> bool {
        self.combination.has_published(node, duty, assignment)
    }

    /// Whether the validator voted in another slot of the epoch, while nodes knew other duties.
    pub(crate) fn has_voted_otherwise(&self, duty: Duty, assignment: Assignment, epoch: Epoch) -> bool {
        let roots = self.combination.roots(duty, assignment);
        self.released.has_voted_otherwise(&assignment.key, epoch, &roots)
    }

    pub fn published_assignments(&self, duty: Duty) -> Vec<Assignment> {
        self.combination.published_assignments(duty).collect()
    }

    pub(crate) fn all_published(&self) -> impl Iterator<Item = (Duty, Assignment)> {
        self.combination.all_published()
    }

    pub fn releases(&self, node: usize) -> usize {
        self.released.all_of_node(node).count()
    }

    /// Whether more nodes lie than the cluster tolerates.
    pub fn has_too_many_liars(&self) -> bool {
        self.liars.len() > qbft::faults(self.peers)
    }

    pub(crate) fn note(&mut self, verdict: Verdict) {
        if let Err(violation) = verdict
            && self.violation.is_none()
        {
            self.violation = Some(violation);
        }
    }

    pub(crate) fn decided(&mut self, node: usize, duty: Duty, request: &Request) {
        if !self.liars.contains(&node) && !self.has_too_many_liars() {
            let verdict = self.agreement.decided(duty, request);
            self.note(verdict);
        }
    }

    pub(crate) fn agreed(&mut self, node: usize, duty: Duty, value: Hash) {
        if !self.liars.contains(&node) && !self.has_too_many_liars() {
            let verdict = self.agreement.agreed(node, duty, value);
            self.note(verdict);
        }
    }

    pub(crate) fn reported(&mut self, data: &AttestationData) {
        self.agreement.reported(data);
    }

    pub(crate) fn given(&mut self, node: usize, query: (ClientAction, Root), response: Root) {
        if !self.liars.contains(&node) && !self.has_too_many_liars() {
            let verdict = self.agreement.given(query, response);
            self.note(verdict);
        }
    }

    pub(crate) fn began(&mut self, process: (usize, u32), duty: Duty, slot: Slot) {
        let verdict = self.agreement.began(process, duty, slot);
        self.note(verdict);
    }

    pub(crate) fn voted(&mut self, node: usize, duty: Duty, draft: &Draft) {
        let verdict = self.agreement.voted(node, duty, draft);
        self.note(verdict);
    }

    pub(crate) fn consulted(&mut self, node: usize, request: &Request, objects: impl Fn(usize) -> bool) {
        if !self.rolled_back.contains(&node) {
            let verdict = self.released.consulted(node, request, objects);
            self.note(verdict);
        }
    }

    pub(crate) fn permitted(&mut self, node: usize, permit: &Permit) {
        self.released.permitted(node, permit);
    }

    /// A released signature is permitted, on disk, made with the node's own share, and not slashable together with any other.
    pub(crate) fn released(
        &mut self,
        process: (usize, u32),
        set: &PartialSet,
        spec: &Spec,
        is_durable: impl Fn(&GroupKey, Root) -> bool,
    ) {
        let verdict = self.release(process, set, spec, is_durable);
        self.note(verdict);
    }

    fn release(
        &mut self,
        (node, restarts): (usize, u32),
        set: &PartialSet,
        spec: &Spec,
        is_durable: impl Fn(&GroupKey, Root) -> bool,
    ) -> Verdict {
        let mut latest: Option<(AttestationData, Root)> = None;
        let is_validated = !self.has_too_many_liars() && !self.liars.contains(&node);
        for (key, partial) in &set.partials {
            // Most validators of a set sign the same data, and hashing is the slowest part.
            let root = match (&partial.signed, latest) {
                (Signed::Attestation { data, .. }, Some((known, root))) if *data == known => root,
                (signed, _) => signed.signing_root(spec),
            };
            if let Signed::Attestation { data, .. } = &partial.signed
                && latest.is_none_or(|(known, _)| known != *data)
            {
                latest = Some((*data, root));
                if is_validated {
                    self.agreement.attests(node, data)?;
                }
            }
            let is_own = partial.share == share(node)
                && partial.signature == self.combination.cryptography().sign(key, partial.share, root);
            ensure(is_own, Invariant::OwnShareOnly, || format!("node {node} sent {partial:?}"))?;
            self.combination.signed((node, restarts), set.duty, partial.signed.assignment(*key), root)?;
            let Some(what) = slashable(&partial.signed) else { continue };
            let new = (what, root);
            let Checker { released, liars, peers, .. } = self;
            let has_too_many_liars = liars.len() > qbft::faults(*peers);
            released.release(node, *key, new, |nodes| {
                !has_too_many_liars && could_complete(nodes, liars, *peers)
            })?;
            ensure(is_durable(key, root), Invariant::ReleasedIsDurable, || {
                format!("node {node} released {what:?} of {} and could lose its record", set.duty)
            })?;
            if !has_too_many_liars && !self.liars.contains(&node) {
                self.agreement.signed(node, set.duty, key, root)?;
            }
        }
        Ok(())
    }

    pub(crate) fn completed(
        &mut self,
        process: (usize, u32),
        spec: &Spec,
        duty: Duty,
        assignments: &[Assignment],
        what: &Publication,
    ) {
        let Checker { combination, liars, peers, .. } = self;
        let verdict = items(spec, assignments, what).and_then(|items| {
            combination.completed(process, duty, &items, |nodes| could_complete(nodes, liars, *peers))
        });
        self.note(verdict);
    }

    pub(crate) fn proven(&mut self, duty: Duty, assignment: Assignment, root: Root, proof: &SignatureBytes) {
        let Checker { combination, liars, peers, .. } = self;
        let verdict =
            combination.complete(duty, assignment, root, proof, |nodes| could_complete(nodes, liars, *peers));
        self.note(verdict);
    }

    pub(crate) fn published(
        &mut self,
        node: usize,
        duty: Duty,
        assignments: &[Assignment],
        what: &Publication,
        spec: &Spec,
    ) {
        let has_too_many_liars = self.has_too_many_liars();
        let verdict = items(spec, assignments, what)
            .and_then(|items| self.combination.published(node, duty, &items))
            .or_else(|violation| if has_too_many_liars { Ok(()) } else { Err(violation) });
        self.note(verdict);
    }

    /// A reopened ledger must refuse everything that is slashable together with what its node released.
    pub(crate) fn reopened(&mut self, node: usize, knows: impl Fn(&GroupKey, Signature) -> bool) {
        if self.rolled_back.contains(&node) {
            return;
        }
        let lost = self.released.all_of_node(node).find(|(key, signature)| !knows(key, *signature));
        let verdict = ensure(lost.is_none(), Invariant::LedgersOnlyGrow, || {
            format!("the reopened ledger of node {node} lacks {lost:?}")
        });
        self.note(verdict);
    }

    pub(crate) fn slot_begins(&mut self, slot: u64) {
        self.agreement.forget_before(slot);
    }

    pub(crate) fn check_holdings(&mut self, node: usize, engine: &Engine, validators: usize) {
        let verdict = bounds::held(node, engine, self.peers, validators);
        self.note(verdict);
    }

    pub(crate) fn check_timer(&mut self, node: usize, wake: duty::Time, now: duty::Time) {
        let verdict = ensure(wake > now, Invariant::NoBusyLoop, || {
            format!("node {node} sets its timer to {wake:?}, now is {now:?}")
        });
        self.note(verdict);
    }

    pub(crate) fn check_lifetime(&mut self, node: usize, output: &Output, now: duty::Time, spec: &Spec) {
        let verdict = self.lifetimes.output(node, output, now, spec);
        self.note(verdict);
    }

    pub(crate) fn check_reports(&mut self, node: usize, now: duty::Time, spec: &Spec) {
        let verdict = self.lifetimes.none_is_overdue(node, now, spec);
        self.note(verdict);
    }

    pub(crate) fn crashed(&mut self, node: usize) {
        self.lifetimes.forget(node);
    }

    pub(crate) fn ensure(&mut self, holds: bool, invariant: Invariant, detail: impl FnOnce() -> String) {
        let verdict = ensure(holds, invariant, detail);
        self.note(verdict);
    }
}

fn could_complete(nodes: &BTreeSet<usize>, liars: &BTreeSet<usize>, peers: usize) -> bool {
    nodes.union(liars).count() >= qbft::quorum(peers)
}

pub(crate) fn slashable(signed: &Signed) -> Option<Signable> {
    match signed {
        Signed::Attestation { data, .. } => {
            Some(Signable::Attestation { source: data.source.epoch, target: data.target.epoch })
        }
        Signed::Block(proposal) => Some(Signable::Block { slot: proposal.slot() }),
        _ => None,
    }
}
