//! Tests the embedded client on the embedded chain with whole keys. A cluster must do its duties as well. The clock
//! moves on when all expected messages have arrived.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use devnet::vc::{UnsignedDataLog, ValidatorClient, ValidatorClientConfig};
use eth::{Address, Epoch, Preset, Slot, ValidatorIndex};
use mockchain::{Chain, ChainConfig, Clock, Reorg, Scenario, SlotOutcome, interop_key};
use serde_json::Value;

use crate::middleware::Middleware;

const SLOT_NS: i64 = 6_000_000_000;

const VALIDATORS: u64 = 16;
const FEE_RECIPIENT: Address = Address([0xFE; 20]);
const SUBSCRIPTIONS: &str = "/eth/v1/validator/beacon_committee_subscriptions";

struct Harness {
    chain: Chain,
    clock: Clock,
    middleware: Middleware,
}

impl Harness {
    /// A chain that includes only what is aggregated, before its genesis.
    async fn start(scenario: Scenario) -> Harness {
        let clock = Clock::manual(-SLOT_NS);
        let config = ChainConfig::interop(Preset::Minimal, 6000, 1_700_000_000, VALIDATORS);
        let scenario = Scenario { only_aggregates: true, ..scenario };
        let chain = Chain::start_by(clock.clone(), ChainConfig { scenario, ..config }).await;
        let chain = chain.expect("loopback has a free port");
        let middleware = Middleware::start(&chain).await;
        Harness { chain, clock, middleware }
    }

    fn config(&self, validators: std::ops::Range<u64>) -> ValidatorClientConfig {
        ValidatorClientConfig {
            node: self.middleware.url(),
            shares: validators.map(interop_key).collect(),
            distributed: false,
            builder: false,
            fee_recipient: FEE_RECIPIENT,
            unsigned_data: Arc::new(UnsignedDataLog::default()),
            clock: Some(self.clock.clone()),
            only_exits: false,
        }
    }

    /// Starts a client and waits until it knows the duties of two epochs.
    async fn client(&self, config: ValidatorClientConfig) -> ValidatorClient {
        let before = self.middleware.requests(SUBSCRIPTIONS).len();
        let client = ValidatorClient::start(config);
        let subscribed = || self.middleware.requests(SUBSCRIPTIONS).len() >= before + 2;
        self.until("the first subscriptions", subscribed).await;
        assert!(client.is_ready());
        client
    }

    /// Runs the slots. Each ends after all its duties have arrived.
    async fn pass(&self, slots: std::ops::RangeInclusive<u64>) {
        for slot in slots {
            self.vote(slot).await;
            self.at(slot, 667);
            self.until("aggregation", || aggregated(&self.outcome(slot))).await;
        }
    }

    /// The duties of a slot, without sync committee messages for genesis.
    fn outcome(&self, slot: u64) -> SlotOutcome {
        let mut outcome = self.chain.slot(Slot(slot));
        if slot == 0 {
            outcome.sync_members.clear();
            outcome.contributions.clear();
        }
        outcome
    }

    /// Runs two thirds of a slot, until its block and its votes have arrived.
    async fn vote(&self, slot: u64) {
        self.at(slot, 0);
        let proposed = || slot == 0 || self.chain.slot(Slot(slot)).proposal.is_some();
        self.until("a block", proposed).await;
        self.at(slot, 334);
        self.until("votes", || voted(&self.outcome(slot))).await;
    }

    /// Sets the clock to a place in a slot, thousandths.
    fn at(&self, slot: u64, thousandths: i64) {
        self.clock.set(slot as i64 * SLOT_NS + thousandths * SLOT_NS / 1000);
    }

    async fn until(&self, what: &str, condition: impl Fn() -> bool) {
        let wait = async {
            while !condition() {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        let happened = tokio::time::timeout(Duration::from_secs(120), wait).await.is_ok();
        let messages = self.chain.messages();
        let rejections: Vec<&str> = messages.rejections().collect();
        assert!(happened, "{what} did not come at {:?}: {rejections:?}", self.clock);
    }

    fn assert_no_complaint(&self) {
        let messages = self.chain.messages();
        assert_eq!(messages.counts().rejected, 0, "{:?}", messages.rejections().collect::<Vec<_>>());
        assert_eq!((messages.counts().signatures_wrong, messages.counts().slashable), (0, 0));
    }
}

fn voted(outcome: &SlotOutcome) -> bool {
    outcome.attesters.iter().all(|attester| attester.attested.is_some())
        && outcome.sync_members.iter().all(|member| member.signed.is_some())
}

fn aggregated(outcome: &SlotOutcome) -> bool {
    outcome.aggregates.iter().all(|aggregate| aggregate.aggregated.is_some())
        && outcome.contributions.iter().all(|contribution| contribution.contributed.is_some())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "waits for slots"]
async fn a_client_with_whole_keys_does_every_duty_and_finalizes_the_chain() {
    let harness = Harness::start(Scenario::default()).await;
    let config = harness.config(0..VALIDATORS);
    let unsigned_data = Arc::clone(&config.unsigned_data);
    let client = harness.client(config).await;
    harness.pass(0..=32).await;
    client.stop().await;
    harness.assert_no_complaint();
    assert_eq!((unsigned_data.disagreements(), unsigned_data.heads_that_differ()), (vec![], vec![]));
    assert_eq!(harness.chain.status().finalized, Epoch(2));
    for slot in (1..=31).map(Slot) {
        let outcome = harness.chain.slot(slot);
        let proposal = outcome.proposal.expect("a block");
        assert_eq!(
            (proposal.proposer, proposal.fee_recipient),
            (harness.chain.proposer(slot), FEE_RECIPIENT)
        );
        assert!(!proposal.blinded);
        assert!(outcome.attesters.iter().all(|attester| attester.included.is_some()), "slot {slot}");
        assert_eq!(outcome.sync_positions_included, Some(32), "slot {slot}");
        let parts: BTreeSet<_> = outcome.contributions.iter().map(|part| part.subcommittee).collect();
        assert_eq!(parts.len(), 4, "every subcommittee in slot {slot}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "waits for slots"]
async fn two_clients_with_the_same_keys_sign_nothing_slashable() {
    let harness = Harness::start(Scenario::default()).await;
    let unsigned_data = Arc::new(UnsignedDataLog::default());
    let config = || ValidatorClientConfig {
        unsigned_data: Arc::clone(&unsigned_data),
        ..harness.config(0..VALIDATORS)
    };
    let clients = [harness.client(config()).await, harness.client(config()).await];
    harness.pass(0..=4).await;
    let both = || harness.chain.messages().counts().duplicates > 0;
    harness.until("what the other sent", both).await;
    for client in clients {
        client.stop().await;
    }
    let counts = harness.chain.messages().counts();
    assert_eq!((counts.signatures_wrong, counts.slashable), (0, 0));
}

fn values(body: &Value, field: &str) -> Vec<String> {
    let items = body.as_array().expect("a list");
    items.iter().map(|item| item[field].as_str().expect("text").to_owned()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "waits for slots"]
async fn a_distributed_client_has_the_node_complete_its_selections_as_the_recorded_one() {
    let harness = Harness::start(Scenario::default()).await;
    let requests = |path: &str| harness.middleware.requests(path);
    let client =
        harness.client(ValidatorClientConfig { distributed: true, ..harness.config(0..VALIDATORS) }).await;
    harness.pass(0..=9).await;
    harness.until("subscriptions", || requests(SUBSCRIPTIONS).len() == 6).await;
    client.stop().await;
    harness.assert_no_complaint();

    let epochs = requests("/eth/v1/validator/beacon_committee_selections").into_iter().map(|request| {
        let epoch = |slot: String| slot.parse::<u64>().expect("a number") / 8;
        let epochs: BTreeSet<u64> = values(&request.body, "slot").into_iter().map(epoch).collect();
        assert_eq!(request.body.as_array().map(Vec::len), Some(VALIDATORS as usize), "all in one request");
        epochs.into_iter().collect::<Vec<_>>()
    });
    let mut epochs: Vec<_> = epochs.collect();
    epochs.sort();
    assert_eq!(epochs, [[0], [0], [1], [1], [1], [2]], "this and the next, at the start and in each epoch");

    let sync = requests("/eth/v1/validator/sync_committee_selections");
    let slots: Vec<String> = sync.iter().map(|request| values(&request.body, "slot")[0].clone()).collect();
    assert_eq!(slots, (1..=9).map(|slot: u64| slot.to_string()).collect::<Vec<_>>());
    let parts: usize = harness.chain.slot(Slot(1)).contributions.len();
    assert_eq!(sync[0].body.as_array().map(Vec::len), Some(parts), "every member in all its subcommittees");

    let first = |path| harness.middleware.first(path).expect("it was asked");
    let selections = first("/eth/v1/validator/beacon_committee_selections");
    assert!(first("/eth/v1/validator/duties/attester") < selections && selections < first(SUBSCRIPTIONS));
    let subscribed = requests(SUBSCRIPTIONS);
    let mut subscribed = subscribed.iter().flat_map(|request| request.body.as_array().expect("a list"));
    assert!(subscribed.all(|each| each["is_aggregator"] == true), "in so small committees");

    let periods = requests("/eth/v1/validator/duties/sync/");
    let periods: Vec<&str> = periods.iter().take(2).map(|request| request.path.as_str()).collect();
    assert_eq!(periods, ["/eth/v1/validator/duties/sync/0", "/eth/v1/validator/duties/sync/8"]);
    assert_eq!(requests("/eth/v1/validator/sync_committee_subscriptions")[0].body[0]["until_epoch"], "8");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_distributed_client_at_a_plain_beacon_node_aggregates_nothing_and_does_the_rest() {
    let harness = Harness::start(Scenario::default()).await;
    let config = ValidatorClientConfig { distributed: true, ..harness.config(0..VALIDATORS) };
    let client = ValidatorClient::start(ValidatorClientConfig { node: harness.chain.url(), ..config });
    harness.until("the first duties", || client.is_ready()).await;
    for slot in 0..=3 {
        harness.vote(slot).await;
        harness.at(slot, 990);
    }
    client.stop().await;
    for slot in (1..=3).map(Slot) {
        let outcome = harness.chain.slot(slot);
        assert!(outcome.aggregates.iter().all(|aggregate| aggregate.aggregated.is_none()), "slot {slot}");
        assert!(outcome.contributions.iter().all(|part| part.contributed.is_none()), "slot {slot}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "waits for slots"]
async fn duties_changed_by_a_reorg_are_fetched_at_once_and_done() {
    let reorg = Some(Reorg { at: Slot(10), depth: 3 });
    let harness = Harness::start(Scenario { reorg, ..Scenario::default() }).await;
    let client = harness.client(harness.config(0..VALIDATORS)).await;
    let requested = || harness.middleware.requests("/eth/v1/validator/duties/attester/2").len();
    harness.pass(0..=9).await;
    let knows_the_next_epoch = || harness.middleware.requests(SUBSCRIPTIONS).len() == 6;
    harness.until("subscriptions", knows_the_next_epoch).await;
    assert_eq!(requested(), 1, "when the epoch before began");
    harness.pass(10..=10).await;
    harness.until("the new duties", || requested() == 2).await;
    harness.pass(11..=15).await;
    assert_eq!(requested(), 2, "once is enough");
    harness.pass(16..=24).await;
    client.stop().await;
    harness.assert_no_complaint();
    let right_head = |slot| harness.chain.right_head(Slot(slot));
    assert_eq!(right_head(9), right_head(6), "three blocks were dropped");
    let votes = (10..=23).flat_map(|slot| harness.outcome(slot).attesters);
    assert!(votes.into_iter().all(|vote| vote.included.is_some()), "in the new epoch too");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "waits for slots"]
async fn with_a_builder_validators_are_registered_and_sign_blinded_blocks_with_blobs() {
    let harness = Harness::start(Scenario { builder: true, blobs: 2, ..Scenario::default() }).await;
    let client =
        harness.client(ValidatorClientConfig { builder: true, ..harness.config(0..VALIDATORS) }).await;
    harness.pass(0..=9).await;
    client.stop().await;
    harness.assert_no_complaint();
    let messages = harness.chain.messages();
    let registered = messages.registrations(Epoch(1)).map(|(_, registered)| registered.fee_recipient);
    assert_eq!(registered.collect::<Vec<_>>(), [FEE_RECIPIENT; VALIDATORS as usize]);
    for slot in (1..=9).map(Slot) {
        let proposal = messages.proposal(slot).expect("a block");
        assert_eq!((proposal.blinded, proposal.blobs), (true, 2), "slot {slot}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_exit_is_only_signed_for_own_validators() {
    let harness = Harness::start(Scenario::default()).await;
    let client = harness.client(harness.config(0..8)).await;
    harness.at(0, 500);
    client.exit(ValidatorIndex(3), Epoch(0)).await.expect("it is taken");
    assert!(client.exit(ValidatorIndex(8), Epoch(0)).await.is_err(), "another client's");
    client.stop().await;
    harness.assert_no_complaint();
    let messages = harness.chain.messages();
    assert_eq!(messages.exits().map(|(validator, _)| validator).collect::<Vec<_>>(), [ValidatorIndex(3)]);
}
