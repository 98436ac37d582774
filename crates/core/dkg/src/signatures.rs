//! Collects and combines the partial signatures of a ceremony. Every operator must sign, so the finished lock proves that every operator
//! has its shares.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use bls::{
    GroupSignature, HashedMessage, Item, Outcome, PartialSignature, PublicKey, ShareIndex, Signature,
    aggregate_partials, combine_batch, decode_with_quorums, fast_aggregate_verify, sign_each,
};
use cluster::GroupKey;
use eth::Root;
use qbft::PeerIndex;

use crate::keys::Keys;
use crate::per_operator::PerOperator;
use crate::{Cause, Failure, Output, Plan, SignatureSet, SignedObject};

#[derive(Debug, Default)]
pub(crate) struct Signatures {
    sets: BTreeMap<SignedObject, PerOperator<Arc<SignatureSet>>>,
    /// The partial signatures that are already decompressed, by what was signed and by operator. Each list has one signature per validator,
    /// in the order of the cluster's validators.
    decoded_sets: BTreeMap<(SignedObject, PeerIndex), Vec<PartialSignature>>,
    /// The curve points to which our signing roots hash, in the order of the validators. Verifying the partial signatures needs the same
    /// points as signing did. The points are cached because hashing to the curve costs as much as signing.
    hashed: BTreeMap<SignedObject, Vec<HashedMessage>>,
}

impl Signatures {
    /// Signs `object` with this node's key shares, and sends the partial signatures to all peers. `roots` holds the signing root of
    /// `object` for each validator in `keys`. Does nothing if this node is leaving the cluster.
    pub(crate) fn sign(
        &mut self,
        plan: &Plan,
        object: SignedObject,
        (keys, roots): (&[Keys], &[Root]),
        out: &mut Vec<Output>,
    ) {
        let Some(share) = plan.share_of(plan.me()) else { return };
        let (hashed, own_signatures) = hash_and_sign(keys, roots);
        // The wire format requires `for_peers` to be sorted by public key. `own_partials` is not sent, and keeps the order of `keys`.
        let mut for_peers = Vec::new();
        let mut own_partials = Vec::new();
        for (validator, signature) in keys.iter().zip(own_signatures) {
            for_peers.push((validator.group_key(), signature.to_bytes()));
            own_partials.push(PartialSignature::new(share, signature));
        }
        for_peers.sort_unstable_by_key(|(key, _)| *key);
        self.decoded_sets.insert((object, plan.me()), own_partials);
        self.hashed.insert(object, hashed);
        let set = Arc::new(SignatureSet { object, signatures: for_peers });
        out.extend(plan.others().map(|to| Output::Signatures { to, set: Arc::clone(&set) }));
        self.sets.entry(object).or_default().insert_if_absent(plan.me(), set);
    }

    /// Stores a peer's partial signatures for later verification. `set` has one signature per validator, all for one purpose, such as
    /// deposits. A second set from this peer for the same purpose is ignored.
    ///
    /// Decompressing signatures is slow. So some sets are decompressed here, ahead of verification, while the other peers' sets are still
    /// on their way.
    pub(crate) fn take(&mut self, plan: &Plan, keys: &[Keys], from: PeerIndex, set: SignatureSet) {
        let object = set.object;
        let sets = self.sets.entry(set.object).or_default();
        if sets.of(from).is_some() {
            return;
        }
        // `hashed` gets an entry for an object when this node signs that object.
        let have_we_signed = self.hashed.contains_key(&object);
        // Ignore a decoding error here. Once every operator's set of signatures has arrived, the method `partials` reports all invalid sets
        // together.
        if have_we_signed
            && is_in_quorum(plan, from)
            && let Ok(decoded) = decode_set(plan, keys, (from, &set), None)
        {
            self.decoded_sets.insert((object, from), decoded);
        }
        sets.insert_if_absent(from, Arc::new(set));
    }

    pub(crate) fn resend(&self, me: PeerIndex, to: PeerIndex, out: &mut Vec<Output>) {
        let own = self.sets.values().filter_map(|sets| sets.of(me));
        out.extend(own.map(|set| Output::Signatures { to, set: Arc::clone(set) }));
    }

    /// Returns the operators whose partial signatures over `object` have not arrived yet.
    pub(crate) fn missing(&self, plan: &Plan, object: SignedObject) -> Vec<PeerIndex> {
        let none = PerOperator::default();
        self.sets.get(&object).unwrap_or(&none).missing(plan.members().iter().copied())
    }

    /// Combines the partial signatures into full ones, and verifies them all in one batch. `objects` lists what was signed, such as
    /// deposits or builder registrations. For each entry, the result has one signature per validator.
    ///
    /// Call this only after the partial signatures of all operators have arrived.
    pub(crate) fn combine(
        &self,
        plan: &Plan,
        keys: &[Keys],
        objects: &[(SignedObject, Vec<Root>)],
        seed: [u8; 32],
    ) -> Result<Vec<Vec<GroupSignature>>, Failure> {
        let mut partials_by_object = Vec::new();
        for (object, _) in objects {
            partials_by_object.push(self.partials(plan, *object, keys)?);
        }
        let mut items = Vec::with_capacity(objects.len() * keys.len());
        for ((object, roots), partials) in objects.iter().zip(&partials_by_object) {
            let hashed = self.hashed.get(object).map_or(&[][..], Vec::as_slice);
            items.extend((0..keys.len()).map(|position| Item {
                key: &keys[position].group,
                shares: &keys[position].shares,
                root: roots[position].0,
                hashed: hashed.get(position),
                partials: &partials[position],
            }));
        }
        let mut all_outcomes = combine_batch(plan.threshold(), &items, seed).into_iter();
        // The outcomes have the order of `items`: object by object, with one outcome per validator.
        let mut combined = Vec::new();
        for (object, _) in objects {
            let outcomes: Vec<Outcome> = all_outcomes.by_ref().take(keys.len()).collect();
            let wrong_shares = outcomes.iter().flat_map(|outcome| &outcome.culprits).copied();
            let culprits = holders(plan, wrong_shares);
            let signatures = outcomes.into_iter().map(|outcome| outcome.signature).collect::<Result<_, _>>();
            // Every operator must prove that it has its shares. So an invalid partial signature is a failure, even if the other signatures
            // are enough.
            match signatures {
                Ok(signatures) if culprits.is_empty() => combined.push(signatures),
                _ => return Err(Failure { culprits, cause: Cause::Signatures(*object) }),
            }
        }
        Ok(combined)
    }

    /// Aggregates the signatures over `root` by every key share of every validator into one BLS signature, and verifies it. Call this only
    /// after all operators' partial signatures of `object` have arrived.
    pub(crate) fn sum(
        &self,
        plan: &Plan,
        object: SignedObject,
        (keys, root): (&[Keys], &Root),
    ) -> Result<Signature, Failure> {
        let partials = self.partials(plan, object, keys)?;
        let shares: Vec<PublicKey> =
            keys.iter().flat_map(|validator| &validator.shares).map(|share| share.0).collect();
        if let Ok(sum) = aggregate_partials(&partials.concat())
            && fast_aggregate_verify(root.as_bytes(), &shares, &sum)
        {
            return Ok(sum);
        }
        // The aggregate is invalid, so verify each partial signature to find the culprits.
        let mut wrong_shares = Vec::new();
        for (validator, its_partials) in keys.iter().zip(&partials) {
            for partial in its_partials {
                let share_key = &validator.shares[usize::from(partial.share().number()) - 1];
                if !partial.verify(root.as_bytes(), share_key) {
                    wrong_shares.push(partial.share());
                }
            }
        }
        Err(Failure { culprits: holders(plan, wrong_shares.into_iter()), cause: Cause::Signatures(object) })
    }

    fn partials(
        &self,
        plan: &Plan,
        object: SignedObject,
        keys: &[Keys],
    ) -> Result<Vec<Vec<PartialSignature>>, Failure> {
        let sets = self.sets.get(&object).into_iter().flat_map(PerOperator::iter);
        // A set holds one operator's partial signatures. First decode the sets of `threshold` operators, called the quorum. Some sets were
        // already decoded on arrival, and are cached in `decoded_sets`.
        let (quorum, others): (Vec<_>, Vec<_>) = sets.partition(|(from, _)| is_in_quorum(plan, *from));
        let mut partials = vec![Vec::new(); keys.len()];
        let mut culprits = Vec::new();
        for (from, set) in quorum {
            let result = match self.decoded_sets.get(&(object, from)) {
                Some(known) => Ok(Cow::Borrowed(known)),
                None => decode_set(plan, keys, (from, set), None).map(Cow::Owned),
            };
            match result {
                Ok(decoded) => append(&mut partials, &decoded),
                Err(failure) => culprits.extend(failure.culprits),
            }
        }
        // Every other signer's signature can be computed from the quorum's signatures. `decode_set` does that, and compares the result with
        // the received bytes. That is faster than decompressing the received signature.
        let quorum_partials = Some(partials.as_slice());
        let other_results: Vec<_> = others
            .into_iter()
            .map(|(from, set)| decode_set(plan, keys, (from, set), quorum_partials))
            .collect();
        for result in other_results {
            match result {
                Ok(decoded) => append(&mut partials, &decoded),
                Err(failure) => culprits.extend(failure.culprits),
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

fn append(partials: &mut [Vec<PartialSignature>], of_peer: &[PartialSignature]) {
    for (of_validator, partial) in partials.iter_mut().zip(of_peer) {
        of_validator.push(*partial);
    }
}

/// Whether this node always decompresses the partial signatures of `operator` in order to verify them. True for `threshold` operators: this
/// node, and those with neighbouring share numbers.
///
/// Decompressing a signature is slow. But any `threshold` partial signatures of a message determine all the others. So for the remaining
/// operators, this node computes the expected signature and compares the bytes. Consecutive share numbers make that computation (Lagrange
/// interpolation) cheaper.
fn is_in_quorum(plan: &Plan, operator: PeerIndex) -> bool {
    let Some(own_share) = plan.share_of(plan.me()) else { return false };
    let Some(their_share) = plan.share_of(operator) else { return false };
    // Take `threshold` consecutive share numbers that end at our own. If our number is below the threshold, take `1..=threshold`.
    let last = own_share.number().max(plan.threshold());
    let first = last - plan.threshold() + 1;
    (first..=last).contains(&their_share.number())
}

/// Signs each root with the key at the same position. Returns the roots hashed to the curve, and the signatures.
fn hash_and_sign(keys: &[Keys], roots: &[Root]) -> (Vec<HashedMessage>, Vec<Signature>) {
    if let [first, others @ ..] = roots
        && others.iter().all(|root| root == first)
    {
        // All roots are equal when the shares sign the lock hash, so hash the root only once.
        let message = HashedMessage::new(first.as_bytes());
        let signatures = sign_each(keys.iter().map(|keys| (&keys.secret, &message)));
        return (vec![message; roots.len()], signatures);
    }
    let messages = HashedMessage::each(roots.iter().map(|root| root.as_bytes().as_slice()));
    let signatures = sign_each(keys.iter().map(|keys| &keys.secret).zip(&messages));
    (messages, signatures)
}

/// Decodes `set`, the partial signatures of operator `from`, in the order of `keys`. Fails if `set` does not name exactly the validators of
/// `keys`, or has an invalid point.
///
/// Decompressing a signature is slow. To avoid that work, pass `known_partials`: for each validator, the partial signatures of `threshold`
/// other operators. Interpolating these gives the signature that `from` should have sent. If its bytes match those in `set`, no
/// decompression is needed.
fn decode_set(
    plan: &Plan,
    keys: &[Keys],
    (from, set): (PeerIndex, &SignatureSet),
    known_partials: Option<&[Vec<PartialSignature>]>,
) -> Result<Vec<PartialSignature>, Failure> {
    let refused = || Failure::by(from, Cause::Signatures(set.object));
    let share = plan.share_of(from).ok_or_else(refused)?;
    // The set must have exactly our validators, sorted by public key.
    // Each key is paired with its position in `keys`, so that the order can be restored below.
    let mut sorted_keys: Vec<(GroupKey, usize)> = keys.iter().map(Keys::group_key).zip(0..).collect();
    sorted_keys.sort_unstable();
    let received_keys = set.signatures.iter().map(|(key, _)| key);
    if !received_keys.eq(sorted_keys.iter().map(|(key, _)| key)) {
        return Err(refused());
    }

    // Put the signatures back into the order of `keys`.
    let mut by_position = BTreeMap::new();
    for ((_, position), (_, signature)) in sorted_keys.iter().zip(&set.signatures) {
        by_position.insert(*position, signature);
    }
    let signatures: Vec<&[u8; 96]> = by_position.into_values().collect();
    let partials = match known_partials {
        Some(known) => decode_with_quorums(share, &signatures, known),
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
