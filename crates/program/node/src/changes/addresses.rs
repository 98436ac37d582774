//! Keeps the peers' addresses correct when operators join or leave.
//!
//! `--p2p-peers` names operators by their position, and a change can shift the positions. The value of that flag may come from a service
//! unit or a container's environment, so the node cannot rewrite it. Instead, the node keeps a file with two lists. The first list maps
//! node keys to addresses, for the operators that have joined or changed position. The second list names the outdated entries of
//! `--p2p-peers`, which the node ignores.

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

/// The maximum size of the peer address file.
const MAX_BYTES: usize = 1 << 20;

/// Peer addresses, keyed by node public key.
type ByNode = BTreeMap<String, Vec<String>>;

/// The file that stores peers' network addresses after operators have been added, removed or replaced. It corrects `--p2p-peers`, whose
/// entries identify peers by an index that such a change can shift.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct AddressFile {
    /// The peers' network addresses that `--p2p-peers` does not supply, by node public key.
    ///
    /// That flag identifies each operator by its index in the cluster lock. After a cluster change, the flag has no entry for a new
    /// operator, and a wrong entry for an operator whose index has changed. The addresses of such operators are stored here.
    addresses: ByNode,
    /// The entries of `--p2p-peers` that the node must ignore, each as the text `INDEX=ADDRESS`.
    ///
    /// `INDEX` is an operator's position in the cluster lock. An entry becomes outdated when a cluster change removes that operator or
    /// moves it to another position.
    outdated: BTreeSet<String>,
}

/// Whether the cluster's list of operators has changed since this node was set up. If so, settings that identify an operator by its index
/// in that list may be outdated.
pub(crate) fn have_operators_changed(config: &Config) -> bool {
    // The file of peer addresses is created only when the cluster's operators change.
    config.data.path(names::PEER_ADDRESSES).exists()
}

/// Returns the network addresses of these operators' nodes. An entry of `--p2p-peers` takes precedence over the addresses stored on disk.
///
/// Such an entry identifies an operator only by its index in the cluster lock. So it is ignored if operators have since joined or left, and
/// that index now belongs to someone else.
pub(crate) fn of(config: &Config, operators: &[Operator]) -> Vec<PeerAddress> {
    AddressFile::read(&config.data.path(names::PEER_ADDRESSES)).merge_with_cli(&config.p2p_peers, operators)
}

/// Writes the file of peer addresses that will override `--p2p-peers` once the cluster change in `plan` takes effect. No file is needed if
/// the operators stay the same.
pub(super) fn prepare(
    config: &Config,
    lock: &Lock,
    plan: &Plan,
    newcomers: &[PeerAddress],
) -> Result<(), store::Error> {
    let mut newcomer_addresses = ByNode::new();
    for newcomer in newcomers {
        if let Some(operator) = plan.operator(PeerIndex(newcomer.peer)) {
            newcomer_addresses.entry(node_key(operator)).or_default().push(newcomer.address.clone());
        }
    }
    let json =
        next_file(config, lock, &plan.new_definition().nodes().unwrap_or_default(), newcomer_addresses);
    // `next_file` returns `None` if the operators stay the same.
    let Some(json) = json else { return Ok(()) };
    directory::replace_file(&next_path(config), &json, 0o644)
}

/// Builds the JSON peer address file to use after a cluster change replaces the operators in `lock` with `next_operators`. Returns `None`
/// if the operators do not change.
///
/// `fresh_addresses` take precedence over the addresses in the current file.
pub(super) fn next_file(
    config: &Config,
    lock: &Lock,
    next_operators: &[Operator],
    fresh_addresses: ByNode,
) -> Option<Vec<u8>> {
    let present_operators = lock.operators().unwrap_or_default();
    if present_operators.iter().map(node_key).eq(next_operators.iter().map(node_key)) {
        return None;
    }
    let present_file = AddressFile::read(&config.data.path(names::PEER_ADDRESSES));
    let mut new_file = present_file.after_change(&config.p2p_peers, &present_operators, next_operators);
    new_file.addresses.extend(fresh_addresses);
    Some(serde_json::to_vec_pretty(&new_file).expect("texts always make JSON"))
}

/// Returns the network addresses of the operators in `lock`, keyed by node key.
///
/// Set `is_next_lock` if `lock` is about to replace the current cluster lock. The addresses are then read from the next lock's own address
/// file, if it has one.
pub(crate) fn by_node(config: &Config, lock: &Lock, is_next_lock: bool) -> ByNode {
    let operators = lock.operators().unwrap_or_default();
    // The next lock has its own file of addresses only if the change replaces or moves operators.
    let has_own_file = is_next_lock && next_path(config).exists();
    let path = if has_own_file { next_path(config) } else { config.data.path(names::PEER_ADDRESSES) };
    let file = AddressFile::read(&path);
    let mut addresses = ByNode::new();
    for entry in file.merge_with_cli(&config.p2p_peers, &operators) {
        if let Some(operator) = operators.get(usize::from(entry.peer)) {
            addresses.entry(node_key(operator)).or_default().push(entry.address);
        }
    }
    addresses
}

fn next_path(config: &Config) -> PathBuf {
    LockRotation::of(&config.data).directory().join(names::PEER_ADDRESSES)
}

impl AddressFile {
    /// Reads the peer address file. A missing or corrupt file is treated as empty, which does little harm because the peers also dial this
    /// node.
    fn read(path: &Path) -> AddressFile {
        let json = cluster_files::read("addresses", path, "", MAX_BYTES);
        json.ok().and_then(|json| serde_json::from_slice(&json).ok()).unwrap_or_default()
    }

    /// Returns the addresses at which to dial the operators. `cli_peers` is the value of `--p2p-peers`.
    ///
    /// An entry of `cli_peers` names an operator by position. The entry is skipped as outdated if that position now belongs to another
    /// operator. For an operator without a remaining entry, the valid addresses stored in `self` are used.
    fn merge_with_cli(&self, cli_peers: &[PeerAddress], operators: &[Operator]) -> Vec<PeerAddress> {
        let mut addresses: Vec<_> = cli_peers
            .iter()
            .filter(|entry| !self.outdated.contains(&cli_entry_text(entry)))
            .cloned()
            .collect();
        let peers_in_flag: BTreeSet<u8> = addresses.iter().map(|entry| entry.peer).collect();
        for (peer, operator) in (0..=u8::MAX).zip(operators) {
            if peers_in_flag.contains(&peer) {
                continue;
            }
            let Some(stored) = self.addresses.get(&node_key(operator)) else { continue };
            for address in stored {
                let entry = PeerAddress { peer, address: address.clone() };
                if entry.multiaddr().is_ok() {
                    addresses.push(entry);
                }
            }
        }
        addresses
    }

    /// Returns the new contents of the peer address file when the cluster's operators change from `before` to `after`.
    ///
    /// An entry of `--p2p-peers` (`cli_peers`) names an operator by index. If the change moves or removes that operator, the new file marks
    /// the entry as outdated, so that the node ignores it.
    ///
    /// The file also keeps the remaining operators' addresses that the flag does not supply. For example, if an operator moves from index 3
    /// to 2, the file takes over the address from the flag's entry for 3.
    fn after_change(
        &self,
        cli_peers: &[PeerAddress],
        before: &[Operator],
        after: &[Operator],
    ) -> AddressFile {
        let node_at = |operators: &[Operator], peer: u8| operators.get(usize::from(peer)).map(node_key);
        let has_moved = |entry: &PeerAddress| node_at(before, entry.peer) != node_at(after, entry.peer);
        let mut outdated = self.outdated.clone();
        outdated.extend(cli_peers.iter().filter(|entry| has_moved(entry)).map(cli_entry_text));
        let mut addresses = ByNode::new();
        for known in self.merge_with_cli(cli_peers, before) {
            let is_still_supplied_by_cli =
                cli_peers.contains(&known) && !outdated.contains(&cli_entry_text(&known));
            if is_still_supplied_by_cli {
                continue;
            }
            let Some(node) = node_at(before, known.peer) else { continue };
            let stays_in_cluster = after.iter().any(|operator| node_key(operator) == node);
            if stays_in_cluster {
                addresses.entry(node).or_default().push(known.address);
            }
        }
        AddressFile { addresses, outdated }
    }
}

fn node_key(operator: &Operator) -> String {
    operator.public_key.to_string()
}

/// Formats a peer's address as an entry of `--p2p-peers`.
fn cli_entry_text(known: &PeerAddress) -> String {
    format!("{}={}", known.peer, known.address)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn operators() -> Vec<Operator> {
        fixtures::cluster().lock.operators().expect("the lock is valid")
    }

    fn given(items: &[&str]) -> Vec<PeerAddress> {
        items.iter().map(|text| text.parse().expect("an address")).collect()
    }

    #[test]
    fn addresses_follow_their_operators_through_two_removals() {
        let (four, flag) = (operators(), given(&["1=b:1", "2=c:1", "3=d:1"]));
        let three = [&four[..1], &four[2..]].concat();
        let kept = AddressFile::default().after_change(&flag, &four, &three);
        assert_eq!(kept.merge_with_cli(&flag, &three), given(&["1=c:1", "2=d:1"]));
        assert_eq!(kept.merge_with_cli(&given(&["2=new:1", "3=d:1"]), &three), given(&["2=new:1", "1=c:1"]));
        let two = [&four[..1], &four[3..]].concat();
        assert_eq!(kept.after_change(&flag, &three, &two).merge_with_cli(&flag, &two), given(&["1=d:1"]));
    }

    #[test]
    fn the_stored_form_never_changes() {
        let json = r#"{"addresses":{"0x02":["192.0.2.1:3610"]},"outdated":["2=a:1"]}"#;
        let kept: AddressFile = serde_json::from_str(json).expect("it is read");
        assert_eq!(serde_json::to_string(&kept).expect("it is written"), json);
    }
}
