//! Batched versions of the slow lock checks. A batch only shows whether all of its validators pass; the per-validator checks then locate
//! the error.

use bls::{Claim, CompressedSharing};
use eth::SignedValidatorRegistration;

use super::{Lock, Validator, ValidatorKeys};
use crate::Workers;
use crate::workers::map_chunks;

const KEYS_PER_BATCH: usize = 512;

/// The number of builder registrations whose signatures are verified in one batch.
const REGISTRATIONS_PER_BATCH: usize = 256;

/// The worker threads and random seed for verifying a cluster lock's public keys and builder registrations in batches.
#[derive(Clone, Copy)]
pub struct BatchContext<'a> {
    /// The thread pool on which the cluster lock's keys and signatures are verified.
    pub workers: &'a dyn Workers,
    /// The seed for batch verification: cryptographically random bytes, generated after the cluster lock file was read. An attacker who can
    /// predict the seed can craft an invalid file that passes. With a random seed, an invalid file passes with a probability of 1 in 2⁶⁴.
    pub seed: [u8; 32],
}

impl Lock {
    /// Decodes each validator's public key and the public keys of its key shares.
    ///
    /// Returns `None` if the cluster lock fails [`Check::Shares`](super::Check::Shares). That check requires valid, distinct keys, one
    /// share per operator, and shares that combine to the validator's key.
    pub(super) fn valid_keys(&self, context: &BatchContext<'_>) -> Option<Vec<ValidatorKeys>> {
        let nodes = self.definition.operators.len();
        if self.validators.iter().any(|validator| validator.shares.len() != nodes) {
            return None;
        }
        let mut all: Vec<_> = self.validators.iter().flat_map(Validator::all_keys).collect();
        all.sort_unstable();
        if all.windows(2).any(|pair| pair[0] == pair[1]) {
            return None;
        }
        let threshold = u8::try_from(self.definition.threshold).ok()?;
        let decode = |_, validators: &[Validator]| {
            let sharings: Vec<_> = validators.iter().map(Validator::sharing).collect();
            bls::decode_sharings(threshold, &sharings, context.seed)
        };
        let decoded = map_chunks(context.workers, &self.validators, KEYS_PER_BATCH, decode);
        let mut keys = Vec::with_capacity(self.validators.len());
        for piece in decoded {
            keys.extend(piece?.into_iter().map(|(group, shares)| ValidatorKeys { group, shares }));
        }
        Some(keys)
    }

    /// Returns a count `n` such that the first `n` validators all have valid builder registrations. They are checked in batches, so if any
    /// registration is invalid, `n` is the start of the first batch that failed.
    pub(super) fn valid_registrations(&self, context: &BatchContext<'_>) -> usize {
        let are_valid = |first: usize, validators: &[Validator]| {
            let position = first..;
            let registrations = position
                .zip(validators)
                .map(|(position, validator)| self.matching_registration(position, validator));
            let registrations: Result<Vec<_>, _> = registrations.collect();
            registrations.is_ok_and(|registrations| self.are_signed(&registrations, context.seed))
        };
        let pieces = map_chunks(context.workers, &self.validators, REGISTRATIONS_PER_BATCH, are_valid);
        let right = pieces.iter().take_while(|are_valid| **are_valid).count();
        self.validators.len().min(right * REGISTRATIONS_PER_BATCH)
    }

    fn are_signed(&self, registrations: &[&SignedValidatorRegistration], seed: [u8; 32]) -> bool {
        let keys: Vec<_> =
            registrations.iter().map(|registration| *registration.message.pubkey.as_bytes()).collect();
        let keys: Result<Vec<_>, _> = bls::decode_keys(&keys, seed).into_iter().collect();
        let Ok(keys) = keys else { return false };
        let claims = keys.iter().zip(registrations).map(|(key, registration)| Claim {
            key,
            root: self.registration_root(&registration.message).0,
            signature: registration.signature.as_bytes(),
        });
        bls::verify_batch(&claims.collect::<Vec<_>>(), seed).iter().all(Option::is_some)
    }
}

impl Validator {
    fn sharing(&self) -> CompressedSharing<'_> {
        let shares = self.shares.iter().map(|share| share.0.as_bytes()).collect();
        CompressedSharing { group: self.group_key.0.as_bytes(), shares }
    }
}
