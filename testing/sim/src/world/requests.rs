//! Carries out the requests of an engine to its beacon nodes.

use duty::chain::{CHECKPOINTS_TIMEOUT_MS, HeaderQuery, block_to_verify};
use duty::{BeaconNodeId, Content, Duty, DutyKind, Fetch, FetchInfo, Head, Input};
use eth::{Epoch, Root, Slot};

use super::World;
use super::beacon::{Beacon, Builds};

impl World {
    pub(super) fn input_from_beacon(&mut self, node: usize, input: Input) {
        let after_ms = self.nodes[node].response_ms() + self.random.between(0, 20);
        self.input_in(node, after_ms, input);
    }

    /// The response of a beacon node that the request has named. Paired worlds have the same delay whichever beacon node that is.
    fn input_from_named(&mut self, node: usize, slot: Slot, busy_ms: i64, input: Input) {
        self.watching(|world| {
            world.plan_alike((node, slot, 2), |world| {
                let after_ms = busy_ms + world.random.between(0, 20);
                world.input_in(node, after_ms, input);
            });
        });
    }

    /// Whether the node's first beacon node refuses this request, because it has not seen it before.
    pub(super) fn is_refused_once(&mut self, node: usize, route: &'static str, duty: Duty) -> bool {
        let beacon = &mut self.nodes[node].beacon;
        beacon.refuses_once && beacon.refused.insert((route, duty))
    }

    pub(super) fn resolve(&mut self, node: usize, epoch: Epoch) {
        if self.settings.is_observed {
            self.nodes[node].resolves.push((self.now, epoch));
        }
        let route = if epoch == self.spec.epoch_of(self.slot()) { "duties" } else { "later duties" };
        let is_refused = self.is_refused_once(node, route, Duty::new(self.slot(), DutyKind::Attester));
        let input = match self.nodes[node].has_beacon() && !is_refused {
            true => Input::Resolved(self.chain_of(node).duties(epoch)),
            false => Input::ResolveFailed(epoch),
        };
        self.input_from_beacon(node, input);
    }

    /// Checks a block with the node's preferred beacon nodes. A reserve beacon node is queried only if no preferred one responds.
    pub(super) fn check_block(&mut self, node: usize, duty: Duty, block: Root) {
        let is_refused = self.is_refused_once(node, "header", duty);
        let it = &self.nodes[node];
        let preferred = it.responding(&it.endpoints.ranking.preferred).count();
        let (ids, beacons): (Vec<_>, Vec<_>) =
            it.ranked().take(preferred.max(1)).filter(|_| !is_refused).unzip();
        let mut checked = self.chain.check_block(duty, block, &beacons);
        if let Input::BlockChecked { source: Some(source), .. } = &mut checked {
            *source = ids[usize::from(source.0)];
        }
        self.input_from_beacon(node, checked);
    }

    pub(super) fn poll_checkpoints(&mut self, node: usize, source: BeaconNodeId, slot: Slot) {
        self.nodes[node].endpoints.requested.extend(self.settings.is_observed.then_some((source, slot)));
        let beacon = self.nodes[node].beacon_at(source.0.into());
        let data = self.chain.served_data(slot, beacon).filter(|_| responds_in_time(beacon));
        self.input_from_named(node, slot, waited_ms(beacon), Input::CheckpointsPolled { source, slot, data });
    }

    pub(super) fn fetch(
        &mut self,
        (node, named): (usize, Option<BeaconNodeId>),
        duty: Duty,
        what: &Fetch,
        head: Option<&Head>,
    ) {
        if self.is_refused_once(node, "value", duty) {
            return self.input_from_beacon(node, Input::FetchFailed { duty, source: named });
        }
        let it = &mut self.nodes[node];
        if self.settings.is_observed {
            it.fetches.push((self.now, duty));
            let source = named.or(it.endpoints.ranking.preferred.first().copied()).unwrap_or_default();
            it.endpoints.requested.extend((duty.kind == DutyKind::Attester).then_some((source, duty.slot)));
        }
        let (busy_ms, requested): (i64, Vec<(BeaconNodeId, &Beacon)>) = match named {
            Some(id) => {
                let beacon = it.beacon_at(id.0.into());
                (waited_ms(beacon), responds_in_time(beacon).then_some((id, beacon)).into_iter().collect())
            }
            None => (it.response_ms(), it.ranked().collect()),
        };
        let response = requested
            .iter()
            .find_map(|(id, beacon)| Some((*id, *beacon, self.chain.value(duty, what, beacon)?)));
        let (busy_ms, input) = match response {
            None => (busy_ms, Input::FetchFailed { duty, source: named }),
            Some((source, beacon, value)) => {
                let beacons: Vec<&Beacon> = requested.iter().map(|(_, beacon)| *beacon).collect();
                let header = block_to_verify(&value.content, head)
                    .and_then(|block| self.chain.header(HeaderQuery::Root(block), duty.slot, &beacons));
                let is_optimistic = header.is_some_and(|(_, header)| header.is_optimistic);
                let builder = (duty.kind == DutyKind::Proposer).then_some(beacon);
                let payload_gwei = builder.and_then(|beacon| beacon.builds.reported_gwei());
                let build_ms = builder.map_or(0, |beacon| beacon.build_ms);
                if let Some(payload) = head_payload(&value.content, beacon) {
                    self.input_in(node, busy_ms, Input::HeadPayload { duty, payload });
                }
                let (value, whole_block) = self.blind_if_requested((node, source), duty, what, value);
                self.note_served(node, source, &value.content);
                let is_gloas_block = duty.kind == DutyKind::Proposer && self.chain.is_gloas(duty.slot);
                let committed_by_parent =
                    if is_gloas_block { Some(super::gloas::PARENTS_PAYLOAD) } else { None };
                let info = FetchInfo {
                    source,
                    payload_gwei,
                    consensus_gwei: None,
                    is_optimistic,
                    whole_block,
                    committed_by_parent,
                };
                (busy_ms + build_ms, Input::Fetched { duty, value, info })
            }
        };
        if named.is_some() {
            return self.input_from_named(node, duty.slot, busy_ms, input);
        }
        let after_ms = busy_ms + self.random.between(0, 20);
        self.input_in(node, after_ms, input);
    }

    fn note_served(&mut self, node: usize, source: BeaconNodeId, content: &Content) {
        match content {
            Content::Attester(set) if self.is_honest(node) => {
                set.values().take(1).for_each(|datum| self.checks.reported(&datum.data));
            }
            Content::Proposer { proposal, .. } if self.settings.is_observed => {
                self.nodes[node].endpoints.built.push((source, proposal.block_root()));
            }
            _ => {}
        }
    }
}

/// What the beacon node shows of the payload of the head on which it builds this block (Gloas).
fn head_payload(content: &Content, beacon: &Beacon) -> Option<duty::HeadPayload> {
    let Content::Proposer { proposal, .. } = content else { return None };
    if proposal.fork() < eth::Fork::Gloas {
        return None;
    }
    Some(duty::HeadPayload {
        block: proposal.parent_root(),
        hash: super::gloas::PARENTS_PAYLOAD,
        is_present: Some(beacon.builds != Builds::WithoutParentsPayload),
    })
}

fn responds_in_time(beacon: &Beacon) -> bool {
    beacon.responds() && beacon.delay_ms <= CHECKPOINTS_TIMEOUT_MS
}

fn waited_ms(beacon: &Beacon) -> i64 {
    if beacon.is_hung { CHECKPOINTS_TIMEOUT_MS } else { beacon.delay_ms.min(CHECKPOINTS_TIMEOUT_MS) }
}
