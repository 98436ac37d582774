//! Tracks the beacon node requests for an epoch's duties until all have succeeded. Each kind of duty, such as attester or proposer, is
//! tracked separately. So one slow request does not hold up the other kinds, and no request is repeated while it is in flight.

use std::collections::BTreeMap;

use beacon::api::Dependent;
use duty::DutyKind;
use eth::{AttesterDuty, Epoch, ProposerDuty, PtcDuty, Root, Slot, SyncDuty};

#[derive(Clone)]
pub(super) enum DutiesResponse {
    Attesters(Dependent<Vec<AttesterDuty>>),
    Proposers(Dependent<Vec<ProposerDuty>>),
    SyncMembers(Vec<SyncDuty>),
    PayloadCommittee(Vec<PtcDuty>),
}

impl DutiesResponse {
    pub(super) fn is_empty(&self) -> bool {
        match self {
            DutiesResponse::Attesters(attesters) => attesters.data.is_empty(),
            DutiesResponse::Proposers(proposers) => proposers.data.is_empty(),
            DutiesResponse::SyncMembers(members) => members.is_empty(),
            DutiesResponse::PayloadCommittee(members) => members.is_empty(),
        }
    }
}

enum Request {
    Running,
    Failed,
    /// The request for one kind of duty succeeded. Holds the slot in which the response arrived, and the response.
    Responded(Slot, DutiesResponse),
}

struct OpenEpoch {
    /// Identifies the current attempt to fetch the epoch's duties, to tell it from an earlier attempt that a reorg has made obsolete.
    attempt: u64,
    /// The dependent root of the epoch's attester duties, taken from the head when the current fetch started. `None` if the head did not
    /// provide it.
    dependent_root: Option<Root>,
    first_requested_in: Slot,
    last_requested_in: Slot,
    requests: BTreeMap<DutyKind, Request>,
}

/// The epochs whose duties are still being fetched from the beacon nodes, with the state of the request for each kind of duty.
#[derive(Default)]
pub(super) struct OpenEpochs {
    epochs: BTreeMap<Epoch, OpenEpoch>,
    attempts: u64,
}

/// The requests for one epoch's duties, one per kind of duty, that an async task is to send. The task passes this back with the results, so
/// that results from an outdated fetch can be ignored.
pub(super) struct DutyRequests {
    pub(super) epoch: Epoch,
    pub(super) kinds: Vec<DutyKind>,
    /// Whether the epoch's duties were already requested in this slot.
    pub(super) is_repeated: bool,
    attempt: u64,
}

/// The duties responses received for an epoch so far, and the kinds of duty that are still unknown.
pub(super) struct KnownDuties {
    pub(super) responses: Vec<DutiesResponse>,
    pub(super) unknown: Vec<DutyKind>,
}

impl OpenEpochs {
    /// Returns which of `kinds` of duty to fetch from the beacon nodes now for `epoch`, and marks those requests as in flight. Skips a kind
    /// whose request is already in flight, or got a response in `slot`.
    ///
    /// If `dependent_root` has changed, a reorg has made the epoch's earlier requests obsolete. No kind is skipped in that case.
    pub(super) fn begin(
        &mut self,
        epoch: Epoch,
        kinds: &[DutyKind],
        slot: Slot,
        dependent_root: Option<Root>,
    ) -> DutyRequests {
        self.epochs.retain(|open, _| open.0.saturating_add(2) >= epoch.0);
        let is_reorganised = |open: &OpenEpoch| match (open.dependent_root, dependent_root) {
            (Some(before), Some(now)) => before != now,
            _ => false,
        };
        if self.epochs.get(&epoch).is_some_and(is_reorganised) {
            self.epochs.remove(&epoch);
        }
        let is_repeated = self.epochs.get(&epoch).is_some_and(|open| open.last_requested_in == slot);
        self.attempts += 1;
        let open = self.epochs.entry(epoch).or_insert(OpenEpoch {
            attempt: self.attempts,
            dependent_root,
            first_requested_in: slot,
            last_requested_in: slot,
            requests: BTreeMap::new(),
        });
        open.dependent_root = open.dependent_root.or(dependent_root);
        open.last_requested_in = slot;
        let is_due = |kind: &DutyKind| match open.requests.get(kind) {
            None | Some(Request::Failed) => true,
            Some(Request::Running) => false,
            Some(Request::Responded(responded_in, _)) => *responded_in < slot,
        };
        let kinds: Vec<DutyKind> = kinds.iter().copied().filter(is_due).collect();
        open.requests.extend(kinds.iter().map(|kind| (*kind, Request::Running)));
        DutyRequests { epoch, kinds, is_repeated, attempt: open.attempt }
    }

    /// Records the results of completed requests, and returns the epoch's duties known so far. Returns `None` if a reorg has made the
    /// requests obsolete.
    pub(super) fn end(
        &mut self,
        begun: &DutyRequests,
        ends: Vec<(DutyKind, Option<DutiesResponse>)>,
        slot: Slot,
    ) -> Option<KnownDuties> {
        let open = self.epochs.get_mut(&begun.epoch).filter(|open| open.attempt == begun.attempt)?;
        for (kind, response) in ends {
            let request = response.map_or(Request::Failed, |response| Request::Responded(slot, response));
            open.requests.insert(kind, request);
        }
        let mut reported = KnownDuties { responses: Vec::new(), unknown: Vec::new() };
        for (kind, request) in &open.requests {
            match request {
                Request::Responded(_, response) => reported.responses.push(response.clone()),
                Request::Running | Request::Failed => reported.unknown.push(*kind),
            }
        }
        if reported.unknown.is_empty() {
            self.epochs.remove(&begun.epoch);
        }
        Some(reported)
    }

    /// Returns the slot in which the epoch's duties were first requested, if some of them have still not been fetched.
    pub(super) fn lacking_since(&self, epoch: Epoch) -> Option<Slot> {
        self.epochs.get(&epoch).map(|open| open.first_requested_in)
    }
}

#[cfg(test)]
mod tests {
    use DutyKind::{Attester, Proposer, SyncMessage};

    use super::*;

    const EPOCH: Epoch = Epoch(3);
    const KINDS: [DutyKind; 3] = [Proposer, Attester, SyncMessage];

    fn responded(kind: DutyKind) -> (DutyKind, Option<DutiesResponse>) {
        (kind, Some(DutiesResponse::SyncMembers(Vec::new())))
    }

    #[test]
    fn a_retry_requests_only_what_has_failed_and_the_next_slot_all_that_does_not_run() {
        let mut open = OpenEpochs::default();
        let first = open.begin(EPOCH, &KINDS, Slot(24), None);
        assert_eq!((first.kinds.as_slice(), first.is_repeated), (&KINDS[..], false));
        let reported =
            open.end(&first, vec![(Proposer, None), responded(SyncMessage)], Slot(24)).expect("current");
        assert_eq!((reported.responses.len(), reported.unknown.len()), (1, 2));

        let second = open.begin(EPOCH, &KINDS, Slot(24), None);
        assert_eq!((second.kinds.as_slice(), second.is_repeated), (&[Proposer][..], true));
        open.end(&second, vec![responded(Proposer)], Slot(24));

        let third = open.begin(EPOCH, &KINDS, Slot(25), None);
        assert_eq!(third.kinds, [Proposer, SyncMessage]);
        open.end(&third, vec![responded(Proposer), responded(SyncMessage)], Slot(25));
        assert_eq!(open.lacking_since(EPOCH), Some(Slot(24)));
        let reported = open.end(&first, vec![responded(Attester)], Slot(25)).expect("current");
        assert_eq!(
            (reported.responses.len(), reported.unknown, open.lacking_since(EPOCH)),
            (3, Vec::new(), None)
        );
    }

    #[test]
    fn a_reorganisation_outdates_the_running_requests() {
        let mut open = OpenEpochs::default();
        let before = open.begin(EPOCH, &KINDS, Slot(24), Some(Root([1; 32])));
        let after = open.begin(EPOCH, &KINDS, Slot(24), Some(Root([2; 32])));
        assert_eq!(after.kinds, KINDS);
        assert!(open.end(&before, vec![responded(Attester)], Slot(24)).is_none());
        assert!(open.end(&after, vec![responded(Attester)], Slot(24)).is_some());
    }
}
