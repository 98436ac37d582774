//! Compares the chain's registrations with the cluster's keys, and shows both in the status.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use beacon::api::ValidatorStatus;
use cluster::GroupKey;
use custody::pq_keys::{Overview, OwnKey};
use diagnosis::pq_keys::{PqKeys, PqValidator, Registration};
use eth::{Bytes40, Epoch, Fork};
use threshold_xmss::Stage;
use tokio::sync::watch;
use tokio::time::Instant;

use super::{Context, ceremonies};
use crate::chain::pace::{Effort, Pace};

/// The beacon node sends all validators' registrations. Each 100,000 of them, or 10 MB, add an epoch between two requests.
const REGISTRATIONS_PER_EPOCH: u64 = 100_000;

/// The factor of that interval once nothing is pending. An owner can still overwrite a final registration.
const SETTLED_FACTOR: u64 = 8;

/// A peer's files are checked after its start, at 20 MB/s.
const STOCK_PATIENCE: Duration = Duration::from_hours(6);

/// The status warns so long before a key's calendar ends.
const WARNING_S: u64 = 90 * 86_400;

type OwnKeys = BTreeMap<GroupKey, Vec<OwnKey>>;

pub(super) async fn watch(context: &Context, mut overview: watch::Receiver<Overview>) {
    let (validators, mut known) = watch::channel(Vec::new());
    let following = follow_chain(context, overview.clone(), validators);

    let showing = async {
        let mut whole_at = Instant::now();
        loop {
            let mut keys = status(context, &overview.borrow_and_update(), known.borrow_and_update().clone());

            let complete = keys.ceremonies.iter().filter(|it| it.progress.stage == Stage::Complete);
            let lacking = Vec::from_iter(std::collections::BTreeSet::from_iter(
                complete.flat_map(|it| it.progress.without_stock.clone()),
            ));
            if lacking.is_empty() {
                whole_at = Instant::now();
            } else if whole_at.elapsed() > STOCK_PATIENCE {
                keys.lacking_operators = lacking;
            }

            context.status.update(|observed| observed.pq_keys = Some(Arc::new(keys.summed_up())));
            tokio::select!(_ = overview.changed() => {}, _ = known.changed() => {}, () = tokio::time::sleep(STOCK_PATIENCE / 12) => {});
        }
    };
    tokio::join!(following, showing);
}

fn status(context: &Context, overview: &Overview, validators: Vec<PqValidator>) -> PqKeys {
    let (has_bls, soon) = (context.chain.has_bls(), store::clock::unix_now() + WARNING_S);
    let is_public = diagnosis::forks::public_network(&context.spec).is_some();
    let ends_soon = |it: &&PqValidator| {
        it.lasts_until_s.is_some_and(|end| end < if is_public { soon } else { store::clock::unix_now() })
    };

    PqKeys {
        ceremonies: ceremonies(overview),
        errors: overview.errors.clone(),
        deadline_s: context
            .spec
            .fork_epoch(Fork::Izar)
            .filter(|_| has_bls)
            .map(|epoch| context.spec.unix_time_of(epoch)),
        are_signing: !has_bls,
        ending: validators.iter().filter(ends_soon).map(|it| it.public_key).collect(),
        outrun: context.chain.outrun_validators(),
        validators,
        ..PqKeys::default()
    }
}

async fn follow_chain(
    context: &Context,
    overview: watch::Receiver<Overview>,
    validators: watch::Sender<Vec<PqValidator>>,
) {
    let mut pace = Pace::new(context.chain.clone());
    let (mut due, mut judged) = (Epoch(0), None);

    loop {
        let now = context.spec.epoch_of(pace.next_slot().await);
        let (own, has_bls) = (context.chain.own_pq_keys(), context.chain.has_bls());

        let is_of_use = !own.is_empty() || context.spec.fork_epoch(Fork::Izar).is_some();
        let is_new = judged.as_ref().is_none_or(|judged| *judged != (own.clone(), has_bls));
        if !is_of_use || overview.borrow().is_pending || (now < due && !is_new) {
            continue;
        }

        let mut all = unknown(context, &own);
        let listed = look(context, &mut pace, &own, &mut all).await;
        for validator in &mut all {
            let end = context.chain.pq_key_of(&validator.public_key).map(|key| Epoch(key.calendar.end()));
            validator.lasts_until_s = end.map(|epoch| context.spec.unix_time_of(epoch));
        }

        let is_settled =
            all.iter().all(|it| matches!(it.registration, Registration::Final | Registration::Consolidating));
        let interval =
            (1 + listed.unwrap_or(0) / REGISTRATIONS_PER_EPOCH) * if is_settled { SETTLED_FACTOR } else { 1 };
        (due, judged) = (Epoch(now.0 + interval), Some((own, has_bls)));

        // One failed request must not end an alert.
        if listed.is_some() || is_new {
            validators.send_replace(all);
        }
    }
}

/// The validators of the lock, and those that have joined by a key alone.
fn unknown(context: &Context, own: &OwnKeys) -> Vec<PqValidator> {
    let keys = context
        .lock
        .validators
        .iter()
        .map(|validator| validator.group_key)
        .chain(context.chain.joining().into_keys());
    let registration = if own.is_empty() { Registration::NoKey } else { Registration::Unknown };
    keys.map(|public_key| PqValidator { public_key, index: None, registration, lasts_until_s: None })
        .collect()
}

/// Fills in what the beacon node says, and returns how many registrations it has listed.
async fn look(context: &Context, pace: &mut Pace, own: &OwnKeys, all: &mut Vec<PqValidator>) -> Option<u64> {
    let client = &context.chain.config.client;
    let found =
        client.validators_in_background(&Vec::from_iter(all.iter().map(|it| it.public_key.0))).await.ok()?;
    let found =
        BTreeMap::from_iter(found.into_iter().map(|validator| (GroupKey(validator.pubkey), validator)));

    all.retain(|it| {
        found.get(&it.public_key).is_none_or(|validator| validator.status <= ValidatorStatus::ActiveOngoing)
    });
    all.iter_mut().for_each(|it| it.index = found.get(&it.public_key).map(|validator| validator.index));
    for key in context.chain.joining().into_keys() {
        found
            .get(&key)
            .into_iter()
            .for_each(|validator| context.chain.note_joining_index(validator.index, key));
    }

    let judge = |validator: GroupKey, key: Bytes40, vrf_root: &[u8], is_finalized| {
        context.chain.note_key_on_chain(validator, key);
        let own = own.get(&validator).into_iter().flatten().map(|own| (own.public_key, own.vrf_root));
        Registration::of(&key.0, vrf_root, is_finalized, own)
    };

    if !context.chain.has_bls() {
        for validator in all.iter_mut() {
            let Some(details) = found.get(&validator.public_key).map(|found| found.details) else { continue };
            validator.registration =
                judge(validator.public_key, details.xmss_key?, &details.vrf_root?.0, true);
        }
        return Some(0);
    }

    // In this order, a registration can only look less final than it is.
    let finalized = context.spec.first_slot(client.finalized_epoch().await?);
    let registrations = pace.request(Effort::Block, Box::pin(client.pq_registrations())).await.ok()?.ok()?;

    for validator in all.iter_mut() {
        let has_key = own.contains_key(&validator.public_key);
        validator.registration = if has_key { Registration::Unregistered } else { Registration::NoKey };
    }

    let mut by_index =
        BTreeMap::from_iter(all.iter_mut().filter_map(|validator| Some((validator.index?, validator))));
    let (mut listed, mut consolidations) = (0, Vec::new());
    for entry in registrations.iter().inspect(|_| listed += 1) {
        let Some(validator) = by_index.get_mut(&entry.validator_index) else { continue };
        let (key, vrf_root) = entry.pq_data.split_first_chunk()?;

        match entry.target_index == entry.validator_index {
            true => {
                validator.registration =
                    judge(validator.public_key, Bytes40(*key), vrf_root, entry.slot <= finalized)
            }
            false => {
                consolidations.push((entry.validator_index, entry.target_index, entry.slot <= finalized))
            }
        }
    }

    for (source, target, is_finalized) in consolidations {
        let of_target = by_index.get(&target).map(|target| target.registration);
        by_index.get_mut(&source)?.registration = Registration::of_consolidation(of_target, is_finalized);
    }
    Some(listed)
}
