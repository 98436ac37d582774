//! Limits how many bytes each peer, and the node itself, can add to the duty trace. That is the on-disk log of peer messages, beacon node
//! responses and other inputs that `phalanx replay` reads.
//!
//! Inputs are recorded before they are validated. Without a per-peer limit, one peer could fill the memory while the disk is slow, keep the
//! disk that holds the slashing protection database busy, and push everything else out of the trace within seconds.

use std::collections::BTreeMap;
use std::sync::Arc;

use duty::Time;
use qbft::PeerIndex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// How many bytes of inputs from one peer, or from the node itself, may wait to be written to the recording that `phalanx replay` reads.
/// Further inputs are not recorded.
///
/// Recording a peer's messages is also rate limited, with this value as the burst size. It is enough for three messages that each carry one
/// of the largest beacon blocks.
pub(super) const WAITING_BYTES: usize = 32 << 20;

/// The sustained rate limit for writing one peer's messages to the duty trace, in bytes per slot. It keeps one peer from flooding the
/// trace.
pub(super) const BYTES_PER_SLOT: usize = 4 << 20;

/// Limits how many bytes each peer's messages may add to the recording of the node's inputs, which `phalanx replay` reads. The key `None`
/// in `sources` is for the node's own inputs.
pub(super) struct Quotas {
    slot_ns: i64,
    sources: BTreeMap<Option<PeerIndex>, Quota>,
}

struct Quota {
    waiting: Arc<Semaphore>,
    /// The time at which the peer's rate limit will have its full allowance again. Each recorded message moves this time later in
    /// proportion to its size, by one slot per [`BYTES_PER_SLOT`] bytes.
    paid_at: Time,
}

impl Quotas {
    pub(super) fn new(slot_ns: i64) -> Quotas {
        Quotas { slot_ns, sources: BTreeMap::new() }
    }

    /// Reserves `bytes` in the duty trace's write queue for an input from the peer `from`, or from the node itself if `from` is `None`. The
    /// reservation lasts until the returned permit is dropped.
    ///
    /// Returns `None` if the sender would have too many bytes queued, or is a peer that would exceed its rate limit.
    pub(super) fn take(
        &mut self,
        from: Option<PeerIndex>,
        bytes: usize,
        now: Time,
    ) -> Option<OwnedSemaphorePermit> {
        let new = || Quota { waiting: Arc::new(Semaphore::new(WAITING_BYTES)), paid_at: now };
        let quota = self.sources.entry(from).or_insert_with(new);
        let waiting = Arc::clone(&quota.waiting).try_acquire_many_owned(bytes.try_into().ok()?).ok()?;
        if from.is_some() {
            let worth_ns =
                |bytes: usize| (bytes as i128 * i128::from(self.slot_ns) / BYTES_PER_SLOT as i128) as i64;
            let paid_at = Time(quota.paid_at.max(now).0 + worth_ns(bytes));
            if paid_at.0 - now.0 > worth_ns(WAITING_BYTES) {
                return None;
            }
            quota.paid_at = paid_at;
        }
        Some(waiting)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SLOT_NS: i64 = 12_000_000_000;
    const MIB: usize = 1 << 20;

    /// How many of a hundred inputs of one MiB are taken.
    fn offer(quotas: &mut Quotas, from: Option<u8>, slot: i64) -> Vec<OwnedSemaphorePermit> {
        (0..100).filter_map(|_| quotas.take(from.map(PeerIndex), MIB, Time(slot * SLOT_NS))).collect()
    }

    #[test]
    fn while_the_writer_stalls_each_source_fills_only_its_own_room() {
        let mut quotas = Quotas::new(SLOT_NS);
        let waiting = [Some(1), Some(2), None].map(|from| offer(&mut quotas, from, 0));
        assert_eq!(waiting.each_ref().map(Vec::len), [32; 3]);
        assert!(offer(&mut quotas, Some(1), 1_000).is_empty(), "time frees no memory");
        drop(waiting);
        assert_eq!(offer(&mut quotas, Some(1), 1_000).len(), 32);
    }

    #[test]
    fn a_flooding_peer_is_recorded_at_a_fixed_rate_and_the_node_itself_in_full() {
        let mut quotas = Quotas::new(SLOT_NS);
        let taken = [0, 0, 1, 2, 4].map(|slot| offer(&mut quotas, Some(1), slot).len());
        assert_eq!(taken, [32, 0, 4, 4, 8]);
        assert!((0..100).all(|_| quotas.take(None, MIB, Time(0)).is_some()));
    }
}
