//! Compares the chain's registrations with the cluster's keys, and shows both in the status.

use std::collections::BTreeMap;
use std::sync::Arc;

use beacon::api::ValidatorStatus;
use cluster::GroupKey;
use custody::pq_keys::Overview;
use diagnosis::pq_keys::{PqKeys, PqValidator, Registration};
use eth::Epoch;
use threshold_xmss::{PublicKey, VrfRoot};
use tokio::sync::watch;

use super::{Context, ceremonies};
use crate::chain::pace::{Effort, Pace};

/// The beacon node sends all validators' registrations. Each 100,000 of them, or 10 MB, add an epoch between two requests.
const REGISTRATIONS_PER_EPOCH: u64 = 100_000;

/// The factor of that interval once nothing is pending. An owner can still overwrite a final registration.
const SETTLED_FACTOR: u64 = 8;

type OwnKeys = BTreeMap<GroupKey, Vec<(PublicKey, VrfRoot)>>;

pub(super) async fn watch(context: &Context, mut overview: watch::Receiver<Overview>) {
    let (validators, mut known) = watch::channel(Vec::new());
    let following = follow_chain(context, overview.clone(), validators);

    let showing = async {
        loop {
            let keys = status(context, &overview.borrow_and_update(), known.borrow_and_update().clone());
            context.status.update(|observed| observed.pq_keys = keys.map(Arc::new));
            tokio::select!(_ = overview.changed() => {}, _ = known.changed() => {});
        }
    };
    tokio::join!(following, showing);
}

fn status(context: &Context, overview: &Overview, validators: Vec<PqValidator>) -> Option<PqKeys> {
    let izar = context.spec.newer_fork.as_ref().filter(|fork| fork.name == "izar");
    let deadline_s = izar.map(|fork| context.spec.unix_time_of(fork.epoch));

    let keys = PqKeys {
        ceremonies: ceremonies(overview),
        errors: overview.errors.clone(),
        validators,
        deadline_s,
        ..PqKeys::default()
    };
    (!keys.ceremonies.is_empty() || !keys.errors.is_empty()).then(|| keys.summed_up())
}

async fn follow_chain(
    context: &Context,
    overview: watch::Receiver<Overview>,
    validators: watch::Sender<Vec<PqValidator>>,
) {
    let mut pace = Pace::new(context.chain.clone());
    let (mut due, mut judged) = (Epoch(0), OwnKeys::new());

    loop {
        let now = context.spec.epoch_of(pace.next_slot().await);
        let mut own = OwnKeys::new();
        for (validator, key, root) in overview.borrow().ceremonies.values().flat_map(|summary| &summary.keys)
        {
            own.entry(GroupKey(*validator)).or_default().push((*key, *root));
        }
        if own.is_empty() || (now < due && own == judged) {
            continue;
        }

        let mut all = unknown(context, &own);
        let listed = look(context, &mut pace, &own, &mut all).await;

        let is_settled =
            all.iter().all(|it| matches!(it.registration, Registration::Final | Registration::Consolidating));
        let interval =
            (1 + listed.unwrap_or(0) / REGISTRATIONS_PER_EPOCH) * if is_settled { SETTLED_FACTOR } else { 1 };
        (due, judged) = (Epoch(now.0 + interval), own);
        validators.send_replace(all);
    }
}

/// The validators of the lock, and those that have joined by a key alone.
fn unknown(context: &Context, own: &OwnKeys) -> Vec<PqValidator> {
    let keys = context.lock.validators.iter().map(|validator| validator.group_key).chain(own.keys().copied());
    let validator = |public_key| PqValidator { public_key, index: None, registration: Registration::Unknown };
    std::collections::BTreeSet::from_iter(keys).into_iter().map(validator).collect()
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

    // In this order, a registration can only look less final than it is.
    let finalized = context.spec.first_slot(client.finalized_epoch().await?);
    let registrations = pace.request(Effort::Block, Box::pin(client.pq_registrations())).await.ok()?.ok()?;

    for validator in all.iter_mut() {
        let has_key = own.contains_key(&validator.public_key);
        validator.registration = if has_key { Registration::Unregistered } else { Registration::NoKey };
    }

    let mut by_index =
        BTreeMap::from_iter(all.iter_mut().filter_map(|validator| Some((validator.index?, validator))));
    let mut listed = 0;
    for entry in registrations.iter().inspect(|_| listed += 1) {
        let Some(validator) = by_index.get_mut(&entry.validator_index) else { continue };
        let own = own.get(&validator.public_key).map_or(&[][..], Vec::as_slice);

        validator.registration = match entry.target_index == entry.validator_index {
            true => Registration::of(&entry.pq_data, entry.slot <= finalized, own),
            false => Registration::Consolidating,
        };
    }
    Some(listed)
}
