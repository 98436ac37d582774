//! The errors of signers. Each error message tells the operator what to do.

use cluster::GroupKey;
use remedy::{Explain, Explanation};

/// Why a message was not signed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.explain())]
pub enum SignerError {
    /// There is no key share of the validator.
    NoShare {
        /// The validator.
        key: GroupKey,
    },
    /// The ledger has not recorded the message, or the message needs the operator's consent.
    NotPermitted {
        /// The validator.
        key: GroupKey,
    },
    /// The remote signer cannot be reached, or broke the connection.
    Unreachable {
        /// The signer's URL.
        signer: String,
        /// What went wrong.
        why: String,
    },
    /// One side has rejected the other's TLS certificate.
    Certificate {
        /// The signer's URL.
        signer: String,
        /// Whose certificate was refused, why, and what the operator can do.
        why: String,
    },
    /// The remote signer did not answer by the duty's deadline.
    TimedOut {
        /// The signer's URL.
        signer: String,
    },
    /// The remote signer does not have the key share (404).
    UnknownKey {
        /// The signer's URL.
        signer: String,
        /// The validator.
        key: GroupKey,
    },
    /// The remote signer has the whole key of a validator.
    WholeKey {
        /// The signer's URL.
        signer: String,
        /// The validator.
        key: GroupKey,
    },
    /// The remote signer's own slashing protection refuses (412).
    SlashingProtection {
        /// The signer's URL.
        signer: String,
        /// The validator.
        key: GroupKey,
        /// The signer's error message.
        message: String,
    },
    /// The remote signer answers with another error.
    Failed {
        /// The signer's URL.
        signer: String,
        /// The HTTP status.
        status: u16,
        /// The signer's error message.
        message: String,
        /// The pause before the next request that the signer asks for.
        retry_after: Option<std::time::Duration>,
    },
    /// The remote signer refuses the kinds of messages that are new in the Gloas fork.
    LacksGloas {
        /// The signer's URL.
        signer: String,
        /// The HTTP status.
        status: u16,
        /// The signer's error message.
        message: String,
    },
    /// The remote signer's answer is not a signature.
    NoSignature {
        /// The signer's URL.
        signer: String,
        /// What is wrong with the answer.
        why: String,
    },
    /// The remote signer's signature does not verify under this node's key share.
    WrongSignature {
        /// The signer's URL.
        signer: String,
        /// The validator.
        key: GroupKey,
    },
    /// This release of Phalanx cannot ask a remote signer to sign this kind of message. The operator has to update Phalanx, not the signer.
    NoRequest {
        /// The signer's URL.
        signer: String,
    },
    /// The remote signer's list of keys cannot be parsed.
    NoKeyList {
        /// The signer's URL.
        signer: String,
        /// What is wrong with the answer.
        why: String,
    },
}

impl Explain for SignerError {
    fn explain(&self) -> Explanation {
        match self {
            SignerError::NoShare { key } => {
                Explanation::new(format!("there is no key share of validator {key} here"))
                    .help("add its keystore")
            }
            SignerError::NotPermitted { key } => Explanation::new(format!(
                "the slashing ledger has not permitted this signature of validator {key}"
            ))
            .help("check the ledger with `phalanx status`"),
            SignerError::Unreachable { signer, why } => {
                Explanation::new(format!("the remote signer {signer} cannot be reached ({why})"))
                    .help("check that it runs, and its address")
            }
            SignerError::Certificate { signer, why } => Explanation::new(format!(
                "no connection to the remote signer {signer}, because a certificate is not \
                 accepted: {why}"
            )),
            SignerError::TimedOut { signer } => {
                Explanation::new(format!("the remote signer {signer} did not answer in time"))
                    .help("check its load, and the way to it")
            }
            SignerError::UnknownKey { signer, key } => Explanation::new(format!(
                "the remote signer {signer} does not have the key share of validator {key}"
            ))
            .help("load it there"),
            SignerError::WholeKey { signer, key } => Explanation::new(format!(
                "the remote signer {signer} has the whole key of validator {key}, not only a share"
            ))
            .help("remove it there; it must never sign while the cluster runs"),
            SignerError::SlashingProtection { signer, key, message } => Explanation::new(format!(
                "the slashing protection of the remote signer {signer} refuses to sign for \
                 validator {key} ({message})"
            ))
            .help("make sure that nothing else signs with this key share"),
            SignerError::Failed { signer, status, message, .. } => Explanation::new(format!(
                "the remote signer {signer} answers with status {status} ({message})"
            ))
            .help(status_remedy(*status, message)),
            SignerError::LacksGloas { signer, status, message } => Explanation::new(format!(
                "the remote signer {signer} refuses a message of Gloas with status {status} \
                 ({message}). From that fork on it would sign no payloads, payload attestations or \
                 proposer preferences"
            ))
            .help(
                "update it to a release that knows Gloas on this network (Web3Signer: one whose \
                 release notes name this network's fork)",
            ),
            SignerError::NoSignature { signer, why } => {
                Explanation::new(format!("the answer of the remote signer {signer} is no signature ({why})"))
                    .help("check that a signer is at this address")
            }
            SignerError::WrongSignature { signer, key } => Explanation::new(format!(
                "the signature of the remote signer {signer} is not by this node's key share of \
                 validator {key}"
            ))
            .help("check the signer's keystores and its network"),
            SignerError::NoRequest { signer } => {
                Explanation::new(format!("this release cannot ask the remote signer {signer} to sign this"))
                    .help("install a newer one")
            }
            SignerError::NoKeyList { signer, why } => Explanation::new(format!(
                "the answer of the remote signer {signer} is no list of keys ({why})"
            ))
            .help("check that a signer is at this address"),
        }
    }
}

/// Returns advice for the operator about a remote signer's HTTP status.
fn status_remedy(status: u16, message: &str) -> &'static str {
    match status {
        300..=399 => "it redirects to another address; name that one",
        401 => "check the user and the password in its address",
        403 if message.contains("Host not authorized") => {
            "add the host name of its address to Web3Signer's --http-host-allowlist, which by default has only localhost and 127.0.0.1"
        }
        403 => {
            "check the user and the password in its address; Web3Signer also has to list the host name of that address in \
             --http-host-allowlist"
        }
        404 => "check the path in its address",
        429 | 503 => "it has too much to do or is still starting; see its log",
        _ => "see its log",
    }
}

impl SignerError {
    /// Whether the signer refused because signing would be unsafe. After a refusal, no other signer is asked.
    pub fn is_refusal(&self) -> bool {
        matches!(
            self,
            SignerError::NotPermitted { .. }
                | SignerError::SlashingProtection { .. }
                | SignerError::WholeKey { .. }
        )
    }

    /// The reason as one word, for metrics and logs.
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
            SignerError::LacksGloas { .. } => "signer_lacks_gloas",
            SignerError::NoSignature { .. } => "signer_no_signature",
            SignerError::WrongSignature { .. } => "signer_wrong_signature",
            SignerError::NoKeyList { .. } => "signer_no_key_list",
            SignerError::NoRequest { .. } => "signer_no_request",
        }
    }
}
