//! Fetches duties, and sends fee recipients, subscriptions and registrations.

use std::sync::Arc;

use cluster::GroupKey;
use custody::Signer as _;
use eth::{
    AttesterDuty, BuilderRequestAuth, Epoch, Fork, ProposerDuty, ProposerPreferences, PtcDuty, Root, Slot,
    SyncDuty, ValidatorIndex, is_aggregator,
};
use futures::future::join;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use validator_client::Attesters;

use super::api::{Dependent, Failure};
use super::{Session, registering};

/// Sends the requests of every slot and epoch, from a slot on. Never returns.
pub(super) async fn follow_slots(session: Arc<Session>, first: Slot) {
    let (spec, clock) = (&session.spec, &session.clock);
    let mut tasks = JoinSet::new();
    let mut slot = first;
    loop {
        clock.until(spec.slot_start_ns(slot)).await;
        let epoch = spec.epoch_of(slot);
        tasks.spawn(run_slot(Arc::clone(&session), slot));
        tasks.spawn(run_epoch(Arc::clone(&session), epoch, spec.first_slot(epoch) == slot));
        while tasks.try_join_next().is_some() {}
        slot = Slot(slot.0 + 1).max(spec.slot_at_ns(clock.now_ns()));
    }
}

/// The requests of a slot.
async fn run_slot(session: Arc<Session>, slot: Slot) {
    let epoch = session.spec.epoch_of(slot);
    let syncing = session.node.api.get::<Value>("eth/v1/node/syncing").await;
    report("syncing", syncing.map(drop));
    report("proposer duties", fetch_proposers(&session, epoch).await);
    if session.spec.epoch_of(Slot(slot.0 + 1)) != epoch {
        session.clock.until(session.spec.slot_start_ns(slot) + session.spec.aggregate_due_ns(slot)).await;
        report("next proposer duties", fetch_proposers(&session, Epoch(epoch.0 + 1)).await);
    }
}

/// The requests of a new epoch. In its other slots, only those that have failed so far.
async fn run_epoch(session: Arc<Session>, epoch: Epoch, begins: bool) {
    report("duties", fetch_duties(&session, epoch, begins).await);
    follow_up(session, epoch, begins).await;
}

/// Fetches the duties of an epoch and the next, and those of the next sync committee. After the start of the epoch,
/// only the missing ones.
pub(super) async fn fetch_duties(session: &Session, epoch: Epoch, begins: bool) -> Result<(), Failure> {
    let duties = session.client.duties();
    for epoch in [epoch, Epoch(epoch.0 + 1)] {
        if begins || duties.attesters(epoch).is_none() {
            fetch_attesters(session, epoch).await?;
        }
        let has_payloads = session.spec.fork_at(epoch) >= Fork::Gloas;
        if has_payloads && (begins || duties.payload_committee(epoch).is_none()) {
            fetch_payload_committee(session, epoch).await?;
        }
    }
    for epoch in [epoch, session.first_of_next_period(epoch)] {
        if begins || duties.sync(session.period_of(epoch)).is_none() {
            fetch_sync(session, epoch).await?;
        }
    }
    Ok(())
}

/// Fetches attester duties again when a head has another dependent root. Never returns.
pub(super) async fn follow_heads(session: Arc<Session>) {
    let mut heads = session.client.heads();
    // The sender lives as long as the session.
    while heads.changed().await.is_ok() {
        let head = *heads.borrow_and_update();
        let epoch = session.spec.epoch_of(head.slot);
        let current = (epoch, head.previous_dependent_root);
        let next = (Epoch(epoch.0 + 1), head.current_dependent_root);
        join(fetch_changed(&session, current), fetch_changed(&session, next)).await;
    }
}

async fn fetch_changed(session: &Arc<Session>, (epoch, dependent_root): (Epoch, Root)) {
    if dependent_root.is_zero() || !session.client.duties().are_outdated(epoch, dependent_root) {
        return;
    }
    tracing::info!(topic = "vc", %epoch, "Duties changed");
    report("changed duties", fetch_attesters(session, epoch).await);
    if session.spec.fork_at(epoch) >= Fork::Gloas {
        report("changed payload committee", fetch_payload_committee(session, epoch).await);
        report("changed preferences", prefer(session, epoch).await);
    }
    select(session, epoch).await;
}

/// Sends fee recipients, registrations, selections and subscriptions.
pub(super) async fn follow_up(session: Arc<Session>, epoch: Epoch, begins: bool) {
    if begins {
        announce(&session).await;
        report("sync subscriptions", subscribe_sync(&session, epoch).await);
        for epoch in [epoch, Epoch(epoch.0 + 1)] {
            report("preferences", prefer(&session, epoch).await);
        }
    }
    let select = async |epoch| {
        if begins || !session.client.duties().has_selections(epoch) {
            select(&session, epoch).await;
        }
    };
    join(select(epoch), select(Epoch(epoch.0 + 1))).await;
}

/// Has the selection proofs combined, and subscribes the aggregators. The node answers after a threshold of clients has
/// asked.
async fn select(session: &Arc<Session>, epoch: Epoch) {
    report(
        "selections",
        session.client.select_attesters(epoch).await.map(drop).map_err(|why| Failure::Own(why.to_string())),
    );
    report("subscriptions", subscribe(session, epoch).await);
}

/// Keeps only the duties of the client's own keys.
async fn fetch_attesters(session: &Session, epoch: Epoch) -> Result<(), Failure> {
    let path = format!("eth/v1/validator/duties/attester/{epoch}");
    let response = session.node.api.post_for_duties(&path, &indices(session)).await?;
    let Dependent::<Vec<AttesterDuty>> { dependent_root, data: mut duties } = response;
    let keys = session.signer.validators();
    duties.retain(|duty| keys.contains(&GroupKey(duty.pubkey)));
    session.client.duties().set_attesters(epoch, Attesters { dependent_root, duties });
    Ok(())
}

/// As [`fetch_attesters`].
pub(super) async fn fetch_proposers(session: &Session, epoch: Epoch) -> Result<(), Failure> {
    let path = format!("eth/v1/validator/duties/proposer/{epoch}");
    let mut duties: Vec<ProposerDuty> = session.node.api.get(&path).await?;
    let keys = session.signer.validators();
    duties.retain(|duty| keys.contains(&GroupKey(duty.pubkey)));
    session.client.duties().set_proposers(epoch, duties);
    Ok(())
}

/// As [`fetch_attesters`].
async fn fetch_payload_committee(session: &Session, epoch: Epoch) -> Result<(), Failure> {
    let path = format!("eth/v1/validator/duties/ptc/{epoch}");
    let mut duties: Vec<PtcDuty> = session.node.api.post_for_data(&path, &indices(session)).await?;
    let keys = session.signer.validators();
    duties.retain(|duty| keys.contains(&GroupKey(duty.pubkey)));
    session.client.duties().set_payload_committee(epoch, duties);
    Ok(())
}

/// Asks for the fee recipient in the slots of an epoch that have not begun. Since Gloas that replaces preparations.
async fn prefer(session: &Session, epoch: Epoch) -> Result<(), Failure> {
    if session.spec.fork_at(epoch) < Fork::Gloas {
        return Ok(());
    }
    let path = format!("eth/v2/validator/duties/proposer/{epoch}");
    let Dependent::<Vec<ProposerDuty>> { dependent_root, data: duties } =
        session.node.api.get_duties(&path).await?;
    let next = session.next_slot();
    let duties: Vec<ProposerDuty> = duties.into_iter().filter(|duty| duty.slot >= next).collect();
    if session.node.builder {
        let data = || crate::BUILDER.as_bytes().to_vec().try_into().expect("a short name");
        let request =
            |duty: &ProposerDuty| (duty.pubkey, BuilderRequestAuth { data: data(), slot: duty.slot });
        session.client.authorize_builder_requests(duties.iter().map(request).collect()).await;
    }
    let preferences = duties.into_iter().map(|duty| ProposerPreferences {
        dependent_root,
        proposal_slot: duty.slot,
        validator_index: duty.validator_index,
        fee_recipient: session.node.fee_recipient,
        target_gas_limit: registering::GAS_LIMIT,
    });
    session.client.prefer(preferences.collect()).await;
    Ok(())
}

/// As [`fetch_attesters`], for the epoch's sync committee period.
async fn fetch_sync(session: &Session, epoch: Epoch) -> Result<(), Failure> {
    let path = format!("eth/v1/validator/duties/sync/{epoch}");
    let mut duties: Vec<SyncDuty> = session.node.api.post_for_data(&path, &indices(session)).await?;
    let keys = session.signer.validators();
    duties.retain(|duty| keys.contains(&GroupKey(duty.pubkey)));
    session.client.duties().set_sync(session.period_of(epoch), duties);
    Ok(())
}

/// Sends the fee recipient, and registrations if the client uses builders.
async fn announce(session: &Arc<Session>) {
    let fee_recipient = session.node.fee_recipient;
    let preparation = |index| json!({ "validator_index": index, "fee_recipient": fee_recipient });
    let preparations: Vec<Value> = indices(session).into_iter().map(preparation).collect();
    let path = "eth/v1/validator/prepare_beacon_proposer";
    report("preparation", session.node.api.submit_json(path, None, &preparations).await);
    if session.node.builder {
        report("registration", registering::register(session).await);
    }
}

/// Subscribes to the subnets of the duties.
async fn subscribe(session: &Session, epoch: Epoch) -> Result<(), Failure> {
    let duties = session.client.duties().attesters(epoch).unwrap_or_default().duties;
    let subscription = |duty: AttesterDuty| {
        let proof = session.client.duties().selection(epoch, &duty);
        json!({
            "validator_index": duty.validator_index,
            "committee_index": duty.committee_index,
            "committees_at_slot": duty.committees_at_slot.to_string(),
            "slot": duty.slot,
            "is_aggregator": proof.is_some_and(|proof| is_aggregator(duty.committee_length, &proof)),
        })
    };
    let subscriptions: Vec<Value> = duties.into_iter().map(subscription).collect();
    session
        .node
        .api
        .submit_json("eth/v1/validator/beacon_committee_subscriptions", None, &subscriptions)
        .await
}

async fn subscribe_sync(session: &Session, epoch: Epoch) -> Result<(), Failure> {
    let duties = session.client.duties().sync(session.period_of(epoch)).unwrap_or_default();
    let until_epoch = session.first_of_next_period(epoch);
    let subscription = |duty: SyncDuty| {
        json!({
            "validator_index": duty.validator_index,
            "sync_committee_indices": duty.validator_sync_committee_indices,
            "until_epoch": until_epoch,
        })
    };
    let subscriptions: Vec<Value> = duties.into_iter().map(subscription).collect();
    session.node.api.submit_json("eth/v1/validator/sync_committee_subscriptions", None, &subscriptions).await
}

fn indices(session: &Session) -> Vec<ValidatorIndex> {
    session.client.duties().validators().into_keys().collect()
}

/// Only logs failures: the report of the run shows missed duties.
fn report(what: &str, result: Result<(), Failure>) {
    if let Err(why) = result {
        tracing::debug!(topic = "vc", what, %why, "Request failed");
    }
}

impl Session {
    /// The sync committee period of an epoch.
    pub(super) fn period_of(&self, epoch: Epoch) -> u64 {
        epoch.0 / self.spec.epochs_per_sync_committee_period
    }

    fn first_of_next_period(&self, epoch: Epoch) -> Epoch {
        let next = self.period_of(epoch).saturating_add(1);
        Epoch(next.saturating_mul(self.spec.epochs_per_sync_committee_period))
    }
}
