//! Tests that a single transient fault of a remote signer loses no signature, for each kind of message and fault.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use custody::{Message, Signer};
use duty::Signed;
use eth::containers::minimal::{fulu, gloas};
use eth::{
    CommitteeIndex, ContributionAndProof, Epoch, Fork, Preset, Proposal, Root, SignatureBytes, Slot,
    SubcommitteeIndex, SyncCommitteeContribution, ValidatorIndex,
};
use futures::future::join_all;
use serde_json::json;
use signer::{RemoteSigner, Signers};

use crate::remote::{TIMEOUT, config, lock, reveals, share, spec};
use crate::remote_requests::{aggregate, data, order};
use crate::remote_server::{Received, Reply, Server, response};
use crate::setting::key;

const SIGNATURE: SignatureBytes = SignatureBytes([9; 96]);

/// The injected faults, which are the test table's columns. There is no fault for a stale response, because a signature does not depend on
/// the head.
#[derive(Clone, Copy, Debug)]
enum TransientFault {
    NoResponse,
    /// The response starts, but does not finish before the deadline.
    Late,
    Refused,
    UnknownKey,
    CutOff,
    Empty,
}

impl TransientFault {
    const ALL: [TransientFault; 6] = [
        TransientFault::UnknownKey,
        TransientFault::NoResponse,
        TransientFault::Late,
        TransientFault::Refused,
        TransientFault::CutOff,
        TransientFault::Empty,
    ];

    fn reply(self) -> Reply {
        match self {
            TransientFault::NoResponse => Reply::Silence,
            TransientFault::Late => {
                Reply::Response("HTTP/1.1 200 OK\r\ncontent-length: 194\r\n\r\n0x".to_owned())
            }
            TransientFault::Refused => response(503, "busy"),
            TransientFault::UnknownKey => response(404, "no such key"),
            TransientFault::CutOff => Reply::Close,
            TransientFault::Empty => response(200, ""),
        }
    }
}

const ROWS: usize = 15;

/// A message's row. A new kind of message does not compile without one, and then needs a sample in [`messages`].
fn row(message: &Message) -> usize {
    match message {
        Message::Duty(Signed::Attestation { .. }) => 0,
        Message::Duty(Signed::Block(_) | Signed::BlockRoot { .. }) => 1,
        Message::Duty(Signed::Randao { .. }) => 2,
        Message::Duty(Signed::CommitteeSelection { .. }) => 3,
        Message::Duty(Signed::Aggregate(_)) => 4,
        Message::Duty(Signed::SyncMessage { .. }) => 5,
        Message::Duty(Signed::SyncSelection { .. }) => 6,
        Message::Duty(Signed::Contribution(_)) => 7,
        Message::Payload(_) | Message::Duty(Signed::Payload { .. }) => 8,
        Message::Duty(Signed::PayloadAttestation { .. }) => 9,
        Message::Duty(Signed::ProposerPreferences(_)) => 10,
        Message::Duty(Signed::BuilderRequest(_)) => 11,
        Message::Duty(Signed::Exit(_)) => 12,
        Message::Registration(_) => 13,
        Message::Deposit(..) => ROWS - 1,
    }
}

fn messages() -> [Message; ROWS] {
    let slot = Slot(17);
    let validator = ValidatorIndex(7);
    let mut block = fulu::BlockContents::default();
    block.block.slot = slot;
    let block = Proposal::new(Fork::Fulu, &block).expect("Fulu is built in");
    let with_payload =
        Proposal::new(Fork::Gloas, &gloas::BlockContents::default()).expect("Gloas is built in");
    let contribution = SyncCommitteeContribution::new(
        Preset::Minimal,
        slot,
        Root::ZERO,
        SubcommitteeIndex(0),
        &[0],
        SIGNATURE,
    );
    let contribution = ContributionAndProof::new(validator, contribution.expect("a place"), SIGNATURE);
    [
        Signed::Attestation { data: data(), validator: None, committee: CommitteeIndex(1) }.into(),
        Signed::Block(Arc::new(block)).into(),
        Signed::Randao { epoch: Epoch(2) }.into(),
        Signed::CommitteeSelection { slot, validator }.into(),
        Signed::Aggregate(Arc::new(aggregate())).into(),
        Signed::SyncMessage { slot, block: Root::ZERO, validator }.into(),
        Signed::SyncSelection { data: Default::default(), validator }.into(),
        Signed::Contribution(Arc::new(contribution)).into(),
        with_payload.own_payload().expect("a full block").into(),
        Signed::PayloadAttestation { data: Default::default(), validator }.into(),
        Signed::ProposerPreferences(Default::default()).into(),
        Signed::BuilderRequest(Default::default()).into(),
        Signed::Exit(Default::default()).into(),
        Message::Registration(eth::ValidatorRegistration { pubkey: key(1).0, ..Default::default() }),
        Message::Deposit(
            eth::DepositMessage { pubkey: key(1).0, ..Default::default() },
            eth::Version([0; 4]),
        ),
    ]
}

async fn only_signer(sign: impl Fn(&Received) -> Reply + Send + Sync + 'static) -> (Server, Signers) {
    let shares = json!(Vec::from_iter((1..=8).map(share))).to_string();
    let server = Server::start(move |request| {
        if request.head.contains("publicKeys") { response(200, &shares) } else { sign(request) }
    });
    let server = server.await;
    let signer = RemoteSigner::new(config(&server.url), &lock(8), spec()).expect("a sound address");
    signer.refresh().await.expect("the keys are listed");
    (server, Signers::new(vec![Arc::new(signer)]))
}

/// Returns true if the message is signed even though its first request hits the fault.
async fn is_signed_despite(message: Message, fault: TransientFault) -> bool {
    let has_failed = AtomicBool::new(false);
    let fails_once = move |_: &Received| {
        if has_failed.swap(true, Ordering::Relaxed) {
            response(200, &SIGNATURE.to_string())
        } else {
            fault.reply()
        }
    };
    let (server, signers) = only_signer(fails_once).await;
    let results = signers.sign(order(message)).await;
    let bodies: BTreeSet<String> =
        server.received().into_iter().skip(1).map(|request| request.body).collect();
    assert_eq!(bodies.len(), 1, "only the very same message is repeated: {bodies:?}");
    results == [Ok(SIGNATURE)]
}

#[tokio::test]
async fn no_single_transient_fault_costs_a_signature() {
    assert!(messages().iter().map(row).eq(0..ROWS));
    let cells =
        messages().into_iter().flat_map(|message| TransientFault::ALL.map(|fault| (message.clone(), fault)));
    let outcomes =
        cells.map(async |(message, fault)| (row(&message), fault, is_signed_despite(message, fault).await));
    let mut failed = join_all(outcomes).await;
    failed.retain(|(_, _, is_signed)| !is_signed);
    assert!(failed.is_empty(), "{} cells fail: {failed:?}", failed.len());
}

#[tokio::test]
async fn a_firewall_that_has_forgotten_all_kept_connections_costs_no_signature() {
    let only_on_new_connections = |request: &Received| {
        if request.before == 0 { response(200, &SIGNATURE.to_string()) } else { Reply::Silence }
    };
    let (_server, signers) = only_signer(only_on_new_connections).await;
    assert_eq!(signers.sign(reveals(8, TIMEOUT)).await, vec![Ok(SIGNATURE); 8]);
    assert_eq!(signers.sign(reveals(1, TIMEOUT)).await, [Ok(SIGNATURE)]);
}

#[tokio::test]
async fn only_two_lists_in_a_row_take_a_key_share_away_but_a_whole_key_does_at_once() {
    let lists = [
        json!([share(1)]),
        json!([]),
        json!([share(1)]),
        json!([]),
        json!([]),
        json!([share(1)]),
        json!([key(1)]),
    ];
    let lists = std::sync::Mutex::new(lists.into_iter());
    let server = Server::start(move |_| {
        response(200, &lists.lock().expect("no panic").next().expect("a list").to_string())
    })
    .await;
    let signer = RemoteSigner::new(config(&server.url), &lock(1), spec()).expect("a sound address");

    for expected in [1, 1, 1, 1, 0, 1, 0] {
        let _ = signer.refresh().await;
        assert_eq!(signer.validators().len(), expected);
    }
}
