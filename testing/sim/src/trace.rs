//! The lines that `proof/traces.py` reads. A trace has the events of one validator that the proof speaks of.
//!
//! A line has a slot, the name of an event and whole numbers. The number -1 stands for none.

use std::fmt::Write;

use slashing::{Signable, Watermark};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Trace(String);

impl Trace {
    pub(crate) fn note(&mut self, slot: i64, event: &str, numbers: &[&[i64]]) {
        let _ = write!(self.0, "{slot} {event}");
        numbers.iter().copied().flatten().for_each(|number| _ = write!(self.0, " {number}"));
        self.0.push('\n');
    }

    pub fn text(&self) -> &str {
        &self.0
    }
}

pub(crate) fn parts(Watermark { vote, block }: Watermark) -> [i64; 3] {
    let numbers = [vote.map(|vote| vote.source.0), vote.map(|vote| vote.target.0), block.map(|slot| slot.0)];
    numbers.map(|number| number.map_or(-1, |number| i64::try_from(number).unwrap_or(i64::MAX)))
}

/// A vote or a block as the watermark of it alone, and the begin of its signing root.
pub(crate) fn message(what: Signable, root: eth::Root) -> [i64; 4] {
    let [source, target, slot] = parts(Watermark::of(what));
    [source, target, slot, root.0[..7].iter().fold(0, |number, byte| number << 8 | i64::from(*byte))]
}
