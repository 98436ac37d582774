//! Runs seeded sequences of all custody handle calls, with false arguments wherever a caller can lie. The resulting signatures are checked
//! independently of the ledger.

use std::sync::Arc;

use bls::SecretKey;
use cluster::{GroupKey, ShareKey, Signed};
use custody::handover::{Command, Reply};
use custody::{
    Custody, EpochClock, KeystoreDirectory, Message, NodeKeyring, OrderedMessage, Owner, Protection,
    SqliteStore,
};
use eth::{
    AttestationData, Checkpoint, Epoch, Fork, Genesis, Preset, PublicKeyBytes, Root, Slot, Spec,
    ValidatorIndex, Version, VoluntaryExit,
};
use slashing::{AttestationEpochs, DutyId, Item, Kind, Ledger, Request, Signable, Watermark};

const KEY: GroupKey = GroupKey(PublicKeyBytes([1; 48]));

/// The last epoch that the owner has promised. The clock is far beyond it.
const LAST: Epoch = Epoch(40);

struct Node {
    place: tempfile::TempDir,
    spec: Arc<Spec>,
    keyring: NodeKeyring,
}

impl Node {
    fn new() -> Node {
        let genesis = Genesis {
            genesis_time: 0,
            genesis_validators_root: Root::ZERO,
            genesis_fork_version: Version([0; 4]),
        };
        let (place, secret) =
            (tempfile::tempdir().expect("a directory"), SecretKey::from_wide_be(&[7]).expect("a key"));
        custody::write_directory(place.path(), std::slice::from_ref(&secret), Protection::Insecure)
            .expect("written");
        let keyring = NodeKeyring::new(&[(KEY, ShareKey(PublicKeyBytes(secret.public_key().to_bytes())))]);
        keyring.fill(&KeystoreDirectory::read(place.path(), None).expect("read").0, 1, drop);
        drop(SqliteStore::create(&place.path().join("ledger"), &owner()).expect("a new ledger"));
        Node { place, spec: Arc::new(Spec::local(Preset::Minimal, genesis, 12_000, Fork::Fulu)), keyring }
    }

    fn start(&self) -> Custody {
        let file = SqliteStore::open(&self.place.path().join("ledger"), &owner()).expect("the ledger opens");
        let custody =
            Custody::start(Ledger::open(file).expect("it loads"), EpochClock::of(&self.spec), || {
                Err("it never closes")
            });
        custody.set_keyring_and_spec(&self.keyring, Arc::clone(&self.spec));
        custody
    }
}

fn owner() -> Owner {
    Owner { genesis_validators_root: Root::ZERO, lock_hash: Root::ZERO, validators: vec![KEY] }
}

fn vote(source: u64, target: u64, head: u64) -> AttestationData {
    let [source, target] = [source, target].map(|epoch| Checkpoint { epoch: Epoch(epoch), root: Root::ZERO });
    AttestationData {
        slot: Slot(target.epoch.0 * 8),
        beacon_block_root: Root([head as u8; 32]),
        source,
        target,
        ..Default::default()
    }
}

fn message(data: AttestationData) -> (GroupKey, Message) {
    (KEY, Signed::Attestation { data, validator: None, committee: Default::default() }.into())
}

/// A request to record the root of one vote under the epochs of another.
fn request(reported: AttestationData, meant: AttestationData, spec: &Spec) -> Request {
    let signing_root = OrderedMessage::all([message(meant)], spec)[0].signing_root();
    let what = Signable::Attestation { source: reported.source.epoch, target: reported.target.epoch };
    Request {
        duty: DutyId { slot: reported.slot, kind: Kind::Attestation },
        items: vec![Item { key: KEY, what, signing_root }],
    }
}

#[tokio::test]
#[ignore = "takes over five seconds"]
async fn no_calls_get_a_slashable_pair_an_exit_or_a_signature_after_the_promise() {
    let mut count = 0;
    for seed in 1..=8_u64 {
        let mut state = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let mut below = move |bound: u64| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (state >> 33) % bound
        };
        let (node, mut signed) = (Node::new(), Vec::<AttestationData>::new());
        let mut custody = node.start();
        assert_eq!(custody.execute(Command::Promise(LAST), EpochClock::of(&node.spec)).await, Reply::Done);
        for call in 0..300_u64 {
            let (handle, near) = (custody.handle(), call / 6);
            let [reported, meant] =
                [(); 2].map(|()| vote(near.saturating_sub(below(4)), near + below(4), below(2)));
            match below(12) {
                0..=3 => drop(handle.permit(request(meant, meant, &node.spec)).await),
                4 | 5 => drop(handle.permit(request(reported, meant, &node.spec)).await),
                6 => drop(handle.permit_to_sign(request(reported, meant, &node.spec)).await),
                7 => {
                    let vote = Some(AttestationEpochs {
                        source: reported.source.epoch,
                        target: reported.target.epoch,
                    });
                    drop(
                        handle
                            .fast_forward(vec![(KEY, Watermark { vote, block: Some(reported.slot) })])
                            .await,
                    );
                }
                8 => handle.set_slashed((below(4) == 0).then_some(KEY).into_iter().collect()).await,
                9 => handle.expire(Epoch([LAST.0 + below(20), u64::MAX][below(2) as usize])).await,
                10 => handle.compact().await,
                _ => {
                    custody.close().await;
                    custody = node.start();
                }
            }
            let exit = Signed::Exit(VoluntaryExit {
                epoch: reported.target.epoch,
                validator_index: ValidatorIndex(0),
            });
            let bare_root = Signed::BlockRoot { slot: reported.slot, root: Root::ZERO };
            let made = custody
                .handle()
                .sign(vec![message(reported), message(meant), (KEY, exit.into()), (KEY, bare_root.into())])
                .await;
            assert!(made[2..].iter().all(Result::is_err), "seed {seed}");
            signed.extend(
                [reported, meant]
                    .into_iter()
                    .zip(made)
                    .filter(|(_, made)| made.is_ok())
                    .map(|(data, _)| data),
            );
        }
        for (one, other) in signed.iter().flat_map(|one| signed.iter().map(move |other| (one, other))) {
            let surrounds = one.source.epoch < other.source.epoch && one.target.epoch > other.target.epoch;
            assert!(
                one == other || (one.target != other.target && !surrounds),
                "seed {seed}: {one:?} and {other:?}"
            );
            assert!(one.target.epoch <= LAST, "seed {seed}");
        }
        assert_eq!(
            custody.promised_handover().await.expect("it is open").map(|promise| promise.last_epoch),
            Some(LAST)
        );
        count += signed.len();
    }
    assert!(count > 50, "only {count} votes were signed");
}

#[tokio::test]
async fn a_watermark_far_ahead_costs_two_epochs_at_most() {
    let node = Node::new();
    let (custody, clock) = (node.start(), EpochClock::of(&node.spec));
    let far = Watermark {
        vote: Some(AttestationEpochs { source: Epoch(1 << 31), target: Epoch(1 << 31) }),
        block: Some(Slot(1 << 40)),
    };
    let raised = custody.handle().fast_forward(vec![(KEY, far)]).await.expect("it is written")[0].seen;
    let limit = Epoch(clock.current_epoch().0 + 2);
    assert!(raised.vote.is_some_and(|vote| vote.source <= limit && vote.target <= limit), "{raised:?}");
    assert!(raised.block.is_some_and(|slot| node.spec.epoch_of(slot) <= limit), "{raised:?}");
}
