//! Tests the chain of a rehearsal: deposits, a validator's stages, and the verdict.

use cluster::{FULL_DEPOSIT, withdrawal_credentials};
use eth::{
    Address, Container, DepositData, DepositMessage, DomainType, Epoch, LocalForks, PublicKeyBytes, Slot,
    ValidatorIndex,
};
use mockchain::{ChainConfig, Duty, interop_key};
use serde_json::json;

use crate::driver::{Driver, GENESIS_TIME, Reply};

/// The first validator that comes by a deposit.
const OURS: u64 = 8;
const OWNER: Address = Address([7; 20]);

async fn start() -> Driver {
    start_at(LocalForks::HEZE).await
}

async fn start_at(forks: LocalForks) -> Driver {
    let mut config = ChainConfig::rehearsal(([127, 0, 0, 1], 0).into(), 6000, 4, GENESIS_TIME);
    config.scenario.forks = forks;
    let mut driver = Driver::of(config).await;
    driver.validators = OURS + 1;
    driver
}

fn deposit(driver: &Driver, key: u64, amount: u64) -> DepositData {
    let pubkey = PublicKeyBytes(interop_key(key).public_key().to_bytes());
    let message =
        DepositMessage { pubkey, withdrawal_credentials: withdrawal_credentials(OWNER, false), amount };
    message.sign(driver.sign(key, message.root(), DomainType::Deposit, Epoch(0)))
}

async fn pay(driver: &Driver, deposits: &[DepositData]) -> Reply {
    driver.post("rehearsal/deposits", &json!(deposits)).await
}

async fn until(condition: impl Fn() -> bool) {
    let waiting = async {
        while !condition() {
            tokio::time::sleep(std::time::Duration::from_millis(1)).await;
        }
    };
    tokio::time::timeout(std::time::Duration::from_secs(60), waiting)
        .await
        .expect("the chain's own validators work");
}

/// The chain's own validators do their duties. Ours proposes and attests, and signs nothing else.
async fn play(driver: &Driver, slots: std::ops::Range<u64>) {
    for slot in slots {
        driver.at(slot, 10);
        if driver.proposer(slot).0 == OURS {
            driver.prepare(ValidatorIndex(OURS), OWNER).await;
            assert_eq!(driver.publish_block(&driver.block(slot, 0).await).await.0, 200);
        }
        until(|| driver.chain.status().head == Slot(slot)).await;
        driver.at(slot, 340);
        for duty in driver.duties_at(slot).await.iter().filter(|duty| duty.validator_index.0 == OURS) {
            assert_eq!(driver.publish(&[driver.attestation(duty, driver.vote(slot).await)]).await.0, 200);
        }
        until(|| driver.chain.slot(Slot(slot)).sync_members.iter().any(|member| member.signed.is_some()))
            .await;
    }
}

#[tokio::test]
#[ignore = "waits for slots"]
async fn a_validator_goes_from_its_deposit_to_its_withdrawal_as_the_constants_say() {
    // `play` signs no proposer preferences.
    let driver = start_at(LocalForks::FULU).await;
    play(&driver, 0..2).await;
    let paid = deposit(&driver, OURS, FULL_DEPOSIT);
    assert_eq!(pay(&driver, &[paid]).await.0, 200);
    let (_, queue) = driver.get("eth/v1/beacon/states/head/pending_deposits").await;
    let mut expected = json!(paid);
    expected["slot"] = json!("1");
    assert_eq!((&queue["version"], &queue["data"]), (&json!("fulu"), &json!([expected])));

    let mut stages = Vec::new();
    for epoch in 0..17 {
        play(&driver, (4 * epoch).max(2)..4 * epoch + 4).await;
        let verdict = driver.chain.verdict();
        let stage =
            verdict.validators.into_keys().chain(verdict.stages.into_keys()).collect::<Vec<_>>().join(" ");
        if stages.last().is_none_or(|(_, last)| *last != stage) {
            stages.push((epoch, stage));
        }
        match epoch {
            10 => {
                driver.refused(driver.leave(&driver.exit(OURS, 0)).await, "not been active for long enough")
            }
            // The first block of the next epoch includes it.
            11 => assert_eq!(driver.leave(&driver.exit(OURS, 0)).await.0, 200),
            _ => {}
        }
    }
    play(&driver, 68..69).await;
    let expected = [
        (0, "deposited queued"),
        (4, "pending_initialized activating"),
        (5, "pending_queued activating"),
        (9, "active_ongoing active"),
        (12, "active_exiting exiting"),
        (15, "exited_unslashed exited"),
    ];
    assert_eq!(stages, expected.map(|(epoch, stage)| (epoch, stage.to_owned())));
    assert_eq!(driver.status(OURS).await, "withdrawal_done");
    let (_, spec) = driver.get("eth/v1/config/spec").await;
    for wait in ["MAX_SEED_LOOKAHEAD", "SHARD_COMMITTEE_PERIOD", "MIN_VALIDATOR_WITHDRAWABILITY_DELAY"] {
        assert_eq!(spec["data"][wait], "2");
    }

    let verdict = driver.chain.verdict();
    assert!(
        verdict.exits[0].withdrawn_gwei > FULL_DEPOSIT && verdict.exits[0].withdrawal_address == Some(OWNER)
    );
    let attested = verdict.epochs.iter().filter_map(|epoch| epoch.duties.get(&Duty::Attestation));
    assert_eq!(attested.map(|tally| (tally.done, tally.missed)).collect::<Vec<_>>(), [(1, 0); 6]);
    assert_eq!(verdict.misses.iter().map(|miss| miss.duty).collect::<Vec<_>>(), [Duty::Aggregate; 6]);
    assert_eq!(verdict.fee_recipients.iter().map(|paid| paid.address).collect::<Vec<_>>(), [OWNER]);
}

#[tokio::test]
async fn only_a_keys_first_deposit_needs_a_signature_and_one_bad_deposit_refuses_all() {
    let driver = start().await;
    let good = deposit(&driver, OURS, FULL_DEPOSIT);
    let unsigned = |key| DepositData { amount: FULL_DEPOSIT, ..deposit(&driver, key, 1) };
    for (bad, why) in [
        (unsigned(OURS + 1), "is not signed"),
        (DepositData { pubkey: PublicKeyBytes([1; 48]), ..good }, "is not signed"),
        (deposit(&driver, OURS + 1, 999_999_999), "between 1 and 2048 ETH"),
        (deposit(&driver, OURS + 1, u64::MAX), "between 1 and 2048 ETH"),
    ] {
        let (status, response) = pay(&driver, &[good, bad]).await;
        assert!(status == 400 && response["message"].to_string().contains(why), "{response}");
    }
    assert!(driver.chain.verdict().validators.is_empty());
    assert_eq!(pay(&driver, &[good, unsigned(OURS), unsigned(0)]).await.1["data"]["top_ups"], 2);
    assert_eq!(pay(&Driver::minimal().await, &[good]).await.0, 404, "no other chain takes deposits");
}

async fn request(driver: &Driver, from: Address, contract: &str, data: &[&[u8]]) -> Reply {
    let data = const_hex::encode_prefixed(data.concat());
    let transaction =
        json!({ "chain_id": 1337, "from": from, "to": contract, "value_wei": "1", "data": data });
    driver.post("rehearsal/transaction", &transaction).await
}

#[tokio::test]
async fn the_owner_consolidates_and_withdraws_only_as_the_rules_allow() {
    const WITHDRAW: &str = "0x00000961Ef480Eb55e80D19ad83579A64c007002";
    const CONSOLIDATE: &str = "0x0000BBdDc7CE488642fb579F8B00f3a590007251";
    let config = ChainConfig::rehearsal(([127, 0, 0, 1], 0).into(), 6000, 4, GENESIS_TIME);
    let (target, source) = (config.validators[0].0, config.validators[1].0);
    let withdrawal_credentials = vec![withdrawal_credentials(OWNER, false); 2];
    let driver = Driver::of(ChainConfig { withdrawal_credentials, ..config }).await;
    let refused = async |from, contract, data: &[&[u8]], why: &str| {
        let (status, response) = request(&driver, from, contract, data).await;
        assert!(status == 400 && response["message"].to_string().contains(why), "{response}");
    };
    let state =
        async |path: &str| driver.get(&format!("eth/v1/beacon/states/head/{path}")).await.1["data"].take();
    let whole_eth = async |index: u64| {
        let balance = state(&format!("validators/{index}")).await["balance"].take();
        balance.as_str().and_then(|gwei| gwei.parse::<u64>().ok()).expect("a balance") / 1_000_000_000
    };
    let ten = 10_000_000_000_u64.to_be_bytes();
    play(&driver, 0..2).await;
    refused(Address::ZERO, CONSOLIDATE, &[&target, &target], "the withdrawal address").await;
    refused(OWNER, CONSOLIDATE, &[&source, &target], "does not compound").await;
    refused(OWNER, WITHDRAW, &[&target, &ten], "does not compound").await;
    refused(OWNER, WITHDRAW, &[&target, &target], "would not take").await;
    assert_eq!(request(&driver, OWNER, CONSOLIDATE, &[&target, &target]).await.0, 200);
    assert_eq!(request(&driver, OWNER, CONSOLIDATE, &[&source, &target]).await.0, 200);
    assert_eq!(state("pending_consolidations").await, json!([{ "source_index": "1", "target_index": "0" }]));
    play(&driver, 2..21).await;
    assert_eq!((whole_eth(0).await, whole_eth(1).await), (64, 0));

    assert_eq!(request(&driver, OWNER, WITHDRAW, &[&target, &ten]).await.0, 200);
    let expected = json!([{ "validator_index": "0", "amount": "10000000000", "withdrawable_epoch": "10" }]);
    assert_eq!(state("pending_partial_withdrawals").await, expected);
    refused(OWNER, WITHDRAW, &[&target, &[0; 8]], "waits for a partial withdrawal").await;
    play(&driver, 21..41).await;
    assert_eq!(whole_eth(0).await, 54);
    assert_eq!(request(&driver, OWNER, WITHDRAW, &[&target, &[0; 8]]).await.0, 200);
    assert_eq!(driver.status(0).await, "active_exiting");
}

#[tokio::test]
async fn a_slashable_message_spoils_the_verdict() {
    let driver = start().await;
    play(&driver, 0..2).await;
    assert!(driver.chain.verdict().is_clean());
    let other = eth::AttestationData { beacon_block_root: eth::Root([1; 32]), ..driver.vote(1).await };
    assert_eq!(driver.publish(&[driver.attestation(&driver.duties_at(1).await[0], other)]).await.0, 400);
    let verdict = driver.chain.verdict();
    assert_eq!((verdict.slashable, verdict.is_clean(), verdict.refused.len()), (1, false, 1));
}

#[tokio::test]
async fn a_hastened_fork_is_published_and_comes_no_later_when_it_is_hastened_again() {
    let config = ChainConfig::rehearsal(([127, 0, 0, 1], 0).into(), 6000, 4, GENESIS_TIME);
    let driver = Driver::of(config.with_forks_ahead()).await;
    let published = async || driver.get("eth/v1/config/spec").await.1["data"]["GLOAS_FORK_EPOCH"].take();
    assert_eq!(published().await, "3600");
    let hastened = || driver.chain.hasten_next_fork().map(|next| (next.fork, next.epoch));
    assert_eq!(hastened(), Some((eth::Fork::Gloas, Epoch(3))));
    assert_eq!(published().await, "3");

    play(&driver, 1..10).await;
    assert_eq!(hastened(), Some((eth::Fork::Gloas, Epoch(3))));
    play(&driver, 10..14).await;
    assert_eq!(hastened(), Some((eth::Fork::Heze, Epoch(6))));
    assert_eq!(driver.get("eth/v1/beacon/execution_payload_envelopes/12").await.0, 200);
    assert_eq!(driver.chain.verdict().refused, [""; 0]);
}

#[tokio::test]
async fn the_execution_client_and_the_relays_refuse_what_they_do_not_know() {
    let driver = start().await;
    let unknown = eth::Hash32([9; 32]);
    for (method, params, pointer, expected) in [
        ("eth_getBalance", json!([OWNER, "latest"]), "/result", json!("0x0")),
        ("eth_getBalance", json!([OWNER, { "blockHash": unknown }]), "/error/code", json!(-32_001)),
        ("eth_getBalance", json!("nonsense"), "/error/code", json!(-32_602)),
        ("eth_getTransactionReceipt", json!([unknown]), "/result", json!(null)),
        ("eth_call", json!([{ "to": OWNER }]), "/result", json!("0x")),
        ("eth_mining", json!([]), "/error/code", json!(-32_601)),
    ] {
        let call = json!({ "jsonrpc": "2.0", "id": 1, "method": method, "params": params });
        let (_, response) = driver.post("rehearsal/execution", &call).await;
        assert_eq!(response.pointer(pointer), Some(&expected), "{call}: {response}");
    }
    assert_eq!(driver.get("relays/relay-a.example/eth/v1/builder/status").await.0, 200);
    assert_eq!(driver.get("relays/other.example/eth/v1/builder/status").await.0, 404);
}

#[tokio::test]
#[ignore = "waits for slots"]
async fn a_tiny_cluster_attests_once_in_an_epoch_and_proposes_only_where_a_test_says() {
    let mut config = ChainConfig::rehearsal(([127, 0, 0, 1], 0).into(), 6000, 4, GENESIS_TIME);
    config.scenario.is_cluster_tiny = true;
    let mut driver = Driver::of(config).await;
    driver.validators = OURS + 1;
    driver.chain.give_block(Slot(41), ValidatorIndex(OURS));

    play(&driver, 0..2).await;
    assert_eq!(pay(&driver, &[deposit(&driver, OURS, FULL_DEPOSIT)]).await.0, 200);
    play(&driver, 2..44).await;

    let mut attestations = 0;
    for slot in 40..44 {
        attestations +=
            driver.duties_at(slot).await.iter().filter(|duty| duty.validator_index.0 == OURS).count();
    }
    assert_eq!(attestations, 1);
    assert!((1..300).filter(|slot| driver.proposer(*slot).0 == OURS).eq([41]));
}
