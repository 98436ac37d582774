//! Collects the validators' earnings for each epoch into a history file next to the ledger. No failure here stops the node.

mod block_log;
mod execution;
mod fee_check;
mod query;
pub(crate) mod rebuild;
mod summary;
mod sync_positions;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use beacon::client::RewardSource;
use block_log::BlockLog;
use cluster::GroupKey;
use earnings::{
    Accounts, FileError, FirstEpochs, HistoryFile, Payments, Progress, Summary, Tenures, Validators,
    attesters,
};
use eth::{Epoch, Slot};
pub(crate) use fee_check::FeeCheck;
use qbft::PeerIndex;
use query::{RewardsQuery, SyncCommittee, Unreported};
use store::cluster_files::Membership;
use store::names;

use crate::Config;
use crate::chain::ChainClient;
use crate::chain::pace::{Effort, Pace, Withheld};

/// How many past epochs the earnings collector checks for reorgs and for rewards that it has not fetched yet. Rewards more than two epochs
/// old need a historical beacon state, so they are fetched only with `--optional-requests all`.
const CATCH_UP_EPOCHS: u64 = 16;

/// The maximum number of attempts to fetch one epoch's rewards. The attempts rotate through the beacon nodes.
const TRIES: usize = 3;

const NO_VALIDATOR: &str = "No earnings until a validator is active.";
const TOO_EARLY: &str = "The first earnings will appear shortly after the current epoch ends.";
const FILL_GAPS: &str = "fill the gap from another operator's history with `phalanx report --import`";
const NO_SOURCE: &str = "Earnings tracking is paused because no beacon node is healthy and synced. Spare beacon nodes are never used for this.";

/// An epoch whose earnings are not fully collected yet, with its retry state.
#[derive(Default)]
struct Unfinished {
    payments: Payments,
    tries: usize,
    /// The earliest slot in which to retry fetching the epoch's rewards from a beacon node.
    not_before: Slot,
    /// True if some of this epoch's rewards were already stored when the node started. The stored rewards are then overwritten only with a
    /// complete result.
    ///
    /// The beacon nodes may no longer serve some of the stored rewards, so overwriting them with a partial result could lose data.
    is_inherited: bool,
}

/// The task that fetches the validators' rewards from the beacon nodes and stores them in the earnings history.
pub(crate) struct Collector {
    chain: ChainClient,
    file: HistoryFile,
    /// Returns the operators' display names, including any nicknames received so far.
    names: Arc<dyn Fn() -> Vec<String> + Send + Sync>,
    /// The number of operators needed to produce a signature.
    threshold: usize,
    pace: Pace,
    progress: Progress,
    unfinished: BTreeMap<Epoch, Unfinished>,
    committee: SyncCommittee,
    /// The latest epoch whose rewards were fetched completely, and the index of the beacon node that served the successful attempt. That
    /// beacon node is known to work, so it is tried first.
    proven: Option<(Epoch, usize)>,
    /// A message for the status that explains why an epoch's rewards could not be fully collected. Cleared once the newest epoch is
    /// complete.
    note: Option<String>,
    /// The first epoch for which `log_new_gaps` has not decided yet whether it is a gap.
    undecided: Epoch,
    /// The validators under the doppelganger check, as last stored. `None` until then.
    unchecked: Option<Arc<BTreeSet<GroupKey>>>,
    first_epochs: FirstEpochs,
    tenures: Tenures,
}

impl Collector {
    pub(crate) fn of_node(
        config: &Config,
        membership: &Membership,
        chain: &ChainClient,
        host: &net::Host,
    ) -> Collector {
        // The node could not have started with an invalid record.
        let operators = membership.lock.operators().unwrap_or_default();
        let keys = operators.iter().map(|operator| operator.public_key.to_string()).collect();
        let file = HistoryFile::new(config.data.path(names::EARNINGS), &chain.config.spec, keys);
        let host = host.clone();
        let names =
            move || (0..=u8::MAX).take(host.nodes()).map(|peer| host.operator(PeerIndex(peer))).collect();
        Collector::new(chain.clone(), file, membership.lock.definition.threshold as usize, names)
    }

    fn new(
        chain: ChainClient,
        file: HistoryFile,
        threshold: usize,
        names: impl Fn() -> Vec<String> + Send + Sync + 'static,
    ) -> Collector {
        let pace = Pace::new(chain.clone());
        let names = Arc::new(names);
        let (progress, unfinished) = Default::default();
        Collector {
            chain,
            file,
            names,
            threshold,
            pace,
            progress,
            unfinished,
            committee: None,
            proven: None,
            note: None,
            undecided: Epoch(0),
            unchecked: None,
            first_epochs: FirstEpochs::new(),
            tenures: Tenures::default(),
        }
    }

    /// Creates the task that checks the fee payments of the cluster's blocks. It writes to the same earnings database in which this
    /// `Collector` stores the validators' rewards.
    pub(crate) fn fee_check(&self, execution_node: Option<url::Url>) -> FeeCheck {
        let chain = self.chain.clone();
        let file = self.file.clone();
        let names = Arc::clone(&self.names);
        FeeCheck { chain, file, names, execution_node: execution_node.map(https::execution::Rpc) }
    }

    /// Creates the task that stores the timings of the cluster's block proposals in this collector's history file.
    pub(crate) fn block_log(&self) -> BlockLog {
        BlockLog { chain: self.chain.clone(), file: self.file.clone(), names: Arc::clone(&self.names) }
    }

    pub(crate) fn history_path(&self) -> std::path::PathBuf {
        self.file.path().to_owned()
    }

    /// Collects earnings, and never returns.
    ///
    /// The first time that the history file is corrupt, it is moved aside and a new one takes over the readable days. If that happens
    /// again, or after any other file error, the collector waits one epoch and retries.
    pub(crate) async fn run(mut self) {
        let mut logged = None;
        let mut has_begun_anew = false;
        loop {
            let Err(error) = self.collect().await;
            self.unfinished.clear();
            self.unchecked = None;
            let file = self.file.path().display().to_string();
            // If a new file fails too, the disk is at fault, and the file that was set aside must not be overwritten.
            if error.is_damage()
                && !has_begun_anew
                && let Ok(aside) = self.on_disk(HistoryFile::set_aside).await
            {
                has_begun_anew = true;
                let damaged = aside.clone();
                let salvaged = self.on_disk(move |file| Ok(file.salvage(&damaged).unwrap_or_default())).await;
                tracing::warn!(
                    topic = "tracker", file, %error, moved_to = %aside.display(),
                    recovered_days = salvaged.unwrap_or_default().imported_days, help = FILL_GAPS,
                    "Earnings history is unusable, starting a new one (duties are not affected)"
                );
                continue;
            }
            let note = format!(
                "Earnings tracking is off because the history file is unusable: {error}. Duties are not affected. Check the disk and \
                 the file's permissions."
            );
            if logged.replace(note.clone()).as_ref() != Some(&note) {
                tracing::warn!(topic = "tracker", file, %error, "Failed to write earnings history (duties are not affected)");
            }
            let status = &self.chain.config.status;
            status.set_earnings(Summary {
                note: Some(note),
                ..status.earnings.summary().as_deref().cloned().unwrap_or_default()
            });
            for _ in 0..self.chain.config.spec.slots_per_epoch {
                self.chain.quiet_moment().await;
            }
        }
    }

    /// Runs the collection loop. Returns only on a history file error.
    async fn collect(&mut self) -> Result<std::convert::Infallible, FileError> {
        self.on_disk(HistoryFile::prepare).await?;
        self.add_signatures().await?;
        self.show().await?;
        let mut tended = None;
        loop {
            let slot = self.pace.next_slot().await;
            let epoch = self.chain.config.spec.epoch_of(slot);
            self.note_unchecked(epoch).await?;
            let Some(validators) = self.validators() else { continue };
            if self.progress.first.is_none() && !attesters(&validators, Epoch(epoch.0 + 1)).is_empty() {
                self.on_disk(move |file| file.begin(epoch)).await?;
                self.show().await?;
            }
            if self.progress.first.is_none() || validators.is_empty() {
                continue;
            }
            let is_new_epoch = tended.replace(epoch) != Some(epoch);
            if is_new_epoch {
                self.unfinished.retain(|other, _| other.0 + CATCH_UP_EPOCHS >= epoch.0);
                self.add_signatures().await?;
            }
            // An epoch that had to wait for the next window could be too old by then.
            while let Some(wanted) = self.wanted(self.chain.current_slot())
                && self.try_epoch(wanted, &validators).await?
            {
                self.show().await?;
            }
            if is_new_epoch {
                self.review(epoch).await?;
                self.show().await?;
                self.log_new_gaps(epoch);
            }
        }
    }

    /// Logs the epochs that have become too old to fetch before they were complete. `explain` logs those that have used up their tries.
    fn log_new_gaps(&mut self, now: Epoch) {
        let gaps = self.take_new_gaps(now);
        if let Some(epoch) = gaps.first() {
            let (epochs, error) = (gaps.len(), Withheld::OldState);
            tracing::info!(
                topic = "tracker", %epoch, epochs, %error, help = FILL_GAPS,
                "Epoch missing from earnings history (duties are not affected)"
            );
        }
    }

    fn take_new_gaps(&mut self, now: Epoch) -> Vec<Epoch> {
        let first = self
            .undecided
            .max(self.progress.first.unwrap_or(now))
            .0
            .max(now.0.saturating_sub(CATCH_UP_EPOCHS));
        let is_too_old = |epoch: &Epoch| self.pace.allows(*epoch, now) == Err(Withheld::OldState);
        let mut expired: Vec<Epoch> = (first..now.0).map(Epoch).take_while(is_too_old).collect();
        self.undecided = Epoch(first + expired.len() as u64);

        expired.retain(|epoch| match self.unfinished.get(epoch) {
            Some(unfinished) => unfinished.tries < TRIES,
            None => !self.progress.stored.contains(epoch),
        });
        expired
    }

    /// Stores when validators enter and pass the doppelganger check. A restored node checks validators that the cluster runs already.
    async fn note_unchecked(&mut self, now: Epoch) -> Result<(), FileError> {
        let status = &self.chain.config.status;
        let (unchecked, was_restored) =
            status.read(|state| (Arc::clone(&state.holds.unchecked.validators), state.was_restored));
        if self.unchecked.as_ref() == Some(&unchecked) {
            return Ok(());
        }

        self.unchecked = Some(Arc::clone(&unchecked));
        let entering = if was_restored { Arc::default() } else { Arc::clone(&unchecked) };
        self.first_epochs = self.on_disk(move |file| file.note_unchecked(&entering, &unchecked, now)).await?;
        Ok(())
    }

    /// Returns the present and the removed validators, or `None` while some are unknown. Updates their tenures.
    fn validators(&mut self) -> Option<Validators> {
        let status = &self.chain.config.status;
        let (present, removed) = (status.chain_validators(), status.removed_on_chain()?);
        if present.is_empty() {
            return None;
        }

        self.tenures = Tenures::default();
        for (validator, last_epoch) in removed.iter() {
            self.tenures.end(validator.index, *last_epoch);
        }

        let mut validators = Validators::new();
        for validator in removed.iter().map(|(validator, _)| validator).chain(present.iter()) {
            if let Some(first) = self.first_epochs.get(&GroupKey(validator.pubkey)) {
                self.tenures.begin(validator.index, *first);
            }
            validators.insert(validator.index, validator.clone());
        }
        Some(validators)
    }

    /// Returns the next epoch whose rewards should be fetched, or `None` if no finished epoch is due.
    ///
    /// The newest epoch goes first. Beacon nodes drop old states first, so the newest epoch's data is the most likely to be still
    /// available.
    fn wanted(&self, slot: Slot) -> Option<Epoch> {
        let now = self.chain.config.spec.epoch_of(slot).0;
        let epochs = (self.progress.first?.0.max(now.saturating_sub(CATCH_UP_EPOCHS))..now).rev();
        epochs.map(Epoch).filter(|epoch| self.pace.allows(*epoch, Epoch(now)).is_ok()).find(
            |epoch| match self.unfinished.get(epoch) {
                Some(unfinished) => unfinished.tries < TRIES && unfinished.not_before <= slot,
                None => !self.progress.stored.contains(epoch),
            },
        )
    }

    /// Picks the beacon node to fetch rewards from, and returns it with its head slot. `tries` counts the earlier attempts, so that each
    /// retry moves on to the next beacon node.
    async fn source(&mut self, tries: usize) -> Option<(RewardSource, Slot)> {
        let mut sources = self.chain.config.client.reward_sources();
        sources.sort_by_key(|source| self.proven.is_none_or(|(_, position)| position != source.position()));
        let source = sources.get(tries.checked_rem(sources.len())?)?.clone();
        let head = self.pace.request(Effort::Lookup, source.block("head")).await.ok()?.ok()??;
        Some((source, head.slot))
    }

    /// Fetches an epoch's missing rewards, and stores what is known so far. Returns true if the earnings summary shown to the operator
    /// needs to be rebuilt.
    async fn try_epoch(&mut self, epoch: Epoch, validators: &Validators) -> Result<bool, FileError> {
        let config = Arc::clone(&self.chain.config);
        let spec = &config.spec;
        let journal = &config.status.journal;
        let tries = self.unfinished.get(&epoch).map_or(0, |unfinished| unfinished.tries);
        // It is no try while the beacon node is away or has no later block.
        let Some((source, head)) = self.source(tries).await else {
            return Ok(self.note.replace(NO_SOURCE.to_owned()).as_deref() != Some(NO_SOURCE));
        };
        if spec.epoch_of(head) <= epoch {
            return Ok(false);
        }
        let seen = journal.seen(epoch, spec);
        let Unfinished { mut payments, is_inherited, .. } =
            self.unfinished.remove(&epoch).unwrap_or_default();
        (payments.epoch, payments.tenures) = (epoch, self.tenures.clone());
        payments.proposers = payments.proposers.take().or(seen.proposers(epoch));
        let mut query = RewardsQuery { source: &source, pace: &mut self.pace, spec, head };
        let (is_complete, unreported) =
            match query.complete(&mut payments, validators, &mut self.committee).await {
                Ok(rejection) => {
                    journal.note_empty_slots(epoch, payments.empty_slots(spec), spec);
                    let operators = (self.names)().len();
                    let accounts =
                        Accounts::of(&payments, &seen, validators, operators, self.threshold, spec);
                    let is_complete = accounts.is_complete();
                    if is_complete || !is_inherited {
                        self.on_disk(move |file| file.store(&accounts)).await?;
                    }
                    (is_complete, rejection)
                }
                Err(unreported) => (false, Some(unreported)),
            };
        // A node that was stopped has not seen these blocks published.
        let own = payments.blocks.iter().filter(|(_, block)| payments.is_ours(block.proposer, validators));
        self.chain.check_fees_of(own.map(|(slot, block)| (*slot, block.root)));
        let is_latest = self.proven.is_none_or(|(latest, _)| latest <= epoch);
        if is_complete && is_latest {
            self.proven = Some((epoch, source.position()));
            self.note = None;
        } else if !is_complete {
            let not_before = Slot(self.chain.current_slot().0 + spec.slots_per_epoch / 4);
            self.unfinished
                .insert(epoch, Unfinished { payments, tries: tries + 1, not_before, is_inherited });
            self.explain(epoch, unreported, is_latest && tries + 1 == TRIES);
        }
        Ok(true)
    }

    /// Logs at DEBUG that an epoch's rewards could not be fetched in full. `unreported` is the error, or `None` if a response merely
    /// omitted some validators.
    ///
    /// `is_notable` means that this was the last attempt, and that no later epoch has been fetched in full. The operator then also gets a
    /// note in the earnings summary, and a log line at INFO. If several epochs in a row are incomplete, only the first is logged at INFO.
    fn explain(&mut self, epoch: Epoch, unreported: Option<Unreported>, is_notable: bool) {
        let error = unreported.map_or("the response is missing some validators".to_owned(), |unreported| {
            unreported.to_string()
        });
        tracing::debug!(topic = "tracker", %epoch, error, "Beacon node returned incomplete rewards");
        let note = format!(
            "Epoch {epoch} is missing because the beacon node did not return all rewards ({error}). If this persists, update the \
             beacon node or add one that runs a different client."
        );
        if is_notable && self.note.replace(note).is_none() {
            tracing::info!(topic = "tracker", %epoch, error, "Epoch missing from earnings history (duties are not affected)");
        }
    }

    /// Discards the stored rewards of epochs that a reorg has changed, so that they are fetched again. Marks the stored rewards of
    /// finalized epochs as settled, after which they can no longer be overwritten.
    async fn review(&mut self, now: Epoch) -> Result<(), FileError> {
        let config = Arc::clone(&self.chain.config);
        let open = self.on_disk(move |file| file.progress(now)).await?.open;
        let mut settled = Epoch(now.0.saturating_sub(CATCH_UP_EPOCHS));
        if !open.is_empty()
            && self.pace.allows(now, now).is_ok()
            && let Some((source, head)) = self.source(0).await
            && let Ok(Ok(finalized)) = self.pace.request(Effort::Lookup, source.finalized_epoch()).await
        {
            let mut confirmed = finalized;
            for (&epoch, anchor) in open.range(settled..) {
                let mut query =
                    RewardsQuery { source: &source, pace: &mut self.pace, spec: &config.spec, head };
                match query.anchor(epoch).await {
                    Ok(root) if root == *anchor => {}
                    Ok(_) => {
                        self.unfinished.remove(&epoch);
                        self.on_disk(move |file| file.take_back(epoch)).await?;
                    }
                    Err(_) => confirmed = confirmed.min(epoch),
                }
            }
            // A further try could not replace an epoch that is settled.
            let tried_again =
                self.unfinished.iter().filter(|(_, it)| it.tries < TRIES).map(|(epoch, _)| *epoch);
            settled = settled.max(tried_again.fold(confirmed, Epoch::min));
        }
        self.on_disk(move |file| file.settle(settled)).await
    }

    async fn add_signatures(&self) -> Result<(), FileError> {
        let names = (self.names)();
        let signatures = self.chain.config.status.journal.take_signatures();
        self.on_disk(move |file| file.add_signatures(&names, &signatures)).await
    }

    /// Rereads the history file, and updates the collection progress and the earnings summary in the status.
    async fn show(&mut self) -> Result<(), FileError> {
        let spec = &self.chain.config.spec;
        let slot = self.chain.current_slot();
        let oldest = Epoch(spec.epoch_of(slot).0.saturating_sub(2 * CATCH_UP_EPOCHS));
        let progress = self.on_disk(move |file| file.progress(oldest)).await?;

        let withheld = self.pace.allows(spec.epoch_of(slot), spec.epoch_of(slot)).err();
        let note =
            withheld.map(|why| format!("Earnings tracking is paused because {why}.")).or(self.note.clone());
        let waiting = if progress.first.is_none() { NO_VALIDATOR } else { TOO_EARLY };
        summary::rebuild(&self.chain, &self.file, move |new, _| {
            note.or_else(|| new.since.is_none().then(|| waiting.to_owned()))
        })
        .await?;

        for epoch in &progress.incomplete {
            self.unfinished
                .entry(*epoch)
                .or_insert_with(|| Unfinished { is_inherited: true, ..Unfinished::default() });
        }
        self.progress = progress;
        Ok(())
    }

    async fn on_disk<T: Send + 'static>(
        &self,
        work: impl FnOnce(&HistoryFile) -> Result<T, FileError> + Send + 'static,
    ) -> Result<T, FileError> {
        let file = self.file.clone();
        tokio::task::spawn_blocking(move || work(&file)).await.map_err(std::io::Error::from)?
    }
}
