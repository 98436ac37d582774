//! What a command writes, the node reads.

use eth::{Epoch, ValidatorIndex};
use reconfiguration::{Action, Content, Exiting};

use super::*;

const NOW: u64 = 1_800_000_000;

#[test]
fn an_approval_reaches_the_node_and_outlasts_it_but_a_copy_of_the_messages_is_no_consent() {
    let (place, cluster) = (tempfile::tempdir().expect("a directory"), fixtures::cluster());
    let (data, lock) = (DataDirectory::at(place.path()), Arc::new(cluster.lock));
    let open = |node: usize| {
        StoredPool::open(&data, Arc::clone(&lock), cluster.nodes[node].key.clone(), NOW).expect("read")
    };
    let (mut node, mut command) = (open(0), open(0));
    let claim = command.claim(NOW).expect("it is free");
    let exit = Content::Exit {
        epoch: Epoch(1),
        validators: vec![Exiting { position: 0, index: ValidatorIndex(5) }],
    };
    let suggestion = command.pool.suggest(exit, NOW, 60).expect("it is possible");
    let (id, held) = (suggestion.id(), [SignatureBytes([4; 96])]);
    command.store(&suggestion).expect("written");
    let approval = command.pool.approve(id, NOW).expect("it waits");
    command.store_approval(&approval, &held).expect("written");
    assert!(node.try_claim(NOW).expect("it is there").is_none());
    drop(claim);
    for operator in [1, 2] {
        command.store(&open(operator).pool.approve(id, NOW).expect("it waits")).expect("written");
    }
    let mut files: Vec<String> =
        node.files().expect("read").iter().map(|name| name.replace(&id.hex(), "ID")).collect();
    files.sort();
    let names = ["approval-0", "approval-1", "approval-2", "consent", "suggestion-0"]
        .map(|name| format!("ID.{name}.json"));
    assert_eq!(files, names);

    assert!(node.try_claim(NOW).expect("it is there").is_some());
    assert_eq!([&node, &open(0)].map(|stored| stored.pool.actions(NOW)), [[Action::Release(id)]; 2]);
    assert_eq!(node.held_signatures(id).expect("read"), held);
    // A listing can miss a file that is being written, and show a later one.
    let (last, aside) =
        (node.directory().join(format!("{}.approval-2.json", id.hex())), place.path().join("aside"));
    command.store(&open(1).pool.release(id, held.to_vec(), NOW).expect("it is approved")).expect("written");
    fs::rename(&last, &aside).expect("moved");
    let mut hasty = open(3);
    fs::rename(&aside, &last).expect("moved");
    hasty.refresh(NOW).expect("read");
    assert_eq!(hasty.pool.entry(id).map(|entry| entry.signatures().count()), Some(1));
    let mut early =
        StoredPool::open(&data, Arc::clone(&lock), cluster.nodes[0].key.clone(), 1).expect("read");
    early.sweep(1);
    early.refresh(NOW).expect("read");
    assert_eq!(early.pool.actions(NOW), [Action::Release(id)], "a clock that was behind has cost nothing");
    let own_decline = node.directory().join(format!("{}.decline-0.json", id.hex()));
    fs::write(&own_decline, "{").expect("written");
    assert_eq!(open(0).pool.actions(NOW), [], "a damaged decline still withdraws the consent");
    assert_eq!(open(0).pool.entry(id).map(|entry| entry.approved().len()), Some(2), "and the approval");
    fs::remove_file(&own_decline).expect("removed");
    let mut decline = open(0).pool.decline(id, NOW).expect("it is open");
    decline.lock = eth::Root([9; 32]);
    fs::write(&own_decline, serde_json::to_vec(&decline).expect("JSON")).expect("written");
    assert_eq!(open(0).pool.actions(NOW), [], "so does one that no longer fits its signature");
    fs::remove_file(own_decline).expect("removed");
    node.drop_held_signatures(id);
    assert_eq!(node.pool.actions(NOW), []);
    fs::write(node.directory().join(format!("{}.decline-3.json", id.hex())), "{").expect("written");
    assert_eq!(open(0).pool.actions(NOW), []);
    node.sweep(NOW + 60 + reconfiguration::limits::AFTER_EXPIRY_S);
    assert_eq!(node.files().expect("read"), [""; 0]);
}
