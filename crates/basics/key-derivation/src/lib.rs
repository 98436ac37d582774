//! PBKDF2 key derivation for keystores, in its own crate so that it is optimised even in debug builds.
//!
//! `pbkdf2::pbkdf2_hmac` is generic, so it is compiled at the optimisation level of the crate that calls it. Calling it from here means
//! that `custody`, the crate that handles keystores, does not have to be optimised in every profile.
//!
//! **Never here:** any other code, because everything added to this crate is also optimised in debug builds.

#![warn(missing_docs, clippy::missing_errors_doc)]
#![forbid(unsafe_code)]

/// Fills `key` with the output of PBKDF2-HMAC-SHA256.
#[inline(never)]
pub fn pbkdf2_sha256(password: &[u8], salt: &[u8], rounds: u32, key: &mut [u8]) {
    pbkdf2::pbkdf2_hmac::<sha2::Sha256>(password, salt, rounds, key);
}
