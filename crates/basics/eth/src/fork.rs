//! The beacon chain's forks, in order, and which of them this release supports.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A fork of the beacon chain. Later forks compare greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum Fork {
    /// The original beacon chain.
    Phase0 = 0,
    /// Added sync committees.
    Altair,
    /// The merge.
    Bellatrix,
    /// Added withdrawals.
    Capella,
    /// Added blobs.
    Deneb,
    /// Moved the committee index out of the attestation data, and added execution requests.
    Electra,
    /// Added cell proofs for blobs.
    Fulu,
    /// Separates payloads from blocks (EIP-7732), and adds progressive containers (EIP-7688).
    Gloas,
    /// Removes the Eth1 bridge from blocks (EIP-8015), and adds requests that register post-quantum keys (EIP-8483).
    Heze,
    /// Replaces BLS by leanXMSS (EIP-8530), and so ends aggregation, sync committees and signed exits. Only some validators attest in each
    /// epoch (EIP-8558).
    Izar,
}

/// The attestation formats, each named after the fork that introduced it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AttestationForm {
    /// One attestation can cover several committees (EIP-7549).
    Electra,
    /// Attestations have the same SSZ encoding as in Electra. Their hash tree root differs, because EIP-7688 makes them progressive
    /// containers.
    Gloas,
}

/// The block formats, each named after the fork that introduced it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BlockForm {
    /// Electra's format: the block contains its execution payload, and is published with one KZG proof per blob.
    Electra,
    /// Fulu's format: the block is the same as in Electra, but is published with one KZG proof per PeerDAS cell instead of one per blob
    /// (EIP-7594).
    Fulu,
    /// The payload is separate from the block (EIP-7732).
    Gloas,
    /// Like Gloas, but the body has no Eth1 data and no deposits, and there are two more kinds of execution request.
    Heze,
    /// Like Heze, but with a signature for each attester and a VRF proof as the RANDAO reveal.
    Izar,
}

impl Fork {
    /// Every fork, oldest first.
    pub const ALL: [Fork; 10] = [
        Fork::Phase0,
        Fork::Altair,
        Fork::Bellatrix,
        Fork::Capella,
        Fork::Deneb,
        Fork::Electra,
        Fork::Fulu,
        Fork::Gloas,
        Fork::Heze,
        Fork::Izar,
    ];

    /// The newest fork that this release supports.
    pub const LATEST: Fork = Fork::ALL[Fork::ALL.len() - 1];

    /// Returns the number that identifies this fork in versioned messages between cluster nodes.
    pub fn number(self) -> u64 {
        self as u64
    }

    /// Returns the fork that `number` identifies in messages between cluster nodes, or `None` if it is unknown. Forks are numbered in
    /// order: Phase 0 is 0, Altair is 1, and so on.
    pub fn from_number(number: u64) -> Option<Fork> {
        Fork::ALL.into_iter().find(|fork| fork.number() == number)
    }

    /// Returns the name used in the `Eth-Consensus-Version` header and in `version` fields, such as `fulu`.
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
            Fork::Heze => "heze",
            Fork::Izar => "izar",
        }
    }

    /// Returns the name as it is written in a sentence, such as `Fulu`.
    pub fn title(self) -> String {
        title_case(self.name())
    }

    /// Returns the fork before this one, or `None` for Phase 0.
    pub fn previous(self) -> Option<Fork> {
        Fork::from_number(self.number().checked_sub(1)?)
    }

    /// Returns the fork if this release can propose blocks in it.
    ///
    /// # Errors
    /// [`UnsupportedFork`]: the fork is obsolete.
    pub fn supported(self) -> Result<Fork, UnsupportedFork> {
        self.blocks().map(|_| self)
    }

    /// Whether validators sign with BLS keys. Only then are there aggregates, sync committees and signed exits.
    pub fn has_bls(self) -> bool {
        self < Fork::Izar
    }

    /// Returns the fork if this release supports its attestations and aggregates.
    ///
    /// # Errors
    /// [`UnsupportedFork`]: the fork's attestation format is obsolete, or it has no aggregates.
    pub fn with_aggregates(self) -> Result<Fork, UnsupportedFork> {
        self.attestations().map(|_| self)
    }

    /// Returns how many values the `index` field of attestation data may have. Since EIP-7549 the field no longer identifies the committee
    /// and is always 0. From Gloas on it may also be 1, which means that the block's payload was present (EIP-7732).
    pub fn attestation_indices(self) -> u64 {
        if self < Fork::Gloas { 1 } else { 2 }
    }

    /// Returns which format the fork uses for attestations and aggregates. Fails before Electra and from Izar on.
    pub(crate) fn attestations(self) -> Result<AttestationForm, UnsupportedFork> {
        match self {
            Fork::Phase0 | Fork::Altair | Fork::Bellatrix | Fork::Capella | Fork::Deneb | Fork::Izar => {
                Err(self.unsupported())
            }
            Fork::Electra | Fork::Fulu => Ok(AttestationForm::Electra),
            Fork::Gloas | Fork::Heze => Ok(AttestationForm::Gloas),
        }
    }

    /// Returns the block format that this fork uses. Fails for forks before Electra, which are not supported.
    pub(crate) fn blocks(self) -> Result<BlockForm, UnsupportedFork> {
        match self {
            Fork::Phase0 | Fork::Altair | Fork::Bellatrix | Fork::Capella | Fork::Deneb => {
                Err(self.unsupported())
            }
            Fork::Electra => Ok(BlockForm::Electra),
            Fork::Fulu => Ok(BlockForm::Fulu),
            Fork::Gloas => Ok(BlockForm::Gloas),
            Fork::Heze => Ok(BlockForm::Heze),
            Fork::Izar => Ok(BlockForm::Izar),
        }
    }

    /// True from Gloas on, when a block only commits to its payload, which is published separately (EIP-7732).
    pub(crate) fn has_envelopes(self) -> bool {
        self >= Fork::Gloas
    }

    /// True from Gloas on, when duties such as attestations are due earlier in the slot than in previous forks. The `…_GLOAS` keys of the
    /// chain configuration set these deadlines.
    pub(crate) fn is_due_early(self) -> bool {
        self >= Fork::Gloas
    }

    fn unsupported(self) -> UnsupportedFork {
        UnsupportedFork { fork: self }
    }
}

pub(crate) fn title_case(name: &str) -> String {
    let mut title = name.to_owned();
    if let Some(first) = title.get_mut(..1) {
        first.make_ascii_uppercase();
    }
    title
}

/// The error for a fork that this release does not support, either entirely or for the requested operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("fork {fork} is not supported by this version of Phalanx")]
pub struct UnsupportedFork {
    /// The unsupported fork.
    pub fork: Fork,
}

/// The error for an unknown fork name or number, which is either a typo or a fork newer than this release.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown fork {fork}; this version of Phalanx supports {} to {}", Fork::ALL[0], Fork::LATEST)]
pub struct UnknownFork {
    fork: String,
}

impl TryFrom<u64> for Fork {
    type Error = UnknownFork;

    /// Converts the number that identifies a fork in messages between cluster nodes. Forks are numbered in order: Phase 0 is 0, Altair is
    /// 1, and so on.
    fn try_from(number: u64) -> Result<Fork, UnknownFork> {
        Fork::from_number(number).ok_or_else(|| UnknownFork { fork: format!("number {number}") })
    }
}

impl FromStr for Fork {
    type Err = UnknownFork;

    /// Parses a fork name, ignoring case.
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
    fn unknown_forks_are_refused_by_name_and_by_number() {
        let refused = "zeta".parse::<Fork>().expect_err("a fork of the future");
        assert_eq!(
            refused.to_string(),
            r#"unknown fork "zeta"; this version of Phalanx supports phase0 to izar"#
        );
        assert_eq!(Fork::from_number(10), None);
        let refused = Fork::try_from(10).expect_err("a fork of the future");
        assert_eq!(
            refused.to_string(),
            "unknown fork number 10; this version of Phalanx supports phase0 to izar"
        );
        assert!("".parse::<Fork>().is_err());
        assert!(Fork::try_from(u64::MAX).is_err());
    }
}
