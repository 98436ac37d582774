//! Searches recent blocks for attestations of the cluster's validators, for the engine's gap check and doppelganger check.
//!
//! The search follows parent roots from the head of one beacon node. So a block that the beacon node lacks fails the search, and is never
//! mistaken for an empty slot.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use beacon::api::block::{Block, Committee};
use beacon::client::Client;
use cluster::GroupKey;
use diagnosis::risk::Degradation;
use duty::{Balances, BlockSearch, IncludedAttestation, Input, SearchResult};
use eth::{Epoch, Slot, ValidatorIndex};

use super::ChainClient;
use super::committee_positions::attestations_with_voters;

/// After so many failed searches in a row, the operator is warned.
const TOLERATED_FAILURES: u32 = 2;

/// How many validators' balances stand in for a failed search.
const SAMPLED_BALANCES: usize = 64;

#[derive(Debug, thiserror::Error)]
pub(super) enum SearchError {
    #[error(transparent)]
    Request(#[from] beacon::Error),
    #[error("the beacon node returned a block with an impossible slot ({0})")]
    ImpossibleSlot(Slot),
    #[error("the beacon node did not return all committees of slot {0}")]
    MissingCommittee(Slot),
}

#[derive(Default)]
pub(super) struct SearchState {
    /// The slots of each epoch in which the validators attest, with the count of reorgs at which they were fetched. Some beacon nodes load
    /// an old state to serve the previous epoch.
    duty_slots: BTreeMap<Epoch, (u32, BTreeSet<Slot>)>,
    failures: u32,
    last_tried: Slot,
    is_retrying: bool,
}

impl ChainClient {
    pub(crate) async fn search_blocks(self, search: BlockSearch) -> Input {
        let result = self.search_synced_beacon_nodes(search).await;
        if result.is_none()
            && let Some(engine) = self.state.engine.get()
            && let Some(balances) = self.sample_balances().await
        {
            // Sending fails only when the node stops.
            let _ = engine.send(Input::Balances(balances)).await;
        }

        let mut state = self.state.search.lock();
        if state.failures > 0 && !std::mem::replace(&mut state.is_retrying, true) {
            tokio::spawn(self.clone().retry_until_served());
        }
        Input::BlocksSearched(result)
    }

    /// Returns the balances of the first active validators, from the first synced beacon node that responds.
    async fn sample_balances(&self) -> Option<Balances> {
        let keys: Vec<_> = self.config.status.read(|state| {
            let validators = state.history.validators();
            let active = validators.iter().filter(|known| known.is_active);
            active.map(|known| known.key).take(SAMPLED_BALANCES).collect()
        });

        for position in self.synced_since(self.current_slot()) {
            if let Ok(validators) = self.config.client.at(position).validators_by_pubkey(&keys).await {
                let active = validators.iter().filter(|validator| validator.status.is_active());
                return Some(
                    active.map(|validator| (GroupKey(validator.pubkey), validator.balance)).collect(),
                );
            }
        }
        None
    }

    /// Returns the first complete result. An unsynced beacon node has a finding of its own, so its absence does not count as a failure.
    async fn search_synced_beacon_nodes(&self, search: BlockSearch) -> Option<SearchResult> {
        let slot = self.current_slot();
        self.state.search.lock().last_tried = slot;

        let mut failure = None;
        for position in self.synced_since(slot) {
            match self.search_at(&self.config.client.at(position), search).await {
                Ok(result) => {
                    let (since, slot, count) = (result.since, result.head_slot, result.attestations.len());
                    tracing::debug!(topic = "ledger", %since, %slot, count, "Searched blocks for attestations");
                    self.state.search.lock().failures = 0;
                    self.config.status.note_degradation(Degradation::BlockSearch, None);
                    return Some(result);
                }
                Err(error) => _ = failure.get_or_insert(error),
            }
        }

        let error = failure?;
        let mut state = self.state.search.lock();
        state.failures = state.failures.saturating_add(1);
        if state.failures == TOLERATED_FAILURES {
            tracing::warn!(topic = "ledger", %error, "Failed to search recent blocks for a second signer");
        }
        if state.failures >= TOLERATED_FAILURES {
            self.config.status.note_degradation(Degradation::BlockSearch, Some(error.to_string()));
        }
        None
    }

    /// The engine stops searching once the node signs, but the next gap would meet the same failure. So this repeats a failed search once
    /// an epoch, until it succeeds and clears the warning.
    async fn retry_until_served(self) {
        let spec = &self.config.spec;
        loop {
            let slot = self.quiet_moment().await;
            let last_tried = {
                let mut state = self.state.search.lock();
                if state.failures == 0 {
                    state.is_retrying = false;
                    return;
                }
                state.last_tried
            };

            // Lodestar drops the previous epoch's duties during an epoch's last slot.
            let ends_epoch = spec.epoch_of(Slot(slot.0 + 1)) != spec.epoch_of(slot);
            if slot.0 >= last_tried.0 + spec.slots_per_epoch && !ends_epoch {
                let since = spec.first_slot(Epoch(spec.epoch_of(slot).0.saturating_sub(1)));
                self.search_synced_beacon_nodes(BlockSearch { since, after: None, sample: Some(1) }).await;
            }
        }
    }

    pub(super) async fn search_at(
        &self,
        client: &Client,
        search: BlockSearch,
    ) -> Result<SearchResult, SearchError> {
        let (head, signed) = client.signed_header("head").await?;
        let mut header = signed.message;
        let head_slot = header.slot;
        if head_slot.0 > self.current_slot().0 + 1 {
            return Err(SearchError::ImpossibleSlot(head_slot));
        }

        let (duty_slots, since) = search.select(self.duty_slots(client, search.since, head_slot).await?);
        let mut result = SearchResult {
            since,
            head,
            head_slot,
            attestations: Vec::new(),
            first_duty: duty_slots.first().copied(),
        };
        let Some(&first_duty) = duty_slots.first() else { return Ok(result) };

        let mut committees = BTreeMap::new();
        let mut root = head;
        while header.slot > first_duty && Some(root) != search.after {
            let block = client.contents_of(root).await?;
            for slot in block.attestations().iter().map(|aggregate| aggregate.slot()) {
                if duty_slots.contains(&slot)
                    && let Entry::Vacant(entry) = committees.entry(slot)
                {
                    entry.insert(client.committees(self.config.spec.epoch_of(slot), slot).await?);
                }
            }
            for (slot, committees) in &committees {
                let found = self.own_attestations(&block, *slot, committees);
                result.attestations.extend(found.ok_or(SearchError::MissingCommittee(*slot))?);
            }

            root = header.parent_root;
            if Some(root) == search.after {
                break;
            }
            let parent = client.signed_header(root).await?.1.message;
            if parent.slot >= header.slot {
                return Err(SearchError::ImpossibleSlot(parent.slot));
            }
            header = parent;
        }
        Ok(result)
    }

    /// Returns the slots from `since` on in which the validators had to attest, as far as the block in `head` could include them.
    async fn duty_slots(
        &self,
        client: &Client,
        since: Slot,
        head: Slot,
    ) -> Result<BTreeSet<Slot>, SearchError> {
        let mut slots = BTreeSet::new();
        if head <= since {
            return Ok(slots);
        }

        let spec = &self.config.spec;
        let first = spec.epoch_of(since);
        let reorganisations = self.reorganisations();
        self.state
            .search
            .lock()
            .duty_slots
            .retain(|epoch, (at, _)| *epoch >= first && *at == reorganisations);

        let indices: Vec<ValidatorIndex> = self.known_indices().into_keys().collect();
        for epoch in (first.0..=spec.epoch_of(Slot(head.0 - 1)).0).map(Epoch) {
            let cached = self.state.search.lock().duty_slots.get(&epoch).map(|(_, slots)| slots.clone());
            let of_epoch = match cached {
                Some(cached) => cached,
                None => client.attester_slots(epoch, &indices).await?,
            };

            slots.extend(of_epoch.range(since..head));
            // An empty list may be a beacon node's mistake.
            if !of_epoch.is_empty() {
                self.state.search.lock().duty_slots.insert(epoch, (reorganisations, of_epoch));
            }
        }
        Ok(slots)
    }

    /// Returns the block's attestations for `slot` that name any of the cluster's validators. `None` if `committees` is incomplete.
    pub(super) fn own_attestations(
        &self,
        block: &Block,
        slot: Slot,
        committees: &[Committee],
    ) -> Option<Vec<IncludedAttestation>> {
        let own = self.own_indices();
        attestations_with_voters(block, slot, |aggregate| {
            let mut validators = aggregate.voters(committees)?;
            validators.retain(|validator| own.contains_key(validator));
            Some(validators)
        })
    }
}
