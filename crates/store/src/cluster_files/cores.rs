//! Runs work on all processors, before the node runs.

use std::num::NonZero;
use std::sync::atomic::{AtomicUsize, Ordering};

use cluster::Workers;

/// Uses one thread for each available processor.
pub(crate) struct Cores;

impl Workers for Cores {
    fn run_all(&self, pieces: usize, work: &(dyn Fn(usize) + Sync)) {
        let threads = std::thread::available_parallelism().map_or(1, NonZero::get).min(pieces);
        let next = AtomicUsize::new(0);
        let take_pieces = || {
            let pieces = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed))
                .take_while(|piece| *piece < pieces);
            pieces.for_each(work);
        };
        std::thread::scope(|scope| {
            for _ in 1..threads {
                scope.spawn(take_pieces);
            }
            take_pieces();
        });
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use super::*;

    #[test]
    fn each_piece_is_worked_on_once() {
        for pieces in [0, 1, 2, 1000] {
            let done = Mutex::new(Vec::new());
            Cores.run_all(pieces, &|piece| done.lock().expect("no panic").push(piece));
            let mut done = done.into_inner().expect("no panic");
            done.sort_unstable();
            assert_eq!(done, (0..pieces).collect::<Vec<_>>());
        }
    }
}
