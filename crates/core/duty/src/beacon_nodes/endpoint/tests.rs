//! What is known of a beacon node depends on what it has said, and not on the order or on an earlier use.

use eth::{Fork, Genesis, Preset, Spec, Version};

use super::*;

fn window() -> Window {
    let genesis = Genesis {
        genesis_time: 0,
        genesis_validators_root: Root::ZERO,
        genesis_fork_version: Version([0; 4]),
    };
    Window::new(Spec::local(Preset::Minimal, genesis, 12_000, Fork::Fulu))
}

fn head(slot: u8) -> Head {
    Head {
        slot: Slot(slot.into()),
        root: Root([slot; 32]),
        previous_dependent_root: Root::ZERO,
        current_dependent_root: Root::ZERO,
        is_optimistic: false,
    }
}

fn status(head_slot: u64) -> Option<SyncStatus> {
    Some(SyncStatus { head_slot: Slot(head_slot), is_syncing: false, lacks_execution: false })
}

fn vote(slot: u8) -> AttestationData {
    let target = Checkpoint { epoch: Epoch((slot / 8).into()), root: Root([slot; 32]) };
    AttestationData { slot: Slot(slot.into()), beacon_block_root: target.root, target, ..Default::default() }
}

#[test]
fn a_beacon_node_whose_events_have_stopped_has_passed_no_block_by() {
    let window = window();
    let now = window.slot_start(Slot(11));
    let endpoint = |announced: &[u8], head_slot| {
        let mut endpoint = Endpoint::new(Role::Main);
        announced.iter().for_each(|slot| endpoint.note_head(head(*slot), now, &window));
        endpoint.note_status(status(head_slot), now);
        endpoint
    };
    for own in [endpoint(&[5], 10), endpoint(&[5, 10], 10)] {
        let is_apart = |other| own.is_apart_from((BeaconNodeId(1), &other), false, now, &window);
        assert_eq!([is_apart(endpoint(&[5], 11)), is_apart(endpoint(&[5, 11], 11))], [false, true]);
    }
}

#[test]
fn the_votes_of_the_latest_slots_count_in_every_order_of_the_responses() {
    const SLOTS: [u8; 4] = [14, 15, 16, 17];
    let window = window();
    let orders = (0..256_usize).map(|number| [0, 2, 4, 6].map(|shift| SLOTS[number >> shift & 3]));
    for order in orders.filter(|order| SLOTS.iter().all(|slot| order.contains(slot))) {
        // At most one request fails.
        for failed in [0, 14, 15, 16] {
            let mut endpoint = Endpoint::new(Role::Main);
            for slot in order {
                let data = (slot != failed).then(|| vote(slot));
                endpoint.note_vote(Slot(slot.into()), data, window.slot_start(Slot(18)), &window);
            }
            let of_first_epoch = vote(if failed == 15 { 14 } else { 15 });
            let known = (endpoint.vote(Epoch(1)), endpoint.latest_vote(), endpoint.tip.map(|tip| tip.root));
            assert_eq!(
                known,
                (Some(&of_first_epoch), Some(&vote(17)), Some(Root([17; 32]))),
                "{order:?}, {failed}"
            );
            assert!(!endpoint.is_unreliable(), "{order:?}, {failed}");
        }
    }
}

#[test]
fn a_spare_knows_no_head_from_before_its_idle_time() {
    let window = window();
    for calls in [&[false][..], &[false, true], &[true]] {
        let (mut spare, now) = (Endpoint::new(Role::Spare), window.slot_start(Slot(7)));
        [6, 7].into_iter().for_each(|slot| spare.note_head(head(slot), now, &window));
        spare.note_status(status(7), now);
        calls.iter().for_each(|is_needed| spare.call(*is_needed));
        assert!(spare.head().is_none() && spare.tip.is_none() && spare.status.is_none(), "{calls:?}");
        assert!(!spare.has_had(head(6).root) && spare.heads_after(Slot(0)) == 0, "{calls:?}");
    }
}

#[test]
fn the_latest_heads_stay_when_more_are_announced_than_are_remembered() {
    let (window, mut endpoint) = (window(), Endpoint::new(Role::Main));
    for slot in 1..=200 {
        endpoint.note_head(head(slot), window.slot_start(Slot(slot.into())), &window);
        let known: Vec<u8> = (1..=200).filter(|known| endpoint.has_had(head(*known).root)).collect();
        assert_eq!(known, Vec::from_iter(slot.saturating_sub(REMEMBERED_HEADS as u8) + 1..=slot));
        assert_eq!(endpoint.head(), Some(&head(slot)));
    }
}
