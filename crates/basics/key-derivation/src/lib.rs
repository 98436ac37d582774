//! PBKDF2 key derivation for keystores, in its own crate so that it is always optimised.
//!
//! The library's function is generic, so it is compiled at the optimisation level of the calling crate. This crate is that caller and is
//! optimised in every profile, so `custody` does not have to be.
//!
//! **Never here:** anything else, since all of it would be optimised too.

#![forbid(unsafe_code)]

/// Fills `key` with the output of PBKDF2-HMAC-SHA256.
#[inline(never)]
pub fn pbkdf2_sha256(password: &[u8], salt: &[u8], rounds: u32, key: &mut [u8]) {
    pbkdf2::pbkdf2_hmac::<sha2::Sha256>(password, salt, rounds, key);
}
