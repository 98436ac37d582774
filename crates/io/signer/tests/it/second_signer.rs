//! Two remote signers with the same key shares.

use std::sync::Arc;

use custody::{NumberedSignature, Signer};
use eth::SignatureBytes;
use futures::StreamExt;
use serde_json::json;
use signer::{RemoteSigner, Signers};

use crate::remote::{TIMEOUT, config, lock, reveals, share, spec};
use crate::remote_server::{Received, Reply, Server, response};

fn signature(number: u8) -> Reply {
    response(200, &SignatureBytes([number; 96]).to_string())
}

/// A signer that lists the shares of two validators.
async fn serve(sign: impl Fn(&Received) -> Reply + Send + Sync + 'static) -> Server {
    Server::start(move |request| match request.head.contains("publicKeys") {
        true => response(200, &json!([share(1), share(2)]).to_string()),
        false => sign(request),
    })
    .await
}

async fn pair(servers: [&Server; 2]) -> Signers {
    let mut signers = Vec::<Arc<dyn Signer>>::new();
    for server in servers {
        let signer = RemoteSigner::new(config(&server.url), &lock(2), spec()).expect("a sound address");
        signer.refresh().await.expect("listed");
        signers.push(Arc::new(signer));
    }
    Signers::new(signers)
}

async fn sign(signers: &Signers) -> Vec<Result<u8, &'static str>> {
    let results = signers.sign(reveals(2, TIMEOUT)).await.into_iter();
    results.map(|result| result.map(|signature| signature.0[0]).map_err(|why| why.code())).collect()
}

fn requests_for(server: &Server, validator: u8) -> usize {
    server.received().iter().filter(|request| request.head.contains(&share(validator).to_string())).count()
}

#[tokio::test]
async fn the_second_takes_over_however_the_first_fails_and_is_then_tried_first() {
    let failures: [fn() -> Reply; 5] = [
        || Reply::Close,
        || Reply::Silence,
        || response(503, ""),
        || response(404, ""),
        || response(200, "<html>"),
    ];
    for failure in failures {
        let (first, second) = (serve(move |_| failure()).await, serve(|_| signature(2)).await);
        let signers = pair([&first, &second]).await;
        assert_eq!(sign(&signers).await, [Ok(2), Ok(2)]);
        let requested = requests_for(&first, 1);
        assert_eq!(sign(&signers).await, [Ok(2), Ok(2)]);
        assert!(requested > 0 && requests_for(&first, 1) == requested);
    }
}

#[tokio::test]
async fn what_slashing_protection_refuses_is_requested_of_no_other_signer() {
    let refuses_one = |request: &Received| match request.head.contains(&share(1).to_string()) {
        true => response(412, "double vote"),
        false => response(500, ""),
    };
    let (first, second) = (serve(refuses_one).await, serve(|_| signature(2)).await);
    let signers = pair([&first, &second]).await;
    for _ in 0..2 {
        assert_eq!(sign(&signers).await, [Err("signer_slashing_protection"), Ok(2)]);
    }
    assert_eq!(requests_for(&second, 1), 0);
}

#[tokio::test]
async fn a_slow_signer_is_tried_again_when_the_other_is_gone() {
    let is_warm = std::sync::atomic::AtomicBool::new(false);
    let slow_once = move |_: &Received| match is_warm.swap(true, std::sync::atomic::Ordering::Relaxed) {
        true => signature(1),
        false => Reply::Silence,
    };
    let (first, second) = (serve(slow_once).await, serve(|_| Reply::Close).await);
    assert_eq!(sign(&pair([&first, &second]).await).await, [Ok(1), Ok(1)]);
}

/// The first batch of an order whose deadline is an hour away. It comes in time only if it does not wait for a silent signer.
async fn first_batch(signers: &Signers) -> Vec<NumberedSignature> {
    let mut batches = signers.sign_in_batches(reveals(2, 60 * TIMEOUT));
    let batch = tokio::time::timeout(TIMEOUT, batches.next()).await;
    batch.expect("the batch does not wait").expect("there is a batch")
}

#[tokio::test]
async fn a_signer_that_lists_its_keys_but_hangs_does_not_hold_up_the_validators_of_another() {
    let with_share = |number: u8, sign: fn() -> Reply| {
        Server::start(move |request| {
            if request.head.contains("publicKeys") {
                response(200, &json!([share(number)]).to_string())
            } else {
                sign()
            }
        })
    };
    let silent = with_share(1, || Reply::Silence).await;
    let working = with_share(2, || signature(2)).await;
    let signers = pair([&silent, &working]).await;
    assert_eq!(first_batch(&signers).await, [(1, Ok(SignatureBytes([2; 96])))]);
}

#[tokio::test]
async fn a_silent_signer_does_not_hold_up_what_another_with_the_same_shares_has_signed() {
    let silent = serve(|_| Reply::Silence).await;
    let fails_for_one = |request: &Received| {
        if request.head.contains(&share(1).to_string()) { response(503, "") } else { signature(2) }
    };
    let working = serve(fails_for_one).await;
    let signers = pair([&silent, &working]).await;
    assert_eq!(first_batch(&signers).await, [(1, Ok(SignatureBytes([2; 96])))]);
}
