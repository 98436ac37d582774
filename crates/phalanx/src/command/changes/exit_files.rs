//! `phalanx suggest exit-files`: asks the cluster to pre-sign voluntary exits, which only this operator receives and saves as files.
//!
//! Rerunning the command resumes it after any interruption. It works out what is left to do from the requests stored on the node and the
//! files in the output directory.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};
use bls::ShareIndex;
use cluster::words::count;
use cluster::{GroupKey, OperatorName};
use custody::{EnvelopeKey, Passphrase};
use duty::{Combine, Signed};
use error_help::Explanation;
use eth::{SignedVoluntaryExit, Spec};
use reconfiguration::exit_record::Holder;
use reconfiguration::{Entry, Exiting, Id};
use signer::KeyTable;
use staking::chain_view::ChainView;
use staking::validator_status::Named;
use store::chain_file::ChainFile;
use store::clock::unix_now;
use store::{cluster_files, directory, names};

use super::consent::{self, CheckedSuggestion, ConsentFlags};
use super::node::OpenedNode;
use super::outcome::Outcome;
use super::pending_changes::{POLL_INTERVAL, PendingChanges};
use super::suggest::{self, Prepared};
use super::{exit_directory, kinds, screen};
use crate::arguments::{ExitFiles, SuggestFlags};
use crate::command::exit;
use crate::errors::Help;
use crate::terminal;

/// The progress of saving one cluster's pre-signed voluntary exits as files.
pub(in crate::command) struct Progress<'a> {
    /// How many files with pre-signed exits this run of `phalanx suggest exit-files` has just written.
    pub(in crate::command) written: usize,
    pub(in crate::command) next: Next<'a>,
}

/// The next step in obtaining pre-signed voluntary exits from the cluster and saving them as files.
pub(in crate::command) enum Next<'a> {
    /// Nothing is left to do. The output directory has `held` pre-signed exits for this cluster. Any selected validator without one has no
    /// validator index yet, or is already exiting or exited.
    Nothing { held: usize },
    /// This operator has already requested the pre-signed exits, and is waiting for the other operators to approve request `id`. `text`
    /// describes the next steps for the user.
    Wait { id: Id, text: String },
    /// The command has drafted a request to the cluster for the pre-signed exits that are still missing. This operator has to approve the
    /// draft.
    Approve(Box<CheckedSuggestion<'a>>),
}

/// The warning shown to an operator who has received exit files.
pub(in crate::command) const KEEP_SAFE: &str = "Nothing was broadcast. Anyone with an exit file can exit that validator, so protect it like a private key.";

/// Asks the other operators to sign exits, unless such a request is already open. Waits for their signatures, and writes the signed exits
/// to files.
pub(super) fn run(arguments: &ExitFiles) -> anyhow::Result<()> {
    let directory = arguments.directory.display();
    loop {
        let Progress { written, next } =
            collect_or_draft(&arguments.common, &arguments.directory, &arguments.validators)?;
        if written > 0 {
            terminal::say(&format!(
                "{directory} now contains {}. {KEEP_SAFE}",
                count(written, "new exit file")
            ))?;
        }
        if let Next::Nothing { .. } = next {
            crate::json::set_result(Outcome::FilesComplete { new_files: written });
        }

        let id = match next {
            Next::Nothing { .. } if written > 0 => return Ok(()),
            Next::Nothing { held } => {
                let files = count(held, "exit file");
                return terminal::say(&format!(
                    "{directory} contains {files} for this cluster. No other validator is eligible for one right now."
                ));
            }
            Next::Wait { id, text } => {
                terminal::say(&format!("Suggestion {id} is still open. {text}"))?;
                Outcome::Unchanged.report(&PendingChanges::open(&arguments.common.approver.node)?, id);
                id
            }
            Next::Approve(proposal) => {
                proposal.approve(ConsentFlags { yes: arguments.common.yes, number: None })?
            }
        };
        if arguments.no_wait {
            return terminal::say("Run this command again once the other operators have approved.");
        }
        eprintln!(
            "Waiting for the other operators' signatures. If you press Ctrl-C, run the same command to resume."
        );
        wait_for_signatures(&mut PendingChanges::open(&arguments.common.approver.node)?, id)?;
    }
}

/// Blocks until this node has received enough operators' partial signatures to combine the voluntary exits of request `id`.
fn wait_for_signatures(pending_changes: &mut PendingChanges<'_>, id: Id) -> anyhow::Result<()> {
    let mut tried = None;
    loop {
        drop(pending_changes.claim()?);
        let entry = pending_changes.pool().entry(id).context("the suggestion no longer exists")?.clone();
        ensure!(
            screen::is_open(&entry),
            "suggestion {id} is no longer open: {}",
            entry.state_text(unix_now())
        );
        let released = Some(entry.signatures().count());
        if tried != released && combine(pending_changes, &entry)?.is_some() {
            return Ok(());
        }
        tried = released;
        std::thread::sleep(4 * POLL_INTERVAL);
    }
}

/// Does the next step of `phalanx suggest exit-files`, which asks the other operators to pre-sign voluntary exits for this operator.
///
/// If an earlier request now has enough signatures, its exits are written to files. The result holds the number of files written, and what
/// comes next:
///
/// - `Next::Wait`: the earlier request still lacks signatures.
/// - `Next::Approve`: some validators still need a file. Holds a new request for them, which this operator has to confirm.
/// - `Next::Nothing`: there is nothing more to request.
pub(in crate::command) fn collect_or_draft<'a>(
    flags: &'a SuggestFlags,
    directory: &Path,
    named: &[Named],
) -> anyhow::Result<Progress<'a>> {
    let mut node = OpenedNode::open(&flags.approver)?;
    let (named, positions) = (node.keys(named)?, node.positions());
    let wanted: BTreeSet<GroupKey> =
        if named.is_empty() { positions.keys().copied().collect() } else { named };
    let mut held = exit_directory::held(directory, &wanted, node.chain()?, &key_table(&node.changes)?)?;

    let mut written = 0;
    if let Some(entry) = awaited(&node.changes) {
        require_same_request(&node.changes, &entry, &wanted)?;
        let Some(exits) = combine(&node.changes, &entry)? else {
            let next = Next::Wait { id: entry.id, text: consent::describe_next_steps(&node.changes, &entry) };
            return Ok(Progress { written, next });
        };
        for (key, exit) in exits {
            if held.insert(key) {
                exit::write_file(directory, &exit_directory::file_name(&key), &exit)?;
                written += 1;
            }
        }
        finish(&mut node.changes, &entry)?;
    }

    let chain = node.chain()?;
    record_held(&node.changes, &held, chain);

    let unpaid = wanted.iter().filter(|key| !chain.validators.contains_key(key)).count();
    if unpaid > 0 {
        let validators = count(unpaid, "validator");
        terminal::warn([format!(
            "no validator index yet for {validators}. Run this command again after the deposits are processed"
        )]);
    }
    let mut validators = Vec::new();
    for key in wanted.difference(&held) {
        let Some(known) = chain.validators.get(key) else { continue };
        if exit::record::needs_file(known.status) {
            validators.push(Exiting { position: positions[key], index: known.index });
        }
    }
    if validators.is_empty() {
        return Ok(Progress { written, next: Next::Nothing { held: held.len() } });
    }
    // The others must not sign for a directory that then cannot be written.
    std::fs::remove_file(exit::write_file(directory, ".trial", &())?)
        .context("cannot delete a test file in the output directory")?;
    let draft = kinds::exit_files::draft(&node, validators, own_key(&node.changes)?.recipient())?;
    let next = match suggest::prepare(node, draft, flags.valid_for)? {
        Prepared::Approve(proposal) => Next::Approve(proposal),
        Prepared::Wait { id, text } => Next::Wait { id, text },
        Prepared::Unchanged(_) => Next::Nothing { held: held.len() },
    };
    Ok(Progress { written, next })
}

/// Returns this operator's pending request that the cluster pre-sign exits (`phalanx suggest exit-files`). Only a request that was made on
/// this machine, and whose exits have not been written to files yet, counts.
fn awaited(pending_changes: &PendingChanges<'_>) -> Option<Entry> {
    let is_own = |entry: &&Entry| {
        entry.author == pending_changes.pool().me()
            && entry.has_consent()
            && entry.content().recipient().is_some()
    };
    pending_changes.pool().entries().into_iter().filter(is_own).find(|entry| screen::is_open(entry)).cloned()
}

/// Fails if `earlier`, this operator's pending request for pre-signed exits, covers a validator outside `wanted`.
///
/// `phalanx suggest exit-files` resumes a pending request instead of making a new one. Without this check, the command would write signed
/// exits for validators that the operator did not select this time.
fn require_same_request(
    pending_changes: &PendingChanges<'_>,
    earlier: &Entry,
    wanted: &BTreeSet<GroupKey>,
) -> anyhow::Result<()> {
    let exits = earlier.content().exits_to_sign(&pending_changes.lock);
    let id = earlier.id;
    ensure!(
        exits.iter().all(|(key, _)| wanted.contains(key)),
        Explanation::new(format!(
            "your suggestion {id} is still open and covers different validators"
        ))
        .help(format!(
            "Rerun the original command until it has written its files, or cancel it with `phalanx retract {id}`"
        ))
    );
    Ok(())
}

/// Decrypts the partial signatures that the operators have sent for the request `entry`, and combines them into signed voluntary exits.
/// Returns `None` if too few operators have sent valid signatures.
fn combine(
    pending_changes: &PendingChanges<'_>,
    entry: &Entry,
) -> anyhow::Result<Option<Vec<(GroupKey, SignedVoluntaryExit)>>> {
    let id = entry.id;
    let me = pending_changes.pool().me();
    let secret = own_key(pending_changes)?;
    if entry.content().recipient() != Some(&secret.recipient()) {
        bail!(
            Explanation::new(format!("the decryption key for suggestion {id} is missing"))
                .help(format!("Run `phalanx retract {id}`, then run this command again"))
        );
    }
    if entry.signatures().count() + 1 < entry.needed.count {
        return Ok(None);
    }
    let own = pending_changes.stored.held_signatures(id)?;
    let exits = entry.content().exits_to_sign(&pending_changes.lock);
    let spec = spec(pending_changes)?;
    let mut opened = Vec::new();
    let mut wrong = BTreeSet::new();
    for (operator, envelope) in
        entry.signatures().filter(|(operator, _)| *operator != me).chain([(me, &own[..])])
    {
        let share = ShareIndex::new(operator.0 + 1).context("there are too many operators")?;
        match secret.open(envelope).filter(|signatures| signatures.len() == exits.len()) {
            Some(signatures) => opened.push((share, signatures)),
            None => _ = wrong.insert(share),
        }
    }
    let item = |(position, (key, exit)): (usize, &(GroupKey, eth::VoluntaryExit))| {
        let partials = opened.iter().map(|(share, signatures)| (*share, signatures[position]));
        Combine::new(*key, Signed::Exit(*exit).signing_root(&spec), partials.collect())
    };
    let combined =
        key_table(pending_changes)?.combine(&exits.iter().enumerate().map(item).collect::<Vec<_>>());
    wrong.extend(combined.iter().flat_map(|one| &one.culprits));
    terminal::warn(
        wrong
            .iter()
            .map(|share| format!("{} sent invalid signatures", OperatorName::of_share(share.number()))),
    );
    let Some(signatures) = combined.iter().map(|one| one.signature).collect::<Option<Vec<_>>>() else {
        eprintln!("The signatures could not be combined, so one more operator needs to approve {id}.");
        return Ok(None);
    };
    let complete = exits.into_iter().zip(signatures);
    Ok(Some(
        complete
            .map(|((key, message), signature)| (key, SignedVoluntaryExit { message, signature }))
            .collect(),
    ))
}

/// Records that this operator holds pre-signed exit files for the validators in `held`. The node keeps this record to show who may be able
/// to exit each validator.
///
/// `held` should cover the files that already existed too, because an interrupted run may not have recorded them.
fn record_held(pending_changes: &PendingChanges<'_>, held: &BTreeSet<GroupKey>, chain: &ChainView) {
    let mut exits = Vec::new();
    for (key, validator) in chain.validators.iter().filter(|(key, _)| held.contains(key)) {
        exits.push((*key, eth::VoluntaryExit { epoch: chain.epoch(), validator_index: validator.index }));
    }
    exit::record::note(pending_changes.node, Holder::Operator(pending_changes.key.public_key()), &exits);
}

/// Tells the peers that `entry`, this operator's request for pre-signed exit files, is complete. Call this only after the files have been
/// written.
///
/// Peers close such a request as soon as they get the requester's own partial signatures. Until now, this operator's signatures have only
/// been used locally, to combine the exits. This function releases them to the peers. The signatures are encrypted so that no peer can read
/// them, and serve only as a signal.
fn finish(pending_changes: &mut PendingChanges<'_>, entry: &Entry) -> anyhow::Result<()> {
    let own = pending_changes.stored.held_signatures(entry.id)?;
    let _claim = pending_changes.claim()?;
    // If the suggestion has closed in the meantime, there is nothing to send.
    if let Ok(done) = pending_changes.stored.pool.release(entry.id, own, unix_now()) {
        pending_changes.stored.store(&done)?;
    }
    Ok(())
}

/// Loads or creates this operator's decryption key for pre-signed exits. The other operators encrypt their partial exit signatures to this
/// key.
///
/// The sandboxed node process cannot read the key, so an attacker who takes over that process cannot obtain the signed exits.
fn own_key(pending_changes: &PendingChanges<'_>) -> anyhow::Result<EnvelopeKey> {
    let path: PathBuf = pending_changes.node.data().path(names::EXIT_FILES_KEY);
    if !path.exists() {
        directory::replace_file(&path, EnvelopeKey::generate().as_bytes(), 0o600)?;
        directory::give_to_owner_of_parent(&path);
    }
    EnvelopeKey::parse(Passphrase::read(&path)?.expose())
        .with_context(|| format!("{} is corrupt", path.display()))
        .help("delete the file")
}

fn spec(pending_changes: &PendingChanges<'_>) -> anyhow::Result<Spec> {
    let known =
        ChainFile::of(&pending_changes.node.data()).known(pending_changes.lock.definition.fork_version)?;
    Ok(known.context("the node has not saved the chain configuration yet").help("start the node")?.spec)
}

fn key_table(pending_changes: &PendingChanges<'_>) -> anyhow::Result<KeyTable> {
    Ok(cluster_files::key_table(&pending_changes.lock, &pending_changes.node.lock_file)?)
}
