//! Tracks one validator's partial signatures while a batch is being combined. A *task* is one item of the batch, together with the
//! verification status of each of its partial signatures.

use blst::{blst_p2, blst_p2_affine, min_pk};

use super::{NotEnough, Outcome};
use crate::batch::Entry;
use crate::lagrange::{Lagrange, Quorum, numbers};
use crate::native::points::G2;
use crate::{GroupPublicKey, GroupSignature, PartialSignature, ShareIndex, SharePublicKey, Signature};

/// The verification status of a partial signature.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PartialStatus {
    /// Not checked yet.
    Untested,
    /// The partial signature verifies under its share's key.
    Good,
    /// The partial signature may or may not be valid: it was verified in a batch with others, and the batch failed. It has already passed
    /// the BLS subgroup check.
    Suspect,
    /// The partial signature is invalid.
    Bad,
}

pub(super) struct Task<'a> {
    pub(super) key: &'a GroupPublicKey,
    /// The signed message, as the index that `Verifier::message` returned for it.
    pub(super) message: usize,
    pub(super) partials: &'a [PartialSignature],
    /// The verification status of each partial signature, in the same order as `partials`.
    pub(super) statuses: Vec<PartialStatus>,
    pub(super) checks: usize,
    shares: &'a [SharePublicKey],
    signature: Option<GroupSignature>,
}

impl<'a> Task<'a> {
    pub(super) fn new(
        key: &'a GroupPublicKey,
        shares: &'a [SharePublicKey],
        message_number: usize,
        partials: &'a [PartialSignature],
    ) -> Task<'a> {
        // If a share number has no public key, mark its partial signature as bad right away.
        let statuses = partials
            .iter()
            .map(|partial| match share_key(shares, partial.share()) {
                Some(_) => PartialStatus::Untested,
                None => PartialStatus::Bad,
            })
            .collect();
        Task { key, message: message_number, partials, statuses, checks: 0, shares, signature: None }
    }

    /// Returns the shares that have a partial signature with `status`, in ascending order.
    pub(super) fn shares_with(&self, status: PartialStatus) -> Vec<ShareIndex> {
        self.shares_where(|other| other == status)
    }

    /// Combines the partial signatures of the `threshold` key shares in `quorum` into the validator's signature, by Lagrange interpolation.
    ///
    /// A share may have several partial signatures, so `status` selects which to use: the first with that verification status. Panics if a
    /// share has none.
    pub(super) fn interpolate(&self, quorum: &Quorum, status: PartialStatus) -> blst_p2 {
        quorum.lagrange.interpolate::<G2>(&self.points(&quorum.shares, status))
    }

    /// Returns what is needed to verify the partial signature at index `partial`: its key share's public key, the message and the
    /// signature. `None` if that public key is unknown.
    pub(super) fn entry(&self, partial: usize) -> Option<Entry> {
        let signature = &self.partials[partial];
        let key = share_key(self.shares, signature.share())?.0.0;
        Some(Entry { key, message: self.message, signature: *signature.point() })
    }

    /// Returns the indices in `self.partials` of the suspect partial signatures. A suspect was in a batch that failed verification, but is
    /// not yet known to be invalid itself. It has already passed the BLS subgroup check.
    pub(super) fn suspects(&self) -> Vec<usize> {
        (0..self.partials.len()).filter(|partial| self.statuses[*partial] == PartialStatus::Suspect).collect()
    }

    /// Marks as good or bad each partial signature that was in a failed batch (a suspect), without a pairing. The message must already have
    /// `threshold` good partial signatures, which determine a polynomial. A suspect is good if it lies on that polynomial.
    pub(super) fn verify_suspects(&mut self, threshold: usize) {
        let mut good_shares = self.shares_with(PartialStatus::Good);
        good_shares.truncate(threshold);
        let points = self.points(&good_shares, PartialStatus::Good);
        for suspect in self.suspects() {
            let partial = &self.partials[suspect];
            let lagrange = Lagrange::new(partial.share().number(), &numbers(&good_shares));
            let is_valid = lagrange.passes_through::<G2>(&points, &(*partial.point()).into());
            self.statuses[suspect] = if is_valid { PartialStatus::Good } else { PartialStatus::Bad };
        }
    }

    /// Stores the combined signature. The caller must have verified the signature under the group key.
    pub(super) fn settle(&mut self, signature: min_pk::Signature) {
        self.signature = Some(GroupSignature::verified(Signature(signature)));
    }

    pub(super) fn is_settled(&self) -> bool {
        self.signature.is_some()
    }

    pub(super) fn outcome(self, threshold: u8) -> Outcome {
        let usable = self.shares_where(|status| status != PartialStatus::Bad).len();
        // There are 255 shares at most.
        let usable = u8::try_from(usable).unwrap_or(u8::MAX);
        let signature = self.signature.ok_or(NotEnough { usable, needed: threshold });
        Outcome { signature, culprits: self.shares_with(PartialStatus::Bad), checks: self.checks }
    }

    /// Returns the shares that have a partial signature whose status satisfies `predicate`. The result is sorted and has no duplicates.
    fn shares_where(&self, predicate: impl Fn(PartialStatus) -> bool) -> Vec<ShareIndex> {
        let mut shares: Vec<ShareIndex> = self
            .partials
            .iter()
            .zip(&self.statuses)
            .filter(|(_, status)| predicate(**status))
            .map(|(partial, _)| partial.share())
            .collect();
        shares.sort_unstable();
        shares.dedup();
        shares
    }

    /// Returns one partial signature for each of `shares`, as a curve point.
    ///
    /// The caller may have supplied several signatures for one share, some of them invalid. This picks the first in `self.partials` whose
    /// verification status is `status`. Panics if a share has none.
    fn points(&self, shares: &[ShareIndex], status: PartialStatus) -> Vec<blst_p2_affine> {
        let mut points: Vec<blst_p2_affine> = Vec::new();
        for share in shares {
            let mut partials = self.partials.iter().zip(&self.statuses);
            let first_match = partials
                .find(|(partial, partial_status)| partial.share() == *share && **partial_status == status);
            if let Some((partial, _)) = first_match {
                points.push((*partial.point()).into());
            }
        }
        assert_eq!(points.len(), shares.len(), "a quorum is chosen from the partials at hand");
        points
    }
}

fn share_key(shares: &[SharePublicKey], share: ShareIndex) -> Option<&SharePublicKey> {
    shares.get(usize::from(share.number()) - 1)
}
