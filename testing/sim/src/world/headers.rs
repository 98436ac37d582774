//! The block headers that beacon nodes report.

use std::ops::ControlFlow;

use duty::chain::{BlockCheck, BlockHeader, HeaderQuery, prefers_header};
use duty::{BeaconNodeId, Duty, Input};
use eth::{Root, Slot};

use super::beacon::Beacon;
use super::chain::{self, Chain, block_root};

/// Returns the first preferred response, or else the first response, with the beacon node that gave it.
fn choose<T>(
    beacons: &[&Beacon],
    request: impl Fn(&Beacon) -> Option<T>,
    is_preferred: impl Fn(&T) -> bool,
) -> Option<(BeaconNodeId, T)> {
    let running = (0..).map(BeaconNodeId).zip(beacons).filter(|(_, beacon)| beacon.responds());
    let responses = running.filter_map(|(source, beacon)| Some((source, request(beacon)?)));
    responses.min_by_key(|(_, response)| !is_preferred(response))
}

impl Chain {
    pub fn check_block(&self, duty: Duty, block: Root, beacons: &[&Beacon]) -> Input {
        let (mut check, mut source) = (BlockCheck::new(duty, block, &self.spec), None);
        loop {
            let response = self.header(check.query(), duty.slot, beacons);
            source = source.or(response.map(|(source, _)| source));
            match check.on_header(response.map(|(_, header)| header)) {
                ControlFlow::Continue(next) => check = next,
                ControlFlow::Break((status, position)) => {
                    return Input::BlockChecked { duty, block, source, status, position };
                }
            }
        }
    }

    pub(super) fn header(
        &self,
        query: HeaderQuery,
        now: Slot,
        beacons: &[&Beacon],
    ) -> Option<(BeaconNodeId, BlockHeader)> {
        let is_preferred =
            |header: &BlockHeader| !matches!(query, HeaderQuery::Root(_)) || prefers_header(header);
        choose(beacons, |beacon| self.header_at(query, now, beacon), is_preferred)
    }

    fn header_at(&self, query: HeaderQuery, now: Slot, beacon: &Beacon) -> Option<BlockHeader> {
        let (slot, branch) = match query {
            HeaderQuery::Root(root) => chain::block(root, now).filter(|_| beacon.knows_parents)?,
            HeaderQuery::Slot(slot) => Some(self.tip(slot, beacon)).filter(|(found, _)| *found == slot)?,
            HeaderQuery::Head => self.tip(Slot(now.0.saturating_sub(1 + beacon.skips)), beacon),
        };
        let is_rejected = branch == chain::INVALID && !beacon.is_misled;
        if beacon.head_slot(slot) < slot || self.latest_block(slot, branch) != (slot, branch) || is_rejected {
            return None;
        }
        let (parent_slot, parent_branch) = self.latest_block(Slot(slot.0.saturating_sub(1)), branch);
        // All branches but the orphaned one descend from the epoch's checkpoint, which has a root of its own in this chain.
        let is_checkpoint =
            branch != chain::ORPHANED && slot <= self.spec.first_slot(self.spec.epoch_of(now));
        Some(BlockHeader {
            root: if is_checkpoint {
                self.attestation_data(now, beacon).target.root
            } else {
                block_root(slot, branch)
            },
            slot,
            parent_root: block_root(parent_slot, parent_branch),
            is_optimistic: beacon.unverified == Some(branch)
                || (branch == chain::INVALID && beacon.is_optimistic()),
        })
    }
}
