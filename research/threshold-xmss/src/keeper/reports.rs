//! The reports by which one generation's keepers cede their unused leaves to the next generation's. The ledger has the rule.

use super::{Keeper, Output};
use crate::channel::{Envelope, Subject};
use crate::error::Error;
use crate::handover::HandoverKeys;
use crate::ledger::{Age, Floors};

impl Keeper {
    pub(super) fn retire(&mut self, keys: &HandoverKeys, out: &mut Vec<Output>) -> Result<(), Error> {
        keys.check_former(&self.secrets)?;
        let was_retired = self.ledger.is_retired();
        self.ledger.retire(&keys.next)?;
        if !was_retired {
            self.retirement_write = self.write(out);
        }
        // A keeper that still awaits reports has nothing to cede. It reports when the input is repeated.
        let Some(floors) = self.ledger.report() else { return Ok(()) };
        let content = floors.to_bytes();
        let seal = |recipient| {
            Envelope::seal(&keys.report_keys, &self.ledger.hasher, recipient, Subject::Report, &content)
        };
        self.unsent_reports = keys.next.operators().iter().map(seal).collect();
        self.send_reports(out);
        Ok(())
    }

    pub(super) fn send_reports(&mut self, out: &mut Vec<Output>) {
        // Until the retirement is durable, a crash would let the keeper vote above its report.
        if self.durable_write >= self.retirement_write {
            out.extend(self.unsent_reports.drain(..).map(Output::Send));
        }
    }

    pub(super) fn receive_report(
        &mut self,
        age: Age,
        envelope: &Envelope,
        out: &mut Vec<Output>,
    ) -> Result<(), Error> {
        let content = envelope.open(&self.secrets.report_keys, &self.ledger.hasher, size_of::<Floors>())?;
        let floors = Floors::from_bytes(&content);
        if !floors.are_possible(self.ledger.hasher.scheme(), age) {
            return Err(Error::ImpossibleReport { sender: envelope.sender });
        }
        let floors_before = self.ledger.inherited_floors();
        self.ledger.add_report(envelope.sender, floors);
        #[cfg(test)]
        if crate::probe::is_planted(crate::probe::Bug::ForgottenFloors) {
            self.ledger.add_report(envelope.sender, Floors::default());
        }
        if self.ledger.inherited_floors() != floors_before {
            self.write(out);
        }
        Ok(())
    }
}
