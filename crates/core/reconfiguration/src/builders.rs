//! Keeps a node's copy of the cluster's builder list up to date.
//!
//! An approved suggestion sets the builder list. But suggestions expire, so a node can miss the list if it is new, was restored, or was
//! offline for a long time. Therefore every node reports its list to its peers, and adopts a newer list on which enough peers agree.

use std::collections::{BTreeMap, BTreeSet};

use cluster::builders::{Builder, BuilderList};
use cluster::hash::hash_bytes;
use eth::Root;
use qbft::PeerIndex;
use serde::{Deserialize, Serialize};

/// The domain separator for `BuilderReport::data_hash`. That hash covers each builder's `data`: the bytes, possibly secret, that a proposer
/// signs to authenticate its requests to the builder.
const DOMAIN: &[u8] = b"phalanx data signed for builders 1";

/// A node's block builder configuration, as reported to its peers. They use it to adopt a newer version of the cluster's builder list that
/// they have missed, or to detect a mismatch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BuilderReport {
    list: BuilderList,
    /// A hash of the authentication data for all of this node's builders, both from the cluster's list and from the node's own settings. A
    /// validator signs a builder's `data` to authenticate its requests to that builder.
    ///
    /// Peers compare the hash to detect mismatched settings. The data itself is not sent in this field, because it can be secret.
    #[serde(rename = "signed")]
    data_hash: Root,
}

impl BuilderReport {
    /// Creates the summary of this node's block builder configuration that it sends to its peers. `list` holds the builders that the
    /// cluster has agreed on, and `own` those configured only on this node.
    pub fn new(list: BuilderList, own: &[Builder]) -> BuilderReport {
        let data: BTreeSet<Vec<u8>> = list.with_own(own).into_iter().map(|builder| builder.data).collect();
        let json = serde_json::to_vec(&data).expect("bytes always make JSON");
        // A proposer signs a builder's `data` to authenticate its requests to that builder. The data can be secret. So peers must see only
        // its hash. But `hash_bytes` does not hash an input of 32 bytes or fewer. The `DOMAIN` prefix makes the input longer than that.
        BuilderReport { list, data_hash: Root(hash_bytes(&[DOMAIN, &json].concat())) }
    }
}

/// The builder configuration that each peer last reported.
#[derive(Debug, Default)]
pub struct PeerReports {
    reports: BTreeMap<PeerIndex, BuilderReport>,
}

impl PeerReports {
    pub fn note(&mut self, peer: PeerIndex, report: BuilderReport) {
        self.reports.insert(peer, report);
    }

    /// Returns the newest valid list of builders that is newer than `own`. A list counts only if at least f + 1 peers report it, where f is
    /// the number of faulty nodes that the cluster tolerates. The minimum is two peers, so that no single peer can make the cluster trust a
    /// builder.
    pub fn later_list(&self, own: &BuilderList, nodes: usize) -> Option<&BuilderList> {
        let needed = (qbft::faults(nodes) + 1).max(2);
        let lists = || self.reports.values().map(|report| &report.list);
        let is_confirmed = |list: &BuilderList| lists().filter(|other| *other == list).count() >= needed;
        lists().filter(|list| *list > own && is_confirmed(list) && list.check().is_ok()).max()
    }

    /// Returns the peers whose builder configuration differs from this node's, which is `own`. Two things are compared:
    ///
    /// - The builders in each node's copy of the cluster's builder list.
    /// - A hash of the builders' `data` settings. A builder's `data` is the value, possibly secret, that a proposer signs to authenticate
    ///   to that builder.
    pub fn differing_from(&self, own: &BuilderReport) -> BTreeSet<PeerIndex> {
        let differs = |report: &BuilderReport| {
            report.data_hash != own.data_hash || report.list.builders != own.list.builders
        };
        self.reports.iter().filter(|(_, report)| differs(report)).map(|(peer, _)| *peer).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn builder(name: &str) -> Builder {
        Builder { url: format!("https://{name}"), data: name.into(), keys: Vec::new(), trusted_gwei: 0 }
    }

    fn list(timestamp: u64, name: &str) -> BuilderList {
        BuilderList { timestamp, builders: vec![builder(name)] }
    }

    fn reported(lists: &[&BuilderList]) -> PeerReports {
        let mut reports = PeerReports::default();
        for (peer, list) in (1..).zip(lists) {
            reports.note(PeerIndex(peer), BuilderReport::new((*list).clone(), &[]));
        }
        reports
    }

    #[test]
    fn a_later_list_is_taken_only_from_enough_peers() {
        let [old, own, new, forged] = [list(1, "a"), list(2, "b"), list(3, "c"), list(3, "thief")];
        let invalid = list(4, "a b");
        for (nodes, lists, expected) in [
            (4, vec![&new, &new, &forged], Some(&new)),
            (4, vec![&new, &own, &forged], None),
            (4, vec![&old, &old, &old], None),
            (4, vec![&own, &own, &own], None),
            (4, vec![&invalid, &invalid], None),
            (7, vec![&forged, &forged, &own], None),
            (7, vec![&new, &new, &new], Some(&new)),
            (3, vec![&forged, &own], None),
            (3, vec![&new, &new], Some(&new)),
            (2, vec![&forged], None),
        ] {
            assert_eq!(reported(&lists).later_list(&own, nodes), expected, "{nodes} nodes: {lists:?}");
        }
    }

    #[test]
    fn a_peer_that_repeats_its_report_counts_once() {
        let forged = list(3, "thief");
        let mut reports = reported(&[&forged]);
        reports.note(PeerIndex(1), BuilderReport::new(forged, &[]));
        assert_eq!(reports.later_list(&BuilderList::default(), 4), None);
    }

    #[test]
    fn peers_differ_in_the_builders_that_they_query_and_not_in_their_addresses() {
        let agreed = list(2, "a");
        let sidecar = Builder { url: "http://127.0.0.1:18550".to_owned(), ..builder("a") };
        let mut reports = PeerReports::default();
        reports.note(PeerIndex(1), BuilderReport::new(agreed.clone(), &[sidecar]));
        reports.note(PeerIndex(2), BuilderReport::new(agreed.clone(), &[builder("b")]));
        reports.note(PeerIndex(3), BuilderReport::new(BuilderList::default(), &[]));
        assert_eq!(reports.differing_from(&BuilderReport::new(agreed, &[])), [2, 3].map(PeerIndex).into());
        let without_list = BuilderReport::new(BuilderList::default(), &[]);
        assert_eq!(reports.differing_from(&without_list), [1, 2].map(PeerIndex).into());
    }
}
