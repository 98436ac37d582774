//! Messages for the operator about key shares that are expiring or have been replaced, with advice on what to do. The status, the log and
//! the alerts all use these messages.

use cluster::utc_time;
use eth::Epoch;
use qbft::PeerIndex;
use reconfiguration::lifecycle::{Fix, SharesState};

use crate::words::{Advice, listed};

/// How many seconds a node restored from a backup may spend fetching its current key shares from peers, before the operator is told to step
/// in. The node needs to fetch them if the cluster has reshared since the backup.
const FETCH_TIMEOUT_S: u64 = 300;

const GIVE_UP: &str = "`phalanx slashing resume --no-new-shares`";

const RESTORE: &str = "stop this node, move its data directory aside, and run `phalanx restore`";

const BE_REPLACED: &str =
    "If you have no such backup, ask the other operators to run `phalanx suggest replace-operator` for you";

/// Whether this node's key shares are current or affected by a cluster change. Also holds the details needed to tell the operator what to
/// do, such as when the shares expire.
#[derive(Clone, Debug, Default)]
pub struct SharesFacts {
    pub state: SharesState,
    /// When this node's key shares expire, in Unix seconds. A cluster change that replaces the shares sets a last epoch in which the old
    /// ones may sign. This is the end of that epoch.
    pub end_s: u64,
    /// The path on this node where the operator can supply the new cluster lock by hand. If a key ceremony finishes but this node misses
    /// the new lock, the operator has to copy a peer's lock to this path.
    pub finished_lock: String,
    /// For how many seconds a node restored from a backup has been trying to fetch its current key shares from peers, which store an
    /// encrypted copy. It needs them if the cluster has reshared since the backup. It starts trying at startup, so this equals its uptime.
    ///
    /// `None` if the node was not restored, or if its backup lacks the secret that decrypts the copy.
    pub fetching_for_s: Option<u64>,
    /// True if the cluster appears to have newer key shares than this node (`state` is `Behind`), and this operator has ever cancelled a
    /// key ceremony.
    ///
    /// The newer shares might then come from a cancelled ceremony, in which case the cluster may never use them. So the message to the
    /// operator also explains how to keep signing with the old shares.
    pub has_abandoned: bool,
    /// Set if the node failed to start with the new cluster lock that a cluster change produced.
    pub next_lock_failure: Option<NextLockFailure>,
}

#[derive(Clone, Debug)]
pub struct NextLockFailure {
    /// Why the node could not read or verify the new cluster lock that it should switch to after a cluster change.
    pub error: String,
    /// The directory of the cluster lock that the node failed to switch to after a cluster change.
    pub directory: String,
}

impl NextLockFailure {
    /// Returns a message saying that the node could not start with the new cluster lock, and advising the operator to copy that file from
    /// another operator.
    pub fn advice(&self) -> Advice {
        let NextLockFailure { error, directory } = self;
        Advice::new(
            format!(
                "this node has not switched to the new cluster lock, because it failed to start with it: {error}"
            ),
            format!(
                "copy another operator's new cluster-lock.json into {directory}; the node will then continue automatically"
            ),
        )
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SharesMessage {
    /// The message text: why this node's key shares are expiring or outdated, such as a resharing, and what the operator should do. If the
    /// shares have a last epoch in which they may sign, the text names it.
    pub advice: Advice,
    /// How urgently the operator must act on this message.
    ///
    /// While the key shares can still sign, the urgency sets the severity of the warning in the node's status. Once they cannot, the status
    /// shows the node as not ready, whatever the urgency.
    pub urgency: Urgency,
}

/// How urgently the operator must act on a [`SharesMessage`], which explains that the node's key shares are expiring or outdated. The node
/// stops signing once they expire.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Urgency {
    /// The node needs no action from the operator.
    None,
    /// A cluster change has set a last epoch for this node's key shares, and the node will stop signing after it. The operator probably
    /// planned this, but has to start a node with the new cluster lock.
    Reminder,
    /// Unless the operator acts, the node will stop signing when its key shares expire. For example, the node may lack the new cluster
    /// lock. The node may also have stopped already, for example because too many peers use different key shares.
    Alarm,
}

impl SharesFacts {
    /// Whether the node was restored from a backup of older key shares, and is getting the new ones from a peer.
    pub fn is_fetching(&self) -> bool {
        let is_outdated = matches!(self.state, SharesState::Behind(_) | SharesState::Contradicted(_));
        is_outdated && self.fetching_for_s.is_some_and(|seconds| seconds < FETCH_TIMEOUT_S)
    }

    /// Whether a node restored from a backup has fetched its current key shares from a peer, and is about to restart with them. A restored
    /// node needs to fetch them if the cluster has reshared since the backup.
    pub(crate) fn has_just_fetched(&self) -> bool {
        let can_switch =
            matches!(self.state, SharesState::HandingOver(_)) && self.next_lock_failure.is_none();
        can_switch && self.fetching_for_s.is_some_and(|seconds| seconds < FETCH_TIMEOUT_S)
    }

    /// Returns a message that tells the operator why this node's key shares are expiring or outdated, and what to do. Returns `None` if no
    /// cluster change affects them.
    pub fn message(&self, now: Epoch, name: impl Fn(PeerIndex) -> String) -> Option<SharesMessage> {
        let mut cause = self.cause(now, name)?;
        let (urgency, step) = match (&self.state, &self.next_lock_failure, self.state.fix(now)) {
            _ if self.is_fetching() => (
                Urgency::None,
                "wait a few minutes: the node is fetching its new key shares from a peer".to_owned(),
            ),
            (SharesState::HandingOver(_), Some(failure), _) => {
                let failure = failure.advice();
                cause.push_str(&format!(". However, {}", failure.cause));
                (Urgency::Alarm, failure.step.to_string())
            }
            (SharesState::Removed(_), ..) => (
                Urgency::None,
                "the node will then retire its key shares and shut down permanently".to_owned(),
            ),
            (_, _, None) => {
                (Urgency::None, "the node will switch to the new key shares automatically".to_owned())
            }
            (_, _, Some(Fix::RunNewNode)) => (Urgency::Reminder, self.step(Fix::RunNewNode)),
            (_, _, Some(fix)) => (Urgency::Alarm, self.step(fix)),
        };
        Some(SharesMessage { advice: Advice::new(cause, step), urgency })
    }

    fn cause(&self, now: Epoch, name: impl Fn(PeerIndex) -> String) -> Option<String> {
        let (event, last) = match &self.state {
            SharesState::Current => return None,
            SharesState::Contradicted(peers) => {
                let names = listed(peers.iter().copied().map(name));
                return Some(format!(
                    "this node has stopped signing attestations and blocks, because it found different key shares in use by {names}"
                ));
            }
            SharesState::Promised(last) => ("the key ceremony did not produce a new cluster lock", last),
            SharesState::LacksLock(last) => {
                ("this node did not receive the new cluster lock from the key ceremony", last)
            }
            SharesState::PromisedElsewhere(last) | SharesState::HandingOver(last) => {
                ("the cluster is being changed", last)
            }
            SharesState::Removed(last) => ("you are leaving the cluster", last),
            SharesState::Behind(last) => {
                ("the cluster has new key shares that this node does not have", last)
            }
        };
        if now > *last {
            return Some(format!("{event}, and this node's key shares expired after epoch {last}"));
        }
        Some(format!(
            "{event}, and this node's key shares will expire after epoch {last}, at {}",
            utc_time(self.end_s)
        ))
    }

    /// Returns the text that tells the operator how to carry out `fix`, the solution for expiring or outdated key shares.
    ///
    /// Some texts include `phalanx slashing resume --no-new-shares` (`GIVE_UP`), which abandons the new key shares from a resharing and
    /// resumes signing with the old ones. That is safe only while the cluster still uses the old shares. So it is advised only if the
    /// resharing failed or was cancelled.
    fn step(&self, fix: Fix) -> String {
        let finished_lock = &self.finished_lock;
        let backup = if self.fetching_for_s.is_some() { "a newer backup" } else { "your latest backup" };
        match fix {
            Fix::SettleCeremony => format!(
                "ask every operator in the key ceremony to bring their node back online. If another operator has the new cluster lock, \
                 copy it to {finished_lock}. If nobody has it, everyone must stop their node and run {GIVE_UP}. Restart the nodes only \
                 after everyone has done so"
            ),
            Fix::CopyLock => format!(
                "copy another operator's new cluster-lock.json to {finished_lock}. If that does not help, {RESTORE} with {backup}"
            ),
            Fix::RunNewNode => "after `phalanx edit`, start a node with the new cluster lock, and stop this one once its key shares have expired. If \
                 that command failed, follow the advice it printed"
                .to_owned(),
            Fix::Restore if self.has_abandoned => format!(
                "if you cancelled that change yourself and the cluster still uses the old key shares, run {GIVE_UP}. Otherwise \
                 {RESTORE} with {backup}"
            ),
            Fix::Restore => format!("unless you were removed, {RESTORE} with {backup}. {BE_REPLACED}"),
            Fix::ContactOperators => format!(
                "ask them whether the cluster has changed. If it has, {RESTORE} with {backup}. {BE_REPLACED}. If it has not, ask them \
                 to stop the outdated nodes, then restart this one"
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LAST: Epoch = Epoch(9);

    fn facts(state: SharesState) -> SharesFacts {
        SharesFacts {
            state,
            end_s: 3_840,
            finished_lock: "next/finished-lock.json".into(),
            ..SharesFacts::default()
        }
    }

    fn message(facts: &SharesFacts, now: u64) -> SharesMessage {
        facts.message(Epoch(now), |peer| format!("operator {peer}")).expect("the shares are not current")
    }

    #[test]
    fn each_stop_names_its_deadline_and_its_own_way_out() {
        for (state, urgency, way_out) in [
            (
                SharesState::Promised(LAST),
                Urgency::Alarm,
                "everyone must stop their node and run `phalanx slashing resume --no-new-shares`",
            ),
            (SharesState::LacksLock(LAST), Urgency::Alarm, "to next/finished-lock.json"),
            (
                SharesState::PromisedElsewhere(LAST),
                Urgency::Reminder,
                "start a node with the new cluster lock",
            ),
            (SharesState::HandingOver(LAST), Urgency::None, "automatically"),
            (SharesState::Removed(LAST), Urgency::None, "shut down permanently"),
            (SharesState::Behind(LAST), Urgency::Alarm, "`phalanx restore`"),
        ] {
            let facts = facts(state);
            let ahead = message(&facts, 5);
            assert!(
                ahead.advice.cause.ends_with("expire after epoch 9, at 1970-01-01 01:04:00 UTC"),
                "{ahead:?}"
            );
            assert!(ahead.urgency == urgency && ahead.advice.step.to_string().contains(way_out), "{ahead:?}");
            let past = message(&facts, 10).advice;
            assert!(
                past.cause.ends_with("expired after epoch 9") && past.step == ahead.advice.step,
                "{past:?}"
            );
        }
        assert_eq!(facts(SharesState::Current).message(Epoch(5), |_| String::new()), None);
        let stopped = message(&facts(SharesState::Contradicted(vec![PeerIndex(1), PeerIndex(2)])), 5);
        assert!(stopped.advice.cause.ends_with("by operator 1 and operator 2"));
        let mut damaged = facts(SharesState::HandingOver(LAST));
        damaged.next_lock_failure =
            Some(NextLockFailure { error: "it is cut".into(), directory: "next".into() });
        assert_eq!(message(&damaged, 5).urgency, Urgency::Alarm);
    }

    #[test]
    fn a_restored_node_gets_five_minutes_to_fetch_its_new_key_shares() {
        for state in [SharesState::Behind(LAST), SharesState::Contradicted(vec![PeerIndex(1)])] {
            let after =
                |seconds| message(&SharesFacts { fetching_for_s: Some(seconds), ..facts(state.clone()) }, 20);
            assert!(
                after(5).urgency == Urgency::None && !after(5).advice.step.to_string().contains("phalanx")
            );
            assert!(
                after(300).urgency == Urgency::Alarm
                    && after(300).advice.step.to_string().contains("a newer backup")
            );
        }
    }

    #[test]
    fn only_an_operator_who_has_abandoned_a_change_is_shown_how_to_keep_ended_key_shares() {
        for has_abandoned in [false, true] {
            let reported = message(&SharesFacts { has_abandoned, ..facts(SharesState::Behind(LAST)) }, 20);
            assert_eq!(reported.advice.step.to_string().contains("--no-new-shares"), has_abandoned);
        }
    }
}
