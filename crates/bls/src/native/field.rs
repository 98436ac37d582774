//! Arithmetic in Fp2, the field of the coordinates of G2 points. Every operation runs in constant time.

use blst::{blst_fp_cneg, blst_fp2, blst_fp2_inverse, blst_fp2_mul, blst_fp2_sqr, blst_fp2_sub};

pub(super) fn subtract(left: &blst_fp2, right: &blst_fp2) -> blst_fp2 {
    let mut out = blst_fp2::default();
    // SAFETY: reads two field elements, writes a third.
    unsafe { blst_fp2_sub(&mut out, left, right) };
    out
}

pub(super) fn multiply(left: &blst_fp2, right: &blst_fp2) -> blst_fp2 {
    let mut out = blst_fp2::default();
    // SAFETY: reads two field elements, writes a third.
    unsafe { blst_fp2_mul(&mut out, left, right) };
    out
}

pub(super) fn square(value: &blst_fp2) -> blst_fp2 {
    let mut out = blst_fp2::default();
    // SAFETY: reads one field element, writes another.
    unsafe { blst_fp2_sqr(&mut out, value) };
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

/// Inverts all values in place with Montgomery's trick (1987). The trick needs three multiplications per value, and only one inversion in
/// total. No value may be zero.
pub(super) fn invert_all(values: &mut [blst_fp2]) {
    let Some((first, others)) = values.split_first_mut() else { return };
    let mut product = *first;
    let mut prefix_products = Vec::with_capacity(others.len());
    for value in others.iter() {
        prefix_products.push(product);
        product = multiply(&product, value);
    }
    let mut inverse = invert(&product);
    // Loop invariant: `inverse` = 1 / (`first` · … · `value`).
    for (value, prefix_product) in others.iter_mut().zip(&prefix_products).rev() {
        let inverse_of_value = multiply(&inverse, prefix_product);
        inverse = multiply(&inverse, value);
        *value = inverse_of_value;
    }
    *first = inverse;
    erase(&mut prefix_products);
}

/// Overwrites values that depend on secrets.
pub(super) fn erase<'a>(values: impl IntoIterator<Item = &'a mut blst_fp2>) {
    values
        .into_iter()
        .flat_map(|value| &mut value.fp)
        .for_each(|part| zeroize::Zeroize::zeroize(&mut part.l));
}
