//! A "no" reaches every operator, and every wait has an end.

use dkg::Plan;
use setup::ceremony::{self, CharonVersion, Options};

use super::*;

/// Three operators that have joined. Only the first one's node runs.
struct Joined {
    place: TempDir,
    connection: Connection,
    creator: Running,
}

impl Joined {
    async fn new(first_accepts: Option<bool>) -> Joined {
        let (place, connection) = (tempfile::tempdir().expect("a directory"), connection());
        let mut creator = Running::creator_at(connection.clone(), begin(&place, DAY), first_accepts);
        let invitations = creator.invitations().await;
        let others = ["one", "two"].into_iter().zip(invitations.values());
        let mut others: Vec<_> = others
            .map(|(name, invitation)| Running::invitee(invited(&place, name, invitation), None))
            .collect();
        for other in &mut others {
            other.requested().await;
        }
        for other in others {
            other.stop.cancel();
            other.refused(&[]).await;
        }
        Joined { place, connection, creator }
    }
}

fn saved(place: &TempDir, name: &str) -> Invitee {
    Invitee::load(&place.path().join(name)).expect("readable").expect("saved")
}

/// Operator 1 confirms. Returns its ceremony.
async fn confirm(place: &TempDir) -> Options {
    let agreed = Running::invitee(saved(place, "one"), Some(true)).end().await.expect("it confirms");
    Options {
        plan: Plan::new(agreed.definition, agreed.network, saved(place, "one").key().clone())
            .expect("an operator's key"),
        journal_file: place.path().join("one/ceremony-journal.sqlite"),
        output_directory: place.path().join("one/node"),
        protection: custody::Protection::Insecure,
        passphrase: None,
        charon_version: CharonVersion::V1_11,
        nickname: String::new(),
        p2p_tcp_addresses: Vec::new(),
        p2p_external: Vec::new(),
        p2p_relays: Vec::new(),
        p2p_peers: agreed.peers,
        invitations: BTreeMap::new(),
        finished_lock: None,
        ledger: None,
        fee_files: None,
        slots_per_epoch: 32,
        timeout: TIMEOUT,
    }
}

async fn failure_of(options: Options) -> Error {
    ceremony::run(options, &mut drop, CancellationToken::new()).await.expect_err("no keys are made")
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes over five seconds"]
async fn a_no_reaches_an_operator_who_has_confirmed_and_was_away() {
    for first_accepts in [None, Some(true)] {
        let Joined { place, mut creator, .. } = Joined::new(first_accepts).await;
        let options = confirm(&place).await;
        Running::invitee(saved(&place, "two"), Some(false)).refused(&["you declined"]).await;
        creator.reports(|progress| matches!(progress, Progress::Ended(_))).await;
        let failure = failure_of(options.clone()).await;
        assert_eq!(
            ceremony::end_of_set_up(&failure),
            Some("operator 2 declined the cluster configuration"),
            "{failure}"
        );
        assert!(!options.journal_file.exists());
        creator.refused(&["operator 2 declined", "No keys were generated. To start over"]).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes over five seconds"]
async fn a_no_is_kept_until_the_first_operator_is_back() {
    let Joined { place, connection, creator } = Joined::new(None).await;
    creator.stop.cancel();
    creator.refused(&[]).await;
    let mut two = Running::invitee(saved(&place, "two"), Some(false));
    two.reports(|progress| matches!(progress, Progress::Ended(_))).await;
    two.stop.cancel();
    two.refused(&["could not be notified"]).await;

    let creator = Creator::load(&place.path().join("first-86400")).expect("readable").expect("saved");
    let creator = Running::creator_at(connection, creator, None);
    let (one, two) =
        (Running::invitee(saved(&place, "one"), None), Running::invitee(saved(&place, "two"), Some(true)));
    let why = ["operator 2 declined"];
    tokio::join!(creator.refused(&why), one.refused(&why), two.refused(&["you declined"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_ceremony_stops_waiting_and_names_who_is_missing() {
    let Joined { place, creator: _running, .. } = Joined::new(None).await;
    let options = Options { timeout: Duration::from_secs(1), ..confirm(&place).await };
    let why = failure_of(options).await.to_string();
    assert!(
        why.starts_with("timed out after 1 second waiting for operator 0 (")
            && why.contains(", operator 2 ("),
        "{why}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_journal_is_never_given_up_for_another_invitation() {
    let Joined { place, creator: _running, .. } = Joined::new(None).await;
    let journal = confirm(&place).await.journal_file;
    let mut one = saved(&place, "one");
    let mut newer = one.invitation().clone();
    newer.params_hash = Root([9; 32]);
    std::fs::write(&journal, "it may hold keys").expect("written");
    let rejection = one.replace_invitation(newer.clone()).expect_err("it has a journal");
    assert!(rejection.to_string().contains("may hold your key shares"), "{rejection}");
    std::fs::remove_file(journal).expect("it is still there");
    one.replace_invitation(newer).expect("nothing is lost");
    assert!(!saved(&place, "one").has_confirmed());
}
