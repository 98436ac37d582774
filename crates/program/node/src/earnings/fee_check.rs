//! Checks on chain whether each of the cluster's blocks paid the expected fee recipient. The rules are in `earnings::Fee`.

use std::collections::BTreeMap;
use std::sync::Arc;

use beacon::api::payment::{Bid, Payload, PaymentKind};
use beacon::client::AtSlot;
use earnings::{BidPayload, Execution, Fee, FeeOutcome, HistoryFile, UnknownReason};
use eth::{Address, Root, Slot, ValidatorIndex};
use https::execution::Rpc;

use super::{execution, summary};
use crate::chain::ChainClient;
use crate::chain::pace::Pace;

/// The maximum number of attempts to check whether a block paid the right fee recipient. There is at most one attempt per slot.
const TRIES: usize = 8;

/// The maximum number of blocks whose fees are checked per slot. The checks must keep up even on a test network, where the cluster may
/// propose every block.
const BLOCKS_A_SLOT: usize = 2;

/// The task that checks whether the cluster's blocks paid the right fee recipients.
pub(crate) struct FeeCheck {
    pub(super) chain: ChainClient,
    pub(super) file: HistoryFile,
    pub(super) names: Arc<dyn Fn() -> Vec<String> + Send + Sync>,
    pub(super) execution_node: Option<Rpc>,
}

impl FeeCheck {
    /// Checks the payments of the cluster's new blocks once per slot, retrying those with missing evidence. Never returns.
    pub(crate) async fn run(self) {
        let mut open: BTreeMap<(Slot, Root), usize> = BTreeMap::new();
        let mut pace = Pace::new(self.chain.clone());
        loop {
            pace.next_slot().await;
            let new = self.chain.take_unchecked_blocks();
            for (slot, block) in new {
                if !self.is_checked(slot, block).await {
                    open.entry((slot, block)).or_default();
                }
            }
            for (slot, block) in Vec::from_iter(open.keys().copied().take(BLOCKS_A_SLOT)) {
                let tries = open.remove(&(slot, block)).unwrap_or_default() + 1;
                match self.check(slot, block).await {
                    fee if tries == TRIES => {
                        self.report(
                            block,
                            fee.unwrap_or_else(|| self.unchecked(slot).unknown(UnknownReason::BlockNotShown)),
                        )
                        .await
                    }
                    Some(fee) if !is_worth_another_try(&fee) => self.report(block, fee).await,
                    _ => _ = open.insert((slot, block), tries),
                }
            }
        }
    }

    async fn is_checked(&self, slot: Slot, block: Root) -> bool {
        let file = self.file.clone();
        match tokio::task::spawn_blocking(move || file.has_fee(slot, block)).await {
            Ok(Ok(true)) => true,
            // The file may have failed, so check the status too. A block that no beacon node returned gets another attempt.
            _ => self
                .chain
                .config
                .status
                .earnings
                .fees()
                .iter()
                .any(|fee| fee.slot == slot.0 && fee.named_address.is_some()),
        }
    }

    /// Returns a fee record for the cluster's block in `slot`, with the outcome of the payment still unknown.
    ///
    /// The record has what this node observed during the proposal: which node was the QBFT leader, and the value of the candidate block
    /// that this node fetched.
    fn unchecked(&self, slot: Slot) -> Fee {
        let spec = &self.chain.config.spec;
        let status = &self.chain.config.status;
        let builders = self.chain.config.builders.list();
        let (leader, own_block_gwei) =
            status.journal.proposal(slot, |bid| builders.worth_gwei(bid, spec, slot));
        Fee {
            slot: slot.0,
            time: spec.genesis.genesis_time.saturating_add_signed(spec.slot_start_ns(slot) / 1_000_000_000),
            own_block_gwei,
            leader: leader.and_then(|leader| (self.names)().into_iter().nth(leader.0.into())),
            ..Fee::default()
        }
    }

    /// Checks whether the block paid the expected fee recipient, and returns what was owed and received. Returns `None` if the beacon node
    /// cannot provide enough data yet.
    pub(super) async fn check(&self, slot: Slot, block: Root) -> Option<Fee> {
        let response = self.chain.config.client.payment_if_shown(block).await;
        let payment = response
            .inspect_err(
                |error| tracing::debug!(topic = "tracker", %slot, %error, "Failed to determine the block's fee recipient"),
            )
            .ok()??;
        let recipients = self.recipients(payment.proposer, slot)?;
        match payment.kind {
            PaymentKind::Payload(payload) => {
                let execution = self.execution(&payload, &recipients).await;
                Some(self.unchecked(slot).of_payload(&payload, &recipients, execution.as_ref()))
            }
            PaymentKind::Bid(bid) => self.check_bid(slot, block, &bid, &recipients).await,
        }
    }

    async fn check_bid(&self, slot: Slot, block: Root, bid: &Bid, recipients: &[Address]) -> Option<Fee> {
        let is_adopted = self.is_adopted(slot, bid).await?;
        let builders = self.chain.config.builders.list();
        let signer = bid.signed.and_then(|signed| builders.signer_of(&signed, &self.chain.config.spec, slot));
        let fee = self.unchecked(slot);
        if !is_adopted {
            return Some(fee.of_bid(bid, signer, recipients, BidPayload::Dropped));
        }
        // The chain enforces all of a bid but its promise, so only a promise needs the payload.
        if bid.execution_payment > 0
            && let Some(payload) = self.payload(block, bid).await
        {
            let execution = self.execution(&payload, recipients).await;
            return Some(fee.of_bid(
                bid,
                signer,
                recipients,
                BidPayload::Shown(&payload, execution.as_ref()),
            ));
        }
        Some(fee.of_bid(bid, signer, recipients, BidPayload::Adopted))
    }

    /// Fetches the payload that the block's bid committed to, if the beacon node has it.
    async fn payload(&self, block: Root, bid: &Bid) -> Option<Payload> {
        match self.chain.config.client.payload_if_shown(block).await {
            Ok(shown) => shown.filter(|payload| payload.block_hash == bid.block_hash),
            Err(error) => {
                tracing::debug!(topic = "tracker", %block, %error, "Failed to fetch the block's payload");
                None
            }
        }
    }

    fn recipients(&self, validator: ValidatorIndex, slot: Slot) -> Option<Vec<Address>> {
        self.chain.allowed_recipients(self.chain.own_indices().get(&validator)?, slot)
    }

    /// Returns whether the next block builds on this bid's payload, or `None` if no beacon node has returned the next block yet.
    async fn is_adopted(&self, slot: Slot, bid: &Bid) -> Option<bool> {
        for later in (slot.0 + 1..=self.chain.current_slot().0).take(32) {
            match self.chain.config.client.payment_at(Slot(later)).await {
                AtSlot::Block(next) => {
                    return Some(
                        matches!(next.kind, PaymentKind::Bid(next) if next.parent_block_hash == bid.block_hash),
                    );
                }
                AtSlot::Empty => {}
                AtSlot::Unknown(_) => return None,
            }
        }
        None
    }

    /// Fetches evidence of the payload's payment from the execution node. Returns `None` if none is configured.
    async fn execution(&self, payload: &Payload, recipients: &[Address]) -> Option<Execution> {
        let vault = diagnosis::lido::vaults(self.chain.config.spec.genesis.genesis_fork_version)
            .map(|vaults| vaults.rewards);
        Some(execution::evidence(self.execution_node.as_ref()?, payload, recipients, vault).await)
    }

    pub(super) async fn report(&self, block: Root, fee: Fee) {
        let slot = fee.slot;
        let outcome = fee.outcome.name();
        let text = fee.text();
        match fee.outcome {
            FeeOutcome::Paid => {
                tracing::debug!(topic = "tracker", slot, text, "Block paid the fee recipient")
            }
            FeeOutcome::Unknown => {
                tracing::info!(topic = "tracker", slot, text, "Unable to verify block payment")
            }
            _ => tracing::warn!(
                topic = "tracker",
                slot,
                outcome,
                text,
                "Fee recipient did not receive the block's fees"
            ),
        }
        self.chain.config.metrics.upstream.block_fee(fee.outcome);

        let file = self.file.clone();
        let stored = fee.clone();
        // The earnings collector reports history file errors to the operator.
        if let Ok(Err(error)) = tokio::task::spawn_blocking(move || file.store_fee(block, &stored)).await {
            tracing::debug!(topic = "tracker", slot, %error, "Failed to save the block's fee check");
        }
        self.chain.config.status.add_fee(fee);

        if let Err(error) = summary::rebuild(&self.chain, &self.file, |_, note| note).await {
            tracing::debug!(topic = "tracker", slot, %error, "Failed to update the earnings summary");
        }
    }
}

/// Returns true if the block's payment to the fee recipient is unknown only because a beacon node or the execution client did not return
/// the data. A retry in the next slot may then succeed.
fn is_worth_another_try(fee: &Fee) -> bool {
    matches!(fee.reason, Some(UnknownReason::ExecutionNodeFailed | UnknownReason::PayloadNotShown))
}

#[cfg(test)]
mod tests {
    use axum::extract::Path;
    use axum::routing::get;
    use axum::{Json, Router};
    use cluster::builders::{Builder, BuilderList};
    use duty::ValidatorConfig;
    use duty::{Duty, DutyKind, EngineEvent};
    use eth::containers::gloas::{ExecutionPayloadBid, SELF_BUILD, SignedExecutionPayloadBid};
    use eth::{Container, DomainType, Epoch, Fork, Hash32, PublicKeyBytes, SignatureBytes, signing_root};
    use qbft::PeerIndex;
    use serde_json::{Value, json};

    use super::*;
    use crate::chain::tests::{KEYS, chain_of, changed, genesis};

    const OURS: Address = Address([1; 20]);
    const THIEF: Address = Address([9; 20]);

    /// The first byte of a root chooses the block: a builder's that pays no transfer, or one of Gloas whose payload has that hash. Slot 4 is
    /// empty, and the block of slot 5 builds on payload 2.
    async fn block(Path(id): Path<String>) -> Result<Json<Value>, axum::http::StatusCode> {
        let hash = |byte| Hash32([byte; 32]);
        let paying_a_contract = format!("0x02e1010101010194{}84773594008080", "cc".repeat(20));
        let body = match (id.parse::<Root>().map(|root| root.0[0]), &*id) {
            (Ok(1), _) => json!({ "execution_payload": {
                "fee_recipient": THIEF, "parent_hash": hash(0), "block_hash": hash(1), "transactions": ["0x01", paying_a_contract],
                "withdrawals": [{ "index": "1", "address": OURS, "amount": "1" }],
            } }),
            (Ok(2 | 3), _) | (_, "5") => json!({ "signed_execution_payload_bid": { "message": {
                "fee_recipient": OURS, "parent_block_hash": hash(2), "block_hash": id.parse().unwrap_or(hash(5)),
                "builder_index": SELF_BUILD.to_string(), "value": "0", "execution_payment": "0",
            } } }),
            _ => return Err(axum::http::StatusCode::NOT_FOUND),
        };
        Ok(Json(json!({ "data": { "message": { "proposer_index": "10", "body": body } } })))
    }

    /// The head is the block of slot 5, whose parent is of slot 3.
    async fn header(Path(id): Path<String>) -> Json<Value> {
        let (slot, root) = if id == "head" { ("5", Root([5; 32])) } else { ("3", Root([3; 32])) };
        Json(
            json!({ "data": { "root": root, "header": { "message": { "slot": slot, "parent_root": Root([3; 32]) } } } }),
        )
    }

    /// An execution node that takes only a bare hash, and has no receipts.
    fn balance(call: &Value) -> Value {
        if !call["params"][1].is_string() {
            return json!({ "error": { "code": -32602, "message": "invalid params" } });
        }
        if call["method"] == "eth_getCode" {
            return json!({ "result": "0x" });
        }
        let has_gained =
            call["method"] == "eth_getBalance" && call["params"] == json!([OURS, Hash32([1; 32])]);
        json!({ "result": if has_gained { "0xb2d05e00" } else { "0x0" } })
    }

    async fn execution_node() -> Option<Rpc> {
        Some(execution::tests::serving(balance).await)
    }

    async fn fee_check(place: &std::path::Path) -> FeeCheck {
        fee_check_with(place, Router::new()).await
    }

    async fn fee_check_with(place: &std::path::Path, routes: Router) -> FeeCheck {
        let routes = routes
            .route("/eth/v1/beacon/genesis", get(Json(json!({ "data": genesis() }))))
            .route("/eth/v1/beacon/headers/{id}", get(header))
            .route("/eth/v2/beacon/blocks/{id}", get(block));
        let chain = changed(chain_of(Fork::Fulu, routes).await, |config| {
            _ = config.fee_recipients.insert(KEYS[0], OURS)
        });
        chain.add_indices([(ValidatorIndex(10), KEYS[0])]);
        let file = HistoryFile::new(place.join("earnings"), &chain.config.spec, Vec::new());
        file.prepare().expect("a new file");
        FeeCheck {
            chain,
            file,
            names: Arc::new(|| ["ann", "eve"].map(str::to_owned).to_vec()),
            execution_node: None,
        }
    }

    #[tokio::test]
    async fn a_diverted_fee_names_its_leader_and_stands_in_the_report() {
        let place = tempfile::tempdir().expect("a directory");
        let (check, slot, root) = (fee_check(place.path()).await, Slot(3), Root([1; 32]));
        let (config, chosen) = (
            &check.chain.config,
            EngineEvent::BlockChosen { duty: Duty::new(slot, DutyKind::Proposer), leader: PeerIndex(1) },
        );
        config.status.journal.note_event(&chosen, PeerIndex(0), slot, &config.spec);
        assert!(check.check(slot, Root([7; 32])).await.is_none() && !check.is_checked(slot, root).await);
        check.chain.config.status.add_fee(check.unchecked(slot));
        assert!(!check.is_checked(slot, root).await, "an outage of the beacon node hides nothing for good");
        let fee = check.check(slot, root).await.expect("it is told");
        assert_eq!((fee.outcome, &fee.leader), (FeeOutcome::Unknown, &None), "a contract may have paid");
        let check = FeeCheck {
            execution_node: execution_node().await,
            chain: check.chain.clone(),
            ..fee_check(place.path()).await
        };
        assert_eq!(fee.reason, Some(UnknownReason::NoExecutionNode));
        check.chain.note_fee_recipients(&[(KEYS[0], ValidatorConfig::paying(Address([2; 20])))].into());
        let fee = check.check(slot, root).await.expect("it is told");
        assert!(!is_worth_another_try(&fee));
        assert_eq!(
            (fee.outcome, fee.named_address, fee.leader.as_deref()),
            (FeeOutcome::Diverted, Some(THIEF), Some("eve"))
        );
        check.report(root, fee.clone()).await;
        let latest =
            earnings::Reader::open(check.file.path(), fee.time).and_then(|reader| reader.latest_fees(8));
        assert_eq!(latest.expect("read"), std::slice::from_ref(&fee));
        let day = earnings::Date::at(fee.time);
        let report =
            earnings::Reader::open(check.file.path(), fee.time).and_then(|reader| reader.report(day, day));
        assert_eq!(
            (report.expect("read").fees, config.status.earnings.fees()[..1].to_vec()),
            (vec![fee.clone()], vec![fee])
        );
        assert!(check.file.has_fee(slot, root).expect("read"));
    }

    #[tokio::test]
    async fn an_execution_node_shows_a_payment_through_a_contract_and_a_previous_recipient_counts_for_a_time()
    {
        let place = tempfile::tempdir().expect("a directory");
        let check = FeeCheck { execution_node: execution_node().await, ..fee_check(place.path()).await };
        let mut recipients = ValidatorConfig::paying(OURS);
        recipients.change_to(Address([2; 20]), Epoch(0));
        for recipients in [recipients, ValidatorConfig::paying(Address([2; 20]))] {
            check.chain.note_fee_recipients(&[(KEYS[0], recipients)].into());
        }
        for (epoch, expected) in [(2, (FeeOutcome::Paid, Some(2))), (3, (FeeOutcome::Diverted, Some(0)))] {
            let fee = check
                .check(check.chain.config.spec.first_slot(Epoch(epoch)), Root([1; 32]))
                .await
                .expect("told");
            assert_eq!((fee.outcome, fee.paid_gwei), expected);
        }
    }

    #[tokio::test]
    async fn an_own_payload_of_gloas_pays_if_the_next_block_builds_on_it() {
        let place = tempfile::tempdir().expect("a directory");
        let check = fee_check(place.path()).await;
        for (slot, block, expected) in
            [(3, 2, Some(FeeOutcome::Paid)), (3, 3, Some(FeeOutcome::Missing)), (5, 2, None)]
        {
            assert_eq!(check.check(Slot(slot), Root([block; 32])).await.map(|fee| fee.outcome), expected);
        }
    }

    /// The routes of a block whose bid promises 2 Gwei, and of a payload with this hash whose last transaction offers them.
    fn promising(block: Root, bid: &SignedExecutionPayloadBid, payload_hash: Hash32) -> Router {
        let body = json!({ "signed_execution_payload_bid": bid });
        let paying = format!("0x02e1010101010194{}84773594008080", "01".repeat(20));
        let payload = json!({
            "fee_recipient": THIEF, "parent_hash": Hash32([0; 32]), "block_hash": payload_hash, "transactions": [paying],
            "withdrawals": [],
        });
        let response = |message: Value| get(Json(json!({ "data": { "message": message } })));
        Router::new()
            .route(
                &format!("/eth/v2/beacon/blocks/{block}"),
                response(json!({ "proposer_index": "10", "body": body })),
            )
            .route(
                &format!("/eth/v1/beacon/execution_payload_envelopes/{block}"),
                response(json!({ "payload": payload })),
            )
    }

    #[tokio::test]
    async fn a_promise_is_checked_by_its_receipt_and_the_builder_is_found_by_its_signature() {
        let place = tempfile::tempdir().expect("a directory");
        let spec = Arc::clone(&fee_check(place.path()).await.chain.config.spec);
        let slot = Slot(3);
        let block = Root([8; 32]);
        let message = ExecutionPayloadBid {
            block_hash: Hash32([2; 32]),
            fee_recipient: OURS,
            builder_index: 7,
            slot,
            execution_payment: 2,
            ..ExecutionPayloadBid::default()
        };
        let secret = bls::SecretKey::from_bytes(&[1; 32]).expect("a key");
        let root = signing_root(message.root(), spec.domain(DomainType::BeaconBuilder, spec.epoch_of(slot)));
        let bid = SignedExecutionPayloadBid {
            message,
            signature: SignatureBytes(secret.sign(root.as_bytes()).to_bytes()),
        };
        let keys = vec![PublicKeyBytes(secret.public_key().to_bytes())];
        let listed = Builder { url: String::new(), data: b"relay.example".to_vec(), keys, trusted_gwei: 5 };

        for (status, payload_hash, builders, expected) in [
            ("0x1", 2, vec![listed.clone()], (FeeOutcome::Paid, Some(2), Some("relay.example"))),
            ("0x0", 2, vec![listed.clone()], (FeeOutcome::Underpaid, Some(0), Some("relay.example"))),
            ("0x0", 2, Vec::new(), (FeeOutcome::Underpaid, Some(0), Some("7"))),
            ("0x1", 9, vec![listed], (FeeOutcome::Unknown, None, Some("relay.example"))),
        ] {
            let mut check =
                fee_check_with(place.path(), promising(block, &bid, Hash32([payload_hash; 32]))).await;
            let receipt = json!({ "result": { "status": status, "blockHash": Hash32([2; 32]) } });
            check.execution_node = Some(execution::tests::serving(move |_| receipt.clone()).await);
            check.chain.config.builders.list.send_replace(BuilderList { timestamp: 1, builders });
            let fee = check.check(slot, block).await.expect("it is told");
            assert_eq!((fee.outcome, fee.promise_paid_gwei, fee.builder.as_deref()), expected);
            assert_eq!(is_worth_another_try(&fee), fee.outcome == FeeOutcome::Unknown);
        }
    }
}
