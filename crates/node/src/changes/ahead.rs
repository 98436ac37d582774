//! What a node does while its next lock waits, so that the switch has little left to do.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use custody::Passphrase;
use parking_lot::Mutex;
use setup::keymanager::KeyManager;
use store::names;
use store::succession::NextLock;
use tokio::sync::oneshot;
use tokio_util::task::AbortOnDropHandle;

use super::context::Context;
use crate::config::SwitchKeyManager;

/// Returns the next lock once the node's start would accept it. Until then `text` and the log say what is wrong with it.
pub(super) async fn verified_lock(context: &Context, text: &Mutex<Option<String>>) -> NextLock {
    let (usual, mut logged) = (text.lock().clone(), None);
    loop {
        let (membership, succession) = (context.config.membership(), context.succession());
        let (sender, verified) = oneshot::channel();
        let verify = move || drop(sender.send(succession.verified_next_lock(&membership)));
        // The process waits for its pool of threads when it ends, and a stop must not wait for this work.
        std::thread::Builder::new()
            .name("next-lock".to_owned())
            .spawn(verify)
            .expect("the system has threads");
        match verified.await {
            Ok(Ok(Some(next))) => {
                tracing::debug!(topic = "change", "the next cluster lock is verified");
                *text.lock() = usual;
                return next;
            }
            Ok(Err(error)) => {
                let said = format!(
                    "this node does not switch to its next lock, because it could not start with it: {error}. Put another operator's copy \
                     of the new cluster-lock.json into {}; the node then goes on by itself",
                    context.succession().output().display()
                );
                if logged.replace(said.clone()).as_ref() != Some(&said) {
                    tracing::error!(topic = "change", "{said}");
                }
                *text.lock() = Some(said);
            }
            Ok(Ok(None)) | Err(_) => {}
        }
        tokio::time::sleep(Duration::from_millis(context.spec.slot_duration_ms)).await;
    }
}

/// Begins to give the new keystores to the keymanager, if the node has one. Dropping the handle ends the import.
pub(super) fn deliver(context: &Arc<Context>) -> Option<AbortOnDropHandle<()>> {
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
