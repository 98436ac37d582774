//! What commands have signed, by keystores or remote signers.

use std::sync::atomic::AtomicBool;

use bls::{SecretKey, ShareIndex};
use cluster::create::{Options, Secrets, create};
use cluster::{GroupKey, Network, NewCluster};
use custody::{Consent, Error, Passphrase, Protection, write_directory_unless_stopped};
use duty::Signed;
use eth::{
    Address, Container as _, DepositMessage, DomainType, Epoch, PublicKeyBytes, Root, SignatureBytes,
    ValidatorIndex, ValidatorRegistration, VoluntaryExit,
};
use serde_json::{Value, json};
use signer::{ShareSigner, ShareSources};
use tempfile::TempDir;

use crate::remote::{config, spec};
use crate::remote_server::{Server, response};
use crate::setting::fast_directory;

fn cluster() -> (NewCluster, Vec<GroupKey>) {
    let options =
        Options::new(Network::from_name("hoodi").expect("known"), 4, Address([1; 20]), Address([2; 20]));
    let mut randomness = |bytes: &mut [u8]| getrandom::fill(bytes).expect("randomness");
    let cluster = create(&options, Secrets::New(2), &mut randomness).expect("good options");
    let keys = cluster.lock.validators.iter().map(|validator| validator.group_key).collect();
    (cluster, keys)
}

fn public(secret: &SecretKey) -> PublicKeyBytes {
    PublicKeyBytes(secret.public_key().to_bytes())
}

fn keystores(secrets: &[SecretKey]) -> (TempDir, ShareSources) {
    let (place, passphrase) = (fast_directory(), Passphrase::new("one for all".to_owned()));
    write_directory_unless_stopped(
        place.path(),
        secrets,
        Protection::Insecure,
        Some(&passphrase),
        &AtomicBool::new(false),
    )
    .expect("written");
    let keystores = Some(place.path().to_owned());
    (place, ShareSources { keystores, passphrase: Some(passphrase), ..Default::default() })
}

/// A signer that lists some keys, and signs with the secret at the same position.
async fn serve(listed: &[SecretKey], secrets: &[SecretKey]) -> Server {
    let (listed, secrets): (Vec<_>, _) = (listed.iter().map(public).collect(), secrets.to_vec());
    Server::start(move |request| {
        let Some(position) = listed.iter().position(|key| request.head.contains(&key.to_string())) else {
            return response(200, &json!(listed).to_string());
        };
        let body: Value = serde_json::from_str(&request.body).expect("JSON");
        let root: Root = serde_json::from_value(body["signingRoot"].clone()).expect("a root");
        response(200, &SignatureBytes(secrets[position].sign(root.as_bytes()).to_bytes()).to_string())
    })
    .await
}

fn remote(servers: &[&Server]) -> ShareSources {
    ShareSources {
        remote_signers: servers.iter().map(|server| config(&server.url)).collect(),
        ..Default::default()
    }
}

#[tokio::test]
async fn keystores_and_remote_signers_make_the_same_signatures() {
    let (cluster, keys) = cluster();
    let (shares, version) = (&cluster.nodes[2].shares, cluster.lock.definition.fork_version);
    let (honest, wrong) = (serve(shares, shares).await, serve(shares, &cluster.nodes[0].shares).await);
    let exit = VoluntaryExit { epoch: Epoch(300), validator_index: ValidatorIndex(7) };
    let deposit = DepositMessage { pubkey: keys[1].0, amount: 1_000_000_000, ..Default::default() };
    let registration = ValidatorRegistration { pubkey: keys[1].0, ..Default::default() };
    let roots = [
        Signed::Exit(exit).signing_root(&spec()),
        eth::signing_root(deposit.root(), eth::deposit_domain(version)),
        eth::signing_root(
            registration.root(),
            eth::compute_domain(DomainType::ApplicationBuilder, version, Root::ZERO),
        ),
    ];
    let (_place, local) = keystores(shares);
    for sources in [local, remote(&[&honest]), remote(&[&wrong, &honest])] {
        let signer = ShareSigner::open(&sources, &cluster.lock, &keys).await.expect("it has the shares");
        let signed = [
            signer.exits(&Consent::given_by_operator(&[(keys[1], exit)]), &spec()).await,
            signer.deposits(&Consent::given_by_operator(&[deposit])).await,
            signer.registrations(&Consent::given_by_operator(&[registration])).await,
        ];
        assert_eq!(
            signed.map(|one| one.expect("signed")[0].0),
            roots.map(|root| shares[1].sign(root.as_bytes()).to_bytes())
        );
        assert_eq!(signer.index().number(), 3);
    }
    let requested =
        honest.received().into_iter().find(|request| request.body.contains("DEPOSIT")).expect("it was asked");
    let fields = json!({
        "pubkey": keys[1].0,
        "withdrawal_credentials": Root::ZERO,
        "amount": "1000000000",
        "genesis_fork_version": "0x10000910",
    });
    let expected = json!({ "type": "DEPOSIT", "signingRoot": roots[1], "deposit": fields });
    assert_eq!(serde_json::from_str::<Value>(&requested.body).expect("JSON"), expected);

    let signer =
        ShareSigner::open(&remote(&[&wrong]), &cluster.lock, &keys).await.expect("it lists the shares");
    let refused = signer
        .deposits(&Consent::given_by_operator(&[deposit]))
        .await
        .expect_err("by another key")
        .to_string();
    assert!(refused.contains("does not match this node's key share"), "{refused}");
}

#[tokio::test]
async fn a_missing_share_is_refused_before_anything_is_signed_and_a_dead_signer_is_named() {
    let (cluster, keys) = cluster();
    let dead = Server::start(|_| response(503, "starting")).await;
    let (_place, local) = keystores(&cluster.nodes[0].shares[..1]);
    let sources = ShareSources { remote_signers: vec![config(&dead.url)], ..local };
    let refused =
        ShareSigner::open(&sources, &cluster.lock, &keys).await.expect_err("one is missing").to_string();
    assert!(refused.contains(&keys[1].to_string()) && refused.contains("503"), "{refused}");
    let signer = ShareSigner::open(&sources, &cluster.lock, &keys[..1]).await.expect("the keystore suffices");
    assert!(matches!(signer.warnings(), [warning] if warning.contains("503")));
}

#[tokio::test]
async fn of_the_shares_of_several_nodes_only_this_nodes_are_taken() {
    let (cluster, keys) = cluster();
    let both = [cluster.nodes[0].shares.clone(), cluster.nodes[1].shares.clone()].concat();
    let server = serve(&both, &both).await;
    let unknown = remote(&[&server]);
    assert!(matches!(
        ShareSigner::open(&unknown, &cluster.lock, &keys).await,
        Err(Error::SeveralNodes { .. })
    ));
    assert_eq!(ShareSigner::open_each(&unknown, &cluster.lock, &keys).await.expect("both").len(), 2);
    let known = ShareSources { share: ShareIndex::new(2), ..unknown };
    assert_eq!(ShareSigner::open(&known, &cluster.lock, &keys).await.expect("its own").index().number(), 2);
}

#[tokio::test]
async fn secrets_come_from_keystores_and_never_from_a_remote_signer() {
    let (cluster, _) = cluster();
    let shares = &cluster.nodes[1].shares;
    let (_place, local) = keystores(shares);
    let own = ShareIndex::new(2).expect("not zero");
    assert_eq!(
        local.for_change().expect("they are here").shares_of_node(&cluster.lock, own).expect("they open"),
        shares.clone().into()
    );
    let server = serve(shares, shares).await;
    let sources = ShareSources { keystores: Some("nowhere".into()), ..remote(&[&server]) };
    let refused = sources.for_change().expect_err("remote").to_string();
    assert!(
        refused.starts_with("a cluster change needs direct access to the key shares")
            && server.received().is_empty(),
        "{refused}"
    );
}
