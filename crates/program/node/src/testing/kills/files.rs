//! The write and read functions for the test that kills a process while it writes each of the node's files. A write embeds a sequence
//! number in the file's content, and a read recovers the latest one.

use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};

use bls::ShareIndex;
use cluster::builders::BuilderList;
use cluster::{GroupKey, Lock, NewCluster, NodeKey};
use custody::{Custody, Owner, SqliteStore};
use duty::{Duty, DutyKind, Partial, PartialSet, PeerMemory, Signed, Time};
use eth::{
    Epoch, Fork, KnownChain, Root, SignatureBytes, SignedVoluntaryExit, Slot, ValidatorIndex, VoluntaryExit,
};
use fixtures::{cluster, registration, signed, spec};
use qbft::PeerIndex;
use reconfiguration::exit_record::{ExitRecord, Holder};
use reconfiguration::share_bundle::{Generation, Label, ShareBundle};
use reconfiguration::{Body, Content, Id, SignedMessage, Suggestion};
use signer::KeyTable;
use slashing::Ledger;
use store::builder_requests::BuilderRequestStore;
use store::chain_file::ChainFile;
use store::changes::StoredPool;
use store::clock::{EpochClock, unix_now};
use store::cluster_files::Membership;
use store::exits::ExitStore;
use store::fees::{PreferenceStore, Registrations, previous};
use store::learned_addresses::LearnedAddresses;
use store::peer_watermarks::WatermarkFile;
use store::selections::SelectionStore;
use store::share_bundles::ShareBundleStore;
use store::{DataDirectory, ledger_setup};
use tokio::runtime::Handle;
use tokio::sync::watch;
use wire::charon::Codec;

use crate::chain::tests::{chain_of, changed};
use crate::fees::FeeState;
use crate::{Config, testing};

/// A closure that makes one write to the file under test. It embeds its argument, the write's sequence number, in the content. After
/// killing the writing process, the test can then tell which write was the last to reach the disk.
pub(super) type Change<'a> = Box<dyn FnMut(u8) + 'a>;

static CLUSTER: LazyLock<NewCluster> = LazyLock::new(cluster);

/// The fixture for the crash tests: the data directory and configuration of one node (index 1) of a test cluster.
pub(super) struct Scene {
    pub(super) place: PathBuf,
    config: Config,
    data: DataDirectory,
}

impl Scene {
    pub(super) fn create(place: &Path) -> Scene {
        testing::config(place, &CLUSTER, &CLUSTER.lock.to_json());
        Scene::at(place)
    }

    pub(super) fn at(place: &Path) -> Scene {
        let config = testing::config::at(place);
        Scene { place: place.to_owned(), data: config.data.clone(), config }
    }
}

fn lock() -> &'static Lock {
    &CLUSTER.lock
}

fn node_key() -> &'static NodeKey {
    &CLUSTER.nodes[1].key
}

fn validator() -> GroupKey {
    lock().validators[0].group_key
}

fn small(number: impl TryInto<u8>) -> u8 {
    number.try_into().ok().expect("the number of a change")
}

/// Returns the highest `n` for which `numbers` contains all of `1..=n`, or 0 if there is none. For example, `[1, 2, 4]` gives 2.
fn without_gap(numbers: impl IntoIterator<Item = u64>) -> u8 {
    let numbers: Vec<u64> = numbers.into_iter().collect();
    small((1..).take_while(|number| numbers.contains(number)).count())
}

fn ledger(scene: &Scene) -> Ledger<SqliteStore> {
    let owner: Owner = ledger_setup::owner(lock(), Root([7; 32]));
    Ledger::open(SqliteStore::open_or_create(scene.data.ledger(), &owner).expect("it opens"))
        .expect("it is sound")
}

pub(super) fn open_ledger(scene: &Scene) -> Change<'_> {
    let clock = EpochClock { genesis_time: 0, slot_duration_ms: 12_000, slots_per_epoch: 8 };
    let custody = Custody::start(ledger(scene), clock, || Err::<Ledger<SqliteStore>, _>("it never closes"));
    Box::new(move |number| {
        let verdict =
            Handle::current().block_on(testing::vote(&custody.handle(), validator(), number.into()));
        assert_eq!(verdict, Ok(()));
    })
}

pub(super) fn read_ledger(scene: &Scene) -> u8 {
    let vote = ledger(scene).watermark(&validator()).and_then(|watermark| watermark.vote);
    vote.map_or(0, |vote| small(vote.target.0))
}

/// Returns a closure that updates the fee recipient files, for the test that kills a process while it writes.
///
/// The closure takes a write number `n`, and stores a builder registration whose fee recipient is `[n; 20]`. The test can then tell from
/// the files which write survived.
pub(super) fn open_fees(scene: &Scene) -> Change<'_> {
    let membership = Membership::load(&scene.config.membership()).expect("the files are sound");
    let registrations = Registrations::trusted(Vec::new());
    let mut state = FeeState::load(&scene.config, &membership, registrations, Default::default(), &spec());
    Box::new(move |number| {
        let timestamp = 1_750_000_000 + u64::from(number);
        state.take_for_test(registration(0, number, timestamp, membership.lock.definition.fork_version));
    })
}

pub(super) fn read_fee_overrides(scene: &Scene) -> u8 {
    let stored = store::fees::read(&scene.config.overrides_file).expect("the file is whole");
    stored.last().map_or(0, |registration| registration.message.fee_recipient.0[0])
}

pub(super) fn read_previous_fee_recipients(scene: &Scene) -> u8 {
    let stored = previous::read(&previous::path(&scene.data));
    stored.values().next().map_or(0, |validator| validator.fee_recipient.0[0])
}

fn preferences(scene: &Scene) -> PreferenceStore {
    PreferenceStore::load(&scene.data, lock(), &KeyTable::of_verified(lock()), &spec())
}

pub(super) fn open_preferences(scene: &Scene) -> Change<'_> {
    let store = preferences(scene);
    Box::new(move |number| drop(store.publish(vec![signed(7, number.into())], Slot(0))))
}

pub(super) fn read_preferences(scene: &Scene) -> u8 {
    let store = preferences(scene);
    without_gap(store.preferred().all().map(|(_, published)| published.message.proposal_slot.0))
}

pub(super) fn open_builder_requests(scene: &Scene) -> Change<'_> {
    let store = BuilderRequestStore::load(&scene.data);
    Box::new(move |number| {
        let mut request = eth::SignedBuilderRequestAuth::default();
        request.message.slot = Slot(number.into());
        store.add(&[request], Slot(0));
        store.save();
    })
}

pub(super) fn read_builder_requests(scene: &Scene) -> u8 {
    let store = BuilderRequestStore::load(&scene.data);
    without_gap((0..=u8::MAX.into()).filter(|slot| store.get(Slot(*slot), &[]).is_some()))
}

pub(super) fn open_builders(scene: &Scene) -> Change<'_> {
    Box::new(|number| {
        let list = BuilderList { timestamp: number.into(), builders: Vec::new() };
        store::builders::write(&scene.data, &list).expect("it is stored");
    })
}

pub(super) fn read_builders(scene: &Scene) -> u8 {
    small(store::builders::read_stored(&scene.data).timestamp)
}

/// Returns a closure that updates the record of who may hold voluntary exit signatures, for the test that kills a process while it writes.
///
/// The closure takes a write number `n`, and adds a validator whose public key is `[n; 48]`. The test can then tell from the file which
/// write survived.
pub(super) fn open_exit_record(scene: &Scene) -> Change<'_> {
    Box::new(|number| {
        let key = GroupKey(eth::PublicKeyBytes([number; 48]));
        let updates = ExitRecord::of(Holder::Cluster, &[(key, exit(number))]);
        store::exit_record::add(&scene.data, &updates).expect("it is stored");
    })
}

pub(super) fn read_exit_record(scene: &Scene) -> u8 {
    let record = store::exit_record::read(&scene.data).expect("it is sound");
    without_gap(record.validators_of(Holder::Cluster).iter().map(|key| u64::from(key.0.0[0])))
}

fn pool(scene: &Scene) -> StoredPool {
    StoredPool::open(&scene.data, Arc::new(lock().clone()), node_key().clone(), unix_now()).expect("it opens")
}

/// Returns a closure that saves one suggested cluster change to disk per call. The kill test calls the closure with 1, 2, 3 and so on in a
/// child process, and then kills the child.
///
/// Call `n` saves a suggested builder list whose timestamp is `n`. So the timestamps on disk show which calls survived the kill.
pub(super) fn open_pool(scene: &Scene) -> Change<'_> {
    let mut stored = pool(scene);
    Box::new(move |number| {
        let created = unix_now();
        let content = Content::Builders(BuilderList { timestamp: number.into(), builders: Vec::new() });
        let body = Body::Suggestion(Suggestion { created, expires: created + 3_600, content });
        let message = SignedMessage::sign(lock().lock_hash, PeerIndex(0), body, &CLUSTER.nodes[0].key);
        assert_eq!(stored.pool.take(message.clone(), created), Ok(true));
        stored.store(&message).expect("it is stored");
    })
}

pub(super) fn read_pool(scene: &Scene) -> u8 {
    without_gap(pool(scene).pool.entries().into_iter().map(|entry| match entry.content() {
        Content::Builders(list) => list.timestamp,
        other => panic!("nobody has suggested {other:?}"),
    }))
}

pub(super) fn open_proofs(scene: &Scene) -> Change<'_> {
    let mut proofs = store::replacement_proofs::read(&scene.data, lock(), node_key()).expect("it is read");
    Box::new(move |number| {
        proofs.mark_abandoned(Id(Root([number; 32])));
        store::replacement_proofs::write(&scene.data, &proofs).expect("it is stored");
    })
}

pub(super) fn read_proofs(scene: &Scene) -> u8 {
    let proofs = store::replacement_proofs::read(&scene.data, lock(), node_key()).expect("it is read");
    without_gap(proofs.void_changes().iter().map(|id| id.0.0[0].into()))
}

/// Returns the closure with which the crash test stores a share bundle (an encrypted copy of a node's key shares). Calling it with `n`
/// replaces the bundle with one whose content is the single byte `n`.
pub(super) fn open_bundles(scene: &Scene) -> Change<'_> {
    let mut store = ShareBundleStore::open(&scene.data);
    Box::new(move |number| {
        let label = Label {
            generation: Generation::of(lock(), None),
            node: node_key().public_key(),
            lock_bytes: 1,
            recipients: Root::ZERO,
        };
        store.put(PeerIndex(1), &ShareBundle::sign(label, vec![number], node_key())).expect("it is stored");
    })
}

pub(super) fn read_bundles(scene: &Scene) -> u8 {
    let bundle = ShareBundleStore::open(&scene.data).get(&node_key().public_key(), lock().lock_hash);
    bundle.map_or(0, |bundle| bundle.content()[0])
}

pub(super) fn open_brake(scene: &Scene) -> Change<'_> {
    Box::new(|number| {
        let slashed = (1..=number.into()).map(ValidatorIndex).collect();
        store::brake::write_causes(&scene.data, &duty::BrakeRecord { slashed, ..Default::default() })
            .expect("it is stored");
    })
}

pub(super) fn read_brake(scene: &Scene) -> u8 {
    let slashed = store::brake::read(&scene.data).expect("the file is whole").slashed;
    without_gap(slashed.iter().map(|index| index.0))
}

pub(super) fn open_chain(scene: &Scene) -> Change<'_> {
    Box::new(|number| {
        let mut chain = KnownChain::new(crate::chain::tests::local_spec(Fork::Fulu), Epoch(0));
        chain.settled = Epoch(number.into());
        ChainFile::of(&scene.data).write(&chain).expect("it is stored");
    })
}

pub(super) fn read_chain(scene: &Scene) -> u8 {
    let network = crate::chain::tests::genesis().genesis_fork_version;
    let known = ChainFile::of(&scene.data).known(network).expect("the file is whole");
    known.map_or(0, |chain| small(chain.settled.0))
}

pub(super) fn open_addresses(scene: &Scene) -> Change<'_> {
    Box::new(|number| {
        let learned = LearnedAddresses { own: Some([192, 0, 2, number].into()), ..Default::default() };
        learned.write(&scene.data).expect("it is stored");
    })
}

pub(super) fn read_addresses(scene: &Scene) -> u8 {
    LearnedAddresses::read(&scene.data).own.map_or(0, |address| address.octets()[3])
}

fn exit(number: u8) -> VoluntaryExit {
    VoluntaryExit { epoch: Epoch(number.into()), validator_index: ValidatorIndex(0) }
}

fn own_partial(duty: Duty, signed: Signed) -> PartialSet {
    let share = ShareIndex::new(2).expect("not zero");
    PartialSet::single(duty, validator(), Partial { share, signed, signature: SignatureBytes([9; 96]) })
}

fn read_exits(store: &ExitStore) -> u8 {
    without_gap(store.by_validator().iter().map(|(_, exit)| exit.message.epoch.0))
}

pub(super) fn open_partial_exits(scene: &Scene) -> Change<'_> {
    let store = ExitStore::partial(&scene.data);
    Box::new(move |number| {
        let duty = Duty::new(spec().first_slot(exit(number).epoch), DutyKind::Exit);
        store.store(&own_partial(duty, Signed::Exit(exit(number))));
    })
}

pub(super) fn read_partial_exits(scene: &Scene) -> u8 {
    read_exits(&ExitStore::partial(&scene.data))
}

pub(super) fn open_complete_exits(scene: &Scene) -> Change<'_> {
    let chain = Handle::current().block_on(chain_of(Fork::Fulu, axum::Router::new()));
    let chain = changed(chain, |config| {
        config.complete_exits = ExitStore::complete(&scene.data);
        config.fee_recipients.insert(validator(), eth::Address::ZERO);
    });
    Box::new(move |number| {
        let exit = SignedVoluntaryExit { message: exit(number), signature: SignatureBytes([9; 96]) };
        Handle::current().block_on(chain.publish_exits(vec![(validator(), exit)]));
    })
}

pub(super) fn read_complete_exits(scene: &Scene) -> u8 {
    read_exits(&ExitStore::complete(&scene.data))
}

pub(super) fn open_watermarks(scene: &Scene) -> Change<'_> {
    let (sender, latest) = watch::channel(PeerMemory::default().into());
    drop(WatermarkFile::of(&scene.data, lock().lock_hash).store_latest(latest, drop));
    Box::new(move |number| {
        sender.send_replace(PeerMemory { until: Time(number.into()), ..Default::default() }.into());
    })
}

pub(super) fn read_watermarks(scene: &Scene) -> u8 {
    small(WatermarkFile::of(&scene.data, lock().lock_hash).load().until.0)
}

fn codec() -> Codec {
    Codec::new(CLUSTER.nodes.iter().map(|node| node.key.public_key()).collect(), Arc::new(spec()))
}

/// Opens the on-disk store of partial selection proofs, and returns the closure that the kill test calls to write to it. Called with `n`,
/// the closure stores a proof for validator index `n`.
pub(super) fn open_selections(scene: &Scene) -> Change<'_> {
    let codec = codec();
    let (store, _) = SelectionStore::open(&scene.data, &codec, Epoch(0));
    Box::new(move |number| {
        let slot = Slot(1);
        let selection = Signed::CommitteeSelection { slot, validator: ValidatorIndex(number.into()) };
        let set = own_partial(Duty::new(slot, DutyKind::PrepareAggregator), selection);
        store.store(PeerIndex(1), &set, &codec, &spec(), Epoch(0));
    })
}

pub(super) fn read_selections(scene: &Scene) -> u8 {
    let (_, sets) = SelectionStore::open(&scene.data, &codec(), Epoch(0));
    without_gap(sets.iter().flat_map(|(_, set)| set.partials.values()).map(|partial| match partial.signed {
        Signed::CommitteeSelection { validator, .. } => validator.0,
        _ => panic!("only selection proofs are stored"),
    }))
}
