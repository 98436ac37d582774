//! The timeout after which a node asks its peers to skip a stalled consensus round and move on to the next leader. It grows when rounds
//! keep timing out, to adapt to a slow network.

use qbft::{Hash, Round, Time};

/// The maximum number of times that the skip timeout can double. The skip timeout is how long a node waits in a stalled consensus round
/// before it asks its peers to move on. It doubles when rounds keep timing out.
///
/// More doublings would have no effect. Each QBFT round also has a fixed deadline, which would come first even if rounds are lengthened for
/// a high-latency network.
const MOST_DOUBLINGS: u32 = 10;

/// The skip timeout of one consensus instance, which lets a stalled round end before its fixed QBFT deadline.
///
/// The timeout restarts with each new round and each new proposal. If it expires, this node asks its peers to move on to a later round.
#[derive(Debug)]
pub(crate) struct RoundTimeout {
    /// Whether this node asks its peers to skip a stalled consensus round, instead of waiting for the round's deadline. Skipping can turn
    /// on only while all connected peers support it. Charon does not.
    ///
    /// Once on, skipping stays on for this consensus instance, whoever connects later. Each round's deadline is fixed by the round number,
    /// so after a few skips the current round's deadline is far away. If skipping could turn off, a peer could stall the cluster until that
    /// deadline by claiming not to support skipping.
    pub(crate) is_on: bool,
    /// When this node will give up on the current round and ask its peers to skip it. The deadline is recomputed before the node acts on
    /// it, because a new round or proposal restarts the timeout.
    pub(crate) check_at: Option<Time>,
    /// The current round, the hash of its proposal if there is one, and when either last changed. The timeout is measured from that time.
    progress: Option<((Round, Option<Hash>), Time)>,
    /// How many times the base timeout is already doubled when this duty starts. For example, with 2, the node waits four times the base
    /// timeout before it asks to skip a stalled round.
    ///
    /// The number is carried over from the last decided duty of this kind. Otherwise, on a slow network, every duty would waste its first
    /// rounds on a timeout that is too short.
    remembered: u32,
    /// The number of rounds in which this node's wait for progress has timed out. The timeout doubles after every f + 1 such rounds, where
    /// f is the number of faulty nodes tolerated.
    exhausted: u32,
    /// The number of consecutive round leaders needed to include at least one honest node. This is f + 1, where f is the number of faulty
    /// nodes that the cluster tolerates.
    leaders: u32,
}

impl RoundTimeout {
    pub(crate) fn new(faults: usize, remembered: u32) -> RoundTimeout {
        let leaders = u32::try_from(faults).unwrap_or(u32::MAX).saturating_add(1);
        RoundTimeout { is_on: false, check_at: None, progress: None, remembered, exhausted: 0, leaders }
    }

    /// Returns the time at which consensus last made progress, which is where the timeout for skipping a stalled round starts. If `round`
    /// or `proposal` differs from the previous call, records `now` as that time.
    ///
    /// A new proposal counts as progress so that the votes for it have time to arrive. Otherwise a slightly late leader would be skipped.
    pub(crate) fn unchanged_since(&mut self, round: Round, proposal: Option<Hash>, now: Time) -> Time {
        self.progress.take_if(|(known, _)| *known != (round, proposal));
        self.progress.get_or_insert(((round, proposal), now)).1
    }

    /// Returns the time since which this node has been waiting for progress in `round`. If it waits too long, it asks its peers to skip the
    /// round. Returns `None` if `round` is not the latest round that it has waited in.
    pub(crate) fn waiting_since(&self, round: Round) -> Option<Time> {
        self.progress.filter(|((latest, _), _)| *latest == round).map(|(_, since)| since)
    }

    /// Returns how long to wait before asking to skip the current round: the base timeout `first_ns`, with all doublings so far applied.
    ///
    /// The wait doubles each time that f + 1 more rounds have timed out, where f is the number of faulty nodes tolerated. That many
    /// failures cannot all be blamed on faulty leaders, so the wait is probably too short.
    pub(crate) fn length_ns(&self, first_ns: i64) -> i64 {
        first_ns.saturating_mul(1 << self.doublings())
    }

    fn doublings(&self) -> u32 {
        self.remembered.saturating_add(self.exhausted / self.leaders).min(MOST_DOUBLINGS)
    }

    pub(crate) fn run_out(&mut self) {
        self.exhausted = self.exhausted.saturating_add(1);
    }

    /// Records that a round has reached its fixed QBFT deadline. If this node was still waiting to ask for a skip, the round counts towards
    /// doubling that wait.
    ///
    /// The wait adapts to a slow network by counting the rounds that time out. On such a network, the QBFT deadline may keep coming first.
    /// Ignoring those rounds would leave the wait too short for later rounds and duties.
    pub(crate) fn outlast_round(&mut self) {
        if self.check_at.take().is_some() {
            self.run_out();
        }
    }

    /// Returns the number of doublings of the skip timeout that the next duty of this kind should start with.
    ///
    /// The result is the fewest doublings that make the base timeout, `first_ns`, at least `took_ns`, the duration of the deciding round.
    /// Two limits apply:
    ///
    /// - The result is at most one lower than the number that this duty started with.
    /// - The result is no higher than the number that this duty has reached through timeouts. Otherwise a Byzantine leader could raise the
    ///   timeout just by making its own round slow.
    pub(crate) fn to_remember(&self, first_ns: i64, took_ns: i64) -> u32 {
        let is_enough = |doublings: &u32| first_ns.saturating_mul(1 << doublings) >= took_ns;
        (self.remembered.saturating_sub(1)..self.doublings()).find(is_enough).unwrap_or(self.doublings())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn round_timeout_doubles_after_f_plus_one_rounds_up_to_a_limit() {
        let mut round_timeout = RoundTimeout::new(2, 0);
        let mut next = || {
            let length = round_timeout.length_ns(1);
            round_timeout.run_out();
            length
        };
        assert_eq!([(); 7].map(|()| next()), [1, 1, 1, 2, 2, 2, 4]);
        assert_eq!((0..1_000).map(|_| next()).max(), Some(1_024));
    }

    #[test]
    fn a_new_round_and_a_proposal_each_renew_round_timeout() {
        let (mut round_timeout, first, value) = (RoundTimeout::new(1, 0), Round::FIRST, Some(Hash([1; 32])));
        let states = [(first, None), (first, None), (first, value), (first, value), (first.next(), None)];
        let since = (0..)
            .zip(states)
            .map(|(now, (round, value))| round_timeout.unchanged_since(round, value, Time(now)).0);
        assert_eq!(since.collect::<Vec<_>>(), [0, 0, 2, 2, 4]);
    }

    #[test]
    fn only_doublings_that_were_reached_and_needed_are_remembered_and_they_fade_one_by_one() {
        // The remembered doublings, the rounds that timed out, how long the last round took, and the doublings remembered afterwards.
        for (remembered, exhausted, took_ns, expected) in [
            (0, 0, 9_000, 0),
            (0, 6, 9_000, 3),
            (0, 6, 400, 2),
            (0, 6, 401, 3),
            (0, 20, 100, 0),
            (3, 0, 1, 2),
            (3, 0, 800, 3),
        ] {
            let mut round_timeout = RoundTimeout::new(1, remembered);
            (0..exhausted).for_each(|_| round_timeout.run_out());
            assert_eq!(
                round_timeout.to_remember(100, took_ns),
                expected,
                "{remembered} {exhausted} {took_ns}"
            );
        }
    }
}
