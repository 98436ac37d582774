//! Asks the chain whom each block of the cluster has paid. `earnings::Fee` has the rules.

use std::collections::BTreeMap;
use std::sync::Arc;

use beacon::api::payment::{Bid, Payload, Terms};
use beacon::client::AtSlot;
use cluster::GroupKey;
use duty::ValidatorConfig;
use earnings::{Fee, FeeEvidence, FeeOutcome, HistoryFile};
use eth::{Address, Hash32, Root, Slot, ValidatorIndex};
use https::execution::Rpc;
use serde_json::json;

use crate::chain::ChainClient;

/// In how many slots a block is tried.
const TRIES: usize = 8;

/// How many blocks are checked in a slot. A cluster may have every block of a test network.
const BLOCKS_A_SLOT: usize = 2;

/// Checks the fees of one node's cluster.
pub(crate) struct FeeCheck {
    pub(super) chain: ChainClient,
    pub(super) file: HistoryFile,
    /// The names of the operators.
    pub(super) names: Arc<dyn Fn() -> Vec<String> + Send + Sync>,
    pub(super) execution_node: Option<Rpc>,
}

impl ChainClient {
    /// Takes the engine's fee recipients. Former ones stay, because a block is checked after the engine has forgotten them.
    pub(crate) fn note_fee_recipients(&self, changed: &BTreeMap<GroupKey, ValidatorConfig>) {
        let mut known = self.state.changed_fees.lock();
        for (key, mut recipients) in changed.clone() {
            let former = known.remove(&key).into_iter().flat_map(|earlier| earlier.former_recipients);
            former.for_each(|(address, last)| recipients.honour(address, last));
            known.insert(key, recipients);
        }
    }
}

impl FeeCheck {
    /// Never returns.
    pub(crate) async fn run(self) {
        let mut open: BTreeMap<(Slot, Root), usize> = BTreeMap::new();
        loop {
            self.chain.quiet_moment().await;
            let new = std::mem::take(&mut *self.chain.state.unchecked_blocks.lock());
            for (slot, block) in new {
                if !self.is_checked(slot, block).await {
                    open.entry((slot, block)).or_default();
                }
            }
            for (slot, block) in Vec::from_iter(open.keys().copied().take(BLOCKS_A_SLOT)) {
                let tries = open.remove(&(slot, block)).unwrap_or_default() + 1;
                match self.check(slot, block).await {
                    fee if tries == TRIES => {
                        self.report(block, fee.unwrap_or_else(|| self.unchecked(slot).without_guesses()))
                            .await
                    }
                    Some(fee) if !self.lacks_balance(&fee) => self.report(block, fee).await,
                    _ => _ = open.insert((slot, block), tries),
                }
            }
        }
    }

    async fn is_checked(&self, slot: Slot, block: Root) -> bool {
        let file = self.file.clone();
        match tokio::task::spawn_blocking(move || file.has_fee(slot, block)).await {
            Ok(Ok(true)) => true,
            // The file may have failed. A block that no beacon node has told gets another try.
            _ => self
                .chain
                .config
                .status
                .fees()
                .iter()
                .any(|fee| fee.slot == slot.0 && fee.named_address.is_some()),
        }
    }

    /// Whether the execution node has not answered, although it could show a payment through a contract.
    fn lacks_balance(&self, fee: &Fee) -> bool {
        self.execution_node.is_some()
            && (fee.outcome, fee.evidence) == (FeeOutcome::Unknown, FeeEvidence::None)
    }

    /// What this node knows of the proposal without the chain.
    fn unchecked(&self, slot: Slot) -> Fee {
        let (spec, status) = (&self.chain.config.spec, &self.chain.config.status);
        let (leader, own_block_gwei) = status.history.journal.proposal(slot);
        Fee {
            slot: slot.0,
            time: spec.genesis.genesis_time.saturating_add_signed(spec.slot_start_ns(slot) / 1_000_000_000),
            own_block_gwei,
            leader: leader.and_then(|leader| (self.names)().into_iter().nth(leader.0.into())),
            ..Fee::default()
        }
    }

    /// `None` if the beacon node does not tell enough yet.
    pub(super) async fn check(&self, slot: Slot, block: Root) -> Option<Fee> {
        let answer = self.chain.config.client.payment_if_shown(block).await;
        let payment = answer
            .inspect_err(
                |error| tracing::debug!(topic = "tracker", %slot, %error, "cannot tell whom the block pays"),
            )
            .ok()??;
        let (fee, recipients) = (self.unchecked(slot), self.recipients(payment.proposer, slot)?);
        Some(match payment.terms {
            Terms::Payload(payload) => {
                fee.of_payload(&payload, &recipients, self.gain(&payload, &recipients).await)
            }
            Terms::Bid(bid) => fee.of_bid(&bid, &recipients, self.is_adopted(slot, &bid).await?),
        })
    }

    /// The addresses that the validator's block of this slot may pay.
    fn recipients(&self, validator: ValidatorIndex, slot: Slot) -> Option<Vec<Address>> {
        let (config, state) = (&self.chain.config, &self.chain.state);
        let key = *state.indices.lock().get(&validator)?;
        let changed = state
            .changed_fees
            .lock()
            .get(&key)
            .map(|changed| changed.recipients_in(config.spec.epoch_of(slot)));
        changed.or_else(|| Some(vec![*config.fee_recipients.get(&key)?]))
    }

    /// Whether the next block builds on the payload of this bid. `None` while no beacon node shows which block that is.
    async fn is_adopted(&self, slot: Slot, bid: &Bid) -> Option<bool> {
        for later in (slot.0 + 1..=self.chain.current_slot().0).take(32) {
            match self.chain.config.client.payment_at(Slot(later)).await {
                AtSlot::Block(next) => {
                    return Some(
                        matches!(next.terms, Terms::Bid(next) if next.parent_block_hash == bid.block_hash),
                    );
                }
                AtSlot::Empty => {}
                AtSlot::CannotTell(_) => return None,
            }
        }
        None
    }

    /// By how many Wei the payload has changed the balances of these addresses. `None` unless an execution node tells that.
    async fn gain(&self, payload: &Payload, recipients: &[Address]) -> Option<i128> {
        let node = self.execution_node.as_ref()?;
        let mut changes = Vec::new();
        for address in recipients {
            let (after, before) = (
                balance(node, address, payload.block_hash).await?,
                balance(node, address, payload.parent_hash).await?,
            );
            changes.push(after.checked_sub(before)?);
        }
        // What a former recipient spends must not hide what the present one gets.
        let gained = changes.iter().try_fold(0_i128, |sum, change| sum.checked_add(*change.max(&0)))?;
        changes.into_iter().min().filter(|_| gained == 0).or(Some(gained))
    }

    async fn report(&self, block: Root, fee: Fee) {
        let (slot, outcome, text) = (fee.slot, fee.outcome.name(), fee.text());
        match fee.outcome {
            FeeOutcome::Paid => {
                tracing::debug!(topic = "tracker", slot, text, "the block has paid the fee recipient")
            }
            FeeOutcome::Unknown => {
                tracing::info!(topic = "tracker", slot, text, "it is not known what the block has paid")
            }
            _ => tracing::warn!(
                topic = "tracker",
                slot,
                outcome,
                text,
                "the fee recipient has not got the fees of the block"
            ),
        }
        self.chain.config.metrics.upstream.block_fee(fee.outcome);
        self.chain.config.status.add_fee(fee.clone());
        let file = self.file.clone();
        // The collector of earnings tells the operator if the file fails.
        if let Ok(Err(error)) = tokio::task::spawn_blocking(move || file.store_fee(block, &fee)).await {
            tracing::debug!(topic = "tracker", slot, %error, "cannot store the check of the block's fees");
        }
    }
}

/// The balance after a block, in Wei. EIP-1898 names a block by an object, and the schema of the execution API by its bare hash.
async fn balance(node: &Rpc, address: &Address, block: Hash32) -> Option<i128> {
    let ask = |block| node.call("eth_getBalance", json!([address, block]));
    let answer = match ask(json!({ "blockHash": block })).await {
        Ok(Err(_)) => ask(json!(block)).await,
        answer => answer,
    };
    let answer = answer.and_then(|answer| answer.map_err(|refusal| node.failed(refusal.message)));
    let wei = answer.inspect_err(
        |error| tracing::warn!(topic = "tracker", %error, "cannot read the fee recipient's balance"),
    );
    i128::from_str_radix(wei.ok()?.strip_prefix("0x")?, 16).ok()
}

#[cfg(test)]
mod tests {
    use axum::extract::Path;
    use axum::routing::{get, post};
    use axum::{Json, Router};
    use duty::{Duty, DutyKind, Notice};
    use eth::containers::gloas::SELF_BUILD;
    use eth::{Epoch, Fork};
    use qbft::PeerIndex;
    use serde_json::Value;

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

    /// An execution node that takes only a bare hash.
    async fn balance(Json(call): Json<Value>) -> Json<Value> {
        if call["params"][1].is_object() {
            return Json(json!({ "error": { "code": -32602, "message": "invalid params" } }));
        }
        let has_gained = call["params"] == json!([OURS, Hash32([1; 32])]);
        Json(json!({ "result": if has_gained { "0xb2d05e00" } else { "0x0" } }))
    }

    async fn execution_node() -> Option<Rpc> {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let url = format!("http://{}", listener.local_addr().expect("an address")).parse().expect("a URL");
        tokio::spawn(axum::serve(listener, Router::new().route("/", post(balance))).into_future());
        Some(Rpc(url))
    }

    async fn fee_check(place: &std::path::Path) -> FeeCheck {
        let routes = Router::new()
            .route("/eth/v1/beacon/genesis", get(Json(json!({ "data": genesis() }))))
            .route("/eth/v1/beacon/headers/{id}", get(header))
            .route("/eth/v2/beacon/blocks/{id}", get(block));
        let chain = changed(chain_of(Fork::Fulu, routes).await, |config| {
            _ = config.fee_recipients.insert(KEYS[0], OURS)
        });
        chain.state.indices.lock().insert(ValidatorIndex(10), KEYS[0]);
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
            Notice::BlockChosen { duty: Duty::new(slot, DutyKind::Proposer), leader: PeerIndex(1) },
        );
        config.status.history.journal.noticed(&chosen, PeerIndex(0), slot, &config.spec);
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
        assert!(check.lacks_balance(&fee));
        check.chain.note_fee_recipients(&[(KEYS[0], ValidatorConfig::paying(Address([2; 20])))].into());
        let fee = check.check(slot, root).await.expect("it is told");
        assert!(!check.lacks_balance(&fee));
        assert_eq!(
            (fee.outcome, fee.named_address, fee.leader.as_deref()),
            (FeeOutcome::Diverted, Some(THIEF), Some("eve"))
        );
        check.report(root, fee.clone()).await;
        let day = earnings::Date::at(fee.time);
        let report =
            earnings::Reader::open(check.file.path(), fee.time).and_then(|reader| reader.report(day, day));
        assert_eq!(
            (report.expect("read").fees, config.status.fees()[..1].to_vec()),
            (vec![fee.clone()], vec![fee])
        );
        assert!(check.file.has_fee(slot, root).expect("read"));
    }

    #[tokio::test]
    async fn an_execution_node_shows_a_payment_through_a_contract_and_a_former_recipient_counts_for_a_time() {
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
}
