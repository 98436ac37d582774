//! The client of remote signers against the development network's signer.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bls::{PublicKey, SecretKey, Signature};
use cluster::{GroupKey, ShareKey};
use custody::{
    Consent, LedgerStore, Message, OrderedMessage, Owner, Signer, SignerError, SigningOrder, SigningPermit,
    SqliteStore,
};
use devnet::{SignerFaults, SigningServer, Tally};
use duty::Signed;
use eth::containers::minimal::fulu::BlockContents;
use eth::{
    AggregateAndProof, Attestation, AttestationData, CommitteeIndex, ContributionAndProof, Epoch, Fork,
    Genesis, Preset, Proposal, PublicKeyBytes, Root, SignatureBytes, Slot, Spec, SubcommitteeIndex,
    SyncAggregatorSelectionData, SyncCommitteeContribution, ValidatorIndex, ValidatorRegistration, Version,
    VoluntaryExit,
};
use mockchain::interop_key;
use rcgen::{BasicConstraints, Certificate, CertificateParams, IsCa, KeyPair};
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::PrivateKeyDer;
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig};
use serde_json::{Value, json};
use signer::{RemoteSigner, RemoteSignerConfig};
use slashing::{DutyId, Item, Ledger, Request, Signable};
use tokio::net::TcpListener;

const NETWORK: Root = Root([7; 32]);
const PROOF: SignatureBytes = SignatureBytes([3; 96]);

struct Lock {
    validators: Vec<(GroupKey, ShareKey)>,
    shares: Vec<SecretKey>,
}

fn public(secret: &SecretKey) -> PublicKeyBytes {
    PublicKeyBytes(secret.public_key().to_bytes())
}

impl Lock {
    fn of(validators: u64) -> Lock {
        let shares: Vec<SecretKey> = (0..validators).map(|index| interop_key(1000 + index)).collect();
        let pair = |(index, share)| (GroupKey(public(&interop_key(index))), ShareKey(public(share)));
        Lock { validators: (0..).zip(&shares).map(pair).collect(), shares }
    }

    async fn serve(&self) -> SigningServer {
        self.serve_with(None).await
    }

    async fn serve_with(&self, tls: Option<ServerConfig>) -> SigningServer {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        SigningServer::start(listener, tls, self.shares.clone(), spec()).expect("an address")
    }

    fn client(&self, server: &SigningServer) -> RemoteSigner {
        let config =
            RemoteSignerConfig { url: server.url(), certificate_authority: None, client_certificate: None };
        RemoteSigner::new(config, &self.validators, spec()).expect("an address")
    }
}

fn spec() -> Spec {
    let genesis_fork_version = Version([0, 0, 0, 1]);
    let genesis = Genesis { genesis_time: 0, genesis_validators_root: NETWORK, genesis_fork_version };
    Spec::local(Preset::Minimal, genesis, 12_000, Fork::Fulu)
}

fn data(target: u64) -> AttestationData {
    let mut data = AttestationData { slot: Slot(target * 8), ..AttestationData::default() };
    data.target.epoch = Epoch(target);
    data
}

fn vote(target: u64) -> Message {
    Message::Duty(Signed::Attestation { data: data(target), validator: None, committee: CommitteeIndex(0) })
}

fn permit(validators: &[(GroupKey, ShareKey)], what: Signable, signing_root: Root) -> SigningPermit {
    let (place, keys) = (tempfile::tempdir().expect("a directory"), validators.iter().map(|(key, _)| *key));
    let owner = Owner { genesis_validators_root: NETWORK, lock_hash: Root::ZERO, validators: keys.collect() };
    let file = SqliteStore::create(&place.path().join("ledger"), &owner).expect("a new ledger");
    let mut ledger = Ledger::open(file).expect("it loads");
    let slot = match what {
        Signable::Block { slot } => slot,
        Signable::Attestation { .. } => Slot(0),
    };
    let items = validators.iter().map(|(key, _)| Item { key: *key, what, signing_root }).collect();
    let request = Request { duty: DutyId { slot, kind: what.kind() }, items };
    assert_eq!(ledger.permit(request.clone()).expect("the disk works").refused(), []);
    SqliteStore::permit_to_sign(&mut ledger, request).expect("it is open")
}

fn order(lock: &Lock, message: &Message, timeout: Duration) -> SigningOrder {
    let (spec, until) = (spec(), Instant::now() + timeout);
    let wanted = lock.validators.iter().map(|(key, _)| (*key, message.clone()));
    let what = match message {
        Message::Duty(Signed::Attestation { data, .. }) => {
            Signable::Attestation { source: data.source.epoch, target: data.target.epoch }
        }
        Message::Duty(Signed::Block(proposal)) => Signable::Block { slot: proposal.slot() },
        Message::Duty(Signed::Exit(exit)) => {
            let exits: Vec<_> = wanted.map(|(key, _)| (key, *exit)).collect();
            return SigningOrder::exits(&Consent::given_by_operator(&exits), &spec, until);
        }
        Message::Registration(registration) => {
            let each: Vec<_> =
                wanted.map(|(key, _)| ValidatorRegistration { pubkey: key.0, ..*registration }).collect();
            return SigningOrder::registrations(
                &Consent::given_by_operator(&each),
                spec.genesis.genesis_fork_version,
                until,
            );
        }
        _ => return SigningOrder::unslashable(wanted, &spec, until).expect("harmless"),
    };
    let permit = permit(&lock.validators, what, message.signing_root(&spec));
    // The disk has taken its time.
    SigningOrder::permitted(permit, OrderedMessage::all(wanted, &spec), Instant::now() + timeout)
}

async fn sign(
    lock: &Lock,
    server: &SigningServer,
    message: &Message,
) -> Vec<Result<SignatureBytes, SignerError>> {
    lock.client(server).sign(order(lock, message, Duration::from_secs(60))).await
}

fn is_by(signature: &SignatureBytes, share: &ShareKey, root: Root) -> bool {
    let key = PublicKey::from_bytes(share.0.as_bytes()).expect("a public key");
    Signature::from_bytes(&signature.0).is_ok_and(|signature| signature.verify(root.as_bytes(), &key))
}

/// One of every type, with the type's name in the API.
fn messages() -> Vec<(&'static str, Message)> {
    let (slot, validator, subcommittee_index) = (Slot(17), ValidatorIndex(7), SubcommitteeIndex(2));
    let mut contents = BlockContents::default();
    contents.block.slot = slot;
    let proposal = Proposal::new(Fork::Fulu, &contents).expect("Fulu is built in");
    let votes = Attestation::of_committee(Preset::Minimal, CommitteeIndex(1), &[true, false], data(2), PROOF);
    let aggregate = AggregateAndProof::new(validator, votes.expect("a committee"), PROOF);
    let contribution =
        SyncCommitteeContribution::new(Preset::Minimal, slot, Root([4; 32]), subcommittee_index, &[1], PROOF);
    let contribution = ContributionAndProof::new(validator, contribution.expect("a place"), PROOF);
    let selection = SyncAggregatorSelectionData { slot, subcommittee_index };
    let exit = VoluntaryExit { epoch: Epoch(2), validator_index: validator };
    let registration = ValidatorRegistration { gas_limit: 60_000_000, ..Default::default() };
    vec![
        ("ATTESTATION", vote(2)),
        ("BLOCK_V2", Signed::Block(Arc::new(proposal)).into()),
        ("RANDAO_REVEAL", Signed::Randao { epoch: Epoch(2) }.into()),
        ("AGGREGATION_SLOT", Signed::CommitteeSelection { slot, validator }.into()),
        ("AGGREGATE_AND_PROOF_V2", Signed::Aggregate(Arc::new(aggregate)).into()),
        ("SYNC_COMMITTEE_MESSAGE", Signed::SyncMessage { slot, block: Root([4; 32]), validator }.into()),
        ("SYNC_COMMITTEE_SELECTION_PROOF", Signed::SyncSelection { data: selection, validator }.into()),
        ("SYNC_COMMITTEE_CONTRIBUTION_AND_PROOF", Signed::Contribution(Arc::new(contribution)).into()),
        ("VOLUNTARY_EXIT", Signed::Exit(exit).into()),
        ("VALIDATOR_REGISTRATION", Message::Registration(registration)),
    ]
}

#[tokio::test]
async fn every_type_is_signed_with_the_shares() {
    let lock = Lock::of(2);
    let server = lock.serve().await;
    let keys = lock.client(&server).refresh().await.expect("a list of keys");
    assert_eq!((keys.found.len(), keys.missing.len()), (2, 0));
    for (kind, message) in messages() {
        let order = order(&lock, &message, Duration::from_secs(60));
        let roots: Vec<Root> = order.messages().iter().map(OrderedMessage::signing_root).collect();
        let signed = lock.client(&server).sign(order).await;
        for ((signature, root), (_, share)) in signed.iter().zip(roots).zip(&lock.validators) {
            assert!(is_by(signature.as_ref().expect(kind), share, root), "{kind}");
        }
        assert_eq!(server.tallies()[kind], Tally { signed: 2, refused: 0 }, "{kind}");
    }
    assert_eq!(server.tallies().len(), messages().len());
}

/// An authority's certificate with its key, and another that it signed for a name.
fn certificates(name: &str) -> (Certificate, Certificate, KeyPair) {
    let (authority_key, key) = (KeyPair::generate().expect("a key"), KeyPair::generate().expect("a key"));
    let mut params = CertificateParams::new(Vec::new()).expect("no names");
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let authority = params.self_signed(&authority_key).expect("a certificate");
    let issuer = rcgen::Issuer::new(params, authority_key);

    let params = CertificateParams::new(vec![name.to_owned()]).expect("a name");
    let certificate = params.signed_by(&key, &issuer).expect("a certificate");
    (authority, certificate, key)
}

#[tokio::test]
async fn both_sides_show_their_certificates() {
    let (servers, certificate, key) = certificates("127.0.0.1");
    let (clients, own, own_key) = certificates("node");
    let mut roots = RootCertStore::empty();
    roots.add(clients.der().clone()).expect("an authority");
    let provider = Arc::new(aws_lc_rs::default_provider());
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider.clone()).build();
    let tls = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .expect("the default versions")
        .with_client_cert_verifier(verifier.expect("an authority"))
        .with_single_cert(
            vec![certificate.der().clone()],
            PrivateKeyDer::try_from(key.serialize_der()).expect("a key"),
        );
    let lock = Lock::of(2);
    let server = lock.serve_with(Some(tls.expect("a certificate"))).await;

    let files = tempfile::tempdir().expect("a directory");
    let write = |name, content: String| {
        let path = files.path().join(name);
        std::fs::write(&path, content).expect("a file");
        path
    };
    let config = RemoteSignerConfig {
        url: server.url(),
        certificate_authority: Some(write("authority.pem", servers.pem())),
        client_certificate: Some((write("node.pem", own.pem()), write("node.key", own_key.serialize_pem()))),
    };
    let client = RemoteSigner::new(config.clone(), &lock.validators, spec()).expect("sound files");
    assert_eq!(client.refresh().await.expect("accepted").found.len(), 2);
    let signatures = client.sign(order(&lock, &vote(2), Duration::from_secs(60))).await;
    assert!(signatures.iter().all(Result::is_ok), "{signatures:?}");

    let config = RemoteSignerConfig { client_certificate: None, ..config };
    let stranger = RemoteSigner::new(config, &lock.validators, spec()).expect("sound files");
    let refused = stranger.refresh().await.expect_err("no certificate");
    assert!(matches!(refused, SignerError::Certificate { .. }), "{refused}");
}

#[tokio::test]
async fn the_signers_own_slashing_protection_refuses_a_second_vote() {
    let lock = Lock::of(1);
    let server = lock.serve().await;
    let mut other = data(2);
    other.beacon_block_root = Root([1; 32]);
    let other =
        Message::Duty(Signed::Attestation { data: other, validator: None, committee: CommitteeIndex(0) });
    for _ in 0..2 {
        assert!(sign(&lock, &server, &vote(2)).await[0].is_ok(), "the same vote may be signed again");
    }
    let refused = sign(&lock, &server, &other).await.remove(0).expect_err("a double vote");
    assert!(
        matches!(&refused, SignerError::SlashingProtection { message, .. } if message.contains("double vote")),
        "{refused}"
    );
    assert_eq!(server.tallies()["ATTESTATION"], Tally { signed: 2, refused: 1 });
}

#[tokio::test]
async fn a_signer_does_wrong_what_it_is_configured_to() {
    let lock = Lock::of(1);
    let server = lock.serve().await;
    let reveal = Message::Duty(Signed::Randao { epoch: Epoch(2) });
    let (key, share) = lock.validators[0];

    server.set_faults(SignerFaults { wrong_signatures: true, ..SignerFaults::default() });
    let signature = sign(&lock, &server, &reveal).await.remove(0).expect("a signature");
    assert!(!is_by(&signature, &share, reveal.signing_root(&spec())));

    server.set_faults(SignerFaults { no_keys: true, ..SignerFaults::default() });
    let client = lock.client(&server);
    let signer = server.url().as_str().trim_end_matches('/').to_owned();
    assert_eq!(client.refresh().await.expect("an empty list").missing, [key].into());
    assert_eq!(
        sign(&lock, &server, &reveal).await,
        [Err(SignerError::UnknownKey { signer: signer.clone(), key })]
    );

    server.set_faults(SignerFaults { delay: Duration::from_secs(3600), ..SignerFaults::default() });
    let late = client.sign(order(&lock, &reveal, Duration::from_millis(200))).await;
    assert_eq!(late, [Err(SignerError::TimedOut { signer })]);

    server.set_faults(SignerFaults { only_older_types: true, ..SignerFaults::default() });
    let (_, aggregate) = messages().swap_remove(4);
    let signature = sign(&lock, &server, &aggregate).await.remove(0).expect("a signature");
    assert!(is_by(&signature, &share, aggregate.signing_root(&spec())));
    assert_eq!(server.tallies()["AGGREGATE_AND_PROOF"].signed, 1);
}

/// Posts a signing request for the first key share, and returns the response's status and body.
async fn post(lock: &Lock, server: &SigningServer, accept: &str, body: &Value) -> (u16, String) {
    let url = format!("{}api/v1/eth2/sign/{}", server.url(), lock.validators[0].1);
    let _ = aws_lc_rs::default_provider().install_default();
    let http = reqwest::Client::builder().no_proxy().build().expect("a client without options");
    let request = http.post(url).header("accept", accept).json(body);
    let response = request.send().await.expect("an answer");
    (response.status().as_u16(), response.text().await.expect("text"))
}

fn sound() -> Value {
    let fork = json!({ "previous_version": "0x05000001", "current_version": "0x06000001", "epoch": "0" });
    json!({
        "type": "RANDAO_REVEAL",
        "fork_info": { "fork": fork, "genesis_validators_root": NETWORK },
        "randao_reveal": { "epoch": "2" },
    })
}

#[tokio::test]
async fn a_request_that_does_not_follow_the_definition_is_refused_with_the_reason() {
    let lock = Lock::of(1);
    let server = lock.serve().await;
    let root = Message::Duty(Signed::Randao { epoch: Epoch(2) }).signing_root(&spec());
    for name in ["signingRoot", "signing_root"] {
        let mut request = sound();
        request[name] = json!(root);
        assert_eq!(post(&lock, &server, "application/json", &request).await.0, 200, "{name}");
    }
    let (status, text) = post(&lock, &server, "text/plain", &sound()).await;
    assert!(
        status == 200 && is_by(&text.parse().expect("a signature"), &lock.validators[0].1, root),
        "{text}"
    );

    let cases = [
        ("/type", json!("PTC_VOTE"), "unknown type \"PTC_VOTE\""),
        ("/randao_reveal", json!({}), "missing field `epoch`"),
        ("/fork_info", Value::Null, "missing field `fork_info`"),
        ("/fork_info/fork/current_version", json!("0x05000001"), "does not follow from the data"),
        ("/fork_info/genesis_validators_root", json!(Root::ZERO), "another network"),
        ("/randao_reveal/epoch", json!("3"), "does not follow from the data"),
    ];
    for (field, value, part) in cases {
        let mut request = sound();
        request["signingRoot"] = json!(root);
        *request.pointer_mut(field).expect("a field") = value;
        let (status, text) = post(&lock, &server, "application/json", &request).await;
        assert!(status == 400 && text.contains(part), "{field}: {status} {text}");
    }
    assert_eq!(server.tallies()["RANDAO_REVEAL"], Tally { signed: 3, refused: 5 });
    assert_eq!(server.tallies()["UNKNOWN"], Tally { signed: 0, refused: 1 });
}

#[tokio::test]
async fn a_block_of_another_fork_is_refused() {
    let lock = Lock::of(1);
    let server = lock.serve().await;
    let header = eth::BeaconBlockHeader::default();
    let mut request = sound();
    request["type"] = json!("BLOCK_V2");
    request["beacon_block"] = json!({ "version": "ELECTRA", "block_header": header });
    let (status, text) = post(&lock, &server, "application/json", &request).await;
    assert!(status == 400 && text.contains("where FULU is in force"), "{text}");
}

/// Run with `cargo test --release -p devnet --test it -- --ignored --nocapture five_hundred`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "by hand: a measurement"]
#[allow(clippy::print_stdout, reason = "the figure is printed")]
async fn by_hand_five_hundred_votes_of_one_slot() {
    let lock = Lock::of(500);
    let server = lock.serve().await;
    let client = lock.client(&server);
    let mut times = Vec::new();
    for target in 1..=10 {
        let order = order(&lock, &vote(target), Duration::from_secs(60));
        let begin = Instant::now();
        let signatures = client.sign(order).await;
        times.push(begin.elapsed());
        assert!(signatures.len() == 500 && signatures.iter().all(Result::is_ok));
    }
    times.sort();
    println!("500 votes: median {:?}, from {:?} to {:?}", times[5], times[0], times[9]);
}
