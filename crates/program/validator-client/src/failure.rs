//! The reasons why the validator client can fail a duty.

use beacon::server::ApiError;
use custody::SignerError;
use duty::Reason;
use slashing::Rejection;

const STOPPING: &str = "stopping";

/// Why the client's part of a duty failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Failure {
    /// The node returned an error: it had no data for the client to sign, or it rejected the client's signed message.
    #[error("the node rejected the request: {0}")]
    Node(ApiError),
    /// The Phalanx node rejected a partial signature from the signer, because it does not verify against the public key of this operator's
    /// key share.
    #[error(
        "the signer returned a signature that does not match this node's key share: check its keystores and network setting"
    )]
    WrongSignature,
    #[error(transparent)]
    Signer(#[from] SignerError),
    /// The slashing ledger does not permit the signature.
    #[error("slashing protection blocked the signature: {0}")]
    Ledger(Rejection),
    /// The beacon node's head is optimistic: its execution client has not verified it yet. So no sync committee duty is signed.
    #[error("{}", Reason::HeadOptimistic.text())]
    HeadOptimistic,
    #[error("no beacon node reported the chain head in time: check that your beacon nodes are running")]
    NoHead,
    /// The deadline had already passed when the request went to the signer.
    #[error("the slot ended before the signer could be asked to sign")]
    NoTimeLeft,
    /// The Phalanx node's response does not match the request, such as attestation data for another slot. Also used if the node returns no
    /// selection proofs in time. The string describes the problem.
    #[error("unexpected response from the node: {0}")]
    OtherDuty(String),
}

pub fn optimistic_head() -> ApiError {
    ApiError::new(503, Reason::HeadOptimistic.code(), Reason::HeadOptimistic.text())
}

/// The error that a node returns once it is shutting down.
pub fn node_stopping() -> ApiError {
    ApiError::new(503, STOPPING, "the node is shutting down")
}

impl From<ApiError> for Failure {
    fn from(error: ApiError) -> Failure {
        match error.reason {
            code if code == Reason::WrongSignature.code() => Failure::WrongSignature,
            code if code == Reason::HeadOptimistic.code() => Failure::HeadOptimistic,
            _ => Failure::Node(error),
        }
    }
}

impl Failure {
    /// Converts a signer's error into a duty failure. `had_time` is false if the deadline had already passed before the signer was called.
    /// A timeout then becomes `Failure::NoTimeLeft`, and is not blamed on the signer.
    pub(crate) fn of_signer(error: SignerError, had_time: bool) -> Failure {
        match error {
            SignerError::TimedOut { .. } if !had_time => Failure::NoTimeLeft,
            error => error.into(),
        }
    }

    /// Whether the failure deserves a warning. The node itself already logs a slashed validator, a shutdown, the brake, and a refusal by
    /// slashing protection.
    pub(crate) fn is_noteworthy(&self) -> bool {
        match self {
            Failure::Ledger(Rejection::ValidatorSlashed) => false,
            Failure::Node(error) => {
                ![STOPPING, Reason::Brake.code(), Reason::LedgerRefused.code()].contains(&error.reason)
            }
            _ => true,
        }
    }

    pub fn code(&self) -> &'static str {
        match self {
            Failure::Node(error) => error.reason,
            Failure::WrongSignature => "signer_wrong_signature",
            Failure::Signer(error) => error.code(),
            Failure::Ledger(_) => "ledger_refused",
            Failure::HeadOptimistic => Reason::HeadOptimistic.code(),
            Failure::NoHead => Reason::BeaconNodeSilent.code(),
            Failure::NoTimeLeft => Reason::Expired.code(),
            Failure::OtherDuty(_) => "other_duty",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_planned_stop_causes_no_warning_for_each_duty() {
        assert!(!Failure::from(node_stopping()).is_noteworthy());
        assert!(!Failure::Ledger(Rejection::ValidatorSlashed).is_noteworthy());
        assert!(Failure::from(ApiError::new(503, Reason::Expired.code(), "")).is_noteworthy());
    }

    #[test]
    fn a_wrong_signature_is_the_signers_fault() {
        let code = |reason: Reason| Failure::from(ApiError::new(400, reason.code(), reason.text())).code();
        assert_eq!(code(Reason::WrongSignature), "signer_wrong_signature");
        assert_eq!(code(Reason::Expired), Reason::Expired.code());
    }
}
