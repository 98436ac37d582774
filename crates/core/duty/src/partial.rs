//! Partial signature types, as exchanged between nodes before they are combined.

use std::collections::BTreeMap;

use bls::ShareIndex;
use cluster::GroupKey;
pub use cluster::{Assignment, Signed};
use eth::{AttestationData, Container, DomainType, Root, SignatureBytes, Spec};

use crate::Duty;

/// Partial signatures of one node for one duty, at most one per validator.
#[derive(Clone, Debug)]
pub struct PartialSet {
    pub duty: Duty,
    pub partials: BTreeMap<GroupKey, Partial>,
}

/// A key share's signature of a message. It has not necessarily been verified.
#[derive(Clone, Debug)]
pub struct Partial {
    pub share: ShareIndex,
    /// The message that `signature` signs, such as attestation data or a block.
    pub signed: Signed,
    /// The compressed signature.
    pub signature: SignatureBytes,
}

/// Computes signing roots, caching the latest attestation root so that the same data is not hashed once per validator.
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
