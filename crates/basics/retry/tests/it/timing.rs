//! The exact times of hedges and retries, and the size of the budget. All times are milliseconds.

use std::time::Duration;

use retry::{Backoff, EndpointState, Next, Priority, RequestId, RetryPolicy, Try};

fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

fn policy(priority: Priority) -> RetryPolicy {
    RetryPolicy {
        kind: "any",
        priority,
        hedge_after: ms(500),
        backoff: Backoff::between_ms(100, 4_000),
        lifetime: ms(12_000),
    }
}

fn begin(endpoint: &mut EndpointState, now: u64) -> RequestId {
    endpoint.begin(policy(Priority::Usual), ms(now))
}

fn respond(endpoint: &mut EndpointState, id: RequestId, by: Try, now: u64) {
    endpoint.note_response(id, by, ms(now));
    endpoint.end(id);
}

/// An endpoint that has responded to one request with this latency.
fn with_latency(latency: u64) -> EndpointState {
    let mut endpoint = EndpointState::default();
    let id = begin(&mut endpoint, 0);
    respond(&mut endpoint, id, Try::Main, latency);
    endpoint
}

/// When a request that never gets a response is hedged, from `now` until the rule gives up.
fn hedge_times(endpoint: &mut EndpointState, id: RequestId, mut now: u64) -> Vec<u64> {
    let mut times = Vec::new();
    for _ in 0..1_000 {
        match endpoint.next_hedge(id, ms(now)) {
            Next::Send | Next::Replace => times.push(now),
            Next::WaitUntil(at) => now = at.as_micros().div_ceil(1_000) as u64,
            Next::Never => return times,
        }
    }
    panic!("hedging must end with the request's lifetime: {times:?}");
}

/// When a request that always fails at once is retried.
fn retry_times(endpoint: &mut EndpointState, id: RequestId, mut now: u64) -> Vec<u64> {
    let mut times = Vec::new();
    endpoint.note_failure(id, None, ms(now));
    for _ in 0..1_000 {
        match endpoint.next_try(id, ms(now)) {
            Next::Send | Next::Replace => {
                times.push(now);
                endpoint.note_failure(id, None, ms(now));
            }
            Next::WaitUntil(at) => now = at.as_micros().div_ceil(1_000) as u64,
            Next::Never => return times,
        }
    }
    panic!("retries must end with the request's lifetime: {times:?}");
}

#[test]
fn a_block_is_hedged_once_a_second_and_five_times_at_most_without_evidence() {
    let mut endpoint = EndpointState::default();
    let id = endpoint.begin(policy(Priority::Block), ms(0));
    assert_eq!(hedge_times(&mut endpoint, id, 0), [500, 1_500, 2_500, 3_500, 4_500]);
}

#[test]
fn a_block_is_hedged_less_often_at_an_endpoint_that_was_slow_lately() {
    for (latency, start, expected) in
        [(1_000, 2_000, 5), (1_001, 2_000, 3), (1_001, 780_000, 3), (1_001, 801_001, 5)]
    {
        let mut endpoint = with_latency(latency);
        let id = endpoint.begin(RetryPolicy { kind: "block", ..policy(Priority::Block) }, ms(start));

        let times = Vec::from_iter(hedge_times(&mut endpoint, id, start).iter().map(|at| at - start));
        assert_eq!(times.len(), expected, "{latency} {start}: {times:?}");
        assert!(times.starts_with(&[500, 1_500]) && times.ends_with(&[4_500]), "{times:?}");
    }
}

#[test]
fn a_silent_endpoint_is_probed_at_growing_intervals_that_depend_on_its_latency() {
    for (latency, expected) in
        [(10, &[1_500, 2_500, 5_500, 9_500][..]), (100, &[1_500, 4_500, 11_500]), (600, &[1_900])]
    {
        let mut endpoint = with_latency(latency);
        let id = begin(&mut endpoint, 1_000);
        assert_eq!(hedge_times(&mut endpoint, id, 1_000), expected, "{latency}");
    }
}

/// A quick endpoint that has lost a request at each of these times.
fn with_losses(times: &[u64]) -> EndpointState {
    let mut endpoint = with_latency(10);
    for &time in times {
        let lost = begin(&mut endpoint, time);
        assert_eq!(endpoint.next_hedge(lost, ms(time + 500)), Next::Send);
        respond(&mut endpoint, lost, Try::Hedge, time + 510);
    }
    endpoint
}

#[test]
fn after_two_lost_requests_the_probes_keep_their_interval_for_a_while() {
    let mut endpoint = with_losses(&[100, 1_000]);
    let id = begin(&mut endpoint, 2_000);
    let steady = (2_500..=11_500).step_by(1_000);
    assert_eq!(hedge_times(&mut endpoint, id, 2_000), Vec::from_iter(steady.chain([13_500])));
}

#[test]
fn only_repeated_losses_within_two_epochs_make_hedges_frequent() {
    for (losses, start, expected) in [
        (&[100][..], 2_000, 4),
        (&[100, 1_000], 780_000, 11),
        (&[100, 1_000], 802_000, 4),
        (&[100, 780_000], 782_000, 11),
        (&[100, 1_000, 802_000], 804_000, 4),
    ] {
        let mut endpoint = with_losses(losses);
        let id = begin(&mut endpoint, start);
        assert_eq!(hedge_times(&mut endpoint, id, start).len(), expected, "{losses:?} {start}");
    }
}

#[test]
fn a_hedge_is_replaced_once_a_later_request_of_its_kind_has_overtaken_it() {
    let mut endpoint = with_latency(10);
    let id = begin(&mut endpoint, 1_000);
    assert_eq!(endpoint.next_hedge(id, ms(1_500)), Next::Send);

    let other_kind = endpoint.begin(RetryPolicy { kind: "other", ..policy(Priority::Usual) }, ms(1_500));
    respond(&mut endpoint, other_kind, Try::Main, 1_500);
    let later = begin(&mut endpoint, 1_690);
    respond(&mut endpoint, later, Try::Main, 1_700);

    assert_eq!(endpoint.next_hedge(id, ms(2_199)), Next::WaitUntil(ms(2_299)));
    assert_eq!(endpoint.next_hedge(id, ms(2_200)), Next::Replace);
}

#[test]
fn a_hedge_that_is_rejected_as_a_duplicate_ends_the_hedging_until_the_next_retry() {
    let mut endpoint = EndpointState::default();
    let id = endpoint.begin(policy(Priority::Block), ms(0));
    assert_eq!(endpoint.next_hedge(id, ms(500)), Next::Send);
    endpoint.note_rejected_hedge(id);
    assert_eq!(endpoint.next_hedge(id, ms(1_000)), Next::Never);

    endpoint.note_failure(id, None, ms(1_000));
    assert_eq!(endpoint.next_try(id, ms(1_100)), Next::Send);
    assert_eq!(endpoint.next_hedge(id, ms(1_100)), Next::WaitUntil(ms(1_600)));
}

#[test]
fn a_failed_hedge_is_repeated_after_a_backoff() {
    let mut endpoint = with_latency(10);
    let id = begin(&mut endpoint, 1_000);
    assert_eq!(endpoint.next_hedge(id, ms(1_500)), Next::Send);
    endpoint.note_failed_hedge(id, ms(1_600));
    assert_eq!(hedge_times(&mut endpoint, id, 1_600)[0], 2_200);
}

#[test]
fn retries_back_off_and_get_closer_again_before_the_deadline() {
    let mut endpoint = EndpointState::default();
    let id = begin(&mut endpoint, 0);
    let times = retry_times(&mut endpoint, id, 0);
    assert_eq!(times[..6], [100, 300, 700, 1_500, 3_100, 6_067]);
    assert!(times.last().is_some_and(|last| (11_800..12_000).contains(last)), "{times:?}");
}

#[test]
fn while_all_requests_fail_they_take_turns_but_blocks_do_not_wait() {
    let mut endpoint = EndpointState::default();
    let [first, second] = [(); 2].map(|()| begin(&mut endpoint, 0));
    let block = endpoint.begin(policy(Priority::Block), ms(0));
    for id in [first, second, block] {
        endpoint.note_failure(id, None, ms(0));
    }

    assert_eq!(endpoint.next_try(first, ms(1_000)), Next::Send);
    assert_eq!(endpoint.next_try(second, ms(1_499)), Next::WaitUntil(ms(1_599)));
    assert_eq!(endpoint.next_try(second, ms(1_500)), Next::Send);
    assert_eq!(endpoint.next_try(block, ms(1_500)), Next::Send);
}

/// An endpoint with 100 pending requests that a later one has overtaken, so that only the budget limits their hedges.
fn with_lost_requests() -> (EndpointState, Vec<RequestId>) {
    let mut endpoint = EndpointState::default();
    let lost = Vec::from_iter((0..100).map(|_| begin(&mut endpoint, 0)));
    let later = begin(&mut endpoint, 0);
    respond(&mut endpoint, later, Try::Main, 0);
    (endpoint, lost)
}

fn hedged(endpoint: &mut EndpointState, requests: &[RequestId], now: u64) -> usize {
    requests.iter().filter(|id| endpoint.next_hedge(**id, ms(now)) == Next::Replace).count()
}

#[test]
fn the_budget_holds_30_hedges_and_earns_one_in_four_seconds_and_one_for_ten_requests() {
    let (mut endpoint, lost) = with_lost_requests();
    assert_eq!(hedged(&mut endpoint, &lost[..50], 800), 30);
    assert_eq!(hedged(&mut endpoint, &lost[50..], 4_799), 0);
    assert_eq!(hedged(&mut endpoint, &lost[50..60], 4_800), 1);

    for _ in 0..20 {
        begin(&mut endpoint, 4_800);
    }
    assert_eq!(hedged(&mut endpoint, &lost[60..], 4_800), 2);
}

#[test]
fn only_a_hedge_that_gets_the_response_is_refunded_and_earns_three_more() {
    for (responded, by, expected) in [(0, Try::Hedge, 4), (0, Try::Main, 0), (40, Try::Main, 0)] {
        let (mut endpoint, lost) = with_lost_requests();
        assert_eq!(hedged(&mut endpoint, &lost[..30], 800), 30);
        respond(&mut endpoint, lost[responded], by, 800);
        assert_eq!(hedged(&mut endpoint, &lost[50..], 2_000), expected, "{responded} {by:?}");
    }
}

#[test]
fn second_hedges_leave_a_third_of_the_budget_to_first_ones() {
    let (mut endpoint, lost) = with_lost_requests();
    assert_eq!(hedged(&mut endpoint, &lost[..15], 500), 15);
    let later = begin(&mut endpoint, 500);
    respond(&mut endpoint, later, Try::Main, 500);

    assert_eq!(hedged(&mut endpoint, &lost[..15], 1_000), 5);
    assert_eq!(hedged(&mut endpoint, &lost[15..], 1_000), 10);
}

#[test]
fn blocks_have_a_budget_of_40_that_other_requests_cannot_use_up() {
    let (mut endpoint, lost) = with_lost_requests();
    let blocks = Vec::from_iter((0..50).map(|_| endpoint.begin(policy(Priority::Block), ms(0))));
    assert_eq!(hedged(&mut endpoint, &lost, 500), 30);
    assert_eq!(blocks.iter().filter(|id| endpoint.next_hedge(**id, ms(500)) == Next::Send).count(), 40);
}

#[test]
fn retries_that_end_with_a_response_are_all_refunded() {
    let (mut endpoint, lost) = with_lost_requests();
    let retried = lost[99];
    for now in [100, 300] {
        endpoint.note_failure(retried, None, ms(0));
        assert_eq!(endpoint.next_try(retried, ms(now)), Next::Send);
    }
    assert_eq!(hedged(&mut endpoint, &lost[..40], 800), 28);

    respond(&mut endpoint, retried, Try::Main, 800);
    assert_eq!(hedged(&mut endpoint, &lost[50..99], 2_000), 5);
}

#[test]
fn a_retry_counts_as_later_than_the_requests_before_it() {
    let mut endpoint = with_latency(10);
    let [retried, pending] = [(); 2].map(|()| begin(&mut endpoint, 1_000));
    endpoint.note_failure(retried, None, ms(1_000));
    assert_eq!(endpoint.next_try(retried, ms(1_100)), Next::Send);
    respond(&mut endpoint, retried, Try::Main, 1_110);

    assert_eq!(endpoint.next_hedge(pending, ms(1_610)), Next::Replace);
}

#[test]
fn a_slow_response_lengthens_the_timeout_only_until_the_endpoint_is_idle_again() {
    let mut endpoint = with_latency(2_000);
    endpoint.begin(RetryPolicy { kind: "other", ..policy(Priority::Usual) }, ms(3_000));
    let quick = begin(&mut endpoint, 3_000);
    respond(&mut endpoint, quick, Try::Main, 3_010);

    let id = begin(&mut endpoint, 4_000);
    assert_eq!(hedge_times(&mut endpoint, id, 4_000)[0], 4_500);
}
