//! What the new shares sign. All operators' signatures are needed, so the lock proves that each has its shares.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use bls::{
    GroupSignature, HashedMessage, Item, Outcome, PartialSignature, PublicKey, ShareIndex, Signature,
    aggregate_partials, combine_batch, decode_beside, fast_aggregate_verify, sign_each,
};
use cluster::GroupKey;
use eth::Root;
use qbft::PeerIndex;

use crate::keys::Keys;
use crate::per_operator::PerOperator;
use crate::{Cause, Failure, Output, Plan, SignatureSet, SignedObject};

/// The signatures of all operators' shares.
#[derive(Debug, Default)]
pub(crate) struct Signatures {
    sets: BTreeMap<SignedObject, PerOperator<Arc<SignatureSet>>>,
    /// The sets that are decoded already, in validators' order.
    read: BTreeMap<(SignedObject, PeerIndex), Vec<PartialSignature>>,
    /// The roots that we signed, hashed to the curve, in validators' order. Hashing again would cost as much as signing.
    hashed: BTreeMap<SignedObject, Vec<HashedMessage>>,
}

impl Signatures {
    /// Signs one root for each validator with our shares, and sends the signatures to all peers.
    pub(crate) fn sign(
        &mut self,
        plan: &Plan,
        object: SignedObject,
        (keys, roots): (&[Keys], &[Root]),
        out: &mut Vec<Output>,
    ) {
        let Some(share) = plan.share_of(plan.me()) else { return };
        let (hashed, own) = sign(keys, roots);
        let signed = keys.iter().zip(&own);
        let mut signatures: Vec<_> =
            signed.map(|(keys, signature)| (keys.group_key(), signature.to_bytes())).collect();
        signatures.sort_unstable_by_key(|(key, _)| *key);
        let own = own.into_iter().map(|signature| PartialSignature::new(share, signature));
        self.read.insert((object, plan.me()), own.collect());
        self.hashed.insert(object, hashed);
        let set = Arc::new(SignatureSet { object, signatures });
        out.extend(plan.others().map(|to| Output::Signatures { to, set: Arc::clone(&set) }));
        self.sets.entry(object).or_default().take(plan.me(), set);
    }

    /// Takes a peer's signatures. Those of our quorum are decoded at once if we have signed already: there is time while others
    /// are missing.
    pub(crate) fn take(&mut self, plan: &Plan, keys: &[Keys], from: PeerIndex, set: SignatureSet) {
        let object = set.object;
        let sets = self.sets.entry(set.object).or_default();
        if sets.of(from).is_some() {
            return;
        }
        // Invalid sets are reported when all are there, together with all others at fault.
        if self.hashed.contains_key(&object)
            && is_in_quorum(plan, from)
            && let Ok(read) = read(plan, keys, (from, &set), None)
        {
            self.read.insert((object, from), read);
        }
        sets.take(from, Arc::new(set));
    }

    /// Sends again what a peer may have missed.
    pub(crate) fn repeat(&self, me: PeerIndex, to: PeerIndex, out: &mut Vec<Output>) {
        let own = self.sets.values().filter_map(|sets| sets.of(me));
        out.extend(own.map(|set| Output::Signatures { to, set: Arc::clone(set) }));
    }

    /// The operators whose signatures are missing.
    pub(crate) fn missing(&self, plan: &Plan, object: SignedObject) -> Vec<PeerIndex> {
        let none = PerOperator::default();
        self.sets.get(&object).unwrap_or(&none).missing(plan.members().iter().copied())
    }

    /// The validators' signatures of all these roots: one for each object and validator, in their order. The sets of all
    /// operators must be there. They are verified together, which costs little more than verifying one.
    pub(crate) fn combine(
        &self,
        plan: &Plan,
        keys: &[Keys],
        signed: &[(SignedObject, Vec<Root>)],
        seed: [u8; 32],
    ) -> Result<Vec<Vec<GroupSignature>>, Failure> {
        let read = |(object, _): &(SignedObject, _)| self.partials(plan, *object, keys);
        let partials = signed.iter().map(read).collect::<Result<Vec<_>, _>>()?;
        let mut items = Vec::with_capacity(signed.len() * keys.len());
        for ((object, roots), partials) in signed.iter().zip(&partials) {
            let hashed = self.hashed.get(object).map_or(&[][..], Vec::as_slice);
            items.extend((0..keys.len()).map(|position| Item {
                key: &keys[position].group,
                shares: &keys[position].shares,
                root: roots[position].0,
                hashed: hashed.get(position),
                partials: &partials[position],
            }));
        }
        let mut outcomes = combine_batch(plan.threshold(), &items, seed).into_iter();
        let signatures = signed.iter().map(|(object, _)| {
            let outcomes: Vec<Outcome> = outcomes.by_ref().take(keys.len()).collect();
            let culprits = holders(plan, outcomes.iter().flat_map(|outcome| &outcome.culprits).copied());
            let signatures = outcomes.into_iter().map(|outcome| outcome.signature).collect::<Result<_, _>>();
            match signatures {
                Ok(signatures) if culprits.is_empty() => Ok(signatures),
                _ => Err(Failure { culprits, cause: Cause::Signatures(*object) }),
            }
        });
        signatures.collect()
    }

    /// The aggregate of all shares' signatures of one root. The sets of all operators must be there.
    pub(crate) fn sum(
        &self,
        plan: &Plan,
        object: SignedObject,
        (keys, root): (&[Keys], &Root),
    ) -> Result<Signature, Failure> {
        let partials = self.partials(plan, object, keys)?;
        let signed = keys.iter().zip(&partials);
        let shares: Vec<PublicKey> = keys.iter().flat_map(|keys| &keys.shares).map(|share| share.0).collect();
        if let Ok(sum) = aggregate_partials(&partials.concat())
            && fast_aggregate_verify(root.as_bytes(), &shares, &sum)
        {
            return Ok(sum);
        }
        let wrong = signed.flat_map(|(keys, partials)| {
            let key = |partial: &PartialSignature| &keys.shares[usize::from(partial.share().number()) - 1];
            partials
                .iter()
                .filter(move |partial| !partial.verify(root.as_bytes(), key(partial)))
                .map(PartialSignature::share)
        });
        Err(Failure { culprits: holders(plan, wrong), cause: Cause::Signatures(object) })
    }

    /// All operators' signatures for each validator, in validators' order.
    fn partials(
        &self,
        plan: &Plan,
        object: SignedObject,
        keys: &[Keys],
    ) -> Result<Vec<Vec<PartialSignature>>, Failure> {
        let sets = self.sets.get(&object).into_iter().flat_map(PerOperator::iter);
        let (quorum, others): (Vec<_>, Vec<_>) = sets.partition(|(from, _)| is_in_quorum(plan, *from));
        let mut partials = vec![Vec::new(); keys.len()];
        let mut culprits = Vec::new();
        for (from, set) in quorum {
            let of_peer = match self.read.get(&(object, from)) {
                Some(known) => Ok(Cow::Borrowed(known)),
                None => read(plan, keys, (from, set), None).map(Cow::Owned),
            };
            match of_peer {
                Ok(of_peer) => append(&mut partials, &of_peer),
                Err(refused) => culprits.extend(refused.culprits),
            }
        }
        let others: Vec<_> =
            others.into_iter().map(|(from, set)| read(plan, keys, (from, set), Some(&partials))).collect();
        for of_peer in others {
            match of_peer {
                Ok(of_peer) => append(&mut partials, &of_peer),
                Err(refused) => culprits.extend(refused.culprits),
            }
        }
        culprits.sort_unstable();
        if culprits.is_empty() {
            Ok(partials)
        } else {
            Err(Failure { culprits, cause: Cause::Signatures(object) })
        }
    }
}

/// Adds one operator's signatures to those of each validator.
fn append(partials: &mut [Vec<PartialSignature>], of_peer: &[PartialSignature]) {
    partials.iter_mut().zip(of_peer).for_each(|(partials, partial)| partials.push(*partial));
}

/// Whether the operator is in our quorum: as many operators with successive share numbers as the threshold, including us. With
/// successive numbers, the other shares' signatures follow from theirs without a division.
fn is_in_quorum(plan: &Plan, operator: PeerIndex) -> bool {
    let number = |peer| plan.share_of(peer).map(|share| share.number());
    let (Some(ours), Some(number)) = (number(plan.me()), number(operator)) else { return false };
    let last = ours.max(plan.threshold());
    (last - plan.threshold() + 1..=last).contains(&number)
}

/// Signs one root with each key. Returns the hashed roots, too.
fn sign(keys: &[Keys], roots: &[Root]) -> (Vec<HashedMessage>, Vec<Signature>) {
    if let [first, others @ ..] = roots
        && others.iter().all(|root| root == first)
    {
        // All shares sign the same lock hash.
        let message = HashedMessage::new(first.as_bytes());
        let signatures = message.sign_with_all(keys.iter().map(|keys| &keys.secret));
        return (vec![message; roots.len()], signatures);
    }
    let messages = HashedMessage::each(roots.iter().map(|root| root.as_bytes().as_slice()));
    let signatures = sign_each(keys.iter().map(|keys| &keys.secret).zip(&messages));
    (messages, signatures)
}

/// Decodes an operator's signatures, in validators' order. Refuses other validators and invalid points. Decoding is faster with
/// those of a quorum.
fn read(
    plan: &Plan,
    keys: &[Keys],
    (from, set): (PeerIndex, &SignatureSet),
    quorum: Option<&[Vec<PartialSignature>]>,
) -> Result<Vec<PartialSignature>, Failure> {
    let refused = || Failure::by(from, Cause::Signatures(set.object));
    let share = plan.share_of(from).ok_or_else(refused)?;
    let mut order: Vec<(GroupKey, usize)> = keys.iter().map(Keys::group_key).zip(0..).collect();
    order.sort_unstable();
    if !set.signatures.iter().map(|(key, _)| key).eq(order.iter().map(|(key, _)| key)) {
        return Err(refused());
    }
    let mut signatures: Vec<_> = order
        .iter()
        .zip(&set.signatures)
        .map(|((_, position), (_, signature))| (position, signature))
        .collect();
    signatures.sort_unstable_by_key(|(position, _)| *position);
    let signatures: Vec<&[u8; 96]> = signatures.into_iter().map(|(_, signature)| signature).collect();
    let partials = match quorum {
        Some(quorum) => decode_beside(share, &signatures, quorum),
        None => signatures.iter().map(|signature| PartialSignature::from_bytes(share, signature)).collect(),
    };
    partials.into_iter().collect::<Result<_, _>>().map_err(|_| refused())
}

/// The operators that hold these shares, ascending and without duplicates.
fn holders(plan: &Plan, shares: impl Iterator<Item = ShareIndex>) -> Vec<PeerIndex> {
    let mut holders: Vec<PeerIndex> =
        shares.map(|share| plan.members()[usize::from(share.number()) - 1]).collect();
    holders.sort_unstable();
    holders.dedup();
    holders
}
