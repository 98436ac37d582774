//! Point arithmetic in the groups G1 and G2, and hashing to G2.

use std::sync::LazyLock;

use blst::{
    MultiPoint, blst_fp_cneg, blst_fp2, blst_fp2_cneg, blst_hash_to_g2, blst_p1,
    blst_p1_add_or_double_affine, blst_p1_affine, blst_p1_affine_generator, blst_p1_double, blst_p1_in_g1,
    blst_p1_is_inf, blst_p1_mult, blst_p2, blst_p2_add_or_double, blst_p2_add_or_double_affine,
    blst_p2_affine, blst_p2_double, blst_p2_in_g2, blst_p2_is_inf, blst_p2_mult, blst_scalar,
    blst_sign_pk_in_g1, blst_sk_to_pk_in_g1, p1_affines, p2_affines,
};

use super::{Scalar, field};

/// The bit length of a scalar modulo the group order r.
pub(crate) const SCALAR_BITS: usize = 255;

/// The absolute value z of the BLS12-381 curve parameter. The order of the subgroup is `z⁴ − z² + 1`.
pub(super) const Z: u64 = 0xd201_0000_0001_0000;

/// Point arithmetic in one of the BLS12-381 groups, G1 or G2. The default projective point is the identity.
pub(crate) trait Curve {
    /// A point in affine coordinates, which are used for storage and encoding. The default is the identity.
    type Affine: Copy + Default;
    /// A point in projective coordinates, which are used during computations.
    type Projective: Copy + Default;

    fn double(point: &Self::Projective) -> Self::Projective;
    /// Adds two points. The formula is complete, so it also handles equal points and the identity.
    fn add(left: &Self::Projective, right: &Self::Affine) -> Self::Projective;
    /// Negates the point if `should_negate` is true. Runs in constant time.
    fn negate_if(should_negate: bool, point: &Self::Affine) -> Self::Affine;
    /// Converts points to affine coordinates. Converting many points together is faster than converting each alone.
    fn to_affine(points: &[Self::Projective]) -> Vec<Self::Affine>;
    /// Multiplies a point by a scalar in constant time. The result is correct only for points in the subgroup.
    fn multiply(point: &Self::Projective, factor: &Scalar) -> Self::Projective;
    /// Returns the sum Σ scalarᵢ·pointᵢ. `points` must not be empty. Each scalar in `scalars` is little-endian, `bits` bits long, and
    /// padded to whole bytes.
    fn sum_of_products(points: &[Self::Affine], scalars: &[u8], bits: usize) -> Self::Projective;
    fn is_identity(point: &Self::Projective) -> bool;
    /// Whether a point on the curve is in the prime order subgroup. The identity counts as a member.
    fn is_in_subgroup(point: &Self::Projective) -> bool;

    /// Converts a point from affine to projective coordinates.
    fn to_projective(point: &Self::Affine) -> Self::Projective {
        Self::add(&Self::Projective::default(), point)
    }

    fn negate(point: &Self::Affine) -> Self::Affine {
        Self::negate_if(true, point)
    }

    /// Multiplies a point by the inverse of `divisor`. The result is correct only for points in the subgroup.
    fn divide(point: &Self::Projective, divisor: u64) -> Self::Projective {
        Self::multiply(point, &Scalar::from_u64(divisor).invert())
    }
}

/// The group of public keys.
pub(crate) enum G1 {}

/// The BLS12-381 curve group G2. Every signature is a point in this group.
pub(crate) enum G2 {}

impl Curve for G1 {
    type Affine = blst_p1_affine;
    type Projective = blst_p1;

    fn double(point: &blst_p1) -> blst_p1 {
        let mut out = blst_p1::default();
        // SAFETY: reads one point, writes another.
        unsafe { blst_p1_double(&mut out, point) };
        out
    }

    fn add(left: &blst_p1, right: &blst_p1_affine) -> blst_p1 {
        let mut out = blst_p1::default();
        // SAFETY: reads two points, writes a third.
        unsafe { blst_p1_add_or_double_affine(&mut out, left, right) };
        out
    }

    fn negate_if(should_negate: bool, point: &blst_p1_affine) -> blst_p1_affine {
        let mut out = *point;
        // SAFETY: blst reads the y-coordinate of `point`, and writes the y-coordinate of `out`.
        unsafe { blst_fp_cneg(&mut out.y, &point.y, should_negate) };
        out
    }

    fn to_affine(points: &[blst_p1]) -> Vec<blst_p1_affine> {
        // blst reads the first point even if the slice is empty, so handle that case here.
        if points.is_empty() { Vec::new() } else { p1_affines::from(points).as_slice().to_vec() }
    }

    fn multiply(point: &blst_p1, factor: &Scalar) -> blst_p1 {
        let factor = factor.to_blst();
        let mut out = blst_p1::default();
        // SAFETY: reads one point and 32 bytes of scalar, of which 255 bits count; writes one point.
        unsafe { blst_p1_mult(&mut out, point, factor.b.as_ptr(), SCALAR_BITS) };
        out
    }

    fn sum_of_products(points: &[blst_p1_affine], scalars: &[u8], bits: usize) -> blst_p1 {
        points.mult(scalars, bits)
    }

    fn is_identity(point: &blst_p1) -> bool {
        // SAFETY: reads one point.
        unsafe { blst_p1_is_inf(point) }
    }

    fn is_in_subgroup(point: &blst_p1) -> bool {
        // SAFETY: reads one point.
        unsafe { blst_p1_in_g1(point) }
    }
}

impl Curve for G2 {
    type Affine = blst_p2_affine;
    type Projective = blst_p2;

    fn double(point: &blst_p2) -> blst_p2 {
        let mut out = blst_p2::default();
        // SAFETY: reads one point, writes another.
        unsafe { blst_p2_double(&mut out, point) };
        out
    }

    fn add(left: &blst_p2, right: &blst_p2_affine) -> blst_p2 {
        let mut out = blst_p2::default();
        // SAFETY: reads two points, writes a third.
        unsafe { blst_p2_add_or_double_affine(&mut out, left, right) };
        out
    }

    fn negate_if(should_negate: bool, point: &blst_p2_affine) -> blst_p2_affine {
        let mut out = *point;
        // SAFETY: blst reads the y-coordinate of `point`, and writes the y-coordinate of `out`.
        unsafe { blst_fp2_cneg(&mut out.y, &point.y, should_negate) };
        out
    }

    fn to_affine(points: &[blst_p2]) -> Vec<blst_p2_affine> {
        if points.is_empty() { Vec::new() } else { p2_affines::from(points).as_slice().to_vec() }
    }

    fn multiply(point: &blst_p2, factor: &Scalar) -> blst_p2 {
        let factor = factor.to_blst();
        let mut out = blst_p2::default();
        // SAFETY: reads one point and 32 bytes of scalar, of which 255 bits count; writes one point.
        unsafe { blst_p2_mult(&mut out, point, factor.b.as_ptr(), SCALAR_BITS) };
        out
    }

    fn sum_of_products(points: &[blst_p2_affine], scalars: &[u8], bits: usize) -> blst_p2 {
        points.mult(scalars, bits)
    }

    fn is_identity(point: &blst_p2) -> bool {
        // SAFETY: reads one point.
        unsafe { blst_p2_is_inf(point) }
    }

    fn is_in_subgroup(point: &blst_p2) -> bool {
        // SAFETY: reads one point.
        unsafe { blst_p2_in_g2(point) }
    }

    fn divide(point: &blst_p2, divisor: u64) -> blst_p2 {
        if divisor == 3 {
            divide_by_three(point)
        } else {
            G2::multiply(point, &Scalar::from_u64(divisor).invert())
        }
    }
}

/// Divides a point P of the subgroup by 3, in a third of the time of a general multiplication. This speeds up clusters of four nodes: with
/// share numbers 1 to 4, Lagrange interpolation only ever has to divide by 3.
///
/// The result is (ψ² + ψ³)(k·P), where k = (z + 1)/3 has only 63 bits. The endomorphism ψ cheaply multiplies a point by the curve's
/// parameter, −z (see [`Z`]).
///
/// Proof:
///
/// 1. ψ² + ψ³ multiplies by z² − z³.
/// 2. The group order is r = z⁴ − z² + 1. So (z + 1)·(z² − z³) = 1 − r, which is 1 modulo r.
/// 3. So ψ² + ψ³ divides by z + 1, which turns k·P into P/3.
fn divide_by_three(point: &blst_p2) -> blst_p2 {
    let multiple = multiply_by_addition_chain(point);
    // `multiple` is k·P. Apply ψ² + ψ³ to it, in the form ψ²·(ψ + 1).
    psi(&psi(&sum(&psi(&multiple), &multiple)))
}

/// Multiplies `point` by the constant 0x4600_5555_5555_aaab. The constant is (z + 1)/3, where z is the absolute value of the BLS12-381
/// curve parameter.
///
/// Apart from doublings, the multiplication takes only eleven additions, because 0x55·`point` is computed once and reused.
fn multiply_by_addition_chain(point: &blst_p2) -> blst_p2 {
    const _: () = assert!((Z + 1) / 3 == 0x4600_5555_5555_aaab);
    let shifted = |start: &blst_p2, bits: u32| (0..bits).fold(*start, |multiple, _| G2::double(&multiple));
    // Each variable holds a multiple of `point`. Its name gives the factor in hexadecimal: `x05` is 0x05·point.
    let x05 = sum(&shifted(point, 2), point);
    let x0a = shifted(&x05, 1);
    let x14 = shifted(&x0a, 1);
    let x28 = shifted(&x14, 1);
    let x46 = sum(&sum(&x28, &x14), &x0a);
    let x55 = sum(&shifted(&x28, 1), &x05);
    let x46_0055 = sum(&shifted(&x46, 16), &x55);
    let x4600_5555 = sum(&shifted(&x46_0055, 8), &x55);
    let x46_0055_5555 = sum(&shifted(&x4600_5555, 8), &x55);
    let x4600_5555_5555 = sum(&shifted(&x46_0055_5555, 8), &x55);
    // The factor is 2·half + 1, with half = (0x4600_5555_5555 << 15) + 0x5555. Append 0x5555 as two bytes 0x55, shifting by 7 and then 8
    // bits.
    let x23_002a_aaaa_aad5 = sum(&shifted(&x4600_5555_5555, 7), &x55);
    let half = sum(&shifted(&x23_002a_aaaa_aad5, 8), &x55);
    sum(&shifted(&half, 1), point)
}

/// Applies the endomorphism ψ (Galbraith and Scott, 2008), which conjugates the coordinates and multiplies x and y by constants.
fn psi(point: &blst_p2) -> blst_p2 {
    static CONSTANTS: LazyLock<[blst_fp2; 2]> = LazyLock::new(|| {
        // ψ(P) = −Z·P for any point P of the subgroup, where −Z is the curve's parameter. So one sample point P and its image −Z·P are
        // enough to solve for ψ's constants.
        let sample = hash_to_g2(b"any point", b"psi");
        let points = G2::to_affine(&[sample, G2::multiply(&sample, &Scalar::from_u64(Z))]);
        let original = points[0];
        let image = G2::negate(&points[1]);
        // The endomorphism maps (x, y) to (x', y') = (c_x * conj(x), c_y * conj(y)). So c_x = x' / conj(x), and likewise c_y.
        let constant =
            |to: &blst_fp2, from: &blst_fp2| field::multiply(to, &field::invert(&field::conjugate(from)));
        [constant(&image.x, &original.x), constant(&image.y, &original.y)]
    });
    let [x, y, z] = [&point.x, &point.y, &point.z].map(field::conjugate);
    blst_p2 { x: field::multiply(&x, &CONSTANTS[0]), y: field::multiply(&y, &CONSTANTS[1]), z }
}

/// Multiplies the generator by a secret, in constant time. The result is the secret's public key.
pub(crate) fn public_point(secret: &blst_scalar) -> blst_p1 {
    let mut out = blst_p1::default();
    // SAFETY: reads one scalar, writes one point.
    unsafe { blst_sk_to_pk_in_g1(&mut out, secret) };
    out
}

/// Returns the signature: the hashed message multiplied by the secret, in constant time.
///
/// blst normalises the result's projective coordinates, so that they reveal nothing about the secret. [`Curve::multiply`] does not do this.
pub(crate) fn signature_point(message: &blst_p2_affine, secret: &blst_scalar) -> blst_p2 {
    let mut out = blst_p2::default();
    // SAFETY: reads one point and one scalar, writes another point.
    unsafe { blst_sign_pk_in_g1(&mut out, &G2::to_projective(message), secret) };
    out
}

/// Adds two points of G2. The formula is complete, so it also handles equal points and the identity.
pub(crate) fn sum(left: &blst_p2, right: &blst_p2) -> blst_p2 {
    let mut out = blst_p2::default();
    // SAFETY: reads two points, writes a third.
    unsafe { blst_p2_add_or_double(&mut out, left, right) };
    out
}

/// Returns the generator of G1.
pub(crate) fn generator() -> blst_p1_affine {
    // SAFETY: blst returns the address of a constant that lives as long as the program.
    unsafe { *blst_p1_affine_generator() }
}

/// Hashes a message to a point of G2 (RFC 9380, `hash_to_curve`) with the domain separation tag `tag`.
pub(crate) fn hash_to_g2(message: &[u8], tag: &[u8]) -> blst_p2 {
    let mut point = blst_p2::default();
    // SAFETY: each pointer comes with the length of its slice. The augmentation is a null pointer of length 0, which blst allows. blst
    // writes one point.
    unsafe {
        blst_hash_to_g2(
            &mut point,
            message.as_ptr(),
            message.len(),
            tag.as_ptr(),
            tag.len(),
            std::ptr::null(),
            0,
        );
    }
    point
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quotient_times_its_divisor_is_the_point() {
        let points = (0..20).map(|number| hash_to_g2(&[number], b"test")).chain([blst_p2::default()]);
        for point in points {
            for divisor in [1, 2, 3, 9] {
                assert_eq!(G2::multiply(&G2::divide(&point, divisor), &Scalar::from_u64(divisor)), point);
            }
        }
    }
}
