//! FROST's key generation (Komlo and Goldberg 2020, figure 1), for all validators at once.
//!
//! ```text
//!  round 1   deal():       a secret polynomial for each validator ─► commitments and proofs to all operators
//!                                                                 └► to each member its share
//!  round 2   compute():    our secret is the sum of our shares, the keys follow from the commitments ─► keys to all operators
//!            is_agreed():  all operators have computed the same
//! ```

use bls::{Commitment, GroupPublicKey, Polynomial, PublicKey, SecretKey, are_proved, decode_keys};
use qbft::PeerIndex;

use crate::commitment::{check_length, read_commitment};
use crate::keys::Keys;
use crate::per_operator::PerOperator;
use crate::plan::share_index;
use crate::{Announcement, Cause, Failure, FrostCommitment, FrostKey, Plan, Seed, Share};

/// The key generation of one node.
#[derive(Debug)]
pub(crate) struct Frost {
    me: PeerIndex,
    operators: Vec<PeerIndex>,
    threshold: u8,
    validators: u32,
    /// Our secret polynomials, one for each validator. They are kept to send shares again.
    polynomials: Vec<Polynomial>,
    commitments: PerOperator<Vec<Commitment>>,
    shares: PerOperator<Vec<SecretKey>>,
    /// The keys that each operator announced.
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
            polynomials: Vec::new(),
            commitments: PerOperator::default(),
            shares: PerOperator::default(),
            claims: PerOperator::default(),
            computed: Vec::new(),
        }
    }

    /// Draws our polynomials and returns their commitments with proofs.
    pub(crate) fn deal(&mut self, seed: &Seed) -> Result<Announcement, bls::Error> {
        let me = share_index(self.me);
        let mut openings = Vec::new();
        let mut commitments = Vec::new();
        for validator in 0..self.validators {
            let polynomial = Polynomial::random(self.threshold, &mut seed.stream("polynomial", validator))?;
            let commitment = polynomial.commitment()?;
            let proof = polynomial.prove(&commitment, me, &mut seed.stream("proof", validator))?;
            let points = commitment.points().iter().map(PublicKey::to_bytes).collect();
            openings.push(FrostCommitment { validator, proof, commitment: points });
            commitments.push(commitment);
            self.polynomials.push(polynomial);
        }
        self.commitments.take(self.me, commitments);
        let own = self.polynomials.iter().map(|polynomial| polynomial.share(me));
        self.shares.take(self.me, own.collect::<Result<_, _>>()?);
        Ok(Announcement::FrostCommitments(openings))
    }

    /// The shares for a member; none before we have dealt.
    pub(crate) fn shares_for(&self, member: PeerIndex) -> Vec<Share> {
        let share = |(validator, polynomial): (u32, &Polynomial)| {
            let secret = polynomial.share(share_index(member)).ok()?.to_bytes();
            Some(Share { validator, secret })
        };
        (0..).zip(&self.polynomials).filter_map(share).collect()
    }

    /// Takes a dealer's commitments, if the proofs show that it knows the secrets.
    pub(crate) fn take_commitments(
        &mut self,
        from: PeerIndex,
        openings: Vec<FrostCommitment>,
        seed: &Seed,
    ) -> Result<(), Cause> {
        if self.commitments.of(from).is_some() {
            return Ok(());
        }
        let openings = one_each(self.validators, openings, |opening| opening.validator);
        let openings = openings.ok_or(Cause::Validators("commitments"))?;
        for opening in &openings {
            check_length(opening.validator, self.threshold, &opening.commitment)?;
        }
        let points: Vec<_> = openings.iter().flat_map(|opening| &opening.commitment).copied().collect();
        let mut points = decode_keys(&points, seed.draw("subgroup", from.0.into())).into_iter();
        let read = |opening: &FrostCommitment| {
            read_commitment(opening.validator, points.by_ref().take(self.threshold.into()))
        };
        let commitments = openings.iter().map(read).collect::<Result<Vec<_>, _>>()?;
        let claims: Vec<_> = commitments.iter().zip(openings.iter().map(|opening| &opening.proof)).collect();
        let are_proved = are_proved(share_index(from), &claims);
        if let Some((opening, _)) = openings.iter().zip(are_proved).find(|(_, is_proved)| !is_proved) {
            return Err(Cause::Proof(opening.validator));
        }
        self.commitments.take(from, commitments);
        Ok(())
    }

    /// Takes a dealer's shares for us. [`compute`](Frost::compute) compares them with its commitments.
    pub(crate) fn take_shares(&mut self, from: PeerIndex, shares: Vec<Share>) -> Result<(), Cause> {
        let shares = one_each(self.validators, shares, |share| share.validator);
        let shares = shares.ok_or(Cause::Validators("shares"))?;
        let read =
            |share: Share| SecretKey::from_bytes(&share.secret).map_err(|_| Cause::Share(share.validator));
        self.shares.take(from, shares.into_iter().map(read).collect::<Result<_, _>>()?);
        Ok(())
    }

    /// Takes the keys that a member announced.
    pub(crate) fn take_keys(&mut self, from: PeerIndex, keys: Vec<FrostKey>) -> Result<(), Cause> {
        let keys = one_each(self.validators, keys, |key| key.validator).ok_or(Cause::Validators("keys"))?;
        self.claims.take(from, keys);
        Ok(())
    }

    /// Computes all keys once all operators have dealt. Returns our announcement of them, once.
    pub(crate) fn compute(&mut self) -> Result<Option<Announcement>, Failure> {
        let is_dealt = self.missing_deals().is_empty();
        if !self.computed.is_empty() || !is_dealt {
            return Ok(None);
        }
        for validator in 0..self.validators {
            let keys = self.compute_one(validator)?;
            self.computed.push(keys);
        }
        let own = |(validator, keys): (u32, &Keys)| keys.claim(validator, self.me);
        let claims: Vec<FrostKey> = (0..).zip(&self.computed).map(own).collect();
        self.claims.take(self.me, claims.clone());
        Ok(Some(Announcement::FrostKeys(claims)))
    }

    /// Whether all operators have announced the same keys.
    pub(crate) fn is_agreed(&self) -> Result<bool, Failure> {
        if self.computed.is_empty() || !self.claims.missing(self.operators()).is_empty() {
            return Ok(false);
        }
        for (member, claims) in self.claims.iter() {
            let differs = |(keys, claim): &(&Keys, &FrostKey)| keys.claim(claim.validator, member) != **claim;
            if let Some((_, claim)) = self.computed.iter().zip(claims).find(differs) {
                return Err(Failure::by(member, Cause::Keys(claim.validator)));
            }
        }
        Ok(true)
    }

    /// The keys that we computed, in validators' order.
    pub(crate) fn made(&self) -> &[Keys] {
        &self.computed
    }

    /// The operators whose messages are missing.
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

    fn compute_one(&self, validator: u32) -> Result<Keys, Failure> {
        let position = validator as usize;
        let commitments: Vec<&Commitment> = self.commitments.iter().map(|(_, all)| &all[position]).collect();
        let sum = Commitment::sum(&commitments);
        let secret = SecretKey::sum(self.shares.iter().map(|(_, all)| &all[position]));
        let me = share_index(self.me);
        // Checking the sum is enough. Single dealers are checked only if it is wrong.
        let is_right = matches!((&sum, &secret), (Ok(sum), Ok(secret)) if sum.confirms(me, secret));
        if !is_right {
            let dealers = self.commitments.iter().zip(self.shares.iter());
            let culprits = dealers.filter(|((_, commitments), (_, shares))| {
                !commitments[position].confirms(me, &shares[position])
            });
            let culprits: Vec<PeerIndex> = culprits.map(|((dealer, _), _)| dealer).collect();
            if !culprits.is_empty() {
                return Err(Failure { culprits, cause: Cause::Share(validator) });
            }
        }
        let zero =
            |member| move |_| Failure { culprits: Vec::new(), cause: Cause::ZeroShare(member, validator) };
        let sum = sum.map_err(Failure::without_culprit)?;
        let secret = secret.map_err(zero(self.me))?;
        let share = |member| sum.share_key(share_index(member)).map_err(zero(member));
        let shares = self.operators().map(share).collect::<Result<_, _>>()?;
        Ok(Keys { group: GroupPublicKey(sum.constant()), shares, secret })
    }
}

impl Keys {
    /// What a member has to announce for a validator.
    fn claim(&self, validator: u32, member: PeerIndex) -> FrostKey {
        let share = self.shares[usize::from(member.0)].to_bytes();
        FrostKey { validator, group: self.group.to_bytes(), share }
    }
}

/// The entries in validators' order, if there is exactly one for each validator.
fn one_each<T>(validators: u32, mut entries: Vec<T>, validator: impl Fn(&T) -> u32) -> Option<Vec<T>> {
    entries.sort_by_key(&validator);
    let has_each_once = entries.iter().map(validator).eq(0..validators);
    if has_each_once { Some(entries) } else { None }
}
