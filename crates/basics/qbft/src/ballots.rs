//! Stores the consensus messages of one kind, such as PREPARE, by peer and round, and finds quorums among them.

use crate::{FaultKind, Hash, Message, Round};

/// The maximum number of rounds for which one peer's messages are stored. The limit stops a faulty peer from filling memory with messages
/// for ever more rounds. The lowest round is dropped first, because the peer has moved on from it.
pub(crate) const MAX_ROUNDS: usize = 100;

/// The received messages of one kind. Only the first message from each peer in each round is stored.
///
/// An honest peer sends one message of each kind per round, so nothing is lost, and no peer counts twice. Each peer has its own list. A
/// list longer than [`MAX_ROUNDS`] drops its lowest round, so a peer that floods this node only evicts its own messages.
#[derive(Clone, Debug, Default)]
pub(crate) struct Ballots {
    /// Each peer's messages, sorted by round. A peer usually has just one.
    by_peer: Vec<Vec<Message>>,
}

impl Ballots {
    pub(crate) fn new(peers: usize) -> Ballots {
        Ballots { by_peer: vec![Vec::new(); peers] }
    }

    /// Stores `message` if it is its sender's first in that round. A second, different message is an equivocation fault.
    pub(crate) fn keep(&mut self, message: Message) -> Result<(), FaultKind> {
        let list = &mut self.by_peer[usize::from(message.source.0)];
        match place(list, message.round) {
            Ok(known) if list[known].has_same_content(&message) => Ok(()),
            Ok(_) => Err(FaultKind::Equivocation(message.kind, message.round)),
            Err(free) => {
                list.insert(free, message);
                if list.len() > MAX_ROUNDS {
                    list.remove(0);
                }
                Ok(())
            }
        }
    }

    /// Returns the messages for `round`, at most one per peer.
    pub(crate) fn of(&self, round: Round) -> impl Iterator<Item = &Message> {
        self.by_peer.iter().filter_map(move |list| place(list, round).ok().map(|at| &list[at]))
    }

    /// Returns a value and its votes if at least `quorum` peers voted for that value in `round`.
    ///
    /// Votes from different rounds or for different values are never counted together.
    pub(crate) fn quorum(&self, round: Round, quorum: usize) -> Option<(Hash, Vec<Message>)> {
        if self.of(round).count() < quorum {
            return None;
        }
        let value = self
            .of(round)
            .filter_map(|vote| vote.value)
            .find(|value| self.votes(round, *value).count() >= quorum)?;
        Some((value, self.votes(round, value).cloned().collect()))
    }

    /// Returns each peer's highest-round message, if its round is later than `round`.
    pub(crate) fn latest_after(&self, round: Round) -> impl Iterator<Item = &Message> {
        self.by_peer.iter().filter_map(|list| list.last()).filter(move |message| message.round > round)
    }

    /// Drops the messages of rounds before `round`.
    pub(crate) fn forget_before(&mut self, round: Round) {
        for list in &mut self.by_peer {
            list.retain(|message| message.round >= round);
        }
    }

    fn votes(&self, round: Round, value: Hash) -> impl Iterator<Item = &Message> {
        self.of(round).filter(move |vote| vote.value == Some(value))
    }
}

/// Returns the index of the message for `round` in `list`, or else the index at which to insert it.
fn place(list: &[Message], round: Round) -> Result<usize, usize> {
    list.binary_search_by_key(&round, |message| message.round)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Draft, Kind, PeerIndex};

    fn prepare(source: u8, round: u64, value: u8) -> Message {
        let round = Round::new(round).expect("not zero");
        Draft::of_value(Kind::Prepare, round, Hash([value; 32]), Vec::new())
            .signed(PeerIndex(source), [].into())
    }

    fn rounds_kept(ballots: &Ballots) -> usize {
        ballots.by_peer.iter().map(Vec::len).sum()
    }

    #[test]
    fn the_first_message_of_a_peer_in_a_round_is_kept() {
        let mut ballots = Ballots::new(4);
        assert_eq!(ballots.keep(prepare(2, 5, 1)), Ok(()));
        assert_eq!(ballots.keep(prepare(2, 5, 1)), Ok(()));
        let round = Round::new(5).expect("not zero");
        assert_eq!(ballots.keep(prepare(2, 5, 9)), Err(FaultKind::Equivocation(Kind::Prepare, round)));
        assert_eq!(ballots.of(round).cloned().collect::<Vec<_>>(), [prepare(2, 5, 1)]);
    }

    #[test]
    fn the_messages_of_a_peer_are_limited_and_past_rounds_are_dropped() {
        let mut ballots = Ballots::new(4);
        for round in 1..=300 {
            assert_eq!(ballots.keep(prepare(0, round, 1)), Ok(()));
            assert_eq!(ballots.keep(prepare(3, 301 - round, 1)), Ok(()));
        }
        assert_eq!(rounds_kept(&ballots), 2 * MAX_ROUNDS);
        ballots.forget_before(Round::new(291).expect("not zero"));
        assert_eq!(rounds_kept(&ballots), 2 * 10);
    }
}
