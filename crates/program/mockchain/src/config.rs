//! The configuration of the mock beacon chain.

use std::net::SocketAddr;

use bls::PublicKey;
use cluster::network::REHEARSAL;
use eth::{Epoch, Fork, Genesis, LocalForks, Preset, PublicKeyBytes, Root, Spec, Version};
use sha2::{Digest, Sha256};

use super::constants::{OTHERS, REHEARSAL_WAIT_EPOCHS, VALIDATORS_AT_MOST};
use super::scenario::Scenario;
use crate::Error;
use crate::keys::interop_key;

#[derive(Clone, Debug)]
pub struct ChainConfig {
    /// The preset, which determines container sizes and slots per epoch.
    pub preset: Preset,
    /// Duration of a slot, milliseconds.
    pub slot_ms: u64,
    /// Unix time of slot 0, seconds.
    pub genesis_time: u64,
    /// The validators, in the order of their indices; all are active from genesis.
    pub validators: Vec<PublicKeyBytes>,
    /// The validators' withdrawal credentials, in index order. Missing entries default to zero.
    pub withdrawal_credentials: Vec<eth::Hash32>,
    /// The Beacon API's listen address. Port 0 picks any free port.
    pub listen: SocketAddr,
    pub scenario: Scenario,
}

impl ChainConfig {
    /// Configures a chain on a free loopback port, whose validators use interop keys.
    pub fn interop(preset: Preset, slot_ms: u64, genesis_time: u64, validators: u64) -> ChainConfig {
        let key = |index| PublicKeyBytes(interop_key(index).public_key().to_bytes());
        ChainConfig {
            preset,
            slot_ms,
            genesis_time,
            validators: (0..validators).map(key).collect(),
            withdrawal_credentials: Vec::new(),
            listen: SocketAddr::from(([127, 0, 0, 1], 0)),
            scenario: Scenario::default(),
        }
    }

    /// Configures the practice chain for `phalanx rehearsal`. This chain runs built-in validators, accepts deposits, and shortens waiting
    /// periods to a few epochs. It also reports how the deposited validators perform, in a [`Verdict`](crate::Verdict).
    pub fn rehearsal(
        listen: SocketAddr,
        slot_ms: u64,
        slots_per_epoch: u64,
        genesis_time: u64,
    ) -> ChainConfig {
        let scenario = Scenario {
            is_rehearsal: true,
            exit_lookahead_epochs: REHEARSAL_WAIT_EPOCHS,
            slots_per_epoch: Some(slots_per_epoch),
            ..Scenario::default()
        };
        ChainConfig {
            listen,
            scenario,
            ..ChainConfig::interop(Preset::Minimal, slot_ms, genesis_time, OTHERS)
        }
    }

    /// Starts the chain at Fulu, and schedules each later fork with BLS keys one day after the previous one.
    /// [`Chain::hasten_next_fork`](crate::Chain::hasten_next_fork) brings them forward.
    #[must_use]
    pub fn with_forks_ahead(mut self) -> ChainConfig {
        const DAY_MS: u64 = 24 * 60 * 60 * 1000;
        let day = DAY_MS.div_ceil(self.slot_ms.saturating_mul(self.spec().slots_per_epoch).max(1));

        let later = Fork::ALL.into_iter().filter(|fork| *fork > Fork::Fulu && fork.has_bls()).zip(1..);
        self.scenario.forks =
            later.fold(LocalForks::FULU, |forks, (fork, days)| forks.with(fork, Epoch(days * day)));
        self
    }

    pub fn genesis_fork_version(preset: Preset) -> Version {
        match preset {
            Preset::Mainnet => Version([0, 0, 0, 0]),
            Preset::Minimal => Version([0, 0, 0, 1]),
        }
    }

    pub fn spec(&self) -> Spec {
        let genesis = Genesis {
            genesis_time: self.genesis_time,
            genesis_validators_root: self.validators_root(),
            genesis_fork_version: match self.scenario.is_rehearsal {
                true => REHEARSAL.genesis_fork_version,
                false => ChainConfig::genesis_fork_version(self.preset),
            },
        };
        let mut spec = self.scenario.forks.apply(Spec::local(self.preset, genesis, self.slot_ms, Fork::Heze));
        if self.scenario.is_rehearsal {
            (spec.config_name, spec.shard_committee_period) =
                (REHEARSAL.name.into_owned(), REHEARSAL_WAIT_EPOCHS);
        }
        Spec { slots_per_epoch: self.scenario.slots_per_epoch.unwrap_or(spec.slots_per_epoch), ..spec }
    }

    pub(crate) fn registry(&self) -> Result<Vec<PublicKey>, Error> {
        if self.slot_ms == 0 {
            return Err(Error::Options("a slot must last a millisecond at least".to_owned()));
        }
        if self.validators.is_empty() || self.validators.len() > VALIDATORS_AT_MOST {
            let count = self.validators.len();
            return Err(Error::Options(format!(
                "{count} validators; a chain takes 1 to {VALIDATORS_AT_MOST}"
            )));
        }
        let decode = |key: &PublicKeyBytes| {
            PublicKey::from_bytes(key.as_bytes())
                .map_err(|why| Error::Options(format!("validator {key}: {why}")))
        };
        self.validators.iter().map(decode).collect()
    }

    /// Returns the genesis validators root, a hash of the validators' keys and the genesis time. Clients treat it as opaque.
    fn validators_root(&self) -> Root {
        let mut hash = Sha256::new();
        hash.update(b"genesis validators");
        hash.update(self.genesis_time.to_le_bytes());
        for key in &self.validators {
            hash.update(key.0);
        }
        Root(hash.finalize().into())
    }
}
