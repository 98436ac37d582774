//! TLS for the validator API: the node's certificate, and which clients may connect.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;
use std::{fmt, io};

use error_help::{Explain, Explanation};
use parking_lot::Mutex;
use rustls::ServerConfig;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::NoClientAuth;
use rustls::server::danger::ClientCertVerifier;

const CERTIFICATE: &str = "the TLS certificate";
const KEY: &str = "the TLS key";
const AUTHORITY: &str = "the TLS client CA";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    /// The node's certificate, followed by any intermediate certificates.
    pub certificate: PathBuf,
    /// The certificate's unencrypted private key (PKCS #8, PKCS #1 or SEC 1).
    pub key: PathBuf,
    /// The certificates of the clients that may connect, or of the authorities that signed them. `None`: every client
    /// may connect.
    pub client_authority: Option<PathBuf>,
}

/// The TLS configuration. A renewed certificate file is used from the next handshake on, without a restart.
#[derive(Clone)]
pub struct Tls {
    files: TlsFiles,
    loaded: Arc<Mutex<Loaded>>,
}

struct Loaded {
    config: Arc<ServerConfig>,
    stamps: Stamps,
}

/// Each TLS file's modification time and length, used to detect changes.
type Stamps = Vec<Option<(SystemTime, u64)>>;

/// Why a TLS file cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.explain())]
pub enum TlsError {
    /// A file cannot be read.
    Read {
        /// A description of the file, such as "the TLS key".
        what: &'static str,
        path: PathBuf,
        cause: io::Error,
    },
    /// A TLS file, such as the certificate or the private key, was read, but its content is invalid.
    Unusable {
        /// A description of the file, such as "the TLS key".
        what: &'static str,
        path: PathBuf,
        why: String,
        help: &'static str,
    },
}

impl Explain for TlsError {
    fn explain(&self) -> Explanation {
        match self {
            TlsError::Read { what, path, cause } => {
                Explanation::new(format!("cannot read {what} {}: {cause}", path.display()))
                    .help("Check that the file exists and that the node can read it")
                    .about_file(path)
            }
            TlsError::Unusable { what, path, why, help } => {
                Explanation::new(format!("cannot use {what} {}: {why}", path.display()))
                    .help(*help)
                    .about_file(path)
            }
        }
    }
}

impl Tls {
    /// Loads the server's TLS certificate, its private key and, if configured, the certificates for authenticating clients.
    ///
    /// # Errors
    /// When a file cannot be read or has no usable PEM content, or when the key does not match the certificate.
    pub fn load(files: TlsFiles) -> Result<Tls, TlsError> {
        let stamps = stamps(&files);
        let config = Arc::new(config(&files)?);
        Ok(Tls { files, loaded: Arc::new(Mutex::new(Loaded { config, stamps })) })
    }

    /// Returns the configuration for the next handshake, reloading the files if they have changed. If they are unusable, for instance
    /// because only one has been replaced so far, the previous configuration is kept.
    pub(crate) fn current(&self) -> Arc<ServerConfig> {
        let mut loaded = self.loaded.lock();
        let now = stamps(&self.files);
        if now != loaded.stamps {
            loaded.stamps = now;
            match config(&self.files) {
                Ok(config) => {
                    tracing::info!("Validator API reloaded its TLS files");
                    loaded.config = Arc::new(config);
                }
                Err(error) => tracing::warn!(
                    "Validator API failed to reload its TLS files, keeping the old certificate: {error}"
                ),
            }
        }
        loaded.config.clone()
    }
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tls").field("files", &self.files).finish_non_exhaustive()
    }
}

fn stamps(files: &TlsFiles) -> Stamps {
    let paths = [Some(&files.certificate), Some(&files.key), files.client_authority.as_ref()];
    let stamp = |path: &PathBuf| {
        let data = std::fs::metadata(path).ok()?;
        Some((data.modified().ok()?, data.len()))
    };
    paths.into_iter().flatten().map(stamp).collect()
}

fn config(files: &TlsFiles) -> Result<ServerConfig, TlsError> {
    let chain = read_certificates(CERTIFICATE, &files.certificate)?;
    let key = private_key(&files.key)?;
    let clients = build_client_verifier(files.client_authority.as_deref())?;
    let config = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .expect("AWS-LC speaks the default versions")
        .with_client_cert_verifier(clients)
        .with_single_cert(chain, key);
    let mut config = config.map_err(|error| TlsError::Unusable {
        what: KEY,
        path: files.key.clone(),
        why: format!("{error}, with the certificate {}", files.certificate.display()),
        help: "Use the key that matches the certificate (RSA, ECDSA P-256 or P-384, or Ed25519), and put the node's own certificate \
             first in the file",
    })?;
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(config)
}

fn build_client_verifier(authority: Option<&Path>) -> Result<Arc<dyn ClientCertVerifier>, TlsError> {
    let Some(path) = authority else { return Ok(Arc::new(NoClientAuth)) };
    let unusable = |why: String| TlsError::Unusable {
        what: AUTHORITY,
        path: path.to_owned(),
        why,
        help: "Provide the client certificates, or the certificate of the CA that signed them",
    };
    https::client_verifier(read_certificates(AUTHORITY, path)?).map_err(unusable)
}

fn read_certificates(what: &'static str, path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let pem = read(what, path)?;
    let unusable = |why: String| TlsError::Unusable {
        what,
        path: path.to_owned(),
        why,
        help: "The file must contain at least one -----BEGIN CERTIFICATE----- block",
    };
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&pem).collect();
    let all = all.map_err(|error| unusable(error.to_string()))?;
    if all.is_empty() { Err(unusable("it contains no certificate".to_owned())) } else { Ok(all) }
}

fn private_key(path: &Path) -> Result<PrivateKeyDer<'static>, TlsError> {
    let pem = read(KEY, path)?;
    PrivateKeyDer::from_pem_slice(&pem).map_err(|error| TlsError::Unusable {
        what: KEY,
        path: path.to_owned(),
        why: error.to_string(),
        help: if pem.windows(9).any(|word| word == b"ENCRYPTED") {
            "Decrypt it (openssl pkey -in KEY -out NEW); the node cannot prompt for a password"
        } else {
            "The file must contain a -----BEGIN PRIVATE KEY----- block"
        },
    })
}

fn read(what: &'static str, path: &Path) -> Result<Vec<u8>, TlsError> {
    let bytes = std::fs::read(path).map_err(|cause| TlsError::Read { what, path: path.to_owned(), cause })?;
    Ok(cluster::text::decode_lossy(&bytes).into_owned().into_bytes())
}
