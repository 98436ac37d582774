//! Builds the status text for each suggested cluster change that is still pending: what it changes and, while it awaits this operator's
//! approval, every warning that `phalanx approve` shows.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use cluster::GroupKey;
use reconfiguration::exit_record::ExitRecord;
use reconfiguration::{Content, Entry, Id, SuggestionPool};
use setup::suggestion::warnings;
use store::exits::ExitStore;

use super::context::Context;

/// How long to cache the warnings that the status shows for a suggested cluster change, such as that a validator is already exiting.
/// Computing some of them reads one file per validator.
const WARNINGS_MAX_AGE: Duration = Duration::from_secs(5);

/// Caches the descriptions and warnings that the node's status report shows for each pending cluster change.
#[derive(Default)]
pub(super) struct Details {
    /// The text that describes each suggested cluster change, by its ID. It is built only once, because that involves checking every
    /// operator's ENR.
    descriptions: BTreeMap<Id, Vec<String>>,
    /// The cached warnings about each pending cluster change, with the time at which they were computed. They depend on the current state,
    /// such as a validator that is already exiting, and so they expire.
    warnings: BTreeMap<Id, (Instant, Vec<String>)>,
}

impl Details {
    pub(super) fn of(
        &mut self,
        context: &Context,
        pool: &SuggestionPool,
        entry: &Entry,
        now: u64,
    ) -> Vec<String> {
        let describe = || {
            let builders = store::builders::read(&context.config.data, &pool.lock().definition);
            setup::suggestion::details(pool.lock(), &builders, entry.content())
        };
        let mut lines = self.descriptions.entry(entry.id).or_insert_with(describe).clone();

        // After the approval, the change itself would cause warnings, such as that a validator is exiting already.
        if !pool.waits_for_me(entry, now) {
            return lines;
        }

        self.warnings.retain(|_, (made, _)| made.elapsed() < WARNINGS_MAX_AGE);
        let (_, of_state) = self
            .warnings
            .entry(entry.id)
            .or_insert_with(|| (Instant::now(), warnings_of_state(context, pool, entry.content())));
        let conflicts = warnings::conflicts(pool, entry, &context.host.roster(), now);
        lines.extend(of_state.iter().chain(&conflicts).map(|warning| format!("warning: {warning}")));
        lines
    }

    /// Drops the cached descriptions and warnings of each suggested cluster change for which `is_known` is false.
    pub(super) fn retain(&mut self, is_known: impl Fn(&Id) -> bool) {
        self.descriptions.retain(|id, _| is_known(id));
        self.warnings.retain(|id, _| is_known(id));
    }
}

/// Returns the warnings that an operator should see before approving the cluster change `content`, such as that a validator is already
/// exiting. Covers only warnings that depend on the node's files or the chain state. The caller adds those about conflicts with other
/// pending changes.
fn warnings_of_state(context: &Context, pool: &SuggestionPool, content: &Content) -> Vec<String> {
    let lock = pool.lock();
    let data = &context.config.data;
    match content {
        Content::Fees { .. } => {
            let messages = content.registrations(lock);
            let present = context.in_effect().registrations;
            let paid = store::fees::last_paid(data);

            // The running node pays exactly the fee recipients that are in effect.
            let returning = warnings::returning_fees(&messages, lock, &present, &paid, &BTreeMap::new());
            warnings::outdated_fees(&messages, &present).into_iter().chain(returning).collect()
        }
        Content::Exit { .. } => {
            let validators = context.status.chain_validators();
            let by_key: BTreeMap<_, _> = validators.iter().map(|one| (GroupKey(one.pubkey), one)).collect();

            let on_chain = |key: &GroupKey| by_key.get(key).copied();
            let mut blocked =
                warnings::blocked_exits(&content.exits(lock), on_chain, &context.spec, context.epoch());
            if !blocked.is_empty() {
                blocked.push(warnings::BLOCKED_EXITS_ARE_SIGNED.to_owned());
            }
            blocked
        }
        Content::ExitFiles { .. }
        | Content::Builders(_)
        | Content::PqKeys(_)
        | Content::Validators(_)
        | Content::ImportValidators(_) => Vec::new(),
        Content::RemoveValidators(_)
        | Content::NewShares
        | Content::ReplaceOperator { .. }
        | Content::AddOperators(_)
        | Content::RemoveOperators { .. } => match store::exit_record::read(data) {
            Ok(record) => signed_exits(context, content, &record),
            Err(error) => {
                let others = signed_exits(context, content, &ExitRecord::default());
                [error.to_string()].into_iter().chain(others).collect()
            }
        },
    }
}

fn signed_exits(context: &Context, content: &Content, record: &ExitRecord) -> Vec<String> {
    let partial_exits = || ExitStore::partial(&context.config.data).by_validator();
    warnings::signed_exits(&context.lock, content, &context.host.roster(), context.me, record, partial_exits)
}
