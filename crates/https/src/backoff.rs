//! Pauses between attempts that double up to a limit.

use std::ops::Add;

/// The pauses between attempts, as durations or as numbers of slots.
#[derive(Clone, Copy, Debug)]
pub struct Backoff<T> {
    first: T,
    next: T,
    longest: T,
}

impl<T: Copy + Ord + Add<Output = T>> Backoff<T> {
    /// Pauses that begin with `first` and double up to `longest`. Twice `longest` must fit into `T`.
    pub fn new(first: T, longest: T) -> Backoff<T> {
        Backoff { first, next: first, longest }
    }

    /// The pause after an attempt that has failed.
    pub fn pause(&mut self) -> T {
        let pause = self.next;
        self.next = (pause + pause).min(self.longest);
        pause
    }

    /// Begins with the first pause again, after a success.
    pub fn reset(&mut self) {
        self.next = self.first;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_the_longest_and_begin_anew_after_a_reset() {
        let mut backoff = Backoff::new(1, 6);
        assert_eq!([(); 5].map(|()| backoff.pause()), [1, 2, 4, 6, 6]);
        backoff.reset();
        assert_eq!([(); 2].map(|()| backoff.pause()), [1, 2]);
    }
}
