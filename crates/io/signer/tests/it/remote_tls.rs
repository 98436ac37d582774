//! Whose certificate is accepted between the node and its remote signer.

use std::path::PathBuf;
use std::sync::Arc;

use custody::{Error, SignerError};
use data_encoding::BASE64;
use rcgen::{BasicConstraints, Certificate, CertificateParams, IsCa, Issuer, KeyPair, date_time_ymd};
use rustls::pki_types::PrivateKeyDer;
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig};
use serde_json::json;
use signer::{RemoteKeys, RemoteSigner, RemoteSignerConfig};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use crate::remote::{config, lock, share, spec};
use crate::remote_server::{Server, response};

struct Identity {
    certificate: Certificate,
    key: KeyPair,
    params: CertificateParams,
}

fn key() -> KeyPair {
    KeyPair::generate().expect("a key")
}

fn authority() -> Identity {
    let key = key();
    let mut params = CertificateParams::new(Vec::new()).expect("no names");
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    Identity { certificate: params.self_signed(&key).expect("a certificate"), key, params }
}

/// As `openssl req -x509` makes it: signed by itself, and marked as an authority.
fn of_its_own(name: &str) -> Identity {
    let key = key();
    let mut params = CertificateParams::new(vec![name.to_owned()]).expect("a name");
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    Identity { certificate: params.self_signed(&key).expect("a certificate"), key, params }
}

impl Identity {
    fn signs(&self, name: &str, last_year: i32) -> Identity {
        let key = key();
        let mut params = CertificateParams::new(vec![name.to_owned()]).expect("a name");
        params.not_after = date_time_ymd(last_year, 12, 31);
        let certificate =
            params.signed_by(&key, &Issuer::from_params(&self.params, &self.key)).expect("a certificate");
        Identity { certificate, key, params }
    }

    /// A signer that shows this certificate, and lists the share of validator 1.
    async fn serve(&self, clients: Option<&Identity>) -> Server {
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let builder =
            ServerConfig::builder_with_provider(provider.clone()).with_safe_default_protocol_versions();
        let builder = builder.expect("the default versions");
        let builder = match clients {
            Some(authority) => {
                let mut roots = RootCertStore::empty();
                roots.add(authority.certificate.der().clone()).expect("an authority");
                let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider).build();
                builder.with_client_cert_verifier(verifier.expect("an authority"))
            }
            None => builder.with_no_client_auth(),
        };
        let key = PrivateKeyDer::try_from(self.key.serialize_der()).expect("a key");
        let tls = builder.with_single_cert(vec![self.certificate.der().clone()], key).expect("a certificate");
        Server::start_with(Some(tls), |_| response(200, &json!([share(1)]).to_string())).await
    }
}

struct Files(TempDir);

impl Files {
    fn new() -> Files {
        Files(tempfile::tempdir().expect("a directory"))
    }

    fn write(&self, name: &str, content: &str) -> PathBuf {
        let path = self.0.path().join(name);
        std::fs::write(&path, content).expect("a file");
        path
    }
}

/// Requests a signer's key list, trusting only this CA.
async fn send_request(
    server: &Server,
    trusted: &Identity,
    shown: Option<&Identity>,
) -> Result<RemoteKeys, SignerError> {
    let files = Files::new();
    let client_certificate = shown.map(|identity| {
        let certificate = files.write("node.pem", &identity.certificate.pem());
        (certificate, files.write("node.key", &identity.key.serialize_pem()))
    });
    let certificate_authority = Some(files.write("authority.pem", &trusted.certificate.pem()));
    let config = RemoteSignerConfig { certificate_authority, client_certificate, ..config(&server.url) };
    RemoteSigner::new(config, &lock(1), spec()).expect("sound files").refresh().await
}

fn is_refused(result: Result<RemoteKeys, SignerError>, part: &str) {
    let error = result.expect_err("not accepted");
    assert!(
        matches!(&error, SignerError::Certificate { why, .. } if why.to_string().contains(part)),
        "{error}"
    );
}

#[tokio::test]
async fn a_certificate_of_the_named_authority_is_accepted_while_it_is_valid() {
    let (authority, other) = (authority(), authority());
    let server = authority.signs("127.0.0.1", 3000).serve(None).await;
    assert_eq!(send_request(&server, &authority, None).await.expect("accepted").found.len(), 1);
    is_refused(send_request(&server, &other, None).await, "the signer's certificate is not trusted");
    let expired = authority.signs("127.0.0.1", 2000).serve(None).await;
    is_refused(send_request(&expired, &authority, None).await, "has expired: renew it");
    let elsewhere = authority.signs("192.0.2.1", 3000).serve(None).await;
    is_refused(send_request(&elsewhere, &authority, None).await, "192.0.2.1");
}

#[tokio::test]
async fn a_signers_own_certificate_is_accepted_if_it_is_the_very_one() {
    let (own, another) = (of_its_own("127.0.0.1"), of_its_own("127.0.0.1"));
    let server = own.serve(None).await;
    send_request(&server, &own, None).await.expect("accepted");
    is_refused(send_request(&server, &another, None).await, "the signer's certificate is not trusted");
    let elsewhere = of_its_own("192.0.2.1");
    is_refused(send_request(&elsewhere.serve(None).await, &elsewhere, None).await, "192.0.2.1");
}

#[tokio::test]
async fn a_signer_may_request_the_nodes_certificate() {
    let (authority, clients) = (authority(), authority());
    let server = authority.signs("127.0.0.1", 3000).serve(Some(&clients)).await;
    let node = clients.signs("node", 3000);
    send_request(&server, &authority, Some(&node)).await.expect("accepted");
    is_refused(send_request(&server, &authority, None).await, "rejected this node's certificate");
    is_refused(
        send_request(&server, &authority, Some(&authority.signs("node", 3000))).await,
        "rejected this node's certificate",
    );
}

#[tokio::test]
async fn renewed_certificates_need_no_restart() {
    let (old, new) = (authority(), authority());
    let server = new.signs("127.0.0.1", 3000).serve(None).await;
    let files = Files::new();
    let path = files.write("authority.pem", &old.certificate.pem());
    let config = RemoteSignerConfig { certificate_authority: Some(path.clone()), ..config(&server.url) };
    let node = RemoteSigner::new(config, &lock(1), spec()).expect("sound files");
    is_refused(node.refresh().await, "the signer's certificate is not trusted");

    let renew = |content: &str, seconds| {
        files.write("authority.pem", content);
        let changed = std::time::SystemTime::now() + std::time::Duration::from_secs(seconds);
        let file = std::fs::File::options().write(true).open(&path).expect("the file is there");
        file.set_modified(changed).expect("a time");
    };
    renew(&new.certificate.pem(), 10);
    node.refresh().await.expect("the new authority is trusted");
    renew("half of", 20);
    node.refresh().await.expect("what cannot be used changes nothing");
}

#[tokio::test]
async fn a_failed_handshake_reloads_the_certificates_for_the_next_request() {
    let (old, new) = (authority(), authority());
    let server = new.signs("127.0.0.1", 3000).serve(None).await;
    let files = Files::new();
    let path = files.write("authority.pem", &old.certificate.pem());
    let config = RemoteSignerConfig { certificate_authority: Some(path.clone()), ..config(&server.url) };
    let node = RemoteSigner::new(config, &lock(1), spec()).expect("sound files");

    files.write("authority.pem", &new.certificate.pem());
    let file = std::fs::File::options().write(true).open(&path).expect("the file is there");
    file.set_modified(std::time::SystemTime::UNIX_EPOCH).expect("a time");

    // Like a request for a signature, the readiness probe does not look at the files first.
    for status in [None, Some(200)] {
        assert_eq!(node.test_fork(&spec(), eth::Epoch(0)).await, signer::ForkSupport::Unknown { status });
    }
}

#[tokio::test]
async fn only_a_certificate_that_is_refused_is_called_so() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = format!("https://{}", listener.local_addr().expect("an address"));
    // A signer that has no cipher in common with the node responds with the alert "handshake failure".
    let signer = async {
        let (mut stream, _) = listener.accept().await?;
        let mut head = [0; 5];
        stream.read_exact(&mut head).await?;
        stream.read_exact(&mut vec![0; usize::from(u16::from_be_bytes([head[3], head[4]]))]).await?;
        stream.write_all(&[21, 3, 3, 0, 2, 2, 40]).await
    };
    let files = Files::new();
    let certificate_authority = Some(files.write("authority.pem", &authority().certificate.pem()));
    let config = RemoteSignerConfig { certificate_authority, ..config(&url.parse().expect("a URL")) };
    let node = RemoteSigner::new(config, &lock(1), spec()).expect("sound files");
    let (responded, result) = tokio::join!(signer, node.refresh());
    responded.expect("the node says hello");
    let error = result.expect_err("no connection");
    assert!(
        matches!(&error, SignerError::Unreachable { why, .. } if why.contains("HandshakeFailure")),
        "{error}"
    );
}

#[test]
fn files_that_cannot_be_used_are_named() {
    let files = Files::new();
    let (authority, node) = (authority(), of_its_own("node"));
    let certificate = files.write("node.pem", &node.certificate.pem());
    let key = files.write("node.key", &node.key.serialize_pem());
    let other_key = files.write("other.key", &authority.key.serialize_pem());
    let missing = files.0.path().join("missing.pem");
    let cases = [
        (&missing, None, "cannot read"),
        (&key, None, "node.key contains no certificate"),
        (&certificate, Some((&certificate, &certificate)), "node.pem contains no readable private key"),
        (&certificate, Some((&certificate, &other_key)), "other.key is not the private key for"),
    ];
    for (trusted, shown, part) in cases {
        let config = RemoteSignerConfig {
            certificate_authority: Some(trusted.clone()),
            client_certificate: shown.map(|(certificate, key)| (certificate.clone(), key.clone())),
            ..config(&"https://localhost:9000".parse().expect("a URL"))
        };
        let refused = RemoteSigner::new(config, &lock(1), spec());
        assert!(
            matches!(&refused, Err(Error::RemoteSigner { why, .. }) if why.to_string().contains(part)),
            "{refused:?}"
        );
    }
}

#[test]
fn a_certificate_of_version_1_is_shown_like_any_other() {
    let (files, node) = (Files::new(), of_its_own(&"long.".repeat(20)[..99]));
    // Without the field of its version, a certificate has version 1. Both enclosing lengths have two bytes.
    let mut der = node.certificate.der().to_vec();
    assert_eq!(der[4..6], [0x30, 0x82]);
    assert_eq!(der.drain(8..13).collect::<Vec<_>>(), [0xa0, 3, 2, 1, 2]);
    for place in [2, 6] {
        let length = u16::from_be_bytes([der[place], der[place + 1]]) - 5;
        der[place..place + 2].copy_from_slice(&length.to_be_bytes());
    }
    let pem = format!("-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n", BASE64.encode(&der));
    let with = |key: &KeyPair| {
        let config = RemoteSignerConfig {
            certificate_authority: Some(files.write("authority.pem", &node.certificate.pem())),
            client_certificate: Some((
                files.write("node.pem", &pem),
                files.write("node.key", &key.serialize_pem()),
            )),
            ..config(&"https://localhost:9000".parse().expect("a URL"))
        };
        RemoteSigner::new(config, &lock(1), spec())
    };
    with(&node.key).expect("its own key");
    assert!(with(&key()).expect_err("another key").to_string().contains("is not the private key for"));
}
