//! Errors from local and remote signers. Each error message includes advice for the operator.

use cluster::GroupKey;
use error_help::{Explain, Explanation};

/// Why a message was not signed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.explain())]
pub enum SignerError {
    /// No key share is available for the validator.
    NoShare {
        /// The validator.
        key: GroupKey,
    },
    /// The message needs an approval that it does not have. A block or an attestation must first be recorded in the slashing protection
    /// database. An exit, a builder registration or a deposit needs the operator's consent, and is signed separately.
    NotPermitted {
        /// The public key of the validator for which signing was refused.
        key: GroupKey,
    },
    /// The remote signer cannot be reached, or broke the connection.
    Unreachable {
        /// The signer's URL.
        signer: String,
        /// What went wrong.
        why: String,
    },
    /// The node or the remote signer rejected the other's TLS certificate.
    Certificate {
        /// The signer's URL.
        signer: String,
        /// Whose certificate was refused, why, and what the operator can do.
        why: String,
    },
    /// The remote signer did not respond by the duty's deadline.
    TimedOut {
        /// The signer's URL.
        signer: String,
    },
    /// The remote signer does not have the key share (404).
    UnknownKey {
        /// The signer's URL.
        signer: String,
        /// The public key of the validator whose key share the remote signer does not have.
        key: GroupKey,
    },
    /// The remote signer holds a validator's whole key instead of a key share.
    WholeKey {
        /// The signer's URL.
        signer: String,
        /// The validator whose full private key the remote signer holds.
        key: GroupKey,
    },
    /// The remote signer's own slashing protection rejected the message (412).
    SlashingProtection {
        /// The signer's URL.
        signer: String,
        /// The validator.
        key: GroupKey,
        /// The signer's error message.
        message: String,
    },
    /// The remote signer returned an HTTP error that no other variant covers.
    Failed {
        /// The signer's URL.
        signer: String,
        /// The HTTP status code of the signer's response.
        status: u16,
        /// The signer's error message.
        message: String,
        /// The delay that the signer requested before the next attempt.
        retry_after: Option<std::time::Duration>,
    },
    /// The remote signer does not support a message of a fork from Gloas on.
    LacksFork {
        /// The signer's URL.
        signer: String,
        /// The message's fork.
        fork: eth::Fork,
        /// The HTTP status code of the signer's response.
        status: u16,
        /// The signer's error message.
        message: String,
    },
    /// The remote signer's response is not a signature.
    NoSignature {
        /// The signer's URL.
        signer: String,
        /// What is wrong with the response.
        why: String,
    },
    /// The remote signer's signature does not verify under this node's key share.
    WrongSignature {
        /// The signer's URL.
        signer: String,
        /// The validator.
        key: GroupKey,
    },
    /// This Phalanx release cannot build a remote signing request for this message type. The operator has to update Phalanx, not the
    /// signer.
    NoRequest {
        /// The signer's URL.
        signer: String,
    },
    /// The remote signer's list of keys cannot be parsed.
    NoKeyList {
        /// The signer's URL.
        signer: String,
        /// What is wrong with the response.
        why: String,
    },
}

impl Explain for SignerError {
    fn explain(&self) -> Explanation {
        match self {
            SignerError::NoShare { key } => {
                Explanation::new(format!("no key share found for validator {key}"))
                    .help("add its keystore")
            }
            SignerError::NotPermitted { key } => Explanation::new(format!(
                "slashing protection did not allow this signature for validator {key}"
            ))
            .help("check the slashing DB with `phalanx status`"),
            SignerError::Unreachable { signer, why } => {
                Explanation::new(format!("the remote signer {signer} is unreachable ({why})"))
                    .help("check that it is running and that the URL is correct")
            }
            SignerError::Certificate { signer, why } => Explanation::new(format!(
                "TLS certificate error while connecting to the remote signer {signer}: {why}"
            )),
            SignerError::TimedOut { signer } => {
                Explanation::new(format!("the remote signer {signer} timed out"))
                    .help("check its load and the network connection")
            }
            SignerError::UnknownKey { signer, key } => Explanation::new(format!(
                "the remote signer {signer} does not have the key share for validator {key}"
            ))
            .help("import the key share into the signer"),
            SignerError::WholeKey { signer, key } => Explanation::new(format!(
                "the remote signer {signer} has the full key of validator {key}, not just a key share"
            ))
            .help("remove the full key from the signer; it must never sign while the cluster is running"),
            SignerError::SlashingProtection { signer, key, message } => Explanation::new(format!(
                "slashing protection on the remote signer {signer} blocked a signature for validator {key} ({message})"
            ))
            .help("make sure that nothing else is signing with this key share"),
            SignerError::Failed { signer, status, message, .. } => Explanation::new(format!(
                "the remote signer {signer} returned status {status} ({message})"
            ))
            .help(status_help(*status, message)),
            SignerError::LacksFork { signer, fork, status, message } => Explanation::new(format!(
                "the remote signer {signer} rejected a {} message with status {status} ({message}). After the fork, it would not \
                 sign blocks, payloads, payload attestations or proposer preferences",
                fork.title()
            ))
            .help(format!(
                "update it to a release that supports {} on this network (for Web3Signer, one whose release notes mention this \
                 network's fork)",
                fork.title()
            )),
            SignerError::NoSignature { signer, why } => {
                Explanation::new(format!("the remote signer {signer} did not return a valid signature ({why})"))
                    .help("check that the URL points to a remote signer")
            }
            SignerError::WrongSignature { signer, key } => Explanation::new(format!(
                "the signature from the remote signer {signer} does not match this node's key share for validator {key}"
            ))
            .help("check the signer's keystores and network setting"),
            SignerError::NoRequest { signer } => {
                Explanation::new(format!("this release cannot request this type of signature from the remote signer {signer}"))
                    .help("upgrade Phalanx")
            }
            SignerError::NoKeyList { signer, why } => Explanation::new(format!(
                "the remote signer {signer} did not return a valid key list ({why})"
            ))
            .help("check that the URL points to a remote signer"),
        }
    }
}

/// Returns advice for the operator about a remote signer's HTTP status.
fn status_help(status: u16, message: &str) -> &'static str {
    match status {
        300..=399 => "the URL redirects; use the address that it redirects to",
        401 => "check the username and password in the URL",
        403 if message.contains("Host not authorized") => {
            "add the URL's host name to Web3Signer's --http-host-allowlist, which by default allows only localhost and 127.0.0.1"
        }
        403 => {
            "check the username and password in the URL; Web3Signer also needs the URL's host name in --http-host-allowlist"
        }
        404 => "check the path in the URL",
        429 | 503 => "the signer is overloaded or still starting; check its log",
        _ => "check the signer's log",
    }
}

impl SignerError {
    /// Returns true if the signer refused because signing would be unsafe. After such a rejection, no other signer is tried.
    pub fn is_rejection(&self) -> bool {
        matches!(
            self,
            SignerError::NotPermitted { .. }
                | SignerError::SlashingProtection { .. }
                | SignerError::WholeKey { .. }
        )
    }

    /// Returns a short code for the error, for metrics and logs.
    pub fn code(&self) -> &'static str {
        match self {
            SignerError::NoShare { .. } => "no_share",
            SignerError::NotPermitted { .. } => "not_permitted",
            SignerError::Unreachable { .. } => "signer_unreachable",
            SignerError::Certificate { .. } => "signer_certificate",
            SignerError::TimedOut { .. } => "signer_timed_out",
            SignerError::UnknownKey { .. } => "signer_unknown_key",
            SignerError::WholeKey { .. } => "signer_whole_key",
            SignerError::SlashingProtection { .. } => "signer_slashing_protection",
            SignerError::Failed { .. } => "signer_failed",
            SignerError::LacksFork { .. } => "signer_lacks_gloas",
            SignerError::NoSignature { .. } => "signer_no_signature",
            SignerError::WrongSignature { .. } => "signer_wrong_signature",
            SignerError::NoKeyList { .. } => "signer_no_key_list",
            SignerError::NoRequest { .. } => "signer_no_request",
        }
    }
}
