//! Running nodes carry out an approved change, and change nothing else. Their chain gives them no duties, so they need not keep up with it.
#![cfg(target_os = "linux")]

use super::*;
use crate::process::wait_until;
use crate::program::Running;
use crate::run_ends::free_address;

/// These operators approve. The author's node does not run.
const OPERATORS: [usize; 3] = [0, 1, 2];

/// The beginnings of the names that a running node writes whether or not anything is approved.
const WRITTEN_ANYWAY: [&str; 10] = [
    names::LAST_START,
    names::VERSION,
    names::LEDGER,
    names::CHAIN,
    names::PEER_WATERMARKS,
    names::PEER_WATERMARKS_DRAFT,
    names::LEARNED_ADDRESSES,
    names::EARNINGS,
    names::PAST_CHANGES,
    "record/",
];

fn start(scene: &Scene, node: usize, beacon: &str, addresses: &[String]) -> Running {
    let mut peers = Vec::new();
    for peer in OPERATORS.into_iter().filter(|peer| *peer != node) {
        peers.push(format!("{peer}={}", addresses[peer]));
    }
    let mut command = phalanx();
    command.current_dir(scene.node(node)).args(["run", "--data-dir=.", "--beacon-node", beacon]);
    command.args(["--validator-api-address=127.0.0.1:0", "--monitoring-address", &free_address()]);
    command.args(["--p2p-tcp-address", &addresses[node], "--p2p-peers", &peers.join(",")]);
    let mut running = Running::start(&mut command);
    running.wait_for("Node started");
    running
}

/// Whether this file of a node may differ whatever has been approved. `approved` has the hashes of all approved suggestions, because a
/// node may still tidy up after an earlier one.
fn may_always_differ(file: &str, approved: &[String]) -> bool {
    let name = file.rsplit('/').next().unwrap_or(file);
    let is_draft = store::directory::drafted(name).is_some();
    let is_about_suggestion =
        file.starts_with(names::CHANGES) && approved.iter().any(|id| name.starts_with(id));
    // The end of the test checks which suggestions get this marker.
    let is_marker = name.ends_with(".overtaken.json");
    is_draft
        || is_marker
        || is_about_suggestion
        || WRITTEN_ANYWAY.iter().any(|beginning| file.starts_with(beginning))
}

#[test]
#[ignore = "takes over five seconds"]
fn nodes_that_carry_out_an_approval_change_only_what_it_has_shown() {
    let scene = Scene::new();
    let lock = scene.lock();
    let validators = lock.validators.iter().map(|validator| validator.group_key.to_string()).collect();
    let (beacon, published_exits) = start_with(HOODI, validators);
    let addresses = OPERATORS.map(|_| free_address());
    let now = unix_now();
    for node in OPERATORS {
        scene.give_earlier_decisions(node, now);
    }
    scene.exchange();
    let _nodes = OPERATORS.map(|node| start(&scene, node, &beacon, &addresses));
    wait_until(|| OPERATORS.into_iter().all(|node| scene.node(node).join(names::PROPOSER_CONFIG).exists()));

    let mut approved = Vec::new();
    for kind in kinds() {
        let Some(carried_out) = kind.carried_out else { continue };
        let before = OPERATORS.map(|node| Files::read(&scene.node(node)));
        let suggestion = scene.made_up(unix_now(), kind.content.clone());
        let id = suggestion.id().hex();
        for node in OPERATORS {
            scene.pool(node).store(&suggestion).expect("it is stored");
            scene.at(node, &format!("approve {id} --yes")).well();
        }
        approved.push(id);
        // Only the author can finish exit files, so the other nodes are done once they have each other's signatures.
        let is_done = |node: usize| {
            let stored = scene.pool(node);
            let entry = stored.pool.entry(suggestion.id()).expect("it is stored");
            match kind.content {
                Content::ExitFiles { .. } => entry.signatures().count() == OPERATORS.len(),
                _ => entry.state(unix_now()) == reconfiguration::State::Done,
            }
        };
        wait_until(|| OPERATORS.into_iter().all(is_done));

        let mut expected = BTreeSet::from_iter(kind.deleted.iter().map(|file| (Difference::Deleted, *file)));
        expected.extend(carried_out);
        let expected: BTreeSet<_> =
            expected.into_iter().map(|(difference, file)| (difference, with_key(file, &lock))).collect();
        for node in OPERATORS {
            let differences = || {
                let mut differences = Files::read(&scene.node(node)).differences_from(&before[node]);
                differences.retain(|(_, file)| !may_always_differ(file, &approved));
                differences
            };
            // A node may note a change as done just before it has stored all of its files.
            wait_until(|| differences().is_superset(&expected));
            assert_eq!(differences(), expected, "{} at operator {node}", kind.name());
        }
    }

    let named = lock.validators[1].group_key;
    for node in OPERATORS {
        let stored = store::fees::read(&scene.node(node).join(names::FEE_OVERRIDES)).expect("it is whole");
        let paid: Vec<_> =
            stored.iter().map(|one| (GroupKey(one.message.pubkey), one.message.fee_recipient)).collect();
        assert_eq!(paid, [(named, NEW.parse().expect("an address"))]);
        let builders = store::builders::read_stored(&DataDirectory::at(&scene.node(node))).builders;
        assert_eq!(builders, builder_list("https://new.example", 0).builders);

        // The new list closes the suggestion of an earlier list, and no other.
        let stored = scene.pool(node);
        let mut overtaken = Vec::from_iter(stored.pool.entries());
        overtaken.retain(|entry| entry.is_overtaken());
        assert!(matches!(overtaken[..], [entry] if matches!(entry.content(), Content::Builders(_))));
    }
    let published = || published_exits.lock().expect("the mock does not panic").clone();
    wait_until(|| !published().is_empty());
    for exit in published() {
        assert_eq!(exit["message"], json!({ "epoch": "5", "validator_index": "1001" }));
    }
}
