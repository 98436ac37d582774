//! What keepers ask and tell each other while they make leaves, besides the attempts' messages.

use std::collections::BTreeMap;

use eth::Root;
use serde::{Deserialize, Serialize};

use super::members::{Accusation, Members};
use crate::derive::Secret;
use crate::sponge::Digest;

/// The most entries of its log that a keeper sends at once.
pub(super) const MAX_CLAIMS: usize = 1_024;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(crate) enum Request {
    /// An [`Answer`], as JSON. The claims begin at `from` if the responder's run is still `run`.
    Status { run: Root, from: usize },
    /// A candidate, or a batch of the key.
    Batch { job: u32, hash: Root },
    /// The terms of a trial that the requester lacks.
    Trial { hash: Root },
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Answer {
    Making(Box<Status>),
    /// The keeper has stored the hashes of these manifests, and makes nothing more.
    Stored(Vec<Root>),
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Status {
    /// New at each start, and after a gap in the clock.
    pub(super) run: Root,
    /// Of the requester's link.
    pub(super) part: Secret,
    /// The hash of the commitments to all keys' seeds.
    pub(super) seeds: Root,
    /// The peers that it can reach, each with the run that it knows.
    pub(super) links: BTreeMap<u8, Root>,
    /// From its log of stored batches.
    pub(super) claims: Vec<Claim>,
    pub(super) candidates: Vec<Claim>,
    pub(super) accusations: Vec<Accusation>,
    /// The manifests' hashes, while it has every batch.
    pub(super) draft: Option<Vec<Root>>,
    /// How long its messages wait to be sent.
    pub(super) backlog_ms: u32,
}

/// One of the results that a job can have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Version {
    pub(super) hash: Root,
    pub(super) members: Members,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Claim {
    pub(super) job: u32,
    pub(super) version: Version,
    pub(super) coin: Coin,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Coin {
    /// Those that the requester lacks.
    Terms(#[serde(with = "const_hex::serde")] Vec<u8>),
    Open(#[serde(with = "const_hex::serde")] Digest),
}
