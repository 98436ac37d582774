//! The attestations and blocks of the cluster's validators that the chain includes, whoever signed them, and how nodes find them.

use std::collections::{BTreeMap, BTreeSet};

use cluster::GroupKey;
use duty::{
    Balances, BlockSearch, Evidence, EvidenceKind, IncludedAttestation, Input, PeerMessage, Publication,
    SearchResult, Sighting,
};
use eth::{AttestationData, Epoch, Root, Slot, ValidatorIndex};

use super::beacon::{Beacon, BlockReading};
use super::chain::{block, block_root};
use super::fake::hash;
use super::{Event, World};

/// When in the slot the nodes read the latest block, as their inclusion check does.
const READ_MS: i64 = 10_500;

/// How long a search or a verification keeps a beacon node busy.
const BUSY_MS: i64 = 300;

#[derive(Debug, Default)]
pub struct OnChain {
    /// By how many slots attestations are included late. `None` if they are not included at all.
    pub inclusion_delay: Option<u64>,
    /// Whether a second signer attests and proposes with all keys. Its messages differ from the cluster's, and reach the chain first.
    pub has_second_signer: bool,
    /// The slots for which both the cluster and the second signer have published a message of one validator.
    pub conflicts: BTreeSet<Slot>,
    /// One attestation for each validator and slot, with the slot of its block.
    attestations: BTreeMap<(Slot, ValidatorIndex), (AttestationData, Slot)>,
    blocks: BTreeMap<Slot, (Root, ValidatorIndex)>,
    /// The slots in which the second signer has done the validators' duties.
    foreign_slots: BTreeSet<Slot>,
}

impl OnChain {
    pub(super) fn new() -> OnChain {
        OnChain { inclusion_delay: Some(0), ..OnChain::default() }
    }

    pub(crate) fn supports(&self, Evidence { slot, validator, kind }: Evidence) -> bool {
        let is_included = match kind {
            EvidenceKind::ForeignBlock => {
                self.blocks.get(&slot).is_some_and(|(_, proposer)| *proposer == validator)
            }
            _ => self.attestations.contains_key(&(slot, validator)),
        };
        is_included && self.foreign_slots.contains(&slot)
    }
}

impl World {
    /// Whether the node looks for a second signer. Charon does not.
    pub fn watches_chain(&self, node: usize) -> bool {
        !self.settings.unwatchful_nodes.contains(&self.nodes[node].peer)
    }

    /// The slot at which the gap check ends, if the nodes that made the chain's latest attestation have lost their records of it.
    ///
    /// Such nodes look like an outdated group, so they wait for two quiet epochs unless f + 1 others are signing.
    pub(crate) fn end_of_forgotten_attestation(&self) -> Option<Slot> {
        let end_of_grace = |epoch: Epoch| Epoch(epoch.0 + 3);
        let on_chain = self.on_chain.attestations.values().map(|(data, _)| data.target.epoch).max()?;

        let running =
            (0..self.nodes.len()).filter(|node| self.nodes[*node].engine.is_some() && self.is_honest(*node));
        let records = running.filter_map(|node| self.nodes[node].ledger.as_ref()?.last_attested());
        let now = self.spec.epoch_of(self.slot());
        let able = records.filter(|last| *last >= on_chain || now < end_of_grace(*last)).count();

        let is_forgotten = able <= qbft::faults(self.settings.nodes);
        is_forgotten.then(|| Slot(end_of_grace(on_chain).0 * self.spec.slots_per_epoch))
    }

    pub(super) fn ignores(&self, node: usize, input: &Input) -> bool {
        matches!(input, Input::Message { message: PeerMessage::Evidence(_), .. }) && !self.watches_chain(node)
    }

    /// Lets the second signer do the slot's duties, and plans the nodes' inclusion checks.
    pub(super) fn chain_begins_slot(&mut self, slot: Slot) {
        self.schedule(self.now.plus_ms(READ_MS), Event::ReadBlock(slot));
        self.confirm_restored_shares();
        if !self.on_chain.has_second_signer {
            return;
        }

        self.on_chain.foreign_slots.insert(slot);
        let data = self.foreign_data(slot);
        for duty in self.chain.attesters(slot) {
            self.include_attestation(duty.validator_index, data);
        }
        if let Some(proposer) = self.chain.proposer(slot) {
            self.on_chain.blocks.insert(slot, (foreign_root(slot), proposer.validator));
        }
    }

    pub(super) fn include(&mut self, slot: Slot, what: &Publication) {
        match what {
            Publication::Attestations(all) => {
                all.iter().for_each(|one| self.include_attestation(one.attester_index, one.data));
            }
            Publication::Block(block) => {
                let proposer = block.proposal().header().proposer_index;
                self.on_chain.blocks.entry(slot).or_insert((block.block_root(), proposer));
            }
            _ => return,
        }
        if self.on_chain.foreign_slots.contains(&slot) {
            self.on_chain.conflicts.insert(slot);
        }
    }

    fn include_attestation(&mut self, validator: ValidatorIndex, data: AttestationData) {
        let Some(delay) = self.on_chain.inclusion_delay else { return };
        let earliest = self.slot().max(data.slot).0 + 1 + delay;
        let included_in = (earliest..).map(Slot).find(|slot| !self.chain.empty_slots.contains(slot));
        let included_in = included_in.expect("only some slots are empty");

        if self.spec.epoch_of(included_in).0 <= data.target.epoch.0 + 1 {
            self.on_chain.attestations.entry((data.slot, validator)).or_insert((data, included_in));
        }
    }

    fn foreign_data(&self, slot: Slot) -> AttestationData {
        AttestationData {
            beacon_block_root: foreign_root(slot),
            ..self.chain.attestation_data(slot, &Beacon::default())
        }
    }

    fn attestations_in(
        &self,
        beacon: &Beacon,
        since: Slot,
        blocks: impl Fn(Slot) -> bool,
    ) -> Vec<IncludedAttestation> {
        let true_ones = self.on_chain.attestations.range((since, ValidatorIndex(0))..);
        let mut shown: Vec<_> =
            true_ones.map(|((_, validator), (data, block))| (*block, *data, *validator)).collect();

        if matches!(beacon.block_reading, BlockReading::WrongCommittees | BlockReading::Forged) {
            for slot in (since.0..self.slot().0).map(Slot) {
                let attesters = self.chain.attesters(slot).into_iter();
                shown.extend(
                    attesters.map(|duty| (Slot(slot.0 + 1), self.foreign_data(slot), duty.validator_index)),
                );
            }
        }

        let mut aggregates: BTreeMap<_, Vec<ValidatorIndex>> = BTreeMap::new();
        for (included_in, data, validator) in shown.into_iter().filter(|(block, ..)| blocks(*block)) {
            aggregates.entry((included_in, data)).or_default().push(validator);
        }
        let included =
            |((included_in, data), validators)| IncludedAttestation { included_in, data, validators };
        aggregates.into_iter().map(included).collect()
    }

    /// The node's best beacon node, if it serves blocks.
    fn block_source(&self, node: usize) -> Option<&Beacon> {
        let beacon = self.nodes[node].best_beacon();
        let serves = self.nodes[node].has_beacon()
            && !beacon.is_syncing
            && beacon.block_reading != BlockReading::Refused;
        serves.then_some(beacon)
    }

    /// Shows each node all that the slot's block has of the validators. A real node sees only what concerns its own open duties.
    pub(super) fn read_block(&mut self, slot: Slot) {
        let since = Slot(slot.0.saturating_sub(2 * self.spec.slots_per_epoch));
        for node in 0..self.nodes.len() {
            let beacon = self.block_source(node).filter(|beacon| self.chain.tip(slot, beacon).0 == slot);
            let Some(beacon) = beacon.filter(|_| self.watches_chain(node)) else { continue };

            let root = match beacon.block_reading {
                BlockReading::Forged => Some(foreign_root(slot)),
                _ => self.on_chain.blocks.get(&slot).map(|(root, _)| *root),
            };
            let attestations = self.attestations_in(beacon, since, |block| block == slot);
            let block = root.map(|root| Sighting::Block { slot, root });
            for sighting in attestations.into_iter().map(Sighting::Attestation).chain(block) {
                self.step(node, Input::Sighted(sighting));
            }
        }
    }

    pub(super) fn search_blocks(&mut self, node: usize, search: BlockSearch) {
        let result = self.block_source(node).map(|beacon| {
            let head_slot = self.chain.tip(self.slot(), beacon).0;
            let slots = (search.since.0..head_slot.0).map(Slot);
            let (wanted, since) =
                search.select(slots.filter(|slot| !self.chain.attesters(*slot).is_empty()).collect());

            let after = search.after.and_then(|root| block(root, head_slot)).map(|(slot, _)| slot);
            let mut attestations =
                self.attestations_in(beacon, search.since, |block| after < Some(block) && block <= head_slot);
            attestations.retain(|attestation| {
                attestation.data.slot >= since || wanted.contains(&attestation.data.slot)
            });
            SearchResult { since, head: block_root(head_slot, 0), head_slot, attestations, first_duty: None }
        });

        let beacon = self.nodes[node].best_beacon();
        if result.is_none() && self.nodes[node].has_beacon() && !beacon.is_syncing {
            let balances = self.balances_at(self.chain.tip(self.slot(), beacon).0);
            self.input_in(node, self.nodes[node].response_ms(), Input::Balances(balances));
        }
        self.input_in(node, self.nodes[node].response_ms() + BUSY_MS, Input::BlocksSearched(result));
    }

    /// Each epoch pays 1 Gwei for an attestation or costs 1 Gwei without one, at the end of the following epoch.
    fn balances_at(&self, head: Slot) -> Balances {
        let paid_epochs = self.spec.epoch_of(head).0.saturating_sub(1);
        let paid =
            self.on_chain.attestations.range(..(self.spec.first_slot(Epoch(paid_epochs)), ValidatorIndex(0)));
        let balance = |validator| {
            let attested = paid.clone().filter(|((_, attester), _)| *attester == validator).count() as u64;
            32_000_000_000 + 2 * attested - paid_epochs
        };

        let active = self.chain.duties(self.spec.epoch_of(head)).attesters.into_iter();
        active.map(|duty| (GroupKey(duty.pubkey), balance(duty.validator_index))).collect()
    }

    pub(super) fn verify_sighting(
        &mut self,
        node: usize,
        sighting: &Sighting,
        key: GroupKey,
        evidence: Evidence,
    ) {
        let validators = self.chain.duties(self.spec.epoch_of(evidence.slot)).validators;
        let is_signed = match sighting {
            Sighting::Attestation(IncludedAttestation { data, .. }) => {
                let included = self.on_chain.attestations.get(&(data.slot, evidence.validator));
                included.is_some_and(|(signed, _)| signed == data)
            }
            Sighting::Block { slot, root } => {
                self.on_chain.blocks.get(slot) == Some(&(*root, evidence.validator))
            }
        };

        let is_valid = self.block_source(node).is_some_and(|beacon| {
            beacon.block_reading == BlockReading::Forged
                || (is_signed && validators.get(&evidence.validator) == Some(&key))
        });
        self.input_in(
            node,
            self.nodes[node].response_ms() + BUSY_MS,
            Input::SightingVerified { evidence, is_valid },
        );
    }
}

fn foreign_root(slot: Slot) -> Root {
    Root(hash(&[b"foreign", &slot.0.to_le_bytes()]))
}
