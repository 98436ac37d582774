//! A keeper's switch to the seeds of the next generation.
//!
//! A leaf that the old seeds have opened had the votes of a quorum. Any quorum of reports includes an honest one of those voters, who
//! reports only after it has stopped voting. So floors above a quorum of reports lie above every such leaf.

use super::{Keeper, Output};
use crate::channel::{Envelope, Subject};
use crate::error::Error;
use crate::ledger::{Age, Floors};
use crate::secrets::Secrets;

impl Keeper {
    pub(super) fn switch(&mut self, next: Secrets, out: &mut Vec<Output>) {
        if let Err(error) = next.newcomer_after(&self.secrets) {
            out.push(Output::Ignored(error));
            return;
        }
        // A keeper that still awaits reports does not know the floors that its own report would have to cover.
        if self.ledger.awaits_reports() {
            out.push(Output::Ignored(Error::WrongGeneration));
            return;
        }
        self.ledger.enter(next.generation());
        self.secrets = next;
        self.sessions.clear();
        self.early.clear();
        self.reports.clear();
        self.switch_write = Some(self.write(out));
    }

    pub(super) fn send_report(&self, out: &mut Vec<Output>) {
        // Until the switch is durable, a crash would bring the keeper back with its old seeds, and it would vote above its report.
        if self.switch_write.is_some() {
            return;
        }
        let Some(floors) = self.ledger.own_report() else { return };
        for peer in self.secrets.peers().iter() {
            let report = Envelope::seal(
                &self.secrets.channel_keys,
                &self.ledger.hasher,
                peer,
                Subject::Report,
                &floors.to_bytes(),
            );
            out.push(Output::Send(report));
        }
    }

    pub(super) fn receive_report(&mut self, age: Age, envelope: &Envelope, out: &mut Vec<Output>) {
        let floors = match self.open_report(age, envelope) {
            Ok(floors) => floors,
            Err(error) => {
                out.push(Output::Ignored(error));
                return;
            }
        };
        if !self.ledger.awaits_reports() {
            return;
        }
        self.reports.entry(envelope.sender).or_insert(floors);
        if let Some(own) = self.ledger.own_report() {
            self.reports.insert(self.secrets.operator(), own);
        }
        if self.reports.len() < self.secrets.generation().quorum() {
            return;
        }
        #[cfg(test)]
        if crate::probe::is_planted(crate::probe::Bug::ForgottenFloors) {
            self.reports.clear();
        }
        self.ledger.accept_reports(self.reports.values());
        self.write(out);
        out.push(Output::Switched);
    }

    fn open_report(&self, age: Age, envelope: &Envelope) -> Result<Floors, Error> {
        let content = envelope.open(&self.secrets.channel_keys, &self.ledger.hasher, size_of::<Floors>())?;
        let replacement = self.secrets.generation().replacement.ok_or(Error::WrongGeneration)?;
        let floors = Floors::from_bytes(&content);
        // The newcomer never voted with the old seeds, so its word cannot stand for that of the operator who has left.
        if envelope.sender == replacement.newcomer || !floors.are_possible(self.ledger.hasher.scheme(), age) {
            return Err(Error::ImpossibleReport { sender: envelope.sender });
        }
        Ok(floors)
    }
}
