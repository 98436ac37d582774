//! Signs and submits voluntary exits for the devnet's validator client.

use std::time::{Duration, Instant};

use beacon::server::Backend as _;
use cluster::GroupKey;
use custody::{Consent, Signer as _, SigningOrder};
use eth::{SignedVoluntaryExit, VoluntaryExit};

use super::Session;
use super::api::Failure;

const TIMEOUT: Duration = Duration::from_secs(60);

pub(super) async fn exit(session: &Session, message: VoluntaryExit) -> Result<(), Failure> {
    let unknown = || Failure::Own(format!("no validator {}", message.validator_index));
    let key = GroupKey(*session.validators().get(&message.validator_index).ok_or_else(unknown)?);
    let order = SigningOrder::exits(
        &Consent::given_by_operator(&[(key, message)]),
        &session.spec,
        Instant::now() + TIMEOUT,
    );
    let signature =
        session.signer.sign(order).await.remove(0).map_err(|why| Failure::Own(why.to_string()))?;
    let submitted = session.node.submit_exit(SignedVoluntaryExit { message, signature }).await;
    submitted.map_err(|why| Failure::Own(validator_client::Failure::from(why).to_string()))
}
