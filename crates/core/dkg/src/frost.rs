//! FROST's key generation (Komlo and Goldberg 2020, figure 1), for all validators at once.
//!
//! ```text
//!  round 1   deal()        Draw a secret polynomial for each validator.
//!                          Send the commitments and proofs to all operators, and send each member its shares.
//!  round 2   compute()     Add up the shares that we received. Derive the public keys from the commitments.
//!                          Send the public keys to all operators.
//!            is_agreed()   Check that all operators have computed the same public keys.
//! ```
//!
//! In an import, one dealer's polynomials go through the existing keys, and only they count. The other operators' commitments just make
//! the ceremony's session unique.

use bls::{Commitment, GroupPublicKey, Polynomial, PublicKey, SecretKey, are_proved, decode_keys};
use cluster::hash::hash_bytes;
use qbft::PeerIndex;

use crate::commitment::{check_length, read_commitment};
use crate::keys::Keys;
use crate::per_operator::PerOperator;
use crate::plan::share_index;
use crate::{Announcement, Cause, Digest, Failure, FrostCommitment, FrostKey, Import, Plan, Seed, Share};

#[derive(Debug)]
pub(crate) struct Frost {
    me: PeerIndex,
    operators: Vec<PeerIndex>,
    threshold: u8,
    validators: u32,
    import: Option<Import>,
    /// Our secret polynomials, one for each validator. They are kept so that shares can be resent to a peer that reconnects.
    polynomials: Vec<Polynomial>,
    commitments: PerOperator<Vec<Commitment>>,
    shares: PerOperator<Vec<SecretKey>>,
    /// The public keys that each operator claims to have computed. A claim has two keys per validator: the validator's public key, and the
    /// public key of the operator's own share. A claim is unverified until `is_agreed` compares it with our own results.
    claims: PerOperator<Vec<FrostKey>>,
    computed: Vec<Keys>,
}

impl Frost {
    pub(crate) fn new(plan: &Plan) -> Frost {
        Frost {
            me: plan.me(),
            operators: plan.participants().collect(),
            threshold: plan.threshold(),
            validators: plan.validators(),
            import: plan.import().cloned(),
            polynomials: Vec::new(),
            commitments: PerOperator::default(),
            shares: PerOperator::default(),
            claims: PerOperator::default(),
            computed: Vec::new(),
        }
    }

    /// Generates our secret polynomials, and returns their commitments with proofs.
    pub(crate) fn deal(&mut self, plan: &Plan, seed: &Seed) -> Result<Announcement, bls::Error> {
        let me = share_index(self.me);
        let mut announced = Vec::new();
        let mut commitments = Vec::new();
        for validator in 0..self.validators {
            let mut randomness = seed.stream("polynomial", validator);
            let polynomial = match plan.full_key(validator) {
                Some(key) => Polynomial::through(key, self.threshold, &mut randomness)?,
                None => Polynomial::random(self.threshold, &mut randomness)?,
            };
            let commitment = polynomial.commitment()?;
            let proof = polynomial.prove(&commitment, me, &mut seed.stream("proof", validator))?;
            let points = commitment.points().iter().map(PublicKey::to_bytes).collect();
            announced.push(FrostCommitment { validator, proof, commitment: points });
            commitments.push(commitment);
            self.polynomials.push(polynomial);
        }
        self.commitments.insert_if_absent(self.me, commitments);
        let own_shares = self.polynomials.iter().map(|polynomial| polynomial.share(me));
        self.shares.insert_if_absent(self.me, own_shares.collect::<Result<_, _>>()?);
        Ok(Announcement::FrostCommitments(announced))
    }

    /// Returns a member's shares of our polynomials, one for each validator. The list is empty until we have dealt.
    pub(crate) fn shares_for(&self, member: PeerIndex) -> Vec<Share> {
        let share = |(validator, polynomial): (u32, &Polynomial)| {
            let secret = polynomial.share(share_index(member)).ok()?.to_bytes();
            Some(Share { validator, secret })
        };
        (0..).zip(&self.polynomials).filter_map(share).collect()
    }

    /// Verifies and stores a dealer's commitments. The dealer must prove that it knows the committed secrets.
    pub(crate) fn take_commitments(
        &mut self,
        from: PeerIndex,
        entries: Vec<FrostCommitment>,
        seed: &Seed,
    ) -> Result<(), Cause> {
        if self.commitments.of(from).is_some() {
            return Ok(());
        }
        let entries = sort_if_one_per_validator(self.validators, entries, |entry| entry.validator);
        let entries = entries.ok_or(Cause::Validators("commitments"))?;
        for entry in &entries {
            check_length(entry.validator, self.threshold, &entry.commitment)?;
        }

        // Decode the points of all validators together, so that their subgroup checks are batched.
        let encoded: Vec<_> = entries.iter().flat_map(|entry| &entry.commitment).copied().collect();
        let mut points = decode_keys(&encoded, seed.draw("subgroup", from.0.into())).into_iter();
        let mut commitments = Vec::new();
        for entry in &entries {
            commitments.push(read_commitment(entry.validator, points.by_ref().take(self.threshold.into()))?);
        }

        // Without a proof of knowledge, a dealer could cancel the other dealers' commitments and choose the validator's key.
        let proofs = entries.iter().map(|entry| &entry.proof);
        let claims: Vec<_> = commitments.iter().zip(proofs).collect();
        for (entry, is_proved) in entries.iter().zip(are_proved(share_index(from), &claims)) {
            if !is_proved {
                return Err(Cause::Proof(entry.validator));
            }
        }
        self.commitments.insert_if_absent(from, commitments);
        Ok(())
    }

    /// Stores the shares that a dealer has sent to us. [`compute`](Frost::compute) later checks them against the dealer's commitments.
    pub(crate) fn take_shares(&mut self, from: PeerIndex, shares: Vec<Share>) -> Result<(), Cause> {
        let shares = sort_if_one_per_validator(self.validators, shares, |share| share.validator);
        let shares = shares.ok_or(Cause::Validators("shares"))?;
        let decode =
            |share: Share| SecretKey::from_bytes(&share.secret).map_err(|_| Cause::Share(share.validator));
        self.shares.insert_if_absent(from, shares.into_iter().map(decode).collect::<Result<_, _>>()?);
        Ok(())
    }

    /// Stores the public keys that a member announced in round 2.
    pub(crate) fn take_keys(&mut self, from: PeerIndex, keys: Vec<FrostKey>) -> Result<(), Cause> {
        let keys = sort_if_one_per_validator(self.validators, keys, |key| key.validator)
            .ok_or(Cause::Validators("keys"))?;
        self.claims.insert_if_absent(from, keys);
        Ok(())
    }

    /// Computes the keys of all validators, and returns the public keys for this node to broadcast in FROST's second round. Returns `None`
    /// if some operator's commitments or secret shares have not arrived, or if the keys were already computed.
    pub(crate) fn compute(&mut self) -> Result<Option<Announcement>, Failure> {
        let is_already_computed = !self.computed.is_empty();
        let is_deal_missing = !self.missing_deals().is_empty();
        if is_already_computed || is_deal_missing {
            return Ok(None);
        }
        for validator in 0..self.validators {
            let keys = self.compute_keys(validator)?;
            self.computed.push(keys);
        }
        let own_claim = |(validator, keys): (u32, &Keys)| keys.claim(validator, self.me);
        let claims: Vec<FrostKey> = (0..).zip(&self.computed).map(own_claim).collect();
        self.claims.insert_if_absent(self.me, claims.clone());
        Ok(Some(Announcement::FrostKeys(claims)))
    }

    /// Returns true once all operators have announced the same keys as we computed. Returns false while an announcement is missing. Fails
    /// if an operator has announced different keys.
    pub(crate) fn is_agreed(&self) -> Result<bool, Failure> {
        // `claims` holds the keys that each operator has announced. `computed` holds our own results.
        let is_announcement_missing = !self.claims.missing(self.operators()).is_empty();
        if self.computed.is_empty() || is_announcement_missing {
            return Ok(false);
        }
        for (member, announced_keys) in self.claims.iter() {
            for (computed, announced) in self.computed.iter().zip(announced_keys) {
                let expected = computed.claim(announced.validator, member);
                if expected != *announced {
                    return Err(Failure::by(member, Cause::Keys(announced.validator)));
                }
            }
        }
        Ok(true)
    }

    /// Returns the key generation's result, one entry per validator, ordered by position in the key ceremony. Each entry has the
    /// validator's public keys and this node's secret share.
    pub(crate) fn generated_keys(&self) -> &[Keys] {
        &self.computed
    }

    /// Returns a hash that identifies this run of an import, once every operator's random commitments have arrived.
    pub(crate) fn session(&self) -> Option<Digest> {
        if self.import.is_none() || !self.commitments.missing(self.operators()).is_empty() {
            return None;
        }

        let points = self.commitments.iter().flat_map(|(_, commitments)| commitments[0].points());
        Some(hash_bytes(&points.flat_map(PublicKey::to_bytes).collect::<Vec<u8>>()))
    }

    /// Whether this dealer's polynomials are part of the keys.
    fn counts(&self, dealer: PeerIndex) -> bool {
        self.import.as_ref().is_none_or(|import| import.dealer == dealer)
    }

    /// Finds the earliest incomplete round, and returns the operators whose messages for that round are missing.
    pub(crate) fn missing(&self) -> Vec<PeerIndex> {
        let dealers = self.missing_deals();
        if dealers.is_empty() { self.claims.missing(self.operators()) } else { dealers }
    }

    fn missing_deals(&self) -> Vec<PeerIndex> {
        let mut missing = self.commitments.missing(self.operators());
        missing.extend(self.shares.missing(self.operators()));
        missing.sort_unstable();
        missing.dedup();
        missing
    }

    fn operators(&self) -> impl Iterator<Item = PeerIndex> + '_ {
        self.operators.iter().copied()
    }

    /// Computes one validator's public keys and our secret share, from all dealers' commitments and shares.
    fn compute_keys(&self, validator: u32) -> Result<Keys, Failure> {
        let position = validator as usize;
        let commitments = self.commitments.iter().filter(|(dealer, _)| self.counts(*dealer));
        let commitments: Vec<&Commitment> =
            commitments.map(|(_, commitments)| &commitments[position]).collect();
        let summed_commitment = Commitment::sum(&commitments);
        let shares = self.shares.iter().filter(|(dealer, _)| self.counts(*dealer));
        let summed_share = SecretKey::sum(shares.map(|(_, shares)| &shares[position]));

        // It is enough to check the sum of the shares against the sum of the commitments. Each dealer is checked separately only if the
        // sums do not match.
        let is_valid = match (&summed_commitment, &summed_share) {
            (Ok(commitment), Ok(share)) => commitment.confirms(share_index(self.me), share),
            _ => false,
        };
        if !is_valid {
            let culprits = self.dealers_with_wrong_share(position);
            if !culprits.is_empty() {
                return Err(Failure { culprits, cause: Cause::Share(validator) });
            }
        }
        // A sum can be zero even if every dealer's share is valid. No dealer is to blame for that, so the errors below name no culprit.
        let zero_share =
            |member| Failure { culprits: Vec::new(), cause: Cause::ZeroShare(member, validator) };
        let sum = summed_commitment.map_err(Failure::without_culprit)?;
        if let Some(import) = &self.import
            && sum.constant().to_bytes() != import.validators[position].0.0.0
        {
            return Err(Failure::by(import.dealer, Cause::ImportedKey(validator)));
        }

        let secret = summed_share.map_err(|_| zero_share(self.me))?;
        let mut shares = Vec::new();
        for member in self.operators() {
            shares.push(sum.share_key(share_index(member)).map_err(|_| zero_share(member))?);
        }
        Ok(Keys { group: GroupPublicKey(sum.constant()), shares, secret })
    }

    /// Returns the dealers that sent us a wrong share for the validator at `position`. A share is wrong if it does not match the dealer's
    /// commitment.
    fn dealers_with_wrong_share(&self, position: usize) -> Vec<PeerIndex> {
        let mut culprits = Vec::new();
        for ((dealer, commitments), (_, shares)) in self.commitments.iter().zip(self.shares.iter()) {
            if !commitments[position].confirms(share_index(self.me), &shares[position]) {
                culprits.push(dealer);
            }
        }
        culprits
    }
}

impl Keys {
    /// Returns the public keys that operator `member` broadcasts in FROST's second round if it is honest: the validator's key, and the key
    /// of that operator's share.
    fn claim(&self, validator: u32, member: PeerIndex) -> FrostKey {
        let share = self.shares[usize::from(member.0)].to_bytes();
        FrostKey { validator, group: self.group.to_bytes(), share }
    }
}

/// Sorts the entries by validator. Returns `None` unless there is exactly one entry for each validator.
fn sort_if_one_per_validator<T>(
    validators: u32,
    mut entries: Vec<T>,
    validator: impl Fn(&T) -> u32,
) -> Option<Vec<T>> {
    entries.sort_by_key(&validator);
    let has_each_once = entries.iter().map(validator).eq(0..validators);
    if has_each_once { Some(entries) } else { None }
}
