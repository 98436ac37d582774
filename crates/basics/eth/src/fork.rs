//! The forks of the beacon chain, in order.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A fork of the beacon chain. Later forks compare greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum Fork {
    /// The beacon chain at its start.
    Phase0 = 0,
    /// Sync committees.
    Altair,
    /// The merge.
    Bellatrix,
    /// Withdrawals.
    Capella,
    /// Blobs.
    Deneb,
    /// Attestations without a committee in their data, execution requests.
    Electra,
    /// Cell proofs for blobs.
    Fulu,
    /// Payloads separate from blocks (EIP-7732), progressive containers (EIP-7688).
    Gloas,
}

/// Containers of attestations, named after the fork that brought them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AttestationForm {
    /// Several committees in one (EIP-7549).
    Electra,
    /// The same bytes with another root (EIP-7688).
    Gloas,
}

/// Containers of blocks, named after the fork that brought them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BlockForm {
    /// A proof for each blob.
    Electra,
    /// A proof for each cell of a blob.
    Fulu,
    /// The payload is separate (EIP-7732).
    Gloas,
}

impl Fork {
    /// Every fork, oldest first.
    pub const ALL: [Fork; 8] = [
        Fork::Phase0,
        Fork::Altair,
        Fork::Bellatrix,
        Fork::Capella,
        Fork::Deneb,
        Fork::Electra,
        Fork::Fulu,
        Fork::Gloas,
    ];

    /// The number used in versioned encodings between nodes of a cluster.
    pub fn number(self) -> u64 {
        self as u64
    }

    /// The fork with this number.
    pub fn from_number(number: u64) -> Option<Fork> {
        Fork::ALL.into_iter().find(|fork| fork.number() == number)
    }

    /// The name used in `Eth-Consensus-Version` and in `version` fields: `fulu`.
    pub fn name(self) -> &'static str {
        match self {
            Fork::Phase0 => "phase0",
            Fork::Altair => "altair",
            Fork::Bellatrix => "bellatrix",
            Fork::Capella => "capella",
            Fork::Deneb => "deneb",
            Fork::Electra => "electra",
            Fork::Fulu => "fulu",
            Fork::Gloas => "gloas",
        }
    }

    /// Returns the fork if this version of the program can propose blocks in it. Check this wherever a block comes in:
    /// [`Proposal`](crate::Proposal) may read blocks that the program cannot sign yet.
    ///
    /// # Errors
    /// [`UnsupportedFork`]: the fork is too old to be needed, or newer than this version of the program.
    pub fn supported(self) -> Result<Fork, UnsupportedFork> {
        match self.blocks()? {
            BlockForm::Electra | BlockForm::Fulu | BlockForm::Gloas => self.with_aggregates(),
        }
    }

    /// Returns the fork if this version of the program has its attestations and aggregates.
    ///
    /// # Errors
    /// [`UnsupportedFork`]: they are too old to be needed, or newer than this version of the program.
    pub fn with_aggregates(self) -> Result<Fork, UnsupportedFork> {
        self.attestations().map(|_| self)
    }

    /// The number of values that `index` in attestation data may have. Since EIP-7549 it no longer names the committee
    /// and is always 0. From Gloas on it may also be 1, which says that the block's payload was present (EIP-7732).
    pub fn attestation_indices(self) -> u64 {
        if self < Fork::Gloas { 1 } else { 2 }
    }

    /// The containers that the fork uses for attestations and aggregates.
    pub(crate) fn attestations(self) -> Result<AttestationForm, UnsupportedFork> {
        match self {
            Fork::Phase0 | Fork::Altair | Fork::Bellatrix | Fork::Capella | Fork::Deneb => {
                Err(self.unsupported())
            }
            Fork::Electra | Fork::Fulu => Ok(AttestationForm::Electra),
            Fork::Gloas => Ok(AttestationForm::Gloas),
        }
    }

    /// The containers that the fork uses for blocks.
    pub(crate) fn blocks(self) -> Result<BlockForm, UnsupportedFork> {
        match self {
            Fork::Phase0 | Fork::Altair | Fork::Bellatrix | Fork::Capella | Fork::Deneb => {
                Err(self.unsupported())
            }
            Fork::Electra => Ok(BlockForm::Electra),
            Fork::Fulu => Ok(BlockForm::Fulu),
            Fork::Gloas => Ok(BlockForm::Gloas),
        }
    }

    /// Whether the due times are those of the `…_GLOAS` keys.
    pub(crate) fn is_due_early(self) -> bool {
        self >= Fork::Gloas
    }

    /// Whether the fork's blocks are newer than all that this version of the program can sign.
    pub fn has_newer_blocks(self) -> bool {
        let mut newer = Fork::ALL.into_iter().rev().take_while(|fork| fork.supported().is_err());
        newer.any(|fork| fork == self)
    }

    fn unsupported(self) -> UnsupportedFork {
        UnsupportedFork { fork: self }
    }
}

/// A fork is not built into this version of the program, or not all of it that is asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("fork {fork} is not supported by this version of Phalanx")]
pub struct UnsupportedFork {
    /// The fork asked for.
    pub fork: Fork,
}

/// An unknown fork name or number: a typing error, or a fork newer than this version of the program.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown fork {fork}; this version of Phalanx supports {} to {}", Fork::ALL[0], Fork::ALL[Fork::ALL.len() - 1])]
pub struct UnknownFork {
    fork: String,
}

impl TryFrom<u64> for Fork {
    type Error = UnknownFork;

    /// The fork with this number.
    fn try_from(number: u64) -> Result<Fork, UnknownFork> {
        Fork::from_number(number).ok_or_else(|| UnknownFork { fork: format!("number {number}") })
    }
}

impl FromStr for Fork {
    type Err = UnknownFork;

    /// Reads a name in any case.
    fn from_str(text: &str) -> Result<Fork, UnknownFork> {
        Fork::ALL.into_iter().find(|fork| fork.name().eq_ignore_ascii_case(text)).ok_or_else(|| {
            let name: String = text.chars().take(32).collect();
            UnknownFork { fork: format!("{name:?}") }
        })
    }
}

impl fmt::Display for Fork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl Serialize for Fork {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

impl<'de> Deserialize<'de> for Fork {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Fork, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_fork_is_found_by_its_number_and_its_name() {
        for (position, fork) in Fork::ALL.into_iter().enumerate() {
            assert_eq!(fork.number(), position as u64);
            assert_eq!(Fork::from_number(fork.number()), Some(fork));
            assert_eq!(Fork::try_from(fork.number()), Ok(fork));
            assert_eq!(fork.name().parse(), Ok(fork));
            assert_eq!(fork.name().to_uppercase().parse(), Ok(fork));
        }
    }

    #[test]
    fn newer_blocks_are_those_after_the_latest_that_is_built_in() {
        let newer: Vec<Fork> = Fork::ALL.into_iter().filter(|fork| fork.has_newer_blocks()).collect();
        assert_eq!(newer, [], "old forks have no blocks here, and are not newer");
    }

    #[test]
    fn unknown_forks_are_refused_by_name_and_by_number() {
        let refused = "heze".parse::<Fork>().expect_err("a fork of the future");
        assert_eq!(
            refused.to_string(),
            r#"unknown fork "heze"; this version of Phalanx supports phase0 to gloas"#
        );
        assert_eq!(Fork::from_number(8), None);
        let refused = Fork::try_from(8).expect_err("a fork of the future");
        assert_eq!(
            refused.to_string(),
            "unknown fork number 8; this version of Phalanx supports phase0 to gloas"
        );
        assert!("".parse::<Fork>().is_err());
        assert!(Fork::try_from(u64::MAX).is_err());
    }
}
