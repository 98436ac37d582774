//! Exposes private code to the fuzz targets. Only built with the `fuzzing` feature.

use std::cell::RefCell;
use std::collections::VecDeque;

use bytes::Bytes;
use reqwest::StatusCode;
use reqwest::header::{HeaderMap, HeaderName, HeaderValue};

use crate::client::{ApiResponse, Call, encode_event, read_events};
use crate::error::Problem;

/// A canned response that a simulated beacon node returns for every request.
#[derive(Clone, Debug)]
pub struct Canned {
    pub headers: Vec<(&'static str, String)>,
    pub body: Bytes,
    /// Whether the simulated beacon node appears to be on a known network. If true, genesis requests get a valid genesis, so that it passes
    /// the client's network check. If false, they get the fixed response in `body`, like every other request.
    pub is_known: bool,
}

thread_local! {
    static CANNED: RefCell<Option<Canned>> = const { RefCell::new(None) };
}

/// Makes every endpoint return this response on the current thread, without opening a connection.
pub fn respond_to_everything_with(canned: Canned) {
    CANNED.set(Some(canned));
}

const GENESIS: &str = r#"{"data":{"genesis_time":"1700000000","genesis_validators_root":"0x4242424242424242424242424242424242424242424242424242424242424242","genesis_fork_version":"0x00000001"}}"#;

/// Returns the canned response to a call, if one is set.
pub(crate) fn response(call: &Call) -> Option<Result<ApiResponse, Problem>> {
    let canned = CANNED.with_borrow(Clone::clone)?;
    let status = StatusCode::OK;
    let mut headers = HeaderMap::new();
    for (name, value) in &canned.headers {
        if let Ok(value) = HeaderValue::from_str(value) {
            headers.insert(HeaderName::from_static(name), value);
        }
    }
    let is_genesis = call.name == "genesis" && canned.is_known;
    let body = if is_genesis { Bytes::from_static(GENESIS.as_bytes()) } else { canned.body };
    if body.len() > call.limit {
        return Some(Err(Problem::TooLarge { limit: call.limit }));
    }
    Some(Ok(ApiResponse { status, headers, body }))
}

/// Checks that server-sent events are unchanged after being encoded and parsed again. The events are parsed from `bytes`, which is fed to
/// the parser in two chunks, split at offset `cut`.
pub fn events(bytes: &[u8], cut: usize) {
    let (front, back) = bytes.split_at(cut.min(bytes.len()));
    let Ok(events) = read_events(&[front, back]) else { return };
    for event in events {
        let again = read_events(&[encode_event(&event.name, &event.data).as_bytes()]);
        // An event may exceed the limit when it is encoded again.
        if let Ok(again) = again {
            assert_eq!(again, VecDeque::from([event]));
        }
    }
}
