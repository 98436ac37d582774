//! Runs a ceremony's local I/O: storing its result, and sending commands to the slashing ledger. Each job is a separate task.

use std::sync::Arc;

use cluster::{GroupKey, Lock};
use custody::{NodeShares, handover};
use dkg::Output;
use error_help::Explanation;
use eth::{Epoch, Root, SignedValidatorRegistration};
use net::ceremony::Host;
use slashing::{Interchange, ValidatorHistory};
use store::directory::{self, NodeFiles};
use store::ledger_control::LedgerControl;
use store::{cluster_files, names};
use tokio::sync::oneshot;
use tokio::task::JoinSet;

use super::fee_handover::FeeHandover;
use super::journal_entry::JournalEntry;
use super::journaled::JournaledCeremony;
use super::{Options, SPARE_EPOCHS};
use crate::Error;

struct NewKeys {
    lock: Lock,
    shares: NodeShares,
    last_old_epoch: Option<Epoch>,
}

pub(super) struct LocalJobs {
    options: Options,
    host: Host,
    fees: Arc<FeeHandover>,
    /// Whether to abort the key ceremony if it is so slow that the old key shares would expire too soon. True for a ceremony inside a
    /// running node.
    ///
    /// The check happens just before the agreed expiry is written to the slashing protection database. The expiry must be more than
    /// [`SPARE_EPOCHS`] away. The operators need that time to move the new keystores to their signers, or to abandon the change.
    needs_notice: bool,
    /// The running tasks that store the key ceremony's result or send commands to the slashing protection database. A task may return its
    /// outcome as a journal entry, which becomes the ceremony's next input.
    running: JoinSet<Result<Option<JournalEntry>, Error>>,
    /// Resolves when the most recently queued command to the slashing protection database is done. The next command waits for this, because
    /// order matters: one command sets an expiry epoch for the old key shares, and a later one may cancel it.
    ledger_is_free: Option<oneshot::Receiver<()>>,
}

impl LocalJobs {
    pub(super) fn new(
        options: &Options,
        host: Host,
        fees: Arc<FeeHandover>,
        needs_notice: bool,
    ) -> LocalJobs {
        LocalJobs {
            options: options.clone(),
            host,
            fees,
            needs_notice,
            running: JoinSet::new(),
            ledger_is_free: None,
        }
    }

    /// Starts a background task if `output`, an action requested by the key ceremony, is local I/O: storing the new keys, or a command to
    /// the slashing protection database. Ignores all other outputs, such as network messages.
    pub(super) fn start(&mut self, output: &Output, ceremony: &JournaledCeremony) {
        match output {
            Output::Store(made) => {
                let options = self.options.clone();
                let host = self.host.clone();
                let made = NewKeys {
                    lock: made.lock.clone(),
                    shares: ceremony.new_shares(),
                    last_old_epoch: made.last_old_epoch,
                };
                let fees = Arc::clone(&self.fees);
                self.running.spawn(async move {
                    // The peers are still there: they wait until this node has stored its result.
                    let of_peers = fees.of_peers(&options.plan, &host).await;
                    require_promise(&options, made.last_old_epoch).await?;
                    let stored =
                        tokio::task::spawn_blocking(move || store(&options, &made, &fees, of_peers)).await;
                    flatten(stored).map(|()| Some(JournalEntry::Stored))
                });
            }
            Output::RequestSignedUpTo => {
                self.control_ledger(|ledger| async move {
                    Ok(Some(JournalEntry::SignedUpTo(ledger.signed_up_to().await?)))
                });
            }
            Output::PromiseHandover(last) => {
                let last = *last;
                let me = self.options.plan.me();
                let needs_notice = self.needs_notice;
                self.control_ledger(move |ledger| async move {
                    if needs_notice
                        && ledger.clock.is_some_and(|clock| clock.current_epoch().0 + SPARE_EPOCHS >= last.0)
                    {
                        return Ok(Some(JournalEntry::GaveUp(me, "the key ceremony timed out".to_owned())));
                    }
                    let promised = ledger.promise_handover(last).await?;
                    Ok(Some(promised.map_or_else(JournalEntry::Late, |()| JournalEntry::Promised)))
                });
            }
            Output::WithdrawHandover => {
                self.control_ledger(|ledger| async move { Ok(ledger.release().await.map(|()| None)?) });
            }
            _ => {}
        }
    }

    /// Runs `command` against the slashing protection database that the node uses with its existing key shares. The command runs in the
    /// background, after all earlier ones have finished.
    fn control_ledger<Done>(&mut self, command: impl FnOnce(LedgerControl) -> Done + Send + 'static)
    where
        Done: Future<Output = Result<Option<JournalEntry>, Error>> + Send,
    {
        let ledger = self.options.ledger.clone();
        let (done, is_free) = oneshot::channel();
        let earlier = self.ledger_is_free.replace(is_free);
        self.running.spawn(async move {
            if let Some(earlier) = earlier {
                // The sender is dropped when the earlier command is done, whether it succeeded or not.
                let _ = earlier.await;
            }
            let result = command(require_ledger(ledger)?).await;
            drop(done);
            result
        });
    }

    /// Waits until a background task, such as storing the new keys, returns an input for the key ceremony or fails. Never resolves if no
    /// such task is running.
    pub(super) async fn next(&mut self) -> Result<JournalEntry, Error> {
        while let Some(done) = self.running.join_next().await {
            if let Some(entry) = flatten(done)? {
                return Ok(entry);
            }
        }
        std::future::pending().await
    }

    /// Waits until all jobs are done.
    pub(super) async fn finish(&mut self) -> Result<(), Error> {
        while let Some(done) = self.running.join_next().await {
            flatten(done)?;
        }
        Ok(())
    }
}

fn flatten<T>(done: Result<Result<T, Error>, tokio::task::JoinError>) -> Result<T, Error> {
    done.unwrap_or_else(|panic| {
        Err(Error::Ceremony { why: format!("an internal task failed: {panic}").into() })
    })
}

fn require_ledger(ledger: Option<LedgerControl>) -> Result<LedgerControl, Error> {
    let why = Explanation::new("this change needs the node's slashing protection database")
        .help("Pass its path with --slashing-ledger-file");
    ledger.ok_or_else(|| Error::Ceremony { why: why.to_owned() })
}

/// Makes sure that the slashing protection database stops the old key shares from signing after `last_old_epoch`. Call this before storing
/// the new shares.
///
/// The key ceremony has already set this limit, but possibly days ago, and the operator may have cancelled it since. So it is set again.
async fn require_promise(options: &Options, last_old_epoch: Option<Epoch>) -> Result<(), Error> {
    let (Some(ledger), Some(last)) = (&options.ledger, last_old_epoch) else { return Ok(()) };
    ledger.promise_handover(last).await?.map_err(|signed| Error::Ceremony {
        why: format!(
            "the old key shares should have expired after epoch {last} but signed in epoch {signed}, so the new key shares must not be \
             used. All operators must delete their journals and start over"
        ).into(),
    })
}

/// Completes a key ceremony that other operators finished without this node, using the cluster lock that one of them supplied
/// (`--finished-lock-file`). Checks `lock`, stores it with this node's new key shares, and returns it.
///
/// An operator that is leaving the cluster has no new shares, and gets `None`.
pub(super) async fn finish_with(
    lock: &Lock,
    ceremony: &mut JournaledCeremony,
    options: &Options,
    fees: &FeeHandover,
) -> Result<Option<Lock>, Error> {
    let foreign = |why| Error::Ceremony { why };
    if ceremony.is_leaving() {
        let why = Explanation::new("the finished cluster lock is invalid or does not belong to this change")
            .help("Get the cluster lock produced by this key ceremony");
        let is_ours = lock.definition.definition_hash == options.plan.new_definition().definition_hash;
        let is_settled = ceremony.last_old_epoch().is_some() || !options.plan.has_handover();
        if !is_ours || !is_settled || lock.verify_all_but_wallets().is_err() {
            return Err(foreign(why));
        }
        require_promise(options, ceremony.last_old_epoch()).await?;
        return Ok(None);
    }
    let why =
        Explanation::new("the finished cluster lock is invalid or does not contain this node's key shares")
            .help("Get the cluster lock produced by this key ceremony");
    let shares = ceremony.shares_for_lock(lock).ok_or_else(|| foreign(why))?;
    require_promise(options, ceremony.last_old_epoch()).await?;
    store(
        options,
        &NewKeys { lock: lock.clone(), shares, last_old_epoch: ceremony.last_old_epoch() },
        fees,
        Vec::new(),
    )?;
    fees.doubt(
        "fee recipient changes are not fetched from peers when --finished-lock-file is used".to_owned(),
    );
    Ok(Some(lock.clone()))
}

fn store(
    options: &Options,
    made: &NewKeys,
    fees: &FeeHandover,
    of_peers: Vec<SignedValidatorRegistration>,
) -> Result<(), Error> {
    let Options { plan, output_directory, protection, .. } = options;
    // A node that was killed right after the rename finds its own result.
    let written = cluster_files::load_lock(&output_directory.join(names::LOCK));
    if written.is_ok_and(|written| written.lock_hash == made.lock.lock_hash) {
        return Ok(());
    }
    let history = signing_history(options, made);
    let files = NodeFiles {
        lock: &made.lock,
        new_validators: if plan.is_reshare() || plan.import().is_some() {
            0
        } else {
            plan.validators() as usize
        },
        network: &plan.network,
        key: &plan.key,
        shares: &made.shares,
        history: history.as_ref(),
        protection: *protection,
        passphrase: options.passphrase.as_ref(),
    };
    let mut more = fees.files(of_peers)?;
    if let (Some(replaced), Some(_)) = (plan.running_lock(), made.last_old_epoch) {
        let earlier = options.ledger.as_ref().map(|old| &old.data);
        more.push(store::replacement_proofs::of_successor(replaced, &plan.key, earlier));
    }
    // New shares do not end what a slashing has shown: somebody else has the whole keys.
    more.extend(
        options.ledger.as_ref().map(|old| store::brake::copies(&old.data)).transpose()?.into_iter().flatten(),
    );
    Ok(directory::write_node_with(output_directory, &files, &more)?)
}

/// Returns the signing history that initialises the node's slashing protection database, or `None` if it is unknown and the operator must
/// import it.
fn signing_history(options: &Options, made: &NewKeys) -> Option<Interchange> {
    let plan = &options.plan;
    let validators = made.lock.validators.iter().map(|validator| validator.group_key);
    if let Some(last) = made.last_old_epoch {
        return Some(handover::initial_history(validators, last, options.slots_per_epoch));
    }
    if plan.is_reshare() {
        return None;
    }
    // The earlier validators keep their ledger. A new ledger cannot begin with this history, since it does not name them.
    let new = validators.skip(made.lock.validators.len() - plan.validators() as usize);
    let never_signed = |key: GroupKey| ValidatorHistory {
        pubkey: key.0,
        signed_blocks: Vec::new(),
        signed_attestations: Vec::new(),
    };
    Some(Interchange::new(Root::ZERO, new.map(never_signed).collect()))
}
