//! Which head the sync committee signs, above all while it is not verified.

use super::*;

const SLOT: Slot = Slot(9);
const BLOCK: Root = Root([9; 32]);

/// A member of the sync committee at the start of the slot. Its node's head is optimistic.
fn member(signs_ahead: bool) -> World {
    let world = World::new(signs_ahead);
    let validator_sync_committee_indices = vec![eth::SyncCommitteePosition(0)];
    let duty =
        SyncDuty { pubkey: key(0), validator_index: ValidatorIndex(0), validator_sync_committee_indices };
    world.client.duties().set_sync(0, vec![duty]);
    world.node.seen().is_optimistic = true;
    world.clock.set(9 * SLOT_NS);
    world
}

impl World {
    fn serve(&self) -> tokio::task::JoinHandle<()> {
        tokio::spawn(Arc::clone(&self.client).serve_sync_committee(SLOT))
    }

    fn announce(&self, is_optimistic: bool) {
        self.client.saw(Head { slot: SLOT, block: BLOCK, is_optimistic, ..Head::default() });
    }

    /// Sets the clock to `twelfths` twelfths into the slot, and waits until the client has requested the head again.
    async fn wait_for_request_at(&self, twelfths: i64) {
        let before = self.node.seen().head_queries;
        self.clock.set(9 * SLOT_NS + SLOT_NS / 12 * twelfths);
        self.until("the head was not asked for", |node| node.seen().head_queries > before).await;
    }

    fn assert_nothing_signed(&self) {
        let seen = self.node.seen();
        assert_eq!((&seen.sync_selections[..], &seen.sync_blocks[..]), (&[][..], &[][..]));
    }

    async fn signed_block(&self) -> Root {
        self.until("no message came", |node| !node.seen().sync_blocks.is_empty()).await;
        self.node.seen().sync_blocks[0]
    }
}

#[tokio::test]
async fn nothing_is_signed_in_a_slot_whose_head_stays_optimistic() {
    for (signs_ahead, is_announced) in [(false, false), (false, true), (true, false), (true, true)] {
        let world = member(signs_ahead);
        if is_announced {
            world.announce(true);
        }
        let work = world.serve();
        for twelfths in 0..12 {
            world.wait_for_request_at(twelfths).await;
        }
        world.clock.set(10 * SLOT_NS);
        work.await.expect("it ends with the slot");
        world.assert_nothing_signed();
        assert_eq!(world.node.seen().local_heads, [], "peers are told no optimistic head");
    }
}

#[tokio::test]
async fn a_head_that_is_verified_late_in_its_slot_is_signed() {
    for is_reported_by_event in [false, true] {
        let world = member(true);
        world.announce(true);
        let work = world.serve();
        world.wait_for_request_at(0).await;
        world.wait_for_request_at(10).await;
        world.assert_nothing_signed();
        if is_reported_by_event {
            world.announce(false);
        } else {
            let mut seen = world.node.seen();
            (seen.is_optimistic, seen.head) = (false, BLOCK);
            world.clock.set(9 * SLOT_NS + SLOT_NS / 12 * 11);
        }
        assert_eq!(world.signed_block().await, BLOCK);
        world.until("proofs are missing", |node| node.seen().sync_selections.len() == 2).await;
        work.abort();
    }
}

#[tokio::test]
async fn another_verified_head_replaces_an_optimistic_block_only_just_before_contributions_are_due() {
    let world = member(false);
    world.announce(true);
    world.node.seen().is_optimistic = false;
    let work = world.serve();
    for twelfths in 0..7 {
        world.wait_for_request_at(twelfths).await;
    }
    world.assert_nothing_signed();
    world.clock.set(9 * SLOT_NS + SLOT_NS / 24 * 15);
    assert_eq!(world.signed_block().await, Root::ZERO);
    work.abort();
}

#[tokio::test]
async fn a_block_that_is_verified_after_the_message_is_due_is_preferred_to_an_older_head() {
    let world = member(false);
    world.announce(true);
    world.node.seen().is_optimistic = false;
    let work = world.serve();
    world.wait_for_request_at(4).await;
    world.wait_for_request_at(5).await;
    world.announce(false);
    assert_eq!(world.signed_block().await, BLOCK);
    work.abort();
}

#[tokio::test]
async fn no_contribution_is_signed_after_a_late_block_has_made_the_head_optimistic() {
    for is_optimistic in [false, true] {
        let world = member(false);
        world.node.seen().is_optimistic = false;
        let work = world.serve();
        world.wait_for_request_at(4).await;
        assert_eq!(world.signed_block().await, Root::ZERO);
        world.announce(is_optimistic);
        world.node.seen().is_optimistic = is_optimistic;
        world.clock.set(10 * SLOT_NS - 1);
        work.await.expect("it ends with the slot");
        assert_eq!(world.node.seen().contributions, usize::from(!is_optimistic));
    }
}

#[tokio::test]
async fn members_sign_and_contribute_for_the_head_that_the_node_names() {
    let (world, chosen) = (member(false), Root([8; 32]));
    world.node.seen().cluster_head = Some(chosen);
    world.announce(false);
    let work = world.serve();
    assert_eq!(world.signed_block().await, chosen);
    world.clock.set(10 * SLOT_NS - 1);
    work.await.expect("it ends with the slot");
    let seen = world.node.seen();
    assert_eq!(seen.local_heads, [(SLOT, BLOCK)]);
    assert_eq!((&seen.contributed_blocks[..], seen.contributions), (&[chosen][..], 1));
}

#[tokio::test]
async fn selection_proofs_that_peers_send_only_at_the_due_time_are_requested_again() {
    let world = member(false);
    world.announce(false);
    world.node.seen().lacks_sync_selections = true;
    let work = world.serve();
    world.until("no proof came", |node| node.seen().sync_selections == [SLOT]).await;

    world.node.seen().lacks_sync_selections = false;
    world.clock.set(9 * SLOT_NS + SLOT_NS / 12 * 9);
    world.until("it did not ask again", |node| node.seen().sync_selections == [SLOT, SLOT]).await;
    work.abort();
}
