//! The TLS configuration for a remote signer: which server certificates are trusted, and which client certificate this node presents.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use custody::Error;
use error_help::{Explain, Explanation};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{AlertDescription, CertificateError, ClientConfig};

use super::RemoteSignerConfig;

/// Builds the TLS client configuration from the certificate files.
///
/// # Errors
/// Fails if a file is unusable. The error says which one, and how to fix it.
pub(super) fn client_tls(config: &RemoteSignerConfig) -> Result<ClientConfig, Explanation> {
    let builder = match &config.certificate_authority {
        Some(path) => https::config_trusting(read_certificates(path)?),
        None => https::config_trusting_system(),
    };
    let builder = builder.ok_or(
        Explanation::new("no trusted certificate is available")
            .help("provide the signer's certificate or that of its CA"),
    )?;
    let Some((certificate, key)) = &config.client_certificate else {
        return Ok(builder.with_no_client_auth());
    };
    let chain = read_certificates(certificate)?;
    let secret =
        builder.crypto_provider().key_provider.load_private_key(private_key(key)?).map_err(|_| {
            Explanation::new(format!("{} contains an unsupported key type", key.display()))
                .help("use RSA (2048 to 4096 bits), P-256, P-384 or Ed25519")
        })?;
    // rustls compares the keys only in certificates of version 3. `openssl x509 -req` long made version 1, which signers accept.
    if secret.public_key().is_some_and(|public| !chain[0].windows(public.len()).any(|part| part == &*public))
    {
        return Err(Explanation::new(format!(
            "{} is not the private key for {}",
            key.display(),
            certificate.display()
        ))
        .help("use the key that matches the first certificate in that file"));
    }
    Ok(builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(CertifiedKey::new(chain, secret)))))
}

/// If `error` was caused by one side rejecting the other's certificate, returns the reason and how to fix it.
pub(super) fn rejection(error: &(dyn std::error::Error + 'static)) -> Option<String> {
    match https::tls_error(error)? {
        rustls::Error::InvalidCertificate(why) => Some(describe(why)),
        rustls::Error::AlertReceived(alert) if is_about_certificate(*alert) => Some(format!(
            "the signer rejected this node's certificate ({alert:?}): configure the signer to trust it"
        )),
        _ => None,
    }
}

fn describe(why: &CertificateError) -> String {
    match why {
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
            "the signer's certificate has expired: renew it".to_owned()
        }
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
            "the signer's certificate is not valid yet: check the clocks on both machines".to_owned()
        }
        CertificateError::UnknownIssuer | CertificateError::BadSignature => UNKNOWN.to_owned(),
        why if https::is_marked_as_authority(why) => UNKNOWN.to_owned(),
        other if format!("{other:?}").contains("UnsupportedCertVersion") => {
            "the signer's certificate is X.509 version 1, which cannot include a host name: create a version 3 certificate with a \
             subjectAltName".to_owned()
        }
        other => format!("the signer's certificate is invalid: {other}"),
    }
}

const UNKNOWN: &str = "the signer's certificate is not trusted: pass it, or the certificate of the CA that signed it, with --web3signer-ca-file";

fn is_about_certificate(alert: AlertDescription) -> bool {
    matches!(
        alert,
        AlertDescription::CertificateRequired
            | AlertDescription::BadCertificate
            | AlertDescription::UnsupportedCertificate
            | AlertDescription::CertificateRevoked
            | AlertDescription::CertificateExpired
            | AlertDescription::CertificateUnknown
            | AlertDescription::UnknownCA
            | AlertDescription::AccessDenied
            // The authority that signed it has the name of the one that the signer knows, and another key.
            | AlertDescription::DecryptError
    )
}

fn read_certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, Explanation> {
    let pem = read(path)?;
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&pem).collect();
    match all {
        Ok(all) if !all.is_empty() => Ok(all),
        _ => Err(Explanation::new(format!("{} contains no certificate", path.display()))
            .help("use a file with a -----BEGIN CERTIFICATE----- block")),
    }
}

fn private_key(path: &Path) -> Result<PrivateKeyDer<'static>, Explanation> {
    let unusable = |_| {
        Explanation::new(format!("{} contains no readable private key", path.display()))
            .help("use a file with an unencrypted -----BEGIN PRIVATE KEY----- block")
    };
    PrivateKeyDer::from_pem_slice(&read(path)?).map_err(unusable)
}

fn read(path: &Path) -> Result<Vec<u8>, Explanation> {
    fs::read(path).map_err(|cause| Error::Io { path: path.to_owned(), action: "read", cause }.explain())
}
