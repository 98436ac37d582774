//! The checks that a lock must pass before a node runs it, in the order of docs/protocol/wire.md 1.7.

use std::cell::OnceCell;
use std::collections::BTreeSet;

use bls::Signature;
use eth::{
    Container, PublicKeyBytes, Root, SignedValidatorRegistration, ValidatorRegistration, registration_domain,
    signing_root,
};

use super::{BatchContext, Lock, Validator, ValidatorKeys};
use crate::{Error, FormatVersion, RegistrationProblem};

/// The version of the lock checks. A cached result is only valid for the version that produced it. Increment this when a check starts to
/// reject locks that it used to accept.
pub const CHECKS: u32 = 1;

/// One of the checks that a cluster lock must pass before a node uses it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Check {
    /// The stored hashes match the content.
    Hashes,
    /// The threshold is high enough to prevent two conflicting signatures.
    Threshold,
    /// The Ethereum wallets of the operators and the creator have signed the cluster definition inside the lock. A definition that requires
    /// no wallet signatures also passes.
    WalletSignatures,
    /// Every operator has one share of each validator, no key occurs twice, and the share keys combine to the validators' group keys.
    Shares,
    /// Checks that `signature_aggregate` combines a BLS signature from every key share. The signed message is `lock_hash`, the hash of the
    /// cluster definition and the validators.
    SignatureAggregate,
    /// Checks that each validator's builder registration is signed by that validator, and has the fee recipient from the cluster
    /// definition.
    Registrations,
    /// All nodes signed the lock hash.
    NodeSignatures,
}

impl Check {
    /// Every check of a cluster lock, in the order in which `Lock::verify` runs them.
    pub const ALL: [Check; 7] = [
        Check::Hashes,
        Check::Threshold,
        Check::WalletSignatures,
        Check::Shares,
        Check::SignatureAggregate,
        Check::Registrations,
        Check::NodeSignatures,
    ];
}

impl Lock {
    /// Runs every check, and returns the decoded keys in validator order.
    ///
    /// Does not check deposits, because a running cluster does not use them.
    ///
    /// # Errors
    /// The error of the first check in [`Check::ALL`] that fails. Signatures of smart-contract wallets are rejected.
    pub fn verify(&self) -> Result<Vec<ValidatorKeys>, Error> {
        self.verify_where(|_| true)
    }

    /// Like [`Lock::verify`], but skips the signatures that the creator's and operators' Ethereum wallets made on the cluster definition.
    /// The caller must check those itself with an execution node, which is needed to verify smart-contract wallets.
    ///
    /// # Errors
    /// The error of the first other check that fails.
    pub fn verify_all_but_wallets(&self) -> Result<Vec<ValidatorKeys>, Error> {
        self.verify_where(|check| check != Check::WalletSignatures)
    }

    /// Runs the given checks like [`Lock::verify`], but on batches of validators, which is much faster. Returns the decoded keys.
    ///
    /// # Errors
    /// The same as [`Lock::verify`]. An invalid key is an error regardless of which checks are selected.
    pub fn verify_batched(
        &self,
        checks: &[Check],
        context: &BatchContext<'_>,
    ) -> Result<Vec<ValidatorKeys>, Error> {
        self.run_checks(|check| checks.contains(&check), Some(context))
    }

    /// Runs one check like [`Lock::check`], but faster: it verifies the keys and builder registrations of many validators at once, instead
    /// of one by one.
    ///
    /// # Errors
    /// The first problem that the check finds in the cluster lock.
    pub fn check_batched(&self, check: Check, context: &BatchContext<'_>) -> Result<(), Error> {
        match check {
            Check::Registrations => self.check_registrations(Some(context)),
            Check::Shares | Check::SignatureAggregate => self.verify_batched(&[check], context).map(|_| ()),
            _ => self.check(check),
        }
    }

    fn verify_where(&self, is_selected: impl Fn(Check) -> bool) -> Result<Vec<ValidatorKeys>, Error> {
        self.run_checks(is_selected, None)
    }

    fn run_checks(
        &self,
        is_selected: impl Fn(Check) -> bool,
        context: Option<&BatchContext<'_>>,
    ) -> Result<Vec<ValidatorKeys>, Error> {
        let decode = || match context.and_then(|context| self.valid_keys(context)) {
            Some(keys) => (Ok(keys), true),
            None => (self.keys(), false),
        };
        let decoded = OnceCell::new();
        let keys = || {
            let (keys, are_valid): &(Result<Vec<ValidatorKeys>, Error>, bool) = decoded.get_or_init(decode);
            keys.as_ref().map(|keys| (keys, *are_valid)).map_err(Error::clone)
        };
        for check in Check::ALL.into_iter().filter(|check| is_selected(*check)) {
            match check {
                Check::Shares => match keys()? {
                    (_, true) => {}
                    (keys, false) => self.check_shares(keys)?,
                },
                Check::SignatureAggregate => self.check_aggregate(keys()?.0)?,
                Check::Registrations => self.check_registrations(context)?,
                _ => self.check(check)?,
            }
        }
        decoded.into_inner().unwrap_or_else(decode).0
    }

    /// Runs one validity check on this cluster lock, independently of the other checks.
    ///
    /// # Errors
    /// The first problem that the check finds in the cluster lock.
    pub fn check(&self, check: Check) -> Result<(), Error> {
        match check {
            Check::Hashes => self.check_hashes(),
            Check::Threshold => self.definition.signing_threshold().map(|_| ()),
            Check::WalletSignatures => self.definition.check_signatures(),
            Check::Shares => self.check_shares(&self.keys()?),
            Check::SignatureAggregate => self.check_aggregate(&self.keys()?),
            Check::Registrations => self.check_registrations(None),
            Check::NodeSignatures => self.check_node_signatures(),
        }
    }

    fn check_shares(&self, keys: &[ValidatorKeys]) -> Result<(), Error> {
        let nodes = self.definition.operators.len();
        let mut seen = BTreeSet::new();
        for (position, validator) in self.validators.iter().enumerate() {
            if validator.shares.len() != nodes {
                return Err(Error::ShareCount { validator: position, found: validator.shares.len(), nodes });
            }
            if let Some(key) = validator.all_keys().find(|key| !seen.insert(*key)) {
                return Err(Error::DuplicateKey { validator: position, key });
            }
        }
        let threshold = u8::try_from(self.definition.threshold).unwrap_or(u8::MAX);
        keys.iter().enumerate().try_for_each(|(validator, keys)| {
            bls::check_sharing(&keys.group, &keys.shares, threshold)
                .map_err(|problem| Error::Sharing { validator, problem })
        })
    }

    /// Verifies the aggregate of all key shares' signatures over the lock hash. It is a plain sum without Lagrange coefficients, and the
    /// hash is signed without a domain.
    fn check_aggregate(&self, keys: &[ValidatorKeys]) -> Result<(), Error> {
        let shares: Vec<_> =
            keys.iter().flat_map(|validator| &validator.shares).map(|share| share.0).collect();
        let refused = Error::SignatureAggregate { shares: shares.len() };
        let signature = <&[u8; 96]>::try_from(self.signature_aggregate.as_slice())
            .ok()
            .and_then(|bytes| Signature::from_bytes(bytes).ok());
        match signature {
            Some(sum) if bls::fast_aggregate_verify(self.lock_hash.as_bytes(), &shares, &sum) => Ok(()),
            _ => Err(refused),
        }
    }

    fn check_registrations(&self, context: Option<&BatchContext<'_>>) -> Result<(), Error> {
        if self.definition.version < FormatVersion::V1_7 {
            return Ok(());
        }
        let right = context.map_or(0, |context| self.valid_registrations(context));
        self.validators.iter().enumerate().skip(right).try_for_each(|(position, validator)| {
            self.check_registration(position, validator)
                .map_err(|problem| Error::Registration { validator: position, problem })
        })
    }

    fn check_registration(&self, position: usize, validator: &Validator) -> Result<(), RegistrationProblem> {
        let registration = self.matching_registration(position, validator)?;
        if self.is_signed_by_validator(registration) { Ok(()) } else { Err(RegistrationProblem::Signature) }
    }

    /// Returns the validator's builder registration, if it contains the validator's public key and the fee recipient from the cluster
    /// definition. Does not check its signature.
    pub(super) fn matching_registration<'a>(
        &self,
        position: usize,
        validator: &'a Validator,
    ) -> Result<&'a SignedValidatorRegistration, RegistrationProblem> {
        let registration = validator.builder_registration.as_ref().ok_or(RegistrationProblem::Missing)?;
        if registration.message.pubkey != validator.group_key.0 {
            return Err(RegistrationProblem::OtherValidator);
        }
        if Some(registration.message.fee_recipient) != self.fee_recipient_in_definition(position) {
            return Err(RegistrationProblem::FeeRecipient);
        }
        Ok(registration)
    }

    fn fee_recipient_in_definition(&self, position: usize) -> Option<eth::Address> {
        self.definition.addresses_of(position).and_then(|addresses| addresses.fee_recipient.address())
    }

    fn is_signed_by_validator(&self, registration: &SignedValidatorRegistration) -> bool {
        let root = self.registration_root(&registration.message);
        let key = bls::PublicKey::from_bytes(registration.message.pubkey.as_bytes());
        let signature = Signature::from_bytes(registration.signature.as_bytes());
        matches!((key, signature), (Ok(key), Ok(signature)) if signature.verify(root.as_bytes(), &key))
    }

    pub(super) fn registration_root(&self, message: &ValidatorRegistration) -> Root {
        signing_root(message.root(), registration_domain(self.definition.fork_version))
    }

    fn check_node_signatures(&self) -> Result<(), Error> {
        let nodes = self.operators()?;
        if self.definition.version < FormatVersion::V1_7 {
            return Ok(());
        }
        if self.node_signatures.len() != nodes.len() {
            return Err(Error::NodeSignatureCount { found: self.node_signatures.len(), nodes: nodes.len() });
        }
        let signed = nodes.iter().zip(&self.node_signatures);
        let refused = |(node, signature): (&crate::Operator, &Vec<u8>)| {
            !node.public_key.verify(self.lock_hash.as_bytes(), signature)
        };
        match signed.into_iter().position(refused) {
            Some(operator) => Err(Error::NodeSignature { operator }),
            None => Ok(()),
        }
    }
}

impl Validator {
    /// Returns this validator's public keys, each of which must be unique in the lock. With a single operator the share key equals the
    /// group key, so it is returned only once.
    pub(super) fn all_keys(&self) -> impl Iterator<Item = PublicKeyBytes> {
        let group_key = if self.shares.len() == 1 { None } else { Some(self.group_key.0) };
        group_key.into_iter().chain(self.shares.iter().map(|share| share.0))
    }
}
