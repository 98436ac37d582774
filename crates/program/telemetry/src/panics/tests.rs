//! Each case runs in a process of its own, since it ends that process.

use std::process::{Command, Output};

use axum::Router;
use axum::routing::get;
use beacon::server::{ServerConfig, serve};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use super::*;

/// The environment variable that selects where the child process panics.
const CASE: &str = "PANIC_CASE";

fn mistake<T>() -> T {
    panic!("a mistake")
}

/// Panics in that place, and returns if the process survives it.
async fn panic_in(case: &str) {
    end_the_process();
    let vital = Vital::begin();
    match case {
        "thread" => assert!(std::thread::spawn(mistake::<()>).join().is_err()),
        "task" => assert!(tokio::spawn(async { mistake::<()>() }).await.is_err()),
        "worker" => assert!(tokio::task::spawn_blocking(mistake::<()>).await.is_err()),
        "request" => {
            let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
            let address = listener.local_addr().expect("it is bound");
            let router =
                Router::new().route("/bad", get(async || mistake::<()>())).route("/", get(async || "ok"));
            tokio::spawn(async {
                serve(listener, router, &ServerConfig::default(), CancellationToken::new()).await
            });
            assert!(https::web::get_at(address, "/bad", 10).await.is_err());
            assert_eq!(https::web::get_at(address, "/", 10).await.expect("the server goes on"), b"ok");
        }
        _ => {
            drop(vital);
            assert!(tokio::spawn(async { mistake::<()>() }).await.is_err());
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_panic_ends_the_process_unless_it_costs_only_a_connection() {
    if let Ok(case) = std::env::var(CASE) {
        return panic_in(&case).await;
    }
    let run = |case: &str| -> Output {
        let mut test = Command::new(std::env::current_exe().expect("this test's program"));
        test.args(["--nocapture", "a_panic_ends_the_process_unless"]).env(CASE, case);
        test.output().expect("it starts")
    };
    for case in ["thread", "task", "worker"] {
        let ended = run(case);
        let said = String::from_utf8_lossy(&ended.stderr);
        assert_eq!(ended.status.code(), Some(1), "{case}: {said}");
        assert!(said.starts_with("error: the thread") && said.contains("a mistake"), "{case}: {said}");
    }
    for case in ["request", "after the end"] {
        let ended = run(case);
        assert!(
            ended.status.success() && String::from_utf8_lossy(&ended.stdout).contains("1 passed"),
            "{ended:?}"
        );
    }
}
