//! Tests of the validator API's backend, with a mock in place of the duty engine.

use beacon::client::ClientConfig;
use prometheus_client::registry::Registry;

use super::*;

fn backend(requests: mpsc::Sender<EngineRequest>) -> EngineBackend {
    let endpoints = vec!["http://127.0.0.1:1".parse().expect("a URL")];
    let config = ClientConfig { endpoints, ..ClientConfig::default() };
    let client = Client::new(config, &mut Registry::default()).expect("nothing is asked of it");
    EngineBackend::new(requests, client, Arc::default())
}

#[tokio::test]
async fn a_client_signs_neither_for_the_nodes_own_validators_nor_for_slashed_ones() {
    let secret = bls::SecretKey::from_bytes(&[1; 32]).expect("a secret key");
    let key = cluster::GroupKey(eth::PublicKeyBytes(secret.public_key().to_bytes()));
    let signers = Signers::new(vec![Arc::new(Arc::new(custody::Keyring::of_whole_keys([secret])))]);
    signers.set_validators([(ValidatorIndex(1), key)].into());
    let (to_engine, mut requests) = mpsc::channel(1);
    let backend = backend(to_engine).for_clients(Some(Arc::new(signers)));
    backend.progress.set_slashed([ValidatorIndex(2)]);
    let engine = async {
        let Some(EngineRequest::Submission(Submission::SyncMessages(items), response)) =
            requests.recv().await
        else {
            panic!("the engine gets sync committee messages")
        };
        assert_eq!(items.iter().map(|item| item.validator_index.0).collect::<Vec<_>>(), [0, 3]);
        response
            .send(ClientResponse::Received(vec![Ok(()), Err(Reason::WrongSignature)]))
            .expect("the client waits");
    };
    let message =
        |index| SyncCommitteeMessage { validator_index: ValidatorIndex(index), ..Default::default() };
    let (responses, ()) = tokio::join!(backend.submit_sync_messages((0..4).map(message).collect()), engine);
    let reasons: Vec<_> =
        responses.into_iter().map(|response| response.map_err(|error| error.reason)).collect();
    assert_eq!(reasons, [Ok(()), Err("signed_by_node"), Err("validator_slashed"), Err("wrong_signature")]);
}

#[tokio::test]
async fn a_client_gets_the_engines_head_or_else_the_local_one() {
    let (local, chosen) = (Root([1; 32]), Root([2; 32]));
    let chain = crate::chain::tests::chain_of(eth::Fork::Fulu, axum::Router::new()).await;
    let (to_engine, mut requests) = mpsc::channel(1);
    let backend = backend(to_engine).on_chain(chain.clone());
    for (response, expected) in [
        (ClientResponse::SyncHead(chosen), chosen),
        (ClientResponse::Refused(Reason::TooManyRequests), local),
    ] {
        let before = chain.current_slot();
        let engine = async {
            let request = requests.recv().await.expect("the engine is asked");
            assert!(!request.is_for_duty(), "it does not show that a client signs");
            let EngineRequest::Query(ClientQuery::SyncHead { slot, local: named }, client) = request else {
                panic!("the engine is asked for the head")
            };
            assert!(named == local && (before..=chain.current_slot()).contains(&slot));
            client.send(response).expect("the client waits");
        };
        assert_eq!(tokio::join!(backend.current_sync_head(local), engine).0, expected);
    }
}

/// Returns the error that a client's aggregate request gets if the engine rejects it with this reason.
async fn requested(reason: Reason) -> ApiError {
    let (to_engine, mut requests) = mpsc::channel(1);
    let engine = tokio::spawn(async move {
        let Some(EngineRequest::Query(ClientQuery::Aggregate { .. }, response)) = requests.recv().await
        else {
            panic!("the engine is asked for an aggregate")
        };
        response.send(ClientResponse::Refused(reason)).expect("the client waits");
    });
    let backend = backend(to_engine);
    let response = backend.aggregate(Slot(5), Root([1; 32]), CommitteeIndex(0)).await;
    engine.await.expect("it answered");
    response.expect_err("there is none")
}

#[tokio::test]
async fn a_missing_aggregate_is_not_found() {
    for reason in [Reason::NotTheDecidedValue, Reason::NotAnAggregator, Reason::Undecided] {
        let error = requested(reason).await;
        assert_eq!((error.status, error.reason), (404, reason.code()));
        let message = "no attestation is available for the requested attestation_data_root: ";
        assert!(error.message.starts_with(message), "{}", error.message);
    }
    assert_eq!(requested(Reason::TooManyRequests).await.status, 429);
    assert_eq!(requested(Reason::DutiesUnknown).await.status, 503, "there may be one");
}
