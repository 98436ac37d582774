//! Delivers alert messages to one receiver, with rate limiting and retries in case it is slow or broken.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use https::web;
use parking_lot::Mutex;
use reqwest::StatusCode;
use reqwest::header::{CONTENT_TYPE, RETRY_AFTER};
use retry::Backoff;
use serde_json::Value;
use tokio::sync::Notify;

use super::message::Message;
use super::receiver::{Receiver, Request, Service, without_subdomain};

/// The minimum interval between two requests. It matches ntfy's rate limit, and is within those of Telegram (20 a minute in a group) and
/// Slack (one a second).
const BETWEEN_REQUESTS: Duration = Duration::from_secs(5);
/// The maximum backoff after a failed delivery.
const MAX_BACKOFF: Duration = Duration::from_secs(120);
/// How many times a message is retried after a rejection that may be transient. A proxy may reject requests while the service behind it
/// restarts.
const RETRIES_AFTER_REJECTION: u32 = 5;
/// The cap, in seconds, on a retry delay that a notification service requests, for example with `Retry-After`. A longer delay is shortened
/// to this value. The cap is one day because ntfy.sh has a daily limit.
const LONGEST_DEMANDED_S: f64 = 86_400.0;
const MAX_RESPONSE_BYTES: usize = 16 << 10;

/// Why a message was not delivered.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Failure {
    /// The cause and how to fix it. Contains no part of the secret URL, and no text from the response, which may echo the URL.
    pub(super) why: String,
    /// The minimum delay before the next attempt. `None` means do not retry, because the same request would fail again.
    retry_after: Option<Duration>,
    /// Whether the service rejected the request in a way that suggests a wrong URL or wrong credentials. If so, only a few attempts are
    /// made.
    is_rejection: bool,
}

impl Failure {
    /// Returns how long to wait at least before sending the alert message again, or `None` to give up. `rejections` is the number of times
    /// that the receiver has rejected this message, and is incremented if this failure is a rejection.
    fn retry(&self, rejections: &mut u32) -> Option<Duration> {
        *rejections += u32::from(self.is_rejection);
        if *rejections <= RETRIES_AFTER_REJECTION { self.retry_after } else { None }
    }
}

/// The queue for one receiver. It holds at most one message, because later ones are merged into it.
#[derive(Default)]
pub(super) struct Outbox {
    /// When the latest request failed, or `None` if it did not fail.
    failed_at: Mutex<Option<tokio::time::Instant>>,
    /// The alert message that is waiting to be sent, and its sequence number. Messages that are queued in the meantime are merged into it,
    /// and it takes the newest one's number.
    waiting: Mutex<Option<(Message, u64)>>,
    filled: Notify,
}

impl Outbox {
    /// Returns true if the latest attempt to deliver an alert to this receiver failed less than an hour ago. The node's status then reports
    /// the failure.
    ///
    /// If the receiver keeps rejecting a message, the node drops the message and stops retrying. No attempt can then clear the failure
    /// until the next alert. Without the one-hour limit, the status would show the failure for all that time.
    pub(super) fn has_failed_lately(&self) -> bool {
        self.failed_at.lock().is_some_and(|time| time.elapsed() < Duration::from_secs(3_600))
    }

    /// Queues an alert message with the sequence number `number`. If an earlier message is still waiting, their alerts are combined into
    /// one message, which takes this number. Never waits for delivery.
    pub(super) fn put(&self, message: Message, number: u64) {
        let mut waiting = self.waiting.lock();
        let earlier = waiting.take().map(|(earlier, _)| earlier).unwrap_or_default();
        *waiting = Some((earlier.followed_by(message), number));
        self.filled.notify_one();
    }

    fn put_back(&self, message: Message, number: u64) {
        let mut waiting = self.waiting.lock();
        *waiting = Some(match waiting.take() {
            Some((later, number)) => (message.followed_by(later), number),
            None => (message, number),
        });
    }

    /// Sends the queued alert messages to the notification service `to`, and never returns. `sender` identifies this node and its cluster
    /// in each message.
    ///
    /// Each queued message has a sequence number, and `delivered` is updated to the highest one that has been delivered.
    pub(super) async fn deliver(self: Arc<Self>, to: Receiver, sender: String, delivered: Arc<AtomicU64>) {
        let mut backoff = Backoff::new(BETWEEN_REQUESTS, MAX_BACKOFF);
        let mut latest = 0;
        let mut rejections = 0;
        loop {
            let waiting = self.waiting.lock().take();
            let Some((message, number)) = waiting else {
                self.filled.notified().await;
                continue;
            };
            let mut delay = BETWEEN_REQUESTS;
            if std::mem::replace(&mut latest, number) != number {
                rejections = 0;
            }
            let sent = send(&to, &message, &sender).await;
            *self.failed_at.lock() = if sent.is_err() { Some(tokio::time::Instant::now()) } else { None };
            match sent.map_err(|failure| (failure.retry(&mut rejections), failure.why)) {
                Ok(()) => {
                    backoff.reset();
                    delivered.fetch_max(number, Ordering::Relaxed);
                    tracing::info!(topic = "alerts", receiver = %to, title = message.title(), "Alert sent");
                }
                Err((Some(demanded), why)) => {
                    tracing::warn!(topic = "alerts", receiver = %to, why, "Failed to send alert, will retry");
                    delay = backoff.next_delay().max(demanded);
                    self.put_back(message, number);
                }
                Err((None, why)) => tracing::warn!(
                    topic = "alerts", receiver = %to, why, title = message.title(),
                    "Alert rejected by receiver; run `phalanx notify test` to diagnose"
                ),
            }
            tokio::time::sleep(delay).await;
        }
    }
}

/// Makes one attempt to deliver a message. Times out after ten seconds, and does not follow redirects.
pub(super) async fn send(to: &Receiver, message: &Message, sender: &str) -> Result<(), Failure> {
    let passing = |why| Failure { why, retry_after: Some(Duration::ZERO), is_rejection: false };
    let Request { url, content_type, body } = to.request(message, sender);
    let response = web::post_with(&url, |request| request.header(CONTENT_TYPE, content_type).body(body));
    let response = response.await.map_err(|why| passing(without_subdomain(why, &url)))?;
    let status = response.status();
    if status.is_success() {
        return Ok(());
    }
    let header = response.headers().get(RETRY_AFTER).and_then(|seconds| seconds.to_str().ok()?.parse().ok());
    let body = https::read_body(response, MAX_RESPONSE_BYTES).await.unwrap_or_default();
    Err(failure(to.service, status, header, &serde_json::from_slice(&body).unwrap_or_default()))
}

fn failure(service: Service, status: StatusCode, header: Option<f64>, body: &Value) -> Failure {
    let help = match (status.as_u16(), service) {
        (300..400, _) => "redirects are not followed, because the URL is a secret. Use the final URL",
        (408 | 500.., _) => "the service returned a server error",
        (429, _) => "the service is rate limiting this node",
        (401 | 403, Service::Ntfy) => "the topic needs an access token, as in https://:TOKEN@HOST/TOPIC",
        (401 | 404, Service::Telegram) => "check the bot's token",
        (400 | 403, Service::Telegram) => "check chat_id, and message the bot first or add it to the group",
        (_, Service::Discord | Service::Slack) => "check that the webhook and its channel still exist",
        _ => "check the URL and its credentials",
    };
    let help = named_cause(service, body).unwrap_or_else(|| help.to_owned());
    // Discord puts the retry delay in both the header and the body. Telegram documents it only in the body.
    let demanded = header.or(body["retry_after"].as_f64()).or(body["parameters"]["retry_after"].as_f64());
    let demanded =
        demanded.and_then(|seconds| Duration::try_from_secs_f64(seconds.min(LONGEST_DEMANDED_S)).ok());
    let is_rejection = matches!(status.as_u16(), 401 | 403 | 404);
    let retry_after = match status.as_u16() {
        408 | 429 | 500.. => Some(demanded.unwrap_or_default()),
        // Discord restricts senders that repeat such requests.
        _ if is_rejection && service != Service::Discord => {
            Some(demanded.unwrap_or_default().max(MAX_BACKOFF))
        }
        _ => None,
    };
    Failure { why: format!("HTTP {status}: {help}"), retry_after, is_rejection }
}

/// Returns help text if `body` is a Telegram or Discord error response with a known cause, such as a user who has blocked the bot.
///
/// The text replaces the generic help for the HTTP status code, which would mislead in these cases.
fn named_cause(service: Service, body: &Value) -> Option<String> {
    if let (Service::Telegram, Some(id)) = (service, body["parameters"]["migrate_to_chat_id"].as_i64()) {
        return Some(format!("the group is now a supergroup, so use chat_id={id}"));
    }
    let says =
        |part: &str| body["description"].as_str().is_some_and(|text| text.to_lowercase().contains(part));
    let help = match (service, body["code"].as_u64()) {
        (Service::Telegram, _) if says("messages to bots") => {
            "chat_id belongs to a bot, and bots cannot message other bots. Use your own chat_id"
        }
        (Service::Telegram, _) if says("blocked") => "that user has blocked the bot and needs to unblock it",
        (Service::Telegram, _) if says("rights") => "give the bot permission to send messages in that chat",
        (Service::Telegram, _) if says("thread") || says("topic") => {
            "the topic is closed or deleted, so check message_thread_id"
        }
        (Service::Discord, Some(220_001)) => {
            "the channel is a forum, so add ?thread_id= with the ID of one of its threads"
        }
        (Service::Discord, Some(50_027)) => "the webhook token is invalid, so copy the whole URL again",
        (Service::Discord, Some(50_083 | 160_005)) => "the thread is archived or locked",
        _ => return None,
    };
    Some(help.to_owned())
}

#[cfg(test)]
mod tests {
    use axum::Router;
    use axum::http::{HeaderMap, header};
    use axum::routing::post;
    use diagnosis::status::Level;
    use serde_json::json;
    use tokio::sync::mpsc;

    use super::super::message::tests::alert;
    use super::*;

    /// The host and the port.
    async fn serve(router: Router) -> String {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("it is bound").to_string();
        let shutdown = tokio_util::sync::CancellationToken::new();
        tokio::spawn(
            async move { beacon::server::serve(listener, router, &Default::default(), shutdown).await },
        );
        address
    }

    fn message(key: &str) -> Message {
        Message::new(0, vec![alert(key, Level::Poor, key)], None)
    }

    #[test]
    fn a_demanded_delay_is_kept_up_to_a_day_and_a_bad_request_is_not_repeated() {
        let delay = |status, header, body| {
            let status = StatusCode::from_u16(status).expect("a status");
            failure(Service::Json, status, header, &body).retry_after.map(|delay| delay.as_secs())
        };
        assert_eq!(delay(429, Some(30.0), json!({ "retry_after": 29_500 })), Some(30));
        assert_eq!(delay(429, None, json!({ "retry_after": 64.5 })), Some(64));
        assert_eq!(delay(429, None, json!({ "parameters": { "retry_after": 7 } })), Some(7));
        assert_eq!([1e99, -1.0].map(|absurd| delay(503, Some(absurd), Value::Null)), [Some(86_400), Some(0)]);
        assert_eq!([307, 400, 410].map(|status| delay(status, None, Value::Null)), [None; 3]);
    }

    #[test]
    fn a_rejection_is_explained_by_the_cause_that_it_names_and_never_quoted() {
        for (service, body, part) in [
            (Service::Telegram, json!({ "parameters": { "migrate_to_chat_id": -1009 } }), "chat_id=-1009"),
            (
                Service::Telegram,
                json!({ "description": "Hunter2: bots can't send messages to bots" }),
                "belongs to a bot",
            ),
            (
                Service::Telegram,
                json!({ "description": "Hunter2: message thread not found" }),
                "message_thread_id",
            ),
            (Service::Telegram, json!({ "description": "Hunter2: chat not found" }), "check chat_id"),
            (Service::Discord, json!({ "code": 220_001, "message": "Hunter2" }), "thread_id"),
            (Service::Json, json!({ "code": 220_001 }), "check the URL"),
        ] {
            let why = failure(service, StatusCode::BAD_REQUEST, None, &body).why;
            assert!(why.contains(part) && !why.contains("Hunter2"), "{why}");
        }
    }

    #[test]
    fn a_refused_message_is_sent_five_times_more_but_never_to_discord() {
        let delays = |service, status| {
            let (failure, mut rejections) = (failure(service, status, None, &Value::Null), 0);
            std::iter::from_fn(|| failure.retry(&mut rejections)).take(99).collect::<Vec<_>>()
        };
        for status in [StatusCode::UNAUTHORIZED, StatusCode::FORBIDDEN, StatusCode::NOT_FOUND] {
            assert_eq!(delays(Service::Ntfy, status), [MAX_BACKOFF; 5]);
            assert!(delays(Service::Discord, status).is_empty());
        }
        assert_eq!(delays(Service::Discord, StatusCode::BAD_GATEWAY).len(), 99);
    }

    #[tokio::test]
    async fn a_token_goes_to_its_receiver_and_neither_to_a_redirect_nor_into_an_error() {
        let elsewhere = serve(Router::new().fallback(async || "it has arrived")).await;
        let moved = async move || {
            (
                StatusCode::TEMPORARY_REDIRECT,
                [(header::LOCATION, format!("http://{elsewhere}/Hunter2"))],
                "Hunter2",
            )
        };
        let guarded = async |headers: HeaderMap| match headers[header::AUTHORIZATION] == "Basic Okh1bnRlcjI="
        {
            true => StatusCode::OK,
            false => StatusCode::FORBIDDEN,
        };
        let host = serve(Router::new().route("/Hunter2", post(moved)).route("/topic", post(guarded))).await;
        let to =
            async |address: String| send(&address.parse().expect("an address"), &message("a"), "me").await;
        assert_eq!(to(format!("ntfy+http://:Hunter2@{host}/topic")).await, Ok(()));
        let why = to(format!("http://{host}/Hunter2")).await.expect_err("it is not followed").why;
        assert!(why.contains("redirect") && !why.contains("Hunter2"), "{why}");
    }

    #[tokio::test]
    async fn a_failed_message_comes_again_together_with_what_was_added_meanwhile() {
        let (bodies, mut received) = mpsc::channel(8);
        let attempts = Arc::new(AtomicU64::new(0));
        let response = async move |body: String| {
            bodies.send(body).await.expect("the test listens");
            match attempts.fetch_add(1, Ordering::Relaxed) {
                0 => (StatusCode::TOO_MANY_REQUESTS, "x".repeat(4 * MAX_RESPONSE_BYTES)),
                _ => (StatusCode::OK, String::new()),
            }
        };
        let host = serve(Router::new().fallback(response)).await;
        let (outbox, to) = (Arc::new(Outbox::default()), format!("ntfy+http://{host}/topic"));
        tokio::spawn(Arc::clone(&outbox).deliver(
            to.parse().expect("an address"),
            "me".into(),
            Arc::default(),
        ));
        outbox.put(message("first"), 1);
        assert_eq!(received.recv().await.expect("an attempt"), "Act.\nFrom me.");
        outbox.put(message("second"), 2);
        assert_eq!(received.recv().await.expect("an attempt"), "Act.\nfirst.\nFrom me.");
    }
}
