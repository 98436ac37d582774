//! Tests how the remote signer client interprets responses.

use std::time::{Duration, Instant};

use cluster::{GroupKey, ShareKey};
use custody::{Error, Message, Signer, SignerError, SigningOrder};
use duty::Signed;
use eth::{Epoch, Fork, Genesis, Preset, PublicKeyBytes, SignatureBytes, Spec, Version};
use serde_json::json;
use signer::{ForkSupport, RemoteSigner, RemoteSignerConfig};
use tokio::net::{TcpSocket, TcpStream};
use url::Url;

use crate::remote_server::{Reply, Server, response};
use crate::setting::*;

const SIGNATURE: SignatureBytes = SignatureBytes([9; 96]);

pub(crate) fn share(number: u8) -> ShareKey {
    ShareKey(PublicKeyBytes([100 + number; 48]))
}

pub(crate) fn lock(validators: u8) -> Vec<(GroupKey, ShareKey)> {
    (1..=validators).map(|number| (key(number), share(number))).collect()
}

pub(crate) fn spec() -> Spec {
    let genesis_fork_version = Version([0, 0, 0, 1]);
    let genesis = Genesis { genesis_time: 0, genesis_validators_root: NETWORK, genesis_fork_version };
    Spec::local(Preset::Minimal, genesis, 12_000, Fork::Fulu)
}

pub(crate) fn config(url: &Url) -> RemoteSignerConfig {
    RemoteSignerConfig { url: url.clone(), certificate_authority: None, client_certificate: None }
}

/// How messages name the signer at an address without credentials.
fn name(url: &Url) -> String {
    url.as_str().trim_end_matches('/').to_owned()
}

fn client(url: &Url, validators: u8) -> RemoteSigner {
    RemoteSigner::new(config(url), &lock(validators), spec()).expect("a sound address")
}

pub(crate) fn reveals(validators: u8, timeout: Duration) -> SigningOrder {
    let reveal = |number| (key(number), Message::Duty(Signed::Randao { epoch: Epoch(1) }));
    SigningOrder::unslashable((1..=validators).map(reveal), &spec(), Instant::now() + timeout)
        .expect("harmless")
}

/// A timeout longer than any response in these tests takes.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

/// What becomes of one message when the signer replies so.
async fn sign_one(reply: impl Fn() -> Reply + Send + Sync + 'static) -> Result<SignatureBytes, SignerError> {
    let server = Server::start(move |_| reply()).await;
    client(&server.url, 1).sign(reveals(1, TIMEOUT)).await.remove(0)
}

#[tokio::test]
async fn signatures_come_as_json_or_text() {
    let json = json!({ "signature": SIGNATURE }).to_string();
    for body in [json, SIGNATURE.to_string(), format!("\"{SIGNATURE}\"\n")] {
        assert_eq!(sign_one(move || response(200, &body)).await, Ok(SIGNATURE));
    }
}

#[tokio::test]
async fn each_rejection_has_its_error_and_help() {
    let cases = [
        (404, "", "signer_unknown_key", "import the key share into the signer"),
        (412, "", "signer_slashing_protection", "(no reason given): make sure that nothing else is signing"),
        (412, "double\nvote", "signer_slashing_protection", "(double vote)"),
        (400, "no slot", "signer_failed", "status 400 (no slot): check the signer's log"),
        (302, "", "signer_failed", "use the address that it redirects to"),
        (401, "", "signer_failed", "check the username and password"),
        (403, "", "signer_failed", "--http-host-allowlist"),
        (403, r#"{"message":"Host not authorized."}"#, "signer_failed", "): add the URL's host name"),
        (503, "", "signer_failed", "still starting"),
        (200, "<html>", "signer_no_signature", "check that the URL points to a remote signer"),
        (200, "{}", "signer_no_signature", "missing field `signature`"),
        (200, "0x1234", "signer_no_signature", "192 hex digits"),
    ];
    for (status, body, code, part) in cases {
        let error = sign_one(move || response(status, body)).await.expect_err("no signature");
        assert_eq!(error.code(), code);
        assert!(error.to_string().contains(part), "{error}");
    }
    let error = sign_one(|| Reply::Endless).await.expect_err("no end");
    assert!(
        matches!(&error, SignerError::NoSignature { why, .. } if why == "the response is larger than 4096 bytes"),
        "{error}"
    );
    let error = sign_one(|| Reply::Close).await.expect_err("no answer");
    assert_eq!(error.code(), "signer_unreachable");
}

#[tokio::test]
async fn a_signer_that_refuses_the_types_of_a_scheduled_gloas_is_found_without_a_signature() {
    let lacks = |kind| ForkSupport::Lacks([kind].into());
    for (refused, status, expected) in [
        ("no request has this", 400, ForkSupport::Complete),
        ("BLOCK_V2", 400, lacks("blocks")),
        ("EXECUTION_PAYLOAD_ENVELOPE", 500, lacks("payloads")),
        ("PROPOSER_PREFERENCES", 400, lacks("proposer preferences")),
        ("BUILDER_REQUEST_AUTH", 422, lacks("builder requests")),
        ("PAYLOAD_ATTESTATION_MESSAGE", 400, lacks("payload attestations")),
        ("AGGREGATE_AND_PROOF_V2", 400, lacks("aggregates")),
        ("type", 400, ForkSupport::Unknown { status: Some(400) }),
        ("GLOAS", 200, ForkSupport::Unknown { status: Some(200) }),
        ("GLOAS", 503, ForkSupport::Unknown { status: Some(503) }),
    ] {
        let server = Server::start(move |request| {
            response(if request.body.contains(refused) { status } else { 404 }, "")
        })
        .await;
        let mut spec = spec();
        for scheduled in spec.forks.iter_mut().filter(|scheduled| scheduled.fork == Fork::Gloas) {
            scheduled.epoch = Epoch(1_000);
        }
        let signer = RemoteSigner::new(config(&server.url), &lock(1), spec.clone()).expect("a sound address");
        assert_eq!(signer.test_fork(&spec, Epoch(1_000)).await, expected, "{refused}");
        let received = server.received();
        let nobody = format!("POST /api/v1/eth2/sign/0xc0{} ", "00".repeat(47));
        assert!(received.iter().all(|request| request.head.starts_with(&nobody)), "{received:?}");
    }
}

#[tokio::test]
async fn signatures_under_gloas_do_not_prove_support_for_heze() {
    let server = Server::start(|request| match request.head.contains("sign/0xc0") {
        _ if request.body.contains("HEZE") && request.body.contains("PROPOSER_PREFERENCES") => {
            response(400, "")
        }
        true => response(404, ""),
        false => response(200, ""),
    })
    .await;
    let spec = "heze@1000".parse::<eth::LocalForks>().expect("a schedule").apply(spec());
    let signer = RemoteSigner::new(config(&server.url), &lock(1), spec.clone()).expect("a sound address");

    let preferences = [(key(1), Message::Duty(Signed::ProposerPreferences(Default::default())))];
    signer
        .sign(SigningOrder::unslashable(preferences, &spec, Instant::now() + TIMEOUT).expect("harmless"))
        .await;
    assert_eq!(signer.take_fork_responses(), [(Fork::Gloas, "proposer preferences", ForkSupport::Complete)]);

    assert_eq!(signer.test_fork(&spec, Epoch(0)).await, ForkSupport::Complete);
    assert_eq!(
        signer.test_fork(&spec, Epoch(1_000)).await,
        ForkSupport::Lacks(["proposer preferences"].into())
    );
}

#[tokio::test]
async fn a_limit_on_the_size_of_requests_is_found_and_a_signer_without_one_gets_one_large_request() {
    let mut spec = spec();
    for scheduled in spec.forks.iter_mut().filter(|scheduled| scheduled.fork == Fork::Gloas) {
        scheduled.epoch = Epoch(1_000);
    }
    for (limit, expected, large_requests) in
        [(1 << 20, ForkSupport::LimitsSize, 2), (32 << 20, ForkSupport::Complete, 1)]
    {
        let server =
            Server::start(move |request| response(if request.body.len() > limit { 413 } else { 404 }, ""))
                .await;
        let signer = RemoteSigner::new(config(&server.url), &lock(1), spec.clone()).expect("a sound address");
        for _ in 0..2 {
            assert_eq!(signer.test_fork(&spec, Epoch(1_000)).await, expected);
        }
        assert_eq!(
            server.received().iter().filter(|request| request.body.len() > 1 << 20).count(),
            large_requests
        );
    }
}

#[tokio::test]
async fn a_refused_message_of_gloas_names_the_release_that_is_needed() {
    let server = Server::start(|_| response(400, "")).await;
    let preferences = [(key(1), Message::Duty(Signed::ProposerPreferences(Default::default())))];
    let order = SigningOrder::unslashable(preferences, &spec(), Instant::now() + TIMEOUT).expect("harmless");
    let error = client(&server.url, 1).sign(order).await.remove(0).expect_err("no signature");
    assert_eq!(error.code(), "signer_lacks_gloas");
    assert!(error.to_string().contains("mention this network's fork"), "{error}");
}

#[tokio::test]
async fn a_signer_that_does_not_listen_is_named() {
    let socket = TcpSocket::new_v4().expect("a socket");
    socket.bind("127.0.0.1:0".parse().expect("an address")).expect("a port");
    let url: Url = format!("http://{}", socket.local_addr().expect("an address")).parse().expect("a URL");
    let error = client(&url, 1).sign(reveals(1, TIMEOUT)).await.remove(0).expect_err("nobody listens");
    let name = name(&url);
    let expected = format!("the remote signer {name} is unreachable (Connection refused");
    assert!(error.to_string().starts_with(&expected), "{error}");
    assert_eq!(client(&url, 1).refresh().await, Err(error));
}

/// The signer acts as if behind a firewall: connection attempts get no response.
#[tokio::test]
async fn a_signer_that_cannot_be_reached_is_distinguished_from_one_that_is_slow() {
    let socket = TcpSocket::new_v4().expect("a socket");
    socket.bind("127.0.0.1:0".parse().expect("an address")).expect("a port");
    let full = socket.listen(0).expect("a place for one");
    let address = full.local_addr().expect("an address");
    let _first = TcpStream::connect(address).await.expect("the place is free");
    let url = format!("http://{address}").parse().expect("a URL");
    let error = client(&url, 1).sign(reveals(1, TIMEOUT)).await.remove(0).expect_err("no connection");
    let why = "connection timed out".to_owned();
    assert_eq!(error, SignerError::Unreachable { signer: format!("http://{address}"), why });
}

#[tokio::test]
async fn one_failure_does_not_affect_the_others_and_ends_in_time() {
    let server = Server::start(|request| match request.head {
        _ if request.head.contains(&share(1).to_string()) => Reply::Silence,
        _ if request.head.contains(&share(2).to_string()) => response(404, ""),
        _ => response(200, &SIGNATURE.to_string()),
    });
    let server = server.await;
    let signer = client(&server.url, 3);
    let results = signer.sign(reveals(4, Duration::from_millis(1500))).await;
    let name = name(&server.url);
    let expected = [
        Err(SignerError::TimedOut { signer: name.clone() }),
        Err(SignerError::UnknownKey { signer: name, key: key(2) }),
        Ok(SIGNATURE),
        Err(SignerError::NoShare { key: key(4) }),
    ];
    assert_eq!(results, expected);
}

#[tokio::test]
async fn connections_are_few_and_kept() {
    let server = Server::start(|_| response(200, &SIGNATURE.to_string())).await;
    let signer = client(&server.url, 120);
    for _ in 0..2 {
        let signed = signer.sign(reveals(120, TIMEOUT)).await;
        assert!(signed.iter().all(Result::is_ok), "{signed:?}");
    }
    assert_eq!(server.received().len(), 240);
    assert!(server.connections() <= 32, "{} connections", server.connections());
}

#[tokio::test]
async fn a_kept_connection_may_have_been_closed() {
    let server = Server::start(|request| match request.before {
        0 => response(200, &SIGNATURE.to_string()),
        _ => Reply::Close,
    });
    let server = server.await;
    let signer = client(&server.url, 1);
    for _ in 0..3 {
        assert_eq!(signer.sign(reveals(1, TIMEOUT)).await, [Ok(SIGNATURE)]);
    }
}

#[tokio::test]
async fn credentials_reach_the_signer_and_no_message() {
    let server = Server::start(|_| response(403, "")).await;
    let mut url = server.url.clone();
    url.set_username("operator").expect("a host");
    url.set_password(Some("hunter2")).expect("a host");
    url.set_path("/of-key-abc/");
    url.set_query(Some("token=def"));
    let signer = client(&url, 1);
    let error = signer.refresh().await.expect_err("not allowed");
    let signing = signer.sign(reveals(1, TIMEOUT)).await.remove(0).expect_err("not allowed");
    for shown in [format!("{error} {signing}"), format!("{signer:?}"), format!("{:?}", config(&url))] {
        assert!(shown.contains(&format!("{}…", server.url)), "{shown}");
        for secret in ["operator", "hunter2", "key-abc", "def"] {
            assert!(!shown.contains(secret), "{secret} in {shown}");
        }
    }
    let received = server.received();
    assert!(received[0].head.starts_with("GET /of-key-abc/api/v1/eth2/publicKeys?token=def HTTP/1.1\r\n"));
    let path = format!("POST /of-key-abc/api/v1/eth2/sign/{}?token=def HTTP/1.1\r\n", share(1));
    assert!(received[1].head.starts_with(&path), "{}", received[1].head);
    for request in received {
        assert!(
            request.head.contains("authorization: Basic b3BlcmF0b3I6aHVudGVyMg==\r\n"),
            "{}",
            request.head
        );
        assert!(request.head.contains("accept: application/json\r\n"), "{}", request.head);
    }
}

#[tokio::test]
async fn the_keys_of_the_lock_are_found_among_others() {
    let server = Server::start(|_| {
        // In other letters, without 0x, and one that is no BLS key.
        let second = share(2).to_string().to_uppercase().replace("0X", "");
        response(200, &json!([share(1), second, share(9), "0x1234"]).to_string())
    });
    let server = server.await;
    let signer = client(&server.url, 3);
    let keys = signer.refresh().await.expect("a list");
    assert_eq!(keys.found, [key(1), key(2)].into());
    assert_eq!(keys.missing, [key(3)].into());
    assert_eq!(signer.validators(), keys.found);
    assert_eq!(signer.name(), format!("the remote signer {}", name(&server.url)));
    assert_eq!(format!("{signer:?}"), format!("RemoteSigner {} with 2 of 3 validators", name(&server.url)));
}

#[tokio::test]
async fn a_whole_key_is_noticed_and_not_used_whatever_else_is_listed() {
    // Each of two validators is listed with nothing, its share, its whole key, or both.
    for listed in (0..4_u8).flat_map(|first| (0..4_u8).map(move |second| [first, second])) {
        let has = move |number: u8, bit: u8| listed[usize::from(number) - 1] & bit != 0;
        let server = Server::start(move |request| {
            let shares =
                [1, 2].into_iter().filter(|number| has(*number, 1)).map(|number| json!(share(number)));
            let wholes = [1, 2].into_iter().filter(|number| has(*number, 2)).map(|number| json!(key(number)));
            match request.head.starts_with("POST") {
                true => response(200, &SIGNATURE.to_string()),
                false => response(200, &json!(shares.chain(wholes).collect::<Vec<_>>()).to_string()),
            }
        });
        let server = server.await;
        let signer = client(&server.url, 2);
        let whole = |number| {
            has(number, 2).then(|| SignerError::WholeKey { signer: name(&server.url), key: key(number) })
        };
        assert_eq!(signer.refresh().await.err(), whole(1).or(whole(2)), "{listed:?}");
        let usable = [1, 2].into_iter().filter(|number| has(*number, 1) && !has(*number, 2));
        assert_eq!(signer.validators(), usable.map(key).collect(), "{listed:?}");
        for (number, signed) in (1..).zip(signer.sign(reveals(2, TIMEOUT)).await) {
            match whole(number) {
                Some(whole) => assert_eq!(signed, Err(whole), "{listed:?}"),
                None => assert!(signed == Ok(SIGNATURE) || !has(number, 1), "{listed:?}: {signed:?}"),
            }
        }
    }
}

#[tokio::test]
async fn a_wrong_path_is_distinguished_from_a_missing_key() {
    let server = Server::start(|_| response(404, "")).await;
    let error = client(&server.url, 1).refresh().await.expect_err("no list");
    assert!(error.to_string().ends_with("check the path in the URL"), "{error}");
}

#[tokio::test]
async fn a_signer_that_lists_nothing_keeps_what_it_listed_before() {
    let is_first = std::sync::atomic::AtomicBool::new(true);
    let server = Server::start(move |_| match is_first.swap(false, std::sync::atomic::Ordering::Relaxed) {
        true => response(200, &json!([share(1)]).to_string()),
        false => Reply::Endless,
    });
    let server = server.await;
    let signer = client(&server.url, 1);
    signer.refresh().await.expect("a list");
    let error = signer.refresh().await.expect_err("no end");
    assert_eq!(error.code(), "signer_no_key_list");
    assert_eq!(signer.validators(), [key(1)].into());
}

#[test]
fn addresses_that_cannot_be_used_are_refused() {
    let refused = |config| match RemoteSigner::new(config, &lock(1), spec()) {
        Err(error @ Error::RemoteSigner { .. }) => error.to_string(),
        other => panic!("{other:?}"),
    };
    let plain: Url = "http://user:hunter2@localhost:9000".parse().expect("a URL");
    let ftp = refused(config(&"ftp://localhost".parse().expect("a URL")));
    assert!(ftp.ends_with("must start with http:// or https://"), "{ftp}");
    let needless =
        refused(RemoteSignerConfig { certificate_authority: Some("ca.pem".into()), ..config(&plain) });
    assert_eq!(
        needless,
        "cannot use the remote signer http://localhost:9000: certificates require an https:// URL"
    );
}
