//! Fetches attestation data and submits attestations.

use eth::{AttestationData, CommitteeIndex, Fork, SingleAttestation, Slot};
use tokio::sync::watch;
use tokio::time::sleep;

use super::Client;
use super::call::{Answer, Limits};
use super::read;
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
