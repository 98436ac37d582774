//! Tests whether a request of a block's size reaches an endpoint. A proxy before a beacon node often takes only 1 MiB.

use std::time::Duration;

use super::Client;
use super::call::{ApiResponse, Call, Limits};
use super::observation::HEAD_STATE;
use crate::error::Problem;

/// The size of ten blobs. It exceeds that usual limit, and occupies a slow uplink only briefly.
const TEST_BYTES: usize = 10 * (128 << 10);

/// Longest wait for the answer.
const TIMEOUT: Duration = Duration::from_secs(5);

impl Client {
    /// Asks the endpoint at this position for one validator, in a request that is padded with spaces. `None` if its answer shows nothing.
    pub async fn takes_large_requests(&self, position: usize) -> Option<bool> {
        let body = format!(r#"{{{}"ids":["0"]}}"#, " ".repeat(TEST_BYTES));
        let path = format!("{HEAD_STATE}/validators");
        let call = Call::post_json(&self.inner.config, "request_size", path, body.into(), Limits::ERROR);

        match self
            .exchange_within(TIMEOUT, &self.inner.endpoints[position], &call, &|_: &ApiResponse| Ok(()))
            .await
        {
            Ok(()) => Some(true),
            Err(Problem::Status { code: 413, .. }) => Some(false),
            Err(_) => None,
        }
    }
}
