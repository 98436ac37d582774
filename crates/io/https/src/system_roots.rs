//! Loads the system's root certificates, and keeps them available to a sandboxed process.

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

/// Minimum interval between reloads of the root certificates, which any server with a bad certificate can trigger.
const RELOAD_INTERVAL: Duration = Duration::from_millis(500);

/// The root certificates and the paths of the CA bundle files, as cached by `keep_system_certificates` before the process enters its
/// sandbox. Unset in a process that never calls that function.
static KEPT: OnceLock<Kept> = OnceLock::new();

static RELOADED: Mutex<Option<(Instant, Vec<CertificateDer<'static>>)>> = Mutex::new(None);

struct Kept {
    certificates: Vec<CertificateDer<'static>>,
    bundles: Vec<PathBuf>,
}

/// Caches the system's root certificates for the rest of the process's life. Call this before entering the sandbox, which blocks access to
/// certificate directories. The sandboxed process can reload certificates only from the files in [`certificate_bundles`].
pub fn keep_system_certificates() {
    let mut bundles = certificate_bundles();
    bundles.retain(|bundle| bundle.exists());

    let kept = Kept { certificates: system_certificates(), bundles };
    KEPT.get_or_init(|| kept);
}

/// Returns the system's root certificates. `SSL_CERT_FILE` and `SSL_CERT_DIR` override the default locations.
pub fn system_certificates() -> Vec<CertificateDer<'static>> {
    match KEPT.get() {
        Some(kept) => kept.certificates.clone(),
        None => readable(load_native_certs()),
    }
}

/// Returns the paths of the CA bundle files from which a sandboxed process may reload the root certificates.
///
/// Certificate directories are left out, because they may also hold private keys. So the list is empty if `SSL_CERT_DIR` is set and
/// `SSL_CERT_FILE` is not.
pub fn certificate_bundles() -> Vec<PathBuf> {
    let has_directories = std::env::var_os("SSL_CERT_DIR").is_some_and(|list| !list.is_empty());
    match std::env::var_os("SSL_CERT_FILE") {
        Some(file) => vec![file.into()],
        None if has_directories => Vec::new(),
        None => BUNDLES.map(PathBuf::from).into(),
    }
}

/// Reloads the root certificates from disk, at most once per `RELOAD_INTERVAL`.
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
