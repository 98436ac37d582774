//! The field of the coordinates of signatures. Each operation takes the same time for every value.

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

/// One over the value. Zero stays zero.
pub(super) fn invert(value: &blst_fp2) -> blst_fp2 {
    let mut out = blst_fp2::default();
    // SAFETY: reads one field element, writes another.
    unsafe { blst_fp2_inverse(&mut out, value) };
    out
}

/// The value with the opposite imaginary part.
pub(super) fn conjugate(value: &blst_fp2) -> blst_fp2 {
    let mut out = *value;
    // SAFETY: reads and writes one part each, of different elements.
    unsafe { blst_fp_cneg(&mut out.fp[1], &value.fp[1], true) };
    out
}

/// Replaces each value by one over it, for one inversion and three multiplications each (Montgomery, 1987). None is zero.
pub(super) fn invert_all(values: &mut [blst_fp2]) {
    let Some((first, others)) = values.split_first_mut() else { return };
    let mut product = *first;
    let mut before = Vec::with_capacity(others.len());
    for value in others.iter() {
        before.push(product);
        product = multiply(&product, value);
    }
    let mut inverse = invert(&product);
    for (value, before) in others.iter_mut().zip(&before).rev() {
        (*value, inverse) = (multiply(&inverse, before), multiply(&inverse, value));
    }
    *first = inverse;
    erase(&mut before);
}

/// Overwrites values that depend on secrets.
pub(super) fn erase<'a>(values: impl IntoIterator<Item = &'a mut blst_fp2>) {
    values
        .into_iter()
        .flat_map(|value| &mut value.fp)
        .for_each(|part| zeroize::Zeroize::zeroize(&mut part.l));
}
