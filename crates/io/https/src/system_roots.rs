//! Reads the system's root certificates, also in a sandboxed process.

use std::path::PathBuf;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustls::pki_types::CertificateDer;
use rustls_native_certs::{CertificateResult, load_certs_from_paths, load_native_certs};

/// The files into which Linux distributions collect their root certificates.
const BUNDLES: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

/// A server with a bad certificate makes the process read the files at most this often.
const RELOAD_INTERVAL: Duration = Duration::from_millis(500);

/// Set in a sandboxed process.
static KEPT: OnceLock<Kept> = OnceLock::new();

static RELOADED: Mutex<Option<(Instant, Vec<CertificateDer<'static>>)>> = Mutex::new(None);

struct Kept {
    certificates: Vec<CertificateDer<'static>>,
    bundles: Vec<PathBuf>,
}

/// Reads the system's root certificates for the life of a process that is about to lose its access to files. That process can still
/// reload the [`certificate_bundles`].
pub fn keep_system_certificates() {
    let mut bundles = certificate_bundles();
    bundles.retain(|bundle| bundle.exists());

    let kept = Kept { certificates: system_certificates(), bundles };
    KEPT.get_or_init(|| kept);
}

/// The system's root certificates, read from its files (`SSL_CERT_FILE` and `SSL_CERT_DIR` name other places).
pub fn system_certificates() -> Vec<CertificateDer<'static>> {
    match KEPT.get() {
        Some(kept) => kept.certificates.clone(),
        None => readable(load_native_certs()),
    }
}

/// The files that a sandboxed process needs in order to reload the root certificates. Directories stay closed to it, because they may
/// hold private keys too.
pub fn certificate_bundles() -> Vec<PathBuf> {
    let has_directories = std::env::var_os("SSL_CERT_DIR").is_some_and(|list| !list.is_empty());
    match std::env::var_os("SSL_CERT_FILE") {
        Some(file) => vec![file.into()],
        None if has_directories => Vec::new(),
        None => BUNDLES.map(PathBuf::from).into(),
    }
}

/// The root certificates that are on disk now.
pub(crate) fn reloaded_certificates() -> Vec<CertificateDer<'static>> {
    let mut reloaded = RELOADED.lock();
    reloaded.take_if(|(at, _)| at.elapsed() >= RELOAD_INTERVAL);

    let (_, certificates) = reloaded.get_or_insert_with(|| {
        let certificates = match KEPT.get() {
            Some(kept) => kept
                .bundles
                .iter()
                .flat_map(|file| readable(load_certs_from_paths(Some(file), None)))
                .collect(),
            None => readable(load_native_certs()),
        };
        (Instant::now(), certificates)
    });
    certificates.clone()
}

fn readable(found: CertificateResult) -> Vec<CertificateDer<'static>> {
    for error in &found.errors {
        tracing::debug!("Some root certificates cannot be read: {error}");
    }
    found.certs
}
