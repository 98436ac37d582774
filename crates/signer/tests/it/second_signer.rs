//! Two remote signers with the same key shares.

use std::sync::Arc;

use custody::{Signer, SignerError};
use eth::SignatureBytes;
use serde_json::json;
use signer::{RemoteSigner, Signers};

use crate::remote::{PATIENCE, config, lock, reveals, share, spec};
use crate::remote_server::{Received, Reply, Server, answer};

fn signature(number: u8) -> Reply {
    answer(200, &SignatureBytes([number; 96]).to_string())
}

/// A signer that lists the shares of two validators.
async fn serve(sign: impl Fn(&Received) -> Reply + Send + Sync + 'static) -> Server {
    Server::start(move |request| match request.head.contains("publicKeys") {
        true => answer(200, &json!([share(1), share(2)]).to_string()),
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

/// Which signer signed for each validator, or why none did.
async fn sign(signers: &Signers) -> Vec<Result<u8, &'static str>> {
    let results = signers.sign(reveals(2, PATIENCE)).await.into_iter();
    results.map(|result| result.map(|signature| signature.0[0]).map_err(|why| why.code())).collect()
}

fn requests_for(server: &Server, validator: u8) -> usize {
    server.received().iter().filter(|request| request.head.contains(&share(validator).to_string())).count()
}

#[tokio::test]
async fn the_second_takes_over_however_the_first_fails_and_is_then_asked_first() {
    let failures: [fn() -> Reply; 5] = [
        || Reply::Close,
        || Reply::Silence,
        || answer(503, ""),
        || answer(404, ""),
        || answer(200, "<html>"),
    ];
    for failure in failures {
        let (first, second) = (serve(move |_| failure()).await, serve(|_| signature(2)).await);
        let signers = pair([&first, &second]).await;
        assert_eq!(sign(&signers).await, [Ok(2), Ok(2)]);
        let asked = requests_for(&first, 1);
        assert_eq!(sign(&signers).await, [Ok(2), Ok(2)]);
        assert!(asked > 0 && requests_for(&first, 1) == asked);
    }
}

#[tokio::test]
async fn what_slashing_protection_refuses_is_asked_of_no_other_signer() {
    let refuses_one = |request: &Received| match request.head.contains(&share(1).to_string()) {
        true => answer(412, "double vote"),
        false => answer(500, ""),
    };
    let (first, second) = (serve(refuses_one).await, serve(|_| signature(2)).await);
    let signers = pair([&first, &second]).await;
    for _ in 0..2 {
        assert_eq!(sign(&signers).await, [Err("signer_slashing_protection"), Ok(2)]);
    }
    assert_eq!(requests_for(&second, 1), 0);
}

#[tokio::test]
async fn a_slow_signer_is_asked_again_when_the_other_is_gone() {
    let is_warm = std::sync::atomic::AtomicBool::new(false);
    let slow_once = move |_: &Received| match is_warm.swap(true, std::sync::atomic::Ordering::Relaxed) {
        true => signature(1),
        false => Reply::Silence,
    };
    let (first, second) = (serve(slow_once).await, serve(|_| Reply::Close).await);
    assert_eq!(sign(&pair([&first, &second]).await).await, [Ok(1), Ok(1)]);
}

/// A signer that lists these shares once, fails later listings, and never signs.
async fn silent_after_listing(shares: serde_json::Value) -> Server {
    let has_listed = std::sync::atomic::AtomicBool::new(false);
    Server::start(move |request| {
        if !request.head.contains("publicKeys") {
            return Reply::Silence;
        }
        if has_listed.swap(true, std::sync::atomic::Ordering::Relaxed) {
            return answer(503, "");
        }
        answer(200, &shares.to_string())
    })
    .await
}

/// Both signers, once the node has noticed that the silent one has stopped answering.
async fn after_failed_listing(silent: &Server, working: &Server) -> Signers {
    let client = |server: &Server| RemoteSigner::new(config(&server.url), &lock(2), spec());
    let [first, second] = [silent, working].map(|server| Arc::new(client(server).expect("a sound address")));
    first.refresh().await.expect("listed");
    second.refresh().await.expect("listed");
    first.refresh().await.expect_err("the signer has stopped answering");
    Signers::new(vec![first, second])
}

/// The order's deadline is an hour away, so the test ends in time only if the silent signer is cut short.
#[tokio::test]
async fn a_silent_signer_does_not_hold_up_the_validators_of_another() {
    let silent = silent_after_listing(json!([share(1)])).await;
    let working = Server::start(|request| match request.head.contains("publicKeys") {
        true => answer(200, &json!([share(2)]).to_string()),
        false => signature(2),
    })
    .await;
    let signers = after_failed_listing(&silent, &working).await;
    let signing = signers.sign(reveals(2, 60 * PATIENCE));
    let results = tokio::time::timeout(PATIENCE, signing).await.expect("the silent signer is cut short");
    assert!(matches!(results[..], [Err(SignerError::TimedOut { .. }), Ok(_)]), "{results:?}");
}

/// The order's deadline is an hour away, so the test ends in time only if the silent signer gets no turn.
#[tokio::test]
async fn a_silent_signer_does_not_hold_up_what_another_with_the_same_shares_has_signed() {
    let silent = silent_after_listing(json!([share(1), share(2)])).await;
    let fails_for_one = |request: &Received| {
        if request.head.contains(&share(1).to_string()) { answer(503, "") } else { signature(2) }
    };
    let working = serve(fails_for_one).await;
    let signers = after_failed_listing(&silent, &working).await;
    let signing = signers.sign(reveals(2, 60 * PATIENCE));
    let results = tokio::time::timeout(PATIENCE, signing).await.expect("the silent signer gets no turn");
    assert!(matches!(results[..], [Err(_), Ok(_)]), "{results:?}");
}
