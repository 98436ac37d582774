//! Queries for block contents and validator balances. No duty depends on them.
//!
//! The responses are large, and some providers reject these queries. So they go only to the healthiest endpoint, and affect neither its
//! health nor its monitored latency.

use std::collections::BTreeMap;
use std::time::Duration;

use cluster::GroupKey;
use cluster::funding::Registered;
use eth::{Epoch, PublicKeyBytes, Root, Slot, ValidatorIndex};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::call::{ApiResponse, Call, Limits, PlainerForm};
use super::chain::is_unknown;
use super::{Client, ValidatorList, ValidatorQuery, read};
use crate::api::StakeEntry;
use crate::api::block::{Block, Committee};
use crate::api::payment::{BlockPayment, Payload};
use crate::error::{Error, Problem};

pub(super) const HEAD_STATE: &str = "/eth/v1/beacon/states/head";

/// The size limit for a response that lists one of the chain's queues, such as the pending deposits. The limit leaves room for about
/// 300,000 deposits.
pub(super) const QUEUE_BYTES: usize = 128 << 20;
pub(super) const QUEUE_TIMEOUT: Duration = Duration::from_secs(60);

impl Client {
    /// Fetches the contents of the block at this slot. `None` means only that the queried beacon node has no such block, which may be
    /// because it is behind. To confirm that the slot is empty, use [`Client::contents_at`].
    ///
    /// # Errors
    /// Fails if the request to the healthiest endpoint fails.
    pub async fn contents_if_shown(&self, slot: Slot) -> Result<Option<Block>, Error> {
        let block: Block = match self.observe_with(self.blinded_block_call(slot), read::block).await {
            Err(error) if is_unknown(&error) => return Ok(None),
            response => response?,
        };
        if block.slot() == slot {
            self.inner.sync_cache.lock().add_block(&block);
        }
        Ok(Some(block))
    }

    /// Builds a request for a blinded block, which omits the transactions. The request falls back to the full block, because some gateways
    /// do not serve blinded blocks, and Gloas blocks have no blinded form.
    pub(super) fn blinded_block_call(&self, id: impl std::fmt::Display) -> Call {
        Call {
            plainer_form: Some(PlainerForm::FullBlock(format!("/eth/v2/beacon/blocks/{id}"))),
            ..self.get("block", format!("/eth/v1/beacon/blinded_blocks/{id}"), Limits::BLOCK)
        }
    }

    /// Fetches the block with this root or slot from the best-ranked beacon node, and returns the part that pays the proposer. That part is
    /// the execution payload or, from Gloas on, the builder's bid.
    ///
    /// Returns `None` if that beacon node has no such block, which may be because it is behind. To confirm that a slot is empty, use
    /// [`Client::payment_at`].
    ///
    /// # Errors
    /// The request fails. No other beacon node is tried.
    pub async fn payment_if_shown(&self, id: impl std::fmt::Display) -> Result<Option<BlockPayment>, Error> {
        let call = self.get("block", format!("/eth/v2/beacon/blocks/{id}"), Limits::BLOCK);
        match self.observe_with(call, read::block).await {
            Err(error) if is_unknown(&error) => Ok(None),
            response => response.map(Some),
        }
    }

    /// Fetches the payload that was revealed for the block with this root (Gloas). `None` only means that the queried beacon node does not
    /// have it, and does not prove that no payload was revealed.
    ///
    /// # Errors
    /// Fails if the request to the healthiest endpoint fails.
    pub async fn payload_if_shown(&self, block: Root) -> Result<Option<Payload>, Error> {
        #[derive(Deserialize)]
        struct Signed {
            message: Envelope,
        }
        #[derive(Deserialize)]
        struct Envelope {
            payload: Payload,
        }
        let path = format!("/eth/v1/beacon/execution_payload_envelopes/{block}");
        match self.observe::<Signed>(self.get("payload", path, Limits::BLOCK)).await {
            Err(error) if is_unknown(&error) => Ok(None),
            response => response.map(|signed| Some(signed.message.payload)),
        }
    }

    /// Fetches the attestation committees of `slot`. Its `epoch` must be the head's epoch or an adjacent one.
    ///
    /// # Errors
    /// Fails if the request to the healthiest endpoint fails.
    pub async fn committees(&self, epoch: Epoch, slot: Slot) -> Result<Vec<Committee>, Error> {
        let path = format!("{HEAD_STATE}/committees?epoch={epoch}&slot={slot}");
        self.observe(self.get("committees", path, Limits::DUTIES)).await
    }

    /// Fetches the members of an epoch's sync committee, in committee order.
    ///
    /// # Errors
    /// Fails if the request to the healthiest endpoint fails.
    pub async fn sync_committee(&self, epoch: Epoch) -> Result<Vec<ValidatorIndex>, Error> {
        #[derive(Deserialize)]
        struct Entry {
            validators: Vec<ValidatorIndex>,
        }

        if let Some((cached, members)) = &self.inner.sync_cache.lock().committee
            && *cached == epoch
        {
            return Ok(members.clone());
        }

        let call =
            self.get("sync_committee", format!("{HEAD_STATE}/sync_committees?epoch={epoch}"), Limits::DUTIES);
        let Entry { validators } = self.observe(call).await?;
        self.inner.sync_cache.lock().committee = Some((epoch, validators.clone()));
        Ok(validators)
    }

    /// Fetches the withdrawal credentials and balances of the validators with these keys. Unknown keys are omitted.
    ///
    /// # Errors
    /// Fails if no endpoint responds.
    pub async fn stakes(&self, keys: &[PublicKeyBytes]) -> Result<BTreeMap<GroupKey, Registered>, Error> {
        let ids = keys.iter().map(PublicKeyBytes::to_string).collect();
        let wanted = ValidatorQuery { state: "head".to_owned(), ids, statuses: Vec::new() };
        let listed: ValidatorList<StakeEntry> = self.validators(&wanted).await?;
        Ok(listed.data.into_iter().map(Into::into).collect())
    }

    pub(super) async fn observe<T: DeserializeOwned>(&self, call: Call) -> Result<T, Error> {
        self.observe_with(call, read::data).await
    }

    pub(super) async fn observe_with<T>(
        &self,
        call: Call,
        read: fn(&ApiResponse) -> Result<T, Problem>,
    ) -> Result<T, Error> {
        let endpoint = self.ranked().into_iter().next().expect("a client has an endpoint");
        let response = self.exchange(&endpoint, &call, &read).await;
        response.map_err(|problem| Error::Failed {
            request: call.name,
            failures: vec![endpoint.failure(problem)],
        })
    }
}
