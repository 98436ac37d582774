//! Tracks whether published blocks, attestations and sync committee messages were included on chain.
//!
//! Blocks are fetched only while something awaits inclusion, and at the [`Pace`] of optional requests. If a beacon node does not provide
//! the data, the outcome stays unknown. It never counts as not included.
//!
//! The engine is told what the included messages say, because they may be from a second signer.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use beacon::api::block::Block;
use beacon::client::AtSlot;
use diagnosis::history::Inclusion;
use duty::{Duty, DutyKind, EpochDuties, IncludedAttestation, Publication, Sighting};
use eth::{Epoch, Root, Slot, ValidatorIndex};
use parking_lot::{Mutex, MutexGuard};

use super::ChainClient;
use super::committee_positions::CommitteePositions;
use super::pace::{Effort, Pace, Withheld};

/// The number of slots between a published block and the last check that it is on chain. Reorgs are rarely deeper.
pub(super) const SLOTS: u64 = 6;

/// For how many slots to keep checking a published block while no beacon node can say whether it is on chain.
const SLOTS_IN_DOUBT: u64 = 64;

/// The maximum number of blocks that the inclusion check fetches per slot.
const BLOCKS_A_SLOT: usize = 3;

/// An attestation is reported as not included if no block has included it within this many slots after its own slot. A later inclusion
/// corrects that report.
const GRACE_SLOTS: u64 = 2;
/// From Izar on, a block has only 96 places for validators outside the core, so they queue after missed slots.
const ORBIT_GRACE_SLOTS: u64 = 6;

/// Tracks one duty's attestations or sync committee messages that were published but are not in a block yet.
pub(super) struct Awaited {
    validators: BTreeSet<ValidatorIndex>,
    /// The slot of the next block to search for the attestations or sync committee messages that are still awaited.
    next: Slot,
    /// Whether the metrics have already counted this duty's overdue messages as left out of the chain. Prevents counting them again for
    /// each later block.
    is_counted: bool,
}

#[derive(Default)]
pub(super) struct Inclusions {
    watched_blocks: Mutex<BTreeSet<Root>>,
    /// Published attestations and sync committee messages that no block has included yet.
    awaited: Mutex<BTreeMap<Duty, Awaited>>,
    committee_positions: Mutex<BTreeMap<Epoch, CommitteePositions>>,
}

impl ChainClient {
    /// Starts to watch for the on-chain inclusion of a published block, or batch of attestations or sync committee messages. `refused`
    /// lists the indices within the batch that the beacon node rejected, which are not watched.
    pub(super) fn await_inclusion(&self, duty: Duty, what: &Publication, refused: &[u64]) {
        let validators: Vec<ValidatorIndex> = match what {
            Publication::Attestations(all) => {
                all.iter().map(|attestation| attestation.attester_index).collect()
            }
            Publication::SyncMessages(all) => all.iter().map(|message| message.validator_index).collect(),
            Publication::Block(block) => {
                self.await_block(duty, block.block_root());
                return;
            }
            Publication::Xmss(duty::XmssPublication::Attestations(all)) => {
                all.iter().map(|it| it.attester_index).collect()
            }
            Publication::Xmss(duty::XmssPublication::Block(block)) => {
                return self.await_block(duty, block.proposal().block_root());
            }
            _ => return,
        };
        let accepted = (0..).zip(validators).filter(|(position, _)| !refused.contains(position));
        let mut awaited = self.awaited();
        let mut validators = awaited.remove(&duty).map(|earlier| earlier.validators).unwrap_or_default();
        validators.extend(accepted.map(|(_, validator)| validator));
        awaited.insert(duty, Awaited { validators, next: Slot(duty.slot.0 + 1), is_counted: false });
    }

    /// Starts a task that checks whether a published block is included on chain. Only one task is started per block, even if both this node
    /// and a peer published it.
    pub(super) fn await_block(&self, duty: Duty, block: Root) {
        if self.watched_blocks().insert(block) {
            tokio::spawn(self.clone().watch_block(duty, block));
        }
    }

    /// Once a slot, searches new blocks for the cluster's published attestations and sync committee messages that have not been seen on
    /// chain yet.
    pub(crate) async fn watch_inclusion(self) {
        let spec = &self.config.spec;
        let mut pace = Pace::new(self.clone());
        loop {
            let slot = pace.next_slot().await;
            // No block includes an attestation from before the previous epoch.
            let oldest = spec.first_slot(Epoch(spec.epoch_of(slot).0.saturating_sub(1)));
            // Nor does a block of Izar include one from before that fork.
            self.awaited().retain(|duty, awaited| {
                duty.slot >= oldest && spec.has_bls(duty.slot) == spec.has_bls(awaited.next)
            });
            let Some(head) = self.head() else {
                continue;
            };
            // If requests are withheld, the search resumes later where it stopped.
            let _ = self.search_before(head.slot, &mut pace).await;
        }
    }

    /// Searches the next few unchecked blocks, oldest first, for the cluster's attestations and sync committee messages that have not been
    /// seen on chain yet. Stops before `head`, because that block is the most likely to be reorged out.
    async fn search_before(&self, head: Slot, pace: &mut Pace) -> Result<(), Withheld> {
        for _ in 0..BLOCKS_A_SLOT {
            let next = self.awaited().values().map(|awaited| awaited.next).min();
            let Some(slot) = next.filter(|slot| *slot < head) else { break };
            if let Err(error) = self.search(slot, pace).await? {
                tracing::debug!(topic = "tracker", %slot, %error, "Failed to check attestation inclusion");
                self.awaited().retain(|_, awaited| awaited.next != slot);
            }
        }
        Ok(())
    }

    /// Searches the block in `slot` for the cluster's published blocks, attestations and sync committee messages that have not been seen on
    /// chain yet.
    ///
    /// The outer error says why a request was not sent, such as optional requests being off or paused. The inner error says why the beacon
    /// node could not provide the data.
    async fn search(&self, slot: Slot, pace: &mut Pace) -> Result<Result<(), String>, Withheld> {
        let block = match pace.request(Effort::Block, Box::pin(self.config.client.contents_at(slot))).await? {
            AtSlot::Block(block) => Some(block),
            AtSlot::Empty => None,
            AtSlot::Unknown(why) => return Ok(Err(why)),
        };
        let duties: Vec<Duty> = self
            .awaited()
            .iter()
            .filter(|(_, awaited)| awaited.next == slot)
            .map(|(duty, _)| *duty)
            .collect();
        for duty in duties {
            let voters = match &block {
                // A vote that is left out stays awaited for two epochs, and must not use up the pace.
                Some(block) if lacks_votes_for(block, duty) => Some(Vec::new()),
                Some(block) => match pace.request(Effort::Block, Box::pin(self.voters(duty, block))).await? {
                    Ok(voters) => voters,
                    Err(error) => return Ok(Err(error.to_string())),
                },
                None => None,
            };
            let mut all = self.awaited();
            // More may have been published meanwhile, for which the search begins anew.
            let Some(awaited) = all.get_mut(&duty).filter(|awaited| awaited.next == slot) else { continue };
            awaited.next = Slot(slot.0 + 1);
            // Only the next block can include a sync committee message.
            let is_last = duty.kind == DutyKind::SyncMessage || (block.is_some() && voters.is_none());
            if let Some(voters) = voters {
                let awaited_before = awaited.validators.len();
                for voter in &voters {
                    awaited.validators.remove(voter);
                }
                let found = awaited_before - awaited.validators.len();
                let grace = if self.config.spec.has_bls(slot) { GRACE_SLOTS } else { ORBIT_GRACE_SLOTS };
                let is_overdue = is_last || slot.0 > duty.slot.0 + grace;
                let left_out = if is_overdue { awaited.validators.len() } else { 0 };
                self.config.status.update(|state| {
                    state.history.note_inclusion(duty, |inclusion| inclusion.add(slot, found, left_out))
                });
                if left_out > 0 && !awaited.is_counted {
                    awaited.is_counted = true;
                    self.config.metrics.upstream.left_out(duty.kind, left_out);
                    tracing::debug!(topic = "tracker", %duty, validators = left_out, "Published signatures were not included on chain");
                }
            }
            if is_last || awaited.validators.is_empty() {
                all.remove(&duty);
            }
        }
        Ok(Ok(()))
    }

    /// Returns the validators whose attestations or sync committee messages for this duty are included in `block`. `None` if one of those
    /// attestations refers to a committee that the beacon node did not return.
    pub(super) async fn voters(
        &self,
        duty: Duty,
        block: &Block,
    ) -> Result<Option<Vec<ValidatorIndex>>, beacon::Error> {
        let client = &self.config.client;
        let spec = &self.config.spec;
        if duty.kind == DutyKind::SyncMessage {
            let members = client.sync_committee(spec.epoch_of(block.slot())).await?;
            let signed = members.into_iter().zip(block.sync_bits()).filter(|(_, signed)| *signed);
            return Ok(Some(signed.map(|(member, _)| member).collect()));
        }
        if lacks_votes_for(block, duty) {
            return Ok(Some(Vec::new()));
        }

        let mut attestations = self.own_attestations_by_duties(block, duty.slot);
        if attestations.is_none() {
            let committees = client.committees(spec.epoch_of(duty.slot), duty.slot).await?;
            attestations = self.own_attestations(block, duty.slot, &committees);
        }
        let Some(attestations) = attestations else { return Ok(None) };

        let voters = attestations.iter().flat_map(|attestation| attestation.validators.clone()).collect();
        for attestation in attestations {
            self.report_sighting(Sighting::Attestation(attestation)).await;
        }
        Ok(Some(voters))
    }

    pub(super) fn note_committee_positions(&self, duties: &EpochDuties) {
        let spec = &self.config.spec;
        let current = spec.epoch_of(self.current_slot());
        let found =
            CommitteePositions::of(duties.epoch, duties.attester_dependent_root, &duties.attesters, spec);

        let mut known = self.state.inclusions.committee_positions.lock();
        known.retain(|epoch, _| *epoch >= current && *epoch != duties.epoch);
        known.extend(found.map(|found| (duties.epoch, found)));
    }

    /// Returns `None` unless the head shows that no reorg has changed the committees since the duties were fetched.
    fn own_attestations_by_duties(&self, block: &Block, slot: Slot) -> Option<Vec<IncludedAttestation>> {
        let epoch = self.config.spec.epoch_of(slot);
        let dependent_root = self.dependent_root(epoch)?;

        let known = self.state.inclusions.committee_positions.lock();
        known
            .get(&epoch)
            .filter(|known| known.dependent_root == dependent_root)?
            .own_attestations(block, slot)
    }

    /// Tracks whether a published block is on chain, checking once per slot. The block counts as orphaned only if it is missing at the last
    /// check, `SLOTS` slots after its own.
    ///
    /// Once another block builds on it, the checks before the last one are skipped, unless there is a reorg.
    async fn watch_block(self, duty: Duty, block: Root) {
        let slot = duty.slot;
        let mut after = 0;
        let mut reorganisations_at_last_check = None;
        let mut is_on_chain = false;
        let mut is_in_doubt = false;
        let mut pace = Pace::new(self.clone());
        while after < SLOTS || (is_in_doubt && after < SLOTS_IN_DOUBT) {
            after = pace.next_slot().await.0.saturating_sub(slot.0);
            let reorganisations = Some(self.reorganisations());
            if after == 0 || (after < SLOTS && reorganisations_at_last_check == reorganisations) {
                continue;
            }
            let response = self.config.client.block_at(slot).await;
            is_in_doubt = matches!(response, AtSlot::Unknown(_)) && !is_on_chain;
            let found = match response {
                AtSlot::Block(found) if found.root == block => {
                    tracing::debug!(topic = "tracker", %slot, %block, "Block included on chain");
                    Inclusion { included: 1, included_in: Some(slot), left_out: 0 }
                }
                AtSlot::Block(_) | AtSlot::Empty if after < SLOTS => Inclusion::default(),
                AtSlot::Block(_) | AtSlot::Empty => {
                    self.config.metrics.upstream.block_missing();
                    tracing::warn!(
                        topic = "tracker", %slot, %block,
                        "Published block was orphaned: it was late or received too few attestations"
                    );
                    Inclusion { left_out: 1, ..Inclusion::default() }
                }
                AtSlot::Unknown(error) => {
                    tracing::debug!(topic = "tracker", %slot, error, "Failed to check block inclusion");
                    continue;
                }
            };
            is_on_chain = found.included > 0;
            let has_descendant = is_on_chain && self.head().is_some_and(|head| head.slot > slot);
            reorganisations_at_last_check = if has_descendant { reorganisations } else { None };
            self.config
                .status
                .update(|state| state.history.note_inclusion(duty, |inclusion| *inclusion = found));
        }
        if is_on_chain {
            self.check_fees_of([(slot, block)]);
        }
        self.watched_blocks().remove(&block);
    }

    /// Waits until the last sixth of a slot begins, and returns that slot. The slot's duties are done by then.
    pub(crate) async fn quiet_moment(&self) -> Slot {
        let spec = &self.config.spec;
        let now = self.config.clock.now().0;
        let current = spec.slot_at_ns(now);
        let slot = if now < spec.quiet_moment_ns(current) { current } else { Slot(current.0 + 1) };
        let wait_ns = spec.quiet_moment_ns(slot) - now;
        tokio::time::sleep(Duration::from_nanos(wait_ns.unsigned_abs())).await;
        slot
    }

    pub(super) fn watched_blocks(&self) -> MutexGuard<'_, BTreeSet<Root>> {
        self.state.inclusions.watched_blocks.lock()
    }

    fn awaited(&self) -> MutexGuard<'_, BTreeMap<Duty, Awaited>> {
        self.state.inclusions.awaited.lock()
    }
}

/// Whether the duty is an attestation, and the block contains no aggregate for the duty's slot.
fn lacks_votes_for(block: &Block, duty: Duty) -> bool {
    duty.kind == DutyKind::Attester
        && block.attestations().iter().all(|aggregate| aggregate.slot() != duty.slot)
}

#[cfg(test)]
mod tests {
    use axum::extract::Path;
    use axum::http::StatusCode;
    use axum::routing::get;
    use axum::{Json, Router};
    use duty::{Input, Time};
    use eth::{Address, AttestationData, Fork, PublicKeyBytes, SignatureBytes, SingleAttestation};
    use serde_json::{Value, json};

    use super::*;
    use crate::chain::tests::chain_of;

    /// Of the attestations of slot 5, the chain has that of validator 13 in block 7 and that of 11 in block 9. Slot 6 is empty.
    async fn block(Path(slot): Path<u64>) -> Result<Json<Value>, StatusCode> {
        let (committees, votes) = match slot {
            6 | 20 => return Err(StatusCode::NOT_FOUND),
            7 => ("0x03", "0x19"),
            8 => ("0x02", "0x06"),
            9 => ("0x01", "0x06"),
            _ => return Err(StatusCode::FORBIDDEN),
        };
        Ok(Json(json!({ "data": { "message": { "slot": Slot(slot), "proposer_index": "1", "body": {
            "attestations": [{
                "data": AttestationData { slot: Slot(5), ..AttestationData::default() }, "signature": SignatureBytes::default(),
                "committee_bits": committees, "aggregation_bits": votes,
            }],
            "voluntary_exits": [], "sync_aggregate": { "sync_committee_bits": "0x00" },
            "execution_payload": { "fee_recipient": Address::ZERO }, "blob_kzg_commitments": [],
        } } } })))
    }

    /// The head is block 30. Slot 6 is empty, and the beacon node lacks block 20. A block's root repeats its slot.
    async fn header(Path(id): Path<String>) -> Result<Json<Value>, StatusCode> {
        let slot = id.parse::<Root>().map(|root| root.0[0]).or(id.parse()).unwrap_or(30);
        if [6, 20].contains(&slot) {
            return Err(StatusCode::NOT_FOUND);
        }
        let parent = Root([if slot == 7 { 5 } else { slot - 1 }; 32]);
        let message = json!({ "slot": Slot(slot.into()), "parent_root": parent });
        Ok(Json(json!({ "data": { "root": Root([slot; 32]), "header": { "message": message } } })))
    }

    /// A node that has published the attestations of validators 11 and 13. That of 12 was refused.
    async fn published(duty: Duty) -> ChainClient {
        let genesis = json!({ "data": {
            "genesis_time": "0", "genesis_validators_root": Root([7; 32]), "genesis_fork_version": "0x00000001",
        } });
        let committees = json!({ "data": [
            { "index": "0", "slot": "5", "validators": ["10", "11"] },
            { "index": "1", "slot": "5", "validators": ["12", "13"] },
        ] });
        let beacon_node = Router::new()
            .route("/eth/v1/beacon/genesis", get(Json(genesis)))
            .route("/eth/v1/beacon/states/head/committees", get(Json(committees)))
            .route("/eth/v1/beacon/headers/{id}", get(header))
            .route("/eth/v2/beacon/blocks/{slot}", get(block));
        let chain = chain_of(Fork::Fulu, beacon_node).await;
        let own = |index: u8| (ValidatorIndex(index.into()), cluster::GroupKey(PublicKeyBytes([index; 48])));
        chain.add_indices([11, 12, 13].map(own));
        let vote = |index| SingleAttestation {
            attester_index: ValidatorIndex(index),
            ..SingleAttestation::default()
        };
        chain.await_inclusion(duty, &Publication::Attestations([11, 12, 13].map(vote).to_vec()), &[1]);
        let input = Input::Published { duty, assignments: Vec::new(), accepted: true };
        chain.config.status.update(|state| state.history.happened(&input, Time(0), &chain.config.spec));
        chain
    }

    async fn known_at(chain: &ChainClient, duty: Duty, head: u64) -> (usize, Option<Slot>, usize) {
        chain.search_before(Slot(head), &mut Pace::unlimited(chain.clone())).await.expect("nothing pauses");
        let mut known = None;
        chain.config.status.update(|state| {
            state.history.note_inclusion(duty, |it| known = Some((it.included, it.included_in, it.left_out)))
        });
        known.expect("the duty is in the history")
    }

    #[tokio::test]
    async fn a_vote_is_included_once_and_left_out_until_a_block_has_it() {
        let duty = Duty::new(Slot(5), DutyKind::Attester);
        let chain = published(duty).await;
        assert_eq!(known_at(&chain, duty, 7).await, (0, None, 0));
        assert_eq!(known_at(&chain, duty, 8).await, (1, Some(Slot(7)), 0));
        assert_eq!(known_at(&chain, duty, 9).await, (1, Some(Slot(7)), 1));
        assert_eq!(known_at(&chain, duty, 10).await, (2, Some(Slot(7)), 0));
        assert!(chain.awaited().is_empty(), "no more blocks are read");
    }

    /// The duties give validator 13 the position that the beacon node's committees give to 12, which shows whose word was taken.
    #[tokio::test]
    async fn duties_replace_the_committees_only_while_the_head_has_their_dependent_root() {
        let duty = Duty::new(Slot(5), DutyKind::Attester);
        let chain = published(duty).await;
        let block = chain.config.client.contents_if_shown(Slot(7)).await.expect("served").expect("a block");
        let attester = eth::AttesterDuty {
            slot: Slot(5),
            validator_index: ValidatorIndex(13),
            committee_index: eth::CommitteeIndex(1),
            committee_length: 2,
            committees_at_slot: 2,
            ..Default::default()
        };
        let attester_dependent_root = Root([1; 32]);
        chain.note_committee_positions(&EpochDuties {
            attesters: vec![attester],
            attester_dependent_root,
            ..Default::default()
        });

        for (root, voters) in [(1, &[][..]), (2, &[ValidatorIndex(13)]), (0, &[ValidatorIndex(13)])] {
            chain.set_head(duty::Head {
                slot: Slot(7),
                root: Root([7; 32]),
                previous_dependent_root: Root([root; 32]),
                current_dependent_root: Root::ZERO,
                is_optimistic: false,
            });
            assert_eq!(chain.voters(duty, &block).await.expect("served").as_deref(), Some(voters));
        }
    }

    #[tokio::test]
    async fn a_slot_is_empty_only_if_a_later_block_skips_it() {
        let chain = published(Duty::new(Slot(5), DutyKind::Attester)).await;
        let client = &chain.config.client;
        assert_eq!(client.block_at(Slot(6)).await, AtSlot::Empty);
        assert!(matches!(client.block_at(Slot(7)).await, AtSlot::Block(block) if block.slot == Slot(7)));
        assert!(matches!(client.block_at(Slot(20)).await, AtSlot::Unknown(_)));
        assert!(matches!(client.contents_at(Slot(20)).await, AtSlot::Unknown(_)));
    }

    #[tokio::test]
    async fn a_beacon_node_that_serves_no_blocks_makes_no_vote_look_left_out() {
        let duty = Duty::new(Slot(10), DutyKind::Attester);
        let chain = published(duty).await;
        assert_eq!(known_at(&chain, duty, 20).await, (0, None, 0));
        assert!(chain.awaited().is_empty());
    }
}
