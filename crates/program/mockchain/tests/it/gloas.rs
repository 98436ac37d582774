//! Tests a chain that forks to Gloas: payloads apart from their blocks, and the votes on them.

use eth::containers::gloas::{
    SELF_BUILD, SignedExecutionPayloadEnvelope, SignedExecutionPayloadEnvelopeContents,
};
use eth::containers::minimal::gloas::{BeaconBlock, BlockContents};
use eth::{
    CommitteeIndex, Container, Fork, Preset, Proposal, ProposerPreferences, Root, SignatureBytes, Slot,
    ValidatorIndex,
};
use mockchain::{Event, Scenario};
use serde_json::json;

use crate::driver::{Driver, WANTED, fulu};

/// The first slot of Gloas.
const FIRST: u64 = 8;

fn forking() -> Scenario {
    Scenario { forks: "gloas@1".parse().expect("a schedule"), ..fulu() }
}

/// A chain with full slots up to the one before the fork.
async fn forked(preset: Preset, scenario: Scenario) -> Driver {
    let driver = Driver::with(preset, 16, scenario).await;
    for slot in 0..driver.spec.slots_per_epoch {
        driver.slot(slot).await;
    }
    driver
}

#[tokio::test]
async fn the_chain_forks_and_finalizes_with_payloads_apart_from_blocks() {
    let driver = forked(Preset::Minimal, forking()).await;
    let (_, spec) = driver.get("eth/v1/config/spec").await;
    let keys = ["GLOAS_FORK_EPOCH", "GLOAS_FORK_VERSION", "ATTESTATION_DUE_BPS_GLOAS", "PAYLOAD_DUE_BPS"];
    assert_eq!(keys.map(|key| spec["data"][key].as_str().unwrap_or("")), ["1", "0x07000001", "2500", "5000"]);
    let preferences = [driver.preferences(FIRST).await, driver.preferences(FIRST + 1).await];
    assert_eq!(driver.prefer(&preferences).await.0, 200, "an epoch ahead");
    for slot in FIRST..34 {
        driver.slot_with_payload(slot).await;
    }
    assert_eq!(driver.chain.messages().counts().rejected, 0);
    assert_eq!(driver.chain.status().finalized.0, 2);
    let (_, fork) = driver.get("eth/v1/beacon/states/head/fork").await;
    assert_eq!(fork["data"]["current_version"], "0x07000001");
    for slot in FIRST..33 {
        let outcome = driver.chain.slot(Slot(slot));
        let payload = outcome.payload.expect("each block promises one");
        assert_eq!((payload.is_own, payload.is_built_on), (true, Some(true)), "slot {slot}");
        assert_eq!(payload.revealed.expect("it came").arrived_ns, 600_000_000);
        assert!(outcome.payload_voters.iter().all(|voter| voter.is_included == Some(true)), "slot {slot}");
        assert!(!outcome.payload_voters.is_empty());
        assert!(outcome.attesters.iter().all(|attester| attester.included.is_some()));
    }
    let paid = |slot| driver.chain.messages().proposal(Slot(slot)).expect("it arrived").fee_recipient;
    assert_eq!([paid(FIRST), paid(FIRST + 1)], [WANTED; 2]);
    assert_ne!(paid(FIRST + 2), WANTED, "nobody asked for it");
}

#[tokio::test]
async fn a_missing_payload_is_not_built_on_and_votes_say_so() {
    let driver = forked(Preset::Minimal, forking()).await;
    driver.slot_with_payload(FIRST).await;
    driver.at(FIRST + 1, 10);
    let proposal = driver.produce(FIRST + 1, 0).await;
    assert_eq!(driver.publish_block(&driver.signed(proposal)).await.0, 200);
    driver.at(FIRST + 1, 600);
    let vote = driver.vote_all_on_payload(FIRST + 1).await;
    assert!(!vote.payload_present);
    driver.at(FIRST + 2, 10);
    assert_eq!(driver.vote(FIRST + 2).await.index, CommitteeIndex(0), "the head has no payload");
    driver.slot_with_payload(FIRST + 2).await;
    let outcome = driver.chain.slot(Slot(FIRST + 1)).payload.expect("it was promised");
    assert_eq!((outcome.revealed, outcome.is_built_on), (None, Some(false)));
    driver.at(FIRST + 3, 300);
    let data = driver.vote(FIRST + 3).await;
    assert_eq!(data.index, CommitteeIndex(1), "the head is of an earlier slot and has its payload");
    let duty = driver.duties_at(FIRST + 3).await[0];
    let denying = eth::AttestationData { index: CommitteeIndex(0), ..data };
    driver.refused(driver.publish(&[driver.attestation(&duty, denying)]).await, "must be 1");
    assert_eq!(driver.chain.messages().counts().slashable, 0);
}

#[tokio::test]
async fn nobody_votes_on_the_payload_of_a_slot_without_a_block() {
    let driver = forked(Preset::Minimal, forking()).await;
    driver.at(FIRST, 700);
    let path = format!("eth/v1/validator/payload_attestation_data?slot={FIRST}");
    assert_eq!(driver.get(&path).await.0, 204);
    assert_eq!(driver.chain.slot(Slot(FIRST)).payload_voters, []);
    let all: Vec<String> = (0..16).map(|index: u64| index.to_string()).collect();
    let (status, duties) = driver.post("eth/v1/validator/duties/ptc/1", &json!(all)).await;
    assert_eq!(status, 200);
    let members: Vec<(u64, ValidatorIndex)> = (FIRST..2 * FIRST)
        .flat_map(|slot| driver.payload_committee(slot).into_iter().map(move |member| (slot, member)))
        .collect();
    let duties: Vec<eth::PtcDuty> = serde_json::from_value(duties["data"].clone()).expect("duties");
    assert_eq!(duties.iter().map(|duty| (duty.slot.0, duty.validator_index)).collect::<Vec<_>>(), members);
    assert_eq!(driver.post("eth/v1/validator/duties/ptc/0", &json!(all)).await.0, 400, "before the fork");
}

#[tokio::test]
async fn wrong_payloads_are_refused() {
    let driver = forked(Preset::Minimal, forking()).await;
    driver.at(FIRST, 10);
    let proposal = driver.produce(FIRST, 0).await;
    let signed = driver.signed_payload(&proposal);
    driver.refused(driver.publish_payload(&signed).await, "not known as a block");
    assert_eq!(driver.publish_block(&driver.signed(proposal.clone())).await.0, 200);
    let forged =
        proposal.own_payload().expect("a payload").sign(driver.randao(driver.proposer(FIRST), FIRST));
    driver.refused(driver.publish_payload(&forged).await, "the signature is not");
    let mut contents = SignedExecutionPayloadEnvelopeContents::from_ssz(&signed.to_ssz()).expect("SSZ");
    contents.signed_execution_payload_envelope.message.payload.gas_limit += 1;
    driver.refused(driver.publish_envelope("true", contents.to_ssz()).await, "payload's content");
    contents.signed_execution_payload_envelope.message.builder_index = 3;
    driver.refused(driver.publish_envelope("true", contents.to_ssz()).await, "payload's builder");
    assert_eq!(driver.publish_payload(&signed).await.0, 200);
    assert_eq!(driver.publish_payload(&signed).await.0, 200, "every node publishes");
    assert_eq!(driver.chain.messages().counts().duplicates, 1);
}

#[tokio::test]
async fn wrong_votes_on_payloads_are_refused_and_early_ones_are_named() {
    let driver = forked(Preset::Minimal, forking()).await;
    driver.at(FIRST, 10);
    let proposal = driver.produce(FIRST, 0).await;
    assert_eq!(driver.publish_block(&driver.signed(proposal.clone())).await.0, 200);
    let early = driver.payload_data(FIRST).await;
    let members = driver.payload_committee(FIRST);
    let vote = |member: usize, data| [driver.payload_vote(members[member], data)];
    let pretending = eth::PayloadAttestationData { payload_present: true, ..early };
    driver.refused(driver.vote_on_payload(&vote(0, pretending)).await, "in time it was not there");
    assert_eq!(driver.vote_on_payload(&vote(0, early)).await.0, 200, "true so far");
    assert_eq!(driver.publish_payload(&driver.signed_payload(&proposal)).await.0, 200);
    let named = driver.chain.messages().rejections().last().map(str::to_owned).expect("a line");
    assert!(
        named.contains(&format!("validator {}", members[0])) && named.contains("it was there"),
        "{named}"
    );
    driver.refused(driver.vote_on_payload(&vote(1, early)).await, "in time it was there");
    let data = driver.payload_data(FIRST).await;
    let outsider = (0..16).map(ValidatorIndex).find(|validator| !members.contains(validator));
    let outsider = [driver.payload_vote(outsider.expect("four of sixteen attest"), data)];
    driver.refused(driver.vote_on_payload(&outsider).await, "not in the payload committee");
    let forged = driver.payload_vote(members[1], early).signature;
    let forged = [eth::PayloadAttestationMessage { signature: forged, ..vote(1, data)[0] }];
    driver.refused(driver.vote_on_payload(&forged).await, "the signature is not");
    let unknown = eth::PayloadAttestationData { beacon_block_root: Root([9; 32]), ..data };
    driver.refused(driver.vote_on_payload(&vote(1, unknown)).await, "not known as a block");
    assert_eq!(driver.vote_on_payload(&vote(1, data)).await.0, 200);
    driver.at(FIRST + 1, 500);
    driver.refused(driver.vote_on_payload(&vote(0, data)).await, "too long ago");
}

#[tokio::test]
async fn wrong_preferences_are_refused() {
    let driver = forked(Preset::Minimal, forking()).await;
    let right = driver.preferences(FIRST + 1).await.message;
    let cases: [(ProposerPreferences, &str); 4] = [
        (ProposerPreferences { dependent_root: Root([9; 32]), ..right }, "dependent root is wrong"),
        (ProposerPreferences { proposal_slot: Slot(FIRST - 1), ..right }, "slot is wrong"),
        (ProposerPreferences { proposal_slot: Slot(3 * FIRST), ..right }, "duties are known"),
        (
            ProposerPreferences {
                validator_index: ValidatorIndex((right.validator_index.0 + 1) % 16),
                ..right
            },
            "proposes",
        ),
    ];
    for (wrong, why) in cases {
        driver.refused(driver.prefer(&[driver.preferring(wrong)]).await, why);
    }
    let signed = driver.preferring(right);
    let forged = eth::SignedProposerPreferences { signature: SignatureBytes::INFINITY, ..signed };
    driver.refused(driver.prefer(&[forged]).await, "the signature is not");
    assert_eq!(driver.prefer(&[signed]).await.0, 200);
    assert_eq!(driver.prefer(&[signed]).await.0, 200, "every node sends them");
    let second = driver.preferring(ProposerPreferences { target_gas_limit: 1, ..right });
    driver.refused(driver.prefer(&[second]).await, "has sent another preferences");
    driver.at(FIRST + 1, 0);
    let late = driver.preferring(ProposerPreferences { target_gas_limit: 2, ..right });
    driver.refused(driver.prefer(&[late]).await, "too long ago");
}

#[tokio::test]
async fn a_builder_publishes_its_payload_itself() {
    let driver = forked(Preset::Minimal, Scenario { builder: true, blobs: 2, ..forking() }).await;
    driver.at(FIRST, 10);
    assert!(!driver.produce(FIRST, 0).await.blinded(), "builders do not bid without preferences");
    assert_eq!(driver.prefer(&[driver.preferences(FIRST + 1).await]).await.0, 200);
    driver.slot_with_payload(FIRST).await;
    driver.at(FIRST + 1, 10);
    let randao = driver.randao(driver.proposer(FIRST + 1), FIRST + 1);
    let path = format!("eth/v4/validator/blocks/{}?randao_reveal={randao}&include_payload=true", FIRST + 1);
    let config = |boost: &str| json!({ "min_bid": "0", "builder_boost_factor": boost, "builders": [] });
    let (status, own) = driver.post(&path, &config("0")).await;
    assert_eq!((status, own["execution_payload_included"].as_bool()), (200, Some(true)));
    let (status, made) = driver.post(&path, &config("100")).await;
    assert_eq!((status, made["execution_payload_included"].as_bool()), (200, Some(false)));
    let block = made["data"].to_string();
    let block = Proposal::from_json(Preset::Minimal, Fork::Gloas, true, block.as_bytes()).expect("a block");
    let bid =
        BeaconBlock::from_ssz(block.to_ssz()).expect("a block").body.signed_execution_payload_bid.message;
    assert_ne!(bid.builder_index, SELF_BUILD);
    assert_eq!((bid.fee_recipient, bid.blob_kzg_commitments.len()), (WANTED, 2));
    let mut events = driver.chain.subscribe();
    assert_eq!(driver.publish_block(&driver.signed(block)).await.0, 200);
    let payload = std::iter::from_fn(|| events.try_recv().ok());
    assert!(payload.into_iter().any(|event| matches!(event, Event::Payload { builder_index: 0, .. })));
    let outcome = driver.chain.slot(Slot(FIRST + 1));
    assert!(!outcome.payload.expect("it was promised").is_own);
    assert!(outcome.proposal.expect("it arrived").blinded);
    driver.slot_with_payload(FIRST + 2).await;
    assert_eq!(driver.chain.slot(Slot(FIRST + 1)).payload.expect("one").is_built_on, Some(true));
}

#[tokio::test]
async fn a_payload_may_stay_with_the_beacon_node_until_it_is_signed() {
    let driver = forked(Preset::Minimal, Scenario { blobs: 1, ..forking() }).await;
    driver.at(FIRST, 10);
    let randao = driver.randao(driver.proposer(FIRST), FIRST);
    let path = format!("eth/v4/validator/blocks/{FIRST}?randao_reveal={randao}&include_payload=false");
    let (status, made) = driver.get(&path).await;
    assert_eq!((status, made["execution_payload_included"].as_bool()), (200, Some(false)));
    let block = made["data"].to_string();
    let block = Proposal::from_json(Preset::Minimal, Fork::Gloas, true, block.as_bytes()).expect("a block");
    let root = block.block_root();
    let (status, envelope) =
        driver.get(&format!("eth/v1/validator/execution_payload_envelopes/{FIRST}/{root}")).await;
    assert_eq!((status, envelope["version"].as_str()), (200, Some("gloas")));
    let body: serde_json::Value = serde_json::from_slice(&driver.signed(block).to_json()).expect("JSON");
    assert_eq!(driver.post("eth/v2/beacon/blocks", &body).await.0, 200);
    let message: eth::containers::gloas::ExecutionPayloadEnvelope =
        serde_json::from_value(envelope["data"].clone()).expect("an envelope");
    let epoch = driver.spec.epoch_of(Slot(FIRST));
    let signature =
        driver.sign(driver.proposer(FIRST).0, message.root(), eth::DomainType::BeaconBuilder, epoch);
    let signed = SignedExecutionPayloadEnvelope { message, signature };
    assert_eq!(driver.publish_envelope("false", signed.to_ssz()).await.0, 200);
    let (status, found) = driver.get(&format!("eth/v1/beacon/execution_payload_envelopes/{root}")).await;
    assert_eq!((status, &found["data"]), (200, &json!(signed)));
    assert_eq!(driver.chain.messages().proposal(Slot(FIRST)).expect("it arrived").blobs, 1);
}

#[tokio::test]
async fn requests_of_the_other_fork_are_refused() {
    let driver = forked(Preset::Minimal, forking()).await;
    driver.at(FIRST, 10);
    let randao = driver.randao(driver.proposer(FIRST), FIRST);
    assert_eq!(driver.get(&format!("eth/v3/validator/blocks/{FIRST}?randao_reveal={randao}")).await.0, 400);
    let path = format!("eth/v4/validator/blocks/{FIRST}?randao_reveal={randao}&include_payload=true");
    assert_eq!(driver.post(&path, &json!([])).await.0, 400, "a configuration is an object");
    let altered = driver.produce(FIRST, 0).await;
    let mut contents = BlockContents::from_ssz(altered.to_ssz()).expect("the chain's own");
    contents.block.body.signed_execution_payload_bid.message.value = 1;
    let altered = Proposal::new(Fork::Gloas, &contents).expect("Gloas' container");
    driver.refused(driver.publish_block(&driver.signed(altered)).await, "bid is wrong");
    let attestation = driver.attestation(&driver.duties_at(FIRST).await[0], driver.vote(FIRST).await);
    let request = driver.http.post(driver.url("eth/v2/beacon/pool/attestations"));
    let request = request.header("eth-consensus-version", "fulu").json(&[attestation]);
    assert_eq!(request.send().await.expect("an answer").status().as_u16(), 400);
    let last = driver.chain.messages().rejections().last().map(str::to_owned).expect("a line");
    assert!(last.contains("slot 8 is of gloas, the message of fulu"), "{last}");
}

#[tokio::test]
async fn the_chain_finalizes_at_heze_from_genesis_and_after_gloas() {
    for forks in ["heze@0", "heze@1", "gloas@1,heze@1", "gloas@1,heze@2"] {
        let scenario = Scenario { forks: forks.parse().expect("a schedule"), blobs: 1, ..fulu() };
        let driver = Driver::with(Preset::Minimal, 16, scenario).await;
        for slot in 0..34 {
            if slot == 0 || driver.spec.fork_at_slot(Slot(slot)) == Fork::Fulu {
                driver.slot(slot).await;
            } else {
                driver.slot_with_payload(slot).await;
            }
        }

        assert_eq!(driver.chain.messages().counts().rejected, 0, "{forks}");
        assert_eq!(driver.chain.status().finalized.0, 2, "{forks}");
        let (_, block) = driver.get("eth/v2/beacon/blocks/33").await;
        assert_eq!(block["version"], "heze");
        assert_eq!(block["data"]["message"]["body"].get("eth1_data"), None);
        assert_eq!(driver.chain.slot(Slot(32)).payload.expect("it is promised").is_built_on, Some(true));
    }
}
