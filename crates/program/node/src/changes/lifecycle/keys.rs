//! Executes the actions from `Lifecycle::step` that touch the key shares, the slashing protection database, or the recovery secret, which
//! decrypts backups of the key shares.

use std::collections::BTreeSet;

use custody::Consent;
use eth::{Epoch, SignedVoluntaryExit};
use reconfiguration::lifecycle::Exit;
use signer::ShareSigner;
use store::exits::ExitStore;
use store::names;
use tokio::task::block_in_place;

use crate::changes::context::Context;
use crate::keeper::request::Request;

/// Makes `last` the final epoch of the key shares, so that the slashing protection database rejects all later blocks and attestations. The
/// node keeps running after that epoch, because it may still need the shares to sign exits.
///
/// Logs a warning if the database had no final epoch yet, and `last` comes from the other operators' signed reports of a resharing. This
/// node may have missed that resharing, and so have no new key shares to continue with.
pub(super) async fn expire(context: &Context, last: Epoch) {
    let had_last_epoch = matches!(context.ledger.promised_handover().await, Ok(Some(_)));
    context.ledger.expire(last).await;
    // `last` comes either from the peers' proof or from a recovered lock. Warn only in the first case. With a recovered lock, the node
    // already has its new key shares.
    let is_proven_by_peers = context.proofs.watch().borrow().last_epoch() == Some(last);
    if is_proven_by_peers && !had_last_epoch {
        tracing::warn!(
            topic = "change",
            "Peers proved that this node's key shares expire after epoch {last}; it will not sign later attestations or blocks with them"
        );
    }
}

/// Archives the key shares of an operator that has left the cluster, and shuts the node down.
pub(super) async fn leave(context: &Context) {
    if context.shutdown.is_cancelled() {
        return;
    }
    if let Err(error) = context.keeper.notify(Request::Leave).await {
        tracing::error!(topic = "change", %error, "Failed to move expired key shares to former-locks");
    }
    tracing::warn!(
        topic = "change",
        help = "disable its service. Keep its directory and backups until the other operators confirm that their new key shares are \
                safe, then run `phalanx keys drop-former`",
        "You have left the cluster, stopping the node permanently"
    );
    context.shutdown.cancel();
}

/// Signs the pending voluntary exits in `wanted` again, with the key shares of the new cluster lock `next`. Partial signatures from the old
/// key shares cannot be combined with those from the new ones.
pub(super) async fn carry_exits(
    context: &Context,
    next: &cluster::Lock,
    wanted: &BTreeSet<Exit>,
) -> Result<(), crate::Error> {
    let share_index =
        context.lock.share_index(&context.key.public_key()).expect("a running node is in its lock");
    // `consent` lists the exits that the new key shares may sign.
    let consent = block_in_place(|| {
        let mut pending = ExitStore::partial(&context.config.data).by_validator();
        pending.retain(|(key, exit)| wanted.contains(&(*key, exit.message)));
        // Keep only the exits that were validly signed with the old key share. That signature proves that the operator wanted the exit.
        Consent::signed_before(&pending, &context.lock, share_index, &context.spec)
    });
    let exits = consent.messages();
    let lock_rotation = context.lock_rotation();
    let sources = context.keystores(lock_rotation.output().join(names::KEYSTORES));
    let validators: Vec<_> = exits.iter().map(|(key, _)| *key).collect();
    let signer = ShareSigner::open(&sources, next, &validators).await?;
    let exits_of_next_lock = lock_rotation.exits();
    let signatures = signer.exits(&consent, &context.spec).await?;
    for ((key, message), signature) in exits.iter().zip(signatures) {
        exits_of_next_lock.store_newly_signed(key, SignedVoluntaryExit { message: *message, signature })?;
    }
    Ok(())
}
