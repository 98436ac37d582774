//! Publishes blocks and, since Gloas, their payloads. Both are sent the same way, and both are lost if they are published late.
//!
//! A block goes to all endpoints in parallel. The requests stay open until the duty ends, because some beacon nodes query builders before
//! they respond, and abort if the connection closes. Failed requests are retried until a preferred endpoint, rather than a last-resort one,
//! has the block. An endpoint that rejects SSZ gets JSON.

mod request;

use std::sync::Arc;
use std::time::Duration;

use eth::{Fork, Root, SignedOwnPayload, SignedProposal, Slot};
use futures::FutureExt;
use https::retries::RetriedRequest;
use retry::{Priority, RetryPolicy};
use serde::Deserialize;
use tokio::time::{Instant, sleep, timeout};

use self::request::{Publication, Published};
use super::Client;
use super::call::{ApiResponse, Call, Limits};
use super::endpoint::Endpoint;
use super::gather::gather;
use super::read;
use super::submit::{Accepted, accepted};
use crate::api::{
    BLOBS_INCLUDED, BUILDER_URL, BroadcastValidation, MediaType, PAYLOAD_BLINDED, is_already_known,
    may_be_importing,
};
use crate::error::{Error, Problem};

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long this cluster node waits for a peer to publish a Gloas payload, if this node lacks the payload's blobs.
///
/// After that, this node submits the payload without blobs. Only a beacon node that built the payload itself can accept it in that form.
const FROM_OTHERS: Duration = Duration::from_millis(1_500);
/// How long a beacon node may take to import a block that it has begun to receive from the network.
const IMPORT: Duration = Duration::from_secs(1);
/// How long a beacon node may take to import a payload, which its execution client has to execute.
const PAYLOAD_IMPORT: Duration = Duration::from_millis(1_500);

const VALIDATION_QUERY: &str = "?broadcast_validation=";

pub(super) type PublicationObserver = Arc<dyn Fn(usize, Result<(), &Problem>) + Send + Sync>;

/// The two ways in which publishing a block or payload to a beacon node can succeed.
enum Delivery {
    /// The endpoint accepted the request, or reported a duplicate.
    Accepted,
    /// The request failed with this problem, but the endpoint turned out to have the published block or payload anyway, for example from
    /// gossip.
    Despite(Problem),
}

/// The broadcast validation level that validator clients requested for a slot's block.
#[derive(Default)]
pub(crate) struct RequestedValidation {
    slot: Slot,
    level: Option<BroadcastValidation>,
}

impl Client {
    /// Sets the `broadcast_validation` level for publishing blocks, as a validator client requested for its block in `slot`. A call for the
    /// same slot can only make the level stricter. A call for a different slot replaces the level.
    ///
    /// A validator client states the level only when it submits its signed block. The other cluster nodes may supply enough signatures
    /// before that submission arrives. Such a block is published with the level from the most recent call.
    pub fn request_validation(&self, slot: Slot, level: Option<BroadcastValidation>) {
        let mut requested = self.inner.validation.lock();
        let of_others = if requested.slot == slot { requested.level } else { None };
        *requested = RequestedValidation { slot, level: of_others.max(level) };
    }

    /// Returns a clone of this client that calls `observer` with each endpoint's result when it publishes a block or payload. The first
    /// argument is the endpoint's index in the configured list. A call can come after the submission has returned.
    ///
    /// An error is reported only if it shows a fault at the endpoint. One that may just mean "already published" is not, because other
    /// cluster nodes publish the same block.
    pub fn observing_publications(
        &self,
        observer: impl Fn(usize, Result<(), &Problem>) + Send + Sync + 'static,
    ) -> Client {
        Client { publication_observer: Some(Arc::new(observer)), ..self.clone() }
    }

    /// Submits a signed block to all endpoints, in SSZ, or in JSON to those that do not accept SSZ. No request starts after `until`, but
    /// one in progress may run for another `ClientConfig::submit_timeout`.
    ///
    /// If an endpoint already has the block from another node of the cluster, this counts as success, whatever error it returns.
    ///
    /// # Errors
    /// No endpoint has accepted the block, or is found to have it, when the last request ends.
    pub async fn submit_block(&self, block: &SignedProposal, until: Instant) -> Result<(), Error> {
        let signed = block.clone();
        self.publish(self.block(block.proposal(), block.to_ssz(), move || signed.to_json(), until)).await
    }

    /// Like [`Client::submit_block`], from Izar on.
    ///
    /// # Errors
    /// No beacon node has accepted the block.
    pub async fn submit_xmss_block(&self, block: &eth::XmssSignedBlock, until: Instant) -> Result<(), Error> {
        let signed = block.clone();
        self.publish(self.block(block.proposal(), block.to_ssz(), move || signed.to_json(), until)).await
    }

    /// Submits the signed execution payload of a Gloas block to all beacon nodes, with the same retries as [`Client::submit_block`]. First
    /// waits until a beacon node has the block, because it would reject the payload before then.
    ///
    /// If `payload` lacks its blobs, another cluster node has them and should publish the payload. So this waits briefly for the payload to
    /// reach a beacon node by gossip. If the payload does not arrive, this submits it anyway, in case a beacon node already has the blobs.
    ///
    /// # Errors
    /// Fails if no endpoint accepts or has the payload by `until`.
    pub async fn submit_payload(&self, payload: &SignedOwnPayload, until: Instant) -> Result<(), Error> {
        let signed = payload.clone();
        self.publish_payload(payload.payload(), || payload.to_ssz(), move || signed.to_json(), until).await
    }

    /// Like [`Client::submit_payload`], from Izar on.
    ///
    /// # Errors
    /// No beacon node has accepted the payload.
    pub async fn submit_xmss_payload(
        &self,
        payload: &eth::XmssSignedPayload,
        until: Instant,
    ) -> Result<(), Error> {
        let signed = payload.clone();
        self.publish_payload(&payload.payload, || payload.to_ssz(), move || signed.to_json(), until).await
    }

    async fn publish_payload(
        &self,
        payload: &eth::OwnPayload,
        ssz: impl FnOnce() -> Vec<u8>,
        json: impl FnOnce() -> Vec<u8> + Send + 'static,
        until: Instant,
    ) -> Result<(), Error> {
        let published = Published::PayloadOf(payload.block_root());
        let has_blobs = payload.has_blobs();
        self.wait_for_block(payload.block_root(), until).await;
        if !has_blobs && self.comes_from_others(published, until).await {
            return Ok(());
        }
        let path = format!("/eth/v1/beacon/execution_payload_envelopes{}", self.validation_query());
        let config = &self.inner.config;
        let body = ssz().into();
        let mut headers = vec![(BLOBS_INCLUDED, has_blobs.to_string())];
        if has_blobs {
            // Older beacon nodes expect a header for whether the payload is blinded instead, but accept the same body.
            headers.push((PAYLOAD_BLINDED, false.to_string()));
        }
        let ssz = Call { headers, ..Call::submit(config, "submit_payload", path, MediaType::Ssz, body) };
        let ssz = ssz.with_fork(payload.fork());
        let publication = Publication::new(published, ssz, json, until);
        self.publish(Publication { is_complete: has_blobs, ..publication }).await
    }

    /// Waits until a beacon node has the payload's block, because it would reject the payload before then.
    async fn wait_for_block(&self, block: Root, until: Instant) {
        let mut published = self.inner.published_block.subscribe();
        loop {
            let by_us = timeout(POLL_INTERVAL, published.wait_for(|root| *root == block)).await.is_ok();
            if by_us || Instant::now() >= until || self.any_has(Published::Block(block)).await {
                return;
            }
        }
    }

    /// Waits for another cluster node to publish the block or payload. Returns true as soon as any beacon node, other than a last-resort
    /// one, has received it. Gives up after `FROM_OTHERS`, or at `until` if that is sooner.
    async fn comes_from_others(&self, published: Published, until: Instant) -> bool {
        let end = until.min(Instant::now() + FROM_OTHERS);
        loop {
            if self.any_has(published).await {
                return true;
            }
            if Instant::now() + POLL_INTERVAL >= end {
                return false;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn publish(&self, publication: Publication) -> Result<(), Error> {
        let publication = Arc::new(publication);
        let authoritative = self.authoritative_endpoints();
        let submit = |client: Client, endpoint: Arc<Endpoint>| {
            let publication = publication.clone();
            let is_authoritative = authoritative.contains(&endpoint.position);
            async move { client.publish_until_accepted(&endpoint, is_authoritative, &publication).await }
        };
        match self.submit_each(publication.ssz.name, &authoritative, submit).await {
            Err(error) if error.is_accepted_in_reserve() => Ok(()),
            result => result,
        }
    }

    fn block(
        &self,
        block: &eth::Proposal,
        body: Vec<u8>,
        json: impl FnOnce() -> Vec<u8> + Send + 'static,
        until: Instant,
    ) -> Publication {
        let is_for_relay = block.blinded() && block.fork() < Fork::Gloas;
        let (name, path) = if is_for_relay {
            ("submit_blinded_proposal", "/eth/v2/beacon/blinded_blocks")
        } else {
            ("submit_proposal", "/eth/v2/beacon/blocks")
        };
        let path = format!("{path}{}", self.validation_query());
        let body = body.into();
        let ssz = Call {
            headers: self.builder_url(block.block_root()).map(|url| (BUILDER_URL, url)).into_iter().collect(),
            ..Call::submit(&self.inner.config, name, path, MediaType::Ssz, body)
        };
        let ssz = ssz.with_fork(block.fork());
        let published = Published::Block(block.block_root());
        Publication {
            is_for_relay,
            is_complete: !is_for_relay,
            ..Publication::new(published, ssz, json, until)
        }
    }

    fn validation_query(&self) -> String {
        let level = self.inner.validation.lock().level;
        level.map(|level| format!("{VALIDATION_QUERY}{}", level.name())).unwrap_or_default()
    }

    /// Returns the URL of this block's builder, if the block was produced through this client.
    fn builder_url(&self, block: Root) -> Option<String> {
        let builders = self.inner.builders.lock();
        builders.iter().find(|builder| builder.block == block).map(|builder| builder.url.clone())
    }

    /// Publishes to one endpoint, retrying until the endpoint has the block or the duty is over.
    ///
    /// `is_authoritative` says whether this endpoint's success is enough for the whole publication. That is normally the case for a
    /// preferred endpoint that has this node's chain head.
    ///
    /// Retries stop early once any authoritative endpoint has the block. In each of these cases, they stop once any endpoint at all has the
    /// block:
    ///
    /// - This endpoint is not authoritative.
    /// - This endpoint is unreachable.
    /// - This endpoint is on the wrong chain.
    async fn publish_until_accepted(
        &self,
        endpoint: &Arc<Endpoint>,
        is_authoritative: bool,
        publication: &Arc<Publication>,
    ) -> Result<(), Problem> {
        let lifetime = publication.until.saturating_duration_since(Instant::now());
        let retried = endpoint
            .retrier
            .start(RetryPolicy { priority: Priority::Block, ..publication.ssz.retry_policy(lifetime) });
        let mut media = if endpoint.takes_plainer_form(publication.ssz.name, Duration::MAX) {
            MediaType::Json
        } else {
            MediaType::Ssz
        };
        let import_ends = Instant::now() + IMPORT;
        let mut lasting_problem = None;
        let last_problem = loop {
            let is_import_over = Instant::now() >= import_ends;
            let problem = match self.try_publish(&retried, endpoint, publication, media).await {
                Ok(delivery) => {
                    self.log_result(endpoint, publication.ssz.name, None);
                    publication.taken.cancel();
                    if is_authoritative {
                        publication.done.cancel();
                    }
                    if let Published::Block(root) = publication.published {
                        self.inner.published_block.send_replace(root);
                    }
                    self.report_delivery(endpoint, publication, &delivery, lasting_problem.as_ref());
                    return Ok(());
                }
                Err(problem) => problem,
            };
            if is_import_over && publication.is_failure_if_lasting(&problem) {
                lasting_problem = Some(problem.clone());
            }

            // A gateway that spoils one encoding makes the block look invalid.
            if problem.is_rejection() || matches!(problem, Problem::Status { code: 500, .. }) {
                media = other_encoding(media);
            }
            let enough = if is_authoritative && !problem.is_absence() {
                &publication.done
            } else {
                &publication.taken
            };
            if enough.run_until_cancelled(retried.wait_for_next_try(problem.retry_after())).await
                != Some(true)
            {
                break problem;
            }

            // Until then the endpoint may be importing a peer's copy, which the next try finds.
            if !problem.may_be_duplicate() || Instant::now() >= import_ends {
                self.log_result(endpoint, publication.ssz.name, Some(&problem));
            }
        };

        self.log_result(endpoint, publication.ssz.name, Some(&last_problem));
        if publication.is_failure(&last_problem) {
            self.report_publication(endpoint, Err(&last_problem));
        }
        Err(last_problem)
    }

    /// Tells the callback set with `observing_publications` whether `endpoint` handled a publication correctly. Call this once the endpoint
    /// has the block.
    ///
    /// If the endpoint accepted the request, this reports success.
    ///
    /// The request may also have failed while the block arrived another way, such as by gossip. The endpoint may just have been busy
    /// importing a peer's copy, so normally nothing is reported. There are two exceptions, in order of priority:
    ///
    /// - The last attempt's error is reported if it proves a fault, as status 401 does.
    /// - `lasting_problem` is reported if it is set. It comes from a retry at least a second after the first attempt, when an import should
    ///   have been over.
    fn report_delivery(
        &self,
        endpoint: &Endpoint,
        publication: &Publication,
        delivery: &Delivery,
        lasting_problem: Option<&Problem>,
    ) {
        match (delivery, lasting_problem) {
            (Delivery::Accepted, _) => self.report_publication(endpoint, Ok(())),
            (Delivery::Despite(problem), _) if publication.is_failure(problem) => {
                self.report_publication(endpoint, Err(problem))
            }
            (Delivery::Despite(_), Some(problem)) => self.report_publication(endpoint, Err(problem)),
            (Delivery::Despite(_), None) => {}
        }
    }

    fn report_publication(&self, endpoint: &Endpoint, result: Result<(), &Problem>) {
        if let Some(observer) = &self.publication_observer {
            observer(endpoint.position, result);
        }
    }

    /// Sends the block to one endpoint. On success, the result says whether the endpoint accepted the request, or turned out to have the
    /// block anyway.
    ///
    /// A reused connection may be dead. So if there is no response within the request's timeout, a second copy may be sent in parallel on
    /// another connection. Each request runs to completion in its own task, because a beacon node may stop processing a cancelled request.
    async fn try_publish(
        &self,
        retried: &RetriedRequest<'_>,
        endpoint: &Arc<Endpoint>,
        publication: &Arc<Publication>,
        media: MediaType,
    ) -> Result<Delivery, Problem> {
        let request = || {
            let client = self.clone();
            let endpoint = endpoint.clone();
            let publication = publication.clone();
            let request =
                tokio::spawn(async move { client.send_block(&endpoint, &publication, media).await });
            let ended = |_| Err(Problem::Broke("the node is shutting down".to_owned()));
            request.map(move |result| result.unwrap_or_else(ended)).boxed()
        };
        let hedge = || async {
            if publication.done.is_cancelled() {
                return Err(Problem::SecondBest);
            }
            request().await
        };
        retried.send(request(), hedge, |_| true).await
    }

    /// Publishes a block or payload to one beacon node. If the beacon node rejects the encoding with status 415, tries once more in the
    /// other encoding, SSZ or JSON.
    ///
    /// Returns a `Delivery` if the beacon node accepts the request or reports a duplicate. A failed request also counts as delivered if the
    /// beacon node turns out to have the block or payload anyway.
    async fn send_block(
        &self,
        endpoint: &Endpoint,
        publication: &Publication,
        media: MediaType,
    ) -> Result<Delivery, Problem> {
        let left = publication.until.saturating_duration_since(Instant::now());
        let limit = left + self.inner.config.submit_timeout;
        let mut result = self.post_publication(limit, endpoint, publication.call(media)).await;
        if let Err(Problem::Status { code: 415, .. }) = result {
            let other = other_encoding(media);
            endpoint.note_form(publication.ssz.name, other == MediaType::Json);
            result = self.post_publication(limit, endpoint, publication.call(other)).await;
        }

        let problem = match result {
            Ok(Accepted { is_imported: true, .. }) => return Ok(Delivery::Accepted),
            Ok(Accepted { message, .. }) if is_already_known(&message) => return Ok(Delivery::Accepted),
            // Since Fulu the relay publishes the block itself, and Teku reports that it has taken it with an empty 202.
            Ok(Accepted { message, .. }) if publication.is_for_relay && message.is_empty() => {
                return Ok(Delivery::Accepted);
            }
            Ok(Accepted { message, .. }) => Problem::NotImported(message),
            Err(problem) if problem.is_duplicate() => return Ok(Delivery::Accepted),
            Err(problem) => problem,
        };

        let has_it = match &problem {
            Problem::Unreachable(_) => false,
            Problem::Status { message, .. } | Problem::NotImported(message) if may_be_importing(message) => {
                self.imports_in_time(endpoint, publication.published, IMPORT).await
            }
            // A payload is large, and has seconds to spare. A block has none, and so is sent again at once.
            Problem::Status { code: 400, .. } if matches!(publication.published, Published::PayloadOf(_)) => {
                self.imports_in_time(endpoint, publication.published, PAYLOAD_IMPORT.min(left / 2)).await
            }
            _ => self.has_published(endpoint, publication.published).await,
        };
        if has_it {
            return Ok(Delivery::Despite(problem));
        }
        let refused = Err(problem);
        // Record the failure only now: a beacon node that already has the block is working, whatever it responded.
        self.note_submission(endpoint, &refused);
        refused
    }

    /// Posts a block or a payload. If the endpoint responds with 500 or 501 to a broadcast validation level that a validator client
    /// requested, posts again with the default level.
    ///
    /// Those statuses can mean that the level is unsupported: Nimbus returns 500 for every level except `gossip`. The Beacon API uses 400
    /// for a block that fails validation, so such a block is never resent with a laxer level.
    async fn post_publication(
        &self,
        limit: Duration,
        endpoint: &Endpoint,
        call: &Call,
    ) -> Result<Accepted, Problem> {
        let result = self.exchange_within(limit, endpoint, call, &accepted).await;
        let Err(problem @ Problem::Status { code: 500 | 501, .. }) = &result else { return result };
        let Some((path, level)) = call.path.split_once(VALIDATION_QUERY) else { return result };
        if level == BroadcastValidation::Gossip.name() || problem.is_duplicate() {
            return result;
        }

        tracing::warn!(
            topic = "bcast", level, %problem,
            "Publishing failed with the validator client's broadcast validation level, retrying with the default"
        );
        let usual = Call { path: path.to_owned(), ..call.clone() };
        self.exchange_within(limit, endpoint, &usual, &accepted).await
    }

    /// Polls the endpoint until it has the published block or Gloas execution payload. `import` is the time allowed for this. Returns false
    /// if that time runs out.
    async fn imports_in_time(&self, endpoint: &Endpoint, published: Published, import: Duration) -> bool {
        let end = Instant::now() + import;
        while !self.has_published(endpoint, published).await {
            if Instant::now() >= end {
                return false;
            }
            sleep(POLL_INTERVAL).await;
        }
        true
    }

    /// Whether any endpoint, other than the last-resort ones, has the block or payload. Waits at most `POLL_INTERVAL` for a slow endpoint,
    /// because callers repeat this check at that interval.
    async fn any_has(&self, published: Published) -> bool {
        let preferred = self.order().preferred;
        let timeout = |responses: &[Option<bool>]| {
            let is_awaited =
                preferred.iter().zip(responses).any(|(endpoint, has)| has.is_none() && !endpoint.is_silent());
            Some(if is_awaited && !responses.contains(&Some(true)) { POLL_INTERVAL } else { Duration::ZERO })
        };
        let requests: Vec<_> =
            preferred.iter().map(|endpoint| self.has_published(endpoint, published)).collect();
        gather(requests, timeout).await.contains(&Some(true))
    }

    async fn has_published(&self, endpoint: &Endpoint, published: Published) -> bool {
        #[derive(Deserialize)]
        struct Header {
            root: Root,
        }
        #[derive(Deserialize)]
        struct Payload {
            message: Envelope,
        }
        #[derive(Deserialize)]
        struct Envelope {
            beacon_block_root: Root,
        }
        match published {
            Published::Block(root) => {
                let path = format!("/eth/v1/beacon/headers/{root}");
                let call = self.get("block_header", path, Limits::HEADER);
                let header = |response: &ApiResponse| read::data::<Header>(response);
                self.exchange(endpoint, &call, &header).await.is_ok_and(|found| found.root == root)
            }
            Published::PayloadOf(root) => {
                let path = format!("/eth/v1/beacon/execution_payload_envelopes/{root}");
                let call = self.get("payload", path, Limits::BLOCK);
                let payload = |response: &ApiResponse| read::data::<Payload>(response);
                let found = self.exchange(endpoint, &call, &payload).await;
                found.is_ok_and(|found| found.message.beacon_block_root == root)
            }
        }
    }
}

fn other_encoding(media: MediaType) -> MediaType {
    match media {
        MediaType::Ssz => MediaType::Json,
        MediaType::Json => MediaType::Ssz,
    }
}
