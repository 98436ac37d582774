//! Duties of an epoch.

use eth::{AttesterDuty, Epoch, ProposerDuty, Root, SyncDuty, ValidatorIndex};
use serde_json::value::RawValue;

use super::Client;
use super::call::{Call, Limits, json_body};
use super::parts::query_in_parts;
use super::read;
use crate::api::Dependent;
use crate::error::{EndpointFailure, Error, Problem};

impl Client {
    /// Attester duties of these validators in an epoch, with the root they depend on. Without validators no endpoint is
    /// asked, because some refuse an empty list; the root is then zero.
    ///
    /// # Errors
    /// When no endpoint answers.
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

    /// All proposers of an epoch, with the root they depend on. That is the root of the attester duties, or the last
    /// block before the epoch if the beacon node supports only version 1 of the endpoint.
    ///
    /// # Errors
    /// When no endpoint answers.
    pub async fn proposer_duties(&self, epoch: Epoch) -> Result<Dependent<Vec<ProposerDuty>>, Error> {
        let send = |version: &str| {
            let path = format!("/eth/{version}/validator/duties/proposer/{epoch}");
            self.first_response(at_head(self.get("proposer_duties", path, Limits::DUTIES)), read::json)
        };
        match send("v2").await {
            Err(error) if error.has_rejection() => send("v1").await,
            result => result,
        }
    }

    /// Positions of these validators in the sync committee of an epoch. Validators outside the committee are left out.
    ///
    /// # Errors
    /// When no endpoint answers.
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

    /// The complete JSON answer, including unknown fields, for the validator client.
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

/// A beacon node that has stopped at an old block gives wrong duties without an error.
fn at_head(call: Call) -> Call {
    Call { needs_head: true, ..call }
}
