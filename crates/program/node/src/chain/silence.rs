//! Detects a beacon node that receives blocks but does not announce them, for example behind a proxy that buffers its event stream.

use eth::Slot;

/// An event stream counts as silent once polling has found this many new heads in a row that the stream did not announce. It counts as
/// recovered after this many in a row that it did announce.
const HEADS: u8 = 3;

/// Detects a silent event stream by comparing a beacon node's polled heads with the heads that it announces.
#[derive(Debug, Default)]
pub(super) struct Silence {
    announced: Option<Slot>,
    polled: Option<Slot>,
    /// The number of consecutive new heads that contradict `is_silent`, the current verdict on whether the event stream has stopped
    /// delivering head events. The verdict flips when this count reaches `HEADS`.
    ///
    /// While the stream counts as working, these are heads that polling found but the stream did not announce. While it counts as silent,
    /// they are heads that it did announce.
    contrary: u8,
    pub(super) is_silent: bool,
}

impl Silence {
    pub(super) fn note_event(&mut self, head: Slot) {
        self.announced = Some(head);
    }

    /// Records the head from a sync status poll. Returns true if this changes `is_silent`, that is, whether the event stream is considered
    /// to have stopped delivering head events.
    ///
    /// The event for `head` may still be on its way. So the stream is judged by whether it has announced the head from the previous poll.
    pub(super) fn note_polled_head(&mut self, head: Slot) -> bool {
        let Some(previous) = self.polled.replace(head) else { return false };
        if head <= previous {
            return false;
        }
        let was_missed = self.announced < Some(previous);
        self.contrary = if was_missed == self.is_silent { 0 } else { self.contrary + 1 };
        let has_changed = self.contrary == HEADS;
        if has_changed {
            self.is_silent = was_missed;
            self.contrary = 0;
        }
        has_changed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the slots in which `is_silent` changes, for a chain with these heads where only the `announced` ones get an event.
    fn changes(heads: impl IntoIterator<Item = u64>, announced: impl Fn(u64) -> bool) -> Vec<u64> {
        let mut silence = Silence::default();
        let is_change = |head: &u64| {
            let has_changed = silence.note_polled_head(Slot(*head));
            if announced(*head) {
                silence.note_event(Slot(*head));
            }
            has_changed
        };
        heads.into_iter().filter(is_change).collect()
    }

    #[test]
    fn a_stream_is_silent_from_the_third_head_without_an_event_until_the_third_with_one() {
        assert_eq!(changes(1..30, |head| !(10..20).contains(&head)), [13, 23]);
        assert_eq!(changes(1..30, |_| false), [4]);
    }

    #[test]
    fn empty_slots_and_single_lost_events_are_no_silence() {
        assert_eq!(changes([1, 2, 2, 2, 2, 2, 2, 8, 9], |_| true), [0; 0]);
        assert_eq!(changes(1..30, |head| head % 3 == 0), [0; 0]);
    }
}
