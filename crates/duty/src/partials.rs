//! Partial signatures of one duty, gathered until a threshold of shares has signed the same root.

use std::collections::{BTreeMap, BTreeSet};

use bls::ShareIndex;
use cluster::GroupKey;
use eth::{Root, SignatureBytes, SubcommitteeIndex};

use crate::{Combination, Combine, Duty, DutyKind, Partial, PartialSet, Seat, Signed};

/// The partial signatures of one duty.
///
/// A share has one signature per seat: an honest node signs one message per duty, so a second signature is a fault and cannot displace
/// the first. Hence memory is bounded by seats × shares, and by the shares alone if a single validator has the duty.
#[derive(Debug, Default)]
pub(crate) struct PartialSignatures {
    seats: BTreeMap<Seat, Gathered>,
    /// For how many seats a share can sign. If only one validator has the duty, this keeps a peer from filling the memory with
    /// signatures for other validators.
    most_seats: usize,
    /// Whether a share's signature may be replaced. This is true only for proposer preferences, because a reorganisation changes the
    /// block on which they depend.
    may_change: bool,
}

/// For how many validators a share can sign the RANDAO reveal or the proposer preferences of one slot. Nodes sign these before the
/// slot, and a reorganisation of the chain may then make another validator the proposer.
const PROPOSERS: usize = 4;

/// The most builders from which a proposer can request a payload.
pub const BUILDERS_MAX: usize = 8;

#[derive(Debug, Default)]
struct Gathered {
    /// Boxed: a map reserves room for more entries than it has.
    partials: BTreeMap<ShareIndex, Box<Stored>>,
    /// Shares whose signature turned out to be wrong.
    culprits: BTreeSet<ShareIndex>,
    /// The signing root that is being combined, and the number of partial signatures used.
    combining: Option<(Root, usize)>,
    /// The number of partial signatures in the last attempt to combine that found no culprit. Another attempt needs more, because the
    /// same signatures would fail again.
    fruitless: usize,
    complete: Option<Box<Complete>>,
    /// Whether the beacon node took the complete signature.
    is_published: bool,
}

#[derive(Debug)]
struct Stored {
    /// The signing root.
    root: Root,
    signed: Signed,
    signature: SignatureBytes,
}

/// A complete signature and what it is over.
#[derive(Clone, Debug)]
pub(crate) struct Complete {
    /// The signing root.
    pub(crate) root: Root,
    pub(crate) signed: Signed,
    pub(crate) signature: SignatureBytes,
}

/// The result of adding a partial signature.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Added {
    /// The signature is new.
    New,
    /// The signature was already stored.
    Known,
    /// The share has signed something else, or signed wrongly, before.
    Conflicting,
    /// The share has already signed for as many other seats as can have the duty.
    OtherValidator,
}

/// What is known of a share's signature.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SignatureStatus {
    /// No stored signature of the share rules this one out.
    New,
    /// The same signature is stored.
    Known,
    /// A signature of the share over another root is stored.
    Otherwise,
}

impl PartialSignatures {
    pub(crate) fn new(duty: Duty) -> PartialSignatures {
        let most_seats = match duty.kind {
            DutyKind::Proposer | DutyKind::Payload => 1,
            DutyKind::Randao | DutyKind::ProposerPreferences => PROPOSERS,
            DutyKind::BuilderRequests => PROPOSERS * BUILDERS_MAX,
            _ => usize::MAX,
        };
        let may_change = duty.kind == DutyKind::ProposerPreferences;
        PartialSignatures { seats: BTreeMap::new(), most_seats, may_change }
    }

    /// Stores a partial signature over the signing root.
    pub(crate) fn add(&mut self, key: GroupKey, root: Root, partial: Partial) -> Added {
        let seat = partial.signed.seat(key);
        if self.signs_for_too_many(&seat, partial.share) {
            return Added::OtherValidator;
        }
        let gathered = self.seats.entry(seat).or_default();
        if gathered.culprits.contains(&partial.share) {
            return Added::Conflicting;
        }
        match gathered.partials.get(&partial.share) {
            Some(stored) if stored.root == root && stored.signature == partial.signature => Added::Known,
            Some(_) if !self.may_change => Added::Conflicting,
            known => {
                if known.is_some() {
                    gathered.fruitless = 0;
                }
                let stored = Stored { root, signed: partial.signed, signature: partial.signature };
                gathered.partials.insert(partial.share, Box::new(stored));
                Added::New
            }
        }
    }

    fn signs_for_too_many(&self, to_sign: &Seat, share: ShareIndex) -> bool {
        if self.most_seats == usize::MAX {
            return false;
        }
        let has_signed = |gathered: &Gathered| {
            gathered.partials.contains_key(&share) || gathered.culprits.contains(&share)
        };
        let others = self.seats.iter().filter(|(seat, gathered)| *seat != to_sign && has_signed(gathered));
        others.count() >= self.most_seats
    }

    /// Starts combining for each seat where a threshold of shares has signed one root that is neither combined nor being combined.
    pub(crate) fn ready(&mut self, threshold: usize) -> Vec<(Seat, Combine)> {
        let mut ready = Vec::new();
        for (seat, gathered) in &mut self.seats {
            if gathered.complete.is_some() && !self.may_change || gathered.combining.is_some() {
                continue;
            }
            let Some((root, count)) = gathered.root_with(threshold) else { continue };
            let is_complete = gathered.complete.as_ref().is_some_and(|complete| complete.root == root);
            if is_complete || count <= gathered.fruitless {
                continue;
            }
            gathered.combining = Some((root, count));
            let over_root = gathered.partials.iter().filter(|(_, stored)| stored.root == root);
            let partials = over_root.map(|(share, stored)| (*share, stored.signature)).collect();
            ready.push((*seat, Combine { key: seat.key, signing_root: root, partials }));
        }
        ready
    }

    /// The beacon node took the complete signature of that seat.
    pub(crate) fn publish(&mut self, seat: &Seat) {
        if let Some(gathered) = self.seats.get_mut(seat) {
            gathered.is_published = true;
        }
    }

    pub(crate) fn is_published(&self, seat: &Seat) -> bool {
        self.seats.get(seat).is_some_and(|gathered| gathered.is_published)
    }

    /// Notes that the result of combining will never arrive, so that combining may be tried again.
    pub(crate) fn give_up_combining(&mut self, seat: &Seat) {
        if let Some(gathered) = self.seats.get_mut(seat) {
            gathered.combining = None;
        }
    }

    /// Processes the result of combining. Returns the complete signature if there is one.
    pub(crate) fn combined(&mut self, seat: Seat, combination: Combination) -> Option<Complete> {
        let gathered = self.seats.get_mut(&seat)?;
        let (root, count) = gathered.combining.take()?;
        let Combination { signature, culprits } = combination;
        // The signed message is looked up before the culprits' signatures are removed, because no other signature may be left.
        let signed = gathered.over(root);
        gathered.fruitless = if culprits.is_empty() { count } else { 0 };
        for culprit in culprits {
            gathered.partials.remove(&culprit);
            gathered.culprits.insert(culprit);
        }
        let complete = Complete { root, signed: gathered.over(root).or(signed)?, signature: signature? };
        gathered.complete = Some(Box::new(complete.clone()));
        Some(complete)
    }

    /// Stores a verified complete signature. Returns false, and changes nothing, if the seat already has one.
    pub(crate) fn learn(&mut self, seat: Seat, complete: &Complete) -> bool {
        let known = &mut self.seats.entry(seat).or_default().complete;
        let is_new = known.is_none();
        known.get_or_insert_with(|| Box::new(complete.clone()));
        is_new
    }

    /// The complete signature of the seat.
    pub(crate) fn complete(&self, seat: &Seat) -> Option<&Complete> {
        self.seats.get(seat)?.complete.as_deref()
    }

    /// All complete signatures.
    pub(crate) fn all_complete(&self) -> impl Iterator<Item = (&Seat, &Complete)> {
        self.seats.iter().filter_map(|(seat, gathered)| Some((seat, gathered.complete.as_deref()?)))
    }

    /// How many different roots the shares have signed for the seat.
    pub(crate) fn roots(&self, seat: &Seat) -> usize {
        let partials = self.seats.get(seat).into_iter().flat_map(|gathered| gathered.partials.values());
        partials.map(|stored| stored.root).collect::<BTreeSet<Root>>().len()
    }

    /// The largest number of different roots that the shares have signed for any one seat.
    pub(crate) fn most_roots(&self) -> usize {
        self.seats.keys().map(|seat| self.roots(seat)).max().unwrap_or_default()
    }

    /// The shares that have signed for the seat.
    pub(crate) fn shares(&self, seat: &Seat) -> Vec<ShareIndex> {
        self.seats.get(seat).map(|gathered| gathered.partials.keys().copied().collect()).unwrap_or_default()
    }

    /// How the share's signature over the root compares with the stored one.
    pub(crate) fn signature_status(
        &self,
        seat: &Seat,
        share: ShareIndex,
        root: Root,
        signature: &SignatureBytes,
    ) -> SignatureStatus {
        let stored = self.seats.get(seat).and_then(|gathered| gathered.partials.get(&share));
        match stored {
            None => SignatureStatus::New,
            Some(stored) if stored.root == root && stored.signature == *signature => SignatureStatus::Known,
            // Another signature over the same root is no conflict: if it is wrong, verification will reject it.
            Some(stored) if stored.root == root => SignatureStatus::New,
            Some(_) if self.may_change => SignatureStatus::New,
            Some(_) => SignatureStatus::Otherwise,
        }
    }

    /// Whether nothing was ever stored here.
    pub(crate) fn is_empty(&self) -> bool {
        self.seats.is_empty()
    }

    /// How many partial signatures are here.
    pub(crate) fn len(&self) -> usize {
        self.seats.values().map(|gathered| gathered.partials.len()).sum()
    }

    /// The signatures of one share, to send them again.
    pub(crate) fn of_share(&self, share: ShareIndex) -> Vec<(GroupKey, Partial)> {
        let own = self.seats.iter().filter_map(|(seat, gathered)| {
            let stored = gathered.partials.get(&share)?;
            Some((seat.key, Partial { share, signed: stored.signed.clone(), signature: stored.signature }))
        });
        own.collect()
    }

    /// For each seat, a message that at least `shares` shares have signed, if there is one.
    pub(crate) fn signed_alike(&self, shares: usize) -> Vec<(GroupKey, Signed)> {
        let alike = |(seat, gathered): (&Seat, &Gathered)| {
            let (root, _) = gathered.root_with(shares)?;
            Some((seat.key, gathered.over(root)?))
        };
        self.seats.iter().filter_map(alike).collect()
    }

    /// The validators for which the share has signed.
    pub(crate) fn signed_by(&self, share: ShareIndex) -> impl Iterator<Item = GroupKey> {
        let signed = self.seats.iter().filter(move |(_, gathered)| gathered.partials.contains_key(&share));
        signed.map(|(seat, _)| seat.key)
    }
}

impl Gathered {
    /// The signed message with that root. Fields that the signature does not cover may differ from share to share. Those of the first
    /// share are taken, and the publishing node prefers the values that it knows itself. A block is preferred to its bare root.
    fn over(&self, root: Root) -> Option<Signed> {
        let signed = self.partials.values().filter(|stored| stored.root == root).map(|stored| &stored.signed);
        signed.min_by_key(|signed| matches!(signed, Signed::BlockRoot { .. })).cloned()
    }

    /// A root with enough shares for a group signature, and how many there are.
    fn root_with(&self, threshold: usize) -> Option<(Root, usize)> {
        let mut counts: BTreeMap<Root, usize> = BTreeMap::new();
        for stored in self.partials.values() {
            *counts.entry(stored.root).or_default() += 1;
        }
        counts.into_iter().find(|(_, count)| *count >= threshold)
    }
}

impl PartialSet {
    /// A set of one.
    pub fn single(duty: Duty, key: GroupKey, partial: Partial) -> PartialSet {
        PartialSet { duty, partials: BTreeMap::from([(key, partial)]) }
    }

    /// Splits the signatures into as many sets as are needed. A set has at most one signature per validator, so a validator's
    /// signatures for several subcommittees go into separate sets, the last subcommittee first (docs/protocol/wire.md 5.4).
    pub(crate) fn of(duty: Duty, partials: Vec<(GroupKey, Partial)>) -> Vec<PartialSet> {
        let mut validators: BTreeMap<GroupKey, BTreeMap<SubcommitteeIndex, Partial>> = BTreeMap::new();
        for (key, partial) in partials {
            let subcommittee = partial.signed.seat(key).subcommittee;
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
mod tests {
    use eth::{Epoch, PublicKeyBytes, Slot};

    use super::*;

    const ROOT: Root = Root([1; 32]);
    const OTHER: Root = Root([2; 32]);

    fn key(number: u8) -> GroupKey {
        GroupKey(PublicKeyBytes([number; 48]))
    }

    fn share(number: u8) -> ShareIndex {
        ShareIndex::new(number).expect("not zero")
    }

    fn partial(number: u8) -> Partial {
        let signed = Signed::Randao { epoch: Epoch(0) };
        Partial { share: share(number), signed, signature: SignatureBytes([number; 96]) }
    }

    fn signatures(kind: DutyKind) -> PartialSignatures {
        PartialSignatures::new(Duty::new(Slot(1), kind))
    }

    /// An older Charon keeps one selection of a validator, and refuses a whole set for a second one.
    #[test]
    fn a_set_for_further_subcommittees_has_only_their_members() {
        let selection = |validator: u8, subcommittee: u64| {
            let data = eth::SyncAggregatorSelectionData {
                slot: Slot(1),
                subcommittee_index: SubcommitteeIndex(subcommittee),
            };
            let signed = Signed::SyncSelection { data, validator: eth::ValidatorIndex(validator.into()) };
            (key(validator), Partial { signed, ..partial(1) })
        };
        let signed =
            vec![selection(1, 0), selection(1, 2), selection(2, 1), selection(3, 0), selection(3, 3)];
        let sets = PartialSet::of(Duty::new(Slot(1), DutyKind::PrepareSyncContribution), signed);
        let places = |set: &PartialSet| {
            let seat = |(key, partial): (&GroupKey, &Partial)| {
                (key.0.0[0], partial.signed.seat(*key).subcommittee.0)
            };
            set.partials.iter().map(seat).collect::<Vec<_>>()
        };
        let places: Vec<_> = sets.iter().map(places).collect();
        assert_eq!(places, [vec![(1, 2), (2, 1), (3, 3)], vec![(1, 0), (3, 0)]]);
    }

    #[test]
    fn one_root_with_a_threshold_is_combined_once() {
        let mut signatures = signatures(DutyKind::Attester);
        assert_eq!(signatures.add(key(1), ROOT, partial(1)), Added::New);
        assert_eq!(signatures.add(key(1), ROOT, partial(1)), Added::Known);
        assert_eq!(signatures.add(key(1), OTHER, partial(1)), Added::Conflicting);
        assert_eq!(signatures.add(key(1), OTHER, partial(2)), Added::New);
        assert_eq!(signatures.add(key(1), ROOT, partial(3)), Added::New);
        assert!(signatures.ready(3).is_empty(), "three shares, but over two roots");
        assert_eq!(signatures.add(key(1), ROOT, partial(4)), Added::New);
        let [(_, combine)] = &signatures.ready(3)[..] else { panic!("one is ready") };
        assert_eq!(combine.signing_root, ROOT);
        assert_eq!(combine.partials.iter().map(|(share, _)| share.number()).collect::<Vec<_>>(), [1, 3, 4]);
        assert!(signatures.ready(3).is_empty(), "it is being combined");
        let signature = Some(SignatureBytes([9; 96]));
        let complete = signatures.combined(key(1).into(), Combination { signature, culprits: vec![] });
        assert_eq!(complete.map(|complete| complete.root), Some(ROOT));
        assert!(signatures.complete(&key(1).into()).is_some() && signatures.ready(3).is_empty());
    }

    /// A client may hand in a wrong signature and then the right one, which must be verified.
    #[test]
    fn only_the_very_same_signature_of_a_share_is_known() {
        let mut signatures = signatures(DutyKind::Attester);
        assert!(signatures.is_empty());
        signatures.add(key(1), ROOT, partial(1));
        assert!(!signatures.is_empty());
        let status = |validator, number, root, signature| {
            let signature = SignatureBytes([signature; 96]);
            signatures.signature_status(&key(validator).into(), share(number), root, &signature)
        };
        assert_eq!(status(1, 1, ROOT, 1), SignatureStatus::Known);
        assert_eq!(status(1, 1, ROOT, 2), SignatureStatus::New);
        assert_eq!(status(1, 1, OTHER, 1), SignatureStatus::Otherwise);
        assert_eq!(status(1, 1, OTHER, 2), SignatureStatus::Otherwise);
        assert_eq!(status(1, 2, ROOT, 1), SignatureStatus::New);
        assert_eq!(status(2, 1, ROOT, 1), SignatureStatus::New);
    }

    #[test]
    fn what_was_given_up_is_combined_again() {
        let mut signatures = signatures(DutyKind::Attester);
        (1..=3).for_each(|number| _ = signatures.add(key(1), ROOT, partial(number)));
        assert_eq!(signatures.ready(3).len(), 1);
        signatures.give_up_combining(&key(1).into());
        assert_eq!(signatures.ready(3).len(), 1);
    }

    #[test]
    fn culprits_stay_out_and_others_take_their_place() {
        let mut signatures = signatures(DutyKind::Attester);
        (1..=3).for_each(|number| _ = signatures.add(key(1), ROOT, partial(number)));
        assert_eq!(signatures.ready(3).len(), 1);
        // The fourth arrives while the three are combined, one of them wrong.
        signatures.add(key(1), ROOT, partial(4));
        assert!(
            signatures
                .combined(key(1).into(), Combination { signature: None, culprits: vec![share(2)] })
                .is_none()
        );
        assert_eq!(signatures.add(key(1), ROOT, partial(2)), Added::Conflicting, "one chance");
        let [(_, combine)] = &signatures.ready(3)[..] else { panic!("three good ones are left") };
        assert_eq!(combine.partials.iter().map(|(share, _)| share.number()).collect::<Vec<_>>(), [1, 3, 4]);
    }

    #[test]
    fn what_gave_nothing_without_a_culprit_is_not_tried_again() {
        let mut signatures = signatures(DutyKind::Attester);
        (1..=3).for_each(|number| _ = signatures.add(key(1), ROOT, partial(number)));
        assert_eq!(signatures.ready(3).len(), 1);
        assert!(
            signatures.combined(key(1).into(), Combination { signature: None, culprits: vec![] }).is_none()
        );
        assert!(signatures.ready(3).is_empty(), "the same again would give nothing again");
        signatures.add(key(1), ROOT, partial(4));
        assert_eq!(signatures.ready(3).len(), 1, "one more may change that");
    }

    #[test]
    fn a_share_signs_for_few_validators_where_one_has_the_duty() {
        for (kind, most) in [(DutyKind::Proposer, 1), (DutyKind::Randao, 4), (DutyKind::Attester, 200)] {
            let mut signatures = signatures(kind);
            for number in 1..=most {
                assert_eq!(signatures.add(key(number), ROOT, partial(1)), Added::New, "{kind}");
            }
            assert_eq!(signatures.add(key(1), ROOT, partial(1)), Added::Known, "{kind}");
            let one_more = if kind == DutyKind::Attester { Added::New } else { Added::OtherValidator };
            assert_eq!(signatures.add(key(most + 1), ROOT, partial(1)), one_more, "{kind}");
            assert_eq!(
                signatures.add(key(most + 1), ROOT, partial(2)),
                Added::New,
                "{kind}: shares may disagree"
            );
        }
    }
}
