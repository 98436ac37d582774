//! Chooses the slots of a test's chain, and derives the test's time limits from them.

use std::cell::Cell;
use std::sync::{Condvar, Mutex};
use std::time::Duration;

use devnet::pace::Pace;

/// A step that waits for no slot has hung after this time, even on a busy machine.
const HANG: Duration = Duration::from_secs(120);

/// The most slots that one step waits for. A node may postpone its restart for a ceremony by six epochs, and its switch by twelve. The
/// ceremony gets six more, and an epoch of a rehearsal has four slots.
const SLOTS_OF_A_STEP: u32 = (6 + 12 + 6) * 4;

thread_local! {
    /// The duration of a slot in the test of this thread. It is zero in a test without a cluster.
    static SLOT: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

/// Claims a processor for a cluster, and returns the milliseconds of its slots. `reference_ms` is what the test needs on the reference
/// machine. A slower or busier machine gets longer slots, and the test's limits grow with them.
#[expect(clippy::print_stderr, reason = "the test runner shows this line if the test fails")]
pub(crate) fn choose_slot_ms(reference_ms: u64) -> u64 {
    claim_processor();
    let pace = Pace::measure_beside_tests(reference_ms);
    eprintln!("{pace}");
    SLOT.set(Duration::from_millis(pace.slot_ms));
    pace.slot_ms
}

pub(crate) fn step_limit() -> Duration {
    HANG + SLOTS_OF_A_STEP * SLOT.get()
}

/// How long a process of this test may run. A test that waits for the end of a hung one then fails under its own name.
pub(crate) fn process_limit() -> Duration {
    5 * step_limit()
}

/// Sleeps between two attempts, in proportion to how long the last one took. Many attempts spawn a process, and the nodes need the CPU.
pub(crate) fn sleep_after(last_try: Duration) {
    std::thread::sleep((3 * last_try).clamp(Duration::from_millis(20), Duration::from_millis(500)));
}

/// Waits for a processor, which this test then has until it ends. A cluster of unoptimised nodes needs one to keep up with its chain.
pub(crate) fn claim_processor() {
    static CLAIMED: (Mutex<usize>, Condvar) = (Mutex::new(0), Condvar::new());
    struct Claim;
    impl Drop for Claim {
        fn drop(&mut self) {
            *CLAIMED.0.lock().expect("nothing panics with it") -= 1;
            CLAIMED.1.notify_one();
        }
    }
    thread_local!(static CLAIM: Claim = {
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        let claimed = CLAIMED.0.lock().and_then(|all| CLAIMED.1.wait_while(all, |all| *all >= processors));
        *claimed.expect("nothing panics with it") += 1;
        Claim
    });
    CLAIM.with(|_| ());
}
