//! Prepares two checks that a node may need before it signs. The *rollback check* queries the peers to find out whether the ledger has lost
//! records. The *doppelganger check* watches for another client signing with the same keys.
//!
//! `reconfiguration::start` decides which checks are needed, and the node runs them later. This module logs the decision, and updates the
//! files that mark a check as pending.

use cluster::{GroupKey, Lock};
use duty::StartState;
use eth::Spec;
use reconfiguration::node_state::Watch;
use reconfiguration::start::{Circumstances, Precautions};
use store::clock::EpochClock;
use store::ledger_setup;

use crate::{Config, Error};

const DUTIES_WAIT_FOR_DOPPELGANGER_CHECK: &str = "Running doppelganger check for split keys: each validator starts signing once it has been \
    active, with no attestation from another client, for the period set by --doppelganger-epochs";

/// Chooses the safety checks that the node runs before it signs: the doppelganger check, and asking the peers whether the slashing
/// protection database is up to date. Also updates the file that marks a doppelganger check as pending.
///
/// Call this before the database is created, because a missing database is how the node recognises that it has never run.
///
/// - `has_new_shares`: the node has not run with its current key shares yet. No new doppelganger check begins, because it would mistake
///   the old shares' attestations for a doppelganger's.
/// - `are_shares_unused`: in addition, no other process can have signed with the new shares. The node may then skip asking its peers.
pub(super) fn decide(
    config: &Config,
    lock: &Lock,
    spec: &Spec,
    has_new_shares: bool,
    are_shares_unused: bool,
) -> Result<StartState, Error> {
    let precautions = Precautions::of(
        config.data.node_state(),
        Circumstances {
            operator_trusts_ledger: config.trusts_ledger,
            doppelganger_epochs: config.doppelganger_epochs,
            has_new_shares,
            are_shares_unused,
        },
    );
    let is_flag_overruled = config.trusts_ledger && !precautions.trusts_ledger;
    if is_flag_overruled {
        // A ledger may be incomplete after a migration from Charon, or after a restore from a backup.
        tracing::warn!(
            topic = "witness",
            "Ignoring --trust-ledger: the slashing DB was restored or created after migrating from Charon, and may be missing signatures"
        );
    }
    let runs_doppelganger_check = set_up_doppelganger_check(config, spec, precautions)?;

    Ok(StartState {
        trusts_ledger: precautions.trusts_ledger,
        doppelganger_epochs: if runs_doppelganger_check { config.doppelganger_epochs } else { 0 },
        unchecked: runs_doppelganger_check
            .then(|| ledger_setup::unchecked_validators(&config.data))
            .flatten(),
        barred: ledger_setup::barred_validators(&config.data),
        is_restored: precautions.is_restored,
        has_ceremony_keys: !ledger_setup::are_keys_split(&config.data) && lock.definition.imports() == 0,
        checks_gaps: config.checks_gaps(),
        watched: store::pq_keys::watched_epoch(&config.data).filter(|_| !precautions.is_restored),
        ..StartState::default()
    })
}

/// Tells the operator what to do about validators that attested elsewhere during the doppelganger check.
pub(crate) fn log_barred<'a>(barred: impl Iterator<Item = &'a GroupKey>) {
    for validator in barred {
        tracing::error!(
            topic = "ledger", %validator,
            help = "if it was handed over, remove it with `phalanx suggest remove-validators`. Otherwise stop the other client permanently, and run `phalanx slashing resume --second-signer`",
            "Not signing for a validator that was attesting elsewhere"
        );
    }
}

/// Returns true if the node has to run a doppelganger check. Also logs this, and updates the file that marks the check as pending.
fn set_up_doppelganger_check(config: &Config, spec: &Spec, precautions: Precautions) -> Result<bool, Error> {
    let data = &config.data;
    let epochs = config.doppelganger_epochs;
    let runs_check = match precautions.watch {
        // The operator has turned the check off.
        Watch::Skipped => {
            // During the doppelganger check, a restored node learns whether its key shares were replaced. So warn if such a node skips the
            // check.
            if precautions.is_restored {
                tracing::warn!(
                    topic = "backup",
                    "--doppelganger-epochs is 0, so this restored node will sign without checking whether the cluster has replaced its key shares since the backup"
                );
            }
            // Ignore a failed removal: a leftover marker only causes one extra check when checks are turned on again.
            let _ = ledger_setup::remove_doppelganger_marker(data);
            false
        }
        // Only the cluster itself has ever signed with these keys.
        Watch::Needless => false,
        // An earlier start began a check, and did not finish it.
        Watch::GoesOn => true,
        // This is the first start. If the keys were split or have attested before, another client may still be using them. In that case,
        // begin a doppelganger check.
        Watch::IfKeysWereSplit => {
            ledger_setup::begin_doppelganger_check(data, EpochClock::of(spec).current_epoch())?
        }
    };
    if runs_check && precautions.is_restored {
        tracing::info!(topic = "backup", "Restored from backup, running safety checks before signing");
    } else if runs_check {
        tracing::warn!(topic = "ledger", epochs, "{DUTIES_WAIT_FOR_DOPPELGANGER_CHECK}");
    }
    Ok(runs_check)
}
