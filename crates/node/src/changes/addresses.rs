//! The peers' addresses across changes of the operators.
//!
//! `--p2p-peers` names operators by position, and may be in a service's unit or a container's variables, which the node cannot
//! rewrite. So it keeps the addresses of operators that have joined or moved by their nodes' keys, with the items of the flag that
//! are outdated.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use cluster::{Lock, Operator};
use dkg::Plan;
use net::PeerAddress;
use qbft::PeerIndex;
use serde::{Deserialize, Serialize};
use store::succession::Succession;
use store::{cluster_files, directory, names};

use crate::Config;

/// Longest file that is read.
const MAX_BYTES: usize = 1 << 20;

/// Addresses by the public key of a node.
type ByNode = BTreeMap<String, Vec<String>>;

#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Kept {
    addresses: ByNode,
    /// Items of `--p2p-peers` that meant the operator who had that position before.
    outdated: BTreeSet<String>,
}

/// Whether the operators have changed in place, so that settings by position may be outdated.
pub(crate) fn have_changed(config: &Config) -> bool {
    config.data.path(names::PEER_ADDRESSES).exists()
}

/// The addresses of these operators. What the flag says now comes before what was kept.
pub(crate) fn of(config: &Config, operators: &[Operator]) -> Vec<PeerAddress> {
    Kept::read(&config.data.path(names::PEER_ADDRESSES)).apply(&config.p2p_peers, operators)
}

/// Writes the file for the next lock, if its operators differ.
pub(super) fn prepare(
    config: &Config,
    lock: &Lock,
    plan: &Plan,
    newcomers: &[PeerAddress],
) -> Result<(), store::Error> {
    let mut known = ByNode::new();
    for newcomer in newcomers {
        if let Some(operator) = plan.operator(PeerIndex(newcomer.peer)) {
            known.entry(name(operator)).or_default().push(newcomer.address.clone());
        }
    }
    let json = next_file(config, lock, &plan.new_definition().nodes().unwrap_or_default(), known);
    let Some(json) = json else { return Ok(()) };
    directory::replace_file(&next_path(config), &json, 0o644)
}

/// The content of the file for a lock with the operators `after`, if they differ. What is `known` replaces what was kept.
pub(super) fn next_file(config: &Config, lock: &Lock, after: &[Operator], known: ByNode) -> Option<Vec<u8>> {
    let before = lock.operators().unwrap_or_default();
    if before.iter().map(name).eq(after.iter().map(name)) {
        return None;
    }
    let mut kept =
        Kept::read(&config.data.path(names::PEER_ADDRESSES)).after_change(&config.p2p_peers, &before, after);
    kept.addresses.extend(known);
    Some(serde_json::to_vec_pretty(&kept).expect("texts always make JSON"))
}

/// The addresses of the operators of the present lock, or of the next one.
pub(crate) fn by_node(config: &Config, lock: &Lock, is_next: bool) -> ByNode {
    let operators = lock.operators().unwrap_or_default();
    let mut known = ByNode::new();
    let next = Some(next_path(config)).filter(|path| is_next && path.exists());
    for one in Kept::read(&next.unwrap_or_else(|| config.data.path(names::PEER_ADDRESSES)))
        .apply(&config.p2p_peers, &operators)
    {
        if let Some(operator) = operators.get(usize::from(one.peer)) {
            known.entry(name(operator)).or_default().push(one.address);
        }
    }
    known
}

fn next_path(config: &Config) -> PathBuf {
    Succession::of(&config.data).directory().join(names::PEER_ADDRESSES)
}

impl Kept {
    /// A damaged file costs only addresses: the peers also dial this node.
    fn read(path: &Path) -> Kept {
        let json = cluster_files::read("addresses", path, "", MAX_BYTES);
        json.ok().and_then(|json| serde_json::from_slice(&json).ok()).unwrap_or_default()
    }

    fn apply(&self, given: &[PeerAddress], operators: &[Operator]) -> Vec<PeerAddress> {
        let mut known: Vec<_> =
            given.iter().filter(|one| !self.outdated.contains(&item(one))).cloned().collect();
        let named: BTreeSet<u8> = known.iter().map(|one| one.peer).collect();
        for (peer, operator) in (0..=u8::MAX).zip(operators).filter(|(peer, _)| !named.contains(peer)) {
            let kept = self.addresses.get(&name(operator)).into_iter().flatten();
            let kept = kept.map(|address| PeerAddress { peer, address: address.clone() });
            known.extend(kept.filter(|one| one.multiaddr().is_ok()));
        }
        known
    }

    fn after_change(&self, given: &[PeerAddress], before: &[Operator], after: &[Operator]) -> Kept {
        let at = |operators: &[Operator], peer: u8| operators.get(usize::from(peer)).map(name);
        let has_moved = |one: &PeerAddress| at(before, one.peer) != at(after, one.peer);
        let mut outdated = self.outdated.clone();
        outdated.extend(given.iter().filter(|one| has_moved(one)).map(item));
        let mut addresses: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for one in self.apply(given, before) {
            let stays =
                at(before, one.peer).filter(|node| after.iter().any(|operator| name(operator) == *node));
            let is_still_given = given.contains(&one) && !outdated.contains(&item(&one));
            if let Some(node) = stays
                && !is_still_given
            {
                addresses.entry(node).or_default().push(one.address);
            }
        }
        Kept { addresses, outdated }
    }
}

fn name(operator: &Operator) -> String {
    operator.public_key.to_string()
}

fn item(known: &PeerAddress) -> String {
    format!("{}={}", known.peer, known.address)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn operators() -> Vec<Operator> {
        crate::fixtures::cluster().lock.operators().expect("the lock is valid")
    }

    fn given(items: &[&str]) -> Vec<PeerAddress> {
        items.iter().map(|item| item.parse().expect("an address")).collect()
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
