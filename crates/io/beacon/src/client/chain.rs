//! Queries about the chain and the beacon node itself.

use eth::{Checkpoint, Epoch, Genesis, Root, Slot, Spec};
use serde::Deserialize;
use serde_json::Value;

use super::Client;
use super::call::{ApiResponse, Call, Limits};
use super::network::read_spec;
use super::read;
use crate::api::{BlockSummary, PeerCount, Syncing};
use crate::error::{Error, Problem};

impl Client {
    /// Returns the chain's genesis, and fetches it if it is not known yet. Endpoints with a different genesis are rejected.
    ///
    /// # Errors
    /// No endpoint on the right network responds. Beacon nodes return 404 before genesis is known.
    pub async fn genesis(&self) -> Result<Genesis, Error> {
        let known = *self.inner.genesis.read();
        match known {
            Some(genesis) => Ok(genesis),
            None => {
                self.first_response(
                    self.get("genesis", "/eth/v1/beacon/genesis", Limits::SMALL),
                    read::genesis,
                )
                .await
            }
        }
    }

    /// Fetches the chain configuration from the first endpoint that responds and is on the right chain. [`Client::specs`] queries all of
    /// them.
    ///
    /// # Errors
    /// No such endpoint responds with a valid configuration.
    pub async fn spec(&self) -> Result<Spec, Error> {
        let genesis = self.genesis().await?;
        let admitted = |response: &ApiResponse| {
            let spec = read_spec(response, genesis)?;
            self.inner.admit_spec(&spec).map(|()| spec)
        };
        self.first_response(self.get("spec", "/eth/v1/config/spec", Limits::SPEC), admitted).await
    }

    /// Fetches the latest finalized epoch from the endpoint at this position. Returns `None` if the request fails.
    pub async fn finalized_epoch_at(&self, position: usize) -> Option<Epoch> {
        #[derive(Deserialize)]
        struct Checkpoints {
            finalized: Checkpoint,
        }
        let path = "/eth/v1/beacon/states/head/finality_checkpoints";
        let call = self.get("finality_checkpoints", path, Limits::SMALL);
        let reported =
            self.exchange(self.inner.endpoints.get(position)?, &call, &read::data::<Checkpoints>).await;
        reported.ok().map(|checkpoints| checkpoints.finalized.epoch)
    }

    /// Fetches the latest finalized epoch from the healthiest endpoint.
    pub async fn finalized_epoch(&self) -> Option<Epoch> {
        self.finalized_epoch_at(self.ranked().first()?.position).await
    }

    /// Fetches the chain configuration exactly as the beacon node sends it, because some validator clients compare every key.
    pub(crate) async fn spec_json(&self) -> Result<Value, Error> {
        self.first_response(self.get("spec", "/eth/v1/config/spec", Limits::SPEC), read::json).await
    }

    /// Fetches the sync status of the first synced endpoint, or of any endpoint if none is synced.
    ///
    /// # Errors
    /// No endpoint responds.
    pub async fn syncing(&self) -> Result<Syncing, Error> {
        let call = self.sync_status_call();
        match self.first_response(call.clone(), |response: &ApiResponse| self.read_synced(response)).await {
            Err(Error::Failed { failures, .. })
                if failures.iter().any(|failure| failure.problem.is_behind()) =>
            {
                self.first_response(call, |response: &ApiResponse| self.read_sync_status(response)).await
            }
            result => result,
        }
    }

    /// Fetches the software name and version of the first endpoint that responds.
    ///
    /// # Errors
    /// No endpoint responds.
    pub async fn version(&self) -> Result<String, Error> {
        #[derive(Deserialize)]
        struct Entry {
            version: String,
        }
        let call = self.get("node_version", "/eth/v1/node/version", Limits::SMALL);
        self.first_response(call, |response| read::data::<Entry>(response).map(|entry| entry.version)).await
    }

    /// Fetches the peer count of the first endpoint that responds.
    ///
    /// # Errors
    /// No endpoint responds.
    pub async fn peer_count(&self) -> Result<PeerCount, Error> {
        self.first_response(self.get("node_peer_count", "/eth/v1/node/peer_count", Limits::SMALL), read::data)
            .await
    }

    /// Fetches the header of the block with this root, or returns `None` if no endpoint has it. A header for which `is_preferred` is false
    /// is returned only if no endpoint has one for which it is true.
    ///
    /// # Errors
    /// An endpoint failed, and none of the others has the block.
    pub async fn block_header(
        &self,
        root: Root,
        is_preferred: impl Fn(&BlockSummary) -> bool + Send + Sync,
    ) -> Result<Option<BlockSummary>, Error> {
        let call = self.get("block_header", format!("/eth/v1/beacon/headers/{root}"), Limits::HEADER);
        let named = move |response: &ApiResponse| match summary(response)? {
            summary if summary.root == root => Ok(summary),
            summary => Err(Problem::Malformed(format!("requested block {root}, got {}", summary.root))),
        };
        let has_choice = self.only.is_none() && self.has_several();
        let preferred = |response: &ApiResponse| match named(response)? {
            summary if has_choice && !is_preferred(&summary) => Err(Problem::SecondBest),
            summary => Ok(summary),
        };
        match self.first_response(call.clone(), preferred).await {
            Ok(summary) => Ok(Some(summary)),
            Err(Error::Failed { failures, .. })
                if failures.iter().any(|failure| failure.problem == Problem::SecondBest) =>
            {
                self.first_response(call, named).await.map(Some)
            }
            Err(error) if is_unknown(&error) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Fetches the header of the canonical block in `slot`. Returns `None` if every queried endpoint responds with 404.
    ///
    /// A 404 can mean that the slot is empty, or just that the beacon node lacks the block. [`Client::block_at`] tells the two cases apart.
    ///
    /// # Errors
    /// An endpoint failed, and none of the others has a block in that slot.
    pub async fn block_if_shown(&self, slot: Slot) -> Result<Option<BlockSummary>, Error> {
        let call = self.get("block_header", format!("/eth/v1/beacon/headers/{slot}"), Limits::HEADER);
        match self.first_response(call, summary).await {
            Err(error) if is_unknown(&error) => Ok(None),
            response => response.map(Some),
        }
    }

    /// Fetches the header of the chain's head block. Endpoints that have the head that this node follows are queried first.
    ///
    /// # Errors
    /// No endpoint responds.
    pub async fn head(&self) -> Result<BlockSummary, Error> {
        let call = self.get("block_header", "/eth/v1/beacon/headers/head", Limits::HEADER);
        self.first_response(Call { needs_head: true, ..call }, summary).await
    }

    /// Fetches the head block's root from the first endpoint that is neither syncing nor optimistic. Endpoints that have the head selected
    /// with `follow_head` are queried first.
    ///
    /// # Errors
    /// No endpoint responds, or those that do are syncing or optimistic ([`Error::is_unverified`]).
    pub async fn head_root(&self) -> Result<Root, Error> {
        #[derive(Deserialize)]
        struct Entry {
            #[serde(default, deserialize_with = "eth::optional::or_default")]
            execution_optimistic: bool,
            data: Named,
        }
        #[derive(Deserialize)]
        struct Named {
            root: Root,
        }
        let verified = |response: &ApiResponse| match read::json(response)? {
            Entry { execution_optimistic: true, .. } => Err(Problem::Unverified),
            Entry { data, .. } => Ok(data.root),
        };
        self.first_response(Call { needs_sync: true, ..self.head_root_call() }, verified).await
    }

    /// Fetches the head block's root, and returns the JSON response exactly as the beacon node sends it.
    pub(crate) async fn head_root_json(&self) -> Result<Value, Error> {
        self.first_response(self.head_root_call(), read::json).await
    }

    fn head_root_call(&self) -> Call {
        Call {
            needs_head: true,
            ..self.get("beacon_block_root", "/eth/v1/beacon/blocks/head/root", Limits::SMALL)
        }
    }

    pub(crate) fn get(&self, name: &'static str, path: impl Into<String>, limit: usize) -> Call {
        Call::get(&self.inner.config, name, path, limit)
    }
}

/// Whether every queried endpoint returned 404 Not Found.
pub(super) fn is_unknown(error: &Error) -> bool {
    let Error::Failed { failures, .. } = error else { return false };
    failures.iter().all(|failure| matches!(failure.problem, Problem::Status { code: 404, .. }))
}

fn summary(response: &ApiResponse) -> Result<BlockSummary, Problem> {
    #[derive(Deserialize)]
    struct Entry {
        #[serde(default, deserialize_with = "eth::optional::or_default")]
        execution_optimistic: bool,
        data: Named,
    }
    #[derive(Deserialize)]
    struct Named {
        root: Root,
        header: Signed,
    }
    #[derive(Deserialize)]
    struct Signed {
        message: Header,
    }
    #[derive(Deserialize)]
    struct Header {
        slot: Slot,
        parent_root: Root,
    }
    let Entry { execution_optimistic, data: Named { root, header } } = read::json(response)?;
    let Header { slot, parent_root } = header.message;
    Ok(BlockSummary { root, slot, parent_root, execution_optimistic })
}
