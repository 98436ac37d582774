//! How far a ceremony has got, for its operator.

use serde::{Deserialize, Serialize};

use super::Ceremony;
use crate::batch::BATCH_BYTES;
use crate::host::Host;
use crate::joint::MakingProgress;
use crate::record::{Failure, Outcome};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    pub stage: Stage,
    /// The peers without which the stage cannot end.
    pub waiting_for: Vec<u8>,
    /// The bytes of the stock that are known to be intact on this disk.
    pub stored_bytes: u64,
    /// The operators, including this one, that have not reported the whole stock of the complete keys, or a backup of them.
    pub without_stock: Vec<u8>,
    pub without_backup: Vec<u8>,
    /// Present while the operators make the batches together.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub making: Option<MakingProgress>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Stage {
    Pairing,
    /// This operator has to compare the code.
    Unconfirmed,
    /// The stock is being made or downloaded.
    Stock,
    /// This keeper computes a VRF tree.
    Roots,
    Audit,
    Complete,
    Failed(Failure),
}

impl<H: Host> Ceremony<H> {
    pub fn progress(&mut self) -> Progress {
        let (me, has_own_backup) = (self.record.me, self.has_own_backup());
        let operators = || 0..self.record.terms.operators;
        let peers_that = |test: &dyn Fn(u8) -> bool| Vec::from_iter(self.peers().filter(|peer| test(*peer)));

        let has_stock = |operator| self.all_keys(operator, |key| key.has_stock);
        let has_backup = |operator| {
            self.reports.get(&operator).map_or(operator == me && has_own_backup, |it| it.has_backup)
        };

        let (stage, waiting_for) = match self.record.outcome {
            Outcome::Failed(failure) => (Stage::Failed(failure), Vec::new()),
            Outcome::Complete => (Stage::Complete, Vec::new()),
            _ if self.record.paired.is_none() => (Stage::Pairing, self.missing_greetings()),
            _ if !self.record.is_confirmed => (Stage::Unconfirmed, Vec::new()),
            _ if let Some(making) = &self.making => (Stage::Stock, making.absent()),
            _ if self.key_without_roots().is_some() => (Stage::Roots, Vec::new()),
            _ if !has_stock(me) => (Stage::Stock, peers_that(&|peer| !self.reports.contains_key(&peer))),
            _ if self.has_passed(me) => (Stage::Audit, peers_that(&|peer| !self.has_passed(peer))),
            _ => (Stage::Audit, peers_that(&|peer| !has_stock(peer))),
        };

        let dealt = self.dealer.as_ref().map(|dealer| dealer.manifest.batches());
        let made = self.making.as_ref().map(|making| making.stored_batches());
        let batches: u64 =
            self.stocks.values().map(|stock| stock.intact()).chain(dealt).chain(made).map(u64::from).sum();
        Progress {
            stage,
            waiting_for,
            stored_bytes: batches * BATCH_BYTES as u64,
            without_stock: operators().filter(|operator| !has_stock(*operator)).collect(),
            without_backup: operators().filter(|operator| !has_backup(*operator)).collect(),
            making: self.making.as_ref().map(|making| making.progress()),
        }
    }
}
