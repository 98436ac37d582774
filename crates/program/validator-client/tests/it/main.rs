//! A client between a node, a ledger and signers that fail.

mod node;
mod optimistic;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bls::SecretKey;
use cluster::GroupKey;
use custody::{Keyring, Signer, SignerError, SigningOrder, SigningPermit};
use eth::{
    AttesterDuty, CommitteeIndex, Epoch, Fork, ProposerDuty, ProposerPreferences, PtcDuty, PublicKeyBytes,
    Root, SignatureBytes, Slot, SyncDuty, ValidatorIndex,
};
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream, StreamExt};
use parking_lot::Mutex;
use slashing::{DutyId, Item, Kind, Ledger, MemoryStore, Rejection, Request, Signable};
use validator_client::{Attesters, Client, Head, Parts, Permits};

use crate::node::{FakeNode, TestClock, spec};

const VALIDATORS: u8 = 4;
const SLOT_NS: i64 = 6_000_000_000;

fn secret(validator: u8) -> SecretKey {
    SecretKey::from_bytes(&[validator + 1; 32]).expect("a secret key")
}

fn key(validator: u8) -> PublicKeyBytes {
    PublicKeyBytes(secret(validator).public_key().to_bytes())
}

#[derive(Debug)]
struct TestLedger(Mutex<Ledger<MemoryStore>>, Keyring);

impl TestLedger {
    fn new() -> TestLedger {
        let mut ledger = Ledger::open(MemoryStore::new(Root::ZERO)).expect("an empty store opens");
        ledger
            .register((0..VALIDATORS).map(|validator| GroupKey(key(validator))))
            .expect("memory can be written");
        TestLedger(Mutex::new(ledger), Keyring::of_whole_keys((0..VALIDATORS).map(secret)))
    }
}

impl Permits for TestLedger {
    fn permit(&self, request: Request) -> BoxFuture<'_, Result<SigningPermit, Rejection>> {
        let permit = self.0.lock().permit(request).map(|permit| self.1.permit_whole_keys(&permit));
        Box::pin(std::future::ready(permit))
    }
}

/// Signs for all validators but one, of which it has lost the key share without noticing.
#[derive(Debug)]
struct ForgetfulSigner {
    keyring: Arc<Keyring>,
    forgotten: GroupKey,
    /// Whether it fails the next order as a whole.
    is_away: Arc<AtomicBool>,
    /// Whether a signing order hangs forever, as if the request for the forgotten validator got no response.
    hangs: Arc<AtomicBool>,
}

impl Signer for ForgetfulSigner {
    fn name(&self) -> String {
        "a forgetful signer".to_owned()
    }

    fn validators(&self) -> BTreeSet<GroupKey> {
        self.keyring.validators()
    }

    fn sign(&self, order: SigningOrder) -> BoxFuture<'_, Vec<Result<SignatureBytes, SignerError>>> {
        Box::pin(async move {
            let keys: Vec<GroupKey> = order.messages().iter().map(|message| message.key()).collect();
            let signed = self.keyring.sign(order).await.into_iter().zip(keys);
            let is_away = self.is_away.swap(false, Ordering::SeqCst);
            let forget = |(signature, key)| match is_away || key == self.forgotten {
                true => Err(SignerError::NoShare { key }),
                false => signature,
            };
            signed.map(forget).collect()
        })
    }

    fn sign_in_batches(&self, order: SigningOrder) -> BoxStream<'_, Vec<custody::NumberedSignature>> {
        let batch = stream::once(async { self.sign(order).await.into_iter().enumerate().collect() });
        if self.hangs.load(Ordering::SeqCst) { batch.chain(stream::pending()).boxed() } else { batch.boxed() }
    }
}

struct World {
    node: FakeNode,
    clock: TestClock,
    ledger: Arc<TestLedger>,
    client: Arc<Client<FakeNode>>,
    is_signer_away: Arc<AtomicBool>,
    signer_hangs: Arc<AtomicBool>,
}

impl World {
    /// A client of all validators but the last, before genesis.
    fn new(signs_ahead: bool) -> World {
        World::at(Fork::Fulu, signs_ahead)
    }

    fn at(fork: Fork, signs_ahead: bool) -> World {
        let (node, clock) = (FakeNode::default(), TestClock::new(-SLOT_NS));
        node.seen().is_gloas = fork == Fork::Gloas;
        let keyring = Arc::new(Keyring::of_whole_keys((0..VALIDATORS - 1).map(secret)));
        let ledger = Arc::new(TestLedger::new());
        let is_signer_away = Arc::default();
        let signer_hangs = Arc::default();
        let client = Client::new(Parts {
            node: node.clone(),
            signer: Arc::new(ForgetfulSigner {
                keyring,
                forgotten: GroupKey(key(1)),
                is_away: Arc::clone(&is_signer_away),
                hangs: Arc::clone(&signer_hangs),
            }),
            permits: Arc::<TestLedger>::clone(&ledger),
            spec: Arc::new(spec(fork)),
            clock: Arc::new(clock.clone()),
            signs_ahead,
        });
        World { node, clock, ledger, client, is_signer_away, signer_hangs }
    }

    fn attest_in(&self, slot: u64) {
        let duty = |validator: u8| AttesterDuty {
            pubkey: key(validator),
            validator_index: ValidatorIndex(validator.into()),
            committee_index: CommitteeIndex(validator.into()),
            committee_length: 1,
            slot: Slot(slot),
            ..AttesterDuty::default()
        };
        let duties = (0..VALIDATORS).map(duty).collect();
        let attesters = Attesters { dependent_root: Root([5; 32]), duties };
        self.client.duties().set_attesters(spec(Fork::Fulu).epoch_of(Slot(slot)), attesters);
    }

    async fn until(&self, what: &str, condition: impl Fn(&FakeNode) -> bool) {
        let wait = async {
            while !condition(&self.node) {
                tokio::time::sleep(Duration::from_millis(2)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(60), wait).await.unwrap_or_else(|_| panic!("{what}"));
    }
}

#[tokio::test]
async fn a_validator_that_cannot_sign_does_not_keep_the_others_from_voting() {
    let world = World::new(false);
    world.attest_in(9);
    // The ledger has another vote of validator 0 for the same epoch.
    let what = Signable::Attestation { source: Epoch(0), target: Epoch(1) };
    let items = vec![Item { key: GroupKey(key(0)), what, signing_root: Root([1; 32]) }];
    let duty = DutyId { slot: Slot(8), kind: Kind::Attestation };
    assert_eq!(world.ledger.permit(Request { duty, items }).await.expect("memory works").refused(), []);

    let work = tokio::spawn(Arc::clone(&world.client).run());
    world.clock.set(9 * SLOT_NS);
    world.client.saw(Head { slot: Slot(9), ..Head::default() });
    world.until("no vote came", |node| !node.seen().attestations.is_empty()).await;
    let seen = world.node.seen();
    // Of four validators one is refused by the ledger, one has lost its key share, and one has none here.
    let voters: Vec<u64> = seen.attestations.iter().map(|attestation| attestation.attester_index.0).collect();
    assert_eq!(voters, [2]);
    assert_eq!(seen.attestations[0].committee_index, CommitteeIndex(2));
    work.abort();
}

/// The sync committee messages of two validators that also attest, each with the number of attestations before it.
async fn sync_messages(is_undecided: bool) -> Vec<(ValidatorIndex, usize)> {
    let world = World::new(false);
    world.node.seen().is_undecided = is_undecided;
    world.attest_in(9);
    let duty = |validator: u8| SyncDuty {
        pubkey: key(validator),
        validator_index: ValidatorIndex(validator.into()),
        ..SyncDuty::default()
    };
    world.client.duties().set_sync(0, vec![duty(0), duty(2)]);
    let work = tokio::spawn(Arc::clone(&world.client).run());
    world.clock.set(9 * SLOT_NS);
    world.client.saw(Head { slot: Slot(9), ..Head::default() });
    world.until("no message came", |node| !node.seen().sync_messages.is_empty()).await;
    work.abort();
    std::mem::take(&mut world.node.seen().sync_messages)
}

#[tokio::test]
async fn sync_committee_members_let_attestations_go_first_but_do_not_depend_on_them() {
    let members = [ValidatorIndex(0), ValidatorIndex(2)];
    assert_eq!(sync_messages(false).await, members.map(|member| (member, 2)));
    assert_eq!(sync_messages(true).await, members.map(|member| (member, 0)));
}

#[tokio::test]
async fn around_the_end_of_a_period_the_committee_of_the_next_block_signs() {
    let spec = spec(Fork::Fulu);
    let first = spec.first_slot(Epoch(spec.epochs_per_sync_committee_period)).0;
    for (slot, member) in [(first - 2, 0), (first - 1, 2), (first, 2)] {
        let world = World::new(false);
        for (period, validator) in [(0, 0), (1, 2)] {
            let (pubkey, validator_index) = (key(validator), ValidatorIndex(validator.into()));
            world
                .client
                .duties()
                .set_sync(period, vec![SyncDuty { pubkey, validator_index, ..SyncDuty::default() }]);
        }
        world.clock.set(slot as i64 * SLOT_NS + SLOT_NS / 2);
        let work = tokio::spawn(Arc::clone(&world.client).serve_sync_committee(Slot(slot)));
        world.client.saw(Head { slot: Slot(slot), ..Head::default() });
        world.until("no message came", |node| !node.seen().sync_messages.is_empty()).await;
        work.abort();
        assert_eq!(world.node.seen().sync_messages, [(ValidatorIndex(member), 0)], "slot {slot}");
    }
}

#[tokio::test]
async fn the_next_slots_selection_proofs_wait_for_the_block_and_the_votes() {
    let world = World::new(true);
    let validator_sync_committee_indices = vec![eth::SyncCommitteePosition(0)];
    let duty =
        SyncDuty { pubkey: key(0), validator_index: ValidatorIndex(0), validator_sync_committee_indices };
    world.client.duties().set_sync(0, vec![duty]);
    world.clock.set(8 * SLOT_NS);
    let work = tokio::spawn(Arc::clone(&world.client).run());
    world.clock.set(9 * SLOT_NS);
    world.until("no proof came", |node| !node.seen().sync_selections.is_empty()).await;
    world.client.saw(Head { slot: Slot(9), ..Head::default() });
    world.until("no message came", |node| !node.seen().sync_messages.is_empty()).await;
    assert_eq!(world.node.seen().sync_selections, [Slot(9)]);
    world.clock.set(9 * SLOT_NS + SLOT_NS / 2);
    world.until("none came ahead", |node| node.seen().sync_selections == [Slot(9), Slot(10)]).await;
    work.abort();
}

/// Attesters are distinguished by index, so one key can stand for more attesters than fit in a request.
#[tokio::test]
async fn the_selection_proofs_of_many_attesters_are_all_requested() {
    let world = World::new(false);
    world.attest_in(9);
    let mut attesters = world.client.duties().attesters(Epoch(1)).expect("known");
    let first = *attesters.duties.iter().find(|duty| duty.pubkey == key(0)).expect("on duty");
    let duty = |index| AttesterDuty { validator_index: ValidatorIndex(index), ..first };
    attesters.duties = (0..1_100).map(duty).collect();
    world.client.duties().set_attesters(Epoch(1), attesters);
    assert!(world.client.select_attesters(Epoch(1)).await.expect("the node answers"));
    assert!((0..1_100).all(|index| world.client.duties().selection(Epoch(1), &duty(index)).is_some()));
}

#[tokio::test]
async fn a_batch_requests_only_the_proofs_that_its_slots_lack() {
    let world = World::new(false);
    world.attest_in(9);
    let mut attesters = world.client.duties().attesters(Epoch(1)).expect("known");
    let first = *attesters.duties.iter().find(|duty| duty.pubkey == key(0)).expect("on duty");
    let duty = |slot| AttesterDuty { slot: Slot(slot), ..first };
    attesters.duties = (8..16).map(duty).collect();
    world.client.duties().set_attesters(Epoch(1), attesters);
    assert!(world.client.select_missing(&(Slot(10)..Slot(12))).await.expect("the node answers"));
    let proved = (8..16).filter(|slot| world.client.duties().selection(Epoch(1), &duty(*slot)).is_some());
    assert_eq!(Vec::from_iter(proved), [10, 11]);
    assert!(world.client.select_missing(&(Slot(9)..Slot(13))).await.expect("the node answers"));
    assert_eq!(world.node.seen().selections, [10, 11, 9, 12].map(Slot));
}

#[tokio::test]
async fn a_validator_aggregates_if_its_selection_proof_is_complete_only_in_its_slot() {
    let world = World::new(false);
    world.attest_in(9);
    let work = tokio::spawn(Arc::clone(&world.client).run());
    world.clock.set(9 * SLOT_NS);
    world.client.saw(Head { slot: Slot(9), ..Head::default() });
    let first = world.client.duties().attesters(Epoch(1)).expect("known").duties[0];
    world.until("no proof came", |_| world.client.duties().selection(Epoch(1), &first).is_some()).await;
    assert_eq!(world.node.seen().aggregated, []);
    world.clock.set(9 * SLOT_NS + SLOT_NS * 3 / 4);
    world.until("nobody aggregated", |node| node.seen().aggregated == [0, 2].map(CommitteeIndex)).await;
    work.abort();
}

#[tokio::test]
async fn a_signature_that_never_comes_keeps_no_other_validator_from_attesting_and_aggregating() {
    let world = World::new(false);
    world.signer_hangs.store(true, Ordering::SeqCst);
    world.attest_in(9);
    let work = tokio::spawn(Arc::clone(&world.client).run());
    world.clock.set(9 * SLOT_NS);
    world.client.saw(Head { slot: Slot(9), ..Head::default() });
    world.until("nobody attested", |node| node.seen().attestations.len() == 2).await;
    let first = world.client.duties().attesters(Epoch(1)).expect("known").duties[0];
    world.until("no proof came", |_| world.client.duties().selection(Epoch(1), &first).is_some()).await;
    world.clock.set(9 * SLOT_NS + SLOT_NS * 3 / 4);
    world.until("nobody aggregated", |node| node.seen().aggregated == [0, 2].map(CommitteeIndex)).await;
    work.abort();
}

#[tokio::test]
async fn complete_selection_proofs_belong_to_their_duties() {
    let world = World::new(false);
    world.attest_in(9);
    let are_all = world.client.select_attesters(Epoch(1)).await.expect("the node answers");
    assert!(!are_all, "one key share is lost, and may come back");
    let duty = |validator: u8| {
        let duties = world.client.duties().attesters(Epoch(1)).expect("known").duties;
        duties.into_iter().find(|duty| duty.pubkey == key(validator)).expect("on duty")
    };
    assert!(world.client.duties().selection(Epoch(1), &duty(0)).is_some());
    assert!(world.client.duties().selection(Epoch(1), &duty(1)).is_none(), "its key share is lost");
    world.is_signer_away.store(true, Ordering::SeqCst);
    world.client.select_attesters(Epoch(1)).await.expect("the node is not asked");
    assert!(world.client.duties().selection(Epoch(1), &duty(0)).is_some(), "a later request loses no proof");
    // Other duties need other proofs.
    let attesters = Attesters { dependent_root: Root([6; 32]), duties: vec![duty(0)] };
    world.client.duties().set_attesters(Epoch(1), attesters);
    assert!(!world.client.duties().has_selections(Epoch(1)));
}

#[tokio::test]
async fn a_reveal_comes_before_its_slot_if_the_node_takes_it() {
    for (signs_ahead, expected) in [(true, 8), (false, 9)] {
        let world = World::new(signs_ahead);
        let duty = ProposerDuty { pubkey: key(2), validator_index: ValidatorIndex(2), slot: Slot(9) };
        world.client.duties().set_proposers(Epoch(0), Vec::new());
        world.client.duties().set_proposers(Epoch(1), vec![duty]);
        let work = tokio::spawn(Arc::clone(&world.client).run());
        for slot in 0..=9 {
            world.clock.set(slot * SLOT_NS + if slot < 9 { SLOT_NS / 2 } else { 0 });
            if slot == expected {
                world.until("no reveal came", |node| node.seen().reveals == [Slot(9)]).await;
            } else if slot < expected {
                tokio::task::yield_now().await;
                assert!(world.node.seen().reveals.is_empty(), "slot {slot}");
            }
        }
        world.until("no block came", |node| node.seen().blocks == [ValidatorIndex(2)]).await;
        work.abort();
    }
}

#[tokio::test]
async fn new_shares_do_the_slot_that_has_begun_when_its_duties_come() {
    let world = World::new(true);
    world.clock.set(8 * SLOT_NS + 1);
    let work = tokio::spawn(Arc::clone(&world.client).run_with_new_shares(Slot(8), 1));
    tokio::task::yield_now().await;
    let duty = ProposerDuty { pubkey: key(2), validator_index: ValidatorIndex(2), slot: Slot(8) };
    world.client.duties().set_proposers(Epoch(1), vec![duty]);
    world.attest_in(8);
    world.clock.set(8 * SLOT_NS + SLOT_NS / 10);
    world.until("no block came", |node| node.seen().blocks == [ValidatorIndex(2)]).await;
    work.abort();
}

#[tokio::test]
async fn a_reveal_that_fails_ahead_is_signed_when_its_slot_begins() {
    let world = World::new(true);
    let duty = ProposerDuty { pubkey: key(2), validator_index: ValidatorIndex(2), slot: Slot(9) };
    world.client.duties().set_proposers(Epoch(1), vec![duty]);
    world.is_signer_away.store(true, Ordering::SeqCst);
    world.clock.set(8 * SLOT_NS);
    let work = tokio::spawn(Arc::clone(&world.client).run());
    for _ in 0..100 {
        tokio::task::yield_now().await;
    }
    assert!(
        world.is_signer_away.load(Ordering::SeqCst),
        "a peer with a slow clock would drop the reveal now"
    );

    world.clock.set(8 * SLOT_NS + SLOT_NS / 2);
    world.until("the signer was not asked", |_| !world.is_signer_away.load(Ordering::SeqCst)).await;
    assert_eq!(world.node.seen().reveals, []);
    world.clock.set(9 * SLOT_NS);
    world.until("no block came", |node| node.seen().blocks == [ValidatorIndex(2)]).await;
    work.abort();
}

#[tokio::test]
async fn another_proposer_after_a_reorganisation_proposes_in_the_same_slot() {
    let world = World::new(true);
    let duty = |validator: u8| ProposerDuty {
        pubkey: key(validator),
        validator_index: ValidatorIndex(validator.into()),
        slot: Slot(9),
    };
    world.client.duties().set_proposers(Epoch(0), Vec::new());
    world.client.duties().set_proposers(Epoch(1), vec![duty(0)]);
    let work = tokio::spawn(Arc::clone(&world.client).run());
    for slot in 0..=8 {
        world.clock.set(slot * SLOT_NS + SLOT_NS / 2);
        tokio::task::yield_now().await;
    }
    world.until("no reveal came", |node| node.seen().reveals == [Slot(9)]).await;
    world.client.duties().set_proposers(Epoch(1), vec![duty(2)]);
    world.until("no block came", |node| node.seen().blocks == [ValidatorIndex(2)]).await;
    assert_eq!(world.node.seen().reveals, [Slot(9), Slot(9)]);
    work.abort();
}

#[tokio::test]
async fn a_proposer_signs_its_payload_after_the_block() {
    let world = World::at(Fork::Gloas, false);
    let duty = ProposerDuty { pubkey: key(2), validator_index: ValidatorIndex(2), slot: Slot(9) };
    world.client.duties().set_proposers(Epoch(1), vec![duty]);
    let work = tokio::spawn(Arc::clone(&world.client).run());
    world.clock.set(9 * SLOT_NS);
    world.until("no payload came", |node| !node.seen().payloads.is_empty()).await;
    let seen = world.node.seen();
    assert_eq!((&seen.blocks[..], seen.payloads[0].slot), (&[ValidatorIndex(2)][..], Slot(9)));
    work.abort();
}

#[tokio::test]
async fn a_proposer_signs_a_block_whose_payload_a_node_holds_and_from_gloas_on_the_payload_too() {
    for (fork, payloads) in [(Fork::Fulu, 0), (Fork::Gloas, 1)] {
        let world = World::at(fork, false);
        world.node.seen().blinds = true;
        let duty = ProposerDuty { pubkey: key(2), validator_index: ValidatorIndex(2), slot: Slot(9) };
        world.client.duties().set_proposers(Epoch(1), vec![duty]);
        let work = tokio::spawn(Arc::clone(&world.client).run());
        world.clock.set(9 * SLOT_NS);
        world.until("no block came", |node| node.seen().blocks == [ValidatorIndex(2)]).await;
        world.until("no payload came", |node| node.seen().payloads.len() == payloads).await;
        work.abort();
    }
}

#[tokio::test]
async fn payload_committee_members_vote_when_the_payload_is_due() {
    let world = World::at(Fork::Gloas, false);
    let duty = |slot: u64, validator: u8| PtcDuty {
        pubkey: key(validator),
        validator_index: ValidatorIndex(validator.into()),
        slot: Slot(slot),
    };
    // There is no block in slot 10, so nobody votes there.
    let duties = (9..=11).flat_map(|slot| (0..VALIDATORS).map(move |validator| duty(slot, validator)));
    world.client.duties().set_payload_committee(Epoch(1), duties.collect());
    let work = tokio::spawn(Arc::clone(&world.client).run());
    for slot in 9..=11 {
        world.clock.set(slot * SLOT_NS);
        let votes = world.node.seen().payload_votes.len();
        tokio::task::yield_now().await;
        assert_eq!(world.node.seen().payload_votes.len(), votes, "the payload may still come");
        world.clock.set(slot * SLOT_NS + SLOT_NS / 2);
        if slot != 10 {
            world.until("no vote came", |node| node.seen().payload_votes.len() > votes).await;
        }
    }
    let seen = world.node.seen();
    let voters: Vec<_> =
        seen.payload_votes.iter().map(|vote| (vote.data.slot.0, vote.validator_index.0)).collect();
    assert_eq!(voters, [(9, 0), (9, 2), (11, 0), (11, 2)], "one key share is lost, and one was never here");
    work.abort();
}

#[tokio::test]
async fn a_payload_committee_that_becomes_known_after_the_payload_is_due_votes_within_the_slot() {
    let world = World::at(Fork::Gloas, false);
    let work = tokio::spawn(Arc::clone(&world.client).run());
    // Slot 9 ends without a known committee, and in slot 11 the payload is overdue.
    for now_ns in [9 * SLOT_NS, 9 * SLOT_NS + SLOT_NS / 2, 11 * SLOT_NS, 11 * SLOT_NS + SLOT_NS * 2 / 3] {
        world.clock.set(now_ns);
        // The test's runtime has one thread, so these turns let the client's tasks reach their next wait.
        for _ in 0..10 {
            tokio::task::yield_now().await;
        }
    }
    let duty = |slot| PtcDuty { pubkey: key(2), validator_index: ValidatorIndex(2), slot: Slot(slot) };
    world.client.duties().set_payload_committee(Epoch(1), vec![duty(9), duty(11)]);
    world.until("no vote came", |node| !node.seen().payload_votes.is_empty()).await;
    let slots: Vec<_> = world.node.seen().payload_votes.iter().map(|vote| vote.data.slot).collect();
    assert_eq!(slots, [Slot(11)]);
    work.abort();
}

#[tokio::test]
async fn only_own_validators_have_preferences() {
    let world = World::at(Fork::Gloas, false);
    let validators = (0..VALIDATORS).map(|validator| (ValidatorIndex(validator.into()), key(validator)));
    world.client.duties().set_validators(validators.collect());
    let preferences = |validator| ProposerPreferences {
        validator_index: ValidatorIndex(validator),
        proposal_slot: Slot(9 + validator),
        ..ProposerPreferences::default()
    };
    assert!(!world.client.prefer((0..6).map(preferences).collect()).await, "one key share is lost");
    assert!(
        world.client.prefer([0, 2, 3].map(preferences).into()).await,
        "nothing is to be signed for the last"
    );
    let seen = world.node.seen();
    let preferring: Vec<u64> =
        seen.preferences.iter().map(|signed| signed.message.validator_index.0).collect();
    assert_eq!(preferring, [0, 2, 0, 2]);
}
