//! The peers' addresses across changes of the operators.
//!
//! `--p2p-peers` names operators by their position, which a change can shift. The node cannot rewrite the flag, because it may be in a
//! service unit or a container's environment. So the node stores the addresses of new and moved operators by node key, together with the
//! entries of the flag that are outdated.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use cluster::{Lock, Operator};
use dkg::Plan;
use net::PeerAddress;
use qbft::PeerIndex;
use serde::{Deserialize, Serialize};
use store::lock_rotation::LockRotation;
use store::{cluster_files, directory, names};

use crate::Config;

/// The maximum size of the file of addresses.
const MAX_BYTES: usize = 1 << 20;

/// Addresses by the public key of a node.
type ByNode = BTreeMap<String, Vec<String>>;

#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Kept {
    // The addresses of the operators that have joined or changed their position.
    addresses: ByNode,
    /// The entries of `--p2p-peers` whose position now belongs to another operator.
    outdated: BTreeSet<String>,
}

/// Whether a change has replaced or moved operators since this node was set up. Settings that name operators by position may then be
/// outdated.
pub(crate) fn have_changed(config: &Config) -> bool {
    config.data.path(names::PEER_ADDRESSES).exists()
}

/// Returns the addresses of these operators. Entries of `--p2p-peers` that are not outdated take precedence over stored addresses.
pub(crate) fn of(config: &Config, operators: &[Operator]) -> Vec<PeerAddress> {
    Kept::read(&config.data.path(names::PEER_ADDRESSES)).apply(&config.p2p_peers, operators)
}

/// Writes the file of addresses for the next lock, if that lock has different operators.
pub(super) fn prepare(
    config: &Config,
    lock: &Lock,
    plan: &Plan,
    newcomers: &[PeerAddress],
) -> Result<(), store::Error> {
    let mut known = ByNode::new();
    for newcomer in newcomers {
        if let Some(operator) = plan.operator(PeerIndex(newcomer.peer)) {
            known.entry(node_key(operator)).or_default().push(newcomer.address.clone());
        }
    }
    let json = next_file(config, lock, &plan.new_definition().nodes().unwrap_or_default(), known);
    let Some(json) = json else { return Ok(()) };
    directory::replace_file(&next_path(config), &json, 0o644)
}

/// Returns the file of addresses for a lock with the operators `after`, or `None` if the operators stay the same. The addresses in `known`
/// replace the stored addresses.
pub(super) fn next_file(config: &Config, lock: &Lock, after: &[Operator], known: ByNode) -> Option<Vec<u8>> {
    let before = lock.operators().unwrap_or_default();
    if before.iter().map(node_key).eq(after.iter().map(node_key)) {
        return None;
    }
    let mut kept =
        Kept::read(&config.data.path(names::PEER_ADDRESSES)).after_change(&config.p2p_peers, &before, after);
    kept.addresses.extend(known);
    Some(serde_json::to_vec_pretty(&kept).expect("texts always make JSON"))
}

/// Returns the addresses of the lock's operators by node key. With `is_next`, the next lock's file of addresses is used if it exists.
pub(crate) fn by_node(config: &Config, lock: &Lock, is_next: bool) -> ByNode {
    let operators = lock.operators().unwrap_or_default();
    let mut known = ByNode::new();
    let next_path = next_path(config);
    let path =
        if is_next && next_path.exists() { next_path } else { config.data.path(names::PEER_ADDRESSES) };
    for entry in Kept::read(&path).apply(&config.p2p_peers, &operators) {
        if let Some(operator) = operators.get(usize::from(entry.peer)) {
            known.entry(node_key(operator)).or_default().push(entry.address);
        }
    }
    known
}

fn next_path(config: &Config) -> PathBuf {
    LockRotation::of(&config.data).directory().join(names::PEER_ADDRESSES)
}

impl Kept {
    /// Reads the file of addresses. A missing or damaged file counts as empty, which does little harm because the peers also dial this
    /// node.
    fn read(path: &Path) -> Kept {
        let json = cluster_files::read("addresses", path, "", MAX_BYTES);
        json.ok().and_then(|json| serde_json::from_slice(&json).ok()).unwrap_or_default()
    }

    /// Returns the entries of `--p2p-peers` that are not outdated, plus the stored addresses of the operators that have no such entry.
    fn apply(&self, given: &[PeerAddress], operators: &[Operator]) -> Vec<PeerAddress> {
        let mut known: Vec<_> =
            given.iter().filter(|entry| !self.outdated.contains(&flag_entry(entry))).cloned().collect();
        let named: BTreeSet<u8> = known.iter().map(|entry| entry.peer).collect();
        for (peer, operator) in (0..=u8::MAX).zip(operators).filter(|(peer, _)| !named.contains(peer)) {
            let kept = self.addresses.get(&node_key(operator)).into_iter().flatten();
            let kept = kept.map(|address| PeerAddress { peer, address: address.clone() });
            known.extend(kept.filter(|entry| entry.multiaddr().is_ok()));
        }
        known
    }

    /// Returns what has to be stored when the operators change from `before` to `after`. `given` is the value of `--p2p-peers`.
    fn after_change(&self, given: &[PeerAddress], before: &[Operator], after: &[Operator]) -> Kept {
        let node_at = |operators: &[Operator], peer: u8| operators.get(usize::from(peer)).map(node_key);
        let has_moved = |entry: &PeerAddress| node_at(before, entry.peer) != node_at(after, entry.peer);
        let mut outdated = self.outdated.clone();
        outdated.extend(given.iter().filter(|entry| has_moved(entry)).map(flag_entry));
        let mut addresses: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for entry in self.apply(given, before) {
            let Some(node) = node_at(before, entry.peer) else { continue };
            let stays_in_cluster = after.iter().any(|operator| node_key(operator) == node);
            let is_still_given = given.contains(&entry) && !outdated.contains(&flag_entry(&entry));
            if stays_in_cluster && !is_still_given {
                addresses.entry(node).or_default().push(entry.address);
            }
        }
        Kept { addresses, outdated }
    }
}

fn node_key(operator: &Operator) -> String {
    operator.public_key.to_string()
}

/// Formats a peer's address as an entry of `--p2p-peers`.
fn flag_entry(known: &PeerAddress) -> String {
    format!("{}={}", known.peer, known.address)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn operators() -> Vec<Operator> {
        crate::fixtures::cluster().lock.operators().expect("the lock is valid")
    }

    fn given(items: &[&str]) -> Vec<PeerAddress> {
        items.iter().map(|flag_entry| flag_entry.parse().expect("an address")).collect()
    }

    #[test]
    fn addresses_follow_their_operators_through_two_removals() {
        let (four, flag) = (operators(), given(&["1=b:1", "2=c:1", "3=d:1"]));
        let three = [&four[..1], &four[2..]].concat();
        let kept = Kept::default().after_change(&flag, &four, &three);
        assert_eq!(kept.apply(&flag, &three), given(&["1=c:1", "2=d:1"]));
        assert_eq!(kept.apply(&given(&["2=new:1", "3=d:1"]), &three), given(&["2=new:1", "1=c:1"]));
        let two = [&four[..1], &four[3..]].concat();
        assert_eq!(kept.after_change(&flag, &three, &two).apply(&flag, &two), given(&["1=d:1"]));
    }

    #[test]
    fn the_stored_form_never_changes() {
        let json = r#"{"addresses":{"0x02":["192.0.2.1:3610"]},"outdated":["2=a:1"]}"#;
        let kept: Kept = serde_json::from_str(json).expect("it is read");
        assert_eq!(serde_json::to_string(&kept).expect("it is written"), json);
    }
}
