//! Schedules dials to disconnected peers and relays, with exponential backoff and jitter.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};
use std::time::Duration;

use retry::Backoff;
use tokio::time::Instant;

/// A schedule of dials with exponential backoff. `K` identifies a peer or a relay.
pub(crate) struct Redial<K> {
    first: Duration,
    cap: Duration,
    /// How long a connection must last to reset the redial backoff.
    lasting: Duration,
    jitter_seed: u64,
    /// A lower cap on the backoff during startup, as `(until, cap)`. Before the instant `until`, this cap applies instead of the normal
    /// one.
    eager: Option<(Instant, Duration)>,
    absent: BTreeMap<K, Absent>,
    /// The connected peers, each with the time it connected and its backoff state before that.
    present: BTreeMap<K, (Instant, Absent)>,
}

struct Absent {
    failures: u32,
    last_dial: Option<Instant>,
    due: Instant,
}

impl<K: Copy + Ord + Hash> Redial<K> {
    /// Creates a schedule whose backoff grows from `first` to `cap`, and resets after a connection that lasted at least `lasting`. The seed
    /// varies the jitter, so that two hosts do not dial each other at the same moments.
    pub(crate) fn new(first: Duration, cap: Duration, lasting: Duration, jitter_seed: u64) -> Redial<K> {
        Redial {
            first,
            cap,
            lasting,
            jitter_seed,
            eager: None,
            absent: BTreeMap::new(),
            present: BTreeMap::new(),
        }
    }

    /// Sets a start-up period of fast redials that ends at `until`. During that period, failed dials do not increase the backoff, and the
    /// backoff is at most `cap`.
    pub(crate) fn eager(self, until: Instant, cap: Duration) -> Redial<K> {
        Redial { eager: Some((until, cap)), ..self }
    }

    /// Marks the peer as disconnected, so that it is dialled immediately and then with backoff.
    pub(crate) fn disconnected(&mut self, peer: K, now: Instant) {
        let before = self.present.remove(&peer);
        let absent = match before {
            Some((since, before)) if now < since + self.lasting => before,
            _ => Absent { failures: 0, last_dial: None, due: now },
        };
        self.absent.entry(peer).or_insert(absent);
    }

    /// Marks the peer as connected, which stops its dials.
    pub(crate) fn connected(&mut self, peer: K, now: Instant) {
        if let Some(absent) = self.absent.remove(&peer) {
            self.present.insert(peer, (now, absent));
        }
    }

    /// Starts dialling a peer, unless it is already scheduled or connected.
    pub(crate) fn begin(&mut self, peer: K, now: Instant) {
        if !self.present.contains_key(&peer) {
            self.disconnected(peer, now);
        }
    }

    /// Stops dialling the peer until it is scheduled again.
    pub(crate) fn forget(&mut self, peer: K) {
        self.absent.remove(&peer);
        self.present.remove(&peer);
    }

    /// The peers that are not connected.
    pub(crate) fn absent(&self) -> impl Iterator<Item = K> + '_ {
        self.absent.keys().copied()
    }

    /// Makes the peer's next dial due early, for example because a message is waiting. It becomes due now, or once the shortest backoff
    /// (`first`) has passed since the previous dial, whichever is later.
    pub(crate) fn hurry(&mut self, peer: K, now: Instant) {
        if let Some(absent) = self.absent.get_mut(&peer) {
            let earliest = absent.last_dial.map_or(now, |dialled| dialled + self.first);
            absent.due = absent.due.min(earliest.max(now));
        }
    }

    pub(crate) fn next(&self) -> Option<Instant> {
        self.absent.values().map(|absent| absent.due).min()
    }

    /// Returns the peers that are due to be dialled, and schedules their next dials.
    pub(crate) fn take_due(&mut self, now: Instant) -> Vec<K> {
        let mut due = Vec::new();
        let eager = self.eager.filter(|(until, _)| now < *until).map(|(_, cap)| cap);
        for (&peer, absent) in &mut self.absent {
            if absent.due <= now {
                let delay = Backoff::new(self.first, eager.unwrap_or(self.cap)).delay(absent.failures);
                absent.due = now + jittered(delay, self.jitter_seed, peer, absent.failures);
                absent.failures = absent.failures.saturating_add(eager.is_none().into());
                absent.last_dial = Some(now);
                due.push(peer);
            }
        }
        due
    }
}

/// Adds jitter to `delay`. The result is between 75% and 100% of it.
fn jittered(delay: Duration, seed: u64, peer: impl Hash, failures: u32) -> Duration {
    let mixed = BuildHasherDefault::<DefaultHasher>::default().hash_one((seed, peer, failures));
    let thousandth = u32::try_from(mixed % 251).unwrap_or(0);
    delay - delay / 1000 * thousandth
}

#[cfg(test)]
mod tests {
    use qbft::PeerIndex;

    use super::*;

    const FIRST: Duration = Duration::from_millis(250);
    const CAP: Duration = Duration::from_secs(5);
    const PEER: PeerIndex = PeerIndex(3);

    #[test]
    fn delays_double_up_to_the_cap_and_never_exceed_it() {
        let mut redial = Redial::new(FIRST, CAP, CAP, 7);
        let mut now = Instant::now();
        redial.disconnected(PEER, now);
        let mut delays = Vec::new();
        for _ in 0..8 {
            assert_eq!(redial.take_due(now), [PEER]);
            let next = redial.next().expect("the peer is still absent");
            delays.push(next - now);
            now = next;
        }
        assert!(delays[0] <= FIRST && delays[0] >= FIRST * 74 / 100);
        assert!(delays.iter().all(|delay| *delay <= CAP));
        assert!(delays[7] >= CAP * 74 / 100);
        assert!(delays[4] > delays[1]);
    }

    #[test]
    fn delays_grow_only_after_the_eager_time() {
        let (start, short) = (Instant::now(), FIRST / 5);
        let (mut redial, mut now) = (Redial::new(FIRST, CAP, CAP, 7).eager(start + CAP, short), start);
        redial.disconnected(PEER, now);
        let mut delay = |now: &mut Instant| {
            redial.take_due(*now);
            let before = std::mem::replace(now, redial.next().expect("the peer is still absent"));
            *now - before
        };
        while now < start + CAP {
            assert!(delay(&mut now) <= short);
        }
        assert!((short..=FIRST).contains(&delay(&mut now)));
        assert!(delay(&mut now) > FIRST);
    }

    #[test]
    fn a_connected_peer_is_not_dialled() {
        let mut redial = Redial::new(FIRST, CAP, CAP, 7);
        let now = Instant::now();
        redial.disconnected(PEER, now);
        redial.connected(PEER, now);
        assert_eq!(redial.next(), None);
        assert!(redial.take_due(now).is_empty());
    }

    #[test]
    fn a_peer_that_disconnects_at_once_is_dialled_with_backoff() {
        let mut redial = Redial::new(FIRST, CAP, CAP, 7);
        let mut now = Instant::now();
        redial.disconnected(PEER, now);
        for _ in 0..8 {
            assert_eq!(redial.take_due(now), [PEER]);
            redial.connected(PEER, now);
            redial.disconnected(PEER, now);
            assert!(redial.next() > Some(now + FIRST / 2), "the pause goes on");
            now = redial.next().expect("the peer is absent");
        }
        redial.connected(PEER, now);
        redial.disconnected(PEER, now + CAP);
        assert_eq!(redial.next(), Some(now + CAP), "after a long connection the peer is dialled at once");
    }

    #[test]
    fn urgency_shortens_a_long_delay_but_never_dials_in_a_storm() {
        let mut redial = Redial::new(FIRST, CAP, CAP, 7);
        let mut now = Instant::now();
        redial.disconnected(PEER, now);
        for _ in 0..8 {
            redial.take_due(now);
            now = redial.next().expect("the peer is still absent");
        }
        redial.take_due(now);
        redial.hurry(PEER, now);
        assert_eq!(redial.next(), Some(now + FIRST), "not sooner than the first pause after the last dial");
        redial.hurry(PEER, now + CAP);
        assert_eq!(redial.next(), Some(now + FIRST), "urgency never postpones");
    }

    #[test]
    fn two_hosts_do_not_dial_in_step() {
        let delays = |seed| (0..8).map(|failures| jittered(CAP, seed, PEER, failures)).collect::<Vec<_>>();
        assert_ne!(delays(1), delays(2));
    }
}
