//! A simulated node's accounts, checks of fees and alerts. The product's own code keeps them, and this file plays the node's tasks.

use diagnosis::{BlockSteps, Observations};
use earnings::{Accounts, Fee, HistoryFile, Journal, Latest, Reader};
use eth::{Epoch, Root, Slot, Spec};
use sim::world::chain::FEE_RECIPIENT;
use sim::world::fake::key;
use sim::world::{World, attesting, proposing};
use telemetry::alerts::DryRun;

use crate::network::{MISSED, Network, validators};

/// After so many slots a node knows whether the chain has a duty.
const INCLUSION_SLOTS: u64 = 4;

pub(crate) struct Books {
    _directory: tempfile::TempDir,
    file: HistoryFile,
    pub(crate) journal: Journal,
    pub(crate) latest: Latest,
    pub(crate) alerts: DryRun,
}

impl Books {
    pub(crate) fn new(spec: &Spec) -> Books {
        let directory = tempfile::tempdir().expect("a directory");
        let file = HistoryFile::new(directory.path().join("earnings"), spec, Vec::new());
        file.prepare().and_then(|()| file.begin(Epoch(1))).expect("a new history");
        Books {
            _directory: directory,
            file,
            journal: Journal::default(),
            latest: Latest::default(),
            alerts: DryRun::new(0),
        }
    }

    /// Keeps only what is on the disk.
    pub(crate) fn restart(&mut self, observed: &mut Observations, now_s: u64) {
        self.journal = Journal::default();
        self.latest = Latest::default();
        self.alerts.restart(now_s);
        self.show(observed, now_s);
    }

    pub(crate) fn end_slot(&self, observed: &mut Observations, world: &World, network: &Network) {
        let now = world.slot();
        let slot = Slot(now.0.saturating_sub(INCLUSION_SLOTS));
        if let Some(reward) = network.reward(world, slot)
            && world.checks.is_published(attesting(slot.0), key(0))
        {
            let found = usize::from(reward != MISSED);
            observed
                .history
                .note_inclusion(attesting(slot.0), |inclusion| inclusion.add(slot, found, 1 - found));
        }
        if world.chain.proposer(slot).is_some() {
            self.check_block(slot, observed, world, network);
        }

        let epoch = world.spec.epoch_of(now);
        if now == world.spec.first_slot(epoch) && epoch.0 >= 2 {
            let payments = network.payments(world, Epoch(epoch.0 - 1));
            let seen = self.journal.seen(payments.epoch, &world.spec);
            let accounts = Accounts::of(
                &payments,
                &seen,
                &validators(),
                world.settings.nodes,
                world.settings.threshold(),
                &world.spec,
            );
            self.file.store(&accounts).expect("stored");
            self.show(observed, 12 * now.0);
        }
    }

    fn check_block(&self, slot: Slot, observed: &mut Observations, world: &World, network: &Network) {
        if let Some(payload) = network.payload(world, slot) {
            let (_, own_block_gwei) = self.journal.proposal(slot, |_| 0);
            let fee = Fee { slot: slot.0, time: 12 * slot.0, own_block_gwei, ..Fee::default() }.of_payload(
                &payload,
                &[FEE_RECIPIENT],
                None,
            );
            self.file.store_fee(Root::ZERO, &fee).expect("stored");
            fee.report_to(observed);
            self.latest.add_fee(fee);
        } else if world.is_on_chain(proposing(slot.0)) {
            observed.history.note_inclusion(proposing(slot.0), |inclusion| inclusion.add(slot, 0, 1));
        }

        for steps in BlockSteps::recent(observed) {
            self.file.store_steps(&steps).expect("stored");
        }
    }

    fn show(&self, observed: &mut Observations, now_s: u64) {
        let summary =
            Reader::open(self.file.path(), now_s).and_then(|reader| reader.summary()).expect("read");
        summary.report_to(observed);
        self.latest.set_summary(summary);
    }
}
