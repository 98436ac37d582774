//! Signs and submits builder registrations for the devnet's validator client.

use std::sync::Arc;
use std::time::{Duration, Instant};

use custody::{Consent, Signer as _, SigningOrder};
use eth::{Container, PublicKeyBytes, SignedValidatorRegistration, ValidatorRegistration};

use super::Session;
use super::api::Failure;

pub(super) const GAS_LIMIT: u64 = 60_000_000;
const TIMEOUT: Duration = Duration::from_secs(60);

/// Submits a builder registration for every validator to the node, as an external validator client would. Each is signed with this client's
/// key share. Builders cannot use such partial signatures, so the node sends them the cluster's fully signed registrations instead.
pub(super) async fn register(session: &Arc<Session>) -> Result<(), Failure> {
    let (timestamp, fee_recipient) = (session.unix_now(), session.node.fee_recipient);
    let message = |pubkey: PublicKeyBytes| ValidatorRegistration {
        fee_recipient,
        gas_limit: GAS_LIMIT,
        timestamp,
        pubkey,
    };
    let messages: Vec<_> = session.validators().into_values().map(message).collect();
    let (consent, genesis) =
        (Consent::given_by_operator(&messages), session.spec.genesis.genesis_fork_version);
    let signatures =
        session.signer.sign(SigningOrder::registrations(&consent, genesis, Instant::now() + TIMEOUT)).await;
    let signed = messages.into_iter().zip(signatures).filter_map(|(message, signature)| {
        Some(SignedValidatorRegistration { message, signature: signature.ok()? })
    });
    // A list of items of fixed size is the items, one after the other.
    let ssz = signed.flat_map(|registration| registration.to_ssz()).collect();
    session.node.api.submit_ssz("eth/v1/validator/register_validator", None, ssz).await
}
