//! The signature types: a plain signature, a share's partial signature, and a validator's combined signature.

use std::fmt;

use blst::{BLST_ERROR, blst_p2_affine, min_pk};

use crate::lagrange::Lagrange;
use crate::native::points::{Curve, G2};
use crate::{Defect, Error, PublicKey, ShareIndex, SharePublicKey, hex};

/// The domain separation tag of the beacon chain's signature scheme: public keys in G1, with proof of possession (consensus specifications,
/// phase 0, "BLS signatures").
pub(crate) const DOMAIN_SEPARATION_TAG: &[u8] = b"BLS_SIG_BLS12381G2_XMD:SHA-256_SSWU_RO_POP_";

/// The measured cost of decoding a signature, in point additions.
const DECODING_COST: u32 = 25;

/// A BLS signature: a point of G2 that is in the prime-order subgroup and is not the identity. The type does not imply that the signature
/// has been verified.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Signature(pub(crate) min_pk::Signature);

impl Signature {
    /// Decodes the 96-byte compressed form; the curve and the subgroup are checked.
    ///
    /// # Errors
    /// [`Error::Signature`]: the bytes are not a valid signature.
    pub fn from_bytes(bytes: &[u8; 96]) -> Result<Signature, Error> {
        min_pk::Signature::sig_validate(bytes, true)
            .map(Signature)
            .map_err(|error| Error::Signature(Defect::from(error)))
    }

    /// The 96-byte compressed form.
    pub fn to_bytes(&self) -> [u8; 96] {
        self.0.to_bytes()
    }

    /// Returns the 192-byte uncompressed form, which decodes faster because it needs no square root.
    pub fn to_uncompressed(&self) -> [u8; 192] {
        self.0.serialize()
    }

    /// Decodes an uncompressed point. There is no subgroup check, so `bytes` must come from a trusted source. Returns `None` if the point
    /// is not on the curve.
    pub fn from_trusted(bytes: &[u8; 192]) -> Option<Signature> {
        min_pk::Signature::deserialize(bytes).ok().map(Signature)
    }

    /// Whether this is the key's signature of the message.
    #[must_use]
    pub fn verify(&self, message: &[u8], key: &PublicKey) -> bool {
        // Subgroups were checked when signature and key were decoded.
        self.0.verify(false, message, DOMAIN_SEPARATION_TAG, &[], &key.0, false) == BLST_ERROR::BLST_SUCCESS
    }
}

impl fmt::Debug for Signature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        hex::write(f, &self.to_bytes())
    }
}

/// One share's signature, as received from a peer. The point is on the curve, but may be outside the subgroup, and is unverified.
///
/// [`combine_batch`](crate::combine_batch) checks the combined signature instead, which is cheaper than checking each partial signature.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct PartialSignature {
    share: ShareIndex,
    point: min_pk::Signature,
}

impl PartialSignature {
    /// Decodes the 96-byte compressed form. Does not check that the point is in the subgroup.
    ///
    /// # Errors
    /// [`Error::Signature`]: the bytes are not a point on the curve, or encode the identity.
    pub fn from_bytes(share: ShareIndex, bytes: &[u8; 96]) -> Result<PartialSignature, Error> {
        let point =
            min_pk::Signature::uncompress(bytes).map_err(|error| Error::Signature(Defect::from(error)))?;
        if is_identity(&point) {
            return Err(Error::Signature(Defect::Identity));
        }
        Ok(PartialSignature { share, point })
    }

    /// Wraps a signature that was created with the key share `share`.
    pub fn new(share: ShareIndex, signature: Signature) -> PartialSignature {
        PartialSignature { share, point: signature.0 }
    }

    /// Returns the index of the share that this signature claims to come from. The claim is not verified.
    pub fn share(&self) -> ShareIndex {
        self.share
    }

    /// The 96-byte compressed form.
    pub fn to_bytes(&self) -> [u8; 96] {
        self.point.to_bytes()
    }

    /// Checks that the point is in the subgroup, and returns it as a [`Signature`].
    ///
    /// # Errors
    /// [`Error::Signature`]: the point is outside the subgroup, so the sender is at fault.
    pub fn to_signature(&self) -> Result<Signature, Error> {
        self.point.validate(true).map_err(|error| Error::Signature(Defect::from(error)))?;
        Ok(Signature(self.point))
    }

    /// Whether this is the share's signature of the message.
    #[must_use]
    pub fn verify(&self, message: &[u8], key: &SharePublicKey) -> bool {
        self.to_signature().is_ok_and(|signature| signature.verify(message, &key.0))
    }

    pub(crate) fn point(&self) -> &min_pk::Signature {
        &self.point
    }
}

impl fmt::Debug for PartialSignature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "share {}: ", self.share)?;
        hex::write(f, &self.to_bytes())
    }
}

/// Decodes the signatures that `share` has made, one per message. The results are the same as with [`PartialSignature::from_bytes`], but
/// can be faster to compute.
///
/// `quorums[i]` holds exactly `threshold` decoded signatures that other shares made of the same message as `signatures[i]`. All of these
/// lists must come from the same shares.
///
/// Any `threshold` signatures of a message determine every other share's signature. So the expected signature is interpolated, if that is
/// cheaper than decoding. The given bytes are then decoded only if they differ from it. In a cluster of four, interpolating is four times
/// as fast as decoding.
///
/// # Panics
/// If `signatures` and `quorums` differ in length.
pub fn decode_with_quorums(
    share: ShareIndex,
    signatures: &[&[u8; 96]],
    quorums: &[Vec<PartialSignature>],
) -> Vec<Result<PartialSignature, Error>> {
    assert_eq!(signatures.len(), quorums.len(), "a quorum for each message");
    let first_quorum = quorums.first().map_or(&[][..], Vec::as_slice);
    let share_numbers: Vec<u8> = first_quorum.iter().map(|partial| partial.share.number()).collect();
    let lagrange = Lagrange::new(share.number(), &share_numbers);
    if share_numbers.is_empty() || lagrange.cost() > DECODING_COST {
        return signatures.iter().map(|bytes| PartialSignature::from_bytes(share, bytes)).collect();
    }
    let mut expected_points = Vec::with_capacity(quorums.len());
    for quorum in quorums {
        let points: Vec<blst_p2_affine> = quorum.iter().map(|partial| partial.point.into()).collect();
        expected_points.push(lagrange.interpolate::<G2>(&points));
    }
    let mut decoded = Vec::with_capacity(signatures.len());
    for (bytes, point) in signatures.iter().zip(G2::to_affine(&expected_points)) {
        let expected = PartialSignature { share, point: point.into() };
        if expected.to_bytes() == **bytes && !is_identity(&expected.point) {
            decoded.push(Ok(expected));
        } else {
            decoded.push(PartialSignature::from_bytes(share, bytes));
        }
    }
    decoded
}

/// A validator's combined signature, verified under the group key. Only the combining functions can create this type.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct GroupSignature(Signature);

impl GroupSignature {
    pub(crate) fn verified(signature: Signature) -> GroupSignature {
        GroupSignature(signature)
    }

    /// The 96-byte compressed form.
    pub fn to_bytes(&self) -> [u8; 96] {
        self.0.to_bytes()
    }

    /// Returns the value as a plain [`Signature`].
    pub fn signature(&self) -> &Signature {
        &self.0
    }
}

impl fmt::Debug for GroupSignature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Adds signatures without Lagrange weights, as the aggregate signature of a cluster lock requires.
///
/// # Errors
/// [`Error::Empty`]: `signatures` is empty. [`Error::Signature`]: the sum is the identity, which never happens by chance.
pub fn aggregate(signatures: &[Signature]) -> Result<Signature, Error> {
    let sum = sum(signatures.iter().map(|signature| &signature.0))?;
    if is_identity(&sum) {
        return Err(Error::Signature(Defect::Identity));
    }
    Ok(Signature(sum))
}

/// Adds partial signatures without Lagrange weights. Only the sum gets a subgroup check, which is enough because only the sum is used.
///
/// # Errors
/// [`Error::Empty`]: `partials` is empty. [`Error::Signature`]: the sum is not a valid signature, so a sender is at fault.
pub fn aggregate_partials(partials: &[PartialSignature]) -> Result<Signature, Error> {
    let sum = sum(partials.iter().map(|partial| &partial.point))?;
    sum.validate(true).map_err(|error| Error::Signature(Defect::from(error)))?;
    Ok(Signature(sum))
}

/// Adds the points without any subgroup check. Fails if there are no points.
fn sum<'a>(points: impl Iterator<Item = &'a min_pk::Signature>) -> Result<min_pk::Signature, Error> {
    let points: Vec<_> = points.collect();
    let sum = min_pk::AggregateSignature::aggregate(&points, false).map_err(|_| Error::Empty)?;
    Ok(sum.to_signature())
}

/// Whether `signature` is a valid aggregate signature of `message` by all `keys`.
///
/// This check is sound only if each key's owner has proved that it knows the secret key. Otherwise, an attacker can choose a rogue key that
/// cancels the other keys. Returns false if `keys` is empty.
#[must_use]
pub fn fast_aggregate_verify(message: &[u8], keys: &[PublicKey], signature: &Signature) -> bool {
    let keys: Vec<&min_pk::PublicKey> = keys.iter().map(|key| &key.0).collect();
    signature.0.fast_aggregate_verify(false, message, DOMAIN_SEPARATION_TAG, &keys)
        == BLST_ERROR::BLST_SUCCESS
}

pub(crate) fn is_identity(point: &min_pk::Signature) -> bool {
    blst_p2_affine::from(*point) == blst_p2_affine::default()
}
