//! A ceremony controls the ledger of the old key shares.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use cluster::GroupKey;
use custody::ledger_page::{Detail, watermark};
use custody::{Custody, Owner, SqliteStore, handover};
use eth::{Epoch, PublicKeyBytes, Root, Slot};
use slashing::{DutyId, Handover, Item, Kind, Ledger, Request, Signable};
use store::clock::EpochClock;
use store::ledger_control::{ControlServer, LedgerControl, read};
use store::{Error, ledger_setup};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;

const KEY: GroupKey = GroupKey(PublicKeyBytes([1; 48]));
const LOCK: Root = Root([8; 32]);

/// Genesis is in the future, so the current epoch is 0.
const CLOCK: EpochClock =
    EpochClock { genesis_time: 4_000_000_000, slot_duration_ms: 12_000, slots_per_epoch: 32 };

struct Setup {
    _place: TempDir,
    ledger: PathBuf,
    control: LedgerControl,
}

fn setup() -> Setup {
    let place = tempfile::tempdir().expect("a temporary directory");
    let ledger = place.path().join("ledger.sqlite");
    let mut made =
        Ledger::open(SqliteStore::create(&ledger, &owner()).expect("a new ledger")).expect("loads");
    made.register([KEY]).expect("the disk works");
    let control = LedgerControl {
        data: store::DataDirectory::new("lock", &ledger),
        lock_hash: LOCK,
        clock: Some(CLOCK),
        is_node_stopped: true,
    };
    Setup { _place: place, ledger, control }
}

fn owner() -> Owner {
    Owner { genesis_validators_root: Root([7; 32]), lock_hash: LOCK, validators: vec![KEY] }
}

impl Setup {
    fn ledger(&self) -> Custody {
        let path = self.ledger.clone();
        let open = move || ledger_setup::open(&path, &owner());
        Custody::start(open().expect("the owner's ledger"), EpochClock { genesis_time: 0, ..CLOCK }, open)
    }

    fn server(&self, ledger: &Custody) -> ControlServer {
        ControlServer::start(&self.control.data, LOCK, CLOCK, ledger.clone()).expect("a control socket")
    }

    fn socket(&self) -> PathBuf {
        self.ledger.with_file_name("ledger.sqlite.door")
    }
}

fn vote(source: u64, target: u64) -> Request {
    let what = Signable::Attestation { source: Epoch(source), target: Epoch(target) };
    request(what, Slot(target * 32), Kind::Attestation)
}

fn block(slot: u64) -> Request {
    request(Signable::Block { slot: Slot(slot) }, Slot(slot), Kind::Block)
}

fn request(what: Signable, slot: Slot, kind: Kind) -> Request {
    let items = vec![Item { key: KEY, what, signing_root: Root([slot.0 as u8; 32]) }];
    Request { duty: DutyId { slot, kind }, items }
}

async fn verdict(ledger: &Custody, request: Request) -> &'static str {
    let permit = ledger.permit(request).await.expect("the disk works");
    permit.refused().first().map_or("granted", |(_, rejection)| rejection.code())
}

#[tokio::test]
async fn a_running_node_promises_a_handover_and_withdraws_it() {
    let setup = setup();
    let ledger = setup.ledger();
    let _server = setup.server(&ledger);
    let control = &setup.control;
    assert_eq!(control.signed_up_to().await.expect("an answer"), Epoch(0));
    assert_eq!(verdict(&ledger, vote(4, 5)).await, "granted");
    assert_eq!(control.signed_up_to().await.expect("an answer"), Epoch(5));
    assert_eq!(control.promise_handover(Epoch(4)).await.expect("an answer"), Err(Epoch(5)));
    assert_eq!(control.promise_handover(Epoch(6)).await.expect("an answer"), Ok(()));
    assert_eq!(verdict(&ledger, vote(5, 6)).await, "granted");
    assert_eq!(verdict(&ledger, vote(6, 7)).await, "turn_over");
    assert_eq!(verdict(&ledger, block(7 * 32)).await, "turn_over");
    control.release().await.expect("an answer");
    assert_eq!(verdict(&ledger, vote(6, 7)).await, "granted");
}

#[tokio::test]
async fn without_a_running_node_the_ledger_file_is_used() {
    let setup = setup();
    let control = &setup.control;
    assert_eq!(control.signed_up_to().await.expect("an answer"), Epoch(0));
    assert_eq!(control.promise_handover(Epoch(6)).await.expect("an answer"), Ok(()));
    let ledger = ledger_setup::open(&setup.ledger, &owner()).expect("nobody holds it any more");
    assert_eq!(ledger.handover(), Some(Handover { last_epoch: Epoch(6), slots_per_epoch: 32 }));
    drop(ledger);
    control.release().await.expect("an answer");
    assert_eq!(ledger_setup::open(&setup.ledger, &owner()).expect("it opens").handover(), None);
}

#[tokio::test]
async fn a_running_node_without_a_control_socket_keeps_its_ledger_locked() {
    let setup = setup();
    let ledger = setup.ledger();
    let refused =
        setup.control.promise_handover(Epoch(6)).await.expect_err("another process holds the ledger");
    assert!(matches!(refused, Error::Ledger(custody::Error::LedgerInUse { .. })), "{refused}");
    assert_eq!(verdict(&ledger, vote(6, 7)).await, "granted");
}

#[tokio::test]
async fn the_current_epoch_counts_if_it_is_later() {
    let mut setup = setup();
    let clock = EpochClock { genesis_time: 0, ..CLOCK };
    setup.control.clock = Some(clock);
    let before = clock.current_epoch();
    assert!(before > Epoch(4_000_000), "50 years and more after 1970: {before}");
    assert!(setup.control.signed_up_to().await.expect("an answer") >= before);
    setup.control.clock = None;
    let refused = setup.control.signed_up_to().await.expect_err("the epochs are unknown");
    assert!(refused.to_string().contains("Start the node"), "{refused}");
}

#[tokio::test]
async fn the_ledger_of_another_cluster_promises_nothing() {
    let mut setup = setup();
    setup.control.lock_hash = Root([9; 32]);
    let refused = setup.control.promise_handover(Epoch(6)).await.expect_err("not this lock's");
    assert!(refused.to_string().contains(&LOCK.to_string()), "{refused}");
    let ledger = setup.ledger();
    let _server = setup.server(&ledger);
    let refused = setup.control.promise_handover(Epoch(6)).await.expect_err("not this lock's");
    assert!(refused.to_string().contains(&LOCK.to_string()), "{refused}");
    assert_eq!(verdict(&ledger, vote(6, 7)).await, "granted");
}

#[tokio::test]
async fn invalid_requests_do_no_harm() {
    let setup = setup();
    let ledger = setup.ledger();
    let _server = setup.server(&ledger);
    let long = vec![b'['; 1 << 20];
    let strange = format!("{{\"lock_hash\":\"{LOCK}\",\"question\":{{\"promise\":\"-1\"}}}}\n");
    for line in [b"\n".as_slice(), b"\xff\0\n", b"{\"question\":", strange.as_bytes(), &long] {
        let mut stream = UnixStream::connect(setup.socket()).await.expect("it is open");
        // The node may close the connection before it has read everything.
        let _ = stream.write_all(line).await;
        let _ = stream.shutdown().await;
        let mut response = String::new();
        if stream.read_to_string(&mut response).await.is_ok() {
            assert!(response.starts_with("{\"refused\":"), "{response}");
        }
    }
    drop(UnixStream::connect(setup.socket()).await.expect("it is open"));
    assert_eq!(verdict(&ledger, vote(6, 7)).await, "granted");
    assert_eq!(setup.control.signed_up_to().await.expect("an answer"), Epoch(7));
}

#[tokio::test]
async fn the_control_socket_is_private_and_replaces_a_stale_one() {
    let setup = setup();
    drop(std::os::unix::net::UnixListener::bind(setup.socket()).expect("left by an earlier run"));
    assert_eq!(setup.control.signed_up_to().await.expect("nobody is behind it"), Epoch(0));
    let ledger = setup.ledger();
    let server = setup.server(&ledger);
    let mode = fs::metadata(setup.socket()).expect("it is there").permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    assert_eq!(setup.control.signed_up_to().await.expect("an answer"), Epoch(0));
    drop(server);
    fs::remove_file(setup.socket()).expect("it was there");
    fs::write(setup.socket(), "someone's notes").expect("a file");
    ControlServer::start(&setup.control.data, LOCK, CLOCK, ledger).expect_err("the place is taken");
    assert_eq!(fs::read(setup.socket()).expect("it is there"), b"someone's notes");
}

#[tokio::test]
async fn new_shares_begin_after_the_last_epoch_of_the_old_ones() {
    let place = tempfile::tempdir().expect("a temporary directory");
    let data = store::DataDirectory::at(place.path());
    fs::write(
        data.path(store::names::SIGNING_HISTORY),
        handover::initial_history([KEY], Epoch(10), 32).to_json(),
    )
    .expect("a file");
    let ledger = ledger_setup::open_ledger(&data, &owner()).expect("it begins");
    let is_permitted = |request: &Request| ledger.check(request)[0].is_ok();
    for refused in [vote(9, 10), vote(8, 10), vote(8, 11), vote(0, 99), block(351), block(1)] {
        assert!(!is_permitted(&refused), "{refused:?}");
    }
    for permitted in [vote(9, 11), vote(10, 11), block(352)] {
        assert!(is_permitted(&permitted), "{permitted:?}");
    }
}

#[tokio::test]
async fn a_ledger_file_promises_nothing_unless_its_node_is_stopped() {
    let setup = setup();
    let copied = LedgerControl { is_node_stopped: false, ..setup.control.clone() };
    for refused in
        [copied.signed_up_to().await.map(|_| ()), copied.promise_handover(Epoch(9)).await.map(|_| ())]
    {
        let refused = refused.expect_err("it may be a copy");
        assert!(refused.to_string().contains("--node-is-stopped"), "{refused}");
    }
    copied.require_unchanged().await.expect("nothing is promised by that");
    assert_eq!(setup.control.promise_handover(Epoch(9)).await.expect("it runs nowhere"), Ok(()));
    assert_eq!(copied.promise_handover(Epoch(9)).await.expect("it stands"), Ok(()));
    copied.require_unchanged().await.expect_err("the lock was changed");
}

#[tokio::test]
async fn a_running_node_hands_out_what_its_file_has() {
    let setup = setup();
    let keys = (2..=251).map(|byte| GroupKey(PublicKeyBytes([byte; 48])));
    ledger_setup::open(&setup.ledger, &owner()).expect("it opens").register(keys).expect("the disk works");
    let ledger = setup.ledger();
    let server = setup.server(&ledger);
    for request in [vote(3, 4), vote(4, 5), block(170)] {
        assert_eq!(verdict(&ledger, request).await, "granted");
    }
    assert_eq!(setup.control.promise_handover(Epoch(6)).await.expect("an answer"), Ok(()));
    let all = read(&setup.ledger, Detail::All).await.expect("an answer");
    let highest = read(&setup.ledger, Detail::Highest).await.expect("an answer");
    assert!(all.is_node_running && all.lock_hash == LOCK);
    drop(server);
    ledger.close().await;
    fs::remove_file(setup.socket()).expect("it was there");

    let of_file = read(&setup.ledger, Detail::All).await.expect("the file opens");
    let file = ledger_setup::open(&setup.ledger, &owner()).expect("it opens");
    assert!(!of_file.is_node_running && file.validators().count() == 251);
    for contents in [all, of_file] {
        assert_eq!((contents.history, contents.handover), (file.export(), file.handover()));
    }
    let marks = highest.history.data.iter().map(|history| Some(watermark(history)));
    assert!(marks.eq(file.validators().map(|key| file.watermark(key))));
}

#[tokio::test]
async fn a_page_has_this_form_on_the_socket() {
    let setup = setup();
    let ledger = setup.ledger();
    let _server = setup.server(&ledger);
    assert_eq!(verdict(&ledger, vote(4, 5)).await, "granted");
    assert_eq!(setup.control.promise_handover(Epoch(6)).await.expect("an answer"), Ok(()));
    let mut stream = UnixStream::connect(setup.socket()).await.expect("it is open");
    let request = format!(
        r#"{{"lock_hash":"{}","question":{{"read":{{"after":null,"detail":"highest"}}}}}}"#,
        Root::ZERO
    );
    stream.write_all(format!("{request}\n").as_bytes()).await.expect("sent");
    let mut reply = String::new();
    stream.read_to_string(&mut reply).await.expect("an answer");
    let history = format!(
        r#"{{"pubkey":"{KEY}","signed_blocks":[],"signed_attestations":[{{"source_epoch":"4","target_epoch":"5"}}]}}"#
    );
    let (root, rest) = (Root([7; 32]), format!(r#""handover":["6",32],"histories":[{history}]"#));
    assert_eq!(
        reply.trim_end(),
        format!(r#"{{"page":{{"lock_hash":"{LOCK}","genesis_validators_root":"{root}",{rest}}}}}"#)
    );
}

/// Run it with `--ignored --nocapture`.
#[tokio::test]
#[ignore = "by hand: a measurement"]
#[allow(
    clippy::print_stderr,
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "it tells times"
)]
async fn by_hand_how_long_requests_wait_beside_the_export_of_ten_thousand_validators() {
    let setup = setup();
    let key = |number: u16| GroupKey(PublicKeyBytes(std::array::from_fn(|at| number.to_be_bytes()[at % 2])));
    let mut memory = Ledger::open(slashing::MemoryStore::new(Root([7; 32]))).expect("an empty store");
    memory.register((0..10_000).map(key)).expect("memory");
    for epoch in 1..=32 {
        let Request { duty, items } = vote(epoch - 1, epoch);
        let items = (0..10_000).map(|number| Item { key: key(number), ..items[0] }).collect();
        assert_eq!(memory.permit(Request { duty, items }).expect("memory").granted().len(), 10_000);
    }
    let ledger = Custody::start(memory, EpochClock { genesis_time: 0, ..CLOCK }, || Err("it stays open"));
    let _server = setup.server(&ledger);
    let (began, path, mut waits) = (std::time::Instant::now(), setup.ledger.clone(), Vec::new());
    let export = tokio::spawn(async move { read(&path, Detail::All).await });
    // Query the ledger thread from a separate executor, because the node also serves the socket on other threads.
    let requesting = tokio::task::spawn_blocking(move || {
        while !export.is_finished() {
            let requested_at = std::time::Instant::now();
            futures::executor::block_on(ledger.check(vote(32, 33)));
            waits.push(requested_at.elapsed());
            std::thread::sleep(std::time::Duration::from_millis(1));
        }
        (export, waits)
    });
    let (export, mut waits) = requesting.await.expect("no panic");
    assert_eq!(export.await.expect("no panic").expect("an answer").history.data.len(), 10_000);
    waits.sort();
    let at = |permille: usize| waits[(waits.len() - 1) * permille / 1_000];
    eprintln!(
        "export {:?}; {} waits: median {:?}, 99 % {:?}, longest {:?}",
        began.elapsed(),
        waits.len(),
        at(500),
        at(990),
        at(1_000)
    );
}
