//! An interface for running work in parallel. This crate starts no threads; the caller provides them.

use std::sync::OnceLock;

/// A thread pool that the caller provides for parallel work.
pub trait Workers: Sync {
    /// Calls `work` once for each number below `pieces`, in any order and on any thread. Returns when all calls are
    /// done.
    fn run_all(&self, pieces: usize, work: &(dyn Fn(usize) + Sync));
}

/// A `Workers` implementation without parallelism: it runs all work in order on the calling thread.
#[derive(Clone, Copy, Debug)]
pub struct Sequential;

impl Workers for Sequential {
    fn run_all(&self, pieces: usize, work: &(dyn Fn(usize) + Sync)) {
        (0..pieces).for_each(work);
    }
}

/// Calls `make` in parallel on chunks of at most `size` items, and returns the results in order. `make` gets the index of the chunk's first
/// item, and the chunk.
pub(crate) fn map_chunks<T: Sync, U: Send + Sync>(
    workers: &dyn Workers,
    items: &[T],
    size: usize,
    make: impl Fn(usize, &[T]) -> U + Sync,
) -> Vec<U> {
    let pieces: Vec<&[T]> = items.chunks(size).collect();
    let made: Vec<OnceLock<U>> = pieces.iter().map(|_| OnceLock::new()).collect();
    workers.run_all(pieces.len(), &|number| {
        made[number].get_or_init(|| make(number * size, pieces[number]));
    });
    made.into_iter().map(|made| made.into_inner().expect("each piece is worked off")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs the pieces in reverse order.
    struct Backwards;

    impl Workers for Backwards {
        fn run_all(&self, pieces: usize, work: &(dyn Fn(usize) + Sync)) {
            (0..pieces).rev().for_each(work);
        }
    }

    #[test]
    fn results_are_in_the_items_order() {
        let items: Vec<usize> = (0..10).collect();
        for workers in [&Sequential as &dyn Workers, &Backwards] {
            let made = map_chunks(workers, &items, 4, |first, piece| (first, piece.to_vec()));
            assert_eq!(made, [(0, vec![0, 1, 2, 3]), (4, vec![4, 5, 6, 7]), (8, vec![8, 9])]);
            assert!(map_chunks(workers, &[0; 0], 4, |_, _| ()).is_empty());
        }
    }
}
