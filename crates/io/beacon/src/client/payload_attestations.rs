//! Client requests for the payload timeliness committee (Gloas): its duties, the data to attest to, and the submission of attestations.

use eth::{Epoch, Fork, PayloadAttestationData, PtcDuty, Root, Slot, ValidatorIndex};
use reqwest::StatusCode;

use super::Client;
use super::call::{ApiResponse, Call, Limits, json_body};
use super::read;
use crate::api::Dependent;
use crate::error::{Error, Problem};

impl Client {
    /// Fetches these validators' payload timeliness committee duties for an epoch, with the dependent root. If there are no validators, no
    /// request is sent and the root is zero.
    ///
    /// # Errors
    /// Fails if no endpoint responds.
    pub async fn ptc_duties(
        &self,
        epoch: Epoch,
        indices: &[ValidatorIndex],
    ) -> Result<Dependent<Vec<PtcDuty>>, Error> {
        if indices.is_empty() {
            return Ok(Dependent {
                dependent_root: Root::ZERO,
                execution_optimistic: false,
                data: Vec::new(),
            });
        }
        let path = format!("/eth/v1/validator/duties/ptc/{epoch}");
        let call =
            Call::post_json(&self.inner.config, "ptc_duties", path, json_body(&indices), Limits::DUTIES);
        self.first_response(call, read::json).await
    }

    /// Fetches the data that the committee of `slot` attests to. Returns `None` if no endpoint has seen a block for the slot, in which case
    /// nobody attests. Some beacon nodes also have no data until the payload and its blobs have arrived, or the attestations are due.
    ///
    /// # Errors
    /// Fails if no endpoint responds.
    pub async fn payload_attestation_data(
        &self,
        slot: Slot,
    ) -> Result<Option<PayloadAttestationData>, Error> {
        let read = |response: &ApiResponse| {
            if response.status == StatusCode::NO_CONTENT {
                return Err(Problem::NoBlock);
            }
            let data: PayloadAttestationData = read::data(response)?;
            if data.slot != slot {
                let why = format!("requested slot {slot}, got slot {}", data.slot);
                return Err(Problem::Malformed(why));
            }
            Ok(data)
        };
        let path = "/eth/v1/validator/payload_attestation_data";
        let send = |path| {
            let call = self.get("payload_attestation_data", path, Limits::SMALL);
            self.first_response(Call { may_be_early: true, ..call }, read)
        };
        let sees_none = |response: &Result<_, Error>| {
            let Err(Error::Failed { failures, .. }) = response else { return false };
            failures.iter().any(|failure| failure.problem == Problem::NoBlock)
        };
        let first = send(format!("{path}?slot={slot}")).await;
        let mut is_none = sees_none(&first);
        let response = match first {
            // Some beacon nodes have the slot in the path.
            Err(error) if error.has_rejection() => {
                send(format!("{path}/{slot}")).await.map_err(|second| second.after(error))
            }
            response => response,
        };
        is_none |= sees_none(&response);
        match response {
            Err(Error::Failed { .. }) if is_none => Ok(None),
            response => response.map(Some),
        }
    }

    /// Submits payload attestations to all endpoints. An item counts as accepted if any endpoint accepts it or already has it.
    ///
    /// # Errors
    /// [`Error::Rejected`] with the items that every endpoint rejected, or [`Error::Failed`] if no endpoint could be reached.
    pub async fn submit_payload_attestations(
        &self,
        fork: Fork,
        messages: &[impl serde::Serialize + Sync],
    ) -> Result<(), Error> {
        let path = "/eth/v1/beacon/pool/payload_attestations";
        self.submit_items("submit_payload_attestations", path, Some(fork), messages).await
    }
}
