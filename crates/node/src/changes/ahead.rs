//! What a node does while its next lock waits, so that the switch has little left to do.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use cluster::Lock;
use custody::Passphrase;
use setup::keymanager::KeyManager;
use store::names;
use tokio_util::task::AbortOnDropHandle;

use super::context::Context;
use crate::config::SwitchKeyManager;

/// Begins that work. Dropping the handle ends the import.
pub(super) fn prepare(context: &Arc<Context>, next: &Lock) -> Option<AbortOnDropHandle<()>> {
    let (membership, next, succession) = (context.config.membership(), next.clone(), context.succession());
    let verify = move || match store::cluster_files::verify_ahead(&membership, &next, succession.directory())
    {
        Ok(()) => tracing::debug!(topic = "change", "the next cluster lock is verified"),
        Err(error) => {
            tracing::warn!(topic = "change", %error, "the node will verify its next lock at the switch")
        }
    };
    // The process waits for its pool of threads when it ends, and the switch must not wait for this.
    std::thread::Builder::new().name("next-lock".to_owned()).spawn(verify).expect("the system has threads");
    let manager = context.config.switch_keymanager.clone()?;
    Some(AbortOnDropHandle::new(tokio::spawn(deliver_keystores(Arc::clone(context), manager))))
}

/// Gives the new keystores to the validator client or remote signer, and tries again in each slot until it has them.
async fn deliver_keystores(context: Arc<Context>, manager: SwitchKeyManager) {
    let (keystores, mut logged) = (context.succession().output().join(names::KEYSTORES), None);
    loop {
        match import(&context, &manager, &keystores).await {
            Ok(keystores) => {
                return tracing::info!(
                    topic = "change",
                    keystores,
                    "the keymanager has imported the new keystores"
                );
            }
            Err(error) if logged.replace(error.to_string()) != Some(error.to_string()) => tracing::warn!(
                topic = "change", %error, directory = %keystores.display(),
                "the keymanager does not have the new keystores yet. The node tries again until the switch; after that, import them yourself"
            ),
            Err(_) => {}
        }
        tokio::time::sleep(Duration::from_millis(context.spec.slot_duration_ms)).await;
    }
}

async fn import(
    context: &Context,
    SwitchKeyManager { address, token_file }: &SwitchKeyManager,
    keystores: &Path,
) -> Result<usize, setup::Error> {
    // A client may write a new token when it restarts.
    let token = Passphrase::read(token_file)?.expose().trim().to_owned();
    let manager = KeyManager { address: address.clone(), token: token.into() };
    // Encrypting the keystores takes long, so a client that is away must be noticed first.
    manager.check_access().await?;
    manager.import(keystores, context.config.validator_keys_passphrase.as_ref()).await
}
