//! Measures how fast batches get made.

use std::collections::VecDeque;

/// Batches end in bursts, so the speed is that of the last half hour.
const SAMPLE_MS: u64 = 15_000;
const SAMPLES: usize = 120;

/// The time and the number of finished batches, the oldest first.
#[derive(Default)]
pub(super) struct Speed(VecDeque<(u64, u32)>);

impl Speed {
    pub(super) fn note(&mut self, now_ms: u64, batches: u32) {
        if self.0.back().is_none_or(|(then_ms, _)| now_ms >= then_ms + SAMPLE_MS) {
            self.0.push_back((now_ms, batches));
            self.0.drain(..self.0.len().saturating_sub(SAMPLES));
        }
    }

    /// Zero for the first two minutes, in which few batches end.
    pub(super) fn batches_per_hour(&self) -> u64 {
        let ends = self.0.front().zip(self.0.back()).filter(|_| self.0.len() > 8);
        let Some(((first_ms, first), (last_ms, last))) = ends else { return 0 };
        u64::from(last.saturating_sub(*first)) * 3_600_000 / (last_ms - first_ms).max(1)
    }
}
