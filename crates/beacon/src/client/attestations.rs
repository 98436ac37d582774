//! Fetches attestation data and aggregated attestations, and submits attestations and signed aggregates.

use eth::{
    Attestation, AttestationData, CommitteeIndex, Container, Fork, Preset, Root, SignedAggregateAndProof,
    SingleAttestation, Slot,
};
use serde::Deserialize;
use serde_json::value::RawValue;
use tokio::sync::watch;
use tokio::time::sleep;

use super::call::{Answer, Limits};
use super::{Client, read};
use crate::error::{Error, Problem};

impl Client {
    /// The attestation data for `slot`. Data for which `is_preferred` fails is returned only if no other endpoint has
    /// better within the hedge delay. Since Gloas requests name no committee: the index in the data says something else.
    ///
    /// # Errors
    /// When no endpoint answers, or none for this slot.
    pub async fn attestation_data(
        &self,
        slot: Slot,
        committee: Option<CommitteeIndex>,
        is_preferred: impl Fn(&AttestationData) -> bool + Send + Sync,
    ) -> Result<AttestationData, Error> {
        let committee = committee.map(|index| format!("&committee_index={index}")).unwrap_or_default();
        let path = format!("/eth/v1/validator/attestation_data?slot={slot}{committee}");
        let (other, mut others) = watch::channel(None);
        let read = |answer: &Answer| {
            let data: AttestationData = read::data(answer)?;
            if data.slot != slot {
                let why = format!("asked for slot {slot}, answered slot {}", data.slot);
                return Err(Problem::Malformed(why));
            }
            if !is_preferred(&data) {
                other.send_if_modified(|first| first.is_none() && first.replace(data).is_none());
                return Err(Problem::SecondBest);
            }
            Ok(data)
        };
        let second_best = async {
            let data = others.wait_for(Option::is_some).await.ok().and_then(|data| *data);
            sleep(self.inner.config.hedge_delay).await;
            data
        };
        let answer = tokio::select! {
            answer = self.first(self.get("attestation_data", path, Limits::SMALL), read) => answer,
            Some(data) = second_best => return Ok(data),
        };
        let second_best = *other.borrow();
        answer.or_else(|error| second_best.ok_or(error))
    }

    /// Submits attestations to all endpoints. An item is accepted if one endpoint accepts it or already has it.
    ///
    /// # Errors
    /// [`Error::Rejected`] with the items that every endpoint refused; [`Error::Failed`] when no endpoint could be
    /// reached.
    pub async fn submit_attestations(
        &self,
        fork: Fork,
        attestations: &[SingleAttestation],
    ) -> Result<(), Error> {
        let path = "/eth/v2/beacon/pool/attestations";
        self.submit_items("submit_attestations", path, Some(fork), attestations).await
    }
}

impl Client {
    /// The aggregate of the votes for `data_root` in this committee, from the first endpoint that has one.
    ///
    /// # Errors
    /// When no endpoint has such an aggregate. An endpoint without such votes answers 404, but may receive some later.
    pub async fn aggregate(
        &self,
        preset: Preset,
        slot: Slot,
        data_root: Root,
        committee: CommitteeIndex,
    ) -> Result<Attestation, Error> {
        let path = format!(
            "/eth/v2/validator/aggregate_attestation?attestation_data_root={data_root}&slot={slot}&committee_index={committee}"
        );
        self.first(self.get("aggregate_attestation", path, Limits::AGGREGATE), |answer| {
            let aggregate = read_aggregate(preset, answer)?;
            let data = aggregate.data();
            if data.slot != slot || data.root() != data_root {
                let found = format!(
                    "asked for an aggregate of slot {slot}, answered another vote, of slot {}",
                    data.slot
                );
                return Err(Problem::Malformed(found));
            }
            if aggregate.committees() != [committee] {
                let found = aggregate.committees();
                return Err(Problem::Malformed(format!(
                    "asked for committee {committee}, answered {found:?}"
                )));
            }
            Ok(aggregate)
        })
        .await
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

/// Decodes an aggregate of a supported fork with at least one vote.
fn read_aggregate(preset: Preset, answer: &Answer) -> Result<Attestation, Problem> {
    #[derive(Deserialize)]
    struct Entry {
        version: String,
        data: Box<RawValue>,
    }
    let Entry { version, data } = read::json(answer)?;
    read::fork(&version)?.with_aggregates().map_err(read::unsupported)?;
    let aggregate = Attestation::from_json(preset, data.get().as_bytes()).map_err(read::malformed)?;
    if !aggregate.aggregation_bits().contains(&true) {
        return Err(Problem::Malformed("an aggregate without votes".to_owned()));
    }
    Ok(aggregate)
}
