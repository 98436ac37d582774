//! Arithmetic in Fp2, the field of the coordinates of G2 points. Every operation runs in constant time.

use blst::{blst_fp_cneg, blst_fp2, blst_fp2_inverse, blst_fp2_mul};

pub(super) fn multiply(left: &blst_fp2, right: &blst_fp2) -> blst_fp2 {
    let mut out = blst_fp2::default();
    // SAFETY: reads two field elements, writes a third.
    unsafe { blst_fp2_mul(&mut out, left, right) };
    out
}

/// Returns the multiplicative inverse, or zero if the value is zero.
pub(super) fn invert(value: &blst_fp2) -> blst_fp2 {
    let mut out = blst_fp2::default();
    // SAFETY: reads one field element, writes another.
    unsafe { blst_fp2_inverse(&mut out, value) };
    out
}

/// Returns the complex conjugate, which has the imaginary part negated.
pub(super) fn conjugate(value: &blst_fp2) -> blst_fp2 {
    let mut out = *value;
    // SAFETY: blst reads one initialized field element of `value`, and writes one of `out`.
    unsafe { blst_fp_cneg(&mut out.fp[1], &value.fp[1], true) };
    out
}
