//! Messages that a liar has received, to repeat or alter them later.

use std::collections::BTreeMap;

use duty::{ConsensusMessage, Duty, PartialSet, Value};
use qbft::{Hash, Kind};

use crate::world::fake::Random;
use crate::world::network::Packet;

/// Duties whose messages are kept.
const DUTIES: usize = 12;

/// Messages kept for each.
const MESSAGES: usize = 96;

#[derive(Debug, Default)]
pub(crate) struct Recorder {
    said: BTreeMap<Duty, Vec<ConsensusMessage>>,
    partials: Vec<PartialSet>,
}

impl Recorder {
    pub(crate) fn record(&mut self, packet: &Packet) {
        match packet {
            Packet::Consensus(message) => {
                let said = self.said.entry(message.duty).or_default();
                if said.len() < MESSAGES {
                    said.push(message.clone());
                }
                while self.said.len() > DUTIES {
                    self.said.pop_first();
                }
            }
            Packet::Message(_) | Packet::WatermarkQuery { .. } | Packet::WatermarkReply(_) => {}
            Packet::Partials(set) => {
                self.partials.push(set.clone());
                if self.partials.len() > MESSAGES {
                    self.partials.remove(0);
                }
            }
        }
    }

    pub(crate) fn any(&self, random: &mut Random) -> Option<&ConsensusMessage> {
        let said = self.said.values().nth(random.below(self.said.len().max(1)))?;
        said.get(random.below(said.len().max(1)))
    }

    pub(crate) fn any_partials(&self, random: &mut Random) -> Option<&PartialSet> {
        self.partials.get(random.below(self.partials.len().max(1)))
    }

    pub(crate) fn of_kind(&self, duty: Duty, kind: Kind) -> impl Iterator<Item = &ConsensusMessage> {
        let said = self.said.get(&duty).into_iter().flatten();
        said.filter(move |said| said.message.kind == kind)
    }

    pub(crate) fn other_value(&self, duty: Duty, than: Hash) -> Option<&Value> {
        let mut values = self.said.get(&duty)?.iter().flat_map(|said| &said.values);
        values.find(|value| value.hash != than)
    }
}
