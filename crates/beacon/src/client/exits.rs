//! Submits voluntary exits.

use eth::SignedVoluntaryExit;

use super::Client;
use super::call::{Call, json_body};
use crate::api::{MediaType, is_already_exited};
use crate::error::{EndpointFailure, Error, Problem};

impl Client {
    /// Submits an exit to all endpoints. If the validator is already exiting, this counts as success.
    ///
    /// # Errors
    /// When no endpoint accepts it.
    pub async fn submit_exit(&self, exit: &SignedVoluntaryExit) -> Result<(), Error> {
        let path = "/eth/v1/beacon/pool/voluntary_exits";
        let config = &self.inner.config;
        let body = json_body(exit);
        let call = Call::submit(config, "submit_voluntary_exit", path, MediaType::Json, body);
        match self.submit_to_all(call).await {
            Err(Error::Failed { failures, .. }) if failures.iter().any(has_exited) => Ok(()),
            result => result,
        }
    }
}

fn has_exited(failure: &EndpointFailure) -> bool {
    matches!(&failure.problem, Problem::Status { message, .. } if is_already_exited(message))
}
