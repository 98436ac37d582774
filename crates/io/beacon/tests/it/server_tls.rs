//! TLS in front of the validator API, with certificates made here.

use std::path::PathBuf;
use std::time::Duration;

use axum::Router;
use beacon::server::{ServerConfig, Tls, TlsFiles};
use rcgen::{BasicConstraints, Certificate, CertificateParams, IsCa, Issuer, KeyPair};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::backend::Api;
use crate::node::{Node, client};

const VERSION: &str = "/eth/v1/node/version";

pub(crate) struct Authority {
    pub(crate) certificate: Certificate,
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    pub(crate) fn new() -> Authority {
        let key = KeyPair::generate().expect("a key");
        let mut params = CertificateParams::new(Vec::new()).expect("no names");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        Authority {
            certificate: params.self_signed(&key).expect("a certificate"),
            issuer: Issuer::new(params, key),
        }
    }

    /// Certificate and key for this host, as PEM.
    pub(crate) fn signs(&self) -> (String, String) {
        let (certificate, key) = self.signs_for("127.0.0.1");
        (certificate.pem(), key.serialize_pem())
    }

    pub(crate) fn signs_for(&self, name: &str) -> (Certificate, KeyPair) {
        let key = KeyPair::generate().expect("a key");
        let params = CertificateParams::new(vec![name.to_owned()]).expect("a name");
        (params.signed_by(&key, &self.issuer).expect("a certificate"), key)
    }

    pub(crate) fn client(&self, identity: Option<(String, String)>) -> reqwest::Client {
        let root = reqwest::Certificate::from_pem(self.certificate.pem().as_bytes()).expect("PEM");
        let mut builder = reqwest::Client::builder().no_proxy().timeout(Duration::from_secs(20));
        builder = builder.tls_certs_only([root]);
        if let Some((certificate, key)) = identity {
            let identity = reqwest::Identity::from_pem(format!("{certificate}{key}").as_bytes());
            builder = builder.identity(identity.expect("PEM"));
        }
        builder.build().expect("a client")
    }
}

pub(crate) struct Files {
    folder: TempDir,
}

impl Files {
    pub(crate) fn of(pair: &(String, String)) -> Files {
        let files = Files { folder: tempfile::tempdir().expect("a directory") };
        files.write("certificate.pem", &pair.0);
        files.write("key.pem", &pair.1);
        files
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn write(&self, name: &str, text: &str) {
        std::fs::write(self.path(name), text).expect("the directory is writable");
    }

    pub(crate) fn tls(&self) -> TlsFiles {
        let (certificate, key) = (self.path("certificate.pem"), self.path("key.pem"));
        TlsFiles { certificate, key, client_authority: None }
    }

    /// Only clients of this authority.
    fn for_clients_of(&self, authority: &Authority) -> TlsFiles {
        self.for_clients(&authority.certificate.pem())
    }

    /// Only clients with one of these certificates, or of an authority among them.
    pub(crate) fn for_clients(&self, certificates: &str) -> TlsFiles {
        self.write("clients.pem", certificates);
        TlsFiles { client_authority: Some(self.path("clients.pem")), ..self.tls() }
    }
}

async fn api(files: TlsFiles) -> (Node, Api) {
    api_with(files, ServerConfig::default()).await
}

async fn api_with(files: TlsFiles, config: ServerConfig) -> (Node, Api) {
    let node = Node::start(Router::new()).await;
    let config = ServerConfig { tls: Some(Tls::load(files).expect("sound files")), ..config };
    let api = Api::start_with(client([node.url()]), config).await;
    (node, api)
}

async fn send_request(client: &reqwest::Client, api: &Api) -> Result<u16, reqwest::Error> {
    let url = format!("https://{}{VERSION}", api.address);
    Ok(client.get(url).send().await?.status().as_u16())
}

#[tokio::test]
async fn a_client_that_trusts_the_certificate_is_served() {
    let authority = Authority::new();
    let files = Files::of(&authority.signs());
    let (_node, api) = api(files.tls()).await;
    assert_eq!(send_request(&authority.client(None), &api).await.expect("served"), 200);
    send_request(&Authority::new().client(None), &api)
        .await
        .expect_err("a client of another authority refuses it");
}

#[tokio::test]
async fn files_saved_by_windows_programs_are_read() {
    let authority = Authority::new();
    let (certificate, key) = authority.signs();
    let files = Files::of(&(format!("\u{feff}{certificate}"), key.clone()));
    let mut utf16 = vec![0xff, 0xfe];
    utf16.extend(key.encode_utf16().flat_map(u16::to_le_bytes));
    std::fs::write(files.path("key.pem"), utf16).expect("the directory is writable");
    let (_node, api) = api(files.tls()).await;
    assert_eq!(send_request(&authority.client(None), &api).await.expect("an answer"), 200);
}

#[tokio::test]
async fn with_a_client_authority_only_its_clients_are_accepted() {
    let (servers, clients) = (Authority::new(), Authority::new());
    let files = Files::of(&servers.signs());
    let (_node, api) = api(files.for_clients_of(&clients)).await;
    let known = servers.client(Some(clients.signs()));
    assert_eq!(send_request(&known, &api).await.expect("served"), 200);
    send_request(&servers.client(None), &api).await.expect_err("without a certificate");
    let stranger = servers.client(Some(Authority::new().signs()));
    send_request(&stranger, &api).await.expect_err("with another authority's certificate");
    assert_eq!(send_request(&known, &api).await.expect("still served"), 200);
}

#[tokio::test]
async fn a_plain_http_client_on_a_tls_port_gets_a_helpful_error() {
    let files = Files::of(&Authority::new().signs());
    let (_node, api) = api(files.tls()).await;
    let mut stream = TcpStream::connect(api.address).await.expect("it listens");
    let request =
        format!("POST {VERSION} HTTP/1.1\r\nhost: a\r\ncontent-length: 3000\r\n\r\n{}", "x".repeat(3000));
    stream.write_all(request.as_bytes()).await.expect("it reads");
    stream.shutdown().await.expect("it reads");
    let mut response = String::new();
    stream.read_to_string(&mut response).await.expect("it ends in order");
    assert!(response.starts_with("HTTP/1.1 400") && response.contains("use https://"), "{response}");
    let body = response.split_once("\r\n\r\n").expect("a body").1;
    let body: beacon::api::ErrorBody = serde_json::from_str(body).expect("an error body");
    assert_eq!(body.code, 400);
}

#[tokio::test]
async fn a_stalled_handshake_times_out() {
    let files = Files::of(&Authority::new().signs());
    let config = ServerConfig { handshake_timeout: Duration::from_millis(50), ..ServerConfig::default() };
    let (_node, api) = api_with(files.tls(), config).await;
    for begin in [&b""[..], b"\x16\x03\x01"] {
        let mut silent = TcpStream::connect(api.address).await.expect("it listens");
        silent.write_all(begin).await.expect("it reads");
        let mut rest = Vec::new();
        let ended = tokio::time::timeout(Duration::from_secs(20), silent.read_to_end(&mut rest)).await;
        // Closed with unread bytes, a connection is reset; without, it ends.
        let _ = ended.expect("it is closed");
    }
}

#[tokio::test]
async fn a_stalled_handshake_does_not_keep_the_server_from_shutting_down() {
    let files = Files::of(&Authority::new().signs());
    let with_long_timeouts = Duration::from_secs(3600);
    let config = ServerConfig {
        handshake_timeout: with_long_timeouts,
        drain_timeout: with_long_timeouts,
        ..ServerConfig::default()
    };
    let (_node, api) = api_with(files.tls(), config).await;
    let mut silent = TcpStream::connect(api.address).await.expect("it listens");
    silent.write_all(b"\x16\x03\x01").await.expect("it reads");
    api.stop().await;
}

#[tokio::test]
async fn a_renewed_certificate_is_served_without_a_restart() {
    let (old, new) = (Authority::new(), Authority::new());
    let files = Files::of(&old.signs());
    let (_node, api) = api(files.tls()).await;
    assert_eq!(send_request(&old.client(None), &api).await.expect("served"), 200);
    let (certificate, key) = new.signs();
    files.write("certificate.pem", &format!("{certificate}\n"));
    assert_eq!(send_request(&old.client(None), &api).await.expect("half a renewal is none"), 200);
    files.write("key.pem", &format!("{key}\n\n"));
    assert_eq!(send_request(&new.client(None), &api).await.expect("served with the new one"), 200);
    send_request(&old.client(None), &api).await.expect_err("and no longer with the old one");
}

#[test]
fn errors_about_files_name_the_file_and_the_fix() {
    let authority = Authority::new();
    let files = Files::of(&authority.signs());
    let refused = |tls: TlsFiles| Tls::load(tls).expect_err("refused").to_string();
    let check = |message: String, words: &[&str]| {
        assert!(words.iter().all(|word| message.contains(word)), "{words:?} not in {message}");
    };
    let missing = TlsFiles { certificate: files.path("no.pem"), ..files.tls() };
    check(refused(missing), &["no.pem", "exists and that the node can read it"]);

    files.write("empty.pem", "not PEM");
    let empty = TlsFiles { certificate: files.path("empty.pem"), ..files.tls() };
    check(refused(empty), &["TLS certificate", "empty.pem", "BEGIN CERTIFICATE"]);
    let empty = TlsFiles { key: files.path("empty.pem"), ..files.tls() };
    check(refused(empty), &["TLS key", "empty.pem", "BEGIN PRIVATE KEY"]);
    let empty = TlsFiles { client_authority: Some(files.path("empty.pem")), ..files.tls() };
    check(refused(empty), &["client CA", "empty.pem", "BEGIN CERTIFICATE"]);

    files.write("other.pem", &authority.signs().1);
    let foreign = TlsFiles { key: files.path("other.pem"), ..files.tls() };
    check(refused(foreign), &["other.pem", "certificate.pem", "Use the key that matches the certificate"]);

    files.write(
        "locked.pem",
        "-----BEGIN ENCRYPTED PRIVATE KEY-----\nAAAA\n-----END ENCRYPTED PRIVATE KEY-----\n",
    );
    let locked = TlsFiles { key: files.path("locked.pem"), ..files.tls() };
    check(refused(locked), &["locked.pem", "openssl pkey"]);
}
