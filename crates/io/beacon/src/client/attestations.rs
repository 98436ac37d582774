//! Fetches attestation data and aggregated attestations, and submits attestations and signed aggregates.

use std::time::Duration;

use eth::{
    Attestation, AttestationData, CommitteeIndex, Container, Fork, Preset, Root, SignedAggregateAndProof,
    Slot,
};
use serde::Deserialize;
use serde_json::value::RawValue;

use super::call::{ApiResponse, Call, Limits, PlainerForm};
use super::{Client, read};
use crate::error::{Error, Problem};

impl Client {
    /// Fetches the attestation data for `slot`. Each endpoint gets `timeout` or the configured query timeout, whichever is longer.
    ///
    /// From Gloas on, requests have no committee, because the data's index field has a different meaning. If an endpoint still requires
    /// one, it is sent committee 0.
    ///
    /// # Errors
    /// No endpoint responds with data for this slot.
    pub async fn attestation_data(
        &self,
        slot: Slot,
        committee: Option<CommitteeIndex>,
        timeout: Duration,
    ) -> Result<AttestationData, Error> {
        let committee = committee.map(|index| format!("&committee_index={index}")).unwrap_or_default();
        let path = format!("/eth/v1/validator/attestation_data?slot={slot}{committee}");
        let plainer_form = if committee.is_empty() {
            Some(PlainerForm::OlderPath(format!("{path}&committee_index=0")))
        } else {
            None
        };
        let read = |response: &ApiResponse| match read::data::<AttestationData>(response)? {
            data if data.slot == slot => Ok(data),
            data => Err(Problem::Malformed(format!("requested slot {slot}, got slot {}", data.slot))),
        };
        let call = self.get("attestation_data", path, Limits::SMALL);
        self.first_response(
            Call { timeout: call.timeout.max(timeout), needs_head: true, plainer_form, ..call },
            read,
        )
        .await
    }

    /// Fetches the attestation data from the endpoint at this position, using the configured query timeout.
    ///
    /// # Errors
    /// The endpoint does not respond with data for this slot.
    pub async fn attestation_data_at(
        &self,
        position: usize,
        slot: Slot,
        committee: Option<CommitteeIndex>,
    ) -> Result<AttestationData, Error> {
        self.at(position).attestation_data(slot, committee, Duration::ZERO).await
    }

    /// Submits attestations to all endpoints. An item is accepted if one endpoint accepts it or already has it.
    ///
    /// # Errors
    /// [`Error::Rejected`] with the items that every endpoint refused; [`Error::Failed`] when no endpoint could be
    /// reached.
    pub async fn submit_attestations(
        &self,
        fork: Fork,
        attestations: &[impl serde::Serialize + Sync],
    ) -> Result<(), Error> {
        let path = "/eth/v2/beacon/pool/attestations";
        self.submit_items("submit_attestations", path, Some(fork), attestations).await
    }
}

impl Client {
    /// Fetches this committee's aggregate attestation for `data_root` from the preferred endpoints, and returns the one that `worth` scores
    /// highest.
    ///
    /// # Errors
    /// No endpoint has such an aggregate. An endpoint without matching attestations returns 404, but may receive some later.
    pub async fn aggregate(
        &self,
        preset: Preset,
        slot: Slot,
        data_root: Root,
        committee: CommitteeIndex,
        worth: impl Fn(&Attestation) -> usize + Send + Sync,
    ) -> Result<Attestation, Error> {
        let path = format!(
            "/eth/v2/validator/aggregate_attestation?attestation_data_root={data_root}&slot={slot}&committee_index={committee}"
        );
        let read = |response: &ApiResponse| {
            let aggregate = read_aggregate(preset, response)?;
            let data = aggregate.data();
            if data.slot != slot || data.root() != data_root {
                let found = format!(
                    "requested an aggregate for slot {slot}, got a different attestation for slot {}",
                    data.slot
                );
                return Err(Problem::Malformed(found));
            }
            if aggregate.committees() != [committee] {
                let found = aggregate.committees();
                return Err(Problem::Malformed(format!("requested committee {committee}, got {found:?}")));
            }
            Ok(aggregate)
        };
        self.best_response(self.get("aggregate_attestation", path, Limits::AGGREGATE), read, worth).await
    }

    /// Submits aggregates to all endpoints. An item is accepted if one endpoint accepts it or already has it.
    ///
    /// # Errors
    /// [`Error::Rejected`] with the items that every endpoint refused; [`Error::Failed`] when no endpoint could be
    /// reached.
    pub async fn submit_aggregates(
        &self,
        fork: Fork,
        aggregates: &[SignedAggregateAndProof],
    ) -> Result<(), Error> {
        let path = "/eth/v2/validator/aggregate_and_proofs";
        self.submit_items("submit_aggregate_and_proofs", path, Some(fork), aggregates).await
    }
}

/// Decodes an aggregate attestation. Fails if its fork is unsupported, or if it has no attesters.
fn read_aggregate(preset: Preset, response: &ApiResponse) -> Result<Attestation, Problem> {
    #[derive(Deserialize)]
    struct Entry {
        version: String,
        data: Box<RawValue>,
    }
    let Entry { version, data } = read::json(response)?;
    read::fork(&version)?.with_aggregates().map_err(read::unsupported)?;
    let aggregate = Attestation::from_json(preset, data.get().as_bytes()).map_err(read::malformed)?;
    if !aggregate.aggregation_bits().contains(&true) {
        return Err(Problem::Malformed("an aggregate without attestations".to_owned()));
    }
    Ok(aggregate)
}
