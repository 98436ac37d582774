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

/// Sends the client's per-slot and per-epoch requests, starting at slot `first`. Never returns.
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

/// Sends one slot's routine requests: sync status and proposer duties.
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

/// Sends the validator client's once-per-epoch requests, such as for duties, fee recipients and subnet subscriptions. If `begins` is false
/// (not the epoch's first slot), only retries the duties and aggregator selections that are still missing.
async fn run_epoch(session: Arc<Session>, epoch: Epoch, begins: bool) {
    report("duties", fetch_duties(&session, epoch, begins).await);
    follow_up(session, epoch, begins).await;
}

/// Fetches the duties for this epoch and the next, and for the current and next sync committee periods. `begins` is true at the start of an
/// epoch, and then all of them are refetched. Otherwise only the missing ones are fetched.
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

/// Refetches attester duties whenever a head event has a new dependent root. Never returns.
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

/// Sends the validator client's per-epoch requests that follow fetching the duties: fee recipients, builder registrations, aggregator
/// selections and subnet subscriptions. `begins` is true in the epoch's first slot. In later slots, only missing selections are retried.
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

/// Gets the combined selection proofs from the node, then sends the subnet subscriptions. The node responds once enough of the cluster's
/// validator clients have sent partial proofs to reach the signing threshold.
async fn select(session: &Arc<Session>, epoch: Epoch) {
    report(
        "selections",
        session.client.select_attesters(epoch).await.map(drop).map_err(|why| Failure::Own(why.to_string())),
    );
    report("subscriptions", subscribe(session, epoch).await);
}

/// Fetches and stores the epoch's attester duties for the client's own keys.
async fn fetch_attesters(session: &Session, epoch: Epoch) -> Result<(), Failure> {
    let path = format!("eth/v1/validator/duties/attester/{epoch}");
    let response = session.node.api.post_for_duties(&path, &indices(session)).await?;
    let Dependent::<Vec<AttesterDuty>> { dependent_root, data: mut duties } = response;
    let keys = session.signer.validators();
    duties.retain(|duty| keys.contains(&GroupKey(duty.pubkey)));
    session.client.duties().set_attesters(epoch, Attesters { dependent_root, duties });
    Ok(())
}

/// Fetches and stores the epoch's proposer duties for the client's own keys.
pub(super) async fn fetch_proposers(session: &Session, epoch: Epoch) -> Result<(), Failure> {
    let path = format!("eth/v1/validator/duties/proposer/{epoch}");
    let mut duties: Vec<ProposerDuty> = session.node.api.get(&path).await?;
    let keys = session.signer.validators();
    duties.retain(|duty| keys.contains(&GroupKey(duty.pubkey)));
    session.client.duties().set_proposers(epoch, duties);
    Ok(())
}

/// Fetches and stores the epoch's payload timeliness committee duties for the client's own keys.
async fn fetch_payload_committee(session: &Session, epoch: Epoch) -> Result<(), Failure> {
    let path = format!("eth/v1/validator/duties/ptc/{epoch}");
    let mut duties: Vec<PtcDuty> = session.node.api.post_for_data(&path, &indices(session)).await?;
    let keys = session.signer.validators();
    duties.retain(|duty| keys.contains(&GroupKey(duty.pubkey)));
    session.client.duties().set_payload_committee(epoch, duties);
    Ok(())
}

/// Submits proposer preferences (fee recipient and gas limit) for the epoch's remaining slots. From Gloas on, they replace
/// `prepare_beacon_proposer`.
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

/// Fetches and stores the client's sync committee duties for the period that contains this epoch.
async fn fetch_sync(session: &Session, epoch: Epoch) -> Result<(), Failure> {
    let path = format!("eth/v1/validator/duties/sync/{epoch}");
    let mut duties: Vec<SyncDuty> = session.node.api.post_for_data(&path, &indices(session)).await?;
    let keys = session.signer.validators();
    duties.retain(|duty| keys.contains(&GroupKey(duty.pubkey)));
    session.client.duties().set_sync(session.period_of(epoch), duties);
    Ok(())
}

/// Sends the validators' fee recipient from this simulated validator client to its cluster node. If builders are enabled, also sends signed
/// builder registrations.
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

/// Logs a failed request. No other handling is needed, because any duty missed as a result shows up in the devnet's final report.
fn report(what: &str, result: Result<(), Failure>) {
    if let Err(why) = result {
        tracing::debug!(topic = "vc", what, %why, "Request failed");
    }
}

impl Session {
    pub(super) fn period_of(&self, epoch: Epoch) -> u64 {
        epoch.0 / self.spec.epochs_per_sync_committee_period
    }

    fn first_of_next_period(&self, epoch: Epoch) -> Epoch {
        let next = self.period_of(epoch).saturating_add(1);
        Epoch(next.saturating_mul(self.spec.epochs_per_sync_committee_period))
    }
}
