//! Models a bandwidth-limited uplink that several connections share. It has no clock: callers pass in the time.

use std::time::{Duration, Instant};

/// A node's connections take turns to use its simulated upload bandwidth, and this is the length of one turn. It determines the size of the
/// chunk of bytes that a connection sends at a time.
const TURN: Duration = Duration::from_millis(2);
/// The minimum and maximum bytes that a connection sends before the next connection gets to use the uplink: one packet, and one full socket
/// read.
const TURN_BYTES: (u64, u64) = (1460, 64 << 10);
/// How much data the uplink buffers, as transmission time. This is similar to a good home router. The buffer also prevents idle gaps when a
/// connection's thread wakes up late.
const QUEUE: Duration = Duration::from_millis(10);

/// A node's simulated uplink, which all its connections share.
pub(super) struct Uplink {
    /// The bandwidth in Mbit/s, or `None` if it is unlimited.
    mbit: Option<u32>,
    /// The time at which the uplink will have sent all bytes queued so far.
    free: Instant,
}

/// The result of queueing a chunk of bytes on the uplink: when the chunk will have been sent, and when the next one may be queued.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Turn {
    /// When the last byte of this chunk will have left the uplink.
    pub(super) left: Instant,
    /// When the connection may queue its next chunk. Until then, other connections can queue theirs, so the uplink is shared fairly.
    pub(super) next: Instant,
}

impl Uplink {
    pub(super) fn new(mbit: Option<u32>, now: Instant) -> Uplink {
        Uplink { mbit, free: now }
    }

    /// Returns the maximum number of bytes that a connection may send before the next connection gets to use the uplink.
    pub(super) fn turn_bytes(&self) -> usize {
        let (least, most) = TURN_BYTES;
        let bytes = |mbit| (u64::from(mbit) * TURN.as_micros() as u64 / 8).clamp(least, most);
        self.mbit.map_or(most, bytes) as usize
    }

    /// Simulates uploading a chunk of `bytes` bytes over the node's limited bandwidth, behind the data already queued. Does not block.
    /// Returns when the upload will finish, and when the connection may queue its next chunk.
    pub(super) fn send(&mut self, now: Instant, bytes: usize) -> Turn {
        let takes_ns = self.mbit.map_or(0, |mbit| bytes as u64 * 8000 / u64::from(mbit));
        self.free = self.free.max(now) + Duration::from_nanos(takes_ns);
        Turn { left: self.free, next: now + (self.free - now).saturating_sub(QUEUE) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// When each connection has sent its bytes at 25 Mbit/s, in milliseconds. Each begins at its own millisecond.
    fn finished_ms<const N: usize>(connections: [(u64, usize); N]) -> [u128; N] {
        let start = Instant::now();
        let mut uplink = Uplink::new(Some(25), start);
        let mut waiting = connections.map(|(at_ms, bytes)| (start + Duration::from_millis(at_ms), bytes));
        let mut finished = [0; N];
        while let Some(which) =
            (0..N).filter(|which| waiting[*which].1 > 0).min_by_key(|which| waiting[*which].0)
        {
            let (now, bytes) = waiting[which];
            let now_sent = bytes.min(uplink.turn_bytes());
            let turn = uplink.send(now, now_sent);
            waiting[which] = (turn.next, bytes - now_sent);
            finished[which] = (turn.left - start).as_millis();
        }
        finished
    }

    #[test]
    fn bytes_take_their_time_and_an_idle_uplink_saves_none() {
        assert_eq!(finished_ms([(0, 3_125_000)]), [1000]);
        assert_eq!(finished_ms([(0, 31_250), (500, 312_500)]), [10, 600]);
    }

    #[test]
    fn connections_share_the_uplink_equally() {
        let finished = finished_ms([(0, 1_000_000); 3]);
        assert_eq!(finished.iter().max(), Some(&960));
        assert!(finished.iter().all(|ms| *ms >= 920), "{finished:?}");
    }

    #[test]
    fn a_short_message_waits_only_for_the_queue_and_one_turn_of_each_other_connection() {
        let [.., vote] = finished_ms([(0, 1_000_000), (0, 1_000_000), (101, 200)]);
        assert!((111..=115).contains(&vote), "{vote}");
    }

    #[test]
    fn an_uplink_without_a_limit_takes_no_time() {
        let now = Instant::now();
        assert_eq!(Uplink::new(None, now).send(now, 1 << 20), Turn { left: now, next: now });
    }
}
