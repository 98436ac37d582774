//! When an endpoint is sent which subscriptions.

use super::*;
use crate::chain::tests::local_spec;

const DUTY_SLOT: Slot = Slot(14);

/// One endpoint in slot 9, when validators 1 and 2 attest in slot 14 and validator 3 is in the sync committee.
struct Endpoint {
    wanted: Wanted,
    sent: Sent,
    spec: Spec,
}

fn duty(validator: u64, slot: Slot) -> AttesterDuty {
    AttesterDuty { validator_index: ValidatorIndex(validator), slot, ..AttesterDuty::default() }
}

fn member(validator: u64) -> SyncDuty {
    SyncDuty { validator_index: ValidatorIndex(validator), ..SyncDuty::default() }
}

fn rejection(code: u16) -> Result<(), Problem> {
    Err(Problem::Status { code, message: String::new(), failures: Vec::new(), retry_after: None })
}

impl Endpoint {
    fn new() -> Endpoint {
        let (spec, mut wanted) = (local_spec(eth::Fork::Fulu), Wanted::default());
        wanted.set_attesters(Epoch(1), &[duty(1, DUTY_SLOT), duty(2, DUTY_SLOT)], &spec);
        wanted.set_sync_members(Epoch(8), [member(3)].into_iter());
        Endpoint { wanted, sent: Sent { slot: Slot(9), ..Sent::default() }, spec }
    }

    fn subscribed() -> Endpoint {
        let mut endpoint = Endpoint::new();
        assert_eq!(endpoint.responses(Ok(())), [vec![1, 2], vec![3]]);
        endpoint
    }

    /// Sends the requests that are due, each of which gets `response`. Returns the validators in each request.
    fn responses(&mut self, response: Result<(), Problem>) -> Vec<Vec<u64>> {
        let mut requests = Vec::new();
        for (batch, subscriptions) in self.sent.due(&self.wanted, &self.spec) {
            requests.push(subscriptions.iter().map(|each| each.validator().0).collect());
            self.sent.on_response(batch, subscriptions, &response);
        }
        requests
    }

    fn in_slot(&mut self, slot: u64) -> Vec<Vec<u64>> {
        self.sent.renew(&self.wanted, Slot(slot), &self.spec);
        self.wanted.drop_past(Slot(slot), &self.spec);
        self.responses(Ok(()))
    }
}

const NONE: [Vec<u64>; 0] = [];

#[test]
fn what_was_accepted_is_not_sent_again_but_for_sync_members_in_each_epoch_of_their_period() {
    let mut endpoint = Endpoint::subscribed();
    for slot in 10..80 {
        let expected = if slot % 8 == 0 && slot < 64 { vec![vec![3]] } else { Vec::new() };
        assert_eq!(endpoint.in_slot(slot), expected, "slot {slot}");
    }
    assert!(endpoint.wanted.subscriptions.is_empty() && endpoint.sent.accepted.is_empty(), "nothing stays");
}

#[test]
fn all_is_sent_again_once_after_an_endpoint_has_returned_from_failing() {
    let mut endpoint = Endpoint::subscribed();
    endpoint.sent.note_recoveries(1);
    assert_eq!(endpoint.in_slot(10), [vec![1, 2], vec![3]]);
    endpoint.sent.note_recoveries(1);
    assert_eq!(endpoint.in_slot(11), NONE);
}

#[test]
fn what_was_not_accepted_is_sent_again_once_a_slot() {
    for failure in [rejection(400), rejection(503), Err(Problem::TimedOut(std::time::Duration::ZERO))] {
        let mut endpoint = Endpoint::new();
        assert_eq!(endpoint.responses(failure), [vec![1, 2], vec![3]]);
        assert_eq!(endpoint.responses(Ok(())), NONE, "not before the next slot");
        assert_eq!(endpoint.in_slot(10), [vec![1, 2], vec![3]]);
        assert_eq!(endpoint.in_slot(11), NONE);
    }
}

#[test]
fn all_is_sent_again_at_once_when_an_event_stream_opens() {
    let mut endpoint = Endpoint::subscribed();
    endpoint.wanted.subscriptions.insert(attester(&duty(2, DUTY_SLOT), true));
    assert_eq!(endpoint.responses(rejection(503)), [vec![2]]);
    endpoint.wanted.connected(0);
    assert_eq!(endpoint.responses(Ok(())), [vec![1, 2], vec![2], vec![3]]);
}

#[test]
fn the_event_stream_of_another_endpoint_has_nothing_sent_again() {
    let mut endpoint = Endpoint::subscribed();
    endpoint.wanted.connected(1);
    assert_eq!(endpoint.responses(Ok(())), NONE);
}

#[test]
fn an_endpoint_that_was_unreachable_is_sent_all_again() {
    let mut endpoint = Endpoint::subscribed();
    endpoint.wanted.subscriptions.insert(attester(&duty(2, DUTY_SLOT), true));
    assert_eq!(endpoint.responses(Err(Problem::Unreachable(String::new()))), [vec![2]]);
    assert_eq!(endpoint.in_slot(10), [vec![1, 2], vec![2], vec![3]]);
}

#[test]
fn a_proposer_is_subscribed_again_in_the_two_slots_before_its_block() {
    let mut endpoint = Endpoint::subscribed();
    endpoint.wanted.proposers.insert(Slot(13), ValidatorIndex(2));
    assert_eq!(
        [10, 11, 12, 13].map(|slot| endpoint.in_slot(slot).concat()),
        [vec![], vec![2], vec![2], vec![]]
    );
}

#[test]
fn a_reorganisation_replaces_an_epochs_attesters_and_no_duty_of_another_epoch_is_kept() {
    let mut endpoint = Endpoint::new();
    endpoint.wanted.set_attesters(Epoch(1), &[duty(2, Slot(15)), duty(4, Slot(1 << 40))], &endpoint.spec);
    assert_eq!(endpoint.responses(Ok(())), [vec![2], vec![3]]);
}

#[test]
fn exited_members_are_sent_apart_and_their_rejection_is_final() {
    let mut endpoint = Endpoint::subscribed();
    endpoint.wanted.set_sync_members(Epoch(8), [3, 4].map(member).into_iter());
    endpoint.wanted.exited.insert(ValidatorIndex(4));
    endpoint.wanted.connected(0);
    assert_eq!(endpoint.responses(rejection(400)), [vec![1, 2], vec![3], vec![4]]);
    assert_eq!(endpoint.in_slot(10), [vec![1, 2], vec![3]]);
}

#[test]
fn a_validator_counts_as_exited_before_its_status_is_fetched_again() {
    let mut validator = Validator {
        index: ValidatorIndex(4),
        pubkey: eth::PublicKeyBytes([7; 48]),
        status: ValidatorStatus::ActiveExiting,
        balance: 0,
        activation_epoch: None,
        details: Default::default(),
    };
    validator.details.exit_epoch = Some(Epoch(10));
    for (now, has_exited) in [(8, false), (9, true), (10, true)] {
        let mut wanted = Wanted::default();
        wanted.set_statuses(std::slice::from_ref(&validator), Epoch(now));
        assert_eq!(wanted.exited.contains(&validator.index), has_exited, "epoch {now}");
    }
}
