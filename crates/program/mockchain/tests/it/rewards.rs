//! Tests that the reward routes account for the changes in balances.

use eth::{Preset, Slot};
use mockchain::{Reorg, Scenario};
use serde_json::{Value, json};

use crate::driver::{Driver, fulu};

fn number(value: &Value) -> i64 {
    value.as_str().expect("numbers are quoted").parse().expect("a number")
}

/// Returns each validator's total according to the reward routes, over all canonical blocks and the attestations of all paid epochs.
async fn reported(driver: &Driver) -> Vec<i64> {
    let mut gains = vec![0; driver.validators as usize];
    let mut add = |validator: &Value, gwei: i64| gains[number(validator) as usize] += gwei;
    let head = driver.chain.status().head;
    for slot in 0..=head.0 {
        let (status, block) = driver.get(&format!("eth/v1/beacon/rewards/blocks/{slot}")).await;
        if status == 404 {
            continue;
        }
        add(&block["data"]["proposer_index"], number(&block["data"]["total"]));
        let (_, sync) =
            driver.post(&format!("eth/v1/beacon/rewards/sync_committee/{slot}"), &json!([])).await;
        for member in sync["data"].as_array().expect("a list") {
            add(&member["validator_index"], number(&member["reward"]));
        }
    }
    for epoch in 0..driver.spec.epoch_of(head).0 - 1 {
        let (_, votes) =
            driver.post(&format!("eth/v1/beacon/rewards/attestations/{epoch}"), &json!([])).await;
        for one in votes["data"]["total_rewards"].as_array().expect("a list") {
            add(
                &one["validator_index"],
                ["source", "target", "head"].iter().map(|part| number(&one[part])).sum(),
            );
        }
    }
    gains
}

#[tokio::test]
async fn rewards_add_up_to_the_change_of_the_balances_also_after_a_reorg() {
    let reorg = Some(Reorg { at: Slot(20), depth: 2 });
    let driver = Driver::with(Preset::Minimal, 16, Scenario { reorg, ..fulu() }).await;
    for slot in (0..=26).filter(|slot| *slot != 5) {
        driver.slot(slot).await;
        if slot % 3 != 0 {
            driver.sync(slot).await;
        }
    }
    assert_eq!(driver.get("eth/v1/beacon/rewards/blocks/19").await.0, 404, "the reorg has dropped it");
    let (_, all) = driver.get("eth/v1/beacon/states/head/validators").await;
    let gain = |validator: &Value| number(&validator["balance"]) - 32_000_000_000;
    let gains: Vec<i64> = all["data"].as_array().expect("a list").iter().map(gain).collect();
    assert!(gains.iter().all(|gwei| *gwei != 0));
    assert_eq!(gains, reported(&driver).await);
}

#[tokio::test]
async fn an_attestation_is_paid_for_what_it_had_right_and_in_time() {
    let driver = Driver::minimal().await;
    for slot in 0..=16 {
        match slot {
            // No attestations.
            2 => {
                driver.at(2, 10);
                assert_eq!(driver.publish_block(&driver.block(2, 0).await).await.0, 200);
            }
            // No block, so the attestations of slot 4 come a slot late.
            5 => {}
            _ => driver.slot(slot).await,
        }
    }
    let send = async |epoch: u64, slot: u64| {
        let validator = driver.chain.attesters(Slot(slot))[0];
        driver.post(&format!("eth/v1/beacon/rewards/attestations/{epoch}"), &json!([validator])).await
    };
    for (slot, expected) in [(1, [2394, 4446, 2394]), (2, [-2394, -4446, 0]), (4, [2394, 4446, 0])] {
        let (_, response) = send(0, slot).await;
        let [one] = &response["data"]["total_rewards"].as_array().expect("a list")[..] else {
            panic!("{response}")
        };
        assert_eq!(["source", "target", "head"].map(|part| number(&one[part])), expected, "slot {slot}");
        let ideal = json!({ "effective_balance": "32000000000", "source": "2394", "target": "4446", "head": "2394", "inactivity": "0" });
        assert_eq!(response["data"]["ideal_rewards"][31], ideal);
    }
    assert_eq!(send(1, 1).await.0, 404, "blocks may still include its attestations");
    assert_eq!(driver.post("eth/v1/beacon/rewards/attestations/0", &json!(["16"])).await.0, 400);
}
