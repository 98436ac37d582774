//! Everything that can keep a running node from signing, and the rules that combine it. The engine asks here at its gate, and so do the
//! simulated lives, which have no engine.

mod holds;

use std::collections::{BTreeMap, BTreeSet};

use cluster::GroupKey;
use eth::{Epoch, Slot};
use qbft::{PeerIndex, Time};
use slashing::{Item, Rejection, Signable};

pub use self::holds::{Holds, Unchecked};
use crate::brake::Brake;
use crate::doppelganger::{DoppelgangerCheck, is_sign_of_life};
use crate::gap::GapCheck;
use crate::own_messages::OwnMessages;
use crate::rollback::trust::{ClusterSize, Trust, TrustReason};
use crate::rollback::{InstanceId, RollbackCheck};
use crate::search::SearchProgress;
use crate::window::Window;
use crate::{Duty, DutyKind, Evidence, GapWait, Reason, StartState};

/// The process that is guarded, and its cluster.
#[derive(Clone, Debug)]
pub struct Guarded {
    pub me: PeerIndex,
    pub peers: usize,
    pub validators: BTreeSet<GroupKey>,
    /// Tells this process from another one with the same identity key.
    pub nonce: [u8; 16],
}

/// The brake, and the rollback, doppelganger, restore and gap checks.
pub struct Guards {
    pub brake: Brake,
    /// Includes the wait of a restored node.
    pub doppelganger: Option<DoppelgangerCheck>,
    /// Whether f + 1 peers announce key shares that this node does not know, so that a resharing may have replaced its own.
    pub are_shares_contradicted: bool,
    pub(crate) rollback: RollbackCheck,
    pub(crate) gap: Option<GapCheck>,

    /// The slot in which validators last passed the doppelganger check, and the reason for the duties that it had blocked until then.
    pub(crate) doppelganger_ended: Option<(Slot, Reason)>,
    pub(crate) unchecked: Unchecked,
    /// Whether the gap check held back the current epoch's duties at the last step.
    pub(crate) is_gap_waiting: bool,
    /// The latest epoch that the gap check has counted as one without attesters.
    pub(crate) rested_in: Option<Epoch>,
    /// The gap check's wait, as last reported.
    pub(crate) gap_wait: Option<GapWait>,
    /// Whether a request for a permit has been put off, and must be repeated when signing resumes.
    pub(crate) has_withheld: bool,

    pub(crate) search: SearchProgress,
    /// For each peer, the latest slot for which one of its partial signatures was verified for these checks.
    pub(crate) sampled: BTreeMap<PeerIndex, Slot>,
    pub(crate) own_messages: OwnMessages,
    /// Each has its validator's key if that is still under the doppelganger check.
    pub(crate) verifying: BTreeMap<Evidence, Option<GroupKey>>,
    /// The peers that have been reported as running twice.
    pub(crate) duplicated_peers: BTreeSet<PeerIndex>,
}

/// Whether the ledger may be asked for a permit.
pub(crate) enum Verdict {
    /// It may, but not for these validators, which have not passed the doppelganger check.
    Open(Vec<(GroupKey, Rejection)>),
    /// The request is repeated when the reason may have ended.
    Wait(Reason),
    /// The doppelganger check of all validators will outlast the duty.
    Closed(Vec<(GroupKey, Rejection)>),
}

impl Guards {
    pub fn new(node: &Guarded, start: &StartState, window: &Window, now: Time) -> Guards {
        let is_before_genesis = now < window.slot_start(Slot(0));
        let last_attested = start.last_attested.or(is_before_genesis.then_some(Epoch(0)));

        Guards {
            brake: Brake::new(node.peers),
            doppelganger: start.doppelganger_check(node.validators.iter().copied(), now, window),
            are_shares_contradicted: false,
            rollback: begin_rollback_check(node, start, window, now),
            gap: start.checks_gaps.then(|| {
                // An epoch that a wrong clock has dated ahead must not hide a gap.
                let watched =
                    start.watched.filter(|epoch| *epoch <= window.spec().epoch_of(window.slot_at(now)));
                GapCheck::new(last_attested, qbft::faults(node.peers))
                    .with_resting(window.spec().fork_epoch(eth::Fork::Izar), watched)
            }),
            doppelganger_ended: None,
            unchecked: Unchecked::default(),
            is_gap_waiting: false,
            rested_in: None,
            gap_wait: None,
            has_withheld: false,
            search: SearchProgress::default(),
            sampled: BTreeMap::new(),
            own_messages: OwnMessages::default(),
            verifying: BTreeMap::new(),
            duplicated_peers: BTreeSet::new(),
        }
    }

    /// Returns why the node signs no attestation and no block, even if the ledger has permitted it already.
    pub(crate) fn halt_reason(&self) -> Option<Reason> {
        if self.brake.is_engaged() {
            return Some(Reason::Brake);
        }
        self.are_shares_contradicted.then_some(Reason::SharesExpired)
    }

    /// Returns why the node signs for none of its validators, for a cause that does not depend on the ledger's records.
    pub fn stops_all(&self) -> Option<Reason> {
        let restore_wait = self.doppelganger.as_ref().filter(|check| check.is_restored());
        self.halt_reason().or(restore_wait.map(DoppelgangerCheck::reason))
    }

    /// Whether the node was restored from a backup, and does not know yet that its key shares are current.
    pub fn waits_after_restore(&self) -> bool {
        self.doppelganger.as_ref().is_some_and(DoppelgangerCheck::is_restored)
    }

    /// Returns the doppelganger check, if it keeps this node from signing for the validator.
    pub fn check_holding(&self, key: &GroupKey) -> Option<&DoppelgangerCheck> {
        self.doppelganger.as_ref().filter(|check| check.holds(key))
    }

    /// Whether a permitted signature may still leave. Meanwhile the node may have halted, or learned that another process has signed for the
    /// same epoch or slot.
    pub(crate) fn may_send(&self, key: &GroupKey, what: Signable) -> bool {
        self.halt_reason().is_none() && !self.rollback.conflicts_with_other_process(key, what)
    }

    /// Returns why the node must not sign this kind of message for the validator, although it is not slashable.
    ///
    /// Beacon nodes may count aggregates, sync committee duties and payload attestations as activity, which would keep a doppelganger check
    /// from ending. So they wait during this node's check, and during the brake, when a restored peer depends on a quiet chain. Sync
    /// committee messages also wait with the gap check for falling balances, which their rewards would hide.
    pub fn holds_back(&self, kind: DutyKind, key: &GroupKey) -> Option<Reason> {
        if !is_sign_of_life(kind) {
            return None;
        }
        if self.brake.is_engaged() {
            return Some(Reason::Brake);
        }

        let hides_penalties = kind == DutyKind::SyncMessage && self.awaits_balances();
        let in_check = self.check_holding(key).map(DoppelgangerCheck::reason);
        in_check.or(hides_penalties.then_some(Reason::BlocksUnsearched))
    }

    fn awaits_balances(&self) -> bool {
        self.gap_wait == Some(GapWait::Unsearched)
            && self.gap.as_ref().is_some_and(|gap| !gap.is_search_served())
    }

    /// Applies the rollback and doppelganger checks to a decided duty, and removes the unchecked validators from `items`.
    pub(crate) fn screen(&mut self, items: &mut Vec<Item>) -> Verdict {
        if let Err(reason) = self.rollback.check_signing(items) {
            return self.withhold(reason);
        }
        let Some(check) = &self.doppelganger else { return Verdict::Open(Vec::new()) };

        let held = items.extract_if(.., |item| check.holds(&item.key));
        let unchecked = held.map(|item| (item.key, check.rejection(&item.key))).collect();
        if !items.is_empty() {
            Verdict::Open(unchecked)
        } else if check.may_end_soon() {
            self.withhold(check.reason())
        } else {
            Verdict::Closed(unchecked)
        }
    }

    /// Returns why the gap check holds back a decided duty in the slot `now`, and records that it does.
    pub(crate) fn wait_for_gap_check(&mut self, duty: Duty, now: Slot, window: &Window) -> Option<GapWait> {
        let (gap, spec) = (self.gap.as_mut()?, window.spec());
        let wait = gap.wait(spec.epoch_of(duty.slot), spec.epoch_of(now), self.search.is_current(now));
        let Some(wait) = wait else {
            self.own_messages.note_released(duty);
            return None;
        };

        if wait == GapWait::Unsearched {
            gap.note_unsearched(spec.epoch_of(now));
        }
        if self.own_messages.note_withheld(duty) {
            self.search.hurry(now);
        }
        Some(wait)
    }

    pub(crate) fn withhold(&mut self, reason: Reason) -> Verdict {
        self.has_withheld = true;
        Verdict::Wait(reason)
    }
}

fn begin_rollback_check(node: &Guarded, start: &StartState, window: &Window, now: Time) -> RollbackCheck {
    let others = node.peers.saturating_sub(1);
    let size = ClusterSize { others, faults: qbft::faults(node.peers) };
    let reason = if now < window.slot_start(Slot(0)) {
        Some(TrustReason::BeforeGenesis)
    } else if others == 0 {
        Some(TrustReason::Alone)
    } else if start.trusts_ledger {
        Some(TrustReason::Operator)
    } else {
        None
    };
    let id = InstanceId { began: now, nonce: node.nonce };
    let mut check = RollbackCheck::new(id, Trust::new(size, now, reason), node.peers, window);

    if let Some(mut memory) = start.peer_memory.clone() {
        let is_other_peer = |peer: &PeerIndex| *peer != node.me && usize::from(peer.0) < node.peers;
        memory.seen.retain(|peer, _| is_other_peer(peer));
        memory.linked.retain(|peer, _| is_other_peer(peer));
        for seen in memory.seen.values_mut() {
            seen.retain(|key, _| node.validators.contains(key));
        }
        check.restore_memory(memory, window.slot_ns());
    }
    check
}
