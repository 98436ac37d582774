//! Records how beacon nodes and builders perform on the cluster's block proposals.

use duty::beacon_nodes::Condition;
use duty::{BeaconNodeId, Content, Duty, DutyKind, Engine, Time};
use eth::{Fork, Proposal, Slot, Spec};

use super::Observations;
use crate::attempts::{Component, Fault, FeeLoss, LostBids, Work, builder_preferences};
use crate::beacon_nodes::next_step;
use crate::history::Build;

impl Observations {
    /// Records that the duty engine asked a beacon node to build a block. Does nothing for other kinds of duty. `source` identifies the
    /// beacon node, and is `None` if there is only one.
    pub fn note_fetch(&mut self, duty: Duty, source: Option<BeaconNodeId>, now: Time, spec: &Spec) {
        if duty.kind != DutyKind::Proposer {
            return;
        }

        let source = source.unwrap_or_default();
        let own =
            self.beacon_overview.as_ref().and_then(|overview| overview.local.get(usize::from(source.0)));
        let is_unhealthy = own.is_some_and(|own| next_step(own.report.condition).is_some());
        self.history.step(duty, now, spec, |steps, requested| {
            let is_late =
                steps.decided.is_some() || requested > spec.attestation_due_ns(duty.slot) / 2_000_000;
            steps.builds.entry(source).or_insert(Build {
                requested_at: requested,
                is_excused: is_unhealthy || is_late,
                ..Build::default()
            });
        });
    }

    pub fn note_signed_block(&mut self, duty: Duty, block: &Proposal, now: Time, spec: &Spec) {
        let needs_relay = block.blinded() && block.fork() < Fork::Gloas;
        self.history.step(duty, now, spec, |steps, _| steps.needs_relay = needs_relay);
    }

    pub(super) fn note_built(
        &mut self,
        duty: Duty,
        source: BeaconNodeId,
        content: &Content,
        engine: &Engine,
        now: Time,
        spec: &Spec,
    ) {
        let Content::Proposer { proposal, .. } = content else { return };
        self.history.step(duty, now, spec, |steps, at| {
            let Some(build) = steps.builds.get_mut(&source) else { return };
            build.built.get_or_insert(at);
            build.is_empty = proposal.is_payload_empty();
            build.pays_other_address = engine.pays_other_address(duty, content);
        });
    }

    /// Records whether a beacon node accepted a block or a payload. `position` is its index in `beacon_endpoints`, and `fault` is `None` if
    /// it accepted.
    ///
    /// Failures of an unhealthy beacon node are ignored, because the operator is already warned about that beacon node.
    pub fn note_publication(&mut self, duty: Duty, position: usize, fault: Option<Fault>) {
        let Some(name) = self.beacon_endpoints.get(position) else { return };
        let own = self.beacon_overview.as_ref().and_then(|overview| overview.local.get(position));
        let is_healthy = own.is_none_or(|own| own.report.condition == Condition::Healthy);

        if fault.is_none() || is_healthy {
            self.attempts.note(
                Component::BeaconNode(name.clone()),
                Work::Publishing(duty.kind),
                duty.slot,
                fault,
            );
        }
    }

    /// Records whether builder bids were considered for the block of `slot`. `lost` says why some configured builders' bids were left out,
    /// and is `None` if all were considered.
    ///
    /// Each of this node's beacon nodes may build a block for the slot. Once one call has passed `None`, later calls for that slot are
    /// ignored.
    pub fn note_bids(&mut self, slot: Slot, lost: Option<LostBids>) {
        let component = Component::Builders(self.builders.configured.clone());
        let latest = self.attempts.latest(&component, &Work::Bids);
        if latest.is_none_or(|latest| latest.slot != slot || latest.fault.is_some()) {
            self.attempts.note(component, Work::Bids, slot, lost.map(Fault::Bids));
        }
    }

    /// Records whether the block of `slot` paid its fees in full (`loss` is `None`), and if not, who is to blame:
    ///
    /// - `builder`, if it is a configured builder and paid less than it promised.
    /// - Otherwise, the cluster node that chose the block as consensus leader.
    ///
    /// A full payment clears the earlier fee failures of both `builder` and that node.
    pub fn note_fees(&mut self, slot: Slot, builder: Option<&String>, loss: Option<FeeLoss>) {
        let builder = builder.filter(|name| self.builders.configured.contains(name)).cloned();
        // Its bid has won, whatever it said about the preferences.
        if let Some((component, work)) = builder.clone().map(builder_preferences) {
            self.attempts.note(component, work, slot, None);
        }

        let builder = builder.map(Component::Builder);
        let author =
            self.history.duties.get(&Duty::new(slot, DutyKind::Proposer)).and_then(|steps| steps.author);
        let author =
            author.and_then(|peer| self.peer_names.get(usize::from(peer.0))).cloned().map(Component::Peer);

        let Some(loss) = loss else {
            for component in builder.into_iter().chain(author) {
                self.attempts.note(component, Work::Fees, slot, None);
            }
            return;
        };
        let component = match loss {
            FeeLoss::BrokenPromise(_) => builder.or(author),
            _ => author,
        };
        self.attempts.note(
            component.unwrap_or(Component::Cluster),
            Work::Fees,
            slot,
            Some(Fault::Fees(loss)),
        );
    }
}
