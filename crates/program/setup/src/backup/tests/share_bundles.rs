//! Tests that a share bundle can only be opened with its own node's backup and the matching cluster lock.

use cluster::Lock;
use eth::{Epoch, Root};
use reconfiguration::share_bundle::{Generation, ShareBundle};
use store::names;
use store::recovery::RecoveryKeys;

use super::{Node, rejection};
use crate::backup::share_bundle::{Content, Recovering};

#[tokio::test]
#[ignore = "takes over five seconds"]
async fn a_foreign_old_or_damaged_bundle_is_refused_with_its_cause() {
    let (node, mut keys) = (Node::new(None), RecoveryKeys::default());
    let (next, nodes) = (&node.cluster.lock, &node.cluster.nodes);
    let mut backup = node.backup().await;
    (0..2).for_each(|_| backup.add_recovery_key(&mut keys));
    let recipients = keys.recipients(Root::ZERO, false);
    let mut lock = next.clone();
    lock.validators.pop();
    let same_shares = Generation::of(&lock, Some(Epoch(9)));
    lock.validators[0].shares.reverse();
    let (secret, generation) = (
        &custody::RecoverySecret::parse(backup.file(names::RECOVERY_SECRET).expect("it is there")),
        Generation::of(&lock, Some(Epoch(5))),
    );
    let recovering =
        Recovering { lock: &lock, generation, last_epoch: None, node: nodes[2].key.public_key(), secret };
    let seal = |signer: usize, holder: usize, last, recipients| {
        let content = Content {
            shares: nodes[holder].shares.clone().into(),
            addresses: [("a".to_owned(), vec!["b:1".to_owned()])].into(),
            removed: Vec::new(),
        };
        content
            .seal(next, Generation::of(next, Some(Epoch(last))), recipients, &nodes[signer].key)
            .expect("sealed")
    };
    let good = seal(2, 2, 9, &recipients);
    let content = recovering.open(&good, next).expect("it opens");
    assert!(content.shares == nodes[2].shares.clone().into() && content.addresses["a"] == ["b:1"]);
    assert_eq!(recovering.history(&good, next, 32), super::HANDOVER.history(node.keys()));
    let added = Recovering { generation: same_shares, ..recovering }.history(&good, next, 32);
    assert_eq!((added.keys(), added.last_target(|_| true)), ([node.keys()[2].0].into(), None));

    let mut unsigned = next.clone();
    unsigned.node_signatures.reverse();
    for (bundle, lock, cause) in [
        (&seal(1, 2, 9, &recipients), next, "another operator"),
        (&seal(2, 2, 5, &recipients), next, "outdated"),
        (&seal(2, 2, 9, &recipients[..1]), next, "not encrypted for this backup"),
        (&seal(2, 1, 9, &recipients), next, "do not match those listed for this node"),
        (&good, &Lock { lock_hash: Root::ZERO, ..next.clone() }, "a different cluster lock"),
        (&good, &unsigned, "lock is corrupt"),
    ] {
        assert!(rejection(recovering.open(bundle, lock)).contains(cause), "{cause}");
    }
    let json = good.to_json();
    assert_eq!(ShareBundle::parse(&json).as_ref(), Some(&good));
    for at in 0..json.len() {
        let mut changed = json.clone();
        changed[at] ^= 1;
        assert_eq!(ShareBundle::parse(&changed), None, "{at}");
    }
}
