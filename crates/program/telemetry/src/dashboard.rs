//! The dashboard: one page, served at the monitoring address, that shows whether the validators are safe and earning.
//!
//! It is read-only. The page renders all strings from peers, beacon nodes and operators as plain text, and the content security policy
//! allows no other script.

mod chart;
mod earnings;
mod validators;

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Router;
use axum::extract::{Query, Request, State};
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use beacon::server::HostCheck;
use diagnosis::NodeStatus;
use diagnosis::banner::Banner;
use serde::{Deserialize, Serialize};

use crate::monitor::Monitor;

const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self'; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

const SCRIPT: &str = "text/javascript";

/// The path, content type and content of each of the dashboard's static files.
const FILES: [(&str, &str, &str); 10] = [
    ("/", "text/html; charset=utf-8", include_str!("dashboard/page/page.html")),
    ("/dashboard.css", "text/css", include_str!("dashboard/page/page.css")),
    ("/dashboard.js", SCRIPT, include_str!("dashboard/page/page.js")),
    ("/dashboard/cluster.js", SCRIPT, include_str!("dashboard/page/cluster.js")),
    ("/dashboard/duties.js", SCRIPT, include_str!("dashboard/page/duties.js")),
    ("/dashboard/earnings.js", SCRIPT, include_str!("dashboard/page/earnings.js")),
    ("/dashboard/overview.js", SCRIPT, include_str!("dashboard/page/overview.js")),
    ("/dashboard/parts.js", SCRIPT, include_str!("dashboard/page/parts.js")),
    ("/dashboard/validators.js", SCRIPT, include_str!("dashboard/page/validators.js")),
    ("/dashboard/icon.svg", "image/svg+xml", include_str!("dashboard/page/icon.svg")),
];

/// Returns the routes for the page and its data.
pub fn routes() -> Router<Monitor> {
    let with_file = |router: Router<Monitor>, (path, kind, text): (&str, &'static str, &'static str)| {
        router.route(path, get(move || async move { ([(header::CONTENT_TYPE, kind)], text) }))
    };
    FILES
        .into_iter()
        .fold(Router::new(), with_file)
        .route("/validators.json", get(validators))
        .route("/chart.svg", get(chart))
        .route("/exits.json", get(exits))
        .route("/status.json", get(status))
        .layer(from_fn(guard))
}

fn json(value: &impl Serialize) -> Response {
    let json = serde_json::to_vec(value).expect("the state is representable in JSON");
    ([(header::CONTENT_TYPE, "application/json"), (header::CACHE_CONTROL, "no-store")], json).into_response()
}

#[derive(Deserialize)]
struct Extent {
    /// Omits the validator list, the only part of the response that grows with the number of validators.
    #[serde(default)]
    brief: bool,
}

/// The node's status, plus the data that only the dashboard uses.
#[derive(Serialize)]
struct PageData {
    #[serde(flatten)]
    status: NodeStatus,
    banner: Banner,
    stake: validators::Stake,
    /// The validators' earnings, or `None` until the node has loaded their history.
    earnings: Option<earnings::Earnings>,
    /// The builders that this node asks for bids, each with the largest promise that counts, in Gwei.
    builders: BTreeMap<String, u64>,
    /// The RGB colours of the chart series, in series order.
    colours: &'static [(u8, u8, u8)],
}

async fn status(State(monitor): State<Monitor>, Query(extent): Query<Extent>) -> Response {
    let Monitor { identity, me, clock, spec, .. } = &monitor;
    let observed = monitor.observed();
    let mut status = NodeStatus::of(identity, me.0.into(), &observed, clock.now(), spec);
    let summaries = Arc::clone(&observed.validators);
    let on_chain = observed.history.validators();
    let builders = observed.builders.trusted_gwei.clone();
    drop(observed);
    if !extent.brief {
        status.list_validators(&on_chain);
    } else if let Some(keys) = &mut status.pq_keys {
        keys.validators.clear();
    }
    json(&PageData {
        banner: Banner::of(&status),
        status,
        stake: validators::Stake::of(identity.validators, &summaries),
        earnings: monitor.node.earnings.summary().as_deref().map(earnings::Earnings::of),
        builders,
        colours: &chart::COLOURS,
    })
}

async fn validators(State(monitor): State<Monitor>, Query(wanted): Query<validators::Wanted>) -> Response {
    let earnings = monitor.node.earnings.summary().unwrap_or_default();
    let validators = Arc::clone(&monitor.observed().validators);
    match wanted.page(&validators, &earnings.validators) {
        Ok(page) => json(&page),
        Err(why) => (StatusCode::BAD_REQUEST, why).into_response(),
    }
}

async fn exits(State(monitor): State<Monitor>) -> Response {
    let exits = monitor.observed().exits.all();
    json(&exits)
}

async fn chart(State(monitor): State<Monitor>, Query(wanted): Query<chart::Wanted>) -> Response {
    let lines = wanted.lines(&monitor.observed().history, monitor.identity.peers.len());
    match wanted.draw(&lines, &monitor.spec) {
        Some(svg) => ([(header::CONTENT_TYPE, "image/svg+xml"), (header::CACHE_CONTROL, "no-store")], svg)
            .into_response(),
        None => (StatusCode::INTERNAL_SERVER_ERROR, "failed to draw the chart").into_response(),
    }
}

/// Rejects cross-origin requests, and public host names on any address. Adds security headers to all other responses.
async fn guard(request: Request, next: Next) -> Response {
    if let Err(error) = HostCheck::AllClients.check(&request) {
        return (StatusCode::FORBIDDEN, error.to_string()).into_response();
    }
    if is_cross_origin(request.headers()) {
        return (StatusCode::FORBIDDEN, "cross-origin requests are not allowed").into_response();
    }

    let mut response = next.run(request).await;
    let headers = response.headers_mut();
    for (name, value) in [
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "no-referrer"),
        (HeaderName::from_static("cross-origin-resource-policy"), "same-origin"),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
    response
}

fn is_cross_origin(headers: &HeaderMap) -> bool {
    let text = |name| headers.get(name).and_then(|value: &HeaderValue| value.to_str().ok());
    let host = text(header::HOST);
    text(header::ORIGIN)
        .is_some_and(|origin| origin.split_once("://").is_none_or(|(_, origin)| Some(origin) != host))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_page_itself_is_an_allowed_origin() {
        for (origin, expected) in
            [("http://127.0.0.1:3620", false), ("http://example.org", true), ("null", true)]
        {
            let headers = [(header::HOST, "127.0.0.1:3620"), (header::ORIGIN, origin)];
            let headers =
                headers.into_iter().map(|(name, value)| (name, HeaderValue::from_static(value))).collect();
            assert_eq!(is_cross_origin(&headers), expected, "{origin}");
        }
    }
}
