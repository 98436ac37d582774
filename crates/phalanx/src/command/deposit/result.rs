//! The result of `phalanx deposit check --json`.

use std::path::{Path, PathBuf};

use cluster::funding::{Advice, Blocker};
use cluster::{GroupKey, Lock, OperatorName};
use serde::Serialize;

use super::advice;
use super::lido::Split;

/// What to do about the deposits. Only `Deposit` and `UploadToLido` allow a payment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum Outcome {
    Deposit,
    UploadToLido,
    AllPaid,
    BackupsFirst,
    #[default]
    ChangeInProgress,
    TooFewNodes,
    BeaconNodesNotSynced,
    BeaconNodesDisagree,
    QueueUnknown,
    ForeignCredentials,
    NoDepositData,
    /// The unfunded validators withdraw to a Lido vault, but Lido would not fund them.
    Unfundable,
}

#[derive(Debug, Default, Serialize)]
pub(super) struct Checked {
    outcome: Outcome,
    /// The files to send, once each and in this order.
    files: Vec<DepositFile>,
    validators: Vec<GroupKey>,
    top_ups: Vec<TopUp>,
    lido_file: Option<PathBuf>,
    queued: usize,
    without_backup: Vec<usize>,
}

#[derive(Debug, Serialize)]
struct DepositFile {
    path: PathBuf,
    /// The amount per validator.
    amount_gwei: u64,
}

#[derive(Debug, Serialize)]
struct TopUp {
    validator: GroupKey,
    amount_gwei: u64,
    /// If false, the top-up has to wait until the first deposit has left the queue.
    is_on_chain: bool,
}

impl Checked {
    pub(super) fn change_in_progress() -> Checked {
        Checked { outcome: Outcome::ChangeInProgress, ..Checked::default() }
    }

    pub(super) fn backups_first(lacking: &[OperatorName]) -> Checked {
        let without_backup = lacking.iter().map(OperatorName::position).collect();
        Checked { outcome: Outcome::BackupsFirst, without_backup, ..Checked::default() }
    }

    pub(super) fn blocked(blocker: &Blocker) -> Checked {
        let outcome = match blocker {
            Blocker::ForeignCredentials(_) => Outcome::ForeignCredentials,
            Blocker::NoFreshHead => Outcome::BeaconNodesNotSynced,
            Blocker::Disagreement => Outcome::BeaconNodesDisagree,
            Blocker::UnknownQueue => Outcome::QueueUnknown,
            Blocker::TooFewNodes => Outcome::TooFewNodes,
            Blocker::Amounts(_) | Blocker::NoDeposit(_) => Outcome::NoDepositData,
        };
        Checked { outcome, ..Checked::default() }
    }

    /// Names the same files as the text does. `data` is the node's directory.
    pub(super) fn advised(advice: &Advice, lock: &Lock, data: &Path) -> anyhow::Result<Checked> {
        let split = Split::of(advice, lock);
        let lido_file = advice::provide_lido_file(&split, lock, data)?;
        let outcome = match &lido_file {
            _ if !advice.needs_payment() => Outcome::AllPaid,
            _ if split.own.needs_payment() => Outcome::Deposit,
            Some(_) => Outcome::UploadToLido,
            None if split.to_upload > 0 => Outcome::NoDepositData,
            None => Outcome::Unfundable,
        };

        let mut files = Vec::new();
        if !split.own.unpaid.is_empty() {
            let place = advice::provide_own_files(&split.own, lock, data)?;
            let file = |gwei: &u64| DepositFile {
                path: place.join(cluster::deposit_file_name(*gwei)),
                amount_gwei: *gwei,
            };
            files.extend(split.own.amounts.iter().map(file));
        }

        let top_ups = split.own.top_ups.iter();
        Ok(Checked {
            outcome,
            files,
            top_ups: top_ups
                .map(|it| TopUp { validator: it.key, amount_gwei: it.missing, is_on_chain: it.is_registered })
                .collect(),
            validators: split.own.unpaid,
            lido_file,
            queued: advice.queued,
            without_backup: Vec::new(),
        })
    }
}
