//! A proxy that stands in for a node. It echoes selection proofs back, since proofs made with full keys are already complete. It forwards
//! all other requests to the chain, and records every request.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use mockchain::Chain;
use serde_json::{Value, json};
use url::Url;

/// A request: path with query, and the body where it is JSON.
#[derive(Clone, Debug)]
pub(crate) struct ReceivedRequest {
    pub(crate) path: String,
    pub(crate) body: Value,
}

#[derive(Clone)]
pub(crate) struct Middleware {
    chain: Url,
    http: reqwest::Client,
    requested: Arc<Mutex<Vec<ReceivedRequest>>>,
    address: SocketAddr,
}

impl Middleware {
    /// Serves until the test ends.
    pub(crate) async fn start(chain: &Chain) -> Middleware {
        let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let middleware = Middleware {
            chain: chain.url(),
            http: reqwest::Client::builder().no_proxy().build().expect("a client without options"),
            requested: Arc::default(),
            address: listener.local_addr().expect("bound"),
        };
        let router = Router::new().fallback(respond).with_state(middleware.clone());
        tokio::spawn(axum::serve(listener, router).into_future());
        middleware
    }

    pub(crate) fn url(&self) -> Url {
        format!("http://{}/", self.address).parse().expect("a URL")
    }

    /// The requests whose path begins so, in order.
    pub(crate) fn requests(&self, path: &str) -> Vec<ReceivedRequest> {
        let requests = self.requested.lock().expect("nothing panics while holding it");
        requests.iter().filter(|requested| requested.path.starts_with(path)).cloned().collect()
    }

    /// The place of the first request whose path begins so.
    pub(crate) fn first(&self, path: &str) -> Option<usize> {
        let requests = self.requested.lock().expect("nothing panics while holding it");
        requests.iter().position(|request| request.path.starts_with(path))
    }
}

async fn respond(State(middleware): State<Middleware>, request: Request) -> Response {
    let (parts, body) = request.into_parts();
    let path = parts.uri.path_and_query().map_or("/", |path| path.as_str()).to_owned();
    let body = axum::body::to_bytes(body, 16 << 20).await.expect("a body");
    let json = serde_json::from_slice(&body).unwrap_or(Value::Null);
    let query = ReceivedRequest { path: path.clone(), body: json.clone() };
    middleware.requested.lock().expect("nothing panics while holding it").push(query);
    if path.ends_with("committee_selections") {
        return axum::Json(json!({ "data": json })).into_response();
    }
    pass_on(&middleware, &parts, &path, body).await
}

async fn pass_on(
    middleware: &Middleware,
    parts: &axum::http::request::Parts,
    path: &str,
    body: Bytes,
) -> Response {
    let url = middleware.chain.join(path).expect("a path joins");
    let mut request = middleware.http.request(parts.method.clone(), url).body(body);
    for name in ["accept", "content-type", "eth-consensus-version"] {
        if let Some(value) = parts.headers.get(name) {
            request = request.header(name, value);
        }
    }
    let Ok(responded) = request.send().await else {
        return axum::http::StatusCode::BAD_GATEWAY.into_response();
    };
    let mut response = Response::new(Body::empty());
    *response.status_mut() = responded.status();
    *response.headers_mut() = responded.headers().clone();
    *response.body_mut() = Body::from_stream(responded.bytes_stream());
    response
}
