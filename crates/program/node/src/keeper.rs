//! The keeper is the process that holds the key shares, the passphrase and the ledger. It serves requests from the node, which runs the
//! network code (docs/protocol/keeper.md).
//!
//! ```text
//!   phalanx run ── Keeper ◄────── requests ────────────── the node: libp2p, HTTP, the engine, the identity key
//!                  file broker ◄── file open requests ──────┘
//! ```
//!
//! The node normally runs in a confined child process. If the node cannot be confined, it runs in the keeper's own process.
//!
//! The keeper trusts only two things: its own clock, and the files that a confined node cannot write. A message is not trusted just because
//! an identity key has signed it, since an attacker who compromises a node has that node's identity key.
//!
//! The keeper never connects to a peer or a beacon node.

pub(crate) mod child;
#[cfg(target_os = "linux")]
mod file_changes;
mod files;
mod first_start;
pub(crate) mod keystores;
pub(crate) mod link;
pub(crate) mod openness;
mod pq_keys;
pub(crate) mod proposer_config;
pub(crate) mod protection;
mod removed;
pub(crate) mod request;
pub(crate) mod share_bundle;
pub(crate) mod start_state;

use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use cluster::{GroupKey, Lock, NodeKey, ShareKey};
use custody::{Custody, UrgentValidators};
use eth::{KnownChain, Root};
use futures::FutureExt;
use parking_lot::Mutex;
use reconfiguration::lifecycle::KEPT_EPOCHS;
use store::chain_file::{self, ChainFile};
use store::clock::EpochClock;
use store::ledger_control::ControlServer;
use store::lock_rotation::{self, OldShares};
use store::permissions::SecretFiles;
use store::{backups, cluster_files, ledger_setup, names, recovery};
use tokio::sync::watch;
use tokio::task::block_in_place;
use tokio_util::sync::CancellationToken;

pub(crate) use self::first_start::{begins_after_charon, read_files};
use self::keystores::Keystores;
use self::link::Link;
use self::request::{Decryption, Ended, PreloadedFiles, Request, Response};
use crate::error::Failure;
use crate::{Config, Error};

const TOO_RECENT_OR_NO_BACKUP: &str =
    "old key shares are kept until their retention period is over and the current ones are backed up";

/// How long the keeper waits for the slashing ledger to close. After a timeout, the ledger's write-ahead log stays on disk, and the next
/// start reads that log.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(10);

/// The state of the keeper for one run of a node. The keeper is the privileged side of the sandbox: it owns the key shares and the slashing
/// protection database, and serves the node's requests.
pub(crate) struct Keeper {
    config: Config,
    /// Cancelled when the operator stops the node.
    stop: CancellationToken,
    /// A one-time signal that the node has read its files and bound its ports. The keeper sends the signal by cancelling this token.
    ///
    /// No signal is sent if another process has the slashing protection database open, because startup is then about to fail.
    pub(crate) prepared: CancellationToken,
    /// The exit reason that the sandboxed node process has reported: stopped, restart needed, or failed.
    pub(crate) ended: OnceLock<Ended>,
    member: OnceLock<Member>,
    /// The cluster lock and the keystores, held between two requests that the node sends to this key-holding process at startup.
    /// `Request::Prepare` reads them from disk. `Request::Open` takes them when it opens the slashing protection database and starts
    /// decrypting the keystores.
    awaiting_open: Mutex<Option<(Arc<Lock>, Option<Keystores>)>>,
    opened: OnceLock<(Custody, EpochClock)>,
    control_server: Mutex<Option<ControlServer>>,
    decryption: watch::Sender<Decryption>,
    urgent_validators: OnceLock<UrgentValidators>,
    /// The files that contain secrets. Cached, because listing them reads every keystore.
    secret_files: OnceLock<SecretFiles>,
    /// Held while creating a share bundle, an encrypted copy of the node's key shares for recovery. Only one is created at a time, because
    /// that decrypts all keystores and uses a lot of memory.
    sealing: tokio::sync::Mutex<()>,
    removed: Mutex<removed::RemovedValidators>,
    pq_keys: pq_keys::PqKeys,
    #[cfg(target_os = "linux")]
    file_changes: tokio::sync::Mutex<file_changes::FileChanges>,
}

struct Member {
    key: NodeKey,
    position: u8,
    lock_hash: Root,
    network: eth::Version,
    /// The cluster lock. It can take up megabytes, so this weak reference does not keep it in memory.
    ///
    /// Without a sandbox, the node's networking code runs in the same process and keeps the cluster lock alive. With a sandbox, that code
    /// runs in a child process, and the cluster lock is reread from disk when needed.
    lock: Weak<Lock>,
    proposer_config: Arc<tokio::sync::Mutex<proposer_config::Writer>>,
}

impl Keeper {
    pub(crate) fn new(config: Config, stop: CancellationToken) -> Arc<Keeper> {
        Arc::new(Keeper {
            config,
            stop,
            prepared: CancellationToken::new(),
            ended: OnceLock::new(),
            member: OnceLock::new(),
            awaiting_open: Mutex::default(),
            opened: OnceLock::new(),
            control_server: Mutex::default(),
            decryption: watch::Sender::default(),
            urgent_validators: OnceLock::new(),
            secret_files: OnceLock::new(),
            sealing: tokio::sync::Mutex::default(),
            removed: Mutex::default(),
            pq_keys: pq_keys::PqKeys::default(),
            #[cfg(target_os = "linux")]
            file_changes: tokio::sync::Mutex::default(),
        })
    }

    /// Returns a handle through which a node in the same process sends requests to this `Keeper`, the owner of the key shares.
    pub(crate) fn link(self: &Arc<Self>) -> Link {
        let keeper = Arc::clone(self);
        Link::new(move |request| {
            let keeper = Arc::clone(&keeper);
            async move { keeper.handle(request).await.map_err(|error| Failure::of(&error)) }.boxed()
        })
    }

    /// Handles one request from the node's networking code to the process that holds the key shares. An attacker may have compromised that
    /// code, so requests may come in any order and may contain false data.
    async fn handle(&self, request: Request) -> Result<Response, Error> {
        let done = |result: Result<(), Error>| result.map(|()| Response::Done);
        match request {
            Request::Custody(custody_request) => {
                let (custody, _) = self.opened()?;
                Ok(Response::Custody(custody.respond(custody_request).await))
            }
            // Load the cluster lock, the identity key and the keystores.
            Request::Prepare(PreloadedFiles(preloaded)) => done(block_in_place(|| self.prepare(preloaded))),
            // The node reports that it has bound its ports.
            Request::Prepared => {
                self.signal_prepared();
                // Without the signal, another process owns the directory.
                if self.prepared.is_cancelled()
                    && let Some(member) = self.member.get()
                    && let Ok(mut writer) = Arc::clone(&member.proposer_config).try_lock_owned()
                {
                    tokio::task::spawn_blocking(move || writer.create_early());
                }
                Ok(Response::Done)
            }
            Request::DecryptAhead => {
                block_in_place(|| {
                    if let Some((_lock, Some(keystores))) = &*self.awaiting_open.lock() {
                        keystores.decrypt_ahead();
                    }
                });
                Ok(Response::Done)
            }
            Request::Open { chain, has_new_shares, is_unused } => {
                self.open(&chain, has_new_shares, is_unused).await.map(Response::StartState)
            }
            // The node wants to be notified when more key shares have been decrypted.
            Request::Shares(last_seen) => self.await_decryption_progress(last_seen).await,
            Request::DecryptFirst(validators) => {
                if let Some(urgent) = self.urgent_validators.get() {
                    urgent.replace(validators);
                }
                Ok(Response::Done)
            }
            Request::StoreChain(chain) => {
                // Refuse the request until the ledger is open.
                self.opened()?;
                done(block_in_place(|| {
                    let chain_file = ChainFile::of(&self.config.data);
                    Ok(chain_file.write(&self.check_chain(&chain)?)?)
                }))
            }
            Request::UpdateProposerConfig(facts) => {
                // Only the process that holds the ledger may write the file.
                self.opened()?;
                let mut writer = Arc::clone(&self.member()?.proposer_config).lock_owned().await;
                let outcome = tokio::task::spawn_blocking(move || writer.update(facts)).await;
                outcome.map(Response::ProposerConfig).map_err(refused)
            }
            Request::ExposedSecrets => {
                Ok(Response::ExposedSecrets(block_in_place(|| self.secret_files().exposed())))
            }
            Request::Seal(recipients) => {
                let _guard = self.sealing.lock().await;
                block_in_place(|| self.seal(&recipients)).map(Response::ShareBundle)
            }
            // Delete the key shares of previous cluster locks.
            Request::DeleteOldShares => done(block_in_place(|| self.delete_old_shares())),
            Request::RemovedValidators => block_in_place(|| {
                // Only the process that holds the ledger may move files.
                self.opened()?;
                let data = &self.config.data;
                if !data.path(names::REMOVED_VALIDATORS).exists() {
                    return Ok(Response::RemovedValidators(Default::default()));
                }
                Ok(Response::RemovedValidators(self.removed.lock().list(data, &*self.lock()?)?))
            }),
            Request::PqKeys(call) => Ok(Response::PqKeys(self.pq_keys.call(&self.config, call).await)),
            Request::OwnPqKeys => Ok(Response::OwnPqKeys(self.pq_keys.own_keys(&self.config).await)),
            Request::PqSign(call) => Ok(Response::PqSign(self.pq_keys.sign(&self.config, call).await)),
            Request::Leave => done(block_in_place(|| {
                let lock = self.lock()?;
                let member = self.member()?;
                Ok(lock_rotation::leave(&self.config.replaced_paths(), &lock, &member.key.public_key())?)
            })),
            Request::Usage => {
                // Measure only the keeper's process, without the node's.
                let keeper_usage = store::usage::Usage::alone(std::process::id()).unwrap_or_default();
                let logged_since_last_request = self.config.log_counters.take_new_counts();
                Ok(Response::Usage { processor: keeper_usage.processor, logged: logged_since_last_request })
            }
            Request::AwaitStop => {
                self.stop.cancelled().await;
                Ok(Response::Done)
            }
            Request::AwaitFileChange => Ok(Response::IsWatching(self.await_file_change().await)),
            Request::AwaitClosed => {
                let (custody, _) = self.opened()?;
                custody.ended().await;
                Ok(Response::Done)
            }
            Request::Close => {
                self.close().await;
                Ok(Response::Done)
            }
            Request::End(exit_reason) => {
                // Keep only the node's first report of why it exits.
                self.ended.get_or_init(|| exit_reason);
                Ok(Response::Done)
            }
        }
    }

    /// Returns false at once if the directories cannot be watched.
    async fn await_file_change(&self) -> bool {
        #[cfg(target_os = "linux")]
        if let Ok(member) = self.member() {
            let data = &self.config.data;
            let directory_of = |file: &std::path::Path| file.parent().unwrap_or(file).join(".");
            let directories = [
                data.state_directory(),
                directory_of(data.lock()),
                directory_of(&self.config.overrides_file),
                data.path(names::CHANGES),
                store::changes::directory_of(data, member.lock_hash),
            ];
            let watched = self.file_changes.lock().await.next(&directories).await;

            if let Err(error) = &watched {
                static LOGGED: std::sync::Once = std::sync::Once::new();
                LOGGED.call_once(|| tracing::info!(topic = "app", %error, "Cannot watch files, polling them instead (uses more CPU)"));
            }
            return watched.is_ok();
        }
        false
    }

    /// Tells `run` that the node has read its files and bound its ports. `run` then calls the `prepared` callback that its caller passed
    /// in.
    ///
    /// Does nothing if another process has locked the slashing protection database, because startup is then about to fail.
    fn signal_prepared(&self) {
        let has_opened_ledger = self.opened.get().is_some();
        let is_used_by_other =
            !has_opened_ledger && custody::SqliteStore::is_in_use(self.config.data.ledger());
        if is_used_by_other {
            return;
        }

        // The callback migrates the settings, so the ledger has to come first.
        if !has_opened_ledger && !self.prepared.is_cancelled() {
            block_in_place(|| store::migrations::upgrade_ledger(&self.config.data));
        }
        // The token serves as a one-time signal. `cancel` sends that signal, and aborts nothing.
        self.prepared.cancel();
    }

    /// Waits until the progress of keystore decryption differs from `last_seen`. Returns that progress, and the validators whose key shares
    /// can sign.
    async fn await_decryption_progress(&self, last_seen: Option<Decryption>) -> Result<Response, Error> {
        let mut decryption = self.decryption.subscribe();
        let (custody, _) = self.opened()?;
        // `wait_for` fails only if the sender is dropped, but `self` holds the sender. So the default is never used.
        let progress = decryption
            .wait_for(|progress| Some(*progress) != last_seen)
            .await
            .map(|progress| *progress)
            .unwrap_or_default();
        Ok(Response::Shares(progress, custody.validators()))
    }

    /// Closes the slashing protection database permanently, so that its file is no longer in use once the node has stopped. The operator
    /// can then move the file immediately.
    pub(crate) async fn close(&self) {
        drop(self.control_server.lock().take());
        let _ = tokio::time::timeout(CLOSE_TIMEOUT, self.pq_keys.close()).await;
        if let Some((custody, _)) = self.opened.get() {
            let _ = tokio::time::timeout(CLOSE_TIMEOUT, custody.close()).await;
        }
    }

    /// Reads the files that the keeper (the process that holds the key shares) needs at startup: the cluster lock, the identity key and the
    /// keystores. The keystores are decrypted later. Fails on a second call.
    ///
    /// `preloaded` has the lock and the identity key if the caller has already read them.
    fn prepare(&self, preloaded: Option<(Arc<Lock>, NodeKey)>) -> Result<(), Error> {
        let Config { data, private_key_file, .. } = &self.config;
        let (lock, key) = match preloaded {
            Some(lock_and_key) => lock_and_key,
            None => {
                let lock = Arc::new(cluster_files::load_lock(data.lock())?);
                (lock, cluster_files::load_key(private_key_file)?)
            }
        };
        let public_shares = own_public_shares(&lock, &key)?;
        let position = usize::from(lock.share_index(&key.public_key()).map_err(refused)?.number()) - 1;
        let proposer_config = proposer_config::Writer::new(self.config.clone(), &lock, position);
        let member = Member {
            proposer_config: Arc::new(proposer_config.into()),
            key,
            position: position as u8,
            lock_hash: lock.lock_hash,
            network: lock.definition.fork_version,
            lock: Arc::downgrade(&lock),
        };
        self.member.set(member).map_err(|_| refused("the node is already prepared"))?;
        // This is a real start, and not a test of whether the node could start.
        let is_trial = false;
        let keystores = read_files(&self.config, &public_shares, is_trial)?;
        *self.awaiting_open.lock() = Some((lock, keystores));
        self.restrict_files(&public_shares);
        Ok(())
    }

    fn restrict_files(&self, shares: &[(GroupKey, ShareKey)]) {
        let signers = self.config.remote_signers.iter();
        let signer_keys = signers.filter_map(|signer| Some(signer.client_certificate.as_ref()?.1.as_path()));
        let own_shares: std::collections::BTreeSet<_> = shares.iter().map(|(_, share)| share.0).collect();

        let files = self.secret_files();
        let was_exposed = !files.exposed().is_empty();
        let changed = files.restrict(&self.config.data, signer_keys, |key| own_shares.contains(key));
        if let Some(first) = changed.first() {
            tracing::warn!(
                topic = "app", path = %first.display(), count = changed.len(),
                help = was_exposed.then_some("if you don't trust this machine's other users, treat the keys as stolen"),
                "Removed other users' access to this node's files"
            );
        }
    }

    /// Opens the slashing protection database, and begins to decrypt the keystores. Returns the checks that the node must run before it
    /// signs.
    ///
    /// `has_new_shares` means that this is the first start with new key shares. `are_shares_unused` is the stronger claim that, in
    /// addition, no other process can have signed with them.
    async fn open(
        &self,
        chain_json: &str,
        has_new_shares: bool,
        are_shares_unused: bool,
    ) -> Result<duty::StartState, Error> {
        let member = self.member()?;
        let data = &self.config.data;
        let chain = self.check_chain(chain_json)?;
        let (lock, keystores) =
            self.awaiting_open.lock().take().ok_or_else(|| refused("the slashing DB is already open"))?;
        let spec = Arc::new(chain.spec.clone());
        let clock = EpochClock::of(&chain.spec);
        let mut start = start_state::decide(&self.config, &lock, &spec, has_new_shares, are_shares_unused)?;
        let owner = ledger_setup::owner(&lock, spec.genesis.genesis_validators_root);
        let path = data.ledger().to_owned();
        let ledger = ledger_setup::open_ledger(data, &owner)?;
        start.last_attested = ledger.last_attested();
        let custody = Custody::start(ledger, clock, move || ledger_setup::open(&path, &owner));
        // If a change has replaced this lock, the key shares have a last signing epoch. The replacement proofs record that epoch, but an
        // old copy of the ledger may not, so write it into the ledger. This must happen before any permit is requested, so that old and new
        // shares never sign in the same epoch.
        let proofs = store::replacement_proofs::read(data, &lock, &member.key)?;
        if let Some(last) = proofs.last_epoch() {
            custody.expire(last).await;
        }
        // If this fails, the next start tries again.
        let _ = store::migrations::absorb_void_markers(data, &proofs);
        ChainFile::of(data).write_at_start(&chain)?;
        // The control socket lets a ceremony in another process reach this node's ledger. The node can run without it.
        let server =
            ControlServer::start(data, lock.lock_hash, clock, custody.clone()).inspect_err(|error| {
                tracing::warn!(
                    topic = "ledger", %error,
                    help = "stop this node before running `phalanx edit`",
                    "Failed to open the slashing DB control socket"
                );
            });
        *self.control_server.lock() = server.ok();
        let (me, operators) = (member.position, lock.definition.operators.len());
        self.pq_keys.open(pq_keys::Opened {
            custody: custody.clone(),
            spec: Arc::clone(&spec),
            me,
            operators,
        });
        if let Some(keystores) = keystores {
            keystores.hand_to(&custody, spec);
            self.decrypt_in_background(keystores);
        }
        self.opened.get_or_init(|| (custody, clock));
        Ok(start)
    }

    fn decrypt_in_background(&self, keystores: Keystores) {
        self.urgent_validators.get_or_init(|| keystores.urgent_validators());
        let sender = self.decryption.clone();
        let decrypt = move || {
            // The node watches `progress`. The counters `uses` and `reports` are incremented only to wake the node.
            let notify_of_usable_shares = || sender.send_modify(|progress| progress.uses += 1);
            let notify_of_log_line = || sender.send_modify(|progress| progress.reports += 1);
            let has_any_share = keystores.decrypt(notify_of_usable_shares, notify_of_log_line);
            // `are_open` is `None` during decryption. Afterwards, it says whether at least one share was decrypted.
            sender.send_modify(|progress| progress.are_open = Some(has_any_share));
            keystores.save_key_cache();
        };
        std::thread::Builder::new()
            .name("keystores".to_owned())
            .spawn(decrypt)
            .expect("the system has threads");
    }

    /// Parses the chain configuration that the node has sent to this key-holding process, and checks it against the built-in or stored
    /// chain constants.
    ///
    /// The node is exposed to the network and may be compromised. The slashing protection database computes the current epoch from these
    /// constants, so the check stops an attacker from changing that epoch.
    fn check_chain(&self, chain_json: &str) -> Result<KnownChain, Error> {
        let network = self.member()?.network;
        let chain = chain_file::parse(chain_json.as_bytes(), network).map_err(refused)?;
        // An intruder could delete the stored chain file. So if the ledger is open, also check that the node's chain has the same epoch
        // clock as the ledger.
        if let Some((_custody, ledger_clock)) = self.opened.get()
            && *ledger_clock != EpochClock::of(&chain.spec)
        {
            return Err(refused("the chain's slot timing differs from the slashing DB's"));
        }
        if let Some(trusted_chain) = ChainFile::of(&self.config.data).known(network)? {
            // Fails if the node's chain spec contradicts the trusted spec.
            trusted_chain.admit(&chain.spec).map_err(refused)?;
        }
        Ok(chain)
    }

    /// Returns an encrypted copy of the node's current key shares (a share bundle) as JSON.
    ///
    /// `recipients` are the public keys to encrypt to, one for each backup of this node. Each backup contains the matching secret key. So a
    /// node restored from a backup can decrypt the bundle, even if the backup is older than the shares.
    fn seal(&self, recipients: &[String]) -> Result<String, Error> {
        let member = self.member()?;
        let data = &self.config.data;
        self.require_own_recovery_keys(recipients)?;
        let lock = self.lock()?;
        let generation = recovery::generation(data, &lock);
        let bundle = share_bundle::seal(
            &self.config,
            &member.key,
            (&lock, generation),
            share_bundle::Shares::Present,
            recipients,
        )?;
        Ok(String::from_utf8_lossy(&bundle.to_json()).into_owned())
    }

    /// Checks the public keys in `recipients` before the key shares are encrypted to them. Each must be a recovery key, whose secret key is
    /// in one of this node's backups. Without this check, an attacker could supply its own key and decrypt the shares.
    fn require_own_recovery_keys(&self, recipients: &[String]) -> Result<(), Error> {
        let lock_hash = self.member()?.lock_hash;
        let keys = recovery::read_keys(&self.config.data);
        // More recovery keys may be allowed if a peer already stores a share bundle from this node. The keeper cannot know that, so assume
        // that one does, to avoid rejecting a valid request.
        let has_bundle = true;
        let allowed = keys.recipients(lock_hash, has_bundle);
        let has_foreign_key = recipients.iter().any(|recipient| !allowed.contains(&recipient.as_str()));
        // If there are more recipients than allowed keys, some must be duplicates. Duplicates would waste the keeper's time.
        let has_too_many_keys = recipients.len() > allowed.len();
        if has_foreign_key || has_too_many_keys {
            return Err(refused("share bundles can only be encrypted for this node's own backups"));
        }
        Ok(())
    }

    /// Deletes the old key shares that a key rotation replaced. Fails unless their last signing epoch was more than `KEPT_EPOCHS` epochs
    /// ago and a backup holds the current shares.
    ///
    /// The node's networking code requests the deletion only after the peers have reported that they have backups too. This function cannot
    /// verify that condition, and does not check it.
    fn delete_old_shares(&self) -> Result<(), Error> {
        let data = &self.config.data;
        let lock_hash = self.member()?.lock_hash;
        let (_, clock) = self.opened()?;
        let now = clock.current_epoch();
        let old_shares = OldShares::all(data, lock_hash)?;
        let is_old = |shares: &OldShares| {
            shares.last_epoch.is_some_and(|last| last.0.saturating_add(KEPT_EPOCHS) < now.0)
        };
        let may_delete = backups::has_shares(data, lock_hash) && old_shares.iter().all(is_old);
        if !may_delete {
            return Err(refused(TOO_RECENT_OR_NO_BACKUP));
        }
        Ok(old_shares.iter().try_for_each(OldShares::delete)?)
    }

    fn secret_files(&self) -> &SecretFiles {
        let Config { data, private_key_file, validator_keys_dir, validator_keys_passphrase, .. } =
            &self.config;
        self.secret_files.get_or_init(|| {
            SecretFiles::find(
                data,
                private_key_file,
                validator_keys_dir.as_deref(),
                validator_keys_passphrase.as_ref(),
            )
        })
    }

    fn member(&self) -> Result<&Member, Error> {
        self.member.get().ok_or_else(|| refused("the node is not prepared"))
    }

    fn opened(&self) -> Result<&(Custody, EpochClock), Error> {
        self.opened.get().ok_or_else(|| refused("the slashing DB is not open"))
    }

    /// Returns the cluster lock, from memory or else from disk. Fails if the lock has been replaced since the node started.
    fn lock(&self) -> Result<Arc<Lock>, Error> {
        let member = self.member()?;
        let lock = match member.lock.upgrade() {
            Some(lock) => lock,
            None => Arc::new(cluster_files::load_lock(self.config.data.lock())?),
        };
        if lock.lock_hash == member.lock_hash {
            Ok(lock)
        } else {
            Err(refused("the cluster lock was replaced while the node was running"))
        }
    }
}

fn own_public_shares(lock: &Lock, key: &NodeKey) -> Result<Vec<(GroupKey, ShareKey)>, Error> {
    let share_index = lock.share_index(&key.public_key()).map_err(refused)?;
    let position = usize::from(share_index.number()) - 1;
    Ok(lock
        .validators
        .iter()
        .filter_map(|validator| Some((validator.group_key, *validator.shares.get(position)?)))
        .collect())
}

fn refused(why: impl std::fmt::Display) -> Error {
    Failure::new(format_args!("the key process rejected a request: {why}")).into()
}
