//! What the alerts do again and again is done a second time, and again after a failure.

use axum::Router;
use axum::http::StatusCode;
use fixtures::attempts::{Attempts, OUTCOMES, Outcome, assert_comes, until};
use futures::FutureExt;
use futures::future::join_all;

use super::message::tests::alert;
use super::*;

#[tokio::test]
#[ignore = "takes over five seconds"]
async fn each_recurring_action_is_tried_a_second_time_and_again_after_a_failure() {
    join_all([
        heartbeats("a heartbeat").boxed_local(),
        deliveries("the delivery of an alert").boxed_local(),
        stores("the store of what was told").boxed_local(),
    ])
    .await;
}

/// Starts a service that ends each attempt as planned. Returns its host and port, and the bodies of the requests that it has accepted.
async fn service(attempts: &Attempts) -> (String, Arc<parking_lot::Mutex<Vec<String>>>) {
    let accepted = Arc::new(parking_lot::Mutex::new(Vec::new()));
    let bodies = Arc::clone(&accepted);
    let attempts = attempts.clone();
    let response = async move |body: String| {
        if attempts.count() == Outcome::Failure {
            return StatusCode::INTERNAL_SERVER_ERROR;
        }
        bodies.lock().push(body);
        StatusCode::OK
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let host = listener.local_addr().expect("it is bound").to_string();
    tokio::spawn(axum::serve(listener, Router::new().fallback(response)).into_future());
    (host, accepted)
}

async fn heartbeats(action: &str) {
    let attempts = Attempts::default();
    let (host, _) = service(&attempts).await;
    let alerts = Alerts::default();
    alerts.0.is_working.store(true, Ordering::Relaxed);
    let url = format!("http://{host}/check").parse().expect("a URL");
    tokio::spawn(alerts.beat(url, Duration::from_millis(200)));
    attempts.assert_all_are_made(action).await;
}

/// The third message meets the failure, and has to arrive although no further message follows it.
async fn deliveries(action: &str) {
    let attempts = Attempts::default();
    let (host, accepted) = service(&attempts).await;
    let outbox = Arc::new(Outbox::default());
    let delivered = Arc::new(AtomicU64::new(0));
    let receiver = format!("http://{host}/hook").parse().expect("an address");
    tokio::spawn(Arc::clone(&outbox).deliver(receiver, "me".to_owned(), Arc::clone(&delivered)));
    let titles = ["first trouble", "second trouble", "third trouble"];
    let send_all = async {
        for (number, title) in (1..).zip(titles) {
            outbox.put(Message::new(0, vec![alert(title, Level::Poor, title)], None), number);
            until(|| delivered.load(Ordering::Relaxed) == number).await;
        }
    };
    tokio::join!(attempts.assert_all_are_made(action), assert_comes(action, OUTCOMES.len(), send_all));
    let titles_in = |body: &String| Vec::from_iter(titles.into_iter().filter(|title| body.contains(title)));
    let sent: Vec<_> = accepted.lock().iter().map(titles_in).collect();
    assert_eq!(sent, titles.map(|title| vec![title]), "each trouble is told once");
}

async fn stores(action: &str) {
    let place = tempfile::tempdir().expect("a directory");
    let file = place.path().join(store::names::ALERTS);
    let (memory, to_store) = watch::channel(None);
    let (report, mut results) = tokio::sync::mpsc::channel(1);
    tokio::spawn(super::store_memory(file.clone(), to_store, move |written| {
        report.try_send(written.is_err()).expect("there is room")
    }));
    for (attempt, outcome) in OUTCOMES.into_iter().enumerate() {
        if outcome == Outcome::Failure {
            std::fs::remove_file(&file).expect("it was stored");
            std::fs::create_dir(&file).expect("a directory takes its place");
        }
        let latest = AlertScheduler::new(None, 1_000 + attempt as u64).memory().clone();
        memory.send_replace(Some(latest.clone()));
        assert_eq!(assert_comes(action, attempt, results.recv()).await, Some(outcome == Outcome::Failure));
        if outcome == Outcome::Failure {
            std::fs::remove_dir(&file).expect("it is empty");
            continue;
        }
        let stored = std::fs::read(&file).expect("it is stored");
        assert_eq!(serde_json::from_slice(&stored).ok(), Some(latest), "{action}, attempt {attempt}");
    }
}
