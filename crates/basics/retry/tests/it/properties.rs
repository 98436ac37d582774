//! What the rule gets, and what it costs.

use std::time::Duration;

use retry::{Backoff, EndpointState, Next, Priority, RetryPolicy};

use crate::client::{SLOT_MS, TICK_MS, Way, World};
use crate::server::Habits;

const SEEDS: u64 = 100;

/// The attestations that 1,000 validators make in a slot.
const OF_1000_VALIDATORS: usize = 32;

/// A signer or a beacon node at up to 80 % of its capacity. Every other one stalls for up to a slot.
fn seeded(seed: u64) -> World {
    let mut random = fastrand::Rng::with_seed(seed);
    let workers = random.usize(1..=4);
    let rounds = random.usize(2..=16);
    let load_percent = random.u64(20..=100).min(80);
    let work_ms = SLOT_MS * load_percent / 100 / rounds as u64 / TICK_MS * TICK_MS;
    let stall_begins = random.u64(..2 * SLOT_MS);
    let stall_ms = if seed.is_multiple_of(2) { random.u64(1..SLOT_MS) } else { 0 };

    let habits = Habits {
        workers,
        work_ms,
        refuses_duplicates: random.bool(),
        stall: stall_begins..stall_begins + stall_ms,
        ..Habits::default()
    };
    World {
        habits,
        slots: 12,
        messages: workers * rounds,
        hedge_after_ms: if random.bool() { 500 } else { 2_000 },
        block: None,
    }
}

/// Returns true if this strategy gets every response that a single attempt would get, and lets the queue drain.
///
/// No policy can distinguish a stall from a dead connection without one more request, which delays everything queued behind it. So after a
/// stall, a response counts only if a single attempt gets it with two requests' worth of time to spare.
fn is_never_worse(world: &World, way: Way) -> bool {
    let spare_ms = if world.habits.stall.is_empty() { 0 } else { 2 * world.habits.work_ms };
    let mut once = world.run(Way::Once).responses;
    once.retain(|_, at| *at + spare_ms < SLOT_MS);

    let outcome = world.run(way);
    outcome.has_drained && once.keys().all(|message| outcome.responses.contains_key(message))
}

fn quick(habits: Habits, messages: usize) -> World {
    World {
        habits: Habits { workers: 8, work_ms: TICK_MS, ..habits },
        slots: 32,
        messages,
        hedge_after_ms: 500,
        block: None,
    }
}

#[test]
fn the_rule_gets_every_duty_that_a_single_request_gets() {
    for world in (0..SEEDS).map(seeded) {
        assert!(is_never_worse(&world, Way::Rule), "{world:?}");
    }
}

#[test]
fn repeating_at_doubling_intervals_fails_that_comparison_with_every_habit() {
    for (refuses_duplicates, stalls) in [(false, false), (false, true), (true, false), (true, true)] {
        let worlds = (0..SEEDS).map(seeded);
        let mut worlds = worlds.filter(|world| {
            world.habits.refuses_duplicates == refuses_duplicates && world.habits.stall.is_empty() != stalls
        });
        assert!(worlds.any(|world| !is_never_worse(&world, Way::Doubling)));
    }
}

#[test]
fn a_signer_of_1000_validators_at_80_percent_gets_one_request_for_each_signature() {
    let habits = Habits { workers: 1, work_ms: 300, ..Habits::default() };
    let outcome = World { habits, ..quick(Habits::default(), OF_1000_VALIDATORS) }.run(Way::Rule);
    assert_eq!((outcome.responses.len(), outcome.requests), (1_024, 1_024));
}

#[test]
fn lost_requests_and_an_outage_cost_no_duty_with_few_validators_or_many() {
    for messages in [1, OF_1000_VALIDATORS, 10 * OF_1000_VALIDATORS] {
        for habits in [
            Habits { lost: [0].into(), ..Habits::default() },
            Habits { lost: (0..messages).collect(), ..Habits::default() },
            Habits { lost: (0..messages).collect(), outage: 0..800, ..Habits::default() },
            Habits { outage: 0..100, ..Habits::default() },
            Habits { outage: 0..5_000, ..Habits::default() },
        ] {
            let world = World { slots: 1, ..quick(habits, messages) };
            assert_eq!(world.run(Way::Rule).responses.len(), messages, "{world:?}");
        }
    }
}

#[test]
fn a_short_blackout_of_a_quick_endpoint_costs_no_duty() {
    let habits = Habits { blackout: SLOT_MS..SLOT_MS + 800, ..Habits::default() };
    assert_eq!(quick(habits, OF_1000_VALIDATORS).run(Way::Rule).responses.len(), 1_024);
}

/// Half of all copies hang, so a signature takes two requests on average.
#[test]
fn a_hanging_replica_costs_few_duties_and_no_needless_requests() {
    for (messages, seeds) in [(1, 16), (4, 8), (OF_1000_VALIDATORS, 2), (10 * OF_1000_VALIDATORS, 1)] {
        let (mut due, mut signed, mut requests) = (0, 0, 0);
        for seed in 0..seeds {
            let world = quick(Habits { hanging_replica: Some(seed), ..Habits::default() }, messages);
            let outcome = world.run(Way::Rule);
            due += world.slots as usize * messages;
            signed += outcome.responses.len();
            requests += outcome.requests;
        }

        assert!(100 * signed >= 98 * due, "{signed} of {due} with {messages} per slot");
        assert!(10 * requests <= 22 * due, "{requests} requests for {due}");
    }
}

#[test]
fn a_busy_endpoint_with_a_hanging_replica_signs_no_less_than_without_hedging() {
    for seed in (1..SEEDS).step_by(2) {
        let mut world = seeded(seed);
        world.habits.hanging_replica = Some(seed);
        world.slots = 4;

        // The two runs draw different replicas for a message, so only the totals are comparable.
        let (once, rule) = (world.run(Way::Once), world.run(Way::Rule));
        assert!(rule.responses.len() >= once.responses.len(), "{world:?}");
    }
}

#[test]
fn a_dead_replica_behind_a_balancer_costs_no_duty() {
    for replicas in [2, 3] {
        let habits = Habits { fails_one_in: Some(replicas), ..Habits::default() };
        assert_eq!(quick(habits, OF_1000_VALIDATORS).run(Way::Rule).responses.len(), 1_024, "{replicas}");
    }
}

#[test]
fn a_dead_replica_costs_no_duty_in_a_burst_of_selection_proofs_either() {
    let habits = Habits { fails_one_in: Some(2), ..Habits::default() };
    let world = World { slots: 4, ..quick(habits, 1_000) };
    assert_eq!(world.run(Way::Rule).responses.len(), 4_000);
}

#[test]
fn a_block_or_a_lone_request_outlasts_the_loss_of_its_hedge() {
    for (messages, block) in [(1, None), (OF_1000_VALIDATORS, Some(OF_1000_VALIDATORS))] {
        let habits = Habits { blackout: SLOT_MS..SLOT_MS + 800, ..Habits::default() };
        let outcome = World { slots: 2, block, ..quick(habits, messages) }.run(Way::Rule);
        assert!(outcome.responses.get(&messages).is_some_and(|ms| *ms < 2_000), "{outcome:?}");
    }
}

#[test]
fn a_block_leaves_a_slow_serial_signer_the_time_for_the_attestation() {
    let habits = Habits { workers: 1, work_ms: 2_100, ..Habits::default() };
    let outcome = World { habits, slots: 2, messages: 2, hedge_after_ms: 500, block: Some(2) }.run(Way::Rule);
    assert!(outcome.responses.len() == 4 && outcome.has_drained, "{outcome:?}");
}

#[test]
fn a_delay_that_the_endpoint_names_costs_no_block_and_takes_half_of_the_time_at_most() {
    for (priority, expected_ms) in [(Priority::Block, 100), (Priority::Usual, 6_000)] {
        let policy = RetryPolicy {
            kind: "any",
            priority,
            hedge_after: Duration::from_millis(500),
            backoff: Backoff::between_ms(100, 300),
            lifetime: Duration::from_millis(SLOT_MS),
        };
        let mut endpoint = EndpointState::default();
        let id = endpoint.begin(policy, Duration::ZERO);

        endpoint.note_failure(id, Some(Duration::from_secs(10)), Duration::ZERO);
        assert_eq!(
            endpoint.next_try(id, Duration::ZERO),
            Next::WaitUntil(Duration::from_millis(expected_ms))
        );
    }
}

#[test]
fn keys_that_are_gone_for_good_take_about_a_tenth_and_leave_a_block_its_tries() {
    let block = 31 * OF_1000_VALIDATORS;
    let mut habits = Habits {
        unknown: (0..1_024).collect(),
        outage: 31 * SLOT_MS..31 * SLOT_MS + 1_800,
        ..Habits::default()
    };
    habits.unknown.remove(&block);

    let outcome = World { block: Some(block), ..quick(habits, OF_1000_VALIDATORS) }.run(Way::Rule);
    let trickle_and_first_budget = 3 * 32 + 40;
    assert!(outcome.requests <= 1_024 * 11 / 10 + trickle_and_first_budget, "{outcome:?}");
    assert!(outcome.responses[&block] < 2_300, "{outcome:?}");
}

#[test]
fn a_key_that_is_gone_for_good_does_not_keep_another_from_its_second_try() {
    let habits = Habits {
        unknown: (0..128).step_by(4).collect(),
        outage: 31 * SLOT_MS..31 * SLOT_MS + 1,
        ..Habits::default()
    };
    assert_eq!(quick(habits, 4).run(Way::Rule).responses.len(), 3 * 32);
}
