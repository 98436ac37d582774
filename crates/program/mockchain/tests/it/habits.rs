//! Beacon nodes with the habits of real clients.

use eth::{Address, Preset};
use mockchain::{BeaconNode, Endpoint, Fault, Scenario};
use serde_json::json;

use crate::driver::{Driver, fulu};

pub(crate) async fn switch_to(driver: &mut Driver, client: &str) -> Endpoint {
    let clients = Some(client.parse().expect("a client"));
    let endpoint = driver.switch_to_new(BeaconNode { clients, ..BeaconNode::default() }).await;
    endpoint.add(Fault::Habits);
    endpoint
}

#[tokio::test]
async fn each_client_refuses_what_the_real_one_does() {
    let mut driver = Driver::with(Preset::Minimal, 16, Scenario { exit_lookahead_epochs: 1, ..fulu() }).await;
    driver.slot(1).await;
    assert_eq!(driver.leave(&driver.exit(3, 0)).await.0, 200);
    driver.slot(2).await;
    driver.at(24, 10);
    let registrations = [2, 3].map(|validator| driver.registration(validator, Address([1; 20])));
    for (client, expected) in [
        ("lighthouse", [400, 200, 200]),
        ("nimbus", [400, 200, 200]),
        ("teku", [200, 500, 200]),
        ("grandine", [400, 500, 200]),
        ("prysm", [200, 200, 400]),
        ("lodestar", [200, 200, 200]),
    ] {
        switch_to(&mut driver, client).await;
        let statuses = [
            driver.get("eth/v1/validator/attestation_data?slot=24").await.0,
            driver.post("eth/v1/validator/liveness/3", &json!(["1"])).await.0,
            driver.register(&registrations).await.0,
        ];
        assert_eq!(statuses, expected, "{client}");
        assert_eq!(driver.get("eth/v1/node/syncing").await.1["data"]["is_syncing"], client == "grandine");
    }
    assert_eq!(driver.get("eth/v1/beacon/rewards/blocks/1").await.0, 404, "Lodestar has no old states");
}

#[tokio::test]
async fn nimbus_returns_nothing_while_it_computes_rewards() {
    let mut driver = Driver::minimal().await;
    driver.slot(1).await;
    let endpoint = switch_to(&mut driver, "nimbus").await;
    let requested = async || {
        while endpoint.take_requests().is_empty() {
            tokio::task::yield_now().await;
        }
    };
    let later = async {
        requested().await;
        let pass_time = async {
            requested().await;
            driver.at(3, 0);
        };
        tokio::join!(driver.get("eth/v1/node/syncing"), pass_time).0
    };
    let (rewards, status) = tokio::join!(driver.get("eth/v1/beacon/rewards/blocks/1"), later);
    assert_eq!(rewards.0, 200);
    assert_eq!(status.1["data"]["sync_distance"], "2", "it was asked in slot 1");
}

#[tokio::test]
async fn an_early_request_for_a_block_spoils_that_slot_on_teku() {
    let mut driver = Driver::minimal().await;
    for (slot, client, expected) in [(2, "teku", 500), (4, "lodestar", 200)] {
        switch_to(&mut driver, client).await;
        let randao = driver.randao(driver.proposer(slot), slot);
        let path = format!("eth/v3/validator/blocks/{slot}?randao_reveal={randao}");

        driver.at(slot - 1, 0);
        assert_ne!(driver.get(&path).await.0, 200, "{client}");
        driver.at(slot, 0);
        assert_eq!(driver.get(&path).await.0, expected, "{client}");

        driver.slot(slot + 1).await;
    }
}
