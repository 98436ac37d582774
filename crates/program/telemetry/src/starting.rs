//! What a node shows while it is waiting to start and has no dashboard yet.

use std::sync::Arc;

use axum::Router;
use axum::http::{StatusCode, header};
use axum::response::Html;
use axum::routing::get;
use diagnosis::Readiness;
use diagnosis::explanation::in_general;
use diagnosis::status::STARTING_PATH;
use parking_lot::Mutex;

/// The advice for the operator of a node whose key shares are not active yet.
pub const NOTHING_TO_DO: &str = "No action needed. Keep the node running: it will connect to its peers and start signing when its key shares become active.";

const STYLE: &str = ":root{color-scheme:light dark}body{font:1rem/1.5 system-ui,sans-serif;max-width:44rem;margin:4rem auto;padding:0 1rem}";

/// The time at which the key shares become active, formatted for display. `None` until a beacon node has reported the chain's timing.
pub(crate) type Begin = Arc<Mutex<Option<String>>>;

pub(crate) fn routes(readiness: Readiness, begin: &Begin) -> Router {
    let begin = Arc::clone(begin);
    let title = move || begin.lock().as_ref().map(|time| format!("Starting: attesting from {time}"));
    let page = {
        let title = title.clone();
        move || {
            let (title, advice) = match title() {
                Some(title) => (title, NOTHING_TO_DO.to_owned()),
                None if readiness.is_ready() => return Err(StatusCode::NOT_FOUND),
                None => (
                    "Starting: waiting for a beacon node".to_owned(),
                    in_general(Readiness::BeaconNodeDown).sentences(),
                ),
            };
            let page = format!(
                "<!doctype html><html lang=en><meta charset=utf-8><meta name=viewport content='width=device-width'>\
                 <meta http-equiv=refresh content=5><title>Phalanx</title><style>{STYLE}</style>\
                 <h1>{title}</h1><p>{advice}</p></html>"
            );
            Ok(([(header::CACHE_CONTROL, "no-store")], Html(page)))
        }
    };
    Router::new()
        .route("/", get(move || std::future::ready(page())))
        .route(STARTING_PATH, get(move || std::future::ready(title().ok_or(StatusCode::NOT_FOUND))))
}
