//! How long a node waits in a round before it asks its peers to skip the round.

use qbft::{Hash, Round, Time};

/// Patience doubles at most so often. By then the timer of the wire ends the rounds sooner.
const MOST_DOUBLINGS: u32 = 10;

/// One node's patience with the rounds of one instance.
#[derive(Debug, Default)]
pub(crate) struct Patience {
    /// Whether this node asks to skip rounds. Once it does, it goes on doing so in this instance: after skipped rounds the timer of the
    /// wire is far away, and a peer that begins to pose as an old one must not be able to leave the cluster to it.
    pub(crate) is_on: bool,
    /// When to look again whether patience has run out.
    pub(crate) check_at: Option<Time>,
    /// The current round with its proposal, and since when this node has seen them.
    progress: Option<((Round, Option<Hash>), Time)>,
    /// In how many rounds patience has run out.
    exhausted: u32,
}

impl Patience {
    /// Since when the instance has been in this round with this proposal. A proposal renews the patience, so that a leader which was a
    /// little late is not skipped while the votes for its value are on their way.
    pub(crate) fn unchanged_since(&mut self, round: Round, proposal: Option<Hash>, now: Time) -> Time {
        self.progress.take_if(|(known, _)| *known != (round, proposal));
        self.progress.get_or_insert(((round, proposal), now)).1
    }

    /// The patience for the current round. It doubles whenever it has run out f + 1 times, since an honest leader was among those rounds.
    pub(crate) fn length_ns(&self, first_ns: i64, faults: usize) -> i64 {
        let leaders = u32::try_from(faults).unwrap_or(u32::MAX).saturating_add(1);
        first_ns << (self.exhausted / leaders).min(MOST_DOUBLINGS)
    }

    pub(crate) fn run_out(&mut self) {
        self.exhausted = self.exhausted.saturating_add(1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patience_doubles_after_f_plus_one_rounds_up_to_a_limit() {
        let mut patience = Patience::default();
        let mut next = || {
            let length = patience.length_ns(1, 2);
            patience.run_out();
            length
        };
        assert_eq!([(); 7].map(|()| next()), [1, 1, 1, 2, 2, 2, 4]);
        assert_eq!((0..1_000).map(|_| next()).max(), Some(1_024));
    }

    #[test]
    fn a_new_round_and_a_proposal_each_renew_patience() {
        let (mut patience, first, value) = (Patience::default(), Round::FIRST, Some(Hash([1; 32])));
        let states = [(first, None), (first, None), (first, value), (first, value), (first.next(), None)];
        let since = (0..)
            .zip(states)
            .map(|(now, (round, value))| patience.unchanged_since(round, value, Time(now)).0);
        assert_eq!(since.collect::<Vec<_>>(), [0, 0, 2, 2, 4]);
    }
}
