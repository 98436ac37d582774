//! The part of the making that is in a keeper's record.

use std::collections::BTreeSet;

use eth::Root;
use serde::{Deserialize, Serialize};

use super::members::Accusations;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Kept {
    pub(super) accusations: Accusations,
    /// Each complete set of manifests that it has had, by their hashes. A peer may store any of them for good.
    pub(super) drafts: BTreeSet<Vec<Root>>,
}
