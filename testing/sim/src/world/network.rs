//! The network: connections delay, repeat and reorder messages. A lost message breaks its connection.

use std::collections::{BTreeMap, BTreeSet};

use duty::{
    ConsensusMessage, Duty, Input, PartialSet, PeerMessage, Time, To, WatermarkQuery, WatermarkQueryId,
    WatermarkReply,
};
use qbft::{Hash, Kind, Message, PeerIndex, Round};

use super::{Event, World};

#[derive(Clone, Debug, Default)]
pub(super) struct Network {
    /// The link directions that are cut. Both ends detect this.
    cut: BTreeSet<(usize, usize)>,
    /// The link directions in which all messages are lost. No node detects this.
    silent: BTreeSet<(usize, usize)>,
    /// When broken connections work again. Messages are lost until then.
    broken: BTreeMap<(usize, usize), Time>,
    /// The consensus messages that each operator signed. Liars can forge no others.
    signed: BTreeSet<(Duty, PeerIndex, SignedFields)>,
}

/// What the signature of a consensus message covers.
type SignedFields = (Kind, Round, Option<Hash>, u64, Option<Hash>);

#[derive(Clone, Debug)]
pub enum Packet {
    Consensus(ConsensusMessage),
    Partials(PartialSet),
    /// An unsigned message of the fast protocol.
    Message(PeerMessage),
    WatermarkQuery {
        requester: usize,
        id: WatermarkQueryId,
        query: WatermarkQuery,
    },
    WatermarkReply(WatermarkReply),
}

impl World {
    /// Cuts all connections except those within a group.
    pub fn partition(&mut self, groups: &[&[usize]]) {
        let together =
            |a: usize, b: usize| groups.iter().any(|group| group.contains(&a) && group.contains(&b));
        for a in 0..self.nodes.len() {
            for b in self.peers_of(a) {
                if !together(a, b) {
                    self.cut(a, b);
                }
            }
        }
    }

    /// Cuts one direction of a link. The sender detects this.
    fn cut(&mut self, from: usize, to: usize) {
        if self.network.cut.insert((from, to)) {
            let peer = self.peer(to);
            self.input_in(from, 0, Input::Disconnected(peer));
        }
    }

    /// Drops all messages in one direction. Neither node detects this.
    pub fn drop_silently(&mut self, from: usize, to: usize) {
        if from != to {
            self.network.silent.insert((from, to));
        }
    }

    pub fn heal(&mut self) {
        let silent = std::mem::take(&mut self.network.silent);
        // Nodes detect the silence, and reconnect.
        let pairs: BTreeSet<_> = silent.into_iter().map(|(a, b)| (a.min(b), a.max(b))).collect();
        for pair in pairs {
            self.break_connection(pair);
        }
        for (a, b) in std::mem::take(&mut self.network.cut) {
            if a < b {
                self.connect(a, b);
            }
        }
    }

    /// Schedules a connection, if both nodes run.
    pub(super) fn connect(&mut self, a: usize, b: usize) {
        let is_possible = !self.network.cut.contains(&(a, b)) && self.is_running(a) && self.is_running(b);
        if is_possible {
            let after_ms = self.random.between(20, 200);
            let broken = self.network.broken.get(&(a.min(b), a.max(b))).copied().unwrap_or(self.now);
            self.schedule(self.now.plus_ms(after_ms).max(broken), Event::Connect(a, b));
            self.send_version(a, b);
            self.send_version(b, a);
        }
    }

    /// Connects two nodes, if that is still possible.
    pub(super) fn connect_now(&mut self, a: usize, b: usize) {
        let [a, b] = [a, b].map(|node| self.process_left(node));
        let is_cut = self.network.cut.contains(&(a, b)) || self.network.cut.contains(&(b, a));
        if is_cut || self.is_broken(a, b) || !self.is_running(a) || !self.is_running(b) {
            return;
        }
        let (peer_a, peer_b) = (self.peer(a), self.peer(b));
        self.step(a, Input::Connected(peer_b));
        self.step(b, Input::Connected(peer_a));
    }

    /// The node, or the other process with its key if it has ended: peers connect again to that one.
    fn process_left(&self, node: usize) -> usize {
        let runs = |other: &usize| self.is_running(*other);
        let others = || self.nodes_of(self.peer(node)).into_iter().find(runs);
        if runs(&node) { node } else { others().unwrap_or(node) }
    }

    /// Returns the other operators' running nodes that would respond to a request from this node.
    pub(super) fn reachable_from(&self, node: usize) -> Vec<usize> {
        let is_lost = |way| self.network.cut.contains(&way) || self.network.silent.contains(&way);
        let mut peers = self.peers_of(node);
        peers.retain(|&peer| {
            self.is_running(peer)
                && !is_lost((node, peer))
                && !is_lost((peer, node))
                && !self.is_broken(node, peer)
        });
        peers
    }

    fn is_broken(&self, a: usize, b: usize) -> bool {
        self.network.broken.get(&(a.min(b), a.max(b))).is_some_and(|until| self.now < *until)
    }

    /// Peers exchange versions and the time once they are connected.
    fn send_version(&mut self, from: usize, to: usize) {
        self.measure_clock(to, from);
        if let Some(reads_plural_contributions) = self.nodes[from].reads_plurals {
            let peer = self.peer(from);
            self.input_in(to, 250, Input::PeerInfo { peer, reads_plural_contributions });
        }
    }

    /// Sends a packet to every node of these operators. `sends_value` says whether a vote brings its value in the fast protocol.
    pub(super) fn send_packet(&mut self, from: usize, to: To, packet: Packet, sends_value: bool) {
        let nodes = match to {
            To::All => self.peers_of(from),
            To::Peer(peer) => self.nodes_of(peer),
        };
        let Some((last, others)) = nodes.split_last() else { return };
        others.iter().for_each(|to| self.hand_over(from, *to, packet.clone(), sends_value));
        self.hand_over(from, *last, packet, sends_value);
    }

    pub(super) fn deliver(&mut self, from: usize, to: usize, packet: Packet) {
        self.hand_over(from, to, packet, true);
    }

    /// A liar's program may change a packet before it leaves.
    fn hand_over(&mut self, from: usize, to: usize, packet: Packet, sends_value: bool) {
        if self.nodes[from].program.is_some() {
            return self.liar_sends(from, to, packet);
        }
        self.post((from, to), 0, packet, sends_value);
    }

    pub(crate) fn post(
        &mut self,
        (from, to): (usize, usize),
        after_ms: i64,
        packet: Packet,
        sends_value: bool,
    ) {
        let is_lost = self.network.cut.contains(&(from, to)) || self.network.silent.contains(&(from, to));
        if is_lost || !self.is_running(to) {
            return;
        }
        if self.is_broken(from, to) {
            return;
        }
        let Some(packet) = self.on_wire(from, to, packet, sends_value) else { return };
        let pair = (from.min(to), from.max(to));
        if self.random.per_mille(self.settings.lost) {
            return self.break_connection(pair);
        }
        let is_fast = self.is_fast_link(from, to);
        let left_at =
            self.uplinks.as_mut().map_or(self.now, |uplinks| uplinks.send(from, self.now, &packet, is_fast));
        let after_ms = after_ms + (left_at.0 - self.now.0) / 1_000_000;
        if self.random.per_mille(self.settings.duplicated) {
            self.arrive_later(from, to, after_ms, packet.clone());
        }
        self.arrive_later(from, to, after_ms, packet);
    }

    /// How many bytes the node has sent. They are counted only in a world with an uplink.
    pub fn bytes_sent(&self, node: usize) -> u64 {
        self.uplinks.as_ref().map_or(0, |uplinks| uplinks.sent_by(node))
    }

    fn arrive_later(&mut self, from: usize, to: usize, after_ms: i64, packet: Packet) {
        let after_ms = after_ms + self.delay_ms(from, to);
        if self.nodes[to].program.is_some() {
            let packet = Box::new(packet.clone());
            self.schedule(self.now.plus_ms(after_ms), Event::LiarReceives { node: to, from, packet });
        }
        let input = match packet {
            Packet::Consensus(message) => Input::Consensus { from: self.peer(from), message },
            Packet::Partials(set) => Input::Partials { from: self.peer(from), set },
            Packet::Message(message) => Input::Message { from: self.peer(from), message },
            Packet::WatermarkQuery { requester, id, query } => {
                self.requesters.insert(id, requester);
                Input::WatermarkQuery { from: self.peer(from), id, query }
            }
            Packet::WatermarkReply(reply) => Input::WatermarkReply { from: self.peer(from), reply },
        };
        self.input_in(to, after_ms, input);
    }

    /// Breaks a connection, which is the only way in which a stream loses data. Both ends detect this, and reconnect.
    fn break_connection(&mut self, (a, b): (usize, usize)) {
        if self.is_broken(a, b) {
            return;
        }
        let after_ms = self.random.between(10, 300);
        let until = self.now.plus_ms(after_ms + 50);
        self.network.broken.insert((a, b), until);
        let (peer_a, peer_b) = (self.peer(a), self.peer(b));
        self.input_in(a, after_ms, Input::Disconnected(peer_b));
        self.input_in(b, after_ms, Input::Disconnected(peer_a));
        self.schedule(until, Event::Connect(a, b));
    }

    pub(super) fn is_running(&self, node: usize) -> bool {
        self.nodes[node].engine.is_some()
    }

    /// Keeps a signed message if there are liars who might forge it.
    pub(super) fn register(&mut self, message: &ConsensusMessage) {
        if !self.checks.liars.is_empty() {
            let of_sender = &message.message;
            self.network.signed.insert((message.duty, of_sender.source, signed_fields(of_sender)));
        }
    }

    pub(crate) fn is_authentic(&self, liar: PeerIndex, message: &ConsensusMessage) -> bool {
        let mut entries = std::iter::once(&message.message).chain(&message.message.justification);
        entries.all(|entry| {
            entry.source == liar
                || self.is_liar(entry.source)
                || self.network.signed.contains(&(message.duty, entry.source, signed_fields(entry)))
        })
    }

    /// Liars share their keys.
    fn is_liar(&self, peer: PeerIndex) -> bool {
        self.checks.liars.contains(&usize::from(peer.0))
    }
}

fn signed_fields(message: &Message) -> SignedFields {
    (message.kind, message.round, message.value, message.prepared_round, message.prepared_value)
}
