//! The texts that describe each state of the key shares and its remedy. The status, the log and the alerts all show these texts.

use std::path::PathBuf;

use change::lifecycle::{Remedy, SharesState};
use cluster::utc_time;
use eth::{Epoch, Spec};
use qbft::PeerIndex;
use telemetry::status::{SharesNotice, Urgency};

use crate::changes::switch::unix_time;

const GIVE_UP: &str = "`phalanx slashing resume --no-new-shares`";

const RESTORE: &str = "stop it, move its directory away, and run `phalanx restore`";

const BE_REPLACED: &str = "Without a backup, the other operators run `phalanx suggest replace-operator` with this operator's number, and \
    send you an invitation for `phalanx up`.";

/// Says that this node has stopped signing, because its key shares do not match those of the named peers.
fn shares_mismatch_text(peers: &[String]) -> String {
    format!(
        "this node signs no attestation and no block, because it has met other key shares at {}",
        peers.join(" and ")
    )
}

/// What the texts depend on, apart from the state of the key shares.
pub(super) struct Surroundings<'a> {
    pub(super) spec: &'a Spec,
    pub(super) now: Epoch,
    /// The path to which the operator should copy another operator's new lock.
    pub(super) finished_lock: PathBuf,
    /// Whether the node was restored, and can open a parcel.
    pub(super) opens_parcels: bool,
    /// Why the node cannot switch to its next lock, and what to do about that.
    pub(super) next_lock_failure: Option<&'a str>,
    pub(super) operator_name: &'a dyn Fn(PeerIndex) -> String,
}

impl Surroundings<'_> {
    /// Returns the notice for the operator about this state of the key shares, or `None` if the shares are current.
    pub(super) fn notice(&self, state: &SharesState) -> Option<SharesNotice> {
        let cause = self.cause(state)?;
        let (urgency, remedy) = self.advice(state);
        Some(SharesNotice { cause, remedy, urgency })
    }

    /// Returns what happens next or what the operator has to do, and how urgent that is. The operator reads this text after the text from
    /// [`Self::cause`].
    fn advice(&self, state: &SharesState) -> (Urgency, String) {
        if matches!(state, SharesState::HandingOver(_))
            && let Some(failure) = self.next_lock_failure
        {
            return (Urgency::Alarm, format!("But {failure}."));
        }
        if matches!(state, SharesState::Removed(_)) {
            return (Urgency::None, "The node then puts them away, and stops for good.".to_owned());
        }
        let Some(remedy) = state.remedy(self.now) else {
            // The change is on schedule, so the operator has nothing to do.
            return (Urgency::None, "The node switches to the new key shares by itself.".to_owned());
        };
        let urgency = if remedy == Remedy::RunNewNode { Urgency::Reminder } else { Urgency::Alarm };
        (urgency, self.remedy_text(remedy))
    }

    /// Describes for the operator why the key shares expire or do not sign. Returns `None` if the shares are current.
    fn cause(&self, state: &SharesState) -> Option<String> {
        Some(match state {
            SharesState::Current => return None,
            SharesState::Promised(last) => {
                format!("the key ceremony has not made a new lock, and {}", self.expiry_text(*last))
            }
            SharesState::LacksLock(last) => {
                format!("this node lacks the new lock of the key ceremony, and {}", self.expiry_text(*last))
            }
            SharesState::PromisedElsewhere(last) | SharesState::HandingOver(last) => {
                format!("the cluster is changed, and {}", self.expiry_text(*last))
            }
            SharesState::Removed(last) => {
                format!("this operator leaves the cluster, and {}", self.expiry_text(*last))
            }
            SharesState::Behind(last) => {
                format!(
                    "the cluster has got new key shares that this node lacks, and {}",
                    self.expiry_text(*last)
                )
            }
            SharesState::Contradicted(peers) => {
                let names: Vec<String> = peers.iter().map(|peer| (self.operator_name)(*peer)).collect();
                shares_mismatch_text(&names)
            }
        })
    }

    /// Describes when the key shares expire, or that they have expired.
    fn expiry_text(&self, last: Epoch) -> String {
        if self.now > last {
            return format!("the key shares of this node have expired with epoch {last}");
        }
        let time = unix_time(self.spec, self.spec.first_slot(Epoch(last.0.saturating_add(1))));
        format!("the key shares of this node expire after epoch {last}, at {}", utc_time(time))
    }

    /// Returns the advice that ends a notice about the key shares. The advice may refer back to the text of [`Self::cause`].
    fn remedy_text(&self, remedy: Remedy) -> String {
        let finished_lock = self.finished_lock.display();
        // The `GIVE_UP` command keeps the old key shares. That is safe only if the cluster still uses those shares.
        let if_abandoned_before = format!(
            "There is one exception. If you have abandoned that change yourself, and the cluster still uses the old shares, run {GIVE_UP}."
        );
        match remedy {
            Remedy::SettleCeremony => format!(
                "Ask every operator of the ceremony to bring its node back. If another operator has the new lock, copy it to \
                 {finished_lock}. If no operator has it, all stop their nodes, run {GIVE_UP}, and start them again when all have."
            ),
            Remedy::CopyLock => format!(
                "Copy another operator's new cluster-lock.json to {finished_lock}. If this node cannot go on with that, {RESTORE} with \
                 your latest backup."
            ),
            Remedy::RunNewNode => format!(
                "After `phalanx edit`, run the node of the new cluster lock, and stop this one once its shares have expired. If the change \
                 has failed and no operator has a new lock, stop this node, run {GIVE_UP}, and start it again."
            ),
            Remedy::Restore if self.opens_parcels => format!(
                "Unless this node gets the new shares from a peer within minutes, {RESTORE} with a newer backup. \
                 {BE_REPLACED} {if_abandoned_before}"
            ),
            Remedy::Restore => format!(
                "Stop this node, move its directory away, and run `phalanx restore` with your latest backup: the node then fetches its new \
                 shares. {BE_REPLACED} If you were removed, stop the node for good. {if_abandoned_before}"
            ),
            Remedy::AskPeers => format!(
                "Ask there whether the cluster was changed. If it was, this node is outdated: run the node of the new lock instead, or \
                 {RESTORE} with your latest backup. {BE_REPLACED} If it was not, have the outdated nodes stopped, and then restart this one."
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use eth::{Fork, Genesis, Preset, Root, Version};

    use super::*;

    fn notice(state: &SharesState, now: u64, next_lock_failure: Option<&str>) -> Option<SharesNotice> {
        let genesis = Genesis {
            genesis_time: 0,
            genesis_validators_root: Root::ZERO,
            genesis_fork_version: Version([1; 4]),
        };
        let surroundings = Surroundings {
            spec: &Spec::local(Preset::Mainnet, genesis, 12_000, Fork::Fulu),
            now: Epoch(now),
            finished_lock: "next/finished-lock.json".into(),
            opens_parcels: false,
            next_lock_failure,
            operator_name: &|peer| format!("operator {peer}"),
        };
        surroundings.notice(state)
    }

    #[test]
    fn each_stop_names_its_deadline_and_its_own_way_out() {
        let last = Epoch(9);
        for (state, urgency, way_out) in [
            (
                SharesState::Promised(last),
                Urgency::Alarm,
                "all stop their nodes, run `phalanx slashing resume --no-new-shares`",
            ),
            (SharesState::LacksLock(last), Urgency::Alarm, "to next/finished-lock.json"),
            (SharesState::PromisedElsewhere(last), Urgency::Reminder, "run the node of the new cluster lock"),
            (SharesState::HandingOver(last), Urgency::None, "by itself"),
            (SharesState::Removed(last), Urgency::None, "stops for good"),
            (SharesState::Behind(last), Urgency::Alarm, "`phalanx restore`"),
        ] {
            let ahead = notice(&state, 5, None).expect("the shares end");
            assert!(ahead.cause.ends_with("expire after epoch 9, at 1970-01-01 01:04:00 UTC"), "{ahead:?}");
            assert!(ahead.urgency == urgency && ahead.remedy.contains(way_out), "{ahead:?}");
            let past = notice(&state, 10, None).expect("the shares have ended");
            assert!(
                past.cause.ends_with("have expired with epoch 9") && past.remedy == ahead.remedy,
                "{past:?}"
            );
        }
        assert_eq!(notice(&SharesState::Current, 5, None), None);
        let stopped = notice(&SharesState::Contradicted(vec![PeerIndex(1), PeerIndex(2)]), 5, None);
        assert!(stopped.is_some_and(|notice| notice.cause.ends_with("at operator 1 and operator 2")));
        let damaged = notice(&SharesState::HandingOver(last), 5, Some("the lock is damaged"));
        assert_eq!(damaged.map(|notice| notice.urgency), Some(Urgency::Alarm));
    }
}
