//! Tests whether a block-sized request reaches an endpoint. A proxy in front of a beacon node often accepts only 1 MiB.

use std::time::Duration;

use super::Client;
use super::call::{ApiResponse, Call, Limits};
use super::observation::HEAD_STATE;
use crate::error::Problem;

/// The size of the request that tests whether a beacon node accepts large bodies, which equals ten blobs. A proxy in front of a beacon node
/// often allows only 1 MiB. This size exceeds that limit, but occupies a slow uplink only briefly.
const TEST_BYTES: usize = 10 * (128 << 10);

/// The timeout for the padded request that tests whether a beacon node accepts large request bodies.
const TIMEOUT: Duration = Duration::from_secs(5);

impl Client {
    /// Tests whether the endpoint at this position accepts large requests, by sending a validator query padded with spaces. Returns `None`
    /// if the result is inconclusive.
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
