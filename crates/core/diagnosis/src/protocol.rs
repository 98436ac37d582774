//! Describes, for the operator, which consensus protocol the cluster uses: Charon's QBFT, or Phalanx's faster variant of it (the *fast
//! protocol*).
//!
//! Also determines whether a round has a leader. Under the fast protocol, round 1 of an attestation or payload attestation has none,
//! because each node votes for its own value.

use duty::{ClusterProtocol, Duty};
use qbft::{PeerIndex, Round};

/// Whether the cluster uses Phalanx's own, faster consensus protocol rather than Charon's. It does so only if every node supports it.
pub fn is_fast(protocol: &ClusterProtocol) -> bool {
    protocol.old_peers.is_empty()
}

/// Returns the name of the consensus protocol that the cluster uses, for use within a sentence.
pub fn title(protocol: &ClusterProtocol) -> &'static str {
    if is_fast(protocol) { "the fast protocol" } else { "Charon's protocol" }
}

/// Returns advice for the operator on nodes that slow down consensus, and how to fix them. These are nodes that support only Charon's
/// protocol, and nodes that make leaders send full blocks because their validator client cannot sign blinded ones.
pub fn fixes(protocol: &ClusterProtocol, name: impl Fn(PeerIndex) -> String) -> Vec<String> {
    let names = |nodes: &[PeerIndex]| {
        (!nodes.is_empty()).then(|| nodes.iter().map(|node| name(*node)).collect::<Vec<_>>().join(", "))
    };
    let old = names(&protocol.old_peers).map(|names| {
        format!(
            "Running Charon: {names}. Once they upgrade, the cluster will switch to the fast protocol automatically."
        )
    });
    let full = names(&protocol.full_block_nodes).map(|names| {
        format!(
            "Full blocks are required by: {names}. Blocks with many blobs may be late. They should remove --full-blocks once their \
             validator client can sign blinded blocks."
        )
    });
    old.into_iter().chain(full).collect()
}

/// Returns `leader`, the round's nominal leader as reported by the duty engine, or `None` if the round has no real leader.
///
/// `is_fast` is true if the cluster uses Phalanx's own consensus protocol rather than Charon's. In round 1 of an attestation or payload
/// attestation, each node then votes for its own value instead of a leader's proposal. So the nominal leader deserves neither credit nor
/// blame.
pub fn leader_of(duty: Duty, round: Round, leader: PeerIndex, is_fast: bool) -> Option<PeerIndex> {
    let is_leaderless = is_fast && round == Round::FIRST && duty.kind.is_leaderless_at_first();
    (!is_leaderless).then_some(leader)
}
