//! Beacon nodes, builders and blocks.

use eth::NewerFork;

use super::*;
use crate::probes::chain_views::{ChainViews, View};

#[test]
fn a_beacon_node_is_graded_by_its_health_and_a_broken_one_is_not_queried_for_proposals() {
    let health = Health::default;
    for (health, level, part) in [
        (Health { sync_distance: 32, peers: Some(1), latency: ms(250), ..health() }, GOOD, "1 peer"),
        (Health { sync_distance: 33, ..health() }, WRONG, "still syncing"),
        (Health { sync_distance: 900, ..health() }, WRONG, "still syncing"),
        (Health { peers: Some(0), ..health() }, WRONG, "it has no peers"),
        (Health { latency: ms(251), ..health() }, POOR, "responding slowly"),
    ] {
        let found = after(|probes| probes.responses().health = Ok(health));
        found.assert("beacon node a", level, part);
        assert_eq!(found.level("proposals at a").is_some(), level != WRONG);
    }
}

#[test]
fn an_unknown_fork_is_a_warning_until_it_begins() {
    for (now, level) in [(EPOCH_10 - 1, POOR), (EPOCH_10, WRONG)] {
        let found = after(|probes| {
            probes.now = now;
            probes.responses().spec.newer_fork =
                Some(NewerFork { epoch: Epoch(10), name: "later".to_owned() });
        });
        found.assert("forks", level, "Later");
    }
}

#[test]
fn heads_are_compared_up_to_their_limits() {
    let of_heads = |heads: &[u64]| {
        let view = |(name, head): (char, &u64)| View {
            name: name.to_string(),
            head: Slot(*head),
            checkpoints: None,
        };
        let views = ('a'..='z').zip(heads).map(view).collect();
        after(|probes| probes.beacon_nodes.views = ChainViews { slot: Slot(100), views })
    };

    assert_eq!([101, 102].map(|head| of_heads(&[head]).level("head of a")), [GOOD, WRONG]);
    // An epoch has eight slots here.
    assert_eq!([85, 84].map(|head| of_heads(&[head]).level("head of a")), [POOR, WRONG]);
    assert_eq!([99, 98].map(|head| of_heads(&[100, head]).level("checkpoints")), [POOR, None]);
}

#[test]
fn a_builder_that_fails_is_a_warning() {
    let of = |builder: ProbedBuilder| after(|probes| probes.builders.probed = vec![builder]);

    of(probed_builder()).assert("builder b", GOOD, "latency 999 ms; only bids paid from its stake count, because the cluster does not trust its promises");
    of(ProbedBuilder { response: Ok(ms(1_000)), ..probed_builder() }).assert(
        "builder b",
        POOR,
        "too slow for a bid",
    );
    of(ProbedBuilder { response: Err("refused".to_owned()), ..probed_builder() }).assert(
        "builder b",
        POOR,
        "refused",
    );
    of(ProbedBuilder { is_named_by_host: false, ..probed_builder() }).assert(
        "builder b for b",
        GOOD,
        "latency",
    );
}

#[test]
fn a_trusted_builder_is_shown_with_its_limit_its_unverified_keys_and_a_broken_promise() {
    let trusted = |change: fn(&mut Probes)| {
        after(|probes| {
            let mut builder = probed_builder();
            builder.builder.keys = vec![PublicKeyBytes([1; 48])];
            builder.builder.trusted_gwei = 500_000_000;
            probes.builders.probed = vec![builder];
            change(probes);
        })
    };

    assert_eq!(
        trusted(|_| ()).text("builder b"),
        "latency 999 ms; promised payments are trusted up to 0.5 ETH"
    );
    trusted(|probes| probes.builders.is_before_keys = true).assert(
        "builder b",
        GOOD,
        "only be verified after",
    );
    trusted(|probes| probes.node().status.promise_broken_by = Some("b".to_owned())).assert(
        "builder b",
        POOR,
        "has missed a promised payment",
    );
    trusted(|probes| probes.node().status.promise_broken_by = Some("c".to_owned())).assert(
        "builder b",
        GOOD,
        "latency",
    );
}

#[test]
fn operators_who_differ_on_builders_are_warned() {
    for (settings, level) in [(vec![false], GOOD), (vec![false, true], POOR)] {
        assert_eq!(
            after(|probes| {
                let peer = |is_on| crate::status::Peer { builder_api: Some(is_on), ..Default::default() };
                probes.node().status.peers = Vec::into_iter(settings).map(peer).collect();
            })
            .level("builders"),
            level
        );
    }
}

#[test]
fn a_blocks_time_and_size_follow_the_protocol_and_the_fork() {
    let blocks = |old: &[&str], full: &[&str], now| {
        after(|probes| {
            let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
            probes.schedule_gloas().now = now;
            probes.member().peers.as_mut().expect("peers")[0].reach = Reach::Connected(ms(80));
            let protocol = probes.node().status.protocol.insert(Default::default());
            protocol.old_peers = names(old);
            protocol.full_block_nodes = names(full);
        })
    };

    blocks(&[], &[], EPOCH_10 - 1).assert(
        "blocks",
        GOOD,
        "with the fast protocol, a block takes about 175 ms of the available 2500 ms",
    );
    blocks(&[], &["bob"], EPOCH_10 - 1).assert("blocks", GOOD, "a full block of 2048 KiB");
    blocks(&[], &["bob"], EPOCH_10).assert(
        "blocks",
        GOOD,
        "a full block of 256 KiB takes about 223 ms of the available 1500 ms",
    );
    blocks(&["bob"], &["bob"], EPOCH_10).assert("blocks", GOOD, "with Charon's protocol");
}
