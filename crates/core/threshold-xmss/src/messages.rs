//! What keepers ask each other. A keeper sends only responses, and any query can be repeated.

use eth::Root;
use serde::{Deserialize, Serialize};

use crate::audit::Round;
use crate::joint::Request;
use crate::manifest::MAX_MANIFEST_BYTES;
use crate::plan::Size;
use crate::record::Outcome;
use crate::seeds::Seeds;
use crate::session::Offer;

pub const MAX_QUERY_BYTES: usize = 4 << 10;
pub const MAX_RESPONSE_BYTES: usize = MAX_MANIFEST_BYTES;

/// The most batches in one response: 207 kB, which take a third of a second at 5 Mbit/s. A test network is in more of a hurry.
pub(crate) fn max_batches(size: Size) -> u32 {
    if size == Size::TestNetwork { 8 } else { 2 }
}

/// A query, as JSON. An empty response means "not yet".
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Query {
    pub(crate) ceremony: Root,
    pub(crate) topic: Topic,
    /// Present if the response is secret or must be authentic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) offer: Option<Offer>,
}

/// Returns the ID of the ceremony that a peer's query is for.
pub fn ceremony_of(query: &[u8]) -> Option<Root> {
    Query::parse(query).map(|query| query.ceremony)
}

impl Query {
    pub(crate) fn parse(bytes: &[u8]) -> Option<Query> {
        serde_json::from_slice(Some(bytes).filter(|bytes| bytes.len() <= MAX_QUERY_BYTES)?).ok()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(crate) enum Topic {
    /// A `Greeting`, as JSON.
    Greeting,
    Manifest {
        key: usize,
    },
    /// As many of these batches in a row as the responder has.
    Batches {
        key: usize,
        first: u32,
        count: u32,
    },
    /// A [`Report`], as JSON in a session.
    Report,
    /// A [`Deal`], as JSON in a session.
    Deal {
        key: usize,
    },
    /// The terms that the requester lacks, in a session. The responder refuses another statement than its own.
    Audit {
        key: usize,
        statement: Root,
        round: Round,
    },
    /// What the responder has drawn, as JSON in a session.
    Seeds {
        key: usize,
    },
    /// In a session, unless it asks for a batch.
    Making(Request),
}

impl Topic {
    pub(crate) fn needs_session(self) -> bool {
        !matches!(
            self,
            Topic::Greeting
                | Topic::Manifest { .. }
                | Topic::Batches { .. }
                | Topic::Making(Request::Batch { .. })
        )
    }
}

/// How far a keeper has got. It reports only what is on its disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Report {
    pub(crate) outcome: Outcome,
    pub(crate) keys: Vec<KeyReport>,
    pub(crate) has_backup: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KeyReport {
    pub(crate) statement: Option<Root>,
    pub(crate) has_passed: bool,
    pub(crate) has_stock: bool,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Deal {
    pub(crate) manifest: Root,
    pub(crate) seeds: Seeds,
}

pub(crate) fn json(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("all keys are numbers or text")
}
