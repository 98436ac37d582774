//! Tests of the node's queries and submissions to beacon nodes from Gloas on.

use std::sync::Mutex;

use axum::body::Bytes;
use eth::containers::gloas::SELF_BUILD;
use eth::containers::minimal::gloas::BlockContents;
use eth::{
    Container, PayloadAttestationData, Proposal, ProposerPreferences, SignatureBytes,
    SignedProposerPreferences,
};

use super::*;

type Requests = Arc<Mutex<Vec<String>>>;

/// Creates a client for a Gloas chain whose beacon node responds with `reply`, given each request's query string and sequence number.
async fn chain_of_gloas(
    reply: impl Fn(&str, usize) -> axum::response::Response + Send + Sync + 'static,
) -> (ChainClient, Requests) {
    let (requests, reply) = (Requests::default(), Arc::new(reply));
    let noted = Arc::clone(&requests);
    let respond = move |request: Request| {
        let line = format!("{} {}", request.method(), request.uri().path());
        let response = match request.uri().path() {
            "/eth/v1/beacon/genesis" => axum::Json(json!({ "data": genesis() })).into_response(),
            _ => {
                let mut noted = noted.lock().expect("no panic");
                noted.push(line);
                reply(request.uri().query().unwrap_or_default(), noted.len())
            }
        };
        async move { response }
    };
    (chain_of(Fork::Gloas, Router::new().fallback(respond)).await, requests)
}

fn current_slot(chain: &ChainClient) -> Slot {
    chain.config.spec.slot_at_ns(chain.config.clock.now().0)
}

#[tokio::test]
async fn a_block_is_proposed_with_its_payload_and_sent_without_its_blobs() {
    let mut contents = BlockContents::default();
    contents.block.slot = Slot(5);
    let bid = &mut contents.block.body.signed_execution_payload_bid.message;
    (bid.builder_index, bid.blob_kzg_commitments) = (SELF_BUILD, vec![Default::default()].into());
    contents.blobs.push(vec![7; 131_072].try_into().expect("a blob's size")).expect("room for a blob");
    contents.execution_payload_envelope.builder_index = SELF_BUILD;
    contents.execution_payload_envelope.beacon_block_root = contents.block.root();
    let (chain, requests) = chain_of_gloas(move |_, number| match number {
        1 => {
            let headers = [
                ("content-type", "application/octet-stream"),
                ("eth-consensus-version", "gloas"),
                ("eth-execution-payload-included", "true"),
            ];
            (headers, Bytes::from(contents.to_ssz())).into_response()
        }
        _ => StatusCode::NOT_FOUND.into_response(),
    })
    .await;
    let what = Fetch::Block {
        key: KEYS[0],
        randao_reveal: SignatureBytes::ZERO.into(),
        from_builders: false,
        has_old_peer: false,
        blind: false,
    };
    let proposing = Duty { slot: Slot(5), kind: DutyKind::Proposer };
    let Input::Fetched { value, .. } = chain.fetch(proposing, what, None, None).await else {
        panic!("a block")
    };
    let duty::Content::Proposer { proposal, .. } = &value.content else { panic!("{value:?}") };
    let payload = Proposal::own_payload(proposal).expect("a full block");
    assert!(payload.has_blobs(), "this node publishes them");
    assert!(value.bytes.len() < 4_000, "peers get {} bytes", value.bytes.len());
    assert_eq!(requests.lock().expect("no panic")[0], "POST /eth/v4/validator/blocks/5");
}

/// The beacon node first sees no block, then responds that it is too early, and then has the block without the payload.
#[tokio::test]
async fn each_response_about_a_payload_goes_to_the_engine_as_it_is() {
    let (chain, requests) = chain_of_gloas(|query, number| {
        let slot = query.strip_prefix("slot=").and_then(|slot| slot.parse().ok()).expect("a slot");
        let seen = |payload_present, blob_data_available| {
            let beacon_block_root = Root::ZERO;
            let slot = Slot(slot);
            let data =
                PayloadAttestationData { beacon_block_root, slot, payload_present, blob_data_available };
            axum::Json(json!({ "data": data })).into_response()
        };
        match number {
            1 => StatusCode::NO_CONTENT.into_response(),
            2 => StatusCode::SERVICE_UNAVAILABLE.into_response(),
            3 => seen(false, false),
            4 => seen(true, false),
            5 => seen(true, true),
            _ => seen(false, true),
        }
    })
    .await;
    let vote = |slot| {
        let duty = Duty { slot, kind: DutyKind::PayloadAttestation };
        chain.clone().fetch(duty, Fetch::PayloadAttestation(KEYS.to_vec()), None, None)
    };
    let reported = |input| {
        let Input::Fetched { value, .. } = input else { panic!("it has the block by now: {input:?}") };
        let duty::Content::PayloadAttestation(votes) = value.content else { panic!("no votes") };
        let vote = votes[&KEYS[1]];
        (votes.len(), vote.payload_present, vote.blob_data_available)
    };
    let slot = Slot(current_slot(&chain).0 + 2);
    for _ in 0..2 {
        assert!(matches!(vote(slot).await, Input::FetchFailed { .. }));
    }
    for expected in [(2, false, false), (2, true, false), (2, true, true), (2, false, true)] {
        assert_eq!(reported(vote(slot).await), expected);
    }
    assert_eq!(requests.lock().expect("no panic").len(), 6);
}

#[tokio::test]
async fn preferences_replace_fee_recipients_which_are_sent_only_before_a_proposal() {
    let (chain, requests) = chain_of_gloas(|_, number| match number {
        1 => StatusCode::BAD_REQUEST.into_response(),
        _ => StatusCode::OK.into_response(),
    })
    .await;
    chain.add_indices([(ValidatorIndex(1), KEYS[0])]);
    let ahead = |slots| std::iter::once(Slot(current_slot(&chain).0 + slots));
    chain.note_proposals(ahead(30));
    chain.send_fee_recipients().await;
    assert!(requests.lock().expect("no panic").is_empty());
    chain.note_proposals(ahead(2));
    chain.send_fee_recipients().await;
    let refused = std::mem::take(&mut *requests.lock().expect("no panic"));
    assert_eq!(refused, ["POST /eth/v1/validator/prepare_beacon_proposer"]);
    let preferences = [1, 9].map(|ahead| SignedProposerPreferences {
        message: ProposerPreferences {
            proposal_slot: Slot(current_slot(&chain).0 + ahead),
            ..Default::default()
        },
        ..Default::default()
    });
    let requesting = Duty { slot: preferences[0].message.proposal_slot, kind: DutyKind::ProposerPreferences };
    let until = Instant::now() + Duration::from_secs(60);
    let what = Publication::ProposerPreferences(preferences.to_vec());
    *requests.lock().expect("no panic") = vec![String::new()];
    let published = chain.clone().published(requesting, vec![KEYS[0].into()], what, until).await;
    assert!(matches!(published, Input::Published { accepted: true, .. }));
    assert_eq!(requests.lock().expect("no panic")[1..], ["POST /eth/v1/validator/proposer_preferences"]);
    let soon = chain.preferences_of_next_slots();
    assert!(soon.iter().all(|one| *one == preferences[0]), "{soon:?}");
}

#[tokio::test]
async fn a_beacon_nodes_refusal_of_preferences_is_reported_until_it_accepts_some() {
    let (chain, _) = chain_of_gloas(|_, number| match number {
        1 => (StatusCode::BAD_REQUEST, axum::Json(json!({ "code": 400, "message": "unknown root" })))
            .into_response(),
        _ => StatusCode::OK.into_response(),
    })
    .await;

    for (ahead, expected) in [(8, Some("unknown root")), (9, None)] {
        let proposal_slot = Slot(current_slot(&chain).0 + ahead);
        let message = ProposerPreferences { proposal_slot, ..Default::default() };
        let signed = [SignedProposerPreferences { message, ..Default::default() }];
        let submitted = chain.submit_preferences(Fork::Gloas, &[KEYS[0].into()], &signed).await;
        assert_eq!(submitted.is_ok(), expected.is_none());

        let reason =
            chain.config.status.read(diagnosis::Observations::fork_gaps).pop().map(|gap| match gap {
                diagnosis::forks::Gap::BeaconNodeRefusesPreferences(_, reason) => reason,
                other => panic!("{other:?}"),
            });
        assert_eq!(reason.as_deref(), expected);
    }
}

#[tokio::test]
async fn resent_preferences_name_the_fork_of_their_slots() {
    let (sent, versions) = std::sync::mpsc::channel();
    let note = move |headers: axum::http::HeaderMap| async move {
        sent.send(headers["eth-consensus-version"].clone()).expect("the test waits");
    };
    let routes = Router::new()
        .route("/eth/v1/beacon/genesis", get(|| async { axum::Json(json!({ "data": genesis() })) }))
        .route("/eth/v1/validator/proposer_preferences", axum::routing::post(note));

    // The test runs within one slot, and each of the next two slots is an epoch.
    let chain = changed(chain_of(Fork::Gloas, routes).await, |config| {
        let spec = Arc::make_mut(&mut config.spec);
        (spec.slot_duration_ms, spec.slots_per_epoch) = (config.clock.now().0.unsigned_abs() / 1_500_000, 1);
        *spec = eth::LocalForks::HEZE.with(Fork::Heze, Epoch(3)).apply(spec.clone());
    });
    let signed = |slot| SignedProposerPreferences {
        message: ProposerPreferences { proposal_slot: Slot(slot), ..Default::default() },
        ..Default::default()
    };
    chain.config.preferences.publish(vec![(KEYS[0], signed(2)), (KEYS[0], signed(3))], Slot(1));
    chain.add_indices([(ValidatorIndex(1), KEYS[0])]);
    chain.note_proposals([Slot(2), Slot(3)].into_iter());

    chain.send_fee_recipients().await;
    assert_eq!(Vec::from_iter(versions.try_iter()), ["gloas", "heze"]);
}

#[tokio::test]
async fn attestation_data_is_requested_without_a_committee() {
    let (reported, queries) = std::sync::mpsc::channel();
    let (chain, _) = chain_of_gloas(move |query, _| {
        reported.send(query.to_owned()).expect("the test waits");
        StatusCode::NOT_FOUND.into_response()
    })
    .await;
    chain.fetch(DUTY, Fetch::Attestation(Vec::new()), None, None).await;
    assert_eq!(queries.try_recv().as_deref(), Ok("slot=5"));
}

#[tokio::test]
async fn a_changed_fee_recipient_is_in_new_preferences_and_leaves_published_ones_alone() {
    let (chain, _) = chain_of_gloas(|_, _| StatusCode::OK.into_response()).await;
    let proposer = |ahead| duty::ProposerSlot {
        slot: Slot(current_slot(&chain).0 + ahead),
        key: KEYS[0],
        validator: ValidatorIndex(1),
    };
    let reported = duty::EpochDuties { proposers: vec![proposer(20), proposer(30)], ..Default::default() };
    let first = SignedProposerPreferences {
        message: chain.wanted_preferences(&reported, Slot(0))[0],
        ..Default::default()
    };
    chain
        .submit_preferences(Fork::Gloas, &[KEYS[0].into()], &[first])
        .await
        .expect("the beacon node takes them");
    let mut changed = eth::SignedValidatorRegistration::default();
    changed.message.fee_recipient = Address([7; 20]);
    chain.config.registrations.change(&[(KEYS[0], changed)].into());
    let reorganised = duty::EpochDuties { attester_dependent_root: Root([1; 32]), ..reported.clone() };
    for (reported, paid) in [(reported, [0, 7]), (reorganised, [7, 7])] {
        let wanted = chain.wanted_preferences(&reported, Slot(0));
        assert_eq!(wanted.iter().map(|one| one.fee_recipient.0[0]).collect::<Vec<_>>(), paid);
    }
}

/// A proposal of the first validator, far enough ahead for any test.
fn proposal(chain: &ChainClient) -> duty::EpochDuties {
    let slot = Slot(current_slot(chain).0 + 8);
    chain.add_indices([(ValidatorIndex(1), KEYS[0])]);
    let proposer = duty::ProposerSlot { slot, key: KEYS[0], validator: ValidatorIndex(1) };
    duty::EpochDuties { proposers: vec![proposer], ..Default::default() }
}

#[tokio::test]
async fn preferences_have_the_gas_limit_that_is_scheduled_for_the_proposals_epoch() {
    let (chain, _) = chain_of_gloas(|_, _| StatusCode::OK.into_response()).await;
    let reported = proposal(&chain);
    let epoch = chain.config.spec.epoch_of(reported.proposers[0].slot);
    let registered = chain.wanted_preferences(&reported, Slot(0))[0];
    assert_eq!((registered.target_gas_limit, chain.other_gas_limit(&registered)), (60_000_000, None));
    let schedule = [(epoch, 200_000_000), (eth::Epoch(epoch.0 + 1), 300_000_000)];
    chain.follow_schedule(eth::GasLimitSchedule(schedule.into()));
    chain.follow_schedule(eth::GasLimitSchedule::default());
    assert_eq!(chain.wanted_preferences(&reported, Slot(0))[0].target_gas_limit, 200_000_000);
    assert_eq!(
        chain.other_gas_limit(&registered),
        Some(200_000_000),
        "a client with that limit is warned of"
    );
    assert!(chain.check_client_preferences(&registered).is_ok());
}

#[tokio::test]
async fn a_client_cannot_hand_in_other_preferences_than_the_published_ones() {
    let (chain, _) = chain_of_gloas(|_, _| StatusCode::OK.into_response()).await;
    let message = chain.wanted_preferences(&proposal(&chain), Slot(0))[0];
    let first = SignedProposerPreferences { message, ..Default::default() };
    chain
        .submit_preferences(Fork::Gloas, &[KEYS[0].into()], &[first])
        .await
        .expect("the beacon node takes them");
    let elsewhere = ProposerPreferences { fee_recipient: Address([7; 20]), ..message };
    let larger = ProposerPreferences { target_gas_limit: 1, ..message };
    let reorganised = ProposerPreferences { dependent_root: Root([1; 32]), ..elsewhere };
    let are_taken =
        [message, elsewhere, larger, reorganised].map(|one| chain.check_client_preferences(&one).is_ok());
    assert_eq!(are_taken, [true, false, false, true]);
}

#[tokio::test]
async fn a_node_gives_way_to_the_registered_gas_limit_only_after_its_peers_had_time() {
    let (chain, _) = chain_of_gloas(|_, _| StatusCode::OK.into_response()).await;
    let reported = proposal(&chain);
    let registered = chain.wanted_preferences(&reported, Slot(0))[0];
    chain.follow_schedule(eth::GasLimitSchedule([(eth::Epoch(0), 200_000_000)].into()));
    // Two peers seem to complete the scheduled limit, but their signatures are wrong. The third has another schedule.
    for (peer, target_gas_limit) in [(1, 200_000_000), (2, 200_000_000), (3, 100_000_000)] {
        let partial = duty::Partial {
            share: bls::ShareIndex::new(peer + 1).expect("not zero"),
            signed: duty::Signed::ProposerPreferences(ProposerPreferences { target_gas_limit, ..registered }),
            signature: SignatureBytes::ZERO,
        };
        let duty = Duty::new(registered.proposal_slot, DutyKind::ProposerPreferences);
        chain.note_preferences(
            qbft::PeerIndex(peer),
            &duty::PartialSet { duty, partials: [(KEYS[0], partial)].into() },
        );
    }
    let now = current_slot(&chain).0;
    let limits =
        [now, now - 2].map(|since| chain.wanted_preferences(&reported, Slot(since))[0].target_gas_limit);
    assert_eq!(limits, [200_000_000, 60_000_000]);
}
