//! Operators join a new cluster with invitations, in one process. `phalanx up` does it with programs.

mod ending;

use std::collections::BTreeMap;
use std::net::{SocketAddr, TcpListener};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use cluster::{Definition, Network};
use eth::{Address, Root};
use qbft::PeerIndex;
use setup::Error;
use setup::joining::{
    AgreedDefinition, ClusterParams, Connection, Creator, Invitation, Invitee, Operator, Progress,
};
use tempfile::TempDir;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

/// No step takes longer, even on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(60);

fn params() -> ClusterParams {
    let network = Network::from_name("hoodi").expect("a known network");
    ClusterParams {
        name: "test".to_owned(),
        id: Root([1; 32]),
        created: 1_800_000_000,
        network: (&network).into(),
        nodes: 3,
        threshold: 2,
        validators: 1,
        deposit_amounts: Vec::new(),
        compounding: false,
        gas_limit: 60_000_000,
        withdrawal_addresses: vec![Address([2; 20])],
        fee_recipient_addresses: vec![Address([3; 20])],
    }
}

/// The node binds its port later. The system would give an ephemeral one to another test's connection meanwhile, so these are below
/// that range, and none is given twice.
fn connection() -> Connection {
    static GIVEN: AtomicU32 = AtomicU32::new(0);
    let next = || {
        let offset = std::process::id().wrapping_mul(97).wrapping_add(GIVEN.fetch_add(1, Ordering::Relaxed));
        SocketAddr::from(([127, 0, 0, 1], 12_000 + (offset % 8_000) as u16))
    };
    let socket = std::iter::repeat_with(next).take(8_000).find(|socket| TcpListener::bind(socket).is_ok());
    Connection { listen: vec![socket.expect("a free port")], ..Connection::default() }
}

/// A scripted operator with a predetermined decision. It forwards everything that it is shown to the test.
struct Script {
    accepts: Option<bool>,
    open: Vec<oneshot::Sender<bool>>,
    progress: mpsc::UnboundedSender<Progress>,
    requested: mpsc::UnboundedSender<Definition>,
}

impl Operator for Script {
    fn show(&mut self, progress: Progress) {
        // The test may have seen enough.
        let _ = self.progress.send(progress);
    }

    fn objection(&self, _: &Network) -> Option<String> {
        None
    }

    fn confirm(&mut self, definition: &Definition, _: Vec<String>) -> oneshot::Receiver<bool> {
        let (decision, receiver) = oneshot::channel();
        let _ = self.requested.send(definition.clone());
        match self.accepts {
            Some(accepts) => decision.send(accepts).expect("the node waits for it"),
            None => self.open.push(decision),
        }
        receiver
    }
}

type Joining = JoinHandle<Result<AgreedDefinition, Error>>;

struct Running {
    ended: Joining,
    progress: mpsc::UnboundedReceiver<Progress>,
    requested: mpsc::UnboundedReceiver<Definition>,
    stop: CancellationToken,
}

impl Running {
    fn script(accepts: Option<bool>) -> (Script, impl FnOnce(Joining, CancellationToken) -> Running) {
        let ((progress, reported_to), (requested, requested_of)) =
            (mpsc::unbounded_channel(), mpsc::unbounded_channel());
        let running =
            move |ended, stop| Running { ended, progress: reported_to, requested: requested_of, stop };
        (Script { accepts, open: Vec::new(), progress, requested }, running)
    }

    fn creator(creator: Creator, accepts: Option<bool>) -> Running {
        Running::creator_at(connection(), creator, accepts)
    }

    fn creator_at(connection: Connection, mut creator: Creator, accepts: Option<bool>) -> Running {
        let ((mut script, running), stop) = (Running::script(accepts), CancellationToken::new());
        let stopped = stop.clone();
        running(tokio::spawn(async move { creator.agree(&connection, &mut script, stopped).await }), stop)
    }

    fn invitee(mut invitee: Invitee, accepts: Option<bool>) -> Running {
        let ((mut script, running), stop) = (Running::script(accepts), CancellationToken::new());
        let stopped = stop.clone();
        running(tokio::spawn(async move { invitee.agree(&connection(), &mut script, stopped).await }), stop)
    }

    async fn invitations(&mut self) -> BTreeMap<PeerIndex, Invitation> {
        loop {
            match tokio::time::timeout(TIMEOUT, self.progress.recv())
                .await
                .expect("in time")
                .expect("it runs")
            {
                Progress::Invitations(invitations) => return invitations,
                _ => continue,
            }
        }
    }

    async fn has_joined(&mut self) {
        self.reports(|progress| matches!(progress, Progress::Missing(_))).await;
    }

    async fn reports(&mut self, is_awaited: impl Fn(&Progress) -> bool) {
        while !is_awaited(
            &tokio::time::timeout(TIMEOUT, self.progress.recv()).await.expect("in time").expect("it runs"),
        ) {}
    }

    async fn requested(&mut self) -> Definition {
        tokio::time::timeout(TIMEOUT, self.requested.recv()).await.expect("in time").expect("it runs")
    }

    async fn end(self) -> Result<AgreedDefinition, Error> {
        tokio::time::timeout(TIMEOUT, self.ended).await.expect("in time").expect("no panic")
    }

    async fn refused(self, parts: &[&str]) {
        let why = self.end().await.expect_err("it is refused").to_string();
        assert!(parts.iter().all(|part| why.contains(part)), "{why}");
    }
}

fn begin(place: &TempDir, valid_for: Duration) -> Creator {
    let name = format!("first-{}", valid_for.as_secs());
    Creator::create(&place.path().join(name), params(), valid_for).expect("the terms are sound")
}

fn invited(place: &TempDir, name: &str, invitation: &Invitation) -> Invitee {
    // As it comes by mail.
    let invitation = invitation.to_string().parse().expect("it reads back");
    Invitee::create(&place.path().join(name), invitation).expect("written")
}

const DAY: Duration = Duration::from_secs(24 * 3600);

/// Also when all are stopped before they have confirmed.
#[tokio::test(flavor = "multi_thread")]
async fn all_operators_are_prompted_with_the_same_definition() {
    let place = tempfile::tempdir().expect("a directory");
    let mut creator = Running::creator(begin(&place, DAY), None);
    let invitations = creator.invitations().await;
    let names = ["one", "two"];
    let others = names.iter().zip(invitations.values());
    let mut others: Vec<Running> =
        others.map(|(name, invitation)| Running::invitee(invited(&place, name, invitation), None)).collect();
    let definition = creator.requested().await;
    assert_eq!(definition.operators.len(), 3);
    for other in &mut others {
        assert_eq!(other.requested().await.definition_hash, definition.definition_hash);
    }
    for running in others.into_iter().chain([creator]) {
        running.stop.cancel();
        running.refused(&["run the same command again"]).await;
    }
    for name in names {
        let invitee = Invitee::load(&place.path().join(name)).expect("readable").expect("saved");
        let mut other = Running::invitee(invitee, Some(true));
        // No other node is running, so this progress can only come from the saved state.
        assert!(other.progress.recv().await.is_some());
        other.stop.cancel();
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes over five seconds"]
async fn a_second_node_with_an_invitation_ends_the_set_up_for_all() {
    let place = tempfile::tempdir().expect("a directory");
    let mut creator = Running::creator(begin(&place, DAY), None);
    let invitation = creator.invitations().await.into_values().next().expect("there are two");
    let mut one = Running::invitee(invited(&place, "one", &invitation), None);
    one.has_joined().await;
    let thief = Running::invitee(invited(&place, "thief", &invitation), None);
    let why = ["two nodes used the invitation for operator 1"];
    tokio::join!(creator.refused(&why), one.refused(&why), thief.refused(&why));
    // It stays so.
    let creator = Creator::load(&place.path().join("first-86400")).expect("readable").expect("saved");
    assert!(creator.stopped().is_some());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes over five seconds"]
async fn an_expired_invitation_is_refused() {
    let place = tempfile::tempdir().expect("a directory");
    let mut creator = Running::creator(begin(&place, Duration::ZERO), None);
    let invitation = creator.invitations().await.into_values().next().expect("there are two");
    Running::invitee(invited(&place, "late", &invitation), None).refused(&["expired at 20"]).await;
    creator
        .refused(&["operators 1 and 2 did not join before the invitations expired at 20", "same command"])
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn params_that_differ_at_one_operator_end_the_set_up_for_all() {
    let place = tempfile::tempdir().expect("a directory");
    let mut creator = Running::creator(begin(&place, DAY), None);
    let mut invitations: Vec<Invitation> = creator.invitations().await.into_values().collect();
    let mut one = Running::invitee(invited(&place, "one", &invitations[0]), None);
    one.has_joined().await;
    invitations[1].params_hash = Root([9; 32]);
    let two = Running::invitee(invited(&place, "two", &invitations[1]), None);
    let why = ["operator 2 sees a different cluster configuration or node list"];
    tokio::join!(
        creator.refused(&why),
        one.refused(&why),
        two.refused(&["a different cluster configuration than the invitation"])
    );
}

/// The node's saved state is changed, so that it remembers something else than the first node says.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes over five seconds"]
async fn nodes_that_differ_at_one_operator_end_the_set_up_for_all() {
    for (swapped, how) in [
        (None, "a different number of nodes"),
        (Some((0, 1)), "different nodes than before"),
        (Some((1, 2)), "a different node in your place"),
    ] {
        let place = tempfile::tempdir().expect("a directory");
        let mut creator = Running::creator(begin(&place, DAY), None);
        let invitations: Vec<Invitation> = creator.invitations().await.into_values().collect();
        let one = Running::invitee(invited(&place, "one", &invitations[0]), None);
        let mut two = Running::invitee(invited(&place, "two", &invitations[1]), None);
        two.requested().await;
        two.stop.cancel();
        two.refused(&[]).await;
        let file = place.path().join("two/invited.json");
        let mut saved: serde_json::Value =
            serde_json::from_slice(&std::fs::read(&file).expect("saved")).expect("JSON");
        match swapped {
            Some((a, b)) => saved["members"].as_array_mut().expect("all have joined").swap(a, b),
            None => (saved["members"], saved["terms"]["nodes"]) = (serde_json::Value::Null, 4.into()),
        }
        std::fs::write(&file, saved.to_string()).expect("written");
        let two = Invitee::load(&place.path().join("two")).expect("readable").expect("saved");
        let (why, how) = (["operator 2 sees a different cluster configuration or node list"], [how]);
        tokio::join!(creator.refused(&why), one.refused(&why), Running::invitee(two, None).refused(&how));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn after_confirming_an_invitation_can_only_bring_new_addresses() {
    let place = tempfile::tempdir().expect("a directory");
    let mut creator = Running::creator(begin(&place, DAY), None);
    let mut invitations: Vec<Invitation> = creator.invitations().await.into_values().collect();
    let mut two = Running::invitee(invited(&place, "two", &invitations[1]), None);
    two.has_joined().await;
    Running::invitee(invited(&place, "one", &invitations[0]), Some(true)).end().await.expect("it confirms");
    let mut one = Invitee::load(&place.path().join("one")).expect("readable").expect("saved");
    let rejection = one.replace_invitation(invitations[1].clone()).expect_err("another seat");
    assert!(rejection.to_string().contains("you already confirmed"), "{rejection}");
    let moved = connection().listen[0].to_string();
    invitations[0].addresses = vec![moved.clone()];
    one.replace_invitation(invitations[0].clone()).expect("the same seat");
    let agreement = Running::invitee(one, None).end().await.expect("it is not asked again");
    assert!(agreement.peers.iter().any(|peer| peer.address == moved));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_who_declines_ends_the_set_up_for_all() {
    let place = tempfile::tempdir().expect("a directory");
    let mut creator = Running::creator(begin(&place, DAY), None);
    let invitations: Vec<Invitation> = creator.invitations().await.into_values().collect();
    let one = Running::invitee(invited(&place, "one", &invitations[0]), None);
    let two = Running::invitee(invited(&place, "two", &invitations[1]), Some(false));
    let why = ["operator 2 declined"];
    tokio::join!(creator.refused(&why), one.refused(&why), two.refused(&["you declined"]));
}
