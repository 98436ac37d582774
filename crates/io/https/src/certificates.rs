//! TLS certificate verification, both for servers that the node connects to and for clients of its own server.
//!
//! Verification follows WebPKI, with one exception: `openssl req -x509` marks its certificates as CAs, and WebPKI rejects a CA certificate
//! that a server presents as its own. Such a certificate is accepted if the operator trusts exactly that certificate. No other certificate
//! is affected.

use std::error::Error;
use std::io;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WantsClientCert, WebPkiServerVerifier, verify_server_name};
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{
    CertificateError, ClientConfig, ConfigBuilder, DigitallySignedStruct, DistinguishedName, OtherError,
    RootCertStore, SignatureScheme, WantsVerifier,
};

use crate::system_roots::{reloaded_certificates, system_certificates};

/// Help text for the operator when a server's certificate is rejected.
pub const CERTIFICATE_HELP: &str = "renew the certificate, or add it or its CA to this machine's trusted certificates (see docs/operate/beacon-nodes.md)";

/// The TLS configuration for connections to servers. It trusts the system's root certificates.
///
/// # Errors
/// When the system has no root certificates.
pub fn client_tls() -> Result<ClientConfig, String> {
    let config = config_trusting_system().ok_or("no root certificates are installed on this system")?;
    Ok(config.with_no_client_auth())
}

/// Like [`client_tls`], but trusts only these certificates.
///
/// # Errors
/// When there is no usable certificate among them.
pub fn client_tls_trusting(trusted: Vec<CertificateDer<'static>>) -> Result<ClientConfig, String> {
    let config = config_trusting(trusted).ok_or("no root certificates are installed on this system")?;
    Ok(config.with_no_client_auth())
}

/// Starts a TLS client configuration that accepts a server certificate if it is in `trusted` or signed by one in `trusted`. Returns `None`
/// if no certificate in `trusted` is usable. The caller adds the client certificate, if any.
pub fn config_trusting(
    trusted: Vec<CertificateDer<'static>>,
) -> Option<ConfigBuilder<ClientConfig, WantsClientCert>> {
    config_with(trusted, None)
}

/// Starts a TLS client configuration that trusts the system's root certificates. Returns `None` if the system has no usable root
/// certificate.
///
/// If a server's certificate fails verification, the root certificates are reloaded, and the check is repeated within the same handshake.
pub fn config_trusting_system() -> Option<ConfigBuilder<ClientConfig, WantsClientCert>> {
    config_with(system_certificates(), Some(reloaded_certificates))
}

fn config_with(
    trusted: Vec<CertificateDer<'static>>,
    reload: Option<Reload>,
) -> Option<ConfigBuilder<ClientConfig, WantsClientCert>> {
    let verifier = Arc::new(Servers { roots: Roots::new(trusted)?, reload });
    Some(builder().dangerous().with_custom_certificate_verifier(verifier))
}

/// Returns a TLS configuration that rejects every server certificate.
pub(crate) fn trusting_none() -> ClientConfig {
    builder().with_root_certificates(RootCertStore::empty()).with_no_client_auth()
}

fn builder() -> ConfigBuilder<ClientConfig, WantsVerifier> {
    ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .expect("AWS-LC speaks the default versions")
}

/// Finds the TLS error in an error's chain of causes, if there is one.
pub fn tls_error<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a rustls::Error> {
    let mut cause = Some(error);
    while let Some(error) = cause {
        // An I/O error does not name the error inside as its source.
        let inside = error.downcast_ref::<io::Error>().and_then(io::Error::get_ref);
        let tls = error.downcast_ref().or_else(|| inside.and_then(|inside| inside.downcast_ref()));
        if tls.is_some() {
            return tls;
        }
        cause = inside.map(|inside| inside as &(dyn Error + 'static)).or_else(|| error.source());
    }
    None
}

/// If `error` was caused by a rejected server certificate, returns the reason for the rejection.
pub fn certificate_rejection(error: &(dyn Error + 'static)) -> Option<String> {
    match tls_error(error) {
        Some(rustls::Error::InvalidCertificate(why)) => Some(describe(why)),
        _ => None,
    }
}

fn describe(why: &CertificateError) -> String {
    match why {
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => "it has expired".to_owned(),
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
            "it is not valid yet: check the clocks on both machines".to_owned()
        }
        CertificateError::UnknownIssuer => "this machine does not trust the CA that signed it".to_owned(),
        CertificateError::BadSignature => {
            "its signature does not match the trusted CA of the same name".to_owned()
        }
        _ if is_marked_as_authority(why) => "this machine does not trust it".to_owned(),
        other => other.to_string(),
    }
}

/// Returns true if the certificate was rejected because it is marked as a CA, but used as an end-entity certificate. A caller that accepts
/// such a certificate anyway need not check its validity period, because WebPKI reports this error only after that check has passed.
pub fn is_marked_as_authority(why: &CertificateError) -> bool {
    let CertificateError::Other(OtherError(why)) = why else { return false };
    matches!(why.downcast_ref(), Some(webpki::Error::CaUsedAsEndEntity))
}

fn is_trusted_itself(
    rejection: &rustls::Error,
    certificate: &CertificateDer<'_>,
    trusted: &[CertificateDer<'static>],
) -> bool {
    matches!(rejection, rustls::Error::InvalidCertificate(why) if is_marked_as_authority(why))
        && trusted.iter().any(|one| one.as_ref() == certificate.as_ref())
}

type Reload = fn() -> Vec<CertificateDer<'static>>;

#[derive(Debug)]
struct Roots {
    trusted: Vec<CertificateDer<'static>>,
    webpki: Arc<WebPkiServerVerifier>,
}

impl Roots {
    /// Builds a verifier for the `trusted` certificates. Returns `None` if none of them is usable.
    fn new(trusted: Vec<CertificateDer<'static>>) -> Option<Roots> {
        let mut roots = RootCertStore::empty();
        // A system's store may contain some certificates that cannot be parsed.
        roots.add_parsable_certificates(trusted.iter().cloned());

        let provider = Arc::new(aws_lc_rs::default_provider());
        let webpki = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider).build().ok()?;
        Some(Roots { trusted, webpki })
    }
}

/// Verifies TLS server certificates with WebPKI, with two additions. A server may present a CA certificate as its own, if exactly that
/// certificate is trusted. And if `reload` is set, a failed check is repeated with reloaded root certificates.
#[derive(Debug)]
struct Servers {
    roots: Roots,
    reload: Option<Reload>,
}

impl ServerCertVerifier for Servers {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let verify = |roots: &Roots| match roots.webpki.verify_server_cert(
            certificate,
            intermediates,
            name,
            ocsp_response,
            now,
        ) {
            Err(rejection) if is_trusted_itself(&rejection, certificate, &roots.trusted) => {
                verify_server_name(&ParsedCertificate::try_from(certificate)?, name)?;
                Ok(ServerCertVerified::assertion())
            }
            result => result,
        };

        // The operator may have renewed the server's certificate together with the trusted ones.
        verify(&self.roots).or_else(|error| {
            let reloaded = self.reload.and_then(|reload| Roots::new(reload()));
            reloaded.and_then(|roots| verify(&roots).ok()).ok_or(error)
        })
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.roots.webpki.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.roots.webpki.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.roots.webpki.supported_verify_schemes()
    }
}

/// Verifies client certificates for a TLS server. A client certificate is accepted if a certificate in `trusted` has signed it, which
/// includes a self-signed certificate that is in `trusted`.
///
/// WebPKI rejects any client certificate that is marked as a CA. This verifier makes an exception if that exact certificate is in
/// `trusted`.
#[derive(Debug)]
struct Clients {
    trusted: Vec<CertificateDer<'static>>,
    inner: Arc<dyn ClientCertVerifier>,
}

/// Returns a verifier that accepts a client certificate if it is in `trusted` or signed by one in `trusted`.
///
/// # Errors
/// Fails if a certificate in `trusted` is unusable.
pub fn client_verifier(trusted: Vec<CertificateDer<'static>>) -> Result<Arc<dyn ClientCertVerifier>, String> {
    let mut roots = RootCertStore::empty();
    for certificate in &trusted {
        roots.add(certificate.clone()).map_err(|error| error.to_string())?;
    }
    let provider = Arc::new(aws_lc_rs::default_provider());
    let inner = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider).build();
    Ok(Arc::new(Clients { trusted, inner: inner.map_err(|error| error.to_string())? }))
}

impl ClientCertVerifier for Clients {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.inner.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        match self.inner.verify_client_cert(certificate, intermediates, now) {
            Err(rejection) if is_trusted_itself(&rejection, certificate, &self.trusted) => {
                Ok(ClientCertVerified::assertion())
            }
            result => result,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.inner.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.inner.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.inner.supported_verify_schemes()
    }
}

#[cfg(test)]
mod tests {
    use parking_lot::Mutex;

    use super::*;

    static ON_DISK: Mutex<Vec<CertificateDer<'static>>> = Mutex::new(Vec::new());

    fn self_signed() -> CertificateDer<'static> {
        let certified = rcgen::generate_simple_self_signed(["beacon".to_owned()]).expect("a certificate");
        certified.cert.der().clone()
    }

    #[test]
    fn a_renewed_certificate_is_accepted_once_it_is_trusted_on_disk() {
        let [old, renewed, foreign] = [(); 3].map(|()| self_signed());
        let roots = Roots::new(vec![old.clone()]).expect("a usable certificate");
        let servers = Servers { roots, reload: Some(|| ON_DISK.lock().clone()) };
        let accepts = |certificate, name: &str| {
            let name = ServerName::try_from(name).expect("a host name");
            servers.verify_server_cert(certificate, &[], &name, &[], UnixTime::now()).is_ok()
        };
        assert!(accepts(&old, "beacon") && !accepts(&renewed, "beacon"));

        ON_DISK.lock().push(renewed.clone());
        assert!(accepts(&renewed, "beacon") && accepts(&old, "beacon"));
        assert!(!accepts(&foreign, "beacon") && !accepts(&renewed, "other"));
    }
}
