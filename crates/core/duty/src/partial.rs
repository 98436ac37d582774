//! Partial signatures on their way to a threshold.

use std::collections::BTreeMap;

use bls::ShareIndex;
use cluster::GroupKey;
pub use cluster::{Assignment, Signed};
use eth::{AttestationData, Container, DomainType, Root, SignatureBytes, Spec};

use crate::Duty;

/// Partial signatures of one node for one duty, at most one per validator.
#[derive(Clone, Debug)]
pub struct PartialSet {
    /// The duty they are for.
    pub duty: Duty,
    /// By validator.
    pub partials: BTreeMap<GroupKey, Partial>,
}

/// A share's signature over something. Not verified.
#[derive(Clone, Debug)]
pub struct Partial {
    /// The share that signed.
    pub share: ShareIndex,
    /// What was signed.
    pub signed: Signed,
    /// The compressed signature.
    pub signature: SignatureBytes,
}

/// Signing roots, without hashing the same attestation data once for each validator of a slot.
#[derive(Debug)]
pub(crate) struct SigningRoots<'a> {
    spec: &'a Spec,
    latest: Option<(AttestationData, Root)>,
}

impl<'a> SigningRoots<'a> {
    pub(crate) fn new(spec: &'a Spec) -> SigningRoots<'a> {
        SigningRoots { spec, latest: None }
    }

    pub(crate) fn of(&mut self, signed: &Signed) -> Root {
        match signed {
            Signed::Attestation { data, .. } => self.of_attestation(data),
            other => other.signing_root(self.spec),
        }
    }

    pub(crate) fn of_attestation(&mut self, data: &AttestationData) -> Root {
        if let Some((known, root)) = &self.latest
            && known == data
        {
            return *root;
        }
        let domain = self.spec.domain(DomainType::BeaconAttester, data.target.epoch);
        let root = eth::signing_root(data.root(), domain);
        self.latest = Some((*data, root));
        root
    }
}
