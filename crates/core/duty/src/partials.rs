//! Partial signatures of one duty, gathered until a threshold of shares has signed the same root.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bls::ShareIndex;
use cluster::GroupKey;
use eth::{Root, SignatureBytes, SubcommitteeIndex};

use crate::{Assignment, Combination, Combine, Duty, DutyKind, Partial, PartialSet, Signed};

/// Collects the partial signatures of one duty, for each `Assignment`: a validator, plus a subcommittee for sync contributions.
///
/// At most one signature is stored per key share and assignment, which bounds the memory that a peer can fill. An honest node signs only
/// one message, so a second, different signature is a fault and is rejected.
///
/// Proposer preferences are the exception. A reorg can force a node to sign them again, so a new signature replaces the old one.
#[derive(Debug, Default)]
pub(crate) struct PartialSignatures {
    assignments: BTreeMap<Assignment, Gathered>,
    /// The maximum number of partial signatures accepted from one key share in this duty, each for a different validator or subcommittee.
    /// For a block proposal, the limit is 1. It keeps a peer from exhausting memory with signatures for validators that are not on duty.
    max_assignments: usize,
    /// Whether a new partial signature may replace an earlier one from the same key share. True only for proposer preferences: they contain
    /// the dependent root, so they must be signed again if a reorg changes it.
    may_change: bool,
    /// The combined signatures, sorted by validator and subcommittee for binary search. `None` until the duty is over. Finished entries
    /// then move here from the `assignments` map, which cuts their memory use to a fifth.
    settled: Option<Box<[Settled]>>,
}

/// The maximum number of validators for which one node may send partial signatures of a slot's RANDAO reveal or proposer preferences. A
/// slot has only one proposer, but nodes sign these messages in advance, and a reorg may then change the proposer.
const PROPOSERS: usize = 4;

/// The partial signatures for one validator (and subcommittee, if any) in one duty, and the combined signature once there is one.
///
/// The layout is kept small, because a node tracks many duties at once. In total, it holds about seven of these per validator.
#[derive(Debug, Default)]
struct Gathered {
    /// The partial signatures, sorted by share index. The vector has no spare capacity, to save memory.
    partials: Vec<Stored>,
    /// The indices of the key shares whose partial signature was found to be invalid.
    culprits: Box<[ShareIndex]>,
    /// Set while a background job combines the partial signatures. Holds the root that they sign, and how many the job was given. The count
    /// is kept so that a failed job is not repeated with the same signatures.
    combining: Option<Box<(Root, usize)>>,
    /// The number of partial signatures in the last attempt to combine that failed without identifying an invalid one. The same signatures
    /// would fail again, so the next attempt waits until there are more.
    fruitless: usize,
    complete: Option<Box<Complete>>,
    /// Whether the beacon node accepted the signed message, such as an attestation, when this node published it.
    is_published: bool,
}

#[derive(Debug)]
struct Stored {
    share: ShareIndex,
    /// The signed message and its signing root. Partial signatures of the same message share one allocation.
    ///
    /// To save memory, this is `None` if the combined signature is for the same message and root. Read them from `Gathered::complete` in
    /// that case.
    message: Option<Arc<(Root, Signed)>>,
    signature: SignatureBytes,
}

/// A compact record of one validator's combined signature. Once the duty is over, it replaces the larger `Gathered` entry, which also holds
/// the partial signatures and the message.
#[derive(Debug)]
struct Settled {
    assignment: Assignment,
    signature: SignatureBytes,
    /// The key shares that have signed a published attestation, each with its signing root, sorted by share index. A share whose partial
    /// signature arrives late is added, so that it still counts as participating.
    ///
    /// `None` if this record is for a selection proof instead of an attestation.
    signers: Option<Box<[(ShareIndex, Root)]>>,
}

impl Settled {
    fn root_of(&self, share: ShareIndex) -> Option<Root> {
        self.signers.iter().flatten().find(|(signer, _)| *signer == share).map(|(_, root)| *root)
    }

    fn add(&mut self, share: ShareIndex, root: Root) -> Added {
        match (self.root_of(share), &mut self.signers) {
            (Some(known), _) if known != root => Added::Conflicting,
            (None, Some(signers)) => {
                *signers = [signers, &[(share, root)][..]].concat().into();
                signers.sort_unstable();
                Added::New
            }
            _ => Added::Known,
        }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Complete {
    pub(crate) root: Root,
    pub(crate) signed: Signed,
    pub(crate) signature: SignatureBytes,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Added {
    New,
    Known,
    /// The signature was rejected, because the same key share has already sent one for this validator and duty. The earlier signature was
    /// different, or was found to be invalid.
    Conflicting,
    /// The signature was rejected because its key share has already signed for as many validators as this duty allows. For example, a slot
    /// has one proposer, so each node may sign a block for only one validator.
    OtherValidator,
}

/// How a share's signature compares with the one already stored for that share, if any.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SignatureStatus {
    /// The signature does not conflict with any stored one.
    New,
    /// An identical signature from this key share was stored earlier.
    Known,
    /// This key share has already signed otherwise: its stored signature for the same duty and validator is for a different message.
    Otherwise,
}

impl PartialSignatures {
    pub(crate) fn new(duty: Duty) -> PartialSignatures {
        let max_assignments = match duty.kind {
            DutyKind::Proposer | DutyKind::Payload => 1,
            DutyKind::Randao | DutyKind::ProposerPreferences => PROPOSERS,
            DutyKind::BuilderRequests => PROPOSERS * cluster::builders::BUILDERS_MAX,
            _ => usize::MAX,
        };
        let may_change = duty.kind == DutyKind::ProposerPreferences;
        PartialSignatures { assignments: BTreeMap::new(), max_assignments, may_change, settled: None }
    }

    pub(crate) fn add(&mut self, key: GroupKey, root: Root, partial: Partial) -> Added {
        let assignment = partial.signed.assignment(key);
        if self.signs_for_too_many(&assignment, partial.share) {
            return Added::OtherValidator;
        }
        if let (Some(place), Some(settled)) = (self.place_of(&assignment), &mut self.settled) {
            return settled[place].add(partial.share, root);
        }
        let gathered = self.assignments.entry(assignment).or_default();
        if gathered.culprits.contains(&partial.share) {
            return Added::Conflicting;
        }
        match gathered.of(partial.share) {
            Some(stored) if stored == (root, partial.signature) => Added::Known,
            Some(_) if !self.may_change => Added::Conflicting,
            known => {
                if known.is_some() {
                    gathered.fruitless = 0;
                }
                gathered.store(root, partial);
                Added::New
            }
        }
    }

    fn signs_for_too_many(&self, to_sign: &Assignment, share: ShareIndex) -> bool {
        if self.max_assignments == usize::MAX {
            return false;
        }
        let has_signed =
            |gathered: &Gathered| gathered.of(share).is_some() || gathered.culprits.contains(&share);
        let others = self
            .assignments
            .iter()
            .filter(|(assignment, gathered)| *assignment != to_sign && has_signed(gathered));
        others.count() >= self.max_assignments
    }

    /// Returns a job for each validator (and subcommittee) whose partial signatures are ready to combine, and marks the job as in progress.
    /// They are ready once a threshold of shares has signed the same root, unless that root is already combined or being combined.
    pub(crate) fn ready(&mut self, threshold: usize) -> Vec<(Assignment, Combine)> {
        let mut ready = Vec::new();
        for (assignment, gathered) in &mut self.assignments {
            let Some((root, count)) = gathered.ready_root(threshold, self.may_change) else { continue };
            gathered.combining = Some(Box::new((root, count)));
            let over_root = gathered.partials.iter().filter(|stored| gathered.message(stored).0 == root);
            let partials = over_root.map(|stored| (stored.share, stored.signature)).collect();
            ready.push((*assignment, Combine::new(assignment.key, root, partials)));
        }
        ready
    }

    pub(crate) fn is_any_ready(&self, threshold: usize) -> bool {
        self.assignments.values().any(|gathered| gathered.ready_root(threshold, self.may_change).is_some())
    }

    /// Frees memory: for each validator whose partial signatures have been combined, keeps only the combined signature, and accepts no more
    /// partial ones. Used for selection proofs once the duty's outcome has been reported and they will not be resent.
    pub(crate) fn keep_only_complete(&mut self) {
        self.settle(|assignment, gathered| {
            Some(Settled { assignment, signature: gathered.complete.as_ref()?.signature, signers: None })
        });
    }

    /// Frees memory by dropping the message and the partial signatures of each published attestation. Call this once the attestations will
    /// no longer be resent.
    ///
    /// What remains is the combined signature, and which key share signed which root. So a late partial signature can still be counted as
    /// participation.
    ///
    /// Nothing is dropped for a validator that had an invalid partial signature, because the record of which key share was at fault would
    /// be lost.
    pub(crate) fn keep_only_signers(&mut self) {
        self.settle(|assignment, gathered| {
            if !gathered.is_published || !gathered.culprits.is_empty() {
                return None;
            }
            let signature = gathered.complete.as_ref()?.signature;
            let signers = gathered.partials.iter().map(|stored| (stored.share, gathered.message(stored).0));
            Some(Settled { assignment, signature, signers: Some(signers.collect()) })
        });
    }

    /// Saves memory once the duty is over, by replacing validators' partial signatures and messages with a compact record of the combined
    /// signature (`Settled`).
    ///
    /// The callback `remains` builds that record for each validator, or returns `None` to keep the validator's full data. Only the first
    /// call to this method has any effect.
    fn settle(&mut self, remains: impl Fn(Assignment, &Gathered) -> Option<Settled>) {
        if self.settled.is_none() {
            let mut settled = Vec::with_capacity(self.assignments.len());
            self.assignments.retain(|assignment, gathered| {
                remains(*assignment, gathered).map(|it| settled.push(it)).is_none()
            });
            self.settled = Some(settled.into());
        }
    }

    fn place_of(&self, assignment: &Assignment) -> Option<usize> {
        self.settled.as_ref()?.binary_search_by_key(assignment, |settled| settled.assignment).ok()
    }

    fn settled(&self, assignment: &Assignment) -> Option<&Settled> {
        self.settled.as_ref()?.get(self.place_of(assignment)?)
    }

    /// Records that the beacon node accepted this duty's signed message, such as an attestation, for the validator in `assignment`.
    pub(crate) fn publish(&mut self, assignment: &Assignment) {
        if let Some(gathered) = self.assignments.get_mut(assignment) {
            gathered.is_published = true;
        }
    }

    pub(crate) fn is_published(&self, assignment: &Assignment) -> bool {
        self.assignments.get(assignment).is_some_and(|gathered| gathered.is_published)
            || self.settled(assignment).is_some_and(|settled| settled.signers.is_some())
    }

    /// Abandons the background job that was combining the partial signatures for `assignment`, so that a new job can start. Called when the
    /// job has timed out.
    pub(crate) fn give_up_combining(&mut self, assignment: &Assignment) {
        if let Some(gathered) = self.assignments.get_mut(assignment) {
            gathered.combining = None;
        }
    }

    /// Stores the outcome of a job that combined one validator's partial signatures, and drops any that it found invalid. Returns the
    /// validator's full signature if the job succeeded.
    pub(crate) fn combined(&mut self, assignment: Assignment, combination: Combination) -> Option<Complete> {
        let gathered = self.assignments.get_mut(&assignment)?;
        let (root, count) = *gathered.combining.take()?;
        let Combination { signature, culprits } = combination;
        // The signed message is looked up before the culprits' signatures are removed, because no other signature may be left.
        let signed = gathered.over(root);
        gathered.fruitless = if culprits.is_empty() { count } else { 0 };
        gathered.partials.retain(|stored| !culprits.contains(&stored.share));
        gathered.culprits = [&gathered.culprits[..], &culprits].concat().into();
        let complete = Complete { root, signed: gathered.over(root).or(signed)?, signature: signature? };
        gathered.set_complete(&complete);
        Some(complete)
    }

    /// Stores a validator's full signature that came from a peer and has been verified. Returns false, and changes nothing, if one is
    /// already stored for the validator and subcommittee in `assignment`.
    pub(crate) fn learn(&mut self, assignment: Assignment, complete: &Complete) -> bool {
        let is_new = self.signature(&assignment).is_none();
        if is_new {
            self.assignments.entry(assignment).or_default().set_complete(complete);
        }
        is_new
    }

    /// Returns the combined signature for the validator and subcommittee in `assignment`, if there is one yet.
    pub(crate) fn signature(&self, assignment: &Assignment) -> Option<SignatureBytes> {
        match self.settled(assignment) {
            Some(settled) => Some(settled.signature),
            None => Some(self.assignments.get(assignment)?.complete.as_ref()?.signature),
        }
    }

    /// Returns the complete signatures that have been combined from the partial ones so far, each with its validator and subcommittee.
    pub(crate) fn signatures(&self) -> impl Iterator<Item = (&Assignment, &SignatureBytes)> {
        let settled = self.settled.iter().flatten().map(|settled| (&settled.assignment, &settled.signature));
        settled.chain(self.all_complete().map(|(assignment, complete)| (assignment, &complete.signature)))
    }

    /// Returns the combined validator signatures with their messages, for publication. Leaves out those whose message was dropped to save
    /// memory after the duty ended.
    pub(crate) fn all_complete(&self) -> impl Iterator<Item = (&Assignment, &Complete)> {
        self.assignments
            .iter()
            .filter_map(|(assignment, gathered)| Some((assignment, gathered.complete.as_deref()?)))
    }

    /// Returns how many different messages (signing roots) the key shares have signed for one validator. `assignment` names the validator,
    /// and its subcommittee for sync contributions.
    pub(crate) fn roots(&self, assignment: &Assignment) -> usize {
        let messages = self.assignments.get(assignment).into_iter().flat_map(Gathered::messages);
        messages.map(|(root, _)| root).collect::<BTreeSet<Root>>().len()
    }

    /// Returns the largest number of different messages that the nodes have signed for any one validator and subcommittee. More than 1
    /// means that the nodes disagree, for example on the head block in sync committee messages.
    pub(crate) fn most_roots(&self) -> usize {
        self.assignments.keys().map(|assignment| self.roots(assignment)).max().unwrap_or_default()
    }

    /// Returns the indices of the key shares that have provided a partial signature for one validator. `assignment` names the validator,
    /// and its subcommittee for sync contributions.
    pub(crate) fn shares(&self, assignment: &Assignment) -> Vec<ShareIndex> {
        let signers =
            self.settled(assignment).and_then(|settled| settled.signers.as_ref()).into_iter().flatten();
        let stored = self.assignments.get(assignment).into_iter().flat_map(|gathered| &gathered.partials);
        signers.map(|(share, _)| *share).chain(stored.map(|stored| stored.share)).collect()
    }

    /// Compares a partial signature with the one that is already stored for the same key share and validator, if any. Returns whether it is
    /// new, a duplicate, or in conflict. `assignment` names the validator, and its subcommittee for sync contributions.
    pub(crate) fn signature_status(
        &self,
        assignment: &Assignment,
        share: ShareIndex,
        root: Root,
        signature: &SignatureBytes,
    ) -> SignatureStatus {
        if self
            .settled(assignment)
            .and_then(|settled| settled.root_of(share))
            .is_some_and(|known| known != root)
        {
            return SignatureStatus::Otherwise;
        }
        match self.assignments.get(assignment).and_then(|gathered| gathered.of(share)) {
            None => SignatureStatus::New,
            Some(stored) if stored == (root, *signature) => SignatureStatus::Known,
            // Another signature over the same root is no conflict: if it is wrong, verification will reject it.
            Some((signed, _)) if signed == root => SignatureStatus::New,
            Some(_) if self.may_change => SignatureStatus::New,
            Some(_) => SignatureStatus::Otherwise,
        }
    }

    /// Whether no partial or complete signature has been stored.
    pub(crate) fn is_empty(&self) -> bool {
        self.assignments.is_empty() && self.signatures().next().is_none()
    }

    pub(crate) fn len(&self) -> usize {
        self.assignments.values().map(|gathered| gathered.partials.len()).sum()
    }

    /// The signatures of one share, to send them again.
    pub(crate) fn of_share(&self, share: ShareIndex) -> Vec<(GroupKey, Partial)> {
        let own = self.assignments.iter().filter_map(|(assignment, gathered)| {
            let stored = gathered.partials.iter().find(|stored| stored.share == share)?;
            Some((
                assignment.key,
                Partial { share, signed: gathered.message(stored).1.clone(), signature: stored.signature },
            ))
        });
        own.collect()
    }

    /// Returns the messages that have partial signatures from at least `shares` key shares, each with its validator's public key. There is
    /// at most one message per validator, or per validator and subcommittee for sync contributions and their selection proofs.
    pub(crate) fn signed_alike(&self, shares: usize) -> Vec<(GroupKey, Signed)> {
        let alike = |(assignment, gathered): (&Assignment, &Gathered)| {
            let (root, _) = gathered.root_with(shares)?;
            Some((assignment.key, gathered.over(root)?))
        };
        self.assignments.iter().filter_map(alike).collect()
    }

    pub(crate) fn signed_by(&self, share: ShareIndex) -> impl Iterator<Item = GroupKey> {
        let signed = self.assignments.iter().filter(move |(_, gathered)| gathered.of(share).is_some());
        signed.map(|(assignment, _)| assignment.key)
    }
}

impl Gathered {
    fn message<'a>(&'a self, stored: &'a Stored) -> (Root, &'a Signed) {
        let own = stored.message.as_deref().map(|(root, signed)| (*root, signed));
        let complete = self.complete.as_deref().map(|complete| (complete.root, &complete.signed));
        own.or(complete).expect("a message is left out only beside a complete signature")
    }

    fn messages(&self) -> impl Iterator<Item = (Root, &Signed)> {
        self.partials.iter().map(|stored| self.message(stored))
    }

    /// Returns the signing root and the partial signature that are stored for `share`, or `None` if there is no signature from that share.
    fn of(&self, share: ShareIndex) -> Option<(Root, SignatureBytes)> {
        let stored = self.partials.iter().find(|stored| stored.share == share)?;
        Some((self.message(stored).0, stored.signature))
    }

    /// Stores a partial signature, replacing any earlier one from the same share.
    fn store(&mut self, root: Root, Partial { share, signed, signature }: Partial) {
        let alike = self.partials.iter().find(|stored| are_alike(self.message(stored), (root, &signed)));
        let message = alike.map_or_else(|| Some(Arc::new((root, signed))), |stored| stored.message.clone());
        self.partials.retain(|stored| stored.share != share);
        self.partials.reserve_exact(1);
        let place = self.partials.partition_point(|stored| stored.share < share);
        self.partials.insert(place, Stored { share, message, signature });
    }

    fn set_complete(&mut self, complete: &Complete) {
        let previous = self
            .complete
            .replace(Box::new(complete.clone()))
            .map(|previous| Arc::new((previous.root, previous.signed)));
        for stored in &mut self.partials {
            let message = stored.message.take().or_else(|| previous.clone());
            stored.message = message
                .filter(|message| !are_alike((message.0, &message.1), (complete.root, &complete.signed)));
        }
    }

    /// Returns the first stored message with the signing root `root`. A node may send either a whole block or just the block root with its
    /// partial signature. If both are stored, returns the whole block.
    ///
    /// The message may be a peer's copy, and copies can differ in fields that the signature does not cover, such as an attestation's
    /// validator index. When it publishes, this node takes those fields from its own beacon node's data where it can.
    fn over(&self, root: Root) -> Option<Signed> {
        let signed = self.messages().filter(|message| message.0 == root).map(|(_, signed)| signed);
        signed.min_by_key(|signed| matches!(signed, Signed::BlockRoot { .. })).cloned()
    }

    /// Returns the root that should be combined now, and its number of partial signatures.
    fn ready_root(&self, threshold: usize, may_change: bool) -> Option<(Root, usize)> {
        if self.complete.is_some() && !may_change || self.combining.is_some() {
            return None;
        }

        let (root, count) = self.root_with(threshold)?;
        let is_complete = self.complete.as_ref().is_some_and(|complete| complete.root == root);
        (!is_complete && count > self.fruitless).then_some((root, count))
    }

    /// Finds a message that has at least `threshold` partial signatures. Returns its signing root and its number of partial signatures.
    fn root_with(&self, threshold: usize) -> Option<(Root, usize)> {
        let mut counts: BTreeMap<Root, usize> = BTreeMap::new();
        for (root, _) in self.messages() {
            *counts.entry(root).or_default() += 1;
        }
        counts.into_iter().find(|(_, count)| *count >= threshold)
    }
}

/// Whether two messages and their signing roots are identical, so that one stored copy can serve both. Fields that a signature does not
/// cover are compared too. Always false except for attestations, sync committee messages and selection proofs: other kinds are too rare for
/// the memory to matter.
fn are_alike((root, signed): (Root, &Signed), (other_root, other): (Root, &Signed)) -> bool {
    use Signed::{Attestation, CommitteeSelection, SyncMessage, SyncSelection};
    root == other_root
        && match (signed, other) {
            (
                Attestation { validator, committee, .. },
                Attestation { validator: second, committee: of_second, .. },
            ) => (validator, committee) == (second, of_second),
            (SyncMessage { slot, validator, .. }, SyncMessage { slot: of_second, validator: second, .. }) => {
                (slot, validator) == (of_second, second)
            }
            (CommitteeSelection { validator, .. }, CommitteeSelection { validator: second, .. })
            | (SyncSelection { validator, .. }, SyncSelection { validator: second, .. }) => {
                validator == second
            }
            _ => false,
        }
}

impl PartialSet {
    pub fn single(duty: Duty, key: GroupKey, partial: Partial) -> PartialSet {
        PartialSet { duty, partials: BTreeMap::from([(key, partial)]) }
    }

    /// Splits the signatures into sets with at most one signature per validator. A validator in several sync subcommittees appears in
    /// several sets.
    ///
    /// The first set has each validator's highest subcommittee, the second set the next highest, and so on. Older Charon versions handle
    /// only the highest subcommittee, and are sent only the first set (docs/protocol/wire.md 5.4).
    pub(crate) fn of(duty: Duty, partials: Vec<(GroupKey, Partial)>) -> Vec<PartialSet> {
        let mut validators: BTreeMap<GroupKey, BTreeMap<SubcommitteeIndex, Partial>> = BTreeMap::new();
        for (key, partial) in partials {
            let subcommittee = partial.signed.assignment(key).subcommittee;
            validators.entry(key).or_default().insert(subcommittee, partial);
        }
        let most = validators.values().map(BTreeMap::len).max().unwrap_or(0);
        let mut sets = vec![BTreeMap::new(); most];
        for (key, partials) in validators {
            for (set, partial) in sets.iter_mut().zip(partials.into_values().rev()) {
                set.insert(key, partial);
            }
        }
        sets.into_iter().map(|partials| PartialSet { duty, partials }).collect()
    }
}

#[cfg(test)]
mod tests;
