//! `phalanx deposit check|sign|combine`: says which deposits are missing, and makes further ones from files that the
//! operators exchange.

pub(super) mod advice;
mod check;
mod combine;
mod file;
mod sign;

pub(crate) use check::check;
pub(crate) use combine::combine;
pub(crate) use sign::sign;
