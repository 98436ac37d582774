//! Tests with a peer that responds late, when the node is already signing.
//!
//! A node is restored from an old copy. Two of its three peers missed its last attestation and confirm that the copy is complete. The third
//! saw that attestation, and comes back half a slot later. By then the ledger has a new record for the same target.

use duty::{AttestationEpochs, EngineEvent, Input, Reason, Watermark, WatermarkReply};
use eth::{Epoch, Slot};
use qbft::PeerIndex;
use sim::world::client::{Client, ClientAction};
use sim::world::fake::keys;
use sim::world::{Settings, Stage, World, attesting};

#[test]
fn what_a_late_peer_has_seen_is_not_signed_again() {
    const NODE: usize = 2;
    let mut world =
        World::new(Settings { seed: 1, propose_every: 0, sync_members: 0, ..Settings::default() });
    world.run_until_slot(12);
    let copy = world.backup(NODE);
    world.run_until_slot(21);
    world.drop_silently(NODE, 0);
    world.drop_silently(NODE, 1);
    world.run_until(world.at(21, 5_000));
    assert!(world.has_signed(NODE, attesting(21)));
    world.crash(NODE);
    world.run_until(world.at(21, 5_300));
    world.heal();
    world.partition(&[&[0, 1, 2], &[0, 1, 3]]);
    let sent = world.nodes[NODE].sent_partials.len();
    world.restore(NODE, copy);
    world.nodes[NODE].client = Client::Late(9_000);
    world.start(NODE);
    world.run_until(world.at(22, 500));
    world.heal();
    let healed = world.now;
    world.run_until_slot(23);
    let again = world.nodes[NODE].sent_partials[sent..].iter().filter(|(_, set)| set.duty == attesting(21));
    let is_alarm = |(at, event): &&(duty::Time, EngineEvent)| {
        *at > healed && matches!(event, EngineEvent::LedgerBehind { .. })
    };
    let alarms = world.nodes[NODE].events.iter().filter(is_alarm).count();
    assert_eq!((again.count(), alarms), (0, 1), "signed again, and alarms after the third peer came");
}

/// What the peer saw arrives while the ledger's permit is on its way, or when the client may sign already.
#[test]
fn a_permit_is_taken_back_whether_it_comes_before_the_late_response_or_after_it() {
    const NODE: usize = 2;
    let mut refused_data = 0;
    for (seed, has_data) in [(1, false), (2, false), (3, true), (4, true), (5, false), (6, false)] {
        let mut world =
            World::new(Settings { seed, propose_every: 0, sync_members: 0, ..Settings::default() });
        world.run_until(world.at(12, 6_000));
        world.crash(NODE);
        world.partition(&[&[0, 1, 2], &[0, 1, 3]]);
        world.nodes[NODE].client = Client::Late(5_000);
        world.start(NODE);
        world.run_until(world.at(14, 1));
        while world.nodes[NODE].stage != Stage::Recording {
            assert_eq!(world.slot(), Slot(14), "seed {seed}: the ledger is asked in time");
            world.run_until(world.now.plus_ms(1));
        }
        if has_data {
            // By then every client has sent its request.
            world.run_until(world.at(14, 4_200));
        }
        let vote = AttestationEpochs { source: Epoch(0), target: Epoch(1) };
        let seen = keys(8).map(|key| (key, Watermark { vote: Some(vote), block: None })).collect();
        let reply = WatermarkReply {
            at: world.now,
            seen: Some(seen),
            since: None,
            linked_since: None,
            duplicate: None,
        };
        world.inject(NODE, Input::WatermarkReply { from: PeerIndex(3), reply });
        world.run_until_slot(15);

        assert!(!world.has_signed(NODE, attesting(14)), "seed {seed}");
        let (request, node) = (ClientAction::Attestation(Slot(14)), &world.nodes[NODE]);
        let gets_no_data =
            node.rejections.iter().any(|(_, what, why)| (*what, *why) == (request, Reason::LedgerRefused));
        let may_not_sign = node.received.contains(&(request, vec![Err(Reason::LedgerRefused)]));
        assert_ne!(gets_no_data, may_not_sign, "seed {seed}: the client is told, once");
        assert!(may_not_sign || !has_data, "seed {seed}");
        refused_data += usize::from(gets_no_data);
    }

    // Whether the client gets its data before the permit is back depends on the seed.
    assert!(refused_data >= 2, "only {refused_data} worlds have refused the data");
}
