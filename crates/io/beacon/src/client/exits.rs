//! Submits voluntary exits.

use eth::{SignedVoluntaryExit, ValidatorIndex};

use super::call::{Call, Limits, json_body};
use super::{Client, read};
use crate::api::{MediaType, ValidatorStatus, is_already_exited};
use crate::error::{EndpointFailure, Error, Problem};

const POOL: &str = "/eth/v1/beacon/pool/voluntary_exits";

impl Client {
    /// Submits a voluntary exit to all endpoints. It also counts as success if the validator is already exiting, or already has an exit in
    /// the pool.
    ///
    /// # Errors
    /// No endpoint accepts the exit.
    pub async fn submit_exit(&self, exit: &SignedVoluntaryExit) -> Result<(), Error> {
        let result = self.post_exit(exit).await;
        let Err(Error::Failed { failures, .. }) = &result else { return result };

        // Recognising the error message is only a shortcut that saves the queries below.
        if failures.iter().any(says_exited) {
            return Ok(());
        }

        // Query the pool first, because an exit moves from there into the state.
        let validator = exit.message.validator_index;
        let may_be_repeated = failures.iter().any(|failure| failure.problem.may_be_duplicate());
        if may_be_repeated && (self.has_pooled_exit(validator).await || self.is_leaving(validator).await) {
            return Ok(());
        }
        result
    }

    /// Submits a voluntary exit. Unlike `submit_exit`, it does not check after a rejection whether the validator is already exiting. This
    /// is used to send an exit signed with one key share to a cluster node's validator API.
    ///
    /// # Errors
    /// No endpoint accepts the exit.
    pub async fn post_exit(&self, exit: &SignedVoluntaryExit) -> Result<(), Error> {
        let call =
            Call::submit(&self.inner.config, "submit_voluntary_exit", POOL, MediaType::Json, json_body(exit));
        self.submit_to_all(call).await
    }

    async fn has_pooled_exit(&self, validator: ValidatorIndex) -> bool {
        let call = self.get("voluntary_exits", POOL, Limits::VALIDATORS);
        let pool: Vec<SignedVoluntaryExit> = self.first_response(call, read::data).await.unwrap_or_default();
        pool.iter().any(|exit| exit.message.validator_index == validator)
    }

    async fn is_leaving(&self, validator: ValidatorIndex) -> bool {
        use ValidatorStatus::{ActiveOngoing, PendingInitialized, PendingQueued};

        let listed = self.validators_by_id(vec![validator.to_string()]).await.unwrap_or_default();
        listed.iter().any(|known| {
            known.index == validator
                && !matches!(known.status, PendingInitialized | PendingQueued | ActiveOngoing)
        })
    }
}

fn says_exited(failure: &EndpointFailure) -> bool {
    matches!(&failure.problem, Problem::Status { message, .. } if is_already_exited(message))
}
