//! Decodes and checks the dealers' polynomial commitments.

use bls::{Commitment, PublicKey};

use crate::Cause;

/// Builds a dealer's commitment for one validator. Fails if any point is not a valid public key.
pub(crate) fn read_commitment(
    validator: u32,
    points: impl Iterator<Item = Result<PublicKey, bls::Error>>,
) -> Result<Commitment, Cause> {
    let points = points.collect::<Result<_, _>>();
    points
        .and_then(Commitment::new)
        .map_err(|problem| Cause::Commitment { validator, problem: problem.to_string() })
}

pub(crate) fn check_length(validator: u32, threshold: u8, points: &[[u8; 48]]) -> Result<(), Cause> {
    if points.len() == usize::from(threshold) {
        return Ok(());
    }
    let problem = format!("got {} points for a threshold of {threshold}", points.len());
    Err(Cause::Commitment { validator, problem })
}
