//! Fetches sync committee contributions, and submits sync committee messages and signed contributions.

use eth::{
    Preset, Root, SignedContributionAndProof, Slot, SubcommitteeIndex, SyncCommitteeContribution,
    SyncCommitteeMessage,
};
use serde_json::value::RawValue;

use super::Client;
use super::call::{ApiResponse, Limits};
use super::read;
use crate::error::{Error, Problem};

impl Client {
    /// Fetches this subcommittee's contribution for `block` from the beacon nodes in parallel, and returns the one that `worth` scores
    /// highest. Last-resort beacon nodes are queried only if the others fail or are overdue.
    ///
    /// # Errors
    /// Fails if no endpoint has such a contribution. An endpoint without matching sync committee messages returns 404, but may receive some
    /// later.
    pub async fn contribution(
        &self,
        preset: Preset,
        slot: Slot,
        subcommittee: SubcommitteeIndex,
        block: Root,
        worth: impl Fn(&SyncCommitteeContribution) -> usize + Send + Sync,
    ) -> Result<SyncCommitteeContribution, Error> {
        let path = format!(
            "/eth/v1/validator/sync_committee_contribution?slot={slot}&subcommittee_index={subcommittee}&beacon_block_root={block}"
        );
        let read = |response: &ApiResponse| {
            let found = read_contribution(preset, response)?;
            let requested = (slot, subcommittee, block);
            if (found.slot(), found.subcommittee_index(), found.beacon_block_root()) == requested {
                return Ok(found);
            }
            Err(Problem::Malformed(format!(
                "requested subcommittee {subcommittee} for slot {slot} and block {block}, got subcommittee {} for slot {} and block {}",
                found.subcommittee_index(),
                found.slot(),
                found.beacon_block_root()
            )))
        };
        self.best_response(self.get("sync_committee_contribution", path, Limits::SMALL), read, worth).await
    }

    /// Submits sync committee messages to all endpoints. An item counts as accepted if any endpoint accepts it or already has it.
    ///
    /// # Errors
    /// [`Error::Rejected`] with the items that every endpoint rejected, or [`Error::Failed`] if no endpoint could be reached.
    pub async fn submit_sync_messages(&self, messages: &[SyncCommitteeMessage]) -> Result<(), Error> {
        let path = "/eth/v1/beacon/pool/sync_committees";
        self.submit_items("submit_sync_committee_messages", path, None, messages).await
    }

    /// Submits signed contributions to all endpoints, as [`Client::submit_sync_messages`] does.
    ///
    /// # Errors
    /// [`Error::Rejected`] with the items that every endpoint rejected, or [`Error::Failed`] if no endpoint could be reached.
    pub async fn submit_contributions(
        &self,
        contributions: &[SignedContributionAndProof],
    ) -> Result<(), Error> {
        let path = "/eth/v1/validator/contribution_and_proofs";
        self.submit_items("submit_contribution_and_proofs", path, None, contributions).await
    }
}

/// Decodes a contribution, which must have at least one participant.
fn read_contribution(preset: Preset, response: &ApiResponse) -> Result<SyncCommitteeContribution, Problem> {
    let data: Box<RawValue> = read::data(response)?;
    let contribution = SyncCommitteeContribution::from_json(preset, data.get().as_bytes());
    let contribution = contribution.map_err(read::malformed)?;
    if contribution.participants().is_empty() {
        return Err(Problem::Malformed("a contribution without messages".to_owned()));
    }
    Ok(contribution)
}
