//! Sends false proposals of later rounds, false prepared values and false decisions, with justifications that are too short,
//! padded or for something else.

use duty::ConsensusMessage;
use qbft::{Hash, Kind, Message, PeerIndex, Round};

use super::recorder::Recorder;
use super::{Context, Delivery, Program};
use crate::world::network::Packet;

#[derive(Debug, Default)]
pub(super) struct JustificationForger {
    recorder: Recorder,
}

impl Program for JustificationForger {
    fn send(&mut self, context: &mut Context<'_>, to: usize, packet: Packet, out: &mut Vec<Delivery>) {
        self.recorder.record(&packet);
        if let Packet::Consensus(message) = &packet {
            let forged = self.forge(context, message);
            out.extend(forged.map(|forged| Delivery { to, after_ms: 0, packet: Packet::Consensus(forged) }));
        }
        out.push(Delivery { to, after_ms: 5, packet });
    }

    fn receive(
        &mut self,
        _context: &mut Context<'_>,
        _from: usize,
        packet: &Packet,
        _out: &mut Vec<Delivery>,
    ) {
        self.recorder.record(packet);
    }
}

impl JustificationForger {
    fn forge(&self, context: &mut Context<'_>, honest: &ConsensusMessage) -> Option<ConsensusMessage> {
        let mut forged = honest.clone();
        let named = honest.message.value.or(honest.message.prepared_value)?;
        let value = self.recorder.other_value(honest.duty, named).cloned();
        let value = value.or_else(|| honest.values.first().cloned())?;
        let message = &mut forged.message;
        match context.random.below(4) {
            0 => {
                message.kind = Kind::PrePrepare;
                message.value = Some(value.hash);
                message.round =
                    Round::new(message.round.number().saturating_add(context.random.below(3) as u64))?;
                message.justification = self.repeated(honest, Kind::RoundChange);
            }
            1 => {
                message.kind = Kind::RoundChange;
                (message.value, message.prepared_value) = (None, Some(value.hash));
                message.prepared_round = message.round.number();
                message.round = message.round.next();
                message.justification = self.repeated(honest, Kind::Prepare);
            }
            2 => {
                message.kind = Kind::Decided;
                message.value = Some(value.hash);
                message.justification = self.repeated(honest, Kind::Commit);
            }
            _ => {
                let one = message.justification.first().cloned();
                message.justification.extend(one);
                message.justification.extend(own_commits(message.source, message.round, value.hash));
            }
        }
        forged.values.push(value);
        Some(forged)
    }

    /// Others' messages of that kind, the first one three times.
    fn repeated(&self, honest: &ConsensusMessage, kind: Kind) -> Vec<Message> {
        let bare = |said: &ConsensusMessage| Message { justification: Vec::new(), ..said.message.clone() };
        let mut entries: Vec<Message> = self.recorder.of_kind(honest.duty, kind).map(bare).collect();
        if let Some(first) = entries.first().cloned() {
            entries.extend([first.clone(), first]);
        }
        entries.truncate(16);
        entries
    }
}

fn own_commits(source: PeerIndex, round: Round, value: Hash) -> Vec<Message> {
    let commit = Message {
        kind: Kind::Commit,
        source,
        round,
        value: Some(value),
        prepared_round: 0,
        prepared_value: None,
        justification: Vec::new(),
        wire: [].into(),
    };
    vec![commit; 3]
}
