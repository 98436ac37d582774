//! What an operator reads before approving the removal of validators.

use std::path::Path;

use cluster::words::count;
use custody::KeystoreDirectory;
use reconfiguration::Content;
use reconfiguration::exit_record::ExitRecord;
use setup::suggestion::warnings::signed_exits;
use staking::chain_view::{ChainView, ValidatorStatus};
use store::exits::ExitStore;

use super::consent::describe_notice_period;
use super::pending_changes::PendingChanges;

const SHARES_ARE_KEPT: &str = "Each node keeps its key shares of the removed validators until its operator deletes them, so they can still be exited or \
     handed over. The other validators keep their keystores.";

/// With up to this many salts among its keystores, a node starts in time without its key cache.
const FEW_SALTS: usize = 4;

pub(super) struct Review {
    pub(super) lines: Vec<String>,
    pub(super) notes: Vec<String>,
    pub(super) warnings: Vec<String>,
    /// Whether a removed validator has duties, or can still get some.
    pub(super) strands_validators: bool,
}

pub(super) fn review(pending_changes: &PendingChanges<'_>, content: &Content, chain: &ChainView) -> Review {
    let lock = &pending_changes.lock;
    let removed = content.removed_validators(lock);

    let before = lock.validators.len();
    let mut lines = vec![format!("validators: {before} → {}", before - removed.len())];
    let (mut with_duties, mut not_on_chain) = (0_usize, 0_usize);
    for key in &removed {
        if let Some(validator) = chain.validators.get(key) {
            let (state, has_duties) = describe(validator.status);
            lines.push(format!("  {}  {key}  {state}", validator.index));
            with_duties += usize::from(has_duties);
        } else {
            lines.push(format!("  {key}  not on chain"));
            not_on_chain += 1;
        }
    }

    let first_missed = chain.epoch().0 + dkg::NOTICE_EPOCHS + 1;
    let when = format!(
        "The cluster stops signing for these validators {} after the last approval, in epoch {first_missed} at the earliest.",
        describe_notice_period(pending_changes)
    );

    let mut warnings = Vec::new();
    if with_duties > 0 {
        warnings.push(format!(
            "REMOVING IS NOT EXITING. From then on, {} WILL MISS ALL DUTIES and lose ETH until exited or run elsewhere",
            count(with_duties, "validator")
        ));
    }
    if not_on_chain > 0 {
        warnings.push(format!(
            "never deposit to the {} not on chain. If a deposit is already queued, nobody will perform that validator's duties",
            count(not_on_chain, "validator")
        ));
    }
    let strands_validators = !warnings.is_empty();

    let data = pending_changes.node.data();
    let partial_exits = || ExitStore::partial(&data).by_validator();
    warnings.extend(signed_exits(
        lock,
        content,
        &pending_changes.known_roster(),
        pending_changes.pool().me(),
        &ExitRecord::default(),
        partial_exits,
    ));

    let notes = vec![when, SHARES_ARE_KEPT.to_owned()];
    Review { lines, notes, warnings, strands_validators }
}

/// Returns a warning if the node will start slowly, because the change invalidates its key cache.
pub(super) fn slow_start(keystores: &Path) -> Option<String> {
    let salts = KeystoreDirectory::read(keystores, None).ok()?.0.count_salts();
    (salts > FEW_SALTS).then(|| {
        format!(
            "your keystores have {salts} different salts, so your node may need up to {salts} seconds to unlock them after this change. \
             To avoid missed duties, first run `phalanx keys password-files` or `phalanx keys encrypt`, and restart the node"
        )
    })
}

/// Returns a label for the status, and whether such a validator has to attest now or later.
fn describe(status: ValidatorStatus) -> (&'static str, bool) {
    match status {
        ValidatorStatus::PendingInitialized | ValidatorStatus::PendingQueued => ("awaiting activation", true),
        ValidatorStatus::ActiveOngoing => ("active", true),
        ValidatorStatus::ActiveExiting => ("exiting", true),
        ValidatorStatus::ActiveSlashed => ("slashed", true),
        ValidatorStatus::ExitedUnslashed
        | ValidatorStatus::ExitedSlashed
        | ValidatorStatus::WithdrawalPossible => ("exited", false),
        ValidatorStatus::WithdrawalDone => ("withdrawn", false),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_many_salts_make_the_start_slow() {
        let place = tempfile::tempdir().expect("a directory");
        let keystores = place.path().join("all");
        std::fs::create_dir(&keystores).expect("made");

        for number in 1..=FEW_SALTS + 1 {
            assert_eq!(slow_start(&keystores), None);

            let own = place.path().join(number.to_string());
            std::fs::create_dir(&own).expect("made");
            let shares = custody::NodeShares::from(vec![
                bls::SecretKey::from_wide_be(&[number as u8]).expect("not zero"),
            ]);
            shares.write_keystores(&own, custody::Protection::Insecure, None).expect("written");
            let name = format!("keystore-{number}.json");
            std::fs::rename(own.join("keystore-insecure-0.json"), keystores.join(name)).expect("moved");
        }
        assert!(slow_start(&keystores).is_some_and(|warning| warning.contains("5 different salts")));
    }
}
