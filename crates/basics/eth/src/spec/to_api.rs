//! Builds the `/eth/v1/config/spec` response from a chain configuration.

use std::collections::BTreeMap;

use super::constants::CONSTANTS;
use super::from_api::{epoch_key, version_key};
use super::{DueTimes, Spec};
use crate::{DomainType, Fork};

impl Spec {
    /// Returns the `data` of the `/eth/v1/config/spec` response for this chain, which [`Spec::from_api`] parses back to the same
    /// configuration. It includes the preset's constants, which validator clients compare with their own. `BLOB_SCHEDULE`, the only value
    /// that is not a string, is omitted.
    pub fn to_api(&self) -> BTreeMap<String, String> {
        let mut response = SpecFields(BTreeMap::new());
        for (key, mainnet, minimal) in CONSTANTS {
            response.set(key, self.preset.choose(mainnet, minimal));
        }
        response.set("PRESET_BASE", self.preset);
        response.set("CONFIG_NAME", &self.config_name);
        response.set("SLOTS_PER_EPOCH", self.slots_per_epoch);
        response.set("EPOCHS_PER_SYNC_COMMITTEE_PERIOD", self.epochs_per_sync_committee_period);
        response.set("SHARD_COMMITTEE_PERIOD", self.shard_committee_period);
        response.set("SYNC_COMMITTEE_SIZE", self.preset.sync_committee_size());
        response.set("MAX_COMMITTEES_PER_SLOT", self.preset.committees_per_slot());
        response.set("MAX_VALIDATORS_PER_COMMITTEE", self.preset.validators_per_committee());
        response.set("MAX_WITHDRAWALS_PER_PAYLOAD", self.preset.withdrawals_per_payload());
        response.set("SLOT_DURATION_MS", self.slot_duration_ms);
        if self.slot_duration_ms.is_multiple_of(1000) {
            response.set("SECONDS_PER_SLOT", self.slot_duration_ms / 1000);
        }
        response.set_forks(self);
        response.set_due("", &self.due);
        response.set_due("_GLOAS", &self.due_gloas);
        response.set("PAYLOAD_DUE_BPS", self.payload_due_bps);
        response.set("PAYLOAD_ATTESTATION_DUE_BPS", self.payload_attestation_due_bps);
        response.set_domains();
        response.0
    }
}

struct SpecFields(BTreeMap<String, String>);

impl SpecFields {
    fn set(&mut self, key: &str, value: impl ToString) {
        self.0.insert(key.to_owned(), value.to_string());
    }

    fn set_forks(&mut self, spec: &Spec) {
        for scheduled in &spec.forks {
            self.set(&version_key(scheduled.fork), scheduled.version);
            if scheduled.fork != Fork::Phase0 {
                self.set(&epoch_key(scheduled.fork), scheduled.epoch);
            }
        }
        if let Some(newer) = &spec.newer_fork {
            self.set(&format!("{}_FORK_EPOCH", newer.name.to_uppercase()), newer.epoch);
        }
    }

    fn set_due(&mut self, suffix: &str, due: &DueTimes) {
        self.set(&format!("ATTESTATION_DUE_BPS{suffix}"), due.attestation_bps);
        self.set(&format!("AGGREGATE_DUE_BPS{suffix}"), due.aggregate_bps);
        self.set(&format!("SYNC_MESSAGE_DUE_BPS{suffix}"), due.sync_message_bps);
        self.set(&format!("CONTRIBUTION_DUE_BPS{suffix}"), due.contribution_bps);
    }

    fn set_domains(&mut self) {
        for purpose in DomainType::ALL {
            if let Some(key) = purpose.spec_key() {
                self.set(key, const_hex::encode_prefixed(purpose.bytes()));
            }
        }
    }
}
