//! Benchmarks the machine, and picks a slot duration that a cluster on it can keep up with.

use std::fmt;
use std::hint::black_box;
use std::time::{Duration, Instant};

/// How long the benchmark runs. A container's CPU quota only shows after several of its 100 ms periods.
const PROBE_TIME: Duration = Duration::from_millis(600);

/// A benchmark thread stops after this many signatures, in case a simulated clock is not advancing. No machine reaches this number within
/// `PROBE_TIME`.
const MOST_SIGNATURES: u32 = 1_000;

/// The maximum number of benchmark runs in `Pace::measure_beside_tests`. It takes the best of several runs, because tests that run in
/// parallel cause bursts of load.
const PROBES_BESIDE_TESTS: u32 = 8;

/// The maximum factor by which `measure_time_for` lengthens its estimate on a slow machine. The baseline is a machine that signs at
/// `REFERENCE_RATE`.
const GREATEST_SLOWNESS: f64 = 6.0;

/// Signatures created and verified per second on the reference machine, which has two idle CPUs.
const REFERENCE_RATE: f64 = 450.0;

/// The maximum number of threads in the signing benchmark. Much of a slot's work is sequential, so counting more CPUs would overestimate
/// how short a slot can be.
const MOST_THREADS: usize = 4;

/// The slot duration that four unoptimised nodes with 32 validators can keep up with on the reference machine.
///
/// Sync contributions are the bottleneck, since all their work falls in the last third of a slot. This duration gives them 1.5 times the
/// time that they need, because a shared machine may be slower during the run than during the benchmark.
const UNOPTIMISED_SLOT_MS: f64 = 8_000.0;

/// The slot duration to use for four nodes with 32 validators in an optimised build, on a machine that signs at `REFERENCE_RATE`. The
/// durations for other clusters and machines are scaled from this one.
const OPTIMISED_SLOT_MS: f64 = 3_000.0;

/// Slot durations are rounded up to a multiple of this, so that benchmark noise rarely changes them.
const STEP_MS: u64 = 500;

/// The maximum slot duration to pick. With longer slots a run would be too slow to be useful.
const LONGEST_SLOT_MS: u64 = 24_000;

/// The slot duration chosen for a cluster on this machine. `Display` prints one line for the user.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pace {
    pub slot_ms: u64,
    /// The measured rate of signatures created and verified per second, under the machine's current load.
    rate: u64,
}

impl Pace {
    /// Benchmarks the machine, which takes under a second, and picks a slot duration of at least `least_slot_ms` for a cluster of this
    /// size. `factor` multiplies the estimated work per slot.
    pub fn measure(nodes: u8, validators: u64, factor: u8, least_slot_ms: u64) -> Pace {
        let usual_ms = if cfg!(debug_assertions) { UNOPTIMISED_SLOT_MS } else { OPTIMISED_SLOT_MS };
        let work = relative_work(nodes, validators) * f64::from(factor);
        Pace::at_rate(measure_rate(), usual_ms * work, least_slot_ms)
    }

    /// Benchmarks this machine, and picks a slot duration for a test cluster that runs alongside other tests. Those cause short bursts of
    /// load, so the best of several benchmarks is used.
    ///
    /// `reference_ms` is the slot duration that the cluster needs on one CPU of the benchmark's reference machine. The result is scaled up
    /// for a slower machine, and is never less than `reference_ms`.
    pub fn measure_beside_tests(reference_ms: u64) -> Pace {
        let probe = || Pace::at_rate(measure_rate(), reference_ms as f64 / 2.0, reference_ms);
        let mut best = probe();
        for _ in 1..PROBES_BESIDE_TESTS {
            if best.slot_ms == reference_ms {
                break;
            }
            best = std::cmp::min_by_key(best, probe(), |pace| pace.slot_ms);
        }
        best
    }

    /// Picks the slot duration for a machine that creates and verifies `rate` signatures per second. `reference_ms` is the slot duration
    /// that the cluster needs on a machine that manages `REFERENCE_RATE`. A slower machine gets proportionally longer slots.
    fn at_rate(rate: f64, reference_ms: f64, least_slot_ms: u64) -> Pace {
        let needed_ms = (reference_ms * REFERENCE_RATE / rate) as u64;
        let slot_ms = needed_ms.min(LONGEST_SLOT_MS).next_multiple_of(STEP_MS).max(least_slot_ms);
        Pace { slot_ms, rate: rate as u64 }
    }
}

impl fmt::Display for Pace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Pace { slot_ms, rate } = self;
        write!(
            f,
            "This machine verifies {rate} signatures per second, so slots will last {slot_ms} ms. Use --slot-ms to change this."
        )
    }
}

/// Benchmarks the machine, and estimates the time for work that takes `reference` on the reference machine. Never returns less than
/// `reference`.
pub(crate) fn measure_time_for(reference: Duration) -> Duration {
    time_at_rate(measure_rate(), reference)
}

fn time_at_rate(rate: f64, reference: Duration) -> Duration {
    reference.mul_f64((REFERENCE_RATE / rate).clamp(1.0, GREATEST_SLOWNESS))
}

/// Estimates a cluster's work per slot, as a multiple of the work of four nodes with 32 validators.
///
/// The work is proportional to the number of nodes. In the baseline, half of it is consensus, which costs the same for any number of
/// validators. The other half is signing. The first 32 validators count in full, because they are in the sync committee and sign in every
/// slot. Each further validator only attests, once per epoch, and counts as one eighth.
fn relative_work(nodes: u8, validators: u64) -> f64 {
    let members = validators.min(32);
    let signers_in_slot = members as f64 + (validators - members) as f64 / 8.0;
    f64::from(nodes) / 4.0 * (0.5 + signers_in_slot / 64.0)
}

/// Measures how many signatures this machine creates and verifies per second of wall time. Other programs lower the result, just as they
/// would slow the nodes.
fn measure_rate() -> f64 {
    let threads = std::thread::available_parallelism().map_or(1, usize::from).min(MOST_THREADS);
    let began = Instant::now();
    let signatures: u32 = std::thread::scope(|scope| {
        let probes: Vec<_> = (0..threads).map(|_| scope.spawn(|| sign_until(began + PROBE_TIME))).collect();
        probes.into_iter().map(|probe| probe.join().expect("signing does not panic")).sum()
    });
    f64::from(signatures) / began.elapsed().max(PROBE_TIME).as_secs_f64()
}

/// Creates and verifies signatures until `end`, and returns the count, which is at least one.
fn sign_until(end: Instant) -> u32 {
    let secret = bls::SecretKey::from_wide_be(&[1]).expect("it is not zero");
    let public = secret.public_key();
    let message = [7; 32];
    let mut signatures = 0;
    while signatures == 0 || (signatures < MOST_SIGNATURES && Instant::now() < end) {
        black_box(secret.sign(&message).verify(&message, &public));
        signatures += 1;
    }
    signatures
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slots_grow_as_the_machine_slows_down_and_stay_within_their_bounds() {
        let slot_ms = |speed: f64| Pace::at_rate(speed * REFERENCE_RATE, 4_000.0, 2_000).slot_ms;
        assert_eq!([10.0, 1.0, 0.95, 0.25, 0.0].map(slot_ms), [2_000, 4_000, 4_500, 16_000, 24_000]);
    }

    #[test]
    fn the_last_third_of_a_slot_has_a_reserve_for_the_slowest_contributions() {
        // Each row has a machine's measured rate, and the milliseconds that its slowest contributions took.
        for (usual_ms, rate, slowest_ms) in [
            (UNOPTIMISED_SLOT_MS, 715.0, 1_077.0),
            (UNOPTIMISED_SLOT_MS, 531.0, 1_601.0),
            (OPTIMISED_SLOT_MS, 427.0, 685.0),
        ] {
            let third_ms = Pace::at_rate(rate, usual_ms, 2_000).slot_ms as f64 / 3.0;
            assert!(third_ms >= 1.4 * slowest_ms, "{third_ms} ms at a rate of {rate}");
        }
    }

    #[test]
    fn a_slow_machine_gets_more_time_for_work_and_a_quick_one_no_less() {
        let seconds = |speed: f64| time_at_rate(speed * REFERENCE_RATE, Duration::from_secs(10)).as_secs();
        assert_eq!([10.0, 1.0, 0.25, 0.0].map(seconds), [10, 10, 40, 60]);
    }

    #[test]
    fn more_nodes_and_validators_count_as_more_work() {
        let work =
            [(4, 0), (4, 32), (8, 32), (4, 544)].map(|(nodes, validators)| relative_work(nodes, validators));
        assert_eq!(work, [0.5, 1.0, 2.0, 2.0]);
    }

    #[test]
    fn the_line_names_the_measure_the_choice_and_the_flag() {
        assert_eq!(
            Pace { slot_ms: 4_500, rate: 930 }.to_string(),
            "This machine verifies 930 signatures per second, so slots will last 4500 ms. Use --slot-ms to change this."
        );
    }
}
