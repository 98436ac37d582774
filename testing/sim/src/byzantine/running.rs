//! Runs the programs of liars in a world.

use qbft::Kind;

use super::{Context, Delivery, Liar, Program};
use crate::world::World;
use crate::world::network::Packet;

impl World {
    pub fn make_liar(&mut self, node: usize, liar: Liar) {
        if liar == Liar::Flooder {
            self.checks.excluded.insert(self.nodes[node].peer);
        }
        match liar {
            Liar::Duplicate if self.nodes[node].engine.is_some() => _ = self.start_lying_duplicate(node),
            liar => self.corrupt(node, liar.program()),
        }
    }

    /// Has the node run that program. It counts as a liar from now on.
    pub fn corrupt(&mut self, node: usize, program: Box<dyn Program>) {
        self.checks.liars.insert(self.nodes[node].peer);
        self.nodes[node].program = Some(program);
    }

    pub(crate) fn liar_sends(&mut self, from: usize, to: usize, packet: Packet) {
        self.with_program(from, |program, context, out| program.send(context, to, packet, out));
    }

    pub(crate) fn liar_receives(&mut self, node: usize, from: usize, packet: &Packet) {
        if self.nodes[node].program.is_some() {
            self.with_program(node, |program, context, out| program.receive(context, from, packet, out));
        }
    }

    fn with_program(
        &mut self,
        node: usize,
        act: impl FnOnce(&mut dyn Program, &mut Context<'_>, &mut Vec<Delivery>),
    ) {
        let Some(mut program) = self.nodes[node].program.take() else { return };
        let (peers, speaks_fast) = (self.peers_of(node), self.speaks_fast(node));
        let mut context = Context {
            me: node,
            peers: &peers,
            speaks_fast,
            now: self.now,
            chain: &self.chain,
            spec: &self.spec,
            random: &mut self.random,
        };
        let mut out = Vec::new();
        act(program.as_mut(), &mut context, &mut out);
        self.nodes[node].program = Some(program);
        let me = self.peer(node);
        for Delivery { to, after_ms, packet } in out {
            // In the fast protocol any vote may bring its value. A liar's proposals do, and in every other slot all its votes.
            let sends_value = match &packet {
                Packet::Consensus(vote) if !self.is_authentic(me, vote) => continue,
                Packet::Consensus(vote) => {
                    vote.message.kind == Kind::PrePrepare || vote.duty.slot.0.is_multiple_of(2)
                }
                _ => false,
            };
            self.post((node, to), after_ms, packet, sends_value);
        }
    }
}
