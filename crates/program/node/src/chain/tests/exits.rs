//! Complete exits are offered until the chain shows them.

use diagnosis::exits::Outcome;
use eth::{SignatureBytes, SignedVoluntaryExit, VoluntaryExit};

use super::*;

const EXIT: SignedVoluntaryExit = SignedVoluntaryExit {
    message: VoluntaryExit { epoch: Epoch(0), validator_index: ValidatorIndex(0) },
    signature: SignatureBytes([9; 96]),
};

/// A node that has just started, whose beacon node reports this status and responds to exits with this code. The channel counts the
/// requests to the exit pool.
async fn started(
    store: &ExitStore,
    status: &'static str,
    code: u16,
) -> (ChainClient, watch::Receiver<usize>) {
    let (count, offers) = watch::channel(0);
    let chain = chain_responding(move |path| match path {
        "/eth/v1/beacon/states/head/validators" => {
            let record =
                json!({ "index": "0", "balance": "1", "status": status, "validator": { "pubkey": KEYS[0] } });
            (200, json!({ "data": [record] }))
        }
        "/eth/v1/beacon/pool/voluntary_exits" => {
            count.send_modify(|count| *count += 1);
            (code, json!({ "code": code, "message": "the validator is too young" }))
        }
        _ => starting(),
    });
    (changed(chain.await, |config| config.complete_exits = store.clone()), offers)
}

#[tokio::test]
async fn a_refused_exit_is_offered_across_restarts_and_reorganisations_until_its_validator_has_exited() {
    let place = tempfile::tempdir().expect("a directory");
    let store = ExitStore::complete(&store::DataDirectory::at(place.path()));
    let (chain, _) = started(&store, "active_ongoing", 400).await;
    let (duty, assignments) = (Duty::new(Slot(0), DutyKind::Exit), vec![Assignment::from(KEYS[0])]);
    chain.clone().published(duty, assignments, Publication::Exit(EXIT), Instant::now()).await;
    assert_eq!(chain.status().read(|state| state.exits.all())[&KEYS[0]].outcome, Some(Outcome::Refused));
    for (status, code, expected) in [
        ("pending_queued", 400, 0),
        // After a rejection the node reads the pool, which has the same route.
        ("active_ongoing", 400, 2),
        // A busy beacon node gets the exit once more.
        ("active_ongoing", 503, 2),
        ("active_ongoing", 200, 1),
        ("active_exiting", 200, 0),
        ("active_ongoing", 200, 1),
        ("exited_unslashed", 200, 0),
    ] {
        assert_eq!(store.load(), [EXIT]);
        let (chain, offers) = started(&store, status, code).await;
        chain.offer_stored_exits().await;
        assert_eq!(*offers.borrow(), expected, "{status}");
    }
    assert_eq!(store.load(), []);
}

#[tokio::test]
async fn an_exit_that_cannot_be_stored_is_offered_and_does_not_count_as_stored() {
    let (chain, mut offers) =
        started(&ExitStore::complete(&store::DataDirectory::at("/dev/null".as_ref())), "active_ongoing", 200)
            .await;
    tokio::select! {
        () = chain.publish_exits(vec![(KEYS[0], EXIT)]) => panic!("nothing can be written there"),
        offered = offers.changed() => offered.expect("the beacon node runs"),
    }
}

#[tokio::test]
async fn a_dropped_exit_is_neither_stored_nor_offered_however_it_is_completed() {
    for is_held in [true, false] {
        let place = tempfile::tempdir().expect("a directory");
        let store = ExitStore::complete(&store::DataDirectory::at(place.path()));
        let noted = if is_held {
            store.note_dropped(&KEYS[0], Epoch(0))
        } else {
            store.note_staying(&[KEYS[0]].into())
        };
        noted.expect("written");
        let (chain, offers) = started(&store, "active_ongoing", 200).await;
        let (duty, assignments) = (Duty::new(Slot(0), DutyKind::Exit), vec![Assignment::from(KEYS[0])]);
        chain.clone().published(duty, assignments, Publication::Exit(EXIT), Instant::now()).await;
        chain.publish_exits(vec![(KEYS[0], EXIT)]).await;
        assert_eq!(store.load(), []);
        // The node may have stored the exit while the operator dropped it.
        store.write(&KEYS[0], EXIT).expect("written");
        chain.offer_stored_exits().await;
        assert_eq!(*offers.borrow(), 0);
        assert_eq!(chain.status().read(|state| state.exits.all())[&KEYS[0]].outcome, Some(Outcome::Dropped));

        store.want_again(&KEYS[0], Epoch(0));
        chain.offer_stored_exits().await;
        assert_eq!(*offers.borrow(), 1);
    }
}

#[tokio::test]
async fn the_stored_exit_of_a_removed_validator_is_kept_but_never_offered() {
    let place = tempfile::tempdir().expect("a directory");
    let store = ExitStore::complete(&store::DataDirectory::at(place.path()));
    store.write(&KEYS[0], EXIT).expect("written");

    let (chain, offers) = started(&store, "active_ongoing", 200).await;
    changed(chain, |config| _ = config.fee_recipients.remove(&KEYS[0])).offer_stored_exits().await;
    assert_eq!((*offers.borrow(), store.load()), (0, vec![EXIT]));
}
