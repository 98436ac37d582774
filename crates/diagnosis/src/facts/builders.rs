//! Whether the cluster has settled which builders it asks from Gloas on.

use std::collections::BTreeSet;

use qbft::PeerIndex;

/// What is wrong with the builders.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BuilderStatus {
    /// Whether this node takes builders' blocks, and neither the cluster nor the node's settings say which builders to ask.
    pub are_unlisted: bool,
    /// The peers that ask or trust other builders than this node.
    pub differing: BTreeSet<PeerIndex>,
    /// The nodes without `builder-api`, if they keep the others from signing builders' blocks.
    pub blocking: BTreeSet<PeerIndex>,
    /// The names of the builders that this node asks.
    pub asked: Vec<String>,
}
