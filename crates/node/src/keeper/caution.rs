//! The precautions of a start, as `change::start` decides them, on the disk and in the log.

use change::standing::Watch;
use change::start::{Circumstances, Precautions};
use eth::Spec;
use store::clock::EpochClock;
use store::ledger_setup;

use crate::{Config, Error};

/// What the engine has to make sure of before it signs.
#[derive(Clone, Copy, Debug, Default, serde::Serialize, serde::Deserialize)]
pub(crate) struct Caution {
    /// Whether the rollback check is skipped.
    pub(crate) trusts_ledger: bool,
    /// The epochs of the doppelganger check, or zero.
    pub(crate) doppelganger_epochs: u64,
    pub(crate) is_restored: bool,
}

impl Caution {
    /// Begins or ends the doppelganger check on the disk. Call it before the ledger is created.
    /// `is_unused` tells that no process can have used the key shares.
    pub(super) fn take(
        config: &Config,
        spec: &Spec,
        has_new_shares: bool,
        is_unused: bool,
    ) -> Result<Caution, Error> {
        let precautions = Precautions::of(
            config.data.standing(),
            Circumstances {
                operator_trusts_ledger: config.trusts_ledger,
                doppelganger_epochs: config.doppelganger_epochs,
                has_new_shares,
                are_shares_unused: is_unused,
            },
        );
        if config.trusts_ledger && !precautions.trusts_ledger {
            tracing::warn!(
                topic = "witness",
                "ignoring --trust-ledger: the slashing ledger began after Charon, or was restored, and may still lack signatures"
            );
        }
        let watches = watches(config, spec, precautions)?;
        Ok(Caution {
            trusts_ledger: precautions.trusts_ledger,
            doppelganger_epochs: if watches { config.doppelganger_epochs } else { 0 },
            is_restored: precautions.is_restored,
        })
    }
}

/// Whether this start has a doppelganger check.
fn watches(config: &Config, spec: &Spec, precautions: Precautions) -> Result<bool, Error> {
    let data = &config.data;
    let epochs = config.doppelganger_epochs;
    let watches = match precautions.watch {
        Watch::Skipped => {
            if precautions.is_restored {
                tracing::warn!(
                    topic = "backup",
                    "--doppelganger-epochs 0: this restored node does not make sure that its key shares have not expired"
                );
            }
            // If the marker stays, only a later start without this flag is affected.
            let _ = ledger_setup::remove_doppelganger_marker(data);
            false
        }
        Watch::Needless => false,
        Watch::GoesOn => true,
        Watch::IfKeysWereSplit => {
            ledger_setup::begin_doppelganger_check(data, EpochClock::of(spec).current_epoch())?
        }
    };
    if watches && precautions.is_restored {
        tracing::info!(topic = "backup", "{}", telemetry::status::WAITS_AFTER_RESTORE);
    } else if watches {
        tracing::warn!(
            topic = "ledger",
            epochs,
            "these keys were split: the node performs no duty until no other client has \
             voted with them for some epochs (--doppelganger-epochs)"
        );
    }
    Ok(watches)
}
