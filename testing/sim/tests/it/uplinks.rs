//! Messages have the sizes of their real encodings, and a slow uplink delays them.

use duty::ConsensusRules;
use sim::world::beacon::Builds;
use sim::world::{Settings, World, proposing};

/// The bytes that all nodes send in a slot with a block of so many blobs, and whether the block is published.
fn propose(rules: ConsensusRules, blobs: u8, uplink_mbit: u64) -> (u64, bool) {
    let mut world = World::new(Settings {
        rules,
        forks: eth::LocalForks::FULU,
        uplink_mbit: Some(uplink_mbit),
        ..Settings::default()
    });
    world.nodes.iter_mut().for_each(|node| node.beacon.builds = Builds::Blobs(blobs));
    let sent = |world: &World| (0..4).map(|node| world.bytes_sent(node)).sum::<u64>();
    world.run_until_slot(4);
    let before = sent(&world);
    world.run_until_slot(5);
    (sent(&world) - before, !world.checks.published_assignments(proposing(4)).is_empty())
}

/// In Charon's protocol the proposal, each PREPARE and COMMIT and each partial signature bring the whole block to three peers.
#[test]
fn a_blob_travels_39_times_in_a_cluster_of_four() {
    let blob_with_proofs = 131_072 + 129 * 48;
    let ((with, _), (without, _)) =
        (propose(ConsensusRules::CHARON, 1, 1_000), propose(ConsensusRules::CHARON, 0, 1_000));
    assert_eq!((with - without + blob_with_proofs / 2) / blob_with_proofs, 39);
}

#[test]
fn a_full_block_is_lost_on_a_slow_uplink() {
    let published = [(3, 25), (14, 25), (14, 1_000)]
        .map(|(blobs, uplink_mbit)| propose(ConsensusRules::CHARON, blobs, uplink_mbit).1);
    assert_eq!(published, [true, false, true]);
}

#[test]
fn only_the_commitment_of_a_blob_travels_in_the_fast_protocol() {
    let ((with, is_published), (without, _)) =
        (propose(ConsensusRules::FAST, 21, 25), propose(ConsensusRules::FAST, 0, 25));
    assert!(is_published);
    assert!(with.abs_diff(without + 3 * 21 * 48) < 1_000, "{with} bytes with blobs, {without} without");
}
