//! Decodes and validates request bodies that contain JSON or SSZ lists.

use std::sync::Arc;

use axum::body::Bytes;
use axum::http::{HeaderMap, StatusCode};
use eth::{Container, DecodeError, Fork, Preset, Slot, split_list};
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;

use super::reply::{CONSENSUS_VERSION, ErrorReply, is_ssz, read_json, text};
use crate::state::{ValidatorMessage, XmssSigned};
use crate::{Shared, validation};

/// Decodes a list of containers whose layout is the same in every preset.
pub(super) fn read_list<T: Container + DeserializeOwned>(
    headers: &HeaderMap,
    body: &Bytes,
) -> Result<Vec<T>, ErrorReply> {
    if !is_ssz(headers) {
        return read_json(body);
    }
    let items = split_list(T::ssz_size(), body).map_err(invalid)?;
    items.into_iter().map(T::from_ssz).collect::<Result<_, _>>().map_err(invalid)
}

/// The JSON and SSZ decoders for a list item in a request body, such as a signed aggregate, whose layout depends on the preset.
#[derive(Clone, Copy)]
pub(super) struct Reader<T> {
    pub(super) from_json: fn(Preset, &[u8]) -> Result<T, DecodeError>,
    pub(super) from_ssz: fn(Preset, &[u8]) -> Result<T, DecodeError>,
    /// Returns the SSZ size of one `T` in bytes for a preset, or `None` if the size is variable.
    pub(super) size: fn(Preset) -> Option<usize>,
}

/// Reads a list of containers whose layout depends on the preset.
pub(super) fn read_list_of_preset<T>(
    headers: &HeaderMap,
    body: &Bytes,
    preset: Preset,
    reader: Reader<T>,
) -> Result<Vec<T>, ErrorReply> {
    if is_ssz(headers) {
        let items = split_list((reader.size)(preset), body).map_err(invalid)?;
        return items
            .into_iter()
            .map(|item| (reader.from_ssz)(preset, item))
            .collect::<Result<_, _>>()
            .map_err(invalid);
    }
    let items: Vec<Box<RawValue>> = read_json(body)?;
    let items = items.iter().map(|item| (reader.from_json)(preset, item.get().as_bytes()));
    items.collect::<Result<_, _>>().map_err(invalid)
}

/// Returns the fork in the `Eth-Consensus-Version` header, which must be Fulu or later.
pub(super) fn version(headers: &HeaderMap) -> Result<Fork, ErrorReply> {
    let name = text(headers, CONSENSUS_VERSION);
    let name = name.ok_or_else(|| ErrorReply::bad_request("Eth-Consensus-Version is missing"))?;
    let fork: Fork =
        name.parse().map_err(|why: eth::UnknownFork| ErrorReply::bad_request(why.to_string()))?;
    if fork < Fork::Fulu {
        return Err(ErrorReply::bad_request(format!("this chain has never run {fork}")));
    }
    Ok(fork)
}

/// Checks that the `Eth-Consensus-Version` header matches the fork of each slot. A mismatch is logged as a rejection, like an invalid
/// message.
pub(super) fn check_version(
    chain: &Shared,
    headers: &HeaderMap,
    slots: impl IntoIterator<Item = Slot>,
) -> Result<(), ErrorReply> {
    let fork = version(headers)?;
    let mut state = chain.state();
    for slot in slots {
        if let Err(rejection) = state.check_fork(slot, fork) {
            state.messages_mut().rejected("request", &rejection);
            return Err(rejection.into());
        }
    }
    Ok(())
}

/// Decodes and validates a list of messages from Izar on. `split` returns each one's slot and its BLS form.
pub(super) async fn validate_xmss_list<T: Container + DeserializeOwned, S: ValidatorMessage>(
    chain: &Arc<Shared>,
    (headers, body): (&HeaderMap, &Bytes),
    split: fn(T) -> (Slot, XmssSigned<S>),
) -> Result<StatusCode, ErrorReply> {
    let (slots, messages): (Vec<_>, Vec<_>) = read_list(headers, body)?.into_iter().map(split).unzip();

    check_version(chain, headers, slots)?;
    validate_each(chain, messages).await
}

/// Validates each message. The error response lists the rejected ones.
pub(super) async fn validate_each<S: ValidatorMessage>(
    chain: &Arc<Shared>,
    messages: Vec<S>,
) -> Result<StatusCode, ErrorReply> {
    let results = validation::messages(chain, messages).await;
    let refused = results.into_iter().enumerate().filter_map(|(index, result)| Some((index, result.err()?)));
    let failures: Vec<(usize, String)> = refused.map(|(index, why)| (index, why.to_string())).collect();
    if failures.is_empty() { Ok(StatusCode::OK) } else { Err(ErrorReply::of_items(failures)) }
}

fn invalid(why: DecodeError) -> ErrorReply {
    ErrorReply::bad_request(format!("invalid body: {why}"))
}
