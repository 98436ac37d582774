//! A beacon node that counts the requests of recurring actions, and lets some of them fail.

use std::sync::Arc;

use axum::http::{StatusCode, Uri};
use axum::{Json, Router};
use cluster::{GroupKey, NewCluster};
use eth::{AttesterDuty, Root, Slot, Spec, SyncCommitteePosition, SyncDuty};
use fixtures::attempts::{Attempts, Outcome};
use serde_json::{Value, json};
use store::clock::Clock;

pub(super) struct BeaconNode {
    spec: Spec,
    clock: Clock,
    validators: Vec<GroupKey>,
    /// The beginning of a path, a text in the body, and the attempts that have both.
    counted: Vec<(&'static str, &'static str, Attempts)>,
}

impl BeaconNode {
    pub(super) fn new(cluster: &NewCluster, spec: &Spec) -> BeaconNode {
        BeaconNode {
            spec: spec.clone(),
            clock: Clock::new(spec.genesis.genesis_time),
            validators: cluster.lock.validators.iter().map(|validator| validator.group_key).collect(),
            counted: Vec::new(),
        }
    }

    pub(super) fn count_requests(&mut self, path: &'static str, text: &'static str, attempts: Attempts) {
        self.counted.push((path, text, attempts));
    }

    pub(super) async fn serve(self) -> url::Url {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let url = format!("http://{}", listener.local_addr().expect("it is bound"));
        let beacon_node = Arc::new(self);
        let response = async move |uri: Uri, body: String| beacon_node.respond(uri.path(), &body);
        tokio::spawn(axum::serve(listener, Router::new().fallback(response)).into_future());
        url.parse().expect("a URL")
    }

    fn respond(&self, path: &str, body: &str) -> (StatusCode, Json<Value>) {
        let refuse = |status: StatusCode| (status, Json(json!({ "code": status.as_u16(), "message": "no" })));
        for (beginning, text, attempts) in &self.counted {
            let is_attempt = path.starts_with(beginning) && body.contains(text);
            if is_attempt && attempts.count() == Outcome::Failure {
                return refuse(StatusCode::INTERNAL_SERVER_ERROR);
            }
        }
        match self.data(path) {
            Some(data) => (StatusCode::OK, Json(json!({ "data": data, "dependent_root": Root([7; 32]) }))),
            None => refuse(StatusCode::NOT_FOUND),
        }
    }

    /// Validator 0 attests in the last slot of each epoch, and is in every sync committee.
    fn data(&self, path: &str) -> Option<Value> {
        let pubkey = self.validators[0].0;
        if let Some(epoch) = path.strip_prefix("/eth/v1/validator/duties/attester/") {
            let slot = Slot((epoch.parse::<u64>().ok()? + 1) * self.spec.slots_per_epoch - 1);
            let duty = AttesterDuty {
                pubkey,
                slot,
                committee_length: 1,
                committees_at_slot: 1,
                ..Default::default()
            };
            return Some(json!([duty]));
        }
        if path.starts_with("/eth/v1/validator/duties/sync/") {
            let validator_sync_committee_indices = vec![SyncCommitteePosition(3)];
            return Some(json!([SyncDuty {
                pubkey,
                validator_sync_committee_indices,
                ..Default::default()
            }]));
        }
        if path.starts_with("/eth/v1/validator/duties/proposer/") {
            return Some(json!([]));
        }
        let data = match path {
            "/eth/v1/beacon/genesis" => json!(self.spec.genesis),
            "/eth/v1/config/spec" => json!(self.spec.to_api()),
            "/eth/v1/beacon/states/head/validators" => self.listed_validators(),
            "/eth/v1/beacon/states/head/finality_checkpoints" => {
                let genesis = json!({ "epoch": "0", "root": Root::ZERO });
                json!({ "previous_justified": genesis, "current_justified": genesis, "finalized": genesis })
            }
            "/eth/v1/node/syncing" => json!({
                "head_slot": self.spec.slot_at_ns(self.clock.now().0), "sync_distance": "0",
                "is_syncing": false, "is_optimistic": false, "el_offline": false,
            }),
            "/eth/v1/node/peer_count" => {
                json!({ "connected": "5", "connecting": "0", "disconnected": "0", "disconnecting": "0" })
            }
            "/eth/v1/validator/prepare_beacon_proposer"
            | "/eth/v1/validator/register_validator"
            | "/eth/v1/validator/beacon_committee_subscriptions"
            | "/eth/v1/validator/sync_committee_subscriptions"
            | "/eth/v1/beacon/pool/voluntary_exits" => Value::Null,
            _ => return None,
        };
        Some(data)
    }

    fn listed_validators(&self) -> Value {
        let entry = |(index, key): (usize, &GroupKey)| json!({ "index": index.to_string(), "balance": "1", "status": "active_ongoing", "validator": { "pubkey": key.0 } });
        self.validators.iter().enumerate().map(entry).collect()
    }
}
