//! Generates the messages that liars send. Liars know every message that was ever signed, and share their keys.

use cluster::NewCluster;
use eth::{Epoch, Root, SignatureBytes};
use qbft::PeerIndex;
use reconfiguration::limits::{LIFETIME_S, PER_AUTHOR};
use reconfiguration::{Body, Content, Id, SignedMessage, Suggestion};

use super::checker::Checker;
use super::contents;
use crate::world::fake::Random;

#[derive(Clone, Copy, Debug)]
pub(super) enum Lie {
    /// Approves all that is recent, whatever conflicts.
    ApprovesAll,
    /// Suggests and approves a change, and shows each node another content with the same times.
    TwoFaced,
    /// Suggests a change to all, and approves it.
    Suggests,
    /// Sends more suggestions than a node keeps.
    Floods,
    /// Signs in the name of other operators, and alters their signed messages.
    Forges,
    Replays,
    /// Sends what honest operators signed for a previous lock, sometimes under the current lock's hash.
    PreviousLock,
    /// Declines, or says that it has failed.
    Retracts,
    /// Releases signatures that are right for some nodes, and wrong for others.
    Signs,
    /// Says that there is a new lock.
    ReportsChange,
}

impl Lie {
    pub(super) fn draw(random: &mut Random) -> Lie {
        use Lie::*;
        let often =
            [ApprovesAll, ApprovesAll, ApprovesAll, Forges, Replays, PreviousLock, Signs, ReportsChange];
        let seldom = [TwoFaced, Suggests, Suggests, Retracts, Retracts, Floods];
        if random.one_in(5) { seldom[random.below(seldom.len())] } else { often[random.below(often.len())] }
    }
}

pub(super) struct Liar<'a> {
    pub(super) me: PeerIndex,
    pub(super) cluster: &'a NewCluster,
    pub(super) now: u64,
    /// The signed messages seen on the network, oldest first.
    pub(super) overheard: &'a [SignedMessage],
    /// The suggestions that operators talk about, the oldest first.
    pub(super) topics: &'a mut Vec<Id>,
    pub(super) checker: &'a mut Checker,
    pub(super) random: &'a mut Random,
}

impl Liar<'_> {
    pub(super) fn lie_to(&mut self, lie: Lie, nodes: usize) -> Vec<Vec<SignedMessage>> {
        match lie {
            Lie::Suggests | Lie::ApprovesAll => vec![self.response(lie); nodes],
            _ => (0..nodes)
                .map(|_| if self.random.one_in(3) { Vec::new() } else { self.response(lie) })
                .collect(),
        }
    }

    fn response(&mut self, lie: Lie) -> Vec<SignedMessage> {
        let recent: Vec<Id> = self.topics.iter().rev().take(4).copied().collect();
        let id = recent.get(self.random.below(4)).or(recent.first()).copied().unwrap_or(Id(Root([0; 32])));
        let nodes = self.cluster.nodes.len() as u8;
        match lie {
            Lie::ApprovesAll => recent.into_iter().map(|id| self.say(Body::Approval(id))).collect(),
            Lie::TwoFaced | Lie::Suggests => {
                let content = contents::draw(nodes, self.now, self.random);
                let said = self.suggest(content, LIFETIME_S);
                self.topics.push(said[0].id());
                said.into()
            }
            Lie::Floods => {
                let lifetime = [60, LIFETIME_S][self.random.below(2)];
                let one = |_| {
                    let content = contents::fees(self.now, self.random);
                    self.say(self.suggestion(content, lifetime))
                };
                (0..PER_AUTHOR + 2).map(one).collect()
            }
            Lie::Forges => {
                let (lock, key) =
                    (self.cluster.lock.lock_hash, &self.cluster.nodes[usize::from(self.me.0)].key);
                let others = (0..=nodes).map(PeerIndex).filter(|other| *other != self.me);
                let mut forged: Vec<_> =
                    others.map(|other| SignedMessage::sign(lock, other, Body::Approval(id), key)).collect();
                for mut changed in self.any_overheard(2) {
                    changed.body = Body::Approval(id);
                    forged.push(changed);
                }
                forged
            }
            Lie::Replays => self.any_overheard(12),
            Lie::PreviousLock => {
                let other = self.random.below(nodes.into());
                let key = &self.cluster.nodes[other].key;
                let previous =
                    SignedMessage::sign(Root([9; 32]), PeerIndex(other as u8), Body::Approval(id), key);
                let mut relabelled = previous.clone();
                relabelled.lock = self.cluster.lock.lock_hash;
                vec![previous, relabelled]
            }
            Lie::Retracts => {
                let body = if self.random.one_in(2) { Body::Decline(id) } else { Body::Failure(id) };
                vec![self.say(body)]
            }
            Lie::Signs => {
                let signatures = match self.random.one_in(2) {
                    true => contents::signatures(id, self.me),
                    false => vec![SignatureBytes([1; 96])],
                };
                vec![self.say(Body::Signatures { id, signatures })]
            }
            Lie::ReportsChange => vec![self.say(Body::Changed { id, last_epoch: Some(Epoch(5)) })],
        }
    }

    fn suggestion(&self, content: Content, lifetime_s: u64) -> Body {
        Body::Suggestion(Suggestion { created: self.now, expires: self.now + lifetime_s, content })
    }

    fn suggest(&mut self, content: Content, lifetime_s: u64) -> [SignedMessage; 2] {
        let suggestion = self.say(self.suggestion(content, lifetime_s));
        let approval = self.say(Body::Approval(suggestion.id()));
        [suggestion, approval]
    }

    fn say(&mut self, body: Body) -> SignedMessage {
        let key = &self.cluster.nodes[usize::from(self.me.0)].key;
        let message = SignedMessage::sign(self.cluster.lock.lock_hash, self.me, body, key);
        self.checker.says(&message);
        message
    }

    fn any_overheard(&mut self, most: usize) -> Vec<SignedMessage> {
        let known = self.overheard.len();
        (0..most.min(known)).map(|_| self.overheard[self.random.below(known)].clone()).collect()
    }
}
