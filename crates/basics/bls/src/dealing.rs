//! One dealer's part of a distributed key: a secret polynomial, and its public commitment.
//!
//! The group's secret key is the sum of all dealers' polynomials at 0. A member's share is the sum of these polynomials at the member's
//! number (Pedersen 1991). Each dealer commits to its coefficients (Feldman 1987), so a member can detect a wrong share.

use std::fmt;

use crate::lagrange::Lagrange;
use crate::native::points::{Curve, G1};
use crate::native::{Scalar, points};
use crate::{Error, PublicKey, SecretKey, ShareIndex, SharePublicKey};

/// A secret polynomial. Erased when dropped, never printed.
#[derive(Clone)]
pub struct Polynomial(Vec<Scalar>);

impl Polynomial {
    /// Creates a random polynomial with `threshold` coefficients, all drawn from `randomness`.
    ///
    /// # Errors
    /// [`Error::Randomness`]: `randomness` is broken.
    pub fn random(threshold: u8, randomness: &mut dyn FnMut(&mut [u8])) -> Result<Polynomial, Error> {
        Polynomial::through(&SecretKey::random(randomness)?, threshold, randomness)
    }

    /// Creates a polynomial whose value at 0 is `secret`. The other coefficients are drawn from `randomness`.
    ///
    /// # Errors
    /// [`Error::Randomness`]: `randomness` is broken.
    pub fn through(
        secret: &SecretKey,
        threshold: u8,
        randomness: &mut dyn FnMut(&mut [u8]),
    ) -> Result<Polynomial, Error> {
        let mut coefficients = Vec::with_capacity(usize::from(threshold));
        coefficients.push(secret.to_scalar());
        for _ in 1..threshold {
            coefficients.push(SecretKey::random(randomness)?.to_scalar());
        }
        Ok(Polynomial(coefficients))
    }

    /// Returns a member's share, which is the polynomial's value at the share number. Uses Horner's rule.
    ///
    /// # Errors
    /// [`Error::Randomness`]: the share is zero, so the polynomial's randomness was broken.
    pub fn share(&self, share: ShareIndex) -> Result<SecretKey, Error> {
        let x = Scalar::from_u64(share.number().into());
        let value = self
            .0
            .iter()
            .rev()
            .fold(Scalar::from_u64(0), |value, coefficient| value.multiply(&x).add(coefficient));
        // Zero is not a valid secret key. A zero share never occurs by chance, so the randomness must be broken.
        SecretKey::from_scalar(&value).map_err(|_| Error::Randomness)
    }

    /// Returns the polynomial's public commitment: each coefficient times the generator.
    ///
    /// # Errors
    /// Never fails in practice, because no coefficient is zero.
    pub fn commitment(&self) -> Result<Commitment, Error> {
        let points: Vec<_> =
            self.0.iter().map(|coefficient| points::public_point(&coefficient.to_blst())).collect();
        PublicKey::all_from_projective(&points).map(Commitment)
    }

    /// Returns the polynomial's value at 0, which is the dealer's contribution to the group's secret key.
    pub(crate) fn secret(&self) -> &Scalar {
        &self.0[0]
    }
}

impl fmt::Debug for Polynomial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Polynomial of {} coefficients", self.0.len())
    }
}

/// A Feldman commitment to a polynomial: one public key for each coefficient. A commitment has at least one point.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Commitment(Vec<PublicKey>);

impl Commitment {
    /// Creates a commitment from the points that a dealer has sent.
    ///
    /// # Errors
    /// [`Error::Empty`]: there are no points; the dealer is at fault.
    pub fn new(points: Vec<PublicKey>) -> Result<Commitment, Error> {
        if points.is_empty() { Err(Error::Empty) } else { Ok(Commitment(points)) }
    }

    /// Returns the public key (a curve point) of each of the committed polynomial's coefficients, starting with the constant term.
    pub fn points(&self) -> &[PublicKey] {
        &self.0
    }

    /// Returns the public key of the polynomial's value at 0.
    pub fn constant(&self) -> PublicKey {
        self.0[0]
    }

    /// Returns the public key of a member's share, by evaluating the commitment at the share number.
    ///
    /// # Errors
    /// [`Error::PublicKey`]: the share is zero. This never happens by chance, but a malicious dealer can cause it.
    pub fn share_key(&self, share: ShareIndex) -> Result<SharePublicKey, Error> {
        let coefficients: Vec<_> = self.0.iter().map(|point| point.0.into()).collect();
        // The value at x is the sum of the coefficients, weighted with 1, x, x², ….
        let powers = Lagrange::powers_of(share.number(), coefficients.len());
        let value = powers.weighted_sum::<G1>(&coefficients);
        PublicKey::from_projective(&value).map(SharePublicKey)
    }

    /// Whether `secret` is the committed polynomial's value at the share number.
    #[must_use]
    pub fn confirms(&self, share: ShareIndex, secret: &SecretKey) -> bool {
        self.share_key(share).is_ok_and(|key| key.0 == secret.public_key())
    }

    /// Returns the commitment to the sum of the polynomials. Panics unless all commitments have the same length.
    ///
    /// # Errors
    /// [`Error::Empty`]: `commitments` is empty. [`Error::PublicKey`]: the dealers' points cancel each other out. A dealer is then at
    /// fault.
    pub fn sum(commitments: &[&Commitment]) -> Result<Commitment, Error> {
        let (first, rest) = commitments.split_first().ok_or(Error::Empty)?;
        let sum_coefficient = |position: usize| {
            // Adding the first point to the identity converts that point to projective form.
            let start = G1::add(&Default::default(), &first.0[position].0.into());
            let points = rest.iter().map(|commitment| commitment.0[position].0.into());
            points.fold(start, |sum, point| G1::add(&sum, &point))
        };
        assert!(rest.iter().all(|other| other.0.len() == first.0.len()), "commitments of one length");
        let sums: Vec<_> = (0..first.0.len()).map(sum_coefficient).collect();
        PublicKey::all_from_projective(&sums).map(Commitment)
    }

    /// Returns the commitment to the new polynomial of a resharing. Each coefficient is interpolated at 0 from the old members'
    /// commitments.
    ///
    /// `dealt` must hold a threshold of commitments, each from a different member. All commitments must have the same length.
    ///
    /// # Errors
    /// The same errors as for [`Commitment::sum`].
    pub fn interpolate(dealt: &[(ShareIndex, &Commitment)]) -> Result<Commitment, Error> {
        let (_, first) = dealt.first().ok_or(Error::Empty)?;
        assert!(dealt.iter().all(|(_, other)| other.0.len() == first.0.len()), "commitments of one length");
        let share_numbers: Vec<u8> = dealt.iter().map(|(member, _)| member.number()).collect();
        let lagrange = Lagrange::new(0, &share_numbers);
        let interpolate_coefficient = |position: usize| {
            let points: Vec<_> =
                dealt.iter().map(|(_, commitment)| commitment.0[position].0.into()).collect();
            lagrange.interpolate::<G1>(&points)
        };
        let points: Vec<_> = (0..first.0.len()).map(interpolate_coefficient).collect();
        PublicKey::all_from_projective(&points).map(Commitment)
    }
}
