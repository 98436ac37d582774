//! Which certificates are accepted, from servers and from clients of the validator API.

use axum::Router;
use beacon::server::{ServerConfig, Tls};
use https::{certificate_rejection, client_tls_trusting};
use rcgen::{BasicConstraints, Certificate, CertificateParams, IsCa, KeyPair, date_time_ymd};

use crate::backend::Api;
use crate::node::{Node, client};
use crate::server_tls::{Authority, Files};

/// As `openssl req -x509` makes it: signed by itself, and marked as an authority.
fn own(name: &str, key: &KeyPair, last_year: i32) -> Certificate {
    let mut params = CertificateParams::new(vec![name.to_owned()]).expect("a name");
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.not_after = date_time_ymd(last_year, 12, 31);
    params.self_signed(key).expect("a certificate")
}

/// Later than any test.
const FAR: i32 = 3000;

/// Sends a request to a server that presents the certificate `shown`, from a client that trusts only `trusted`.
async fn send_request(shown: &Certificate, key: &KeyPair, trusted: &[&Certificate]) -> Result<(), String> {
    let files = Files::of(&(shown.pem(), key.serialize_pem()));
    let node = Node::start(Router::new()).await;
    let tls = Some(Tls::load(files.tls()).expect("sound files"));
    let api = Api::start_with(client([node.url()]), ServerConfig { tls, ..ServerConfig::default() }).await;
    let trusted = trusted.iter().map(|certificate| certificate.der().clone()).collect();
    let tls = client_tls_trusting(trusted).expect("a certificate");
    let http =
        reqwest::Client::builder().no_proxy().tls_backend_preconfigured(tls).build().expect("a client");
    let response = http.get(format!("https://{}/eth/v1/node/version", api.address)).send().await;
    response.map(|_| ()).map_err(|error| certificate_rejection(&error).expect("the certificate is at fault"))
}

#[tokio::test]
async fn a_trusted_self_signed_certificate_is_valid_for_its_name_and_time_only() {
    let (key, other_key) = (KeyPair::generate().expect("a key"), KeyPair::generate().expect("a key"));
    let good = own("127.0.0.1", &key, FAR);
    assert_eq!(send_request(&good, &key, &[&good]).await, Ok(()));

    let other = own("127.0.0.1", &other_key, FAR);
    let refused = send_request(&good, &key, &[&other]).await.expect_err("another one is trusted");
    assert!(refused.contains("trust"), "{refused}");
    let again = own("127.0.0.1", &key, FAR + 1);
    send_request(&again, &key, &[&good])
        .await
        .expect_err("the same key and name, but not the trusted certificate");
    let elsewhere = own("192.0.2.1", &key, FAR);
    let refused = send_request(&elsewhere, &key, &[&elsewhere]).await.expect_err("for another address");
    assert!(refused.contains("192.0.2.1"), "{refused}");
    let old = own("127.0.0.1", &key, 2000);
    assert_eq!(send_request(&old, &key, &[&old]).await.expect_err("out of date"), "it has expired");
}

#[tokio::test]
async fn a_trusted_authority_must_have_signed_other_certificates() {
    let authority = Authority::new();
    let (signed, key) = authority.signs_for("127.0.0.1");
    assert_eq!(send_request(&signed, &key, &[&authority.certificate]).await, Ok(()));
    let refused =
        send_request(&signed, &key, &[&Authority::new().certificate]).await.expect_err("a namesake's");
    assert!(refused.starts_with("its signature does not match the trusted CA"), "{refused}");
    let stranger = own("192.0.2.1", &KeyPair::generate().expect("a key"), FAR);
    let mut named = CertificateParams::new(vec!["127.0.0.1".to_owned()]).expect("a name");
    named.distinguished_name.push(rcgen::DnType::CommonName, "of its own");
    let unknown = named.self_signed(&key).expect("a certificate");
    let refused = send_request(&unknown, &key, &[&stranger]).await.expect_err("a stranger's");
    assert_eq!(refused, "this machine does not trust the CA that signed it");
}

#[tokio::test]
async fn a_client_with_a_listed_self_signed_certificate_is_accepted() {
    let servers = Authority::new();
    let (known, stranger) = (KeyPair::generate().expect("a key"), KeyPair::generate().expect("a key"));
    let identity = |key: &KeyPair| (own("client", key, FAR).pem(), key.serialize_pem());
    let (known, stranger) = (identity(&known), identity(&stranger));
    let files = Files::of(&servers.signs());
    let node = Node::start(Router::new()).await;
    let tls = Some(Tls::load(files.for_clients(&known.0)).expect("sound files"));
    let api = Api::start_with(client([node.url()]), ServerConfig { tls, ..ServerConfig::default() }).await;
    let url = format!("https://{}/eth/v1/node/version", api.address);
    servers.client(Some(known)).get(&url).send().await.expect("let in");
    servers.client(Some(stranger)).get(&url).send().await.expect_err("turned away");
}
