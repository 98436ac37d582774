//! Queries about validators: their entries in a state, by public key or index, and their liveness.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use eth::{Epoch, PublicKeyBytes, ValidatorIndex};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serde_json::{Map, Value};

use super::call::{Call, Limits, json_body};
use super::parts::query_in_parts;
use super::{Client, read};
use crate::api::{Validator, ValidatorEntry};
use crate::error::{EndpointFailure, Error, Problem};

/// Ids per GET request. The keys must fit into a request line of 8 KiB.
const IDS_PER_GET: usize = 64;

/// The maximum number of validator IDs per POST request. If the IDs are public keys, the body takes about 400 KiB.
const IDS_PER_POST: usize = 4_096;

/// The minimum timeout for fetching a validator list in the background. A beacon node may have to load a whole state to serve it.
const LIST_TIMEOUT: Duration = Duration::from_secs(30);

/// A Beacon API response that lists validators. Top-level fields other than `data`, such as `execution_optimistic`, are preserved.
#[derive(Serialize, Deserialize)]
pub(crate) struct ValidatorList<E> {
    pub(crate) data: Vec<E>,
    #[serde(flatten)]
    rest: Map<String, Value>,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct ValidatorQuery {
    #[serde(skip)]
    pub(crate) state: String,
    pub(crate) ids: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) statuses: Vec<String>,
}

impl Client {
    /// Fetches the validators with these keys from the head state. Unknown keys are omitted. Any extra entries in the response are dropped,
    /// so there is at most one validator per key.
    ///
    /// # Errors
    /// Fails if no endpoint responds.
    pub async fn validators_by_pubkey(&self, keys: &[PublicKeyBytes]) -> Result<Vec<Validator>, Error> {
        self.validators_within(self.inner.config.timeout, keys).await
    }

    /// Like [`Client::validators_by_pubkey`], but with a long timeout. Do not use it to serve a waiting client, because it would fail only
    /// after that client has given up.
    ///
    /// # Errors
    /// Fails if no endpoint responds.
    pub async fn validators_in_background(&self, keys: &[PublicKeyBytes]) -> Result<Vec<Validator>, Error> {
        self.validators_within(self.inner.config.timeout.max(LIST_TIMEOUT), keys).await
    }

    async fn validators_within(
        &self,
        timeout: Duration,
        keys: &[PublicKeyBytes],
    ) -> Result<Vec<Validator>, Error> {
        if keys.is_empty() {
            // A query without keys would return all validators on the chain.
            return Ok(Vec::new());
        }
        let query = async |ids: Vec<String>| {
            let wanted = ValidatorQuery { state: "head".to_owned(), ids, statuses: Vec::new() };
            let listed: ValidatorList<ValidatorEntry> = self.list_validators(&wanted, timeout).await?;
            Ok::<_, Error>(Vec::from_iter(listed.data.into_iter().map(Validator::from)))
        };
        let by_bls_keys = || query(keys.iter().map(PublicKeyBytes::to_string).collect());

        let mut validators = if self.is_after_bls() {
            let ids = self.inner.xmss_keys.lock().ids(keys);
            match query(ids.keys().cloned().collect()).await {
                Ok(mut found) if !found.is_empty() => {
                    super::xmss_keys::rename(&mut found, &ids);
                    found
                }
                // Until the fork's first block, the head state still has the BLS keys.
                first => by_bls_keys().await.ok().filter(|found| !found.is_empty()).map_or(first, Ok)?,
            }
        } else {
            by_bls_keys().await?
        };

        let mut open: BTreeSet<&PublicKeyBytes> = keys.iter().collect();
        validators.retain(|validator| open.remove(&validator.pubkey));
        self.inner.xmss_keys.lock().learn(&validators);
        Ok(validators)
    }

    /// Fetches the validators with these indices or keys, as the beacon node lists them. `ids` must not be empty.
    ///
    /// # Errors
    /// Fails if no endpoint responds.
    pub async fn validators_by_id(&self, ids: Vec<String>) -> Result<Vec<Validator>, Error> {
        let wanted = ValidatorQuery { state: "head".to_owned(), ids, statuses: Vec::new() };
        let listed: ValidatorList<ValidatorEntry> = self.validators(&wanted).await?;
        Ok(listed.data.into_iter().map(Validator::from).collect())
    }

    /// Fetches the public keys of these validators, with the timeout of a background request. `indices` must not be empty.
    ///
    /// # Errors
    /// Fails if no endpoint responds.
    pub async fn public_keys(
        &self,
        indices: &[ValidatorIndex],
    ) -> Result<BTreeMap<ValidatorIndex, PublicKeyBytes>, Error> {
        let ids = indices.iter().map(ValidatorIndex::to_string).collect();
        let wanted = ValidatorQuery { state: "head".to_owned(), ids, statuses: Vec::new() };
        let timeout = self.inner.config.timeout.max(LIST_TIMEOUT);

        let listed: ValidatorList<ValidatorEntry> = self.list_validators(&wanted, timeout).await?;
        let validators = listed.data.into_iter().map(Validator::from);
        Ok(validators.map(|validator| (validator.index, validator.pubkey)).collect())
    }

    /// Fetches the validators in a beacon state that match the IDs and statuses in `wanted`, for example on behalf of a validator client.
    /// Each entry is decoded as `E`.
    pub(crate) async fn validators<E>(&self, wanted: &ValidatorQuery) -> Result<ValidatorList<E>, Error>
    where
        E: DeserializeOwned + Send,
    {
        self.list_validators(wanted, self.inner.config.timeout).await
    }

    /// Fetches validators with POST, and falls back to GET if the beacon node or a proxy in front of it rejects that.
    async fn list_validators<E>(
        &self,
        wanted: &ValidatorQuery,
        timeout: Duration,
    ) -> Result<ValidatorList<E>, Error>
    where
        E: DeserializeOwned + Send,
    {
        let path = format!("/eth/v1/beacon/states/{}/validators", wanted.state);
        let by_post = |ids: &[String]| {
            let part =
                ValidatorQuery { state: String::new(), ids: ids.to_vec(), statuses: wanted.statuses.clone() };
            let call = Call::post_json(
                &self.inner.config,
                "validators",
                &path,
                json_body(&part),
                Limits::VALIDATORS,
            );
            self.first_response(Call { timeout, ..call }, read::json)
        };
        let by_get = |ids: &[String]| {
            let call = self.get(
                "validators",
                format!("{path}?{}", query(ids, &wanted.statuses)),
                Limits::VALIDATORS,
            );
            self.first_response(Call { timeout, ..call }, read::json)
        };
        let parts: Vec<ValidatorList<E>> = match query_in_parts(&wanted.ids, IDS_PER_POST, by_post).await {
            Err(Error::Failed { failures, .. })
                if failures.iter().any(|failure| is_unknown_route(&failure.problem)) =>
            {
                query_in_parts(&wanted.ids, IDS_PER_GET, by_get).await?
            }
            // If the query itself is invalid, the first rejection explains why.
            Err(error) if may_concern_method(&error) => {
                query_in_parts(&wanted.ids, IDS_PER_GET, by_get).await.map_err(|_| error)?
            }
            result => result?,
        };
        let mut joined = ValidatorList { data: Vec::new(), rest: Map::new() };
        for mut part in parts {
            joined.data.append(&mut part.data);
            joined.rest = part.rest;
        }
        Ok(joined)
    }
}

impl Client {
    pub(crate) async fn validator_json(&self, state: &str, id: &str) -> Result<Box<RawValue>, Error> {
        let path = format!("/eth/v1/beacon/states/{state}/validators/{id}");
        self.first_response(self.get("validator", path, Limits::HEADER), read::json).await
    }
}

fn query(ids: &[String], statuses: &[String]) -> String {
    let mut query = url::form_urlencoded::Serializer::new(String::new());
    query.extend_pairs(ids.iter().map(|id| ("id", id)));
    query.extend_pairs(statuses.iter().map(|status| ("status", status)));
    query.finish()
}

fn is_unknown_route(problem: &Problem) -> bool {
    matches!(problem, Problem::Status { code: 404 | 405, .. })
}

/// Whether the POST request for validators may have been rejected by a proxy that allows only GET. If so, the query is worth retrying with
/// GET.
fn may_concern_method(error: &Error) -> bool {
    let refuses = |failure: &EndpointFailure| {
        matches!(failure.problem, Problem::Status { code: 400 | 403 | 415 | 501, .. })
    };
    matches!(error, Error::Failed { failures, .. } if failures.iter().any(refuses))
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Liveness {
    pub(crate) index: ValidatorIndex,
    pub(crate) is_live: bool,
}

impl Client {
    /// Fetches whether each of these validators was seen attesting in an epoch. Beacon nodes remember the last two epochs.
    ///
    /// # Errors
    /// Fails if no endpoint responds, for instance because liveness tracking is disabled.
    pub async fn liveness(
        &self,
        epoch: Epoch,
        validators: &[ValidatorIndex],
    ) -> Result<BTreeMap<ValidatorIndex, bool>, Error> {
        let path = format!("/eth/v1/validator/liveness/{epoch}");
        let send = |part| {
            let call =
                Call::post_json(&self.inner.config, "liveness", &path, json_body(&part), Limits::DUTIES);
            self.first_response(call, read::data)
        };
        let responses: Vec<Vec<Liveness>> = query_in_parts(validators, usize::MAX, send).await?;
        Ok(responses.into_iter().flatten().map(|entry| (entry.index, entry.is_live)).collect())
    }
}
