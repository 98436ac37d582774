//! Ethereum's `py-lean-pq` judges our signatures, and we judge its.

use threshold_xmss::{Hasher, Leaf, Scheme, search, verify};

use crate::cluster::Cluster;
use crate::peer::Peer;
use crate::plain_signer::{Signed, assert_only_unchanged_verifies, sign};

const SCHEME: Scheme = Scheme::NOVEMBER_2026;

#[test]
#[ignore = "needs py-lean-pq: .ci/xmss-oracle"]
fn py_lean_pq_accepts_signatures_from_sparse_trees() {
    let mut peer = Peer::start();
    for (seed, number, offset) in [(1, 0, 0), (2, 2, 1)] {
        let signed = sign(SCHEME, seed, number, offset);
        assert_only_unchanged_verifies(SCHEME, &signed, |key, message, signature| {
            peer.accepts(key, message, signature)
        });
    }
}

#[test]
#[ignore = "needs py-lean-pq: .ci/xmss-oracle"]
fn signatures_of_py_lean_pq_verify_and_our_search_finds_their_randomizers() {
    let mut peer = Peer::start();
    for index in [0x0005_0000, 0x0005_a6c3] {
        let message = vec![index as u8; 32];
        let theirs = peer.sign(index, &message);
        assert!(!theirs.time.is_zero(), "the peer reports its processor time");

        let hasher = Hasher::new(SCHEME, &theirs.key[16..]).expect("a valid table");
        let start = theirs.search_start(&message);
        let (randomizer, _) = search(&hasher, Leaf::bottom(index), &message, &start).expect("right lengths");
        assert_eq!(randomizer, theirs.randomizer());

        let signed = Signed { key: theirs.key, message, signature: theirs.signature };
        assert_only_unchanged_verifies(SCHEME, &signed, |key, message, signature| {
            verify(SCHEME, key, message, signature)
        });
    }
}

#[test]
#[ignore = "needs py-lean-pq: .ci/xmss-oracle"]
fn py_lean_pq_accepts_a_joint_key_before_and_after_a_replacement() {
    let mut peer = Peer::start();
    let mut cluster = Cluster::new(SCHEME);
    cluster.make_key(2, 2);
    cluster.certify();
    let key = cluster.public_key();
    assert!(peer.accepts(&key, &[1; 32], &cluster.sign(0, &[1; 32])));
    cluster.replace(3);
    cluster.network.kill(0);
    assert!(peer.accepts(&key, &[2; 32], &cluster.sign(1, &[2; 32])));
}
