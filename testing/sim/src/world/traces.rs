//! Writes down what honest nodes get, record and send, as [traces](crate::trace). No event reads the state of an engine.

use std::collections::{BTreeMap, BTreeSet};

use cluster::GroupKey;
use duty::{Input, PartialSet, Time};
use slashing::{Floor, Item, Watermark};

use super::World;
use super::fake::keys;
use crate::checker::slashable;
use crate::trace::{Trace, message, parts};

/// The proof assumes that clocks are right. The product's margin for them is a twelfth of a slot, beside its tolerance.
const RIGHT_CLOCK_MS: i64 = 1_000;

#[derive(Debug, Default)]
pub(crate) struct Traces {
    pub(crate) of_validators: BTreeMap<GroupKey, Trace>,
    /// The operators that have lied, run twice or had a wrong clock. The proof counts them as liars.
    left_out: BTreeSet<usize>,
}

impl World {
    /// Keeps traces from now on. The nodes have started before genesis, and have done nothing yet.
    pub(crate) fn keep_traces(&mut self) {
        let of_validators = keys(self.settings.validators).map(|key| (key, Trace::default())).collect();
        self.traces = Some(Traces { of_validators, ..Traces::default() });
        (0..self.nodes.len()).for_each(|node| self.trace_start(node));
    }

    pub(super) fn trace_start(&mut self, node: usize) {
        let is_trusted =
            self.nodes[node].rollback_check.trusts_ledger || self.now.0 < 0 || self.settings.nodes == 1;
        self.trace(node, "start", |_| Some(vec![is_trusted.into()]));
    }

    pub(crate) fn trace_disk(&mut self, node: usize, event: &str) {
        self.trace(node, event, |_| Some(Vec::new()));
    }

    /// Traces an honest peer's report of which of the node's signatures it has seen, and since when it has been listening.
    pub(super) fn trace_claim(&mut self, node: usize, input: &Input) {
        let Input::WatermarkReply { from, reply } = input else { return };
        let (Some(seen), Some(since)) = (&reply.seen, reply.since) else { return };
        if !self.checks.liars.contains(&usize::from(from.0)) {
            let since = self.traced_slot(since);
            let claim = |key: &GroupKey| parts(seen.get(key).copied().unwrap_or_default());
            self.trace(node, "claim", |key| Some([&[since][..], &claim(key)].concat()));
        }
    }

    /// The ledger has written these items. `floors` are its floors before that.
    pub(super) fn trace_records(
        &mut self,
        node: usize,
        event: &str,
        items: &[Item],
        floors: &[(GroupKey, Floor)],
    ) {
        self.trace(node, event, |key| {
            let item = items.iter().find(|item| item.key == *key)?;
            let (_, Floor { vote, block }) = *floors.iter().find(|(of, _)| of == key)?;
            Some([&message(item.what, item.signing_root)[..], &parts(Watermark { vote, block })].concat())
        });
    }

    pub(super) fn trace_release(&mut self, node: usize, set: &PartialSet) {
        let Some(spec) = self.traces.as_ref().map(|_| self.spec.clone()) else { return };
        self.trace(node, "release", |key| {
            let signed = &set.partials.get(key)?.signed;
            Some(message(slashable(signed)?, signed.signing_root(&spec)).to_vec())
        });
    }

    fn traced_slot(&self, time: Time) -> i64 {
        time.0.div_euclid(self.spec.slot_duration_ns())
    }

    fn trace(&mut self, node: usize, event: &str, numbers: impl Fn(&GroupKey) -> Option<Vec<i64>>) {
        let Some(mut traces) = self.traces.take() else { return };
        let (operator, clock) = (self.nodes[node].peer, self.nodes[node].clock);
        if self.checks.liars.contains(&operator)
            || self.checks.has_too_many_liars()
            || self.nodes_of(self.peer(node)).len() > 1
            || clock.local(self.now).0.abs_diff(self.now.0) / 1_000_000 > RIGHT_CLOCK_MS.unsigned_abs()
        {
            traces.left_out.insert(operator);
        }
        for (key, trace) in &mut traces.of_validators {
            if let Some(numbers) = numbers(key).filter(|_| !traces.left_out.contains(&operator)) {
                trace.note(self.traced_slot(self.now), event, &[&[operator as i64], &numbers]);
            }
        }
        self.traces = Some(traces);
    }
}
