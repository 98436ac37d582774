//! Returns freed memory to the operating system. By default, glibc would hold on to the peak memory used for the largest blocks.

#![allow(unsafe_code, reason = "the allocator is tuned through its C interface")]

use std::sync::Arc;

use duty::Time;
use eth::{Slot, Spec};
use store::clock::Clock;

/// Makes glibc use a separate mapping for each allocation of at least a blob's size, so that freeing it returns the memory to the system.
///
/// glibc starts with the same threshold, but raises it to the largest allocation ever freed, and from then on keeps twice that much unused
/// in each thread's heap. Setting the threshold explicitly disables this.
pub(crate) fn map_large_allocations() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    // SAFETY: it takes two numbers, and only changes how later allocations are served.
    unsafe {
        libc::mallopt(libc::M_MMAP_THRESHOLD, 128 << 10);
    }
}

/// Limits glibc to two malloc arenas for all threads. By default it creates up to eight per CPU, and memory freed in one arena cannot be
/// reused by threads in the others.
pub(crate) fn share_heaps() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    // SAFETY: it takes two numbers, and only changes how later allocations are served.
    unsafe {
        libc::mallopt(libc::M_ARENA_MAX, 2);
    }
}

/// Once per slot, drops the beacon blocks in the P2P decoder's cache and returns free heap pages to the system. Other threads may have to
/// wait to allocate memory meanwhile, so it runs late in the slot when no duty is due. Never returns.
pub(crate) async fn release_each_slot(host: net::Host, clock: Clock, spec: Arc<Spec>) {
    let before_slot_ns = spec.slot_duration_ns() / 12;
    let mut slot = Slot(0);
    loop {
        slot = Slot(slot.max(spec.slot_at_ns(clock.now().0)).0 + 1);
        let quiet = clock.instant(Time(spec.slot_start_ns(slot) - before_slot_ns));
        tokio::time::sleep_until(quiet.into()).await;
        host.codec().forget_large_values();
        // It fails only when the process ends.
        let _ = tokio::task::spawn_blocking(return_free_pages).await;
    }
}

/// Returns free heap pages to the system once a minute. Runs in the keeper (the parent process that holds the key shares) when the node is
/// sandboxed.
///
/// Free pages accumulate when the cluster lock is read at startup, and as the slashing protection records grow. The keeper's heap is small,
/// so releasing them does not delay a signature.
pub(crate) async fn release_each_minute() -> std::convert::Infallible {
    loop {
        tokio::time::sleep(std::time::Duration::from_secs(60)).await;
        return_free_pages();
    }
}

/// Returns free heap pages to the operating system.
///
/// Beacon blocks arrive from the network in many small buffers. Freeing those buffers leaves unused pages between long-lived allocations.
/// By itself, glibc shrinks the heap only from its end, so it would keep those pages.
fn return_free_pages() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    // SAFETY: it takes the allocator's own locks, and touches only memory that is free.
    unsafe {
        libc::malloc_trim(0);
    }
}

#[cfg(test)]
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod tests {
    use std::hint::black_box;

    use super::*;

    /// An environment variable that marks the child process in which the test measures memory use. The original test process is unsuitable,
    /// because other tests allocate there too.
    const ALONE: &str = "MEASURES_MEMORY";

    fn resident_kib() -> usize {
        let status = std::fs::read_to_string("/proc/self/status").expect("Linux has it");
        let kib = |line: &str| line.strip_prefix("RssAnon:")?.trim().strip_suffix(" kB")?.parse().ok();
        status.lines().find_map(kib).expect("Linux tells it")
    }

    #[test]
    fn the_memory_of_large_blocks_returns_to_the_system() {
        if std::env::var_os(ALONE).is_none() {
            let mut test = std::process::Command::new(std::env::current_exe().expect("this test's program"));
            let ended = test.arg("the_memory_of_large_blocks").env(ALONE, "1").output().expect("it starts");
            let said = String::from_utf8_lossy(&ended.stdout);
            return assert!(ended.status.success() && said.contains("1 passed"), "{said}");
        }
        map_large_allocations();
        let idle = resident_kib();
        drop(black_box(vec![1_u8; 8 << 20]));
        // A block is whole, or in the pieces in which it arrives. Only the whole ones return by themselves.
        for (size, count) in [(3 << 20, 8), (16 << 10, 1_500)] {
            // Small things that are made in between outlive the blocks.
            let lasting = |number| vec![1_u8; if number % 100 == 0 || count < 100 { 2 << 10 } else { 0 }];
            let (blocks, _lasting): (Vec<_>, Vec<_>) =
                (0..count).map(|number| black_box((vec![1_u8; size], lasting(number)))).unzip();
            assert!(resident_kib() > idle + (20 << 10));
            drop(blocks);
            if count > 100 {
                return_free_pages();
            }
            assert!(
                resident_kib() < idle + (2 << 10),
                "{size}: {} KiB, and {idle} KiB before",
                resident_kib()
            );
        }
    }
}
