//! Fetches an epoch's attester, proposer and sync committee duties.

use eth::{AttesterDuty, Epoch, ProposerDuty, Root, SyncDuty, ValidatorIndex};
use serde_json::value::RawValue;

use super::Client;
use super::call::{Call, Limits, json_body};
use super::parts::query_in_parts;
use super::read;
use crate::api::Dependent;
use crate::error::{EndpointFailure, Error, Problem};

impl Client {
    /// Fetches these validators' attester duties for an epoch, with their dependent root. If `indices` is empty, no request is sent,
    /// because some beacon nodes reject an empty list; the root is then zero.
    ///
    /// # Errors
    /// No endpoint responds.
    pub async fn attester_duties(
        &self,
        epoch: Epoch,
        indices: &[ValidatorIndex],
    ) -> Result<Dependent<Vec<AttesterDuty>>, Error> {
        if indices.is_empty() {
            return Ok(Dependent {
                dependent_root: Root::ZERO,
                execution_optimistic: false,
                data: Vec::new(),
            });
        }
        let path = format!("/eth/v1/validator/duties/attester/{epoch}");
        let config = &self.inner.config;
        let request = "attester_duties";
        let send = |part| {
            self.first_response(
                at_head(Call::post_json(config, request, &path, json_body(&part), Limits::DUTIES)),
                read::json,
            )
        };
        let mut parts: Vec<Dependent<Vec<AttesterDuty>>> = query_in_parts(indices, usize::MAX, send).await?;
        let mut all = parts.remove(0);
        for mut part in parts {
            if part.dependent_root != all.dependent_root {
                let problem = Problem::Reorganised;
                let failures = vec![EndpointFailure { endpoint: "a beacon node".to_owned(), problem }];
                return Err(Error::Failed { request, failures });
            }
            all.execution_optimistic |= part.execution_optimistic;
            all.data.append(&mut part.data);
        }
        Ok(all)
    }

    /// Fetches all proposer duties of an epoch, with their dependent root. Tries v2 of the route, then v1.
    ///
    /// The dependent root differs by version. In v2, it equals that of the epoch's attester duties. In v1, it is the root of the last block
    /// before the epoch.
    ///
    /// # Errors
    /// No endpoint responds.
    pub async fn proposer_duties(&self, epoch: Epoch) -> Result<Dependent<Vec<ProposerDuty>>, Error> {
        let send = |version: &str| {
            let path = format!("/eth/{version}/validator/duties/proposer/{epoch}");
            self.first_response(at_head(self.get("proposer_duties", path, Limits::DUTIES)), read::json)
        };
        match send("v2").await {
            Err(error) if error.has_rejection() => send("v1").await.map_err(|second| second.after(error)),
            result => result,
        }
    }

    /// Fetches these validators' positions in an epoch's sync committee. Validators outside the committee are omitted.
    ///
    /// # Errors
    /// No endpoint responds.
    pub async fn sync_duties(
        &self,
        epoch: Epoch,
        indices: &[ValidatorIndex],
    ) -> Result<Vec<SyncDuty>, Error> {
        if indices.is_empty() {
            return Ok(Vec::new());
        }
        let path = format!("/eth/v1/validator/duties/sync/{epoch}");
        let config = &self.inner.config;
        let send = |part| {
            let call =
                Call::post_json(config, "sync_committee_duties", &path, json_body(&part), Limits::DUTIES);
            self.first_response(at_head(call), read::data)
        };
        let parts: Vec<Vec<SyncDuty>> = query_in_parts(indices, usize::MAX, send).await?;
        Ok(parts.into_iter().flatten().collect())
    }

    /// Fetches a duties response as raw JSON, including unknown fields, to pass on to the validator client.
    pub(crate) async fn fetch_json(
        &self,
        name: &'static str,
        path: String,
        body: Option<bytes::Bytes>,
    ) -> Result<Box<RawValue>, Error> {
        let call = match body {
            Some(body) => Call::post_json(&self.inner.config, name, path, body, Limits::DUTIES),
            None => self.get(name, path, Limits::DUTIES),
        };
        self.first_response(at_head(call), read::json).await
    }
}

/// Makes the call prefer endpoints that have this node's current head block. A beacon node that is stuck at an old block returns wrong
/// duties without an error.
fn at_head(call: Call) -> Call {
    Call { needs_head: true, ..call }
}
